//! All partitions that are fetched from one leader, and the Fetch requests for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

use super::session::{FetchSessionHandler, SessionStatus};
use super::{Follower, FollowerStep, LogView};

/// A partition by topic id.
pub type TopicIdPartition = (TopicId, PartitionIndex);

/// The fetch parameters of one partition (`FetchRequest.PartitionData`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionRequest {
    /// The first offset to fetch.
    pub fetch_offset: Offset,
    /// The follower's log start offset.
    pub log_start: Offset,
    /// The leader epoch that the follower knows.
    pub leader_epoch: LeaderEpoch,
    /// The leader epoch of the follower's last record.
    pub last_fetched_epoch: Option<LeaderEpoch>,
}

/// The next Fetch request for a leader (`FetchSessionHandler.FetchRequestData`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRequestData {
    /// The fetch session id; 0 if there is no session yet.
    pub session_id: i32,
    /// The session epoch; 0 opens a session.
    pub epoch: i32,
    /// Partitions that are new to the session, or whose fetch parameters have changed. Send them in this order.
    pub partitions: Vec<(TopicIdPartition, PartitionRequest)>,
    /// Partitions to remove from the session.
    pub forgotten: Vec<TopicIdPartition>,
}

/// All partitions that are fetched from one leader.
///
/// The cost of a request is proportional to what has changed since the previous request, not to the number of
/// partitions.
#[derive(Debug, Default)]
pub struct Fetcher {
    session: FetchSessionHandler,
    partitions: BTreeMap<TopicIdPartition, FetchedPartition>,
    /// The partitions in the session, as they were sent.
    sent: BTreeMap<TopicIdPartition, PartitionRequest>,
    /// Partitions whose fetch parameters may differ from those in `sent`.
    changed: BTreeSet<TopicIdPartition>,
    /// Delayed partitions, ordered by the time at which their delay ends.
    delayed: BTreeSet<(Timestamp, TopicIdPartition)>,
    /// The number of times that any partition has advanced its fetch offset.
    advances: u64,
}

#[derive(Debug)]
struct FetchedPartition {
    follower: Follower,
    log_start: Offset,
    /// The value of `Fetcher::advances` when this partition last advanced; 0 if it has not yet.
    last_advance: u64,
}

impl Fetcher {
    /// Starts to fetch a partition in a leader epoch. Does nothing if it is fetched in this epoch already.
    pub fn add(&mut self, key: TopicIdPartition, leader_epoch: LeaderEpoch, log: &impl LogView) -> FollowerStep {
        if self.partitions.get(&key).is_some_and(|it| it.follower.leader_epoch() == leader_epoch) {
            return FollowerStep::Wait;
        }
        let (follower, step) = Follower::new(leader_epoch, log);
        self.clear_delay(key);
        self.partitions.insert(key, FetchedPartition { follower, log_start: log.start(), last_advance: 0 });
        self.changed.insert(key);
        step
    }

    /// Stops fetching a partition after a permanent failure in leader epoch `epoch`. Does nothing if the partition is
    /// in another epoch by now.
    pub fn remove_in_epoch(&mut self, key: TopicIdPartition, epoch: LeaderEpoch) {
        if self.is_in_epoch(key, epoch) {
            self.remove(key);
        }
    }

    /// Stops fetching a partition. Returns true if it was being fetched.
    pub fn remove(&mut self, key: TopicIdPartition) -> bool {
        self.clear_delay(key);
        let was_fetched = self.partitions.remove(&key).is_some();
        if was_fetched {
            self.changed.insert(key);
        }
        was_fetched
    }

    /// Returns the follower state of a partition; `None` if the partition is not being fetched.
    pub fn follower(&self, key: TopicIdPartition) -> Option<&Follower> {
        self.partitions.get(&key).map(|it| &it.follower)
    }

    /// Returns each partition with the log start offset that its fetches report to the leader.
    pub fn log_starts(&self) -> impl Iterator<Item = (TopicIdPartition, Offset)> {
        self.partitions.iter().map(|(key, it)| (*key, it.log_start))
    }

    /// Returns the partitions that are held ([`Follower::set_held`]), with their leader epochs.
    pub fn held(&self) -> Vec<(TopicIdPartition, LeaderEpoch)> {
        let held = self.partitions.iter().filter(|(_, it)| it.follower.is_held);
        held.map(|(key, it)| (*key, it.follower.leader_epoch)).collect()
    }

    /// Returns the next request, or `None` if no partition is ready.
    pub fn request(&mut self, now: Timestamp) -> Option<FetchRequestData> {
        while let Some((at, key)) = self.delayed.first().copied().filter(|(at, _)| *at <= now) {
            self.delayed.remove(&(at, key));
            self.changed.insert(key);
        }
        if self.session.is_full() {
            // Build a full fetch request, which lists every partition that is ready.
            self.sent.clear();
            self.changed.clear();
            self.sent.extend(self.partitions.iter().filter_map(|(key, it)| Some((*key, it.request(now)?))));
            let mut partitions: Vec<_> = self.sent.iter().map(|(key, request)| (*key, *request)).collect();
            // The leader fills its response in the order of the request. Put the partitions that have waited longest
            // for records first, so that partitions with a backlog cannot starve them (Kafka's `PartitionStates`).
            partitions.sort_by_cached_key(|(key, _)| self.partitions.get(key).map(|it| it.last_advance));
            return (!partitions.is_empty()).then(|| self.build(partitions, Vec::new()));
        }
        let (mut partitions, mut forgotten) = (Vec::new(), Vec::new());
        for key in std::mem::take(&mut self.changed) {
            let request = self.partitions.get(&key).and_then(|it| it.request(now));
            match (request, self.sent.get(&key)) {
                (Some(request), sent) if sent != Some(&request) => {
                    self.sent.insert(key, request);
                    partitions.push((key, request));
                }
                (None, Some(_)) => {
                    self.sent.remove(&key);
                    forgotten.push(key);
                }
                _ => {}
            }
        }
        (!self.sent.is_empty() || !forgotten.is_empty()).then(|| self.build(partitions, forgotten))
    }

    /// Pauses the throttled partitions until `until` (Kafka's `shouldFollowerThrottle`), except those that the leader
    /// may wait for. `lag_max_ms` is `replica.lag.time.max.ms`. `is_throttled` must return false for a replica in the
    /// ISR, because a [`Follower`] in a new leader epoch does not know yet that it is in sync.
    ///
    /// Looks at every partition, so call it only while the quota is exceeded.
    pub fn delay_throttled(
        &mut self,
        now: Timestamp,
        until: Timestamp,
        lag_max_ms: i64,
        is_throttled: impl Fn(TopicIdPartition) -> bool,
    ) {
        for (key, followed) in &mut self.partitions {
            let follower = &mut followed.follower;
            if follower.may_be_awaited(now, lag_max_ms) || !follower.is_ready(now) || !is_throttled(*key) {
                continue;
            }
            if let Some(at) = follower.ready_at() {
                self.delayed.remove(&(at, *key));
            }
            let _ = follower.wait(until);
            self.delayed.insert((until, *key));
            self.changed.insert(*key);
        }
    }

    /// Returns the earliest time at which a delayed partition becomes ready.
    pub fn next_ready(&self) -> Option<Timestamp> {
        self.delayed.first().map(|(at, _)| *at)
    }

    /// Updates the fetch session from the top-level fields of the latest Fetch response.
    ///
    /// # Errors
    /// The response has a top-level error. Such a response contains no partitions.
    pub fn on_response(&mut self, status: SessionStatus) -> Result<(), ErrorCode> {
        self.session.on_response(status)
    }

    /// Returns true if so many partitions have changed that the fetch in flight should be abandoned. Abandoning it
    /// requires a new session, whose first request lists all partitions again. So if only a few of several thousand
    /// partitions have changed, it is cheaper to wait for the response.
    pub fn is_worth_a_new_session(&self) -> bool {
        const CHEAP: usize = 2_000;
        self.sent.len() <= CHEAP + 4 * self.changed.len()
    }

    /// Returns how long to wait for the fetch in flight when a few partitions have changed. After that time, the fetch
    /// is abandoned. The time is longer than the default `replica.fetch.wait.max.ms`, so the leader normally responds
    /// first. It grows with the number of partitions, because a busy leader needs longer to read them, and a new fetch
    /// would only make that leader read them all again.
    pub fn patience(&self) -> Duration {
        const PARTITIONS_PER_MS: u64 = 5;
        Duration::from_millis(700 + self.sent.len() as u64 / PARTITIONS_PER_MS)
    }

    /// Makes the next request open a new session. Needed when the last request got no response: the leader may or may
    /// not have received that request.
    pub fn restart_session(&mut self) {
        self.session.restart();
    }

    /// Returns the follower state for a partition in the response, if the response still applies: neither the leader
    /// epoch nor the end of the follower's log has changed since the request.
    pub fn current_follower(&mut self, key: TopicIdPartition) -> Option<&Follower> {
        let sent = self.sent.get(&key)?;
        let follower = self.follower(key).filter(|follower| !follower.is_held)?;
        let current = (follower.fetch_offset(), follower.leader_epoch(), follower.last_fetched_epoch());
        ((sent.fetch_offset, sent.leader_epoch, sent.last_fetched_epoch) == current).then_some(follower)
    }

    /// Applies `change` to a partition's follower state and returns the result. `log_start` is the follower's current
    /// log start offset.
    ///
    /// Does nothing and returns `None` if the partition is no longer fetched in leader epoch `epoch`. The leader may
    /// change while a response is being processed, and the old leader's response must then be ignored
    /// (`AbstractFetcherThread` compares `currentLeaderEpoch`).
    pub fn update<T>(
        &mut self,
        key: TopicIdPartition,
        epoch: LeaderEpoch,
        log_start: Offset,
        change: impl FnOnce(&mut Follower) -> T,
    ) -> Option<T> {
        if !self.is_in_epoch(key, epoch) {
            return None;
        }
        self.clear_delay(key);
        let followed = self.partitions.get_mut(&key)?;
        followed.log_start = log_start;
        let before = followed.follower.fetch_offset();
        let result = change(&mut followed.follower);
        if followed.follower.fetch_offset() > before {
            self.advances += 1;
            followed.last_advance = self.advances;
        }
        if let Some(at) = followed.follower.ready_at() {
            self.delayed.insert((at, key));
        }
        self.changed.insert(key);
        Some(result)
    }

    fn is_in_epoch(&self, key: TopicIdPartition, epoch: LeaderEpoch) -> bool {
        self.follower(key).is_some_and(|follower| follower.leader_epoch() == epoch)
    }

    fn build(
        &self,
        partitions: Vec<(TopicIdPartition, PartitionRequest)>,
        forgotten: Vec<TopicIdPartition>,
    ) -> FetchRequestData {
        FetchRequestData { session_id: self.session.id(), epoch: self.session.epoch(), partitions, forgotten }
    }

    fn clear_delay(&mut self, key: TopicIdPartition) {
        if let Some(at) = self.partitions.get(&key).and_then(|it| it.follower.ready_at()) {
            self.delayed.remove(&(at, key));
        }
    }
}

impl FetchedPartition {
    fn request(&self, now: Timestamp) -> Option<PartitionRequest> {
        let follower = &self.follower;
        follower.is_ready(now).then(|| PartitionRequest {
            fetch_offset: follower.fetch_offset(),
            log_start: self.log_start,
            leader_epoch: follower.leader_epoch(),
            last_fetched_epoch: follower.last_fetched_epoch(),
        })
    }
}
