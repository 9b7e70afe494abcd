//! The pages that search the records of a topic, and that follow its end.

mod highlight;
pub mod one;

use std::time::Duration;

use decoding::Schemas;
use maud::{Markup, html};
use tools::queries::{self, Cursor, FoundRecord, Origin, Outcome, Position, Search, SearchResult, ToolError};
use web::Request;

use crate::failure::Failure;
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format, forms, link};
use crate::visit::Visit;
use crate::{topic, values};

/// The maximum number of records on a page.
const LIMIT: usize = 50;
/// The time limit of a search, and of the wait for one to start.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit of each search for new records.
const TAIL_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest address that proxies are sure to pass. The cursor of a topic with many partitions is sent as a form.
const MAX_ADDRESS_BYTES: usize = 2_000;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, name) = (visit.request, visit.required("topic")?);
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    let form = html! {
        form.inline {
            (conditions(request, name))
            // A cursor means nothing to users, and a new search starts at the end again.
            @let typed = request.parameter("before").filter(|text| text.parse::<Cursor>().is_err());
            label.long {
                "Before" input name="before" value=[typed] placeholder="@2026-01-31T12:00:00, @2h or an offset";
            }
            button.primary { "Search" }
        }
    };
    let found = match paged_search(request, name) {
        Ok(search) => run(visit, &search).await,
        Err(error) => Err(error),
    };
    let (found, schemas) = match found {
        Err(error @ ToolError::Usage(_)) => {
            let content = html! { section.card { (form) (layout::notice(Tone::Bad, html! { (error) })) } };
            return Ok(View {
                status: web::StatusCode::BAD_REQUEST,
                ..topic::view(visit, &outline, "Records", content)
            });
        }
        found => found?,
    };
    let content = html! {
        section.card.records {
            (form)
            (table(name, &found.records, &schemas, "No records found."))
            footer {
                span.quiet { (summary(&found)) }
                @if found.has_newer {
                    (go(request, "Newest", "before", "latest"))
                    (go(request, "← Newer", "after", &found.newer.to_string()))
                }
                @if let Some(older) = &found.older {
                    (go(request, "Older →", "before", &older.to_string()))
                    (go(request, "Oldest", "after", "earliest"))
                }
            }
        }
    };
    Ok(topic::view(visit, &outline, "Records", content))
}

/// Shows the newest records after the cursor `since`. The script asks again every second, and adds the new rows.
pub async fn tail(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, name) = (visit.request, visit.required("topic")?);
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    let since = request
        .parameter("since")
        .map(str::parse)
        .transpose()
        .map_err(|error| Failure::invalid(format!("since: {error}")))?;
    let is_first = since.is_none();
    let search = Search { since: since.unwrap_or_default(), timeout: TAIL_TIMEOUT, ..search(request, name)? };
    let (found, schemas) = run(visit, &search).await?;
    let (cursor, has_skipped) = (found.newer.to_string(), !is_first && found.older.is_some());
    let next = link("", &[layout::parameters(request, &["since"]), vec![("since", &cursor)]].concat());
    let content = html! {
        section #tail .card.records data-next=(next.trim_start_matches('?')) data-skipped[has_skipped] {
            form.inline {
                (conditions(request, name))
                button { "Filter" }
                button #pause type="button" hidden { "Pause" }
                span #pulse .badge.good hidden { "live" }
            }
            div #rows { (table(name, &found.records, &schemas, "Waiting for records…")) }
            noscript { footer { (go(request, "Show new records", "since", &cursor)) } }
        }
    };
    Ok(topic::view(visit, &outline, "Live", content))
}

fn conditions(request: &Request, topic: &str) -> Markup {
    html! {
        (forms::hidden(&[("topic", topic)]))
        (forms::field(request, "key", "Key", "exact match"))
        (forms::field(request, "text", "Text", "in key or value"))
        div.short { (forms::field(request, "partition", "Partition", "all")) }
    }
}

/// Returns the search for the newest records that meet the conditions of a request.
fn search(request: &Request, topic: &str) -> Result<Search, ToolError> {
    let bytes = |name| request.parameter(name).map(|text| text.as_bytes().to_vec());
    let partitions = match request.parameter("partition") {
        Some(partition) => format!("{topic}:{}", partition.replace(' ', "")),
        None => topic.to_owned(),
    };
    Ok(Search {
        partitions: partitions.parse().map_err(ToolError::Usage)?,
        origin: Origin::Position(Position::Latest),
        is_forward: false,
        since: Cursor::default(),
        key: bytes("key"),
        text: bytes("text"),
        limit: LIMIT,
        max_field_bytes: decoding::SHORT_BYTES,
        max_headers: 0,
        timeout: TIMEOUT,
    })
}

/// Returns the search for the page that `before` or `after` names.
fn paged_search(request: &Request, topic: &str) -> Result<Search, ToolError> {
    let after = request.parameter("after");
    let text = after.or(request.parameter("before")).unwrap_or("latest").trim();
    // Take a time also as the pages show it, and without its seconds.
    let time = || format!("@{}", full_time(text.trim_start_matches('@'))).parse();
    let origin = text.parse().or_else(|error| if text.contains(':') { time() } else { Err(error) });
    let origin = origin.map_err(|error| ToolError::Usage(format!("{text}: {error}")))?;
    Ok(Search { origin, is_forward: after.is_some(), ..search(request, topic)? })
}

/// Turns a time such as `2026-01-31 12:00` into the form that commands take.
pub fn full_time(text: &str) -> String {
    let seconds = if text.len() == "2026-01-31T12:00".len() && text.contains(':') { ":00" } else { "" };
    text.replacen(' ', "T", 1) + seconds
}

/// Runs a search, and looks up the schemas that the keys and values refer to.
async fn run(visit: &mut Visit<'_>, search: &Search) -> Result<(SearchResult, Schemas), ToolError> {
    let cluster = visit.connect().await?;
    let turn = async {
        let slot = host::task::timeout(TIMEOUT, visit.console.searches.acquire()).await;
        slot.map_err(|_| ToolError::Connection("too many searches are running: try again later".to_owned()))
    };
    let found = queries::search(cluster, search, turn).await?;
    if !found.unavailable.is_empty() {
        let first = format::ids(&found.unavailable[..found.unavailable.len().min(20)]);
        let count = format::counted(found.unavailable.len(), "partition");
        visit.cluster.missing().add_entries(format!("the records of {count} ({first})"), &"no leader responds");
    }
    let fields = found.records.iter().flat_map(|record| [&record.key, &record.value]).flatten();
    let ids: Vec<i32> = fields.filter_map(|bytes| Some(decoding::schema_id(bytes)?.0)).collect();
    let schemas = visit.console.schemas.get(ids).await;
    Ok((found, schemas))
}

fn summary(found: &SearchResult) -> String {
    let (shown, searched) = (format::counted(found.records.len(), "record"), format::number(found.searched as i64));
    let end = if found.is_timed_out { "; the search stopped at its time limit" } else { "" };
    format!("{shown} of {searched} read, the newest first{end}")
}

/// Renders a button that repeats the search from another place.
fn go(request: &Request, label: &str, name: &str, place: &str) -> Markup {
    let parameters = [layout::parameters(request, &["before", "after", "since"]), vec![(name, place)]].concat();
    let address = link(&request.path, &parameters);
    html! {
        @if address.len() <= MAX_ADDRESS_BYTES { a.button.small href=(address) { (label) } }
        @else { form method="post" action=(request.path) { (forms::hidden(&parameters)) button.small { (label) } } }
    }
}

fn table(topic: &str, records: &[FoundRecord], schemas: &Schemas, if_empty: &str) -> Markup {
    let offset = |record: &FoundRecord| {
        let (partition, offset) = (record.partition.to_string(), record.offset.to_string());
        let address = link("/record", &[("topic", topic), ("partition", &partition), ("offset", &offset)]);
        html! { a.name href=(address) { (format::number(record.offset)) } }
    };
    let value = |record: &FoundRecord| highlight::highlighted(values::short(record.value.as_deref(), schemas));
    Table::<FoundRecord>::new(if_empty)
        .text("Time", |it| html! { time { (format::exact_time(it.timestamp_ms)) } })
        .right("Partition", |it| html! { span.tag { (it.partition) } })
        .right("Offset", offset)
        .text("Key", |it| html! { code { (values::short(it.key.as_deref(), schemas)) } })
        .text("Value", |it| html! { (outcome(it.outcome)) code { (value(it)) } })
        .all(records)
}

/// Marks a record that `read_committed` consumers do not get.
fn outcome(outcome: Outcome) -> Markup {
    let (tone, label, explanation) = match outcome {
        Outcome::Committed => return html! {},
        Outcome::Aborted => (Tone::Bad, "aborted", "Its transaction was aborted: read_committed consumers skip it."),
        Outcome::Pending => (Tone::Warn, "pending", "An open transaction holds it back from read_committed consumers."),
        Outcome::Unknown => (Tone::Plain, "unchecked", "The leader did not say in time whether it was aborted."),
    };
    html! { span.outcome title=(explanation) { (layout::badge(tone, label)) } }
}
