//! Gets the clients of a leader that is cut off to ask another broker.
//!
//! This broker's metadata still names it as the leader, and a client may never ask any other. Only a closed connection
//! makes every client do so. A new connection is served, because this broker may as well be the last one that runs.

use std::sync::atomic::Ordering::Relaxed;

use replicas::fetch::FetchPartition;
use wire::Context;

use crate::node::Node;

/// How long a consumer may wait at the end of such partitions. One that only reads up to the end has left by then.
const CONSUMER_PATIENCE_MS: i64 = 3_000;

impl Node {
    /// Notes that a producer has got NOT_LEADER_OR_FOLLOWER although the metadata names this broker.
    pub(crate) fn note_refused_producer(&self, context: &Context) {
        if self.replicas.contacts().is_cut_off() {
            context.session().stale_leader.was_refused.store(true, Relaxed);
        }
    }

    /// Returns true if a Metadata response would only send a refused producer back here.
    pub(crate) fn sends_producer_away(&self, context: &Context) -> bool {
        context.session().stale_leader.was_refused.load(Relaxed) && self.replicas.contacts().is_cut_off()
    }

    /// Returns true if a consumer has read all that the cut-off partitions have, and has waited for more in vain.
    pub(crate) fn sends_consumer_away(&self, context: &Context, requested: &[FetchPartition]) -> bool {
        if !self.replicas.contacts().is_cut_off() {
            return false;
        }
        let mut waits_in_vain = false;
        for wanted in requested {
            let Some(partition) = self.replicas.partitions.get(wanted.topic, wanted.index) else { continue };
            if partition.is_cut_off() && wanted.fetch_offset < partition.log().last_stable_offset() {
                return false;
            }
            waits_in_vain |= partition.is_cut_off();
        }
        let now = host::clock::uptime();
        waits_in_vain
            && now.ms_since(*context.session().stale_leader.waiting_since.get_or_init(|| now)) >= CONSUMER_PATIENCE_MS
    }
}
