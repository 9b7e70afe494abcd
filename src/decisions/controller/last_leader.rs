//! Lets a partition wait for its last leader, if that broker may be the only one with records that were acknowledged
//! with acks=1.
//!
//! For example, three brokers are stopped one after the other, with a minimum ISR of 2. Broker 2 leaves the ISR last,
//! and stays eligible to lead (KIP-966), because nothing is committed without it. But broker 1 still acknowledges
//! acks=1 until it stops too. Apache Kafka elects broker 2 if it starts first, and those records are lost.
//!
//! Broker 1 may never return, so the wait ends [`model::LAST_LEADER_WAIT_MS`] after broker 2 has started. Broker 2 has
//! all committed records, and is elected cleanly. If broker 1 returns later, it sets aside the records that it drops.
//!
//! The brokers' reports drive that timer (`recovery.rs`). Apache Kafka sends none, so a partition with a replica on Kafka
//! does not wait.

use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Topic};
use model::{InternalTopic, NodeId, PartitionIndex, TopicId};

use crate::Controller;
use crate::partition_change::{Election, PartitionChange, is_replica_online};
use crate::recovery::compares_logs;
use crate::sessions::{BrokerSessions, Elapsed};

/// Returns the last leader if the partition should wait for it. The ISR must be empty, and `elr` lists the eligible
/// leader replicas.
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
    if elr.len() == 1 || !compares_logs(image, partition) {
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
    if InternalTopic::named(&topic.name).is_some() {
        return None;
    }
    Some(eligible)
}

impl Controller {
    /// Elects one of the `eligible` replicas of a leaderless partition, unless the last leader is still awaited. These
    /// replicas are running. Returns the record, and a line for the controller's log.
    pub(crate) fn elect_eligible(
        &mut self,
        image: &Image,
        now: Elapsed,
        (topic, index, partition): (&Topic, PartitionIndex, &Partition),
        eligible: &[NodeId],
    ) -> Option<(PartitionChangeRecord, String)> {
        let name = &topic.name;
        let mut notice = format!("an eligible replica of {name}-{index} is elected");
        if let Some(last) = awaited(image, Some(&self.sessions), (topic.id, partition), &partition.elr) {
            let first_reported = self.reports.memories.pending_election((topic.id, index), partition, now).since;
            // Begin the wait again if the eligible replica has restarted, because the last leader may be starting too.
            let first_started = eligible.iter().filter_map(|id| self.sessions.unfenced_at(*id)).min()?;
            if now - first_reported.max(first_started) < self.last_leader_wait_ms {
                return None;
            }
            notice = format!(
                "the last leader of {name}-{index}, broker {last}, has not returned in time; an eligible replica is \
                 elected, and lacks any records that broker {last} alone has acknowledged with acks=1"
            );
        }
        let (min_isr, _) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let change = PartitionChange {
            election: Election::Chosen { leader: *eligible.first()?, is_safe: true },
            sessions: Some(&self.sessions),
            ..PartitionChange::new(image, partition, min_isr)
        };
        Some((change.record(topic.id, index)?, notice))
    }
}
