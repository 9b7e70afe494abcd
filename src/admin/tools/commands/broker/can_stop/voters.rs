//! Whether the metadata quorum keeps its majority.

use std::collections::BTreeSet;
use std::time::Duration;

use client::cluster::{Cluster, RETRY_INTERVAL};
use client::protocol::joined;
use host::clock::monotonic;
use host::troubles::Trouble;
use sorting::Collect as _;

use super::Obstacle;
use crate::frame::error::ToolError;
use crate::queries::quorum::{self, Role};

/// How long to wait for a voter to show that it has caught up with the leader. Even an idle voter shows that about
/// twice a second.
const SIGN_OF_LIFE: Duration = Duration::from_secs(3);

/// The nodes of the quorum.
pub struct Voters {
    /// The voters and the observers.
    pub nodes: Vec<i32>,
    voters: BTreeSet<i32>,
    /// The voters that have caught up with the leader at least once since the check began. A small lag would not prove
    /// that a voter is alive, because a voter that died a moment ago has hardly any lag yet.
    following: BTreeSet<i32>,
    /// The voters of a static quorum that run without `controller.quorum.voters`.
    unelectable: BTreeSet<i32>,
}

/// Polls the quorum until a majority outside `stopping` is known to follow the leader, or the time is up.
pub async fn read(cluster: &mut Cluster, stopping: &BTreeSet<i32>) -> Result<Voters, ToolError> {
    let started = monotonic();
    let deadline = started.plus(SIGN_OF_LIFE.min(cluster.patience.timeout() / 4));
    loop {
        let waited_ms = i64::try_from(started.elapsed_ms()).unwrap_or(i64::MAX);
        let quorum = quorum::read(cluster).await?;
        let nodes = quorum.nodes.iter().map(|node| node.id).collect();
        let unelectable = quorum.troubles.iter().flat_map(|it| &it.unelectable_voters).copied().collect_set();
        let mut found = Voters { nodes, voters: BTreeSet::new(), following: BTreeSet::new(), unelectable };
        for voter in quorum.nodes.iter().filter(|node| node.role != Role::Observer) {
            found.voters.insert(voter.id);
            if voter.role == Role::Leader || voter.lag_ms.is_some_and(|lag| lag <= waited_ms) {
                found.following.insert(voter.id);
            }
        }
        let may_improve = found.voters.difference(stopping).count() >= found.majority();
        if found.obstacle(stopping).is_none() || !may_improve || monotonic() >= deadline {
            return Ok(found);
        }
        host::task::sleep(RETRY_INTERVAL).await;
    }
}

impl Voters {
    fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    pub fn obstacle(&self, stopping: &BTreeSet<i32>) -> Option<Obstacle> {
        self.lost_majority(stopping).or_else(|| self.lost_candidate(stopping))
    }

    /// Returns an obstacle if a rolling restart could leave no voter that can be elected. A voter that runs without
    /// `controller.quorum.voters` cannot be elected. While such a voter exists, no correctly configured voter may stop.
    /// The misconfigured voters themselves may stop, so that they can be corrected.
    fn lost_candidate(&self, stopping: &BTreeSet<i32>) -> Option<Obstacle> {
        let stops_candidate = stopping.iter().any(|id| self.voters.contains(id) && !self.unelectable.contains(id));
        if self.unelectable.is_empty() || !stops_candidate {
            return None;
        }
        let message = format!(
            "can never elect voter {}, which runs without controller.quorum.voters while kraft.version is 0: {}",
            joined(&self.unelectable),
            Trouble::Unelectable.advice()
        );
        Some(Obstacle::new("quorum", message))
    }

    fn lost_majority(&self, stopping: &BTreeSet<i32>) -> Option<Obstacle> {
        if self.following.difference(stopping).count() >= self.majority() {
            return None;
        }
        let mut message = format!("needs {} of the voters {}", self.majority(), joined(&self.voters));
        let others = Vec::from_iter(self.voters.difference(stopping));
        if others.len() >= self.majority() {
            let absent = others.into_iter().filter(|id| !self.following.contains(id));
            message += &format!(", and these are down or behind: {}", joined(absent));
        } else {
            message += &format!(", and {} would be left", others.len());
        }
        Some(Obstacle::new("quorum", message))
    }
}
