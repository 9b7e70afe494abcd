//! Groups the partitions' comparisons into jobs.
//!
//! A comparison searches the copy's last records on the disk or else in the tier, and then reads the source. Each of
//! these three places has two *lanes*, and runs one job at a time in each. So a partition with new records never waits
//! for idle ones, and no partition waits for the tier unless it needs the tier.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::{Offset, Timestamp};
use sorting::Order as _;

use super::{Fetched, Key, Ticket};

const MAX_DISK_SEARCHES: usize = 32;
const MAX_TIER_SEARCHES: usize = 4;
const MAX_READ_PARTITIONS: usize = 1_000;
/// The size of a read, unless its first partition alone needs more.
const MAX_READ_BYTES: usize = 4 << 20;
/// We give up on a partition if we ask for it alone, and the source's quota has withheld all responses for this long.
/// By default, a quota forgets earlier traffic after eleven seconds, but a batch that is larger than the quota allows
/// is never sent.
const MAX_WITHHELD_MS: i64 = 12_000;
/// We give up on all partitions of a lane if the quota has withheld all responses for this long.
const MAX_THROTTLED_MS: i64 = 60_000;

/// The queue in which a comparison waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// For partitions with new records.
    Urgent,
    /// For idle partitions, and those that have failed.
    Background,
}

/// Where a job reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// This broker's disk.
    Disk,
    /// This cluster's tier, and the disk.
    Tier,
    /// The source.
    Source,
}

/// Work that runs beside the fetches.
#[derive(Debug)]
pub enum Job {
    /// Find the last records of some copies.
    Search(Search),
    /// Fetch from the source, without a session.
    Read(Read),
}

/// See [`Job::Search`].
#[derive(Debug)]
pub struct Search {
    /// The lane.
    pub lane: Lane,
    /// The disk or the tier.
    pub place: Place,
    /// The partitions, with the offsets for a [`TailSearch`](crate::TailSearch).
    pub wanted: Vec<(Ticket, Range<Offset>)>,
}

/// See [`Job::Read`].
#[derive(Debug)]
pub struct Read {
    /// The lane. The lanes must not share a connection, because a quota blocks the connection that exceeds it.
    pub lane: Lane,
    /// The partitions in the order of the request, each with an offset and a size in bytes.
    pub wanted: Vec<(Ticket, Offset, usize)>,
}

/// The outcome of a [`Read`].
#[derive(Debug)]
pub enum ReadOutcome {
    /// The source has answered.
    Answered(BTreeMap<Key, Fetched>),
    /// The source has withheld the response because of a quota.
    Withheld,
    /// The request has failed, for this reason.
    Failed(String),
}

/// What a partition needs next from a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Disk(Range<Offset>),
    Tier {
        offsets: Range<Offset>,
        failures: usize,
    },
    /// `empty_at` is the time of the last read, if it has brought no records.
    Source {
        offset: Offset,
        bytes: usize,
        empty_at: Option<Timestamp>,
    },
}

/// Whether we go on waiting for the source's quota.
pub(super) enum Patience {
    Lasts,
    EndsForRead,
    EndsForLane,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    running: BTreeSet<(Lane, Place)>,
    /// The number of partitions in a lane's next read, if the source's quota has withheld an earlier one.
    read_limits: BTreeMap<Lane, usize>,
    /// Since when the quota has withheld a lane's reads, although the mirror has not used it otherwise.
    withheld_since: BTreeMap<Lane, Timestamp>,
}

impl Schedule {
    pub fn is_busy(&self) -> bool {
        !self.running.is_empty()
    }

    pub fn is_in_a_hurry(&self) -> bool {
        self.running.contains(&(Lane::Urgent, Place::Disk)) || self.running.contains(&(Lane::Urgent, Place::Source))
    }

    /// Returns a job for each lane and place that is needed, and has none running. A partition that changes its lane
    /// may thus be in two jobs at once. The first outcome counts. `retries` are the partitions that have diverged.
    pub fn plan(&mut self, needs: Vec<(Ticket, Lane, Need)>, retries: &BTreeSet<Key>) -> Vec<Job> {
        let mut jobs = Vec::new();
        for lane in [Lane::Urgent, Lane::Background] {
            let (mut on_disk, mut in_tier, mut at_source) = (Vec::new(), Vec::new(), Vec::new());
            for (ticket, _, need) in needs.iter().filter(|(_, wanted, _)| *wanted == lane) {
                match need.clone() {
                    Need::Disk(offsets) => on_disk.push((*ticket, offsets)),
                    Need::Tier { offsets, failures } => in_tier.push((failures, (*ticket, offsets))),
                    Need::Source { offset, bytes, empty_at } => at_source.push((*ticket, offset, bytes, empty_at)),
                }
            }
            on_disk.truncate(MAX_DISK_SEARCHES);
            jobs.extend(self.search(lane, Place::Disk, on_disk));
            // Segments that the store has lost must not keep the other partitions from their turn.
            in_tier.order_by_key(|(failures, _)| *failures);
            let in_tier = in_tier.into_iter().take(MAX_TIER_SEARCHES).map(|(_, wanted)| wanted);
            jobs.extend(self.search(lane, Place::Tier, in_tier.collect()));
            jobs.extend(self.read(lane, at_source, retries));
        }
        jobs
    }

    fn search(&mut self, lane: Lane, place: Place, wanted: Vec<(Ticket, Range<Offset>)>) -> Option<Job> {
        if wanted.is_empty() || self.running.contains(&(lane, place)) {
            return None;
        }
        self.running.insert((lane, place));
        Some(Job::Search(Search { lane, place, wanted }))
    }

    /// Plans a read. One large batch can make the source's quota withhold a whole response, so the smallest come first.
    /// Retries come last. They return every ten seconds, and could otherwise use up a throttle for ever.
    ///
    /// Only the first partition is sure to be served. So one that has just got nothing goes behind all others.
    fn read(
        &mut self,
        lane: Lane,
        mut waiting: Vec<(Ticket, Offset, usize, Option<Timestamp>)>,
        retries: &BTreeSet<Key>,
    ) -> Option<Job> {
        if self.running.contains(&(lane, Place::Source)) {
            return None;
        }
        if waiting.is_empty() {
            self.read_limits.remove(&lane);
            self.withheld_since.remove(&lane);
            return None;
        }
        waiting.order_by_key(|(ticket, _, bytes, empty_at)| (*empty_at, retries.contains(&ticket.key), *bytes));
        waiting.truncate(self.read_limits.get(&lane).copied().unwrap_or(MAX_READ_PARTITIONS));
        let mut wanted = Vec::new();
        let mut total_bytes = 0;
        for (ticket, offset, bytes, _) in waiting {
            total_bytes += bytes;
            if total_bytes > MAX_READ_BYTES && !wanted.is_empty() {
                break;
            }
            wanted.push((ticket, offset, bytes));
        }
        self.running.insert((lane, Place::Source));
        Some(Job::Read(Read { lane, wanted }))
    }

    pub fn on_searched(&mut self, search: &Search) {
        self.running.remove(&(search.lane, search.place));
    }

    /// Notes the end of a read. After a withheld response, a lane asks for one partition, and each answer doubles that
    /// number.
    pub fn on_read(&mut self, read: &Read, outcome: &ReadOutcome, now: Timestamp) -> Patience {
        self.running.remove(&(read.lane, Place::Source));
        match outcome {
            ReadOutcome::Answered(_) => {
                if let Some(limit) = self.read_limits.get_mut(&read.lane) {
                    *limit = MAX_READ_PARTITIONS.min(2 * *limit);
                }
                self.on_quota_used();
                Patience::Lasts
            }
            ReadOutcome::Failed(_) => {
                self.withheld_since.remove(&read.lane);
                Patience::Lasts
            }
            ReadOutcome::Withheld => {
                self.read_limits.insert(read.lane, 1);
                let since = *self.withheld_since.entry(read.lane).or_insert(now);
                let waited_ms = now.ms_since(since);
                if waited_ms >= MAX_THROTTLED_MS {
                    Patience::EndsForLane
                } else if waited_ms >= MAX_WITHHELD_MS && read.wanted.len() == 1 {
                    Patience::EndsForRead
                } else {
                    Patience::Lasts
                }
            }
        }
    }

    /// Notes that the mirror has used the source's quota. A withheld read then does not show that its batch is too
    /// large, so the wait for it starts over.
    pub fn on_quota_used(&mut self) {
        self.withheld_since.clear();
    }
}
