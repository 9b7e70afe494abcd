//! Soft state about regular expressions: state that is kept only in memory and never written to the log.

use std::collections::BTreeSet;

use crate::{ClusterView, GroupId};

/// The soft state of all consumer groups. It can be rebuilt at any time.
#[derive(Debug)]
pub(crate) struct SoftState {
    /// The groups whose regex subscriptions are being refreshed, that is, matched against the current topics.
    pub(crate) refreshing_regexes: BTreeSet<GroupId>,
    /// The offset of the last metadata image that introduced a topic; -1 until the first image arrives. A regex that
    /// was resolved against an older image needs a refresh.
    pub(crate) newest_topic_version: i64,
}

impl Default for SoftState {
    fn default() -> Self {
        Self { refreshing_regexes: BTreeSet::new(), newest_topic_version: -1 }
    }
}

impl SoftState {
    /// Updates the state for a new view of the cluster.
    pub(crate) fn on_cluster_view(&mut self, before: &ClusterView, after: &ClusterView) {
        if self.newest_topic_version == -1 || before.creations() != after.creations() {
            self.newest_topic_version = after.version;
        }
    }

    /// Returns true if a refresh of the group's regular expressions is in progress.
    pub(crate) fn is_refreshing_regexes(&self, group: &str) -> bool {
        self.refreshing_regexes.contains(group)
    }
}
