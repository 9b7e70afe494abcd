//! The shared page layout, tables, pagination and value formatting.

use std::ops::Range;

use host::clock::now;
use maud::{DOCTYPE, Markup, html};
use web::Request;

/// The number of rows of a table on one page.
const ROWS: usize = 100;

/// The sections of the console, with their URL paths.
const SECTIONS: [(&str, &str); 8] = [
    ("Overview", "/"),
    ("Topics", "/topics"),
    ("Groups", "/groups"),
    ("Transactions", "/transactions"),
    ("Replication", "/replication"),
    ("Controllers", "/controllers"),
    ("Clients", "/clients"),
    ("Access", "/access"),
];

/// Renders a full page, with `section` highlighted in the navigation.
pub fn page(title: &str, section: &str, content: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Ottla" }
                link rel="stylesheet" href="/style.css";
            }
            body {
                header {
                    nav {
                        @for (name, address) in SECTIONS {
                            a href=(address) aria-current=[(name == section).then_some("page")] { (name) }
                        }
                    }
                }
                main { h1 { (title) } (content) }
            }
        }
    }
}

/// Renders an error page.
pub fn message(text: &str) -> Markup {
    page("Not available", "", &html! { p { (text) } })
}

/// A column of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// A text column with this title.
    Text(&'static str),
    /// A right-aligned numeric column with this title.
    Number(&'static str),
}

/// Returns a table. On a narrow screen it scrolls horizontally.
pub fn table<const N: usize>(columns: [Column; N], rows: impl IntoIterator<Item = [Markup; N]>) -> Markup {
    let class = |column: &Column| matches!(column, Column::Number(_)).then_some("number");
    html! {
        div.scroll {
            table {
                thead {
                    tr {
                        @for column in &columns {
                            @let (Column::Text(title) | Column::Number(title)) = column;
                            th class=[class(column)] { (title) }
                        }
                    }
                }
                tbody {
                    @for row in rows {
                        tr {
                            @for (column, cell) in columns.iter().zip(row) { td class=[class(column)] { (cell) } }
                        }
                    }
                }
            }
        }
    }
}

/// Filters a list by name. Returns the entries on the requested page, and the filter form with pagination links.
pub fn filtered<T>(request: &Request, mut entries: Vec<T>, name: impl Fn(&T) -> &str) -> (Vec<T>, Markup) {
    let filter = request.parameter("name").unwrap_or_default();
    entries.retain(|entry| name(entry).contains(filter));
    let count = entries.len();
    let (rows, links) = paged(request, entries);
    let markup = html! {
        form.filter {
            input type="search" name="name" value=(filter) placeholder="Filter by name" aria-label="Filter by name";
            button { "Filter" }
            span.quiet { (number(count as i64)) " found" }
            (links)
        }
    };
    (rows, markup)
}

/// Returns the range of row indexes on the requested page.
pub fn shown(request: &Request) -> Range<i32> {
    let page = request.parameter("page").and_then(|page| page.parse::<i32>().ok()).unwrap_or(1).max(1);
    let first = (page - 1).saturating_mul(ROWS as i32);
    first..first.saturating_add(ROWS as i32)
}

/// Returns the entries of the requested page, and the pagination links.
pub fn paged<T>(request: &Request, entries: Vec<T>) -> (Vec<T>, Markup) {
    let pages = entries.len().div_ceil(ROWS);
    let page =
        request.parameter("page").and_then(|page| page.parse::<usize>().ok()).unwrap_or(1).clamp(1, pages.max(1));
    let rows = entries.into_iter().skip((page - 1) * ROWS).take(ROWS).collect();
    let page_url = |page: usize| {
        let parameters = request.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let mut parameters: Vec<(&str, &str)> = parameters.filter(|(name, _)| *name != "page").collect();
        let page = page.to_string();
        parameters.push(("page", &page));
        link(&request.path, &parameters)
    };
    let markup = html! {
        @if page > 1 { a href=(page_url(page - 1)) { "← previous" } " " }
        @if pages > 1 { span.quiet { "page " (page) " of " (pages) } " " }
        @if page < pages { a href=(page_url(page + 1)) { "next →" } }
    };
    (rows, markup)
}

/// Builds a URL from a path and query parameters.
pub fn link(path: &str, parameters: &[(&str, &str)]) -> String {
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
    format!("{path}?{query}")
}

/// Formats a number with spaces between groups of three digits.
pub fn number(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut text = if number < 0 { "−".to_owned() } else { String::new() };
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            // A narrow no-break space.
            text.push('\u{202f}');
        }
        text.push(digit);
    }
    text
}

/// Formats a number, or returns a dash if it is unknown.
pub fn number_if_known(value: Option<i64>) -> String {
    value.map_or_else(|| "–".to_owned(), number)
}

/// Formats a byte count as a human-readable size, such as `1.5 MiB`.
pub fn bytes(bytes: i64) -> String {
    let mut size = bytes as f64 / 1024.0;
    if size < 1.0 {
        return format!("{bytes} B");
    }
    for unit in ["KiB", "MiB", "GiB"] {
        if size < 1024.0 {
            return format!("{size:.1} {unit}");
        }
        size /= 1024.0;
    }
    format!("{size:.1} TiB")
}

/// Renders a timestamp and its age.
pub fn time(ms: i64) -> Markup {
    html! {
        time { (tools::queries::format_datetime(ms)) }
        @if let Some(age) = age(ms) { " " span.quiet { (age) " ago" } }
    }
}

/// Formats the age of a timestamp (milliseconds since the Unix epoch); `None` if it is in the future.
pub fn age(ms: i64) -> Option<String> {
    let seconds = now().0.saturating_sub(ms) / 1_000;
    Some(match seconds {
        ..0 => return None,
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    })
}

/// Formats node ids as a comma-separated list.
pub fn ids(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
}
