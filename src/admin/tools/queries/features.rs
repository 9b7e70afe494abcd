//! The feature levels of a cluster.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use metadata::MetadataVersion;
use sorting::Collect as _;

use crate::frame::error::{self, ToolError};

pub async fn read(cluster: &mut Cluster) -> Result<ApiVersionsResponse, ToolError> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(string("ottla"))
        .with_client_software_version(string(env!("CARGO_PKG_VERSION")));
    let response = cluster.call(&request).await?;
    error::check(response.error_code, None).map(|()| response)
}

/// Returns the levels of the features that are enabled.
///
/// # Errors
/// The broker does not respond.
pub async fn finalized(cluster: &mut Cluster) -> Result<BTreeMap<String, i16>, ToolError> {
    Ok(read(cluster)
        .await?
        .finalized_features
        .iter()
        .map(|it| (it.name.to_string(), it.max_version_level))
        .collect_map())
}

/// Formats a feature level; metadata versions are shown by name.
pub fn level_name(feature: &str, level: i16) -> String {
    match feature {
        MetadataVersion::FEATURE => MetadataVersion(level).to_string(),
        _ => level.to_string(),
    }
}
