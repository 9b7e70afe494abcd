//! The page that searches the records of a topic, and the parts that the other pages about records share with it.

pub mod conditions;
pub mod dead_letter;
pub mod export;
pub mod highlight;
pub mod live;
pub mod one;

use std::time::Duration;

use decoding::{Decoder, Schemas, Stored};
use maud::{Html, html};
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
/// The parameters that say where a page starts, in contrast to those that say what the search is.
const PAGING: [&str; 4] = ["older", "newer", "since", "id"];
/// The longest URL that proxies can be trusted to pass on. A link to the next page of records has an offset for each
/// partition. If that makes the URL longer than this, the link is replaced with a form.
const MAX_ADDRESS_BYTES: usize = 2_000;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, name) = (visit.request, visit.required("topic")?);
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    // The form lacks the parameters of paging, so a new search or an export starts at the newest records again.
    let form = html! {
        form.inline {
            (conditions::fields(request, name))
            div.long { (forms::field(request, "from", "From", "1h, a time or an offset")) }
            div.long { (forms::field(request, "before", "Before", "2026-01-31 12:00, 2h or an offset")) }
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
    let disorder = disorder(visit, &search, &found).await;
    let listing = Listing { topic: name, decoders: search.decoders, schemas: &schemas, back: way_back(request) };
    let content = html! {
        section.card.records {
            (form)
            (undecoded(&found))
            (disorder)
            (listing.table(&found.records, "No records found."))
            footer {
                span.quiet { (summary(&found)) }
                @if found.has_newer && found.passed_over == 0 {
                    (go(request, "Newest", &[]))
                    (go(request, "← Newer", &[("newer", &found.newer.to_string())]))
                }
                @if let Some(older) = &found.older {
                    (go(request, "Older →", &[("older", &older.to_string())]))
                    (go(request, "Oldest", &[("newer", "earliest")]))
                }
            }
        }
    };
    Ok(topic::view(visit, &outline, "Records", content))
}

fn is_mistake(error: &ToolError) -> bool {
    matches!(failure::status(error), StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND)
}

/// Returns the page with the search form and an error about the user's input.
fn refusal(visit: &Visit<'_>, outline: &TopicOutline, tab: &str, form: &Html, error: &ToolError) -> View {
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
        from: Position::Earliest,
        before: Position::Latest,
        filter: Filter::default(),
        decoders: conditions::decoders(visit.request)?,
        registry: visit.registry().schemas(partitions.split(':').next().unwrap_or_default()),
        limit: LIMIT,
        max_field_bytes: decoding::SHORT_BYTES,
        max_headers: LISTED_HEADERS,
        timeout: TIMEOUT,
    })
}

/// Returns the search between the limits `from` and `before`, for the page that `older` or `newer` names.
fn paged_search(visit: &Visit<'_>, topic: &str) -> Result<Search, ToolError> {
    let request = visit.request;
    let from = conditions::limit(request, "from", "From")?.unwrap_or(Position::Earliest);
    let before = conditions::limit(request, "before", "Before")?.unwrap_or(Position::Latest);
    let newer: Option<Origin> = conditions::parsed(request, "newer")?;
    let older: Option<Origin> = conditions::parsed(request, "older")?;
    let is_forward = newer.is_some();
    let origin = newer.or(older).unwrap_or(Origin::Position(before));
    Ok(Search { origin, is_forward, from, before, ..search(visit, topic)? })
}

/// Runs a search, and looks up the schemas that the keys and values refer to.
async fn run(visit: &mut Visit<'_>, search: &Search) -> Result<(SearchResult, Schemas), ToolError> {
    let cluster = visit.connect().await?;
    let turn = async {
        let slot = host::task::timeout(TIMEOUT, visit.console.searches.acquire()).await;
        slot.map_err(|_| ToolError::Connection("too many searches are running: try again later".to_owned()))
    };
    let found = queries::search(cluster, search, turn).await?;
    let unsearched = [
        ("the records", &found.unavailable, "no leader responds"),
        ("the remaining records", &found.stalled, "the leader has sent none in time"),
    ];
    for (what, partitions, reason) in unsearched {
        if !partitions.is_empty() {
            let first = format::ids(&partitions[..partitions.len().min(20)]);
            let count = format::counted(partitions.len(), "partition");
            visit.cluster.missing().add_entries(format!("{what} of {count} ({first})"), &reason);
        }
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
fn undecoded(found: &SearchResult) -> Html {
    let Some(cause) = &found.searched.cause else { return html! {} };
    let records = format::counted(found.searched.undecoded as usize, "record");
    layout::notice(Tone::Warn, html! { "Only the stored bytes of " (records) " were searched: " (cause) "." })
}

/// Warns that timestamps which are out of order may keep records off this page.
async fn disorder(visit: &mut Visit<'_>, search: &Search, found: &SearchResult) -> Html {
    let partitions = queries::disordered_partitions(&mut visit.cluster, search, found).await.unwrap_or_else(|error| {
        visit.cluster.missing().add_detail("the check for timestamps that are out of order", &error);
        Vec::new()
    });
    html! {
        @if found.passed_over > 0 {
            (layout::notice(Tone::Plain, html! {
                p {
                    "Each partition was searched up to its first record from that time on. The "
                    (format::number(found.passed_over)) " later offsets were not searched. "
                    "They can hold older records, if timestamps are out of order."
                }
                (go(visit.request, "Search them too", &[("older", "latest")]))
            }))
        }
        @if !partitions.is_empty() && !found.is_timed_out {
            (layout::notice(Tone::Plain, html! {
                "Timestamps are out of order in " (format::counted(partitions.len(), "partition"))
                " (" (format::ids(&partitions[..partitions.len().min(20)])) "): "
                "lower offsets have newer records than some of these. Set From to a time to find them."
            }))
        }
    }
}

fn summary(found: &SearchResult) -> String {
    let shown = format::counted(found.records.len(), "record");
    let searched = format::number(found.searched.records as i64);
    if found.is_timed_out {
        return format!("{shown} of {searched} read; the search stopped at its time limit, so newer ones may follow");
    }
    format!("{shown} of {searched} read, the newest first")
}

/// Renders a button that repeats the search from another place.
fn go(request: &Request, label: &str, place: &[(&str, &str)]) -> Html {
    let parameters = [&layout::parameters(request, &PAGING), place].concat();
    let address = link(&request.path, &parameters);
    html! {
        @if address.len() <= MAX_ADDRESS_BYTES { a.button.small href=(address) { (label) } }
        @else { form method="post" action=(request.path) { (forms::hidden(&parameters)) button.small { (label) } } }
    }
}

/// Returns the query with which a record's page leads back to this page. If the query is too long for a link, the way
/// leads to the first page of the same search.
fn way_back(request: &Request) -> Option<String> {
    let queries = [&[][..], &PAGING].map(|except| layout::query(&layout::parameters(request, except)));
    // Encoding the query as a parameter makes it longer.
    queries.into_iter().find(|query| query.len() <= MAX_ADDRESS_BYTES / 2)
}

/// What is needed to list the records of a topic.
struct Listing<'a> {
    topic: &'a str,
    decoders: Decoders,
    schemas: &'a Schemas,
    /// See [`way_back`].
    back: Option<String>,
}

impl Listing<'_> {
    fn table(&self, records: &[FoundRecord], if_empty: &str) -> Html {
        let Self { topic, decoders, schemas, back } = self;
        let back = back.as_ref().map(|back| format!("&{}", layout::query(&[("back", back)]))).unwrap_or_default();
        let offset = |record: &FoundRecord| {
            let place = one::Place { topic, partition: record.partition, offset: record.offset };
            html! { a.name href={ (place.link("/record", *decoders)) (back) } { (format::number(record.offset)) } }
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
            .text("Value", |it| html! { (outcome(it)) code { (value(it)) } (headers(it)) })
            .all(records)
    }
}

fn null_value(record: &FoundRecord) -> Html {
    values::mark(if dead_letter::lacks_copy(record) { "not copied" } else { "tombstone" })
}

fn headers(record: &FoundRecord) -> Html {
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

/// Marks a record that `read_committed` consumers do not get. An outcome that can still change names its record, so
/// that the Live tab can ask for it again.
fn outcome(record: &FoundRecord) -> Html {
    let (tone, label, explanation) = match record.outcome {
        Outcome::Committed => return html! {},
        Outcome::Aborted => (Tone::Bad, "aborted", "Its transaction was aborted: read_committed consumers skip it."),
        Outcome::Pending => (Tone::Warn, "pending", "An open transaction holds it back from read_committed consumers."),
        Outcome::Unknown => (Tone::Plain, "unchecked", "The leader did not say in time whether it was aborted."),
    };
    let open = if record.outcome == Outcome::Aborted { None } else { Some(live::name_of(record)) };
    html! { span.outcome title=(explanation) data-open=[open] { (layout::badge(tone, label)) } }
}
