//! Keeps a partition without a leader until its last leader is back, if that broker may be the only one with records
//! that were acknowledged with acks=1.
//!
//! For example, three brokers are stopped one after the other, with a minimum ISR of 2. Broker 2 leaves the ISR last,
//! and stays eligible to lead (KIP-966), because nothing is committed without it. But broker 1 still acknowledges
//! acks=1 until it stops too. If broker 2 starts first and is elected, those records are lost.
//!
//! With Kafka's default minimum of 1, no replica is eligible, and the partition waits for broker 1. The minimum that
//! Ottla chooses by itself must not lose what that default keeps, so it waits as well. A minimum that somebody has set
//! has Kafka's elections.

use metadata::{Image, Partition};
use model::{InternalTopic, NodeId, TopicId};

use crate::default_min_isr::has_automatic_minimum;
use crate::partition_change::is_replica_online;
use crate::sessions::BrokerSessions;

/// Returns the last leader, if no other eligible replica may be elected cleanly in its place. The ISR must be empty,
/// and `elr` lists the eligible leader replicas.
pub(crate) fn awaited<'a>(
    image: &Image,
    sessions: Option<&BrokerSessions>,
    (topic, partition): (TopicId, &Partition),
    elr: &'a [NodeId],
) -> Option<&'a NodeId> {
    let last = if partition.leader == NodeId::NONE { *partition.last_known_elr.first()? } else { partition.leader };
    // A broker that has returned after a crash is not eligible any more. So crashes of the leader, or of all others,
    // are left to the comparison of logs.
    let eligible = elr.iter().find(|id| **id == last)?;
    if elr.len() == 1 {
        return None;
    }
    // A broker that has been unregistered, or has lost the replica's directory, will not lead again with those records.
    if !is_replica_online(image, partition, last) {
        return None;
    }
    // An active leader has just crashed or lost its disk. That may lose acks=1 records with any ISR, and clients must go
    // on. But if this controller has never heard it, it may have stopped cleanly while there was no quorum.
    let is_unheard = sessions.is_some_and(|sessions| !sessions.has_sent_heartbeat(last));
    if image.is_active(last) && !is_unheard {
        return None;
    }
    let topic = image.topic_by_id(topic)?;
    // Internal topics are written with acks=all.
    if InternalTopic::named(&topic.name).is_some() || !has_automatic_minimum(image, topic) {
        return None;
    }
    Some(eligible)
}
