//! Lets an idle partition *rest*: the fetches of a follower or a consumer leave the partition out as long as it has
//! nothing new for them.

use std::sync::Arc;

use model::{BrokerEpoch, ErrorCode, NodeId};
use replication::fetch_sessions::Quiet;
use replication::leader::FollowerFetch;

use super::Partition;
use crate::purgatory::Alarm;

impl Partition {
    /// Returns true if a follower's fetches may leave this partition out for now (let it *rest*). They may if the
    /// follower is in sync, has all records, and knows that they are committed. This call then counts as a fetch by the
    /// follower. `alarm` tells the fetch session of the next append or change of the metadata.
    pub fn begin_follower_rest(
        self: &Arc<Self>,
        follower: NodeId,
        broker_epoch: BrokerEpoch,
        quiet: &Quiet,
        alarm: &Arc<Alarm>,
    ) -> bool {
        self.follower_alarms.set(alarm);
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
            // The leader counts this call as a fetch by the follower, but accepts only the fetch offset that it already
            // knows. A new offset must come from a real fetch, because only a real fetch checks the logs for
            // divergence.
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

    /// Returns true if a consumer's fetches may leave this partition out for now (let it *rest*). They may if the
    /// consumer has all committed records of this leader, and knows the high watermark. `alarm` then tells the fetch
    /// session when more records are committed, or the metadata changes.
    pub fn begin_consumer_rest(&self, quiet: &Quiet, alarm: &Arc<Alarm>) -> bool {
        self.consumer_alarms.set(alarm);
        let log = self.log();
        let is_at_end = [log.high_watermark(), quiet.high_watermark] == [quiet.fetch.fetch_offset; 2];
        let claimed_epoch = quiet.fetch.leader_epoch.map_or(-1, |epoch| epoch.0);
        is_at_end
            && log.start_offset() == quiet.log_start_offset
            && !log.is_offline()
            && !self.is_cut_off()
            && self.check_leads(claimed_epoch).is_ok()
    }

    /// Makes all fetch sessions read this partition again.
    pub(crate) fn end_rests(&self) {
        self.follower_alarms.ring(self.key());
        self.consumer_alarms.ring(self.key());
    }

    /// Wakes the parked fetches of all followers, including the fetches in which this partition rests.
    pub fn wake_followers(&self) {
        self.follower_fetches.wake();
        self.follower_alarms.ring(self.key());
    }
}
