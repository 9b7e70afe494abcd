//! Soft state about topics and consumer groups: state that is kept only in memory and never written to the log.

use std::collections::{BTreeMap, BTreeSet};

use model::TopicName;

use crate::{ClusterView, Group, GroupId, State};

/// The soft state of all consumer groups. It can be rebuilt at any time.
#[derive(Debug)]
pub(crate) struct SoftState {
    /// For each group, the value of [`ClusterView::changes`] when the group's metadata hash was last computed. If the
    /// current value differs, a topic has changed since then.
    checked_topics: BTreeMap<GroupId, (i64, u64)>,
    /// The groups whose regex subscriptions are being refreshed, that is, matched against the current topics.
    pub(crate) refreshing_regexes: BTreeSet<GroupId>,
    /// The cached hashes of subscribed topics; cleared when any topic changes.
    pub(crate) topic_hashes: BTreeMap<TopicName, i64>,
    /// The offset of the last metadata image that introduced a topic; -1 until the first image arrives. A regex that
    /// was resolved against an older image needs a refresh.
    pub(crate) newest_topic_version: i64,
}

impl Default for SoftState {
    fn default() -> Self {
        Self {
            checked_topics: BTreeMap::new(),
            refreshing_regexes: BTreeSet::new(),
            topic_hashes: BTreeMap::new(),
            newest_topic_version: -1,
        }
    }
}

impl SoftState {
    /// Updates the state for a new view of the cluster.
    pub(crate) fn on_cluster_view(&mut self, before: &ClusterView, after: &ClusterView) {
        if self.newest_topic_version == -1 || before.creations() != after.creations() {
            self.newest_topic_version = after.version;
        }
        if before.changes() != after.changes() {
            self.topic_hashes.clear();
        }
    }

    /// Returns true if topics have changed since the group's metadata hash was last computed by this coordinator.
    pub(crate) fn must_check_topics(&self, group: &str, cluster: &ClusterView) -> bool {
        self.checked_topics.get(group) != Some(&cluster.changes())
    }

    /// Remembers that the group's metadata hash was computed from the current topics.
    pub(crate) fn mark_topics_checked(&mut self, group: &GroupId, cluster: &ClusterView) {
        self.checked_topics.insert(group.clone(), cluster.changes());
    }

    /// Drops the soft state of a group that was deleted or downgraded, or whose changes were reverted.
    pub(crate) fn forget(&mut self, group: &str) {
        self.checked_topics.remove(group);
        self.refreshing_regexes.remove(group);
    }

    /// Returns true if a refresh of the group's regular expressions is in progress.
    pub(crate) fn is_refreshing_regexes(&self, group: &str) -> bool {
        self.refreshing_regexes.contains(group)
    }

    /// Drops the `checked_topics` entries of groups that are no longer consumer groups.
    pub(crate) fn retain_consumer_groups(&mut self, state: &State) {
        self.checked_topics.retain(|id, _| matches!(state.group(id), Some(Group::Consumer(_))));
    }
}
