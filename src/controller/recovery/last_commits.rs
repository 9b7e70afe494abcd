//! The last leader epoch in which a partition could commit records, while it has too few in-sync replicas for that.
//!
//! After an outage, the leadership may pass through replicas that are alone in the ISR, or not even running. Their
//! epochs have no bearing on what is committed. The metadata keeps no trace of that, so only the controller that has
//! shrunk the ISR knows.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{Image, Record};
use model::LeaderEpoch;

use super::{Key, find};
use crate::configs::MIN_ISR;
use crate::effective_config::ElectionDefaults;

#[derive(Clone, Default)]
pub(crate) struct LastCommits {
    epochs: BTreeMap<Key, LeaderEpoch>,
}

impl LastCommits {
    /// Call this with the records of each decision, and the metadata before them.
    pub(crate) fn note(&mut self, image: &Image, defaults: ElectionDefaults, records: &[Record]) {
        let mut changed = BTreeSet::new();
        for record in records {
            if matches!(record, Record::Config(config) if config.name == MIN_ISR) {
                self.epochs.clear();
            }
            let Record::PartitionChange(change) = record else { continue };
            let key = (change.topic_id, change.partition_id);
            // After an earlier change, the metadata no longer shows what this one starts from.
            let is_first_change = changed.insert(key);
            let Some((topic, before)) = find(image, key) else { continue };
            // A move changes the number of replicas that a commit needs.
            if before.is_reassigning() || change.replicas.is_some() {
                self.epochs.remove(&key);
                continue;
            }
            let Some(isr) = &change.isr else { continue };
            let (min_isr, _) = defaults.for_topic(image, topic);
            let min_isr = min_isr.min(before.replicas.len());
            if isr.len() >= min_isr {
                self.epochs.remove(&key);
            } else if before.isr.len() >= min_isr && is_first_change {
                self.epochs.insert(key, before.leader_epoch);
            }
        }
    }

    /// Returns `None` if the partition can commit, or if this controller has not seen how that ended.
    pub(crate) fn of(&self, key: Key) -> Option<LeaderEpoch> {
        self.epochs.get(&key).copied()
    }

    pub(super) fn forget_deleted(&mut self, image: &Image) {
        self.epochs.retain(|key, _| find(image, *key).is_some());
    }
}
