//! Lets a node start although its copy of the metadata is damaged, provided that the quorum has a good copy.

use std::sync::Arc;

use config::NodeConfig;
use controller_server::Addresses;
use model::{DirectoryId, NodeId};
use quorum::StartError;
use storage::dirs::DirLock;
use storage::manager::LogManager;

use super::{absolute, company, metadata_fetcher};

/// Opens the metadata log by calling `open`. If the log is damaged and can safely be fetched again from the quorum,
/// moves the damaged files out of the way and calls `open` once more.
pub async fn open_or_copy_anew<T, F: Future<Output = anyhow::Result<T>>>(
    config: &NodeConfig,
    logs: &LogManager,
    addresses: &Arc<Addresses>,
    open: impl Fn() -> F,
) -> anyhow::Result<T> {
    let error = match open().await {
        Ok(opened) => return Ok(opened),
        Err(error) => error,
    };
    let Some(StartError::Unusable { cause, .. }) = error.downcast_ref() else { return Err(error) };
    if !company::has_company(config).await {
        return Err(error);
    }
    tracing::error!(%cause, "this node's copy of the metadata is damaged; asking the quorum for a new one");
    let dir = absolute(&config.metadata_log_dir)?;
    let lock = logs.lock_of(&dir).map_or_else(|| DirLock::acquire(&dir), Ok)?;
    let source = metadata_fetcher(config, logs, addresses.clone(), (NodeId::NONE, DirectoryId::ZERO));
    let controller = config.is_controller.then_some(config.node_id);
    match quorum::recovery::set_damaged_copy_aside(&dir, controller, &source).await {
        Ok(path) => tracing::warn!(path = %path.display(), "set the damaged metadata aside; fetching a new copy"),
        Err(obstacle) => return Err(error.context(format!("no new copy was fetched ({obstacle:#})"))),
    }
    quorum::report_replaced(&dir.join(quorum::METADATA_DIR), &cause.to_string());
    drop(lock);
    open().await
}
