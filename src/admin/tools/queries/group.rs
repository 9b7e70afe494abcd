//! Groups of all types: their members, offsets and lag.

pub mod lag;
pub mod members;
pub mod offsets;
pub mod share;
pub mod streams;
mod time_lag;

use client::admin::coordinators::{take, tolerate};
use client::admin::groups::{self, ListedGroup, Scope};
use client::cluster::Cluster;
use serde::Serialize;

use crate::frame::error::ToolError;

/// A group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ListedGroup"))]
pub struct ShownGroup {
    /// The name.
    name: String,
    /// `classic`, `consumer`, `share` or `streams`.
    r#type: String,
    /// The group state, such as `Stable`.
    state: String,
    /// The protocol type, such as `consumer`; empty if the group has never had a member.
    protocol: String,
}

impl From<ListedGroup> for ShownGroup {
    fn from(ListedGroup { name, r#type, state, protocol, .. }: ListedGroup) -> Self {
        Self { name, r#type, state, protocol }
    }
}

/// Returns the groups of all coordinators, sorted by name. What the list lacks is in [`Cluster::missing`].
///
/// # Errors
/// A broker cannot be reached, or has not loaded its groups yet.
pub async fn list(cluster: &mut Cluster, scope: Scope) -> Result<Vec<ListedGroup>, ToolError> {
    let listing = groups::list(cluster, scope).await?;
    Ok(tolerate(cluster, "groups", listing)?)
}

/// Returns the groups that the login may see, sorted by name.
///
/// # Errors
/// A broker cannot be reached, or has not loaded its groups yet.
pub async fn visible(cluster: &mut Cluster) -> Result<Vec<ListedGroup>, ToolError> {
    list(cluster, Scope::Visible).await
}

/// Returns the names of the groups that the login may see.
///
/// # Errors
/// As for [`list`].
pub async fn names(cluster: &mut Cluster) -> Result<Vec<String>, ToolError> {
    Ok(visible(cluster).await?.into_iter().map(|group| group.name).collect())
}

/// Returns a group, if it exists. Needs only its coordinator.
///
/// # Errors
/// The coordinator is not available, or the client may not describe the group.
pub async fn find(cluster: &mut Cluster, name: &str) -> Result<Option<ListedGroup>, ToolError> {
    Ok(take(&mut groups::find(cluster, &[name.to_owned()]).await?, name).proven()?)
}
