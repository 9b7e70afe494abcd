//! The page of a single record.

use bytes::Bytes;
use decoding::Schemas;
use maud::html;
use tools::queries::{FoundHeader, FoundRecord, Origin, Position, Search};

use super::highlight::highlighted;
use crate::failure::Failure;
use crate::layout::table::Table;
use crate::layout::{self, View, format, link};
use crate::values;
use crate::visit::Visit;

/// The maximum number of headers shown.
const MAX_HEADERS: usize = 100;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (record, schemas) = find(visit, decoding::LONG_BYTES).await?;
    let (topic, partition, offset) =
        (visit.required("topic")?, record.partition.to_string(), record.offset.to_string());
    let address = link("/value", &[("topic", topic), ("partition", &partition), ("offset", &offset)]);
    let text = |bytes: Option<&[u8]>| html! { pre { (highlighted(values::long(bytes, &schemas))) } };
    let about_value = html! {
        @if record.value.is_some() {
            span.quiet {
                (format::bytes(record.value_bytes as i64))
                @if record.value_bytes > decoding::LONG_BYTES { ", of which only the start is shown" }
            }
            a href=(address) download=(format!("{topic}-{partition}-{offset}")) { "Download" }
        }
    };
    let headers = Table::<FoundHeader>::new("The record has no headers.")
        .text("Name", |it| html! { code { (it.name) } })
        .text("Value", |it| html! { code { (values::short(it.value.as_deref(), &schemas)) } })
        .all(&record.headers);
    let content = html! {
        (layout::card("Key", text(record.key.as_deref())))
        (layout::card_with("Value", about_value, text(record.value.as_deref())))
        (layout::card("Headers", headers))
    };
    let badges = html! { (super::outcome(record.outcome)) span.quiet { (format::exact_time(record.timestamp_ms)) } };
    let view = View { badges, ..View::new(format!("Partition {partition}, offset {offset}"), "Topics", content) };
    Ok(view.under(&format!("Records of {topic}"), link("/records", &[("topic", topic)])))
}

/// Returns the raw value of a record.
pub async fn value(visit: &mut Visit<'_>) -> Result<Bytes, Failure> {
    let (record, _) = find(visit, usize::MAX).await?;
    record.value.ok_or_else(|| Failure::NotFound("the record is a tombstone".to_owned()))
}

/// Returns the record at the topic, partition and offset that the request names.
async fn find(visit: &mut Visit<'_>, max_field_bytes: usize) -> Result<(FoundRecord, Schemas), Failure> {
    let (topic, partition, offset) =
        (visit.required("topic")?, visit.required("partition")?, visit.required("offset")?);
    let missing = || Failure::NotFound(format!("partition {partition} of {topic} has no record at offset {offset}"));
    let wanted: i64 = offset.parse().map_err(|_| missing())?;
    let search = Search {
        origin: Origin::Position(Position::Offset(wanted.saturating_add(1))),
        limit: 1,
        max_field_bytes,
        max_headers: MAX_HEADERS,
        ..super::search(visit.request, topic)?
    };
    let (found, schemas) = super::run(visit, &search).await?;
    if !found.unavailable.is_empty() || found.is_timed_out {
        return Err(
            tools::queries::ToolError::Connection(format!("partition {partition} of {topic} cannot be read")).into()
        );
    }
    Ok((found.records.into_iter().find(|record| record.offset == wanted).ok_or_else(missing)?, schemas))
}
