//! Lists groups, and finds them by name.

use std::collections::BTreeMap;

use client::cluster::{Cluster, CoordinatorType};
use client::error::check;
use host::task::compiled_once;
use kafka_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, ListGroupsResponse};
use model::ErrorCode;
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use super::coordinators::{ByGroup, Coordinators, ids, take};
use crate::frame::error::ToolError;

/// A group.
#[derive(Clone, Debug, Default, Serialize)]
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
    /// The client's `authorized_operations`, if the group was looked up by name. DescribeGroups reports them only for
    /// classic groups.
    #[serde(skip)]
    pub operations: Option<i32>,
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
    pub(crate) fn require_empty(&self) -> Result<(), ToolError> {
        if self.is_empty() {
            return Ok(());
        }
        let message = format!("group {} is {}: stop its members first", self.name, self.state);
        Err(ToolError::kafka(ErrorCode::NonEmptyGroup, message))
    }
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
    Ok(take(&mut find_all(cluster, &[name.to_owned()]).await?, name)?)
}

/// Works like [`find`] for many groups, and returns the result for each.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn find_all(cluster: &mut Cluster, names: &[String]) -> Result<ByGroup<Option<ListedGroup>>, ToolError> {
    if !cluster.has_coordinators(CoordinatorType::Group).await? {
        return Ok(names.iter().map(|name| (name.clone(), Ok(None))).collect_map());
    }
    // ListGroups does not tell whether a broker coordinates a group. Only a request that names the group does.
    let mut coordinators = Coordinators::find(cluster, CoordinatorType::Group, names).await?;
    let request = |names: &[String]| {
        DescribeGroupsRequest::default().with_groups(ids(names)).with_include_authorized_operations(true)
    };
    let described = coordinators.call(cluster, request, authorized_operations).await;
    let answered = described.iter().filter(|(_, result)| result.is_ok());
    let brokers = Vec::from_iter(answered.filter_map(|(name, _)| coordinators.id(name)).collect_set());
    let mut lists = BTreeMap::new();
    for (id, response) in cluster.call_each(brokers, &ListGroupsRequest::default(), |it| it.error_code).await {
        lists.insert(id, response.map(|response| listed(id, response).map(|it| (it.name.clone(), it)).collect_map()));
    }
    let mut all = ByGroup::new();
    for (name, operations) in described {
        let list = coordinators.id(&name).and_then(|id| lists.get_mut(&id));
        let found = operations.and_then(|operations| match list {
            Some(Ok(list)) => Ok(list.remove(&name).map(|group| ListedGroup { operations: Some(operations), ..group })),
            Some(Err(error)) => Err(error.clone()),
            None => Ok(None),
        });
        all.insert(name, found);
    }
    Ok(all)
}

fn authorized_operations(response: DescribeGroupsResponse) -> ByGroup<i32> {
    let mut all = ByGroup::new();
    for group in response.groups {
        let name = group.group_id.to_string();
        let mut result = Ok(());
        // This API does not find the groups of the newer types either.
        if group.error_code != ErrorCode::GroupIdNotFound.code() {
            result = check(group.error_code, Some(&format!("group {name}")));
        }
        all.insert(name, result.map(|()| group.authorized_operations));
    }
    all
}

/// Returns the groups in the response of the broker `coordinator`.
pub(crate) fn listed(coordinator: i32, response: ListGroupsResponse) -> impl Iterator<Item = ListedGroup> {
    response.groups.into_iter().map(move |group| ListedGroup {
        name: group.group_id.to_string(),
        // Default to classic: brokers before Kafka 3.8 report no group type, and all their groups are classic.
        r#type: if group.group_type.is_empty() { "classic".to_owned() } else { group.group_type.to_lowercase() },
        state: group.group_state.to_string(),
        protocol: group.protocol_type.to_string(),
        coordinator,
        operations: None,
    })
}
