//! Tables that can be sorted, filtered and paged. Their state is kept in the URL, in the parameters `sort` and `page`
//! and in the filter's parameter.

use std::ops::Range;

use maud::{Html, html};
use web::Request;

use super::{empty, format, forms, link, parameters};

/// The number of rows on one page.
const ROWS: usize = 100;

/// What a column sorts by. Unknown numbers come first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    Number(Option<i64>),
    Text(String),
}

/// Makes a `V` from a row.
type OfRow<'a, T, V> = Box<dyn Fn(&T) -> V + 'a>;

struct Column<'a, T> {
    cell: OfRow<'a, T, Html>,
    key: Option<OfRow<'a, T, Key>>,
}

/// The columns of a table with rows of type `T`.
pub struct Table<'a, T> {
    columns: Vec<Column<'a, T>>,
    frame: Frame<'a>,
}

impl<'a, T> Table<'a, T> {
    pub fn new(if_empty: &'a str) -> Self {
        Self { columns: Vec::new(), frame: Frame { headings: Vec::new(), if_empty, is_stacked: false } }
    }

    /// Adds a column.
    pub fn text(self, title: &'static str, cell: impl Fn(&T) -> Html + 'a) -> Self {
        self.with_column(Heading { title, ..Heading::default() }, Box::new(cell))
    }

    /// Adds a right-aligned column.
    pub fn right(self, title: &'static str, cell: impl Fn(&T) -> Html + 'a) -> Self {
        self.with_column(Heading { title, is_number: true, ..Heading::default() }, Box::new(cell))
    }

    /// Adds a sortable column of numbers, which may be unknown.
    pub fn number(
        self,
        title: &'static str,
        value: impl Fn(&T) -> Option<i64> + Copy + 'a,
        format: fn(i64) -> String,
    ) -> Self {
        self.right(title, move |row| html! { (format::known(value(row), format)) }).by_number(value)
    }

    /// Makes the last column sortable by a number.
    pub fn by_number(self, key: impl Fn(&T) -> Option<i64> + 'a) -> Self {
        self.with_key(Box::new(move |row| Key::Number(key(row))))
    }

    /// Makes the last column sortable by a text.
    pub fn by_text(self, key: impl Fn(&T) -> &str + 'a) -> Self {
        self.with_key(Box::new(move |row| Key::Text(key(row).to_owned())))
    }

    /// Hides the last column on narrow screens, such as a phone's.
    pub fn wide(mut self) -> Self {
        if let Some(heading) = self.frame.headings.last_mut() {
            heading.is_wide = true;
        }
        self
    }

    /// In a stacked row, puts the last column's title before its cell. Numbers always get their title.
    pub fn labelled(mut self) -> Self {
        if let Some(heading) = self.frame.headings.last_mut() {
            heading.is_labelled = true;
        }
        self
    }

    /// On narrow screens, lets the cells of a row wrap, and hides the column titles. Use it when the cells are clear
    /// without their titles, or are [`labelled`](Self::labelled).
    pub fn stacked(mut self) -> Self {
        self.frame.is_stacked = true;
        self
    }

    fn with_column(mut self, heading: Heading, cell: OfRow<'a, T, Html>) -> Self {
        self.frame.headings.push(heading);
        self.columns.push(Column { cell, key: None });
        self
    }

    fn with_key(mut self, key: OfRow<'a, T, Key>) -> Self {
        if let (Some(heading), Some(column)) = (self.frame.headings.last_mut(), self.columns.last_mut()) {
            heading.is_sortable = true;
            column.key = Some(key);
        }
        self
    }

    /// Renders all rows in their order.
    pub fn all(&self, rows: &[T]) -> Html {
        self.frame.all(rows.len(), &|row, column| (self.columns[column].cell)(&rows[row]))
    }

    /// Renders the requested page in the requested order. A page can have only one such table.
    pub fn paged(&self, request: &Request, rows: Vec<T>) -> Html {
        let cell = |row: usize, column: usize| (self.columns[column].cell)(&rows[row]);
        let key = |row: usize, column: usize| self.columns[column].key.as_ref().map(|key| key(&rows[row]));
        self.frame.paged(request, rows.len(), &cell, &key)
    }
}

/// The part of a table that is not generic over the row type. It is separate so that its code is compiled only once.
struct Frame<'a> {
    headings: Vec<Heading>,
    /// What is shown in place of a table without rows.
    if_empty: &'a str,
    is_stacked: bool,
}

/// Makes a `V` from the indexes of a row and a column.
type OfCell<'a, V> = &'a dyn Fn(usize, usize) -> V;

impl Frame<'_> {
    fn all(&self, count: usize, cell: OfCell<'_, Html>) -> Html {
        let head = |heading: &Heading| html! { th class=[heading.class()] { (heading.title) } };
        self.render(&Vec::from_iter(0..count), &head, cell)
    }

    fn paged(&self, request: &Request, count: usize, cell: OfCell<'_, Html>, key: OfCell<'_, Option<Key>>) -> Html {
        let sort = request.parameter("sort").unwrap_or_default();
        let (name, is_descending) = sort.strip_prefix('-').map_or((sort, false), |name| (name, true));
        let mut rows = Vec::from_iter(0..count);
        if let Some(column) = self.headings.iter().position(|heading| heading.name() == name) {
            match is_descending {
                true => rows.sort_by_cached_key(|row| std::cmp::Reverse(key(*row, column))),
                false => rows.sort_by_cached_key(|row| key(*row, column)),
            }
        }
        let head = |heading: &Heading| {
            let is_sorted = heading.name() == name && heading.is_sortable;
            // The first click on a column sorts numbers in descending order, and text in ascending order.
            let descends_next = if is_sorted { !is_descending } else { heading.is_number };
            let next = format!("{}{}", if descends_next { "-" } else { "" }, heading.name());
            let order = is_sorted.then_some(if is_descending { "descending" } else { "ascending" });
            html! {
                th class=[heading.class()] aria-sort=[order] {
                    @if heading.is_sortable { a href=(with(request, "sort", &next)) { (heading.title) } }
                    @else { (heading.title) }
                }
            }
        };
        let shown = page(request, count);
        html! { div #listing { (self.render(&rows[shown.clone()], &head, cell)) (pager(request, &shown, count)) } }
    }

    /// Returns the title that the cells of a column carry in a stacked row.
    fn label(&self, heading: &Heading) -> Option<&'static str> {
        let needs_label = self.is_stacked && (heading.is_number || heading.is_labelled);
        if needs_label && !heading.title.is_empty() { Some(heading.title) } else { None }
    }

    fn render(&self, rows: &[usize], head: &dyn Fn(&Heading) -> Html, cell: OfCell<'_, Html>) -> Html {
        if rows.is_empty() {
            return empty(self.if_empty);
        }
        html! {
            div.scroll {
                table.stacked[self.is_stacked] {
                    thead { tr { @for heading in &self.headings { (head(heading)) } } }
                    tbody {
                        @for row in rows {
                            tr {
                                @for (column, heading) in self.headings.iter().enumerate() {
                                    td class=[heading.class()] data-label=[self.label(heading)] { (cell(*row, column)) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

#[derive(Default)]
struct Heading {
    title: &'static str,
    is_number: bool,
    is_wide: bool,
    is_labelled: bool,
    is_sortable: bool,
}

impl Heading {
    /// Returns the value of `sort` that selects this column.
    fn name(&self) -> String {
        self.title.to_lowercase().replace(' ', "_")
    }

    fn class(&self) -> Option<&'static str> {
        match (self.is_number, self.is_wide) {
            (true, true) => Some("number wide"),
            (true, false) => Some("number"),
            (false, true) => Some("wide"),
            (false, false) => None,
        }
    }
}

/// Returns the address of the requested page with one parameter changed. Any change leads back to the first page.
fn with(request: &Request, name: &str, value: &str) -> String {
    link(&request.path, &[parameters(request, &[name, "page"]), vec![(name, value)]].concat())
}

/// Returns the indexes of the rows on the requested page.
pub fn page(request: &Request, rows: usize) -> Range<usize> {
    let page = request.parameter("page").and_then(|page| page.parse::<usize>().ok()).unwrap_or(1);
    let first = (page.clamp(1, rows.div_ceil(ROWS).max(1)) - 1) * ROWS;
    first..rows.min(first + ROWS)
}

/// Returns the indexes of the rows whose details must be looked up. These are the rows of the requested page, or all
/// rows if the table is sorted by a column.
pub fn needed(request: &Request, rows: usize) -> Range<usize> {
    if request.parameter("sort").is_some() { 0..rows } else { page(request, rows) }
}

fn pager(request: &Request, shown: &Range<usize>, rows: usize) -> Html {
    let page = shown.start / ROWS + 1;
    html! {
        @if rows > ROWS {
            footer {
                span.quiet {
                    (format::count(shown.start + 1)) "–" (format::count(shown.end)) " of " (format::count(rows))
                }
                @if page > 1 { a.button.small href=(with(request, "page", &(page - 1).to_string())) { "← Previous" } }
                @if shown.end < rows {
                    a.button.small href=(with(request, "page", &(page + 1).to_string())) { "Next →" }
                }
            }
        }
    }
}

/// Keeps the rows whose text contains the value of `parameter`, ignoring case. Returns the form in which the user
/// enters that value.
pub fn filter<T>(request: &Request, parameter: &str, rows: &mut Vec<T>, text: impl Fn(&T) -> String) -> Html {
    let wanted = request.parameter(parameter).unwrap_or_default();
    if !wanted.is_empty() {
        let wanted = wanted.to_lowercase();
        rows.retain(|row| text(row).to_lowercase().contains(&wanted));
    }
    filter_form(request, parameter, wanted)
}

fn filter_form(request: &Request, parameter: &str, wanted: &str) -> Html {
    html! {
        form.filter role="search" {
            (forms::hidden(&parameters(request, &[parameter, "page"])))
            input type="search" name=(parameter) value=(wanted) placeholder="Filter"
                aria-label="Filter" autocomplete="off";
        }
    }
}
