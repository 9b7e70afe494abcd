//! Groups of all types: their members, offsets and lag.

pub mod coordinators;
pub mod lag;
pub mod list;
pub mod members;
pub mod offsets;
pub mod share;
pub mod streams;
mod time_lag;

use client::cluster::Cluster;

use crate::frame::error::ToolError;

/// Returns the names of all groups.
///
/// # Errors
/// A broker cannot be reached.
pub async fn names(cluster: &mut Cluster) -> Result<Vec<String>, ToolError> {
    Ok(list::groups(cluster).await?.into_iter().map(|group| group.name).collect())
}
