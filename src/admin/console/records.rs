//! The pages that search the records of a topic, and that follow its end.

pub mod conditions;
pub mod dead_letter;
pub mod export;
pub mod highlight;
pub mod one;

use std::time::Duration;

use decoding::{Decoder, Schemas, Stored};
use maud::{Markup, html};
use tools::queries::{
    self, Cursor, Decoders, Filter, FoundRecord, Origin, Outcome, Position, Search, SearchResult, Side, ToolError,
    TopicOutline,
};
use web::{Request, StatusCode};

use crate::failure::{self, Failure};
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format, forms, link};
use crate::visit::Visit;
use crate::{topic, values};

/// The maximum number of records on a page.
const LIMIT: usize = 50;
/// The maximum number of headers of a record in a list.
const LISTED_HEADERS: usize = 6;
/// A record with more headers than this cannot be exported or sent again.
const MAX_COPIED_HEADERS: usize = 10_000;
/// The time limit of a search. The same limit applies to the wait before a search can start.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit of each search for new records.
const TAIL_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest URL that proxies can be trusted to pass on. A link to the next page of records has an offset for each
/// partition. If that makes the URL longer than this, the link is replaced with a form.
const MAX_ADDRESS_BYTES: usize = 2_000;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, name) = (visit.request, visit.required("topic")?);
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    // When the user pages through the results, `before` holds a cursor (an offset for each partition). Do not show a
    // cursor in the form, because it means nothing to users. With the field empty, a new search or an export starts at
    // the end of the topic again.
    let typed = request.parameter("before").filter(|text| text.parse::<Cursor>().is_err());
    let form = html! {
        form.inline {
            (conditions::fields(request, name))
            label.long {
                "Before" input name="before" value=[typed] placeholder="@2026-01-31T12:00:00, @2h or an offset";
            }
            button.primary { "Search" }
            button formaction="/export" { "Export…" }
        }
    };
    let search = match paged_search(visit, name) {
        Ok(search) => search,
        Err(error) => return Ok(refusal(visit, &outline, "Records", &form, &error)),
    };
    let (found, schemas) = match run(visit, &search).await {
        Err(error) if is_mistake(&error) => return Ok(refusal(visit, &outline, "Records", &form, &error)),
        found => found?,
    };
    let content = html! {
        section.card.records {
            (form)
            (undecoded(&found))
            (table(name, &found.records, search.decoders, &schemas, "No records found."))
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
    let form = html! {
        form.inline {
            (conditions::fields(request, name))
            button { "Filter" }
            button #pause type="button" hidden { "Pause" }
            span #pulse .badge.good hidden { "live" }
        }
    };
    let since: Option<Cursor> = conditions::parsed(request, "since")?;
    let is_first = since.is_none();
    let search = match search(visit, name) {
        Ok(search) => Search { since: since.unwrap_or_default(), timeout: TAIL_TIMEOUT, ..search },
        Err(error) => return Ok(refusal(visit, &outline, "Live", &form, &error)),
    };
    let (found, schemas) = match run(visit, &search).await {
        Err(error) if is_mistake(&error) => return Ok(refusal(visit, &outline, "Live", &form, &error)),
        found => found?,
    };
    let (cursor, has_skipped) = (found.newer.to_string(), !is_first && found.older.is_some());
    let next = link("", &[layout::parameters(request, &["since"]), vec![("since", &cursor)]].concat());
    let content = html! {
        section #tail .card.records data-next=(next.trim_start_matches('?')) data-skipped[has_skipped] {
            (form)
            div #undecoded { (undecoded(&found)) }
            div #rows { (table(name, &found.records, search.decoders, &schemas, "Waiting for records…")) }
            noscript { footer { (go(request, "Show new records", "since", &cursor)) } }
        }
    };
    Ok(topic::view(visit, &outline, "Live", content))
}

fn is_mistake(error: &ToolError) -> bool {
    matches!(failure::status(error), StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND)
}

/// Returns the page with the search form and an error about the user's input.
fn refusal(visit: &Visit<'_>, outline: &TopicOutline, tab: &str, form: &Markup, error: &ToolError) -> View {
    let content = html! { section.card.records { (form) (layout::notice(Tone::Bad, layout::advice(error))) } };
    View { status: failure::status(error), ..topic::view(visit, outline, tab, content) }
}

/// Returns the search for the newest records that meet the conditions of a request.
fn search(visit: &Visit<'_>, topic: &str) -> Result<Search, ToolError> {
    let filter = conditions::filter(visit.request)?;
    Ok(Search { filter, ..newest(visit, &conditions::partitions(visit.request, topic))? })
}

/// Returns the search for the newest records of `TOPIC[:PARTITION,...]`.
fn newest(visit: &Visit<'_>, partitions: &str) -> Result<Search, ToolError> {
    Ok(Search {
        partitions: partitions.parse().map_err(ToolError::Usage)?,
        origin: Origin::Position(Position::Latest),
        is_forward: false,
        since: Cursor::default(),
        filter: Filter::default(),
        decoders: conditions::decoders(visit.request)?,
        registry: visit.registry().schemas(partitions.split(':').next().unwrap_or_default()),
        limit: LIMIT,
        max_field_bytes: decoding::SHORT_BYTES,
        max_headers: LISTED_HEADERS,
        timeout: TIMEOUT,
    })
}

/// Returns the search for the page that `before` or `after` names.
fn paged_search(visit: &Visit<'_>, topic: &str) -> Result<Search, ToolError> {
    let request = visit.request;
    let after = request.parameter("after");
    let text = after.or(request.parameter("before")).unwrap_or("latest").trim();
    // Also accept a time in the format that the pages show, with or without seconds.
    let time = || format!("@{}", full_time(text.trim_start_matches('@'))).parse();
    let origin = text.parse().or_else(|error| if text.contains(':') { time() } else { Err(error) });
    let origin = origin.map_err(|error| ToolError::Usage(format!("{text}: {error}")))?;
    Ok(Search { origin, is_forward: after.is_some(), ..search(visit, topic)? })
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
    let mut ids = Vec::new();
    for record in &found.records {
        for (side, decoder) in [(Side::Key, search.decoders.key), (Side::Value, search.decoders.value)] {
            if let (Some((id, _)), Decoder::Auto) = (record.stored(side).and_then(Stored::split), decoder) {
                ids.push(id);
            }
        }
    }
    let schemas = search.registry.get(ids).await;
    Ok((found, schemas))
}

/// Warns that a search may have missed records.
fn undecoded(found: &SearchResult) -> Markup {
    let Some(cause) = &found.searched.cause else { return html! {} };
    let records = format::counted(found.searched.undecoded as usize, "record");
    layout::notice(Tone::Warn, html! { "Only the stored bytes of " (records) " were searched: " (cause) "." })
}

fn summary(found: &SearchResult) -> String {
    let (shown, searched) =
        (format::counted(found.records.len(), "record"), format::number(found.searched.records as i64));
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

fn table(topic: &str, records: &[FoundRecord], decoders: Decoders, schemas: &Schemas, if_empty: &str) -> Markup {
    let offset = |record: &FoundRecord| {
        let place = one::Place { topic, partition: record.partition, offset: record.offset };
        html! { a.name href=(place.link("/record", decoders)) { (format::number(record.offset)) } }
    };
    let key = |record: &FoundRecord| match record.stored(Side::Key) {
        Some(key) => values::short(key, decoders.key, schemas),
        None => values::mark("no key"),
    };
    let value = |record: &FoundRecord| match record.stored(Side::Value) {
        Some(value) => highlight::highlighted(values::short(value, decoders.value, schemas)),
        None => null_value(record),
    };
    Table::<FoundRecord>::new(if_empty)
        .text("Time", |it| html! { time { (format::exact_time(it.timestamp_ms)) } })
        .right("Partition", |it| html! { span.tag { (it.partition) } })
        .right("Offset", offset)
        .text("Key", |it| html! { code { (key(it)) } })
        .text("Value", |it| html! { (outcome(it.outcome)) code { (value(it)) } (headers(it)) })
        .all(records)
}

fn null_value(record: &FoundRecord) -> Markup {
    values::mark(if dead_letter::lacks_copy(record) { "not copied" } else { "tombstone" })
}

fn headers(record: &FoundRecord) -> Markup {
    let more = record.header_count - record.headers.len();
    html! {
        @if record.header_count > 0 {
            div.headers {
                @for header in &record.headers {
                    span.tag {
                        (values::header(Some(&header.name), values::short)) "="
                        strong { (values::header(header.value.as_deref(), values::short)) }
                    }
                }
                @if more > 0 { span.quiet { "and " (format::count(more)) " more" } }
            }
        }
    }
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
