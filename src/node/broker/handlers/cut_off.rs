//! Makes the clients of a cut-off leader ask another broker. A leader is *cut off* if it has lost contact with both the
//! controllers and an in-sync follower.
//!
//! The partition may have a new leader by now. But this broker's metadata still names this broker, and a client may
//! never ask any other. On Kafka, a write would hang until the client gave up on the connection. Ottla refuses the
//! write quickly, so the client never gives up. We therefore close the connection ourselves. If the client reconnects,
//! it is served again, because this broker may be the only one that is still running.
//!
//! A request is *in vain* if it goes to a cut-off partition, which refuses it or has no records to return. A connection
//! is closed when its requests have been in vain for three seconds. The details depend on whether this broker is
//! *alone*, which means that no other broker fetches from it:
//!
//! - If the broker is alone, it also closes the connection of a refused producer at that producer's next Metadata
//!   request.
//! - If the broker is not alone, it keeps a connection open as long as the client writes or reads records of any
//!   partition on it.

use std::sync::atomic::Ordering::Relaxed;

use model::{NodeId, PartitionIndex, TopicId};
use replicas::Partition;
use replicas::fetch::FetchPartition;
use wire::Context;

use crate::node::Node;
use crate::share::delivery::ShareFetch;

/// How long a client may keep sending requests that a cut-off leader cannot serve, before its connection is closed.
/// This is long enough for a tool that only reads a topic to its end, or describes a group, to finish and disconnect.
const PATIENCE_MS: i64 = 3_000;

impl Node {
    /// Notes that a connection has written or read records. Such a connection is kept open, even if it also asks for
    /// partitions whose leader is cut off from the cluster. Does nothing if this broker is cut off and no other broker
    /// fetches from it, because the client should then move to another broker in any case.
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

    /// Returns true if a Metadata request should be answered by closing the connection. That is so if this broker is
    /// cut off from the cluster and has refused the client's writes (for [`PATIENCE_MS`], if other brokers still fetch
    /// from it). A response from this broker's stale metadata would just name this broker as the leader again.
    pub(crate) fn sends_producer_away(&self, context: &Context) -> bool {
        if self.replicas.contacts().is_alone() {
            return context.session().stale_leader.was_refused.load(Relaxed);
        }
        self.has_waited_enough(context)
    }

    /// Returns true if a consumer's connection should be closed. That is so if the consumer has read all records of the
    /// partitions whose leader is cut off from the cluster, and has waited [`PATIENCE_MS`] for more.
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

    /// Returns true if a group member's connection should be closed, because the member keeps sending heartbeats to a
    /// coordinator that is cut off from the cluster. Heartbeats write nothing to the log, so they would keep succeeding
    /// here while the member's session expires at the new coordinator.
    pub(crate) fn sends_member_away(&self, context: &Context, group: &str) -> bool {
        self.replicas.contacts().has_cut_off_partitions()
            && self.groups.led_partition_of(group).is_ok_and(|partition| partition.is_cut_off())
            && self.keeps_waiting_in_vain(context)
    }

    /// Returns true if a client's connection should be closed, because the client keeps asking for its coordinator, and
    /// the answer would again be this broker, which is cut off from the cluster. If the coordinator runs on this
    /// broker, `partition` is its partition of the internal topic.
    pub(crate) fn sends_coordinated_client_away(
        &self,
        context: &Context,
        coordinator: NodeId,
        partition: Option<&Partition>,
    ) -> bool {
        let is_stale = self.replicas.contacts().is_alone() || partition.is_some_and(Partition::is_cut_off);
        coordinator == self.metadata.id() && is_stale && self.keeps_waiting_in_vain(context)
    }

    /// Notes a request that a cut-off partition cannot serve. Returns true if the connection should be closed.
    fn keeps_waiting_in_vain(&self, context: &Context) -> bool {
        self.note_in_vain(context);
        self.has_waited_enough(context)
    }

    fn note_in_vain(&self, context: &Context) {
        if let Some(cut_off_since) = self.replicas.contacts().cut_off_since() {
            context.session().stale_leader.note_in_vain(cut_off_since, host::clock::uptime());
        }
    }

    /// Returns true if a connection has spent [`PATIENCE_MS`] on requests that this broker cannot serve because it is
    /// cut off from the cluster. If the broker has been cut off several times, only a wait that began during the
    /// current outage counts.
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
