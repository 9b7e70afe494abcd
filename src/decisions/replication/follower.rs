//! The follower's side of replication (`AbstractFetcherThread`, KIP-101, KIP-595): what to fetch from a leader, and
//! whether to append, truncate or wait after each response.
//!
//! [`Fetcher`] holds a [`Follower`] for each partition that is fetched from one leader. Neither type owns a log or a
//! connection. Drive them as follows:
//!
//! 1. [`Fetcher::add`] starts fetching a partition in a leader epoch. Carry out the returned [`FollowerStep`].
//! 2. Send the result of [`Fetcher::request`] to the leader. `None` means that no partition is ready: wait until
//!    [`Fetcher::next_ready`].
//! 3. Pass the top-level error and session id of the response to [`Fetcher::on_response`]. If no response arrives, call
//!    [`Fetcher::restart_session`].
//! 4. For each partition of the response, get the leader epoch from [`Fetcher::current_follower`]. Call
//!    [`Fetcher::update`] with that epoch and a closure that passes the partition's data to [`Follower::on_response`].
//! 5. Carry out the returned step on the log. Then call [`Fetcher::update`] again with the same epoch. In its closure,
//!    report the result with [`Follower::appended`], [`Follower::truncated`] or [`Follower::failed`].
//!
//! ```text
//!  Fetching --records--> Fetching
//!  Fetching --diverging epoch, offset out of range--> Truncating --truncated--> Fetching or Delayed
//!  Fetching --other error--> Delayed --time has passed--> Fetching
//!  Fetching --fenced leader epoch--> Stopped
//! ```

mod fetcher;
mod session;
#[cfg(test)]
mod tests;
mod truncation;

use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};

pub use fetcher::{FetchRequestData, Fetcher, PartitionRequest, TopicIdPartition};
pub use session::SessionStatus;
pub use truncation::{Cost, LogKind, Truncation};

/// The parts of a log's state that replication decisions depend on.
pub trait LogView {
    /// Returns the log start offset.
    fn start(&self) -> Offset;
    /// Returns the log end offset.
    fn end(&self) -> Offset;
    /// Returns the high watermark that this replica knows.
    fn high_watermark(&self) -> Offset;
    /// Returns the leader epoch of the newest entry in the epoch cache.
    fn latest_epoch(&self) -> Option<LeaderEpoch>;
    /// Returns the largest known epoch up to `epoch`, and its end offset. Returns -1 for both if `epoch` is above the
    /// latest epoch, or the log has no epochs.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset);
}

/// The leader's response for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionResponse {
    /// Zero or more records, starting at the fetch offset.
    Records {
        /// The leader's log start offset.
        log_start: Offset,
    },
    /// The logs diverge: either the leader's log lacks the follower's last fetched epoch, or that epoch ends below the
    /// fetch offset.
    Diverging {
        /// The largest epoch of the leader that is not above the follower's last fetched epoch.
        epoch: LeaderEpoch,
        /// The end offset of that epoch in the leader's log.
        end: Offset,
    },
    /// An error.
    Failed(ErrorCode),
}

/// The next action for a follower's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum FollowerStep {
    /// Append the fetched records, then call [`Follower::appended`].
    Append,
    /// Truncate the log to this offset (`truncateTo`), then call [`Follower::truncated`].
    Truncate(Offset),
    /// Delete all records and start the log at this offset, then call [`Follower::truncated`]
    /// (`truncateFullyAndStartAt`).
    StartAt(Offset),
    /// Fetch the leader's log start and end offsets, then call [`Follower::on_leader_offsets`].
    ListOffsets,
    /// Do nothing: a later fetch will include the partition.
    Wait,
    /// Stop fetching until the metadata has a new leader epoch.
    Stop,
}

/// One partition that follows a leader in one leader epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Follower {
    leader_epoch: LeaderEpoch,
    fetch_offset: Offset,
    last_epoch: Option<LeaderEpoch>,
    state: FetchState,
    /// True if the log had reached the leader's high watermark at the last response.
    in_sync: bool,
    /// The time of the last response at which that was so.
    in_sync_at: Option<Timestamp>,
    /// True once this log is known to be a prefix of the leader's.
    is_matched: bool,
    /// True while the partition is kept out of fetches. See [`Follower::set_held`].
    is_held: bool,
    /// See [`Follower::set_awaits_sync`].
    awaits_sync: bool,
    /// Consecutive errors.
    errors: u32,
    /// The fetch offset of the last failure that was reported.
    stuck_at: Option<Offset>,
    /// The offset at which this log last diverged from the leader's, and how many more times in a row it has diverged
    /// at that same offset.
    truncated_at: (Offset, u32),
    /// The earliest time of the first fetch after a truncation.
    resume_at: Option<Timestamp>,
}

/// The retry backoff. It doubles with each consecutive error. The first delay is short, because the error may only mean
/// that a new leader has not received the metadata yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The current time.
    pub now: Timestamp,
    /// The longest delay, in milliseconds (`replica.fetch.backoff.ms`).
    pub max_ms: i64,
}

impl Backoff {
    const FIRST_MS: i64 = 10;

    /// Returns the current time plus the longest delay.
    pub fn at_most(self) -> Timestamp {
        self.now.plus_ms(self.max_ms)
    }

    /// Returns the time of the next attempt after this many consecutive errors.
    pub fn until(self, errors: u32) -> Timestamp {
        let wait = Self::FIRST_MS << errors.saturating_sub(1).min(16);
        self.now.plus_ms(wait.min(self.max_ms))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchState {
    Fetching,
    /// Fetching is paused until the log is truncated, or the leader's offsets are known.
    Truncating,
    /// Fetching is paused until this time, because of a backoff or a replication throttle.
    Delayed(Timestamp),
    Stopped,
}

impl Follower {
    /// Starts to follow a leader.
    ///
    /// If the log has leader epochs, fetching starts at once, and the leader detects any divergence. Otherwise the log
    /// is truncated to its high watermark first.
    pub fn new(leader_epoch: LeaderEpoch, log: &impl LogView) -> (Self, FollowerStep) {
        let last_epoch = log.latest_epoch();
        let (fetch_offset, state, step) = match last_epoch {
            Some(_) => (log.end(), FetchState::Fetching, FollowerStep::Wait),
            None if log.high_watermark() < log.end() => {
                (log.high_watermark(), FetchState::Truncating, FollowerStep::Truncate(log.high_watermark()))
            }
            None => (log.end(), FetchState::Fetching, FollowerStep::Wait),
        };
        let (truncated_at, resume_at) = ((Offset::NONE, 0), None);
        let (in_sync, is_matched, errors) = (false, last_epoch == Some(leader_epoch), 0);
        let follower = Self {
            leader_epoch,
            fetch_offset,
            last_epoch,
            state,
            in_sync,
            in_sync_at: None,
            is_matched,
            is_held: false,
            awaits_sync: false,
            errors,
            stuck_at: None,
            truncated_at,
            resume_at,
        };
        (follower, step)
    }

    /// Returns the leader epoch.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Returns the offset of the next fetch.
    pub fn fetch_offset(&self) -> Offset {
        self.fetch_offset
    }

    /// Returns the leader epoch of the last record (KIP-595).
    pub fn last_fetched_epoch(&self) -> Option<LeaderEpoch> {
        self.last_epoch
    }

    /// Returns true if the leader's high watermark may wait for this replica, even if it is outside the ISR. A leader
    /// waits for a follower that has caught up within `lag_max_ms`, so that the follower can join the ISR.
    pub fn may_be_awaited(&self, now: Timestamp, lag_max_ms: i64) -> bool {
        self.in_sync || self.in_sync_at.is_some_and(|at| now.ms_since(at) <= lag_max_ms)
    }

    /// Returns true if the partition can be included in a fetch at `now`.
    pub fn is_ready(&self, now: Timestamp) -> bool {
        match self.state {
            _ if self.is_held || self.awaits_sync => false,
            FetchState::Fetching => true,
            FetchState::Delayed(at) => at <= now,
            FetchState::Truncating | FetchState::Stopped => false,
        }
    }

    /// Returns true if [`Follower::set_held`] has paused the partition.
    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// Keeps the partition out of all fetches, or lets it back in. Keep it out while the last records of its log still
    /// have to be compared with the leader's. The leader would take a fetch as proof that this replica has the same
    /// records below the fetch offset.
    pub fn set_held(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Keeps the partition out of all fetches until its log is synced, or lets it back in.
    pub fn set_awaits_sync(&mut self, awaits_sync: bool) {
        self.awaits_sync = awaits_sync;
    }

    /// Returns the end of the delay, if the partition is delayed.
    pub fn ready_at(&self) -> Option<Timestamp> {
        match self.state {
            FetchState::Delayed(at) => Some(at),
            FetchState::Fetching | FetchState::Truncating | FetchState::Stopped => None,
        }
    }

    /// Decides what to do with the leader's response.
    pub fn on_response(&mut self, response: PartitionResponse, log: &impl LogView, backoff: Backoff) -> FollowerStep {
        match response {
            // This log ends at or below the leader's log start offset, with records that may be uncommitted. The leader
            // has deleted its epochs for those offsets, so it cannot tell whether the logs diverge. For example, the
            // leader may have had a transaction marker there instead. So start over, which discards these records and
            // the producer state that they built.
            PartitionResponse::Records { log_start }
                if !self.is_matched && log.end() <= log_start && log.high_watermark() < log.end() =>
            {
                self.state = FetchState::Truncating;
                FollowerStep::StartAt(log_start)
            }
            PartitionResponse::Records { .. } => {
                (self.state, self.is_matched) = (FetchState::Fetching, true);
                FollowerStep::Append
            }
            // Truncate to the offset where the logs diverge (`truncateOnFetchResponse`).
            PartitionResponse::Diverging { epoch, end } => {
                let to = match end {
                    Offset::NONE => self.fetch_offset.min(log.end()),
                    end => common_end(epoch, end, log),
                };
                let times = if self.truncated_at.0 == to { self.truncated_at.1.saturating_add(1) } else { 0 };
                self.truncated_at = (to, times);
                // A repeated divergence at the same offset suggests that a batch has a corrupt leader epoch. Back off,
                // so that the same batches are not fetched and truncated in a tight loop.
                self.resume_at = (times > 0).then(|| backoff.until(times));
                self.state = FetchState::Truncating;
                FollowerStep::Truncate(to)
            }
            PartitionResponse::Failed(ErrorCode::OffsetOutOfRange) => {
                self.state = FetchState::Truncating;
                FollowerStep::ListOffsets
            }
            // This leader epoch is over, so stop fetching until the metadata has the new one.
            PartitionResponse::Failed(ErrorCode::FencedLeaderEpoch) => {
                self.state = FetchState::Stopped;
                FollowerStep::Stop
            }
            PartitionResponse::Failed(_) => self.failed(backoff),
        }
    }

    /// Advances the fetch offset after the fetched records were appended. `end` is the new log end offset, and `epoch`
    /// is the leader epoch of the last record.
    pub fn appended(&mut self, end: Offset, epoch: Option<LeaderEpoch>) {
        self.errors = 0;
        self.fetch_offset = end;
        self.last_epoch = epoch.or(self.last_epoch);
    }

    /// Notes the leader's high watermark, for [`Follower::may_be_awaited`]. Call it after [`Follower::appended`].
    /// `log_start` is the leader's log start offset.
    pub fn note_high_watermark(&mut self, high_watermark: Offset, log_start: Offset, now: Timestamp) {
        // A leader whose disk is too busy to compare our last records sends its log start offset as the high watermark.
        // That says nothing about our lag. A follower that has no records always gets the real high watermark.
        let may_be_withheld = high_watermark <= log_start && self.fetch_offset > log_start;
        if may_be_withheld {
            return;
        }
        self.in_sync = self.fetch_offset >= high_watermark;
        if self.in_sync {
            self.in_sync_at = Some(now);
        }
    }

    /// Resumes fetching after the log was truncated to `end`. The leader checks for a divergence again at the next
    /// fetch.
    pub fn truncated(&mut self, end: Offset, epoch: Option<LeaderEpoch>) {
        (self.fetch_offset, self.last_epoch) = (end, epoch);
        self.state = self.resume_at.take().map_or(FetchState::Fetching, FetchState::Delayed);
    }

    /// Delays the next fetch until `until`.
    pub fn wait(&mut self, until: Timestamp) -> FollowerStep {
        self.state = FetchState::Delayed(until);
        FollowerStep::Wait
    }

    /// Delays the next fetch after a failure, such as an error response, a failed append or an unreachable leader.
    pub fn failed(&mut self, backoff: Backoff) -> FollowerStep {
        self.errors = self.errors.saturating_add(1);
        self.wait(backoff.until(self.errors))
    }

    /// Delays the next fetch as [`Follower::failed`] does, after a failure that should be reported. Returns true if
    /// this is the first such failure at the current fetch offset.
    pub fn is_newly_stuck(&mut self, backoff: Backoff) -> bool {
        let _ = self.failed(backoff);
        self.stuck_at.replace(self.fetch_offset) != Some(self.fetch_offset)
    }

    /// Handles an out-of-range fetch offset, given the leader's log `start` and `end` offsets
    /// (`fetchOffsetAndTruncate`).
    ///
    /// A log that is longer than the leader's, after an unclean election, is truncated to `end`. A log that ends below
    /// the leader's log start offset is emptied and restarts at `start`.
    pub fn on_leader_offsets(&mut self, start: Offset, end: Offset, log: &impl LogView) -> FollowerStep {
        if end < log.end() {
            FollowerStep::Truncate(end)
        } else if start > log.end() {
            FollowerStep::StartAt(start)
        } else if log.latest_epoch() > Some(self.leader_epoch) {
            // This log has an epoch above the current leader epoch. No leader has had that epoch yet, so a batch or the
            // epoch cache is damaged. Truncate the records with that epoch, and fetch them again.
            FollowerStep::Truncate(log.end_of_epoch(self.leader_epoch).1.max(log.start()))
        } else {
            self.truncated(log.end(), log.latest_epoch());
            FollowerStep::Wait
        }
    }
}

/// Returns the offset up to which `log` and another log agree. `epoch` is the largest epoch that the two logs may have
/// in common. `end` is that epoch's end offset in the other log (`getOffsetTruncationState`).
pub fn common_end(epoch: LeaderEpoch, end: Offset, log: &impl LogView) -> Offset {
    if epoch == LeaderEpoch::NONE {
        return end.min(log.end());
    }
    match log.end_of_epoch(epoch) {
        // `log` has no end offset for `epoch`: all its epochs are older, or it has none. Fall back to `end`.
        (_, Offset::NONE) => end.min(log.end()),
        (our_epoch, our_end) if our_epoch == epoch => our_end.min(end).min(log.end()),
        // `log` lacks `epoch`: truncate to the end of the epoch before it. The next fetch checks that earlier epoch
        // for divergence.
        (_, our_end) => our_end.min(log.end()),
    }
}
