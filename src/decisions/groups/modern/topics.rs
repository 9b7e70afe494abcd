//! Notices when the topics that a group subscribes to have changed (KIP-1101).

use std::collections::BTreeMap;

use model::TopicName;

use super::hash::{group_hash, topic_hash};
use super::{Draft, ModernGroup};
use crate::history::NO_MEMBER;
use crate::{ClusterView, Group, GroupId, Groups, State};

/// Soft state that saves computing metadata hashes. It can be rebuilt at any time.
#[derive(Debug, Default)]
pub(crate) struct TopicChecks {
    /// For each group, the value of [`ClusterView::changes`] when the group's metadata hash was last computed. If the
    /// current value differs, a topic has changed since then.
    checked: BTreeMap<GroupId, (i64, u64)>,
    /// The cached hashes of subscribed topics; cleared when any topic changes.
    hashes: BTreeMap<TopicName, i64>,
}

impl TopicChecks {
    /// Updates the state for a new view of the cluster.
    pub(crate) fn on_cluster_view(&mut self, before: &ClusterView, after: &ClusterView) {
        if before.changes() != after.changes() {
            self.hashes.clear();
        }
    }

    /// Returns true if topics have changed since the group's metadata hash was last computed by this coordinator.
    pub(crate) fn must_check(&self, group: &str, cluster: &ClusterView) -> bool {
        self.checked.get(group) != Some(&cluster.changes())
    }

    /// Remembers that the group's metadata hash was computed from the current topics.
    pub(crate) fn mark_checked(&mut self, group: &GroupId, cluster: &ClusterView) {
        self.checked.insert(group.clone(), cluster.changes());
    }

    pub(super) fn forget(&mut self, group: &str) {
        self.checked.remove(group);
    }

    /// Drops the entries of groups that are gone or have become classic groups.
    pub(crate) fn retain_modern_groups(&mut self, state: &State) {
        self.checked.retain(|id, _| !matches!(state.group(id), None | Some(Group::Classic(_))));
    }
}

impl Groups {
    /// Returns the metadata hash of those `topics` that exist. They must be in the order of their names.
    pub(crate) fn metadata_hash<'a>(&mut self, topics: impl Iterator<Item = &'a TopicName>) -> i64 {
        let Self { cluster, topic_checks, .. } = self;
        let known = topics.filter_map(|name| cluster.topic(name).map(|topic| (name, topic)));
        group_hash(known.map(|(name, topic)| {
            *topic_checks.hashes.entry(name.clone()).or_insert_with(|| topic_hash(topic.id, name, &topic.racks))
        }))
    }
}

impl<G: ModernGroup> Draft<G> {
    /// Returns the next group epoch if the epoch must be bumped. It must be if `force` is true, or if `hash`, the
    /// current hash of the subscribed topics' metadata, differs from the hash that the group has stored. The caller
    /// writes the new epoch together with the hash.
    pub(crate) fn next_epoch(&mut self, hash: i64, force: bool) -> Option<i32> {
        self.topics_checked = true;
        if !force {
            if hash == self.group.metadata_hash {
                return None;
            }
            self.explain(NO_MEMBER, "subscribed topics were created or deleted, or their partitions or racks changed");
        }
        Some(self.group.epoch.saturating_add(1))
    }
}
