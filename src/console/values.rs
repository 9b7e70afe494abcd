//! Renders record keys and values. The `decoding` crate turns them into text.

use maud::{Markup, html};

use decoding::Schemas;

/// Renders the start of a key or value for a list. It needs the first `decoding::SHORT_BYTES`.
pub fn short(bytes: Option<&[u8]>, schemas: &Schemas) -> Markup {
    let Some(bytes) = bytes else { return html! { span.quiet { "null" } } };
    let shown = decoding::short(bytes, schemas);
    html! {
        @if let Some(id) = shown.schema_id { span.quiet title=[shown.problem] { "schema " (id) } " " }
        (shown.text)
    }
}

/// Renders a key or value for a record's own page. It needs the first `decoding::LONG_BYTES`.
pub fn long(bytes: Option<&[u8]>, schemas: &Schemas) -> Markup {
    let Some(bytes) = bytes else { return html! { span.quiet { "null" } } };
    let shown = decoding::long(bytes, schemas);
    html! {
        @if let Some(problem) = shown.problem { span.quiet { (problem) } "\n" }
        (shown.text)
    }
}
