//! Tells the commands for transactions which topics are running copies. A transaction in such a topic is unknown to
//! this cluster's coordinators, and ends when the mirror copies its marker.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use mirroring::{Answer, Order};
use model::ErrorCode;

use super::orders;
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;

/// The mirror of a running copy.
pub struct Origin {
    mirror: String,
    source: String,
}

impl Origin {
    /// Says how to end a transaction that is open in the copy `topic`.
    pub fn advice(&self, topic: &str) -> String {
        let Self { mirror, source } = self;
        format!(
            "only its source can end it: see whether the copy lags with `ottla mirror describe {mirror}`, and whether \
             it hangs there with `ottla txn hanging {} -b {}`; if the source is gone, `ottla mirror failover` \
             aborts it",
            shell_word(topic),
            shell_word(source)
        )
    }
}

/// Returns the topics that mirrors have not begun to stop. Returns none if the broker runs no mirrors, or if the client
/// may not describe the cluster.
pub async fn running(cluster: &mut Cluster) -> Result<BTreeMap<String, Origin>, ToolError> {
    let mut copies = BTreeMap::new();
    let order = Order::Describe { mirror: None, is_local: true, asks_source: false };
    let mirrors = match orders::send(cluster, &order).await {
        Ok(Answer::Mirrors(mirrors)) => mirrors,
        Ok(_) => return Err(orders::unexpected()),
        Err(error) if error.is(ErrorCode::UnsupportedVersion) || error.is(ErrorCode::ClusterAuthorizationFailed) => {
            return Ok(copies);
        }
        Err(error) => return Err(error),
    };
    for mirror in mirrors {
        for topic in mirror.topics.into_iter().filter(|topic| !topic.state.has_ended()) {
            copies.insert(topic.name, Origin { mirror: mirror.name.clone(), source: mirror.settings.source.clone() });
        }
    }
    Ok(copies)
}
