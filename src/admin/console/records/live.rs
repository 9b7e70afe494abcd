//! The Live tab, which follows the end of a topic.
//!
//! The script asks for this page every second, and adds the new rows. Its request says what the browser has so far:
//!
//! | parameter | meaning |
//! |---|---|
//! | `since` | The offsets up to which it has the records |
//! | `id` | The id of the topic that those offsets belong to |
//! | `open` | The records that it shows as pending or unchecked, such as `0.17_1.4` |

use std::time::Duration;

use maud::{Html, html};
use tools::queries::{self, Cursor, FoundRecord, Outcome, Search};

use super::{Listing, conditions, go, is_mistake, refusal, run, undecoded};
use crate::failure::Failure;
use crate::layout::{self, View};
use crate::topic;
use crate::visit::Visit;

/// The time limit of each search for new records.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The number of rows that the script keeps.
const MAX_ROWS: usize = 500;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let request = visit.request;
    let name = visit.required("topic")?;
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
    let is_recreated = request.parameter("id").is_some_and(|id| id != outline.topic.id);
    let since = if is_recreated { Cursor::default() } else { since.unwrap_or_default() };
    let search = match super::search(visit, name) {
        Ok(search) => Search { since, timeout: TIMEOUT, ..search },
        Err(error) => return Ok(refusal(visit, &outline, "Live", &form, &error)),
    };
    let (found, schemas) = match run(visit, &search).await {
        Err(error) if is_mistake(&error) => return Ok(refusal(visit, &outline, "Live", &form, &error)),
        found => found?,
    };
    let ended = if is_recreated { Html::default() } else { ended_transactions(visit, name).await };
    let has_skipped = !is_first && found.older.is_some();
    let cursor = found.newer.to_string();
    let place = [("since", cursor.as_str()), ("id", outline.topic.id.as_str())];
    let next = layout::query(&[&layout::parameters(request, &["since", "id", "open"])[..], &place].concat());
    let listing = Listing { topic: name, decoders: search.decoders, schemas: &schemas, back: None };
    let content = html! {
        section #tail .card.records data-next=(next) data-skipped[has_skipped] data-recreated[is_recreated] {
            (form)
            div #undecoded { (undecoded(&found)) }
            div #rows { (listing.table(&found.records, "Waiting for records…")) }
            div #ended hidden { (ended) }
            noscript { footer { (go(request, "Show new records", &place)) } }
        }
    };
    Ok(topic::view(visit, &outline, "Live", content))
}

/// Returns the name by which the script refers to a record.
pub fn name_of(record: &FoundRecord) -> String {
    format!("{}.{}", record.partition, record.offset)
}

/// Renders the final outcome of each record in `open` that has got one.
async fn ended_transactions(visit: &mut Visit<'_>, topic: &str) -> Html {
    let record = |name: &str| {
        let (partition, offset) = name.split_once('.')?;
        Some(FoundRecord { partition: partition.parse().ok()?, offset: offset.parse().ok()?, ..FoundRecord::default() })
    };
    let names = visit.request.parameter("open").unwrap_or_default().split('_');
    let mut records: Vec<FoundRecord> = names.take(MAX_ROWS).filter_map(record).collect();
    if let Err(error) = queries::mark_outcomes(&mut visit.cluster, &topic.into(), &mut records).await {
        visit.cluster.missing().add_detail("whether the pending records have been committed", &error);
    }
    records.retain(|record| matches!(record.outcome, Outcome::Committed | Outcome::Aborted));
    html! { @for record in &records { div data-record=(name_of(record)) { (super::outcome(record)) } } }
}
