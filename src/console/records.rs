//! Console pages that search the records of a topic and show a single record.

use std::time::Duration;

use bytes::Bytes;
use decoding::SchemaRegistry;
use maud::{Markup, html};
use tools::queries::{self, Cluster, FoundHeader, FoundRecord, Position, Search, SearchResult, ToolError};
use web::Request;

use crate::layout::{self, Column, link};
use crate::values::{self, Schemas};
use crate::{Failure, required};

/// The maximum number of records on a page.
const LIMIT: usize = 50;
/// The maximum number of bytes kept per key or value in the record list.
const READ_BYTES: usize = decoding::SHORT_BYTES;
/// The maximum number of bytes shown per key or value on a record's own page.
const MAX_VALUE_BYTES: usize = decoding::LONG_BYTES;
/// The maximum number of headers shown on a record's own page.
const MAX_HEADERS: usize = 100;
/// The time limit of a search.
const TIMEOUT: Duration = Duration::from_secs(10);

pub async fn list(request: &Request, cluster: Cluster, registry: &SchemaRegistry) -> Result<Markup, Failure> {
    let topic = required(request, "topic")?;
    let before = request.parameter("before").unwrap_or("latest");
    let bytes = |name| request.parameter(name).map(|text| text.as_bytes().to_vec());
    let partitions = match request.parameter("partition") {
        Some(partition) => format!("{topic}:{partition}"),
        None => topic.to_owned(),
    };
    let search = Search {
        partitions: partitions.parse().map_err(ToolError::Usage)?,
        before: before.parse::<Position>().map_err(|error| ToolError::Usage(format!("{before}: {error}")))?,
        key: bytes("key"),
        text: bytes("text"),
        limit: LIMIT,
        max_field_bytes: READ_BYTES,
        max_headers: 0,
        timeout: TIMEOUT,
    };
    let found = queries::search(cluster, &search).await?;
    let schemas = schemas(registry, &found.records).await;
    let content = html! {
        p { a href=(link("/topic", &[("name", topic)])) { "← " (topic) } }
        (form(request, topic))
        p.quiet { (summary(&found)) }
        (table(topic, &found, &schemas))
        @if let Some(address) = older(request, &found) { p { a href=(address) { "Older records →" } } }
    };
    Ok(layout::page(&format!("Records of {topic}"), "Topics", &content))
}

fn form(request: &Request, topic: &str) -> Markup {
    let field = |name: &str, title: &str, placeholder: &str| {
        html! {
            label { (title) input name=(name) value=[request.parameter(name)] placeholder=(placeholder); }
        }
    };
    html! {
        form.search {
            input type="hidden" name="topic" value=(topic);
            (field("key", "Key", "exact match"))
            (field("text", "Text", "in key or value"))
            (field("partition", "Partition", "all"))
            (field("before", "Before", "latest, an offset, or @2026-01-31T12:00"))
            button { "Search" }
        }
    }
}

fn summary(found: &SearchResult) -> String {
    let (shown, searched) = (layout::number(found.records.len() as i64), layout::number(found.searched as i64));
    let rest = if found.is_complete { "there are no older matches" } else { "there may be older matches" };
    format!("Showing {shown} of {searched} records searched, newest first; {rest}.")
}

/// Returns the URL of the next page. Paging works only when the search is limited to one partition, because records
/// have no order across partitions.
fn older(request: &Request, found: &SearchResult) -> Option<String> {
    request.parameter("partition")?;
    let last = found.continues_before.filter(|_| !found.is_complete)?.to_string();
    let mut parameters: Vec<(&str, &str)> =
        request.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    parameters.retain(|(name, _)| *name != "before");
    parameters.push(("before", &last));
    Some(link(&request.path, &parameters))
}

fn table(topic: &str, found: &SearchResult, schemas: &Schemas) -> Markup {
    let columns = [
        Column::Text("Time"),
        Column::Text("Partition"),
        Column::Number("Offset"),
        Column::Text("Key"),
        Column::Text("Value"),
    ];
    let row = |record: &FoundRecord| {
        let (partition, offset) = (record.partition.to_string(), record.offset.to_string());
        let address = link("/record", &[("topic", topic), ("partition", &partition), ("offset", &offset)]);
        [
            html! { (layout::time(record.timestamp_ms)) },
            html! { (partition) },
            html! { a href=(address) { (layout::number(record.offset)) } },
            html! { code { (values::short(record.key.as_deref(), schemas)) } },
            html! { code { (values::short(record.value.as_deref(), schemas)) } },
        ]
    };
    layout::table(columns, found.records.iter().map(row))
}

pub async fn page(request: &Request, cluster: Cluster, registry: &SchemaRegistry) -> Result<Markup, Failure> {
    let (topic, partition, offset, record) = find(request, cluster, MAX_VALUE_BYTES).await?;
    let schemas = schemas(registry, std::slice::from_ref(&record)).await;
    let header = |header: &FoundHeader| {
        [html! { (header.name) }, html! { code { (values::short(header.value.as_deref(), &schemas)) } }]
    };
    let address = link("/value", &[("topic", topic), ("partition", partition), ("offset", offset)]);
    let content = html! {
        p { a href=(link("/records", &[("topic", topic)])) { "← Records of " (topic) } }
        p { (layout::time(record.timestamp_ms)) }
        h2 { "Key" }
        pre { (values::long(record.key.as_deref(), &schemas)) }
        h2 { "Value " span.quiet { (layout::bytes(record.value_bytes as i64)) } }
        pre { (values::long(record.value.as_deref(), &schemas)) }
        @if record.value_bytes > MAX_VALUE_BYTES { p.quiet { "Only the start of the value is shown." } }
        @if record.value.is_some() {
            p { a href=(address) download=(format!("{topic}-{partition}-{offset}")) { "Download the value" } }
        }
        @if !record.headers.is_empty() {
            h2 { "Headers" }
            (layout::table([Column::Text("Name"), Column::Text("Value")], record.headers.iter().map(header)))
        }
    };
    Ok(layout::page(&format!("Partition {partition}, offset {offset}"), "Topics", &content))
}

/// Returns the raw value of a record.
pub async fn value(request: &Request, cluster: Cluster) -> Result<Bytes, Failure> {
    let (.., record) = find(request, cluster, usize::MAX).await?;
    record.value.ok_or_else(|| Failure::NotFound("the record is a tombstone".to_owned()))
}

/// Returns the topic, partition and offset that the request names, and the record at that offset.
async fn find(
    request: &Request,
    cluster: Cluster,
    max_field_bytes: usize,
) -> Result<(&str, &str, &str, FoundRecord), Failure> {
    let topic = required(request, "topic")?;
    let (partition, offset) = (required(request, "partition")?, required(request, "offset")?);
    let missing = || Failure::NotFound(format!("partition {partition} of {topic} has no record at offset {offset}"));
    let wanted: i64 = offset.parse().map_err(|_| missing())?;
    let search = Search {
        partitions: format!("{topic}:{partition}").parse().map_err(ToolError::Usage)?,
        before: Position::Offset(wanted.saturating_add(1)),
        key: None,
        text: None,
        limit: 1,
        max_field_bytes,
        max_headers: MAX_HEADERS,
        timeout: TIMEOUT,
    };
    let found = queries::search(cluster, &search).await?;
    let record = found.records.into_iter().find(|record| record.offset == wanted).ok_or_else(missing)?;
    Ok((topic, partition, offset, record))
}

/// Looks up the schemas that the keys and values of `records` refer to.
async fn schemas(registry: &SchemaRegistry, records: &[FoundRecord]) -> Schemas {
    let fields = records.iter().flat_map(|record| [&record.key, &record.value]).flatten();
    let ids: Vec<i32> = fields.filter_map(|bytes| Some(values::schema_id(bytes)?.0)).collect();
    registry.get(ids).await
}
