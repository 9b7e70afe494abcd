//! A share fetch: acquires records in its partitions, and waits for some if there are none (`DelayedShareFetch`).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use model::{ErrorCode, Offset};
use replicas::FetchIsolation;
use replicas::read::{Batches, ReadFailure};
use share::{AcquiredRecords, Demand, SessionPartition};
use share_state::SharePartitionKey;
use tokio::sync::Notify;

use super::led_partition::{LedPartition, Phase};
use super::log::{self, Search};
use super::{Delivery, GroupSettings, Member};

/// The maximum number of consecutive reads of one partition that find only aborted or deleted records.
const MAX_READS: usize = 32;
/// How long a fetch waits for a busy disk before it turns to its other partitions. It is also the pause before the
/// fetch tries that disk again.
const DISK_RETRY: Duration = Duration::from_millis(10);
/// Every batch has at least this many bytes.
const SMALLEST_BATCH: usize = model::batch::HEADER_LENGTH;

/// The limits of a request.
pub struct FetchLimits {
    pub demand: Demand,
    pub min_bytes: usize,
    pub max_bytes: usize,
}

/// The records that a fetch has acquired in one partition.
pub struct Delivered {
    pub records: Vec<AcquiredRecords>,
    /// The batches that hold them.
    pub batches: Batches,
}

/// What a response says about a partition.
pub type Outcome = Result<Option<Delivered>, ErrorCode>;

pub struct ShareFetch {
    delivery: Arc<Delivery>,
    member: Arc<Member>,
    settings: GroupSettings,
    /// What is left of the limits.
    limits: FetchLimits,
    targets: Vec<Target>,
    /// Set while the fetch is parked.
    woken: Option<Arc<Notify>>,
    has_records: bool,
    /// Set if a read was postponed: the pause after which to try again.
    retry_after: Option<Duration>,
}

struct Target {
    partition: SessionPartition,
    led: Option<Arc<LedPartition>>,
    /// `None` while the share partition is loading or has no room for more records in flight.
    outcome: Option<Outcome>,
}

impl Target {
    fn has_failed(&self) -> bool {
        matches!(self.outcome, Some(Err(_)))
    }
}

impl ShareFetch {
    /// Creates a fetch. `partitions` are tried in their order. A partition that comes with an error is not read, and
    /// only its error is reported.
    pub fn new(
        delivery: Arc<Delivery>,
        (member, settings): (Arc<Member>, GroupSettings),
        limits: FetchLimits,
        partitions: impl Iterator<Item = (SessionPartition, Option<ErrorCode>)>,
    ) -> Self {
        let targets = partitions.map(|(partition, error)| Target { partition, led: None, outcome: error.map(Err) });
        let targets = targets.collect();
        Self { delivery, member, settings, limits, targets, woken: None, has_records: false, retry_after: None }
    }

    pub fn partitions(&self) -> impl Iterator<Item = SessionPartition> {
        self.targets.iter().map(|target| target.partition)
    }

    pub fn partition_count(&self) -> usize {
        self.targets.len()
    }

    /// Tries once to acquire records, and returns true if the response should be sent now. If `is_last` is true,
    /// `min_bytes` is ignored.
    pub async fn attempt(&mut self, is_last: bool) -> bool {
        if self.is_full() || self.member.has_left() {
            return true;
        }
        let has_lost_leadership = self.find_share_partitions();
        // As in Kafka, a parked fetch responds early to only one error, a lost leadership. If it responded early to
        // other errors, the client would fetch again at once and get the same error, in a busy loop.
        let is_hopeless = self.woken.is_none() && self.targets.iter().all(Target::has_failed);
        let is_due = is_last || has_lost_leadership || is_hopeless;
        if is_due || self.has_enough() {
            for at in 0..self.targets.len() {
                let target = &self.targets[at];
                if let Some(led) = target.led.clone().filter(|_| !target.has_failed() && !self.is_full()) {
                    self.targets[at].outcome = self.acquire(&led).await;
                }
            }
        }
        is_due || self.has_records
    }

    /// Parks the fetch until it has records, or until the deadline.
    pub async fn wait(&mut self, deadline: Instant) {
        let woken = Arc::new(Notify::new());
        self.member.fetches.park(&woken);
        self.targets.iter().filter_map(|target| target.led.as_deref()).for_each(|led| park(led, &woken));
        self.woken = Some(woken.clone());
        let mut is_last = false;
        while !self.attempt(is_last).await {
            let until = self.retry_after.take().map_or(deadline, |pause| deadline.min(monotonic().plus(pause)));
            is_last = host::task::timeout_at(until, woken.notified()).await.is_err() && until == deadline;
        }
    }

    /// Returns the partitions that the response must name.
    pub fn finish(self) -> Vec<(SessionPartition, Outcome)> {
        let outcomes = self.targets.into_iter().filter_map(|target| Some((target.partition, target.outcome?)));
        let mut outcomes: Vec<_> = outcomes.collect();
        // The member may have another session by now, which this response must not change.
        if !self.member.has_left() {
            self.delivery.sessions.cache.lock().select(&self.member.key, &mut outcomes, |(partition, outcome)| {
                (*partition, matches!(outcome, Ok(Some(_))), outcome.is_err())
            });
        }
        outcomes
    }

    fn is_full(&self) -> bool {
        self.limits.demand.max_records <= 0 || self.limits.max_bytes == 0
    }

    /// Looks up the share partition for each partition of this fetch, and loads it again if it has been unloaded.
    /// Returns true if this broker has stopped leading one of these partitions.
    fn find_share_partitions(&mut self) -> bool {
        let mut has_lost_leadership = false;
        for target in self.targets.iter_mut().filter(|target| !target.has_failed()) {
            let load_error = match target.led.as_ref().map(|led| led.phase.lock()).as_deref() {
                Some(Phase::Loading | Phase::Active { .. }) => continue,
                Some(Phase::Ended(error)) => *error,
                None => None,
            };
            let (group, (topic_id, partition)) = (self.member.key.group.clone(), target.partition);
            let key = SharePartitionKey { group, topic_id, partition };
            let found = load_error.map_or_else(|| self.delivery.get_or_load(key), Err);
            has_lost_leadership |= target.led.is_some() && load_error.is_none() && found.is_err();
            if let (Ok(led), Some(woken)) = (&found, &self.woken) {
                park(led, woken);
            }
            (target.outcome, target.led) = (found.as_ref().err().map(|error| Err(*error)), found.ok());
        }
        has_lost_leadership
    }

    /// Returns the offsets to read; `None` if the share partition cannot hand out records.
    fn wanted(&self, led: &LedPartition) -> Option<Range<Offset>> {
        led.with_records(|records| records.wanted(self.limits.demand.max_records, &self.settings.rules))?
    }

    /// Returns true if the log has a record at or after `offset` that the group may see.
    fn is_readable(&self, led: &LedPartition, offset: Offset) -> bool {
        offset < self.readable_end(led)
    }

    fn readable_end(&self, led: &LedPartition) -> Offset {
        let isolation =
            if self.settings.committed_only { FetchIsolation::TxnCommitted } else { FetchIsolation::HighWatermark };
        isolation.end_offset(&led.replica.log())
    }

    /// Finds the batches that hold `offsets`. If this fetch has already acquired records from another partition, it
    /// reads only from the page cache, because the locks on those records would be running out while it waits for a
    /// disk. The next fetch starts with the partitions that were left out for this reason.
    fn locate(&self, led: &LedPartition, offsets: Range<Offset>) -> Result<Search, ReadFailure> {
        let (max_bytes, committed_only) = (self.limits.max_bytes, self.settings.committed_only);
        let locate = || log::locate(&self.delivery.replicas, &led.replica, offsets, max_bytes, committed_only);
        if self.has_records { host::fs::only_cached(locate) } else { locate() }
    }

    /// Returns true if `min_bytes` are available, or more offsets than the response may take.
    fn has_enough(&self) -> bool {
        if self.limits.min_bytes <= SMALLEST_BATCH {
            return true;
        }
        let mut bytes = 0;
        let mut records = 0;
        for led in self.targets.iter().filter_map(|target| target.led.as_deref()) {
            let Some(Range { start, end }) = self.wanted(led).filter(|it| self.is_readable(led, it.start)) else {
                continue;
            };
            let readable_end = self.readable_end(led);
            records += readable_end.0 - start.0;
            if readable_end > end || records > self.limits.demand.max_records {
                return true;
            }
            match self.locate(led, start..start) {
                Ok(Search::Nothing | Search::Busy) => {}
                Ok(Search::Found(located)) if !located.has_left_records => bytes += located.available_bytes(),
                Ok(Search::Found(_)) | Err(_) => return true,
            }
            if bytes >= self.limits.min_bytes {
                return true;
            }
        }
        false
    }

    async fn acquire(&mut self, led: &LedPartition) -> Option<Outcome> {
        // Most attempts of a parked fetch end here, without queueing for the lock.
        if !self.is_readable(led, self.wanted(led)?.start) {
            return Some(Ok(None));
        }
        let Ok(_fetching) = host::task::timeout(DISK_RETRY, led.fetch_lock.lock()).await else {
            return self.postpone(Duration::ZERO);
        };
        for _ in 0..MAX_READS {
            let Some(offsets) = self.wanted(led).filter(|offsets| self.is_readable(led, offsets.start)) else {
                return Some(Ok(None));
            };
            let located = match self.locate(led, offsets) {
                Ok(Search::Found(located)) => located,
                Ok(Search::Nothing) => return Some(Ok(None)),
                Ok(Search::Busy) => return self.postpone(DISK_RETRY),
                Err(failure @ (ReadFailure::Error(_) | ReadFailure::Unavailable)) => return Some(Err(failure.code())),
                Err(ReadFailure::BelowLogStart(start)) => {
                    led.with_records(|records| records.move_log_start(start));
                    led.changed.notify_one();
                    continue;
                }
            };
            // Only the first batch of a response may exceed the limit.
            if self.has_records && located.available_bytes() > self.limits.max_bytes {
                return Some(Ok(None));
            }
            let acquisition = led.acquire(&self.member, &self.limits.demand, &located.read, &self.settings.rules)?;
            if acquisition.count > 0 {
                let batches = located.part(acquisition.batches);
                led.replica.count_consumed(batches.size() as u64);
                self.limits.demand.max_records -= acquisition.count;
                self.limits.max_bytes = self.limits.max_bytes.saturating_sub(batches.size());
                self.has_records = true;
                return Some(Ok(Some(Delivered { records: acquisition.records, batches })));
            }
        }
        self.postpone(Duration::ZERO)
    }

    /// Leaves a partition out of this attempt.
    fn postpone(&mut self, pause: Duration) -> Option<Outcome> {
        self.retry_after = Some(pause);
        Some(Ok(None))
    }
}

fn park(led: &LedPartition, woken: &Arc<Notify>) {
    led.fetches.park(woken);
    led.replica.share_fetches.park(woken);
}
