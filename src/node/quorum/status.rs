//! The state of the quorum that a voter or an observer reports.

use std::sync::Arc;

use model::{LeaderEpoch, NodeId, Offset};
use tokio::sync::watch;

/// The state of the quorum, as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The leader of the epoch; `None` if it is unknown, if its heartbeats or entries have stopped arriving, or if this
    /// node is the leader but cannot reach a majority.
    pub leader: Option<NodeId>,
    /// The latest known epoch.
    pub epoch: LeaderEpoch,
    /// The end offset of the committed records that this node has applied and published.
    pub end: Offset,
    /// True if this node is the active controller: it is the leader, has applied all records of earlier epochs, and can
    /// reach a majority.
    pub active: bool,
    /// False on a leader that has lost contact with a majority of the voters: nothing can be committed.
    pub majority: bool,
    /// True once this node has, since its start, applied everything that a leader reported as committed. Until then its
    /// image may be of any age.
    pub caught_up: bool,
    /// The reason why this node's metadata log failed, if it did. After a failure the node should exit, as Apache Kafka
    /// does.
    pub failure: Option<Arc<str>>,
}

impl Status {
    /// Waits for a failure and returns its reason. Never returns after a clean shutdown.
    pub(crate) async fn failure_in(mut status: watch::Receiver<Self>) -> Arc<str> {
        match status.wait_for(|status| status.failure.is_some()).await.map(|status| status.failure.clone()) {
            Ok(Some(reason)) => reason,
            _ => std::future::pending().await,
        }
    }
}
