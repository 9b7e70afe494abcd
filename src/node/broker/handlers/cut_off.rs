//! Makes the clients of a cut-off leader ask another broker.
//!
//! This broker's metadata still names it as the leader, and a client may never ask any other broker. Kafka lets a write
//! wait until the client gives up on the connection, but our quick refusals keep that from happening. So we close the
//! connection ourselves. A new connection is served again, because this broker may just as well be the last one that
//! runs.
//!
//! A request is *in vain* if it goes to a cut-off partition, which refuses it or has nothing to read.
//!
//! | the broker | closes a connection |
//! |---|---|
//! | is alone: no broker fetches from it | at a refused producer's next Metadata request, or after a wait in vain |
//! | is not alone | after a wait in vain in which the client has neither written nor read a record of any partition |

use std::sync::atomic::Ordering::Relaxed;

use model::{NodeId, PartitionIndex, TopicId};
use replicas::Partition;
use replicas::fetch::FetchPartition;
use wire::Context;

use crate::node::Node;
use crate::share::delivery::ShareFetch;

/// How long a client may wait in vain before its connection is closed. A tool that only reads up to the end, or
/// describes a group, has disconnected by then.
const PATIENCE_MS: i64 = 3_000;

impl Node {
    /// Notes that a connection has written or read records. This does not count if the broker is alone, because it then
    /// sends the client away anyway.
    pub(crate) fn note_served(&self, context: &Context) {
        if !self.replicas.contacts().is_alone() {
            context.session().stale_leader.note_served();
        }
    }

    /// Notes that a producer has got NOT_LEADER_OR_FOLLOWER although the metadata names this broker.
    pub(crate) fn note_refused_producer(&self, context: &Context, topic: TopicId, index: PartitionIndex) {
        if self.replicas.contacts().is_alone() {
            context.session().stale_leader.was_refused.store(true, Relaxed);
        } else if self.replicas.partitions.get(topic, index).is_some_and(|partition| partition.is_cut_off()) {
            self.note_in_vain(context);
        }
    }

    /// Returns true if a producer has received only refusals for so long that its connection should be closed instead.
    pub(crate) fn stops_refusing_producer(&self, context: &Context) -> bool {
        !self.replicas.contacts().is_alone() && self.has_waited_enough(context)
    }

    /// Returns true if the connection should be closed, because a Metadata response would only send a refused producer
    /// back to this broker.
    pub(crate) fn sends_producer_away(&self, context: &Context) -> bool {
        if self.replicas.contacts().is_alone() {
            return context.session().stale_leader.was_refused.load(Relaxed);
        }
        self.has_waited_enough(context)
    }

    /// Returns true if a consumer has read all that the cut-off partitions have, and has waited for more in vain.
    pub(crate) fn sends_consumer_away(&self, context: &Context, requested: &[FetchPartition]) -> bool {
        if !self.replicas.contacts().has_cut_off_partitions() {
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
        waits_in_vain && self.keeps_waiting_in_vain(context)
    }

    /// Returns true if a share consumer has kept fetching from a cut-off partition.
    pub(crate) fn sends_share_consumer_away(&self, context: &Context, fetch: &ShareFetch) -> bool {
        if !self.replicas.contacts().has_cut_off_partitions() {
            return false;
        }
        let mut partitions = fetch.partitions().filter_map(|(topic, index)| self.replicas.partitions.get(topic, index));
        partitions.any(|partition| partition.is_cut_off()) && self.keeps_waiting_in_vain(context)
    }

    /// Returns true if a group member has kept sending heartbeats to a coordinator that is cut off. Heartbeats need no
    /// write, so they would keep succeeding here while the member's session expires at the new coordinator.
    pub(crate) fn sends_member_away(&self, context: &Context, group: &str) -> bool {
        self.replicas.contacts().has_cut_off_partitions()
            && self.groups.led_partition_of(group).is_ok_and(|partition| partition.is_cut_off())
            && self.keeps_waiting_in_vain(context)
    }

    /// Returns true if a client has kept asking for a coordinator, and would again be sent to this cut-off broker.
    /// `partition` is the coordinator's partition, if the coordinator runs here.
    pub(crate) fn sends_coordinated_client_away(
        &self,
        context: &Context,
        coordinator: NodeId,
        partition: Option<&Partition>,
    ) -> bool {
        let is_stale = self.replicas.contacts().is_alone() || partition.is_some_and(Partition::is_cut_off);
        coordinator == self.metadata.id() && is_stale && self.keeps_waiting_in_vain(context)
    }

    /// Notes a request that is in vain. Returns true if the connection should be closed.
    fn keeps_waiting_in_vain(&self, context: &Context) -> bool {
        self.note_in_vain(context);
        self.has_waited_enough(context)
    }

    fn note_in_vain(&self, context: &Context) {
        if let Some(cut_off_since) = self.replicas.contacts().cut_off_since() {
            context.session().stale_leader.note_in_vain(cut_off_since, host::clock::uptime());
        }
    }

    /// Returns true if the requests of a connection have been in vain for [`PATIENCE_MS`] since this broker was cut
    /// off.
    fn has_waited_enough(&self, context: &Context) -> bool {
        let met = &context.session().stale_leader;
        let Some(in_vain_since) = met.in_vain_since() else { return false };
        let Some(cut_off_since) = self.replicas.contacts().cut_off_since() else { return false };
        if met.has_waiting_write() && !self.replicas.contacts().is_alone() {
            return false;
        }
        in_vain_since >= cut_off_since && host::clock::uptime().ms_since(in_vain_since) >= PATIENCE_MS
    }
}
