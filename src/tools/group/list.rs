//! `ottla group list`.

use kafka_protocol::messages::ListGroupsRequest;
use schemars::JsonSchema;
use serde::Serialize;

use crate::cluster::Cluster;
use crate::error::{self, ToolError};
use crate::options::is_selected;
use crate::report::{Report, Table};

/// The options of `ottla group list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Only groups in these states, such as Stable or Empty.
    #[arg(long, value_delimiter = ',')]
    state: Vec<String>,
    /// Only groups of these types: classic, consumer, share or streams.
    #[arg(long, value_name = "TYPE", value_delimiter = ',')]
    r#type: Vec<String>,
}

/// The output of `ottla group list`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct GroupList {
    groups: Vec<ListedGroup>,
}

/// A group.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ListedGroup {
    /// The name.
    pub name: String,
    /// `classic`, `consumer`, `share` or `streams`.
    pub r#type: String,
    /// The group state, such as `Stable`.
    pub state: String,
    /// The protocol type, such as `consumer`; empty if the group has never had a member.
    pub protocol: String,
    /// The node id of the coordinator.
    #[serde(skip)]
    pub coordinator: i32,
}

pub async fn list(cluster: &mut Cluster, args: &ListArgs) -> Result<Report, ToolError> {
    let mut groups = groups(cluster).await?;
    groups.retain(|group| is_selected(&group.state, &args.state) && is_selected(&group.r#type, &args.r#type));
    let mut table = Table::new(["GROUP", "TYPE", "STATE", "PROTOCOL"]);
    for ListedGroup { name, r#type, state, protocol, .. } in groups.clone() {
        table.row([name, r#type, state, protocol]);
    }
    Ok(Report::new(table.to_string(), &GroupList { groups }))
}

/// Returns the groups of all coordinators, sorted by name.
///
/// # Errors
/// A broker cannot be reached, or has not loaded its groups yet.
pub async fn groups(cluster: &mut Cluster) -> Result<Vec<ListedGroup>, ToolError> {
    let mut groups = Vec::new();
    for broker in cluster.broker_ids().await? {
        let request = ListGroupsRequest::default();
        let response = cluster.call_until_loaded(broker, &request, |response| response.error_code).await?;
        error::check(response.error_code, Some(&format!("broker {broker}")))?;
        groups.extend(response.groups.into_iter().map(|group| ListedGroup {
            name: group.group_id.to_string(),
            // Default to classic: brokers before Kafka 3.8 report no group type, and all their groups are classic.
            r#type: if group.group_type.is_empty() { "classic".to_owned() } else { group.group_type.to_lowercase() },
            state: group.group_state.to_string(),
            protocol: group.protocol_type.to_string(),
            coordinator: broker,
        }));
    }
    groups.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(groups)
}
