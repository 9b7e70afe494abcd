//! Keeps the [`History`] in the cluster, among the defaults of all brokers.

use client::cluster::Cluster;
use config::APPLIED_PREFIX;
use serde::Deserialize as _;

use super::history::History;
use crate::configs::{self, Resource};
use crate::error::ToolError;

/// The history is split over several configs, because the value of a config has at most 32,767 bytes.
const PART_BYTES: usize = 32_000;
pub const MAX_PARTS: usize = 64;

fn keys() -> Vec<String> {
    (0..MAX_PARTS).map(|part| format!("{APPLIED_PREFIX}{part}")).collect()
}

pub async fn read(cluster: &mut Cluster) -> Result<History, ToolError> {
    let keys = keys();
    let names = Vec::from_iter(keys.iter().map(String::as_str));
    let described = configs::describe_all(cluster, &[Resource::broker_defaults()], Some(&names)).await?.concat();
    if described.is_empty() {
        return Ok(History::default());
    }
    let mut parts = configs::values(described);
    let text = String::from_iter(keys.iter().map_while(|key| parts.remove(key)));
    // Read only the first JSON value, because parts of an earlier, longer history may follow it.
    History::deserialize(&mut serde_json::Deserializer::from_str(&text))
        .map_err(|error| ToolError::Usage(format!("{APPLIED_PREFIX}* cannot be read: {error}")))
}

pub async fn write(cluster: &mut Cluster, history: &History, max_parts: usize) -> Result<(), ToolError> {
    let text = serde_json::to_vec(history).unwrap_or_default();
    if text.len() > max_parts * PART_BYTES {
        return Err(ToolError::Usage("the files have too many values".to_owned()));
    }
    let parts = text.chunks(PART_BYTES).map(|part| Some(String::from_utf8_lossy(part).into_owned()));
    configs::alter(cluster, &Resource::broker_defaults(), &Vec::from_iter(keys().into_iter().zip(parts)), false).await
}
