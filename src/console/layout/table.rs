//! Tables that sort, filter and page. The state is in the parameters `sort`, `page` and that of the filter.

use std::ops::Range;

use maud::{Markup, html};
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
    title: &'static str,
    is_number: bool,
    is_wide: bool,
    cell: OfRow<'a, T, Markup>,
    key: Option<OfRow<'a, T, Key>>,
}

/// The columns of a table with rows of type `T`.
pub struct Table<'a, T> {
    columns: Vec<Column<'a, T>>,
    /// What is shown in place of a table without rows.
    if_empty: &'a str,
    is_stacked: bool,
}

impl<'a, T> Table<'a, T> {
    pub fn new(if_empty: &'a str) -> Self {
        Self { columns: Vec::new(), if_empty, is_stacked: false }
    }

    /// Adds a column.
    pub fn text(mut self, title: &'static str, cell: impl Fn(&T) -> Markup + 'a) -> Self {
        self.columns.push(Column { title, is_number: false, is_wide: false, cell: Box::new(cell), key: None });
        self
    }

    /// Adds a right-aligned column.
    pub fn right(self, title: &'static str, cell: impl Fn(&T) -> Markup + 'a) -> Self {
        self.text(title, cell).change_last(|column| column.is_number = true)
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
        self.change_last(|column| column.key = Some(Box::new(move |row| Key::Number(key(row)))))
    }

    /// Makes the last column sortable by a text.
    pub fn by_text(self, key: impl Fn(&T) -> &str + 'a) -> Self {
        self.change_last(|column| column.key = Some(Box::new(move |row| Key::Text(key(row).to_owned()))))
    }

    /// Leaves the last column out on a phone.
    pub fn wide(self) -> Self {
        self.change_last(|column| column.is_wide = true)
    }

    /// On a phone, lets the cells of a row wrap, without titles. For cells that explain themselves.
    pub fn stacked(self) -> Self {
        Self { is_stacked: true, ..self }
    }

    fn change_last(mut self, change: impl FnOnce(&mut Column<'a, T>)) -> Self {
        self.columns.last_mut().map(change);
        self
    }

    /// Renders all rows in their order.
    pub fn all(&self, rows: &[T]) -> Markup {
        self.render(rows, |column| html! { th class=[column.class()] { (column.title) } })
    }

    /// Renders the requested page in the requested order. A page can have only one such table.
    pub fn paged(&self, request: &Request, mut rows: Vec<T>) -> Markup {
        let sort = request.parameter("sort").unwrap_or_default();
        let (name, is_descending) = sort.strip_prefix('-').map_or((sort, false), |name| (name, true));
        if let Some(key) = self.columns.iter().find(|column| column.name() == name).and_then(|it| it.key.as_ref()) {
            match is_descending {
                true => rows.sort_by_cached_key(|row| std::cmp::Reverse(key(row))),
                false => rows.sort_by_cached_key(key),
            }
        }
        let head = |column: &Column<'a, T>| {
            let is_sorted = column.name() == name && column.key.is_some();
            // The first click shows the largest numbers, or the first names.
            let descends_next = if is_sorted { !is_descending } else { column.is_number };
            let next = format!("{}{}", if descends_next { "-" } else { "" }, column.name());
            let order = is_sorted.then_some(if is_descending { "descending" } else { "ascending" });
            html! {
                th class=[column.class()] aria-sort=[order] {
                    @if column.key.is_some() { a href=(with(request, "sort", &next)) { (column.title) } }
                    @else { (column.title) }
                }
            }
        };
        let shown = page(request, rows.len());
        html! { div #listing { (self.render(&rows[shown.clone()], head)) (pager(request, &shown, rows.len())) } }
    }

    fn render(&self, rows: &[T], head: impl Fn(&Column<'a, T>) -> Markup) -> Markup {
        if rows.is_empty() {
            return empty(self.if_empty);
        }
        html! {
            div.scroll {
                table.stacked[self.is_stacked] {
                    thead { tr { @for column in &self.columns { (head(column)) } } }
                    tbody {
                        @for row in rows {
                            tr { @for column in &self.columns { td class=[column.class()] { ((column.cell)(row)) } } }
                        }
                    }
                }
            }
        }
    }
}

impl<T> Column<'_, T> {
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

/// Returns the indexes of the rows whose details must be looked up: sorting needs those of all rows.
pub fn needed(request: &Request, rows: usize) -> Range<usize> {
    if request.parameter("sort").is_some() { 0..rows } else { page(request, rows) }
}

fn pager(request: &Request, shown: &Range<usize>, rows: usize) -> Markup {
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

/// Keeps the rows whose text contains the value of `parameter`, ignoring case. Returns the form that sets it.
pub fn filter<T>(request: &Request, parameter: &str, rows: &mut Vec<T>, text: impl Fn(&T) -> String) -> Markup {
    let wanted = request.parameter(parameter).unwrap_or_default();
    if !wanted.is_empty() {
        let wanted = wanted.to_lowercase();
        rows.retain(|row| text(row).to_lowercase().contains(&wanted));
    }
    html! {
        form.filter role="search" {
            (forms::hidden(&parameters(request, &[parameter, "page"])))
            input type="search" name=(parameter) value=(wanted) placeholder="Filter"
                aria-label="Filter" autocomplete="off";
        }
    }
}
