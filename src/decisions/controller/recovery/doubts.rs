//! Removes replicas that lack committed records from the ISR and from the eligible leader replicas.
//!
//! A *short* replica knows that it has lost records at the end of its log. Its broker reports the loss before it is
//! unfenced, and the controller removes the replica.
//!
//! A replica that does not know of its loss may become the leader. Its followers then *object*: they refuse to truncate
//! their committed records. The controller deposes that leader, and the partition has no leader until the logs have
//! been compared.

use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Topic};
use model::{LeaderEpoch, LogSummary, NodeId};

use super::memory::{Deposition, PendingElection};
use super::{Key, compares_logs, find};
use crate::brokers::check_epoch;
use crate::draft::Draft;
use crate::partition_change::PartitionChange;
use crate::{Controller, Decision, Doubts, Reply, Rulings, invariants};

impl Controller {
    pub(crate) fn rule_on_doubts(&mut self, image: &Image, doubts: Doubts) -> Decision {
        let broker = doubts.broker;
        let mut rulings = Rulings::default();
        if check_epoch(image, broker, doubts.epoch).is_err() {
            rulings.upheld.extend(doubts.objections.keys());
            return Decision::reply(Reply::Rulings(rulings));
        }
        let mut draft = Draft::new(image);
        for key in doubts.short {
            let (image, records) = draft.next_step();
            let Some((topic, partition)) = find(image, key) else { continue };
            if let Some(record) = self.remove_short(image, key, topic, partition, broker) {
                records.push(record.into());
                rulings.notices.push(format!(
                    "broker {broker} has lost records of {}-{}, and is neither in sync nor eligible",
                    topic.name, key.1
                ));
            }
        }
        for (key, (epoch, log)) in doubts.objections {
            let (image, records) = draft.next_step();
            let Some((topic, partition)) = find(image, key) else { continue };
            let is_current = epoch == partition.leader_epoch && partition.leader != NodeId::NONE;
            if !is_current || !partition.replicas.contains(&broker) {
                // The objection is outdated. Let the follower keep its records until it learns of the new leader epoch.
                rulings.upheld.push(key);
                continue;
            }
            let is_recurring = self.earlier_objectors(key, partition).contains(&broker);
            if is_recurring || !compares_logs(image, partition) || self.is_loss_accepted(image, key, &log) {
                continue;
            }
            records.push(self.depose(key, partition, broker).into());
            rulings.upheld.push(key);
            rulings.notices.push(format!(
                "broker {} leads {}-{} without committed records that broker {broker} has; the logs are compared",
                partition.leader, topic.name, key.1
            ));
        }
        for (key, memory) in &self.reports.memories.partitions {
            if let Some(PendingElection { leaderless_epoch, required_start: Some((replica, start)), .. }) =
                memory.pending
                && replica == broker
            {
                rulings.starts.insert(*key, (leaderless_epoch, start));
            }
        }
        Decision::of(draft.into_records(), Reply::Rulings(rulings))
    }

    fn remove_short(
        &mut self,
        image: &Image,
        key: Key,
        topic: &Topic,
        partition: &Partition,
        broker: NodeId,
    ) -> Option<PartitionChangeRecord> {
        let is_trusted = partition.isr.contains(&broker) || partition.elr.contains(&broker);
        // Do not remove the leader. If this broker leads, it was elected after it reported its loss, because there was
        // no better replica.
        if !is_trusted || partition.leader == broker {
            return None;
        }
        // If the replicas' logs cannot be compared, keep the last replica that is in sync or eligible, although it has
        // lost records. No other replica could be elected in its place.
        let is_last = partition.isr.len() + partition.elr.len() == 1;
        if is_last && !compares_logs(image, partition) {
            return None;
        }
        let (min_isr, _) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let change = PartitionChange {
            short: Some(broker),
            sessions: Some(&self.sessions),
            ..PartitionChange::new(image, partition, min_isr)
        };
        change.record(key.0, key.1)
    }

    /// Returns true if an unclean election may have given up the records of `log`.
    fn is_loss_accepted(&mut self, image: &Image, key: Key, log: &LogSummary) -> bool {
        let Some((topic, partition)) = find(image, key) else { return false };
        let (_, allows_unclean) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let has_missed_one = self.reports.memories.of(key).unclean_election > log.last_epoch();
        // After an unclean election, the operator has normally accepted the loss of records. But nobody has accepted a
        // loss if the election took place because a follower refused to truncate. A replica that was down during such
        // an election may have more records than the new leader, so it may make the controller compare the logs again.
        let follows_objection = !self.earlier_objectors(key, partition).is_empty();
        allows_unclean || (!follows_objection && (partition.recovering || has_missed_one))
    }

    /// Returns the followers whose objections have led to the election of the current leader.
    fn earlier_objectors(&self, key: Key, partition: &Partition) -> Vec<NodeId> {
        match &self.reports.memories.of(key).deposition {
            Some(last) if next(last.leaderless_epoch) == partition.leader_epoch => last.objectors.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns the record that deposes the leader. It also empties the ISR and the eligible replicas, because their
    /// members were only known to be in sync with the deposed leader.
    fn depose(&mut self, key: Key, partition: &Partition, objector: NodeId) -> PartitionChangeRecord {
        let mut objectors = self.earlier_objectors(key, partition);
        debug_assert!(!objectors.contains(&objector), "a follower should get one comparison in a row");
        objectors.push(objector);
        let leaderless_epoch = next(partition.leader_epoch);
        self.reports.memories.of_mut(key).deposition =
            Some(Deposition { leader: partition.leader, leaderless_epoch, objectors });
        let record = PartitionChangeRecord {
            topic_id: key.0,
            partition_id: key.1,
            leader: NodeId::NONE,
            isr: Some(Vec::new()),
            // Set the field only if necessary, because older metadata versions do not have it.
            eligible_leader_replicas: if partition.elr.is_empty() { None } else { Some(Vec::new()) },
            ..Default::default()
        };
        invariants::assert_change(partition, &record);
        record
    }
}

fn next(epoch: LeaderEpoch) -> LeaderEpoch {
    LeaderEpoch(epoch.0.saturating_add(1))
}
