//! Progress of one follower (`Replica.java`).

use model::{BrokerEpoch, NodeId, Offset, Timestamp};

/// The state of a follower, from its Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The follower.
    pub follower: NodeId,
    /// The follower's broker epoch, or -1 before Fetch v15 (KIP-903).
    pub broker_epoch: BrokerEpoch,
    /// The follower's log end offset.
    pub fetch_offset: Offset,
    /// The follower's log start offset.
    pub log_start: Offset,
    /// True if the follower's disk is full, and the partition should go on without this follower.
    pub is_spared: bool,
}

/// The progress of a follower, from its fetches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    start: Offset,
    end: Offset,
    /// The leader's log end offset at the follower's last fetch. If the next fetch reaches this offset, the follower
    /// counts as caught up as of `fetched_at`. This lets a follower stay in the ISR while the leader appends
    /// continuously.
    leader_end: Offset,
    /// The time of the follower's last fetch.
    fetched_at: Timestamp,
    caught_up_at: Timestamp,
    broker_epoch: Option<BrokerEpoch>,
    pub(super) is_spared: bool,
}

impl Default for Progress {
    fn default() -> Self {
        Self {
            start: Offset::NONE,
            end: Offset::NONE,
            leader_end: Offset::NONE,
            fetched_at: LONG_AGO,
            caught_up_at: LONG_AGO,
            broker_epoch: None,
            is_spared: false,
        }
    }
}

const LONG_AGO: Timestamp = Timestamp(i64::MIN);

impl Progress {
    /// Resets all progress when this broker takes over as leader. Followers in the ISR get a full
    /// `replica.lag.time.max.ms` to send their first fetch.
    pub(super) fn reset_for_new_leader(&mut self, in_sync: bool, now: Timestamp) {
        *self = Self { caught_up_at: if in_sync { now } else { LONG_AGO }, ..Self::default() };
    }

    /// Resets the lag tracking when this broker stays leader in a new epoch.
    pub(super) fn reset_for_new_epoch(&mut self, in_sync: bool, leader_end: Offset, now: Timestamp) {
        let since = if in_sync { now } else { LONG_AGO };
        *self = Self { leader_end, fetched_at: since, caught_up_at: since, ..*self };
    }

    /// Forgets that this follower was caught up. The high watermark waits for a caught-up follower even if it is
    /// outside the ISR. After this call, it does not wait for this follower until the follower catches up again.
    pub(super) fn forget_catching_up(&mut self) {
        self.fetched_at = LONG_AGO;
        self.caught_up_at = LONG_AGO;
    }

    /// Updates the progress from a fetch. Returns true if the follower's log end offset changed.
    pub(super) fn on_fetch(&mut self, fetch: &FollowerFetch, leader_end: Offset, now: Timestamp) -> bool {
        let moved = self.end != fetch.fetch_offset;
        if fetch.fetch_offset >= leader_end {
            self.caught_up_at = self.caught_up_at.max(now);
        } else if fetch.fetch_offset >= self.leader_end {
            self.caught_up_at = self.caught_up_at.max(self.fetched_at);
        }
        self.start = fetch.log_start;
        self.end = fetch.fetch_offset;
        self.leader_end = self.leader_end.max(leader_end);
        self.fetched_at = now;
        self.broker_epoch = Some(fetch.broker_epoch);
        self.is_spared = fetch.is_spared;
        moved
    }

    pub(super) fn start(&self) -> Offset {
        self.start
    }

    pub(super) fn end(&self) -> Offset {
        self.end
    }

    pub(super) fn caught_up_at(&self) -> Timestamp {
        self.caught_up_at
    }

    /// Returns the broker epoch of the last fetch (-1 before Fetch v15); `None` if the follower has not fetched since
    /// this broker became leader.
    pub(super) fn broker_epoch(&self) -> Option<BrokerEpoch> {
        self.broker_epoch
    }

    /// Returns true if the follower is at the leader's log end offset, or was caught up at most `lag_max_ms` ago.
    pub(super) fn is_caught_up(&self, leader_end: Offset, now: Timestamp, lag_max_ms: i64) -> bool {
        self.end == leader_end || now.ms_since(self.caught_up_at) <= lag_max_ms
    }
}
