//! Renders record keys, values and headers. The `decoding` crate turns them into text.

use decoding::{Decoder, Schemas, Stored};
use maud::{Html, html};

use crate::layout::link;

/// Renders the start of a key or value for a list. It needs the first `decoding::SHORT_BYTES`.
pub fn short(stored: Stored<'_>, decoder: Decoder, schemas: &Schemas) -> Html {
    if stored.bytes.is_empty() && stored.header.is_none() {
        return mark("empty");
    }
    let shown = decoder.short(stored, schemas);
    html! {
        @if decoder != Decoder::Auto && shown.problem.is_some() {
            span.mark title=[&shown.problem] { "not " (decoder.name()) } " "
        }
        @if let Some(id) = shown.schema_id { span.quiet title=[&shown.problem] { "schema " (id) } " " }
        (shown.text)
    }
}

/// Renders a key or value for a record's own page. It needs the first `decoding::LONG_BYTES`.
pub fn long(stored: Stored<'_>, decoder: Decoder, schemas: &Schemas) -> Html {
    described(stored, decoder, schemas).0
}

/// Works like [`long`], and also renders the type and a link to the schema.
pub fn described(stored: Stored<'_>, decoder: Decoder, schemas: &Schemas) -> (Html, Html) {
    if stored.bytes.is_empty() && stored.header.is_none() {
        return (mark("empty"), html! {});
    }
    let shown = decoder.long(stored, schemas);
    let about = html! {
        @if let Some(name) = &shown.type_name { span.tag { (name) } }
        @if let Some(id) = shown.schema_id {
            @if let Some((subject, version)) = &shown.version {
                @let address = link("/schema", &[("subject", subject), ("version", &version.to_string())]);
                a href=(address) { "Schema " (id) }
            } @else {
                span.quiet { "Schema " (id) }
            }
        }
    };
    let text = html! {
        @if let Some(problem) = shown.problem { span.quiet { (problem) } "\n" }
        (shown.text)
    };
    (text, about)
}

/// Renders the name or value of a header with [`short`] or [`long`]. Headers are never decoded with a schema, so bytes
/// that seem to start with a schema id are shown in hexadecimal.
pub fn header(bytes: Option<&[u8]>, render: fn(Stored<'_>, Decoder, &Schemas) -> Html) -> Html {
    let Some(bytes) = bytes else { return mark("no value") };
    let decoder = if decoding::schema_id(bytes).is_some() { Decoder::Hex } else { Decoder::Auto };
    render(bytes.into(), decoder, &Schemas::new())
}

/// Renders a remark such as "empty" in place of data. It is styled so that it cannot be mistaken for data.
pub fn mark(text: &str) -> Html {
    html! { span.mark { (text) } }
}
