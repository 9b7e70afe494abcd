//! The page of a single record.

use decoding::{Schemas, Stored};
use maud::{Html, Output, ToHtml, html};
use tools::queries::{Decoders, FoundHeader, FoundRecord, Origin, Position, Search, Side, ToolError};

use super::highlight::highlighted;
use super::{conditions, dead_letter};
use crate::failure::Failure;
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format, forms, link};
use crate::routes::Content;
use crate::values;
use crate::visit::Visit;

/// The maximum number of headers shown.
const MAX_HEADERS: usize = 100;
/// If a record has more headers than this, only the start of each is shown. Headers can be long: those of dead letters
/// contain stack traces.
const MAX_LONG_HEADERS: usize = 20;

/// Where a record is. It renders as a link to the record's page.
#[derive(Clone, Copy)]
pub struct Place<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
}

impl<'a> Place<'a> {
    /// Returns the place that the request names.
    pub fn of(visit: &Visit<'a>) -> Result<Self, Failure> {
        let (topic, partition, offset) =
            (visit.required("topic")?, visit.required("partition")?, visit.required("offset")?);
        match (partition.parse(), offset.parse()) {
            (Ok(partition), Ok(offset)) => Ok(Self { topic, partition, offset }),
            _ => Err(Failure::NotFound(format!("partition {partition} of {topic} has no record at offset {offset}"))),
        }
    }

    /// Returns the address of a page about this record.
    pub fn link(self, path: &str, decoders: Decoders) -> String {
        let (partition, offset) = (self.partition.to_string(), self.offset.to_string());
        let place = vec![("topic", self.topic), ("partition", &partition), ("offset", &offset)];
        link(path, &[place, conditions::chosen(decoders)].concat())
    }
}

impl ToHtml for Place<'_> {
    fn append_html_to(&self, output: &mut Output) {
        let address = self.link("/record", Decoders::default());
        output.push(
            html! { a href=(address) { (self.topic) ", partition " (self.partition) ", offset " (self.offset) } },
        );
    }
}

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, place) = (visit.request, Place::of(visit)?);
    let (Place { topic, partition, offset }, decoders) = (place, conditions::decoders(request)?);
    let (record, schemas) = find(visit, place, decoding::LONG_BYTES).await?;
    let content = html! {
        @if let Some(original) = dead_letter::original(&record) {
            (layout::notice(Tone::Plain, html! { "This is the dead letter for " (original) "." }))
        }
        form.card.inline {
            (forms::hidden(&layout::parameters(request, &conditions::DECODERS)))
            (conditions::decoder_fields(request))
            button { "Show" }
        }
        (cards(topic, &record, decoders, &schemas))
    };
    let badges = html! { (super::outcome(&record)) span.quiet { (format::exact_time(record.timestamp_ms)) " UTC" } };
    let actions = layout::button("Send again…", &place.link("/resend", decoders));
    let view =
        View { badges, actions, ..View::new(format!("Partition {partition}, offset {offset}"), "Topics", content) };
    let list = match request.parameter("back") {
        Some(search) => format!("/records?{search}"),
        None => link("/records", &[vec![("topic", topic)], conditions::chosen(decoders)].concat()),
    };
    Ok(view.under(&format!("Records of {topic}"), list))
}

/// Renders the key, the value and the headers of a record.
pub fn cards(topic: &str, record: &FoundRecord, decoders: Decoders, schemas: &Schemas) -> Html {
    let render = |stored: Option<Stored<'_>>, decoder, if_null: Html| match stored {
        Some(stored) => {
            let (text, about) = values::described(stored, decoder, schemas);
            (html! { pre { (highlighted(text)) } }, about)
        }
        None => (html! { pre { (if_null) } }, html! {}),
    };
    let (key, key_schema) = render(record.stored(Side::Key), decoders.key, values::mark("no key"));
    let (value, value_schema) = render(record.stored(Side::Value), decoders.value, super::null_value(record));
    let place = Place { topic, partition: record.partition, offset: record.offset };
    let about_value = html! {
        (value_schema)
        @if record.value.is_some() {
            span.quiet {
                (format::bytes(record.value_bytes as i64))
                @if record.value_bytes > decoding::LONG_BYTES { ", of which only the start is shown" }
            }
            a href=(place.link("/value", Decoders::default())) { "Download" }
        }
    };
    let about_headers = html! {
        @if record.header_count > MAX_HEADERS {
            span.quiet { "The first " (MAX_HEADERS) " of " (format::count(record.header_count)) }
        }
    };
    let render = if record.header_count > MAX_LONG_HEADERS { values::short } else { values::long };
    let headers = Table::<FoundHeader>::new("The record has no headers.")
        .text("Name", |it| html! { code { (values::header(Some(&it.name), values::short)) } })
        .text("Value", |it| html! { div.lines { code { (values::header(it.value.as_deref(), render)) } } })
        .all(&record.headers[..record.headers.len().min(MAX_HEADERS)]);
    html! {
        (layout::card_with("Key", key_schema, key))
        (layout::card_with("Value", about_value, value))
        (layout::card_with("Headers", about_headers, headers))
    }
}

/// Returns the raw value of a record.
pub async fn value(visit: &mut Visit<'_>) -> Result<Content, Failure> {
    let place = Place::of(visit)?;
    let (record, _) = find(visit, place, usize::MAX).await?;
    let body = record.value.ok_or_else(|| Failure::NotFound("the record is a tombstone".to_owned()))?;
    Ok(Content::File { name: format!("{}-{}-{}", place.topic, place.partition, place.offset), body })
}

/// Reads one record.
pub async fn find(
    visit: &mut Visit<'_>,
    Place { topic, partition, offset }: Place<'_>,
    max_field_bytes: usize,
) -> Result<(FoundRecord, Schemas), Failure> {
    let search = Search {
        origin: Origin::Position(Position::Offset(offset.saturating_add(1))),
        limit: 1,
        max_field_bytes,
        max_headers: super::MAX_COPIED_HEADERS,
        ..super::newest(visit, &format!("{topic}:{partition}"))?
    };
    let (found, schemas) = super::run(visit, &search).await?;
    if !found.unavailable.is_empty() || found.is_timed_out {
        return Err(ToolError::Connection(format!("partition {partition} of {topic} cannot be read")).into());
    }
    let missing = || Failure::NotFound(format!("partition {partition} of {topic} has no record at offset {offset}"));
    Ok((found.records.into_iter().find(|record| record.offset == offset).ok_or_else(missing)?, schemas))
}
