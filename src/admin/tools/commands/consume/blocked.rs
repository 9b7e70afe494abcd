//! Finds the ranges of offsets that `read_committed` cannot read to their end. A consumer gets nothing from the first
//! record of an open transaction on, not even the records of other producers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::cluster::Cluster;
use client::consumer::Position;
use client::leaders::{self, LATEST};
use host::clock::monotonic;
use model::TopicPartition;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::{first_few, note};

/// How long to wait for open transactions to end. A topic with a transactional producer has one at almost any moment,
/// but most last for less than a second.
const MAX_WAIT_MS: u64 = 3_000;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why the blocked records were not read, and what the user can do.
pub const REASON: &str = "an open transaction blocks them: see `ottla txn blocking` and try again when it has ended, or \
                          include open and aborted transactions with --isolation-level read_uncommitted";

type Offsets = BTreeMap<TopicPartition, i64>;

/// Resolves `until` as Kafka's consumer does with `read_committed`, for which a partition ends at its first open
/// transaction. Warns if that moves an end.
///
/// # Errors
/// The offsets cannot be read.
pub async fn stable_ends(
    cluster: &mut Cluster,
    partitions: &BTreeSet<TopicPartition>,
    until: Position,
) -> Result<Offsets, ToolError> {
    // In this order, records that are written between the two requests do not look like an open transaction.
    let wanted = until.resolve(cluster, partitions, false).await?;
    let ends = until.resolve(cluster, &wanted.keys().cloned().collect_set(), true).await?;
    let mut early = Vec::new();
    for (partition, end) in &ends {
        if *end < wanted[partition] {
            early.push(format!("{partition} at offset {end}"));
        }
    }
    if !early.is_empty() {
        note(format!("warning: an open transaction ends {}: see `ottla txn blocking`", first_few(early)));
    }
    Ok(ends)
}

/// Lowers each of `ends` to the last stable offset of its partition. Returns the records that this leaves out, in
/// words, if there are any.
///
/// # Errors
/// The offsets cannot be read.
pub async fn limit_ends(
    cluster: &mut Cluster,
    starts: &Offsets,
    ends: &mut Offsets,
) -> Result<Option<String>, ToolError> {
    let started = monotonic();
    // The first offset that cannot be read yet, of each range that has one.
    let mut blocked = starts.clone();
    blocked.retain(|partition, first| ends.get(partition).is_some_and(|end| *first < *end));
    loop {
        let stable = leaders::list_offsets(cluster, &leaders::at(blocked.keys(), LATEST), true).await?;
        let stable = leaders::tolerate(cluster, "the records", stable)?;
        let mut still_blocked = Offsets::new();
        for (partition, first) in blocked {
            match stable.get(&partition) {
                Some(stable) if *stable >= ends[&partition] => {}
                Some(stable) => _ = still_blocked.insert(partition, first.max(*stable)),
                // The leader has not answered, and `tolerate` has reported the partition as missing.
                None => _ = ends.insert(partition, first),
            }
        }
        blocked = still_blocked;
        if blocked.is_empty() {
            return Ok(None);
        }
        if started.elapsed_ms() >= MAX_WAIT_MS {
            break;
        }
        host::task::sleep(POLL_INTERVAL).await;
    }
    let ranges = blocked.iter().map(|(partition, first)| format!("{partition} from offset {first}"));
    let text = format!("the records of {}", first_few(ranges));
    ends.extend(blocked);
    Ok(Some(text))
}
