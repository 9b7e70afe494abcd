//! Refuses to start a broker that has logs in tiered storage (KIP-405), if tiered storage is switched off. Loading such
//! a log would raise its start offset to the first local segment, and all remote segments below that offset would later
//! be deleted.

use config::NodeConfig;
use metadata::{ConfigResource, Image};
use tiering::METADATA_TOPIC;

use crate::start_error::StartError;

/// The prefix of the settings that name a plug-in which keeps track of remote segments without the metadata topic.
const METADATA_PLUG_IN: &str = "remote.log.metadata.manager.class.";
/// The number of topics that the error message names.
const NAMED_TOPICS: usize = 10;

/// Checks that no replica on this broker needs tiered storage while it is off. Call this before any log is opened.
///
/// # Errors
/// This broker has a replica of a topic that may have remote segments, and tiered storage is off.
pub fn refuse(config: &NodeConfig, image: &Image) -> Result<(), StartError> {
    if config.logs.remote_storage_enable {
        return Ok(());
    }
    // Earlier releases of Ottla stored `remote.storage.enable=true` but kept every segment local. Such topics are safe.
    if image.topic(METADATA_TOPIC).is_none() && !config.settings().keys().any(|key| key.starts_with(METADATA_PLUG_IN)) {
        return Ok(());
    }
    let is_tiered = |name: &str| {
        let enable =
            image.config(&ConfigResource::topic(name)).and_then(|configs| configs.get("remote.storage.enable"));
        enable.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let here = image.topics().filter(|topic| topic.partitions.values().any(|it| it.replicas.contains(&config.node_id)));
    let tiered: Vec<&str> =
        here.map(|topic| topic.name.as_str()).filter(|name| is_tiered(name)).take(NAMED_TOPICS).collect();
    if !tiered.is_empty() {
        return Err(StartError::TiersOff(tiered.into_iter().map(str::to_owned).collect()));
    }
    Ok(())
}
