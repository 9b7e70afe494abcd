//! `ottla group list`.

use std::collections::BTreeMap;

use client::cluster::{Cluster, CoordinatorType};
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse, GroupId, ListGroupsRequest, ListGroupsResponse,
};
use model::ErrorCode;
use serde::Serialize;
use sorting::Order as _;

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
    /// Also shows the total lag of each group.
    #[arg(long)]
    lag: bool,
}

/// The output of `ottla group list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupList {
    groups: Vec<ListedGroup>,
    /// The total lag of each group that has offsets, by name; null if it is not known. Only with `--lag`.
    #[serde(skip_serializing_if = "Option::is_none")]
    lags: Option<BTreeMap<String, Option<i64>>>,
}

/// A group.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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

impl ListedGroup {
    /// Returns true for a share group, which has start offsets in place of committed ones.
    pub fn is_share(&self) -> bool {
        self.r#type == "share"
    }

    /// Returns true if the group has no members.
    pub fn is_empty(&self) -> bool {
        self.state == "Empty" || self.state == "Dead"
    }

    /// Fails if the group has members.
    pub(super) fn require_empty(&self) -> Result<(), ToolError> {
        if self.is_empty() {
            return Ok(());
        }
        let message = format!("group {} is {}: stop its members first", self.name, self.state);
        Err(ToolError::kafka(ErrorCode::NonEmptyGroup, message))
    }
}

pub async fn list(cluster: &mut Cluster, args: &ListArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut groups = groups(cluster).await?;
    groups.retain(|group| is_selected(&group.state, &args.state) && is_selected(&group.r#type, &args.r#type));
    let lags = if args.lag { Some(super::lag::lags(cluster, &groups, None).await?) } else { None };
    let titles = ["GROUP", "TYPE", "STATE", "PROTOCOL"];
    let mut table =
        if args.lag { Table::new(["GROUP", "TYPE", "STATE", "PROTOCOL", "LAG"]) } else { Table::new(titles) };
    for ListedGroup { name, r#type, state, protocol, .. } in groups.clone() {
        match lags.as_ref().map(|lags| lags.get(&name)) {
            None => table.row([name, r#type, state, protocol]),
            Some(lag) => {
                let lag = lag.map(|lag| lag.map_or("unknown".to_owned(), |lag| lag.to_string()));
                table.row([name, r#type, state, protocol, lag.unwrap_or_default()]);
            }
        }
    }
    Ok(Report::new(table.to_string(), &GroupList { groups, lags }))
}

/// Returns the groups of all coordinators, sorted by name.
///
/// # Errors
/// A broker cannot be reached, or has not loaded its groups yet.
#[compiled_once]
pub async fn groups(cluster: &mut Cluster) -> Result<Vec<ListedGroup>, ToolError> {
    let request = ListGroupsRequest::default();
    let responses = cluster.call_coordinators(CoordinatorType::Group, "groups", &request, |it| it.error_code).await?;
    let mut groups: Vec<ListedGroup> = responses.into_iter().flat_map(|(id, response)| listed(id, response)).collect();
    groups.order_by(|a, b| a.name.cmp(&b.name));
    Ok(groups)
}

/// Returns a group, if it exists. Needs only its coordinator.
///
/// # Errors
/// The coordinator is not available, or the client may not describe the group.
pub async fn find(cluster: &mut Cluster, name: &str) -> Result<Option<ListedGroup>, ToolError> {
    let kind = CoordinatorType::Group;
    if !cluster.has_coordinators(kind).await? {
        return Ok(None);
    }
    // ListGroups does not tell whether a broker coordinates a group. Only a request that names the group does.
    let describe = DescribeGroupsRequest::default().with_groups(vec![GroupId(string(name))]);
    let code = |response: &DescribeGroupsResponse| response.groups.first().map_or(0, |group| group.error_code);
    let (id, described) = cluster.call_coordinator_resending(true, kind, name, &describe, code).await?;
    if code(&described) != ErrorCode::GroupIdNotFound.code() {
        error::check(code(&described), Some(&format!("group {name}")))?;
    }
    let response = cluster.call_until_loaded(id, &ListGroupsRequest::default(), |it| it.error_code).await?;
    error::check(response.error_code, Some(&format!("broker {id}")))?;
    Ok(listed(id, response).find(|group| group.name == name))
}

fn listed(coordinator: i32, response: ListGroupsResponse) -> impl Iterator<Item = ListedGroup> {
    response.groups.into_iter().map(move |group| ListedGroup {
        name: group.group_id.to_string(),
        // Default to classic: brokers before Kafka 3.8 report no group type, and all their groups are classic.
        r#type: if group.group_type.is_empty() { "classic".to_owned() } else { group.group_type.to_lowercase() },
        state: group.group_state.to_string(),
        protocol: group.protocol_type.to_string(),
        coordinator,
    })
}
