//! A model of the brokers' logs: which replicas have all committed records.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{ConfigResource, Image, Partition, Record, ResourceType};
use model::{NodeId, PartitionIndex, TopicId};

/// The topic config that allows unclean leader elections.
pub(super) const UNCLEAN: &str = "unclean.leader.election.enable";

/// The kind of request that caused a change.
#[derive(Clone, Copy)]
pub(super) struct Cause {
    /// The request cancels a reassignment.
    pub(super) is_cancel: bool,
    /// The request asks for an unclean leader election.
    pub(super) is_unclean: bool,
}

/// The replicas of each partition that have all committed records.
#[derive(Default)]
pub(super) struct Model {
    holders: BTreeMap<(TopicId, PartitionIndex), BTreeSet<NodeId>>,
}

impl Model {
    /// Applies one metadata record. For an ISR change, `up_to_date` lists the members of the proposed ISR; they have
    /// caught up with the leader. For a broker registration, `up_to_date` contains the broker if its last shutdown was
    /// clean, and is empty otherwise.
    pub(super) fn apply(
        &mut self,
        before: &Image,
        after: &Image,
        record: &Record,
        up_to_date: &[NodeId],
        cause: Cause,
    ) {
        match record {
            Record::Partition(it) => {
                self.holders.insert((it.topic_id, it.partition_id), it.isr.iter().copied().collect());
            }
            Record::PartitionChange(it) => {
                let at = (it.topic_id, it.partition_id);
                let partition_in = |image: &Image| image.topic_by_id(at.0).unwrap().partitions[&at.1].clone();
                let (old, new) = (partition_in(before), partition_in(after));
                let entered = new.isr.iter().filter(|id| up_to_date.contains(id) && !old.isr.contains(id));
                assert!(
                    entered.clone().all(|id| after.is_active(*id)),
                    "replicas that join the ISR should be active: {new:?}"
                );
                let name = after.topic_by_id(at.0).unwrap().name.to_string();
                let unclean = cause.is_unclean || after.topic_config(&name, UNCLEAN) == Some("true");
                self.changed(at, (&old, &new), up_to_date, cause.is_cancel, unclean);
            }
            // After an unclean shutdown a broker may have lost its last writes, so remove it from `holders`.
            Record::RegisterBroker(it) => {
                let clean = before.brokers.get(&it.broker_id).is_some_and(|_| up_to_date.contains(&it.broker_id));
                for holders in self.holders.values_mut().filter(|_| !clean) {
                    holders.remove(&it.broker_id);
                }
            }
            _ => {}
        }
        let cluster_defaults = after.config(&ConfigResource::new(ResourceType::BROKER, ""));
        let default = cluster_defaults.and_then(|keys| keys.get("min.insync.replicas")).map(String::as_str);
        for topic in after.topics() {
            let min = after.topic_config(&topic.name, "min.insync.replicas").or(default);
            let min = min.map_or(1, |it| it.parse().unwrap());
            for (index, it) in &topic.partitions {
                if it.leader != NodeId::NONE && it.isr.len() >= it.replicas.len().min(min) {
                    // The minimum ISR size is met. Assume that new records are committed, and only the ISR has them.
                    self.holders.insert((topic.id, *index), it.isr.iter().copied().collect());
                }
            }
        }
    }

    fn changed(
        &mut self,
        at: (TopicId, PartitionIndex),
        (old, new): (&Partition, &Partition),
        up_to_date: &[NodeId],
        is_cancel: bool,
        unclean_allowed: bool,
    ) {
        let holders = self.holders.entry(at).or_default();
        if holders.contains(&old.leader) && !up_to_date.is_empty() {
            holders.extend(up_to_date);
        }
        if is_cancel && !new.isr.iter().any(|id| old.isr.contains(id)) {
            // The cancellation replaced the whole ISR. That is an unclean election, which is allowed to lose records.
            *holders = new.isr.iter().copied().collect();
        }
        if new.leader == NodeId::NONE || new.leader == old.leader {
            return;
        }
        let is_clean = [&*old.isr, &*old.elr, up_to_date].concat().contains(&new.leader);
        let is_last_known_leader = old.last_known_elr == [new.leader] && new.elr.is_empty();
        if is_clean && !new.recovering {
            assert!(holders.contains(&new.leader), "a clean election should lose nothing: {holders:?} {old:?} {new:?}");
            return;
        }
        assert!(
            unclean_allowed || is_last_known_leader || old.recovering,
            "an unclean election should happen only where allowed: {old:?} {new:?}"
        );
        assert!(new.recovering || is_cancel, "an uncleanly elected leader should be recovering: {old:?} {new:?}");
        *holders = BTreeSet::from([new.leader]);
    }
}
