//! Soft state about regular expressions: state that is kept only in memory and never written to the log.

use std::collections::BTreeSet;

use crate::{ClusterView, GroupId};

/// The soft state of all consumer groups. It can be rebuilt at any time.
#[derive(Debug)]
pub(crate) struct SoftState {
    /// The groups whose regex subscriptions are being refreshed, that is, matched against the current topics.
    pub(crate) refreshing_regexes: BTreeSet<GroupId>,
    /// The metadata offset of the last cluster view that contained a new topic; -1 until the first view arrives. A
    /// regex that was last matched at an earlier offset may miss that topic, and has to be matched again.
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
