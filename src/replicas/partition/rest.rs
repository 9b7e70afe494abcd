//! Lets the fetches of a follower leave out a partition in which it has nothing to learn.

use std::sync::Arc;

use model::{BrokerEpoch, ErrorCode, NodeId};
use replication::fetch_sessions::Quiet;
use replication::leader::FollowerFetch;

use super::Partition;
use crate::purgatory::Alarm;

impl Partition {
    /// Returns true if the follower is in sync, has all records, and knows that they are committed. It then counts as
    /// having fetched, and `alarm` rings at the next append or change of the metadata.
    pub fn begin_rest(&self, follower: NodeId, broker_epoch: BrokerEpoch, quiet: &Quiet, alarm: &Arc<Alarm>) -> bool {
        self.alarms.set(alarm);
        let (log, fetch_offset) = (self.log(), quiet.fetch.fetch_offset);
        let knows_all = [log.end_offset(), log.high_watermark(), quiet.high_watermark] == [fetch_offset; 3]
            && log.start_offset() == quiet.log_start_offset;
        if !knows_all || log.is_offline() || self.is_suspended() {
            return false;
        }
        let fetch = FollowerFetch {
            follower,
            broker_epoch,
            fetch_offset,
            log_start: quiet.fetch.log_start_offset,
            is_spared: false,
        };
        let repeated = self.decide(|leader, now| {
            // Only a read may report progress, because it compares the logs first.
            let is_repetition = quiet.fetch.leader_epoch == Some(leader.leader_epoch())
                && leader.end_of(follower) == Some(fetch_offset)
                && leader.isr().contains(&follower);
            if !is_repetition {
                return Err(ErrorCode::OperationNotAttempted);
            }
            leader.on_follower_fetch(fetch, now, &*self.brokers)
        });
        matches!(repeated, Some(Ok(_)))
    }

    /// Has the followers' fetches read this partition again.
    pub(crate) fn end_rests(&self) {
        self.alarms.ring(self.key());
    }

    /// Wakes the parked fetches of all followers, also those in which this partition rests.
    pub fn wake_followers(&self) {
        self.follower_fetches.wake();
        self.end_rests();
    }
}
