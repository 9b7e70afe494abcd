//! Decides what happens to a partition whose fetches stay empty before its end offset is reached.
//!
//! An empty response proves nothing. A broker sends one whenever it cannot read in time, for example because its disk
//! is busy or its remote storage is slow. So the fetcher keeps asking, and fails after
//! [`outage_timeout`](crate::cluster::Dialer::outage_timeout).
//!
//! There is one exception. Compaction may remove a log's last batches: Kafka's cleaner did so until KAFKA-17076. A
//! fetch in that gap stays empty until the next record is written, and the protocol has no request that shows the gap.
//! We take the rest of a partition for such a gap only if all of these hold:
//!
//! 1. The topic is compacted, or the client may not see whether it is.
//! 2. The position is not in remote storage.
//! 3. Both the first record of the log and the one with the highest timestamp lie before the position.
//! 4. The leader sends a batch from before the position, so it is able to read this log.
//! 5. The fetches at the position are still empty some time after that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use host::clock::monotonic;
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;

use super::{Fetcher, first_base_offset};
use crate::admin::Answer;
use crate::admin::configs::{self, Query, Resource};
use crate::cluster::Cluster;
use crate::error::ClientError;
use crate::leaders;

/// The ListOffsets timestamp that requests the record with the highest timestamp (KIP-734).
const MAX_TIMESTAMP: i64 = -3;
/// The ListOffsets timestamp that requests the start of the local log (KIP-405).
const EARLIEST_LOCAL: i64 = -4;
/// The size of a fetch that tests whether the leader can read a log. It covers more than the batch that was just read,
/// because that one is still cached.
const TEST_FETCH_BYTES: i32 = 1 << 20;
/// The number of partitions that a message names before it counts the rest.
const MAX_NAMED: usize = 5;

/// How long the fetches of a partition must be empty before the fetcher acts.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// Until the log is examined for the first time. That is after two fetches, if the leader lets them wait.
    pub before_examining: Duration,
    /// From an examination that suggests a gap until the partition ends.
    pub before_ending: Duration,
}

impl Default for Waits {
    fn default() -> Self {
        Self { before_examining: Duration::from_millis(900), before_ending: Duration::from_secs(5) }
    }
}

/// The empty fetches of a partition since its leader last sent records.
///
/// The times add up only what was spent on these fetches. So a slow caller, such as a pipe to a pager, uses none of it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stall {
    waited: Duration,
    /// The value of `waited` at the end of the last examination.
    examined_at: Duration,
    /// True if the last examination suggests that compaction has removed the rest of the partition.
    looks_like_gap: bool,
}

impl Stall {
    pub fn has_begun(&self) -> bool {
        !self.waited.is_zero()
    }

    /// Examinations get rarer as the stall lasts. There is always one just before the fetcher gives up.
    fn needs_examining(&self, waits: Waits, timeout: Duration) -> bool {
        let due_at = waits.before_examining.max(2 * self.examined_at).min(timeout);
        !self.looks_like_gap && self.waited >= due_at
    }

    fn is_gap(&self, waits: Waits) -> bool {
        self.looks_like_gap && self.waited > self.examined_at + waits.before_ending
    }

    fn is_overdue(&self, timeout: Duration) -> bool {
        !self.looks_like_gap && self.waited >= timeout
    }
}

impl Fetcher {
    /// Handles a fetch from `leader` that has brought no records in the time `took`. `readable` has the partitions that
    /// the leader claims to have up to their end offsets.
    ///
    /// # Errors
    /// A partition has got no records for too long, and the cluster does not accept partial results.
    pub(super) async fn on_empty(
        &mut self,
        leader: i32,
        took: Duration,
        readable: &BTreeSet<TopicPartition>,
    ) -> Result<(), ClientError> {
        let waits = self.waits;
        let timeout = self.cluster.dialer().outage_timeout;
        let mut suspects = BTreeMap::new();
        for key in self.led_by(leader) {
            let Some(partition) = self.partitions.get_mut(&key) else { continue };
            // A read without an end never claims to be complete, so it may wait for ever.
            let Some(unread) = partition.unread() else { continue };
            // Errors have a time limit of their own, and a better message.
            if partition.failing_since.is_some() {
                continue;
            }
            partition.stall.waited += took;
            if !readable.contains(&key) {
                partition.stall.looks_like_gap = false;
            } else if partition.stall.needs_examining(waits, timeout) {
                suspects.insert(key, unread);
            }
        }
        if !suspects.is_empty() {
            self.examine(suspects).await;
        }
        let mut overdue = BTreeMap::new();
        for key in self.led_by(leader) {
            let partition = self.partitions[&key];
            let Some(unread) = partition.unread() else { continue };
            if partition.stall.is_gap(waits) {
                self.partitions.remove(&key);
                self.gaps.insert(key, unread);
            } else if partition.stall.is_overdue(timeout) {
                overdue.insert(key, unread);
            }
        }
        if overdue.is_empty() {
            return Ok(());
        }
        let offsets = describe(&overdue);
        let reason = format!("broker {leader} has sent no records for {timeout:?}");
        if !self.cluster.patience.is_partial() {
            return Err(ClientError::kafka(ErrorCode::RequestTimedOut, format!("cannot read {offsets}: {reason}")));
        }
        self.partitions.retain(|key, _| !overdue.contains_key(key));
        self.cluster.missing().add_entries(offsets, &reason);
        Ok(())
    }

    /// Returns the partitions whose last fetch was empty, although they have not been read to their end offsets.
    pub fn stalled(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter().filter(|(_, partition)| partition.stall.has_begun()).map(|(key, _)| key)
    }

    /// Returns a note for the user if partitions have ended in a gap that compaction has left.
    pub fn note_of_gaps(&self) -> Option<String> {
        if self.gaps.is_empty() {
            return None;
        }
        Some(format!("found no records at {}: compaction seems to have removed them", describe(&self.gaps)))
    }

    /// Notes for each of these partitions whether its unread offsets look like a gap.
    async fn examine(&mut self, suspects: BTreeMap<TopicPartition, Range<i64>>) {
        let started = monotonic();
        // A request that fails shows nothing. The next examination sends it again.
        let gaps = self.find_gaps(suspects.clone()).await.unwrap_or_default();
        for key in suspects.keys() {
            if let Some(partition) = self.partitions.get_mut(key) {
                let waited = partition.stall.waited + monotonic().duration_since(started);
                partition.stall = Stall { waited, examined_at: waited, looks_like_gap: gaps.contains(key) };
            }
        }
    }

    async fn find_gaps(
        &mut self,
        mut suspects: BTreeMap<TopicPartition, Range<i64>>,
    ) -> Result<BTreeSet<TopicPartition>, ClientError> {
        let compacted =
            may_be_compacted(&mut self.cluster, leaders::by_topic(suspects.keys()).into_keys().collect()).await?;
        suspects.retain(|key, _| compacted.contains(&key.topic));
        let mut gaps = BTreeSet::new();
        if self.is_read_committed {
            // An open transaction hides the batches after the last stable offset. If there is one, it settles the case.
            for (key, unread) in suspects.clone() {
                let Some(next_batch) = self.test_fetch(&key, unread.start).await? else { continue };
                suspects.remove(&key);
                if next_batch >= unread.end {
                    gaps.insert(key);
                }
            }
        }
        if suspects.is_empty() {
            return Ok(gaps);
        }
        let local_starts = offsets_at(&mut self.cluster, &suspects, EARLIEST_LOCAL).await?;
        suspects.retain(|key, unread| local_starts.get(key).is_some_and(|start| *start <= unread.start));
        let firsts = offsets_at(&mut self.cluster, &suspects, 0).await?;
        let newests = offsets_at(&mut self.cluster, &suspects, MAX_TIMESTAMP).await?;
        for (key, unread) in suspects {
            let (Some(&first), Some(&newest)) = (firsts.get(&key), newests.get(&key)) else { continue };
            let follows_batch = self.partitions.get(&key).is_some_and(|partition| partition.follows_batch);
            let is_log_empty = first < 0 && !follows_batch;
            if is_log_empty {
                gaps.insert(key);
                continue;
            }
            let last_known = first.max(newest);
            if last_known >= unread.start {
                continue;
            }
            let earlier = if follows_batch { unread.start - 1 } else { last_known };
            if self.test_fetch(&key, earlier).await?.is_some() {
                gaps.insert(key);
            }
        }
        Ok(gaps)
    }

    /// Fetches one partition with `read_uncommitted`, without a wait. Returns the base offset of the first batch.
    async fn test_fetch(&mut self, key: &TopicPartition, offset: i64) -> Result<Option<i64>, ClientError> {
        let mut request = self.request(&[key]).with_max_wait_ms(0).with_isolation_level(0);
        let partition = &mut request.topics[0].partitions[0];
        partition.fetch_offset = offset;
        partition.partition_max_bytes = TEST_FETCH_BYTES;
        let leader = self.leader(key);
        Ok(first_base_offset(&self.cluster.call_broker(leader, &request).await?))
    }
}

/// Returns those of `topics` that are compacted, or whose configs the client may not read.
async fn may_be_compacted(cluster: &mut Cluster, topics: Vec<TopicName>) -> Result<BTreeSet<TopicName>, ClientError> {
    const POLICY: &str = "cleanup.policy";
    let resources = Vec::from_iter(topics.iter().map(|topic| Resource::topic(topic)));
    let answers = configs::describe(cluster, &resources, &Query::of(&[POLICY])).await?;
    let mut compacted = BTreeSet::new();
    for (topic, answer) in topics.into_iter().zip(answers) {
        let may_be = match answer {
            Answer::Known(entries) => {
                let policy = entries.into_iter().find(|entry| entry.name.as_str() == POLICY);
                policy.and_then(|entry| entry.value).is_some_and(|value| value.contains("compact"))
            }
            Answer::Hidden(_) => true,
            Answer::Absent | Answer::Unreachable(_) => false,
        };
        if may_be {
            compacted.insert(topic);
        }
    }
    Ok(compacted)
}

/// Looks up a timestamp, and leaves out the partitions that fail. The offset is -1 if there is no such record, or if
/// the broker is too old for this special timestamp.
async fn offsets_at(
    cluster: &mut Cluster,
    partitions: &BTreeMap<TopicPartition, Range<i64>>,
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let results = leaders::list_offsets(cluster, &leaders::at(partitions.keys(), timestamp), false).await?;
    let known = results.into_iter().filter_map(|(key, result)| match result {
        Ok(offset) => Some((key, offset)),
        Err(error) if timestamp < 0 && error.is(ErrorCode::UnsupportedVersion) => Some((key, -1)),
        Err(_) => None,
    });
    Ok(known.collect_map())
}

/// Returns a text such as `offsets 8 to 19 of orders-0, offset 3 of orders-1`.
fn describe(ranges: &BTreeMap<TopicPartition, Range<i64>>) -> String {
    let mut parts = Vec::new();
    for (key, range) in ranges.iter().take(MAX_NAMED) {
        let last = range.end - 1;
        if range.start == last {
            parts.push(format!("offset {last} of {key}"));
        } else {
            parts.push(format!("offsets {} to {last} of {key}", range.start));
        }
    }
    if ranges.len() > MAX_NAMED {
        parts.push(format!("and the rest of {} more", ranges.len() - MAX_NAMED));
    }
    parts.join(", ")
}
