//! Gets the clients of a leader that is cut off, and from which no broker fetches, to ask another broker.
//!
//! This broker's metadata still names it as the leader, and a client may never ask any other. Only a closed connection
//! makes every client do so. A new connection is served, because this broker may as well be the last one that runs.

use std::sync::atomic::Ordering::Relaxed;

use model::NodeId;
use replicas::fetch::FetchPartition;
use wire::Context;

use crate::node::Node;
use crate::share::delivery::ShareFetch;

/// How long a client may wait in vain. A tool that only reads up to the end, or describes a group, has left by then.
const PATIENCE_MS: i64 = 3_000;

impl Node {
    /// Notes that a producer has got NOT_LEADER_OR_FOLLOWER although the metadata names this broker.
    pub(crate) fn note_refused_producer(&self, context: &Context) {
        if self.replicas.contacts().is_alone() {
            context.session().stale_leader.was_refused.store(true, Relaxed);
        }
    }

    /// Returns true if a Metadata response would only send a refused producer back here.
    pub(crate) fn sends_producer_away(&self, context: &Context) -> bool {
        context.session().stale_leader.was_refused.load(Relaxed) && self.replicas.contacts().is_alone()
    }

    /// Returns true if a consumer has read all that the cut-off partitions have, and has waited for more in vain.
    pub(crate) fn sends_consumer_away(&self, context: &Context, requested: &[FetchPartition]) -> bool {
        if !self.replicas.contacts().is_alone() {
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
        waits_in_vain && has_waited_enough(context)
    }

    /// Returns true if a share consumer has kept fetching from a cut-off partition.
    pub(crate) fn sends_share_consumer_away(&self, context: &Context, fetch: &ShareFetch) -> bool {
        if !self.replicas.contacts().is_alone() {
            return false;
        }
        let mut partitions = fetch.partitions().filter_map(|(topic, index)| self.replicas.partitions.get(topic, index));
        partitions.any(|partition| partition.is_cut_off()) && has_waited_enough(context)
    }

    /// Returns true if a member has kept sending heartbeats to a coordinator that is cut off. They need no write, so
    /// they would succeed while the member's session expires at the successor.
    pub(crate) fn sends_member_away(&self, context: &Context, group: &str) -> bool {
        self.replicas.contacts().is_alone()
            && self.groups.led_partition_of(group).is_ok_and(|partition| partition.is_cut_off())
            && has_waited_enough(context)
    }

    /// Returns true if a client has kept asking for a coordinator, and would again be sent to this broker.
    pub(crate) fn sends_coordinated_client_away(&self, context: &Context, coordinator: NodeId) -> bool {
        coordinator == self.metadata.id() && self.replicas.contacts().is_alone() && has_waited_enough(context)
    }
}

/// Notes that a connection waits in vain. Returns true if it has done so for [`PATIENCE_MS`].
fn has_waited_enough(context: &Context) -> bool {
    let now = host::clock::uptime();
    let since = *context.session().stale_leader.waiting_since.get_or_init(|| now);
    now.ms_since(since) >= PATIENCE_MS
}
