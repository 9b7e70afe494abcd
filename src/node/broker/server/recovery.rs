//! Gives [`quorum::recovery`] what it needs from a node's configuration.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use arc_swap::ArcSwap;
use config::NodeConfig;
use controller_server::{Addresses, MetadataFetcher};
use host::task::compiled_once;
use model::{DirectoryId, NodeId};
use quorum::recovery::{self, Outcome, StoppedNode};
use storage::meta_properties::MetaProperties;

use super::directories::{absolute, endpoints, paths};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Fetches the metadata from the active controller, with a node's addresses and login.
///
/// # Errors
/// The node is not formatted, or no active controller responds.
#[compiled_once]
pub async fn back_up_metadata(config: NodeConfig) -> anyhow::Result<Outcome> {
    let dir = absolute(&config.metadata_log_dir)?;
    let meta = MetaProperties::read(&dir)?;
    let cluster = meta.with_context(|| format!("{} has no meta.properties", dir.display()))?.cluster_id;
    let addresses = Addresses::new(&Arc::new(ArcSwap::from_pointee(config))).map_err(anyhow::Error::msg)?;
    let unlisted = (NodeId::NONE, DirectoryId::ZERO);
    let source = MetadataFetcher::new(unlisted, cluster.0.clone(), Arc::new(addresses), REQUEST_TIMEOUT);
    recovery::fall_back_on_recorded_voters(&source, &dir).await;
    recovery::backup(&source, &cluster).await
}

/// Returns the directories and the controller endpoints of a node.
///
/// # Errors
/// A path or the machine's name cannot be resolved.
pub fn stopped_node(config: &NodeConfig) -> anyhow::Result<StoppedNode> {
    Ok(StoppedNode {
        id: config.node_id,
        metadata_log_dir: absolute(&config.metadata_log_dir)?,
        log_dirs: paths(config)?,
        endpoints: if config.is_controller { endpoints(config)? } else { Vec::new() },
    })
}
