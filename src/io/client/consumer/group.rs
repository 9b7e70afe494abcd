//! Reads as a member of a group (KIP-848).
//!
//! Offsets are committed after their records are delivered, and before partitions are revoked. Delivery is at least
//! once: after a crash, the last records are delivered again.

mod member;
mod membership;

use std::collections::{BTreeMap, BTreeSet};

use host::clock::{Instant, monotonic};
use model::TopicPartition;
use sorting::Collect as _;

use super::fetched::ConsumedRecord;
use super::fetcher::Fetcher;
use super::offsets;
use super::position::Position;
use crate::cluster::{Cluster, RETRY_INTERVAL};
use crate::error::ClientError;
use member::Member;
use membership::{Assignment, Membership};

/// Time between commits, in milliseconds (`auto.commit.interval.ms`).
const COMMIT_INTERVAL_MS: u64 = 5_000;

/// The receiver of the records of a [`GroupConsumer`] or a [`ShareConsumer`](super::ShareConsumer).
pub trait Sink {
    /// The error with which consuming ends.
    type Error: From<ClientError>;

    /// Takes a record.
    fn write(&mut self, record: ConsumedRecord<'_>);

    /// Delivers the records that were passed to [`Sink::write`]. Returns false if the sink is closed. In that case, the
    /// consumer does not count those records as read.
    ///
    /// # Errors
    /// The records cannot be delivered.
    fn flush(&mut self) -> Result<bool, Self::Error>;
}

/// A consumer in a group.
pub struct GroupConsumer {
    group: String,
    member: Member,
    fetcher: Fetcher,
    /// The start position for partitions without a committed offset.
    from: Position,
    is_read_committed: bool,
    /// The number of times the member had been fenced (removed from the group) when it got its last assignment. If a
    /// new assignment has a higher `term`, the member has lost its partitions in between, so `positions` must not be
    /// committed.
    term: u32,
    /// The offset of the next record to deliver, for each partition that this member owns.
    positions: BTreeMap<TopicPartition, i64>,
    committed: BTreeMap<TopicPartition, i64>,
    committed_at: Instant,
    /// `enable.auto.commit`.
    is_auto_commit: bool,
}

impl GroupConsumer {
    /// Joins a group that reads `topics`. Heartbeats use the separate client `heartbeats`, so that they do not wait for
    /// other requests. `from` applies to partitions without a committed offset.
    pub fn join(
        cluster: Cluster,
        heartbeats: Cluster,
        group: String,
        topics: Vec<String>,
        from: Position,
        is_read_committed: bool,
    ) -> Self {
        let member = Member::join(heartbeats, Membership::new(&group, topics));
        let mut fetcher = Fetcher::new(cluster, BTreeMap::new(), None, is_read_committed);
        fetcher.set_restart(from);
        Self {
            group,
            member,
            fetcher,
            from,
            is_read_committed,
            term: 0,
            positions: BTreeMap::new(),
            committed: BTreeMap::new(),
            committed_at: monotonic(),
            is_auto_commit: true,
        }
    }

    /// Sets `enable.auto.commit`. If it is false, the consumer never changes the group's offsets, not even when it leaves.
    pub fn set_auto_commit(&mut self, is_enabled: bool) {
        self.is_auto_commit = is_enabled;
    }

    /// Delivers records until `remaining` of them are delivered or the sink is closed. Cancel safe: a record counts as
    /// read only after it was flushed.
    ///
    /// # Errors
    /// The group or a partition cannot be read, offsets cannot be committed, or the sink fails.
    pub async fn consume<S: Sink>(&mut self, mut remaining: u64, sink: &mut S) -> Result<(), S::Error> {
        while remaining > 0 {
            let mut next_offsets = Vec::new();
            let visit = |record: ConsumedRecord<'_>| {
                if remaining > 0 {
                    remaining -= 1;
                    sink.write(record);
                    advance(&mut next_offsets, &record);
                }
            };
            tokio::select! {
                biased;
                assignment = self.member.assigned() => {
                    self.reconcile(assignment?).await?;
                    continue;
                }
                progress = self.fetcher.next(visit), if !self.positions.is_empty() => progress?,
            };
            if !sink.flush()? {
                return Ok(());
            }
            // Prefer the fetcher's positions, because they advance past transaction markers. But if we have delivered
            // as many records as were asked for, the fetcher may have read more than the sink got. In that case,
            // advance only past the delivered records.
            if remaining > 0 {
                self.positions = self.fetcher.positions()
            } else {
                self.positions.extend(next_offsets)
            }
            if self.committed_at.elapsed_ms() >= COMMIT_INTERVAL_MS {
                self.commit().await?;
            }
        }
        Ok(())
    }

    /// Applies a new assignment: commits, drops the revoked partitions, and starts fetching the added ones.
    async fn reconcile(&mut self, assignment: Assignment) -> Result<(), ClientError> {
        if assignment.term == self.term {
            self.commit().await?;
        } else {
            self.term = assignment.term;
            self.positions.clear();
            self.committed.clear();
        }
        self.positions.retain(|partition, _| assignment.partitions.contains(partition));
        let mut new = assignment.partitions.clone();
        new.retain(|partition| !self.positions.contains_key(partition));
        let started_at = monotonic();
        while !new.is_empty() {
            match self.starts(&new).await {
                Ok(starts) => {
                    self.positions.extend(starts);
                    new.clear();
                }
                // Retry transient errors, such as a leader election or a pending transactional offset commit.
                Err(error) if error.is_transient() && !self.fetcher.cluster().is_outage_too_long(started_at) => {
                    host::task::sleep(RETRY_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
        self.fetcher.seek(&self.positions);
        self.member.own(assignment).await?;
        // Commit the start positions now. Otherwise a restart after a crash would resolve `latest` again, and skip the
        // records written in between.
        self.commit().await
    }

    /// Returns where to start in each partition: at its committed offset, or at `self.from` if it has none.
    async fn starts(&mut self, new: &BTreeSet<TopicPartition>) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
        let cluster = self.fetcher.cluster();
        let mut starts = offsets::stable(cluster, &self.group, new).await?;
        let others = new.iter().filter(|partition| !starts.contains_key(*partition)).cloned().collect_set();
        starts.extend(self.from.resolve(cluster, &others, self.is_read_committed).await?);
        Ok(starts)
    }

    async fn commit(&mut self) -> Result<(), ClientError> {
        if self.is_auto_commit && self.committed != self.positions {
            self.member.commit(self.term, self.positions.clone()).await?;
            self.committed.clone_from(&self.positions);
        }
        self.committed_at = monotonic();
        Ok(())
    }

    /// Commits the offsets and leaves the group.
    ///
    /// # Errors
    /// The offsets cannot be committed, or the coordinator does not respond.
    pub async fn leave(&mut self) -> Result<(), ClientError> {
        let committed = self.commit().await;
        let left = self.member.leave().await;
        committed.and(left)
    }
}

/// Updates the partition's entry in `next_offsets` to point past `record`. Records arrive grouped by
/// partition, so an existing entry for the partition is always the last in the list.
fn advance(next_offsets: &mut Vec<(TopicPartition, i64)>, record: &ConsumedRecord<'_>) {
    let next = record.offset + 1;
    match next_offsets.last_mut() {
        Some((partition, offset)) if *partition.topic == *record.topic && partition.partition.0 == record.partition => {
            *offset = next;
        }
        _ => next_offsets.push((TopicPartition::new(record.topic, record.partition), next)),
    }
}
