//! Lists, finds and describes groups of all types.

mod describe;

use std::collections::BTreeMap;

use host::task::compiled_once;
use kafka_protocol::messages::{
    DescribeClusterRequest, DescribeGroupsRequest, DescribeGroupsResponse, GroupId, ListGroupsRequest,
    ListGroupsResponse,
};
use model::ErrorCode;
use model::acl::AclOperation;
use sorting::{Collect as _, Order as _};

use super::coordinators::{self, Answers, ByKey, Coordinators};
use super::{Answer, Gap, Listing};
use crate::ClientError;
use crate::cluster::{Cluster, CoordinatorType};
use crate::error::check;
use crate::protocol::string;
pub use describe::{Description, Member, describe};

/// A group.
#[derive(Clone, Debug, Default)]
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
    pub coordinator: i32,
    /// The client's `authorized_operations`, if the group was looked up by name. DescribeGroups reports them only for
    /// classic groups.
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

    /// Checks that the group has no members.
    ///
    /// # Errors
    /// It has some.
    pub fn require_empty(&self) -> Result<(), ClientError> {
        if self.is_empty() {
            return Ok(());
        }
        let message = format!("group {} is {}: stop its members first", self.name, self.state);
        Err(ClientError::kafka(ErrorCode::NonEmptyGroup, message))
    }
}

/// Which groups a list is meant to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All groups of the cluster. The list has a gap if ACLs may hide some.
    All,
    /// The groups that the login may describe. This saves a request, which a broker may log as a denial.
    Visible,
}

/// Lists the groups of all coordinators, sorted by name.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn list(cluster: &mut Cluster, scope: Scope) -> Result<Listing<ListedGroup>, ClientError> {
    let request = ListGroupsRequest::default();
    let asked = coordinators::ask_all(cluster, CoordinatorType::Group, &request, |it| it.error_code).await?;
    let (responses, mut gaps) = asked.partial();
    let mut groups = Vec::from_iter(responses.into_iter().flat_map(|(id, response)| listed(id, response)));
    groups.order_by(|a, b| a.name.cmp(&b.name));

    // While a group moves, two brokers may list it. The replaced coordinator may have older offsets, so ask which one
    // is in charge.
    let repeated = groups.array_windows().filter(|[a, b]| a.name == b.name);
    let repeated = Vec::from_iter(repeated.map(|[group, _]| group.name.clone()));
    let current = cluster.coordinators(CoordinatorType::Group, &repeated).await?;
    let mut distinct = Vec::new();
    for same in groups.chunk_by(|a, b| a.name == b.name) {
        let mut group = same[0].clone();
        match current.get(&group.name) {
            Some(Ok(id)) => {
                group = same.iter().find(|it| it.coordinator == *id).cloned().unwrap_or(group);
                group.coordinator = *id;
            }
            // The login may list the group, but can ask nothing else about it.
            Some(Err(error)) if error.is(ErrorCode::GroupAuthorizationFailed) => {}
            Some(Err(error)) => gaps.push(Gap::Unreachable { broker: -1, error: error.clone() }),
            None => {}
        }
        distinct.push(group);
    }
    if scope == Scope::All {
        gaps.extend(hidden_groups(cluster).await?);
    }
    Ok(Listing::new(distinct, gaps))
}

/// Returns a gap unless the login may describe the cluster. Without that right, ListGroups silently leaves out the
/// groups that the login may not describe.
async fn hidden_groups(cluster: &mut Cluster) -> Result<Option<Gap>, ClientError> {
    let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let operations = match cluster.call(&request).await {
        Ok(response) => response.cluster_authorized_operations,
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => return Ok(Some(Gap::Hidden(error))),
        Err(error) => return Err(error),
    };
    if operations & (1 << AclOperation::Describe.code()) != 0 {
        return Ok(None);
    }
    let message = "without Describe on the cluster, a login sees only the groups that it may describe";
    Ok(Some(Gap::Hidden(ClientError::kafka(ErrorCode::ClusterAuthorizationFailed, message))))
}

/// Lists the groups that these brokers coordinate, and that the login may describe. If `types` is not empty, lists
/// only the groups of those types.
#[compiled_once]
pub async fn of_brokers(cluster: &mut Cluster, brokers: Vec<i32>, types: &[&str]) -> Listing<ListedGroup> {
    let request = ListGroupsRequest::default().with_types_filter(types.iter().map(|name| string(name)).collect());
    let mut groups = Vec::new();
    let mut gaps = Vec::new();
    for (broker, response) in cluster.call_each(brokers, &request, |it| it.error_code).await {
        match response {
            Ok(response) => groups.extend(listed(broker, response)),
            Err(error) => gaps.push(Gap::Unreachable { broker, error }),
        }
    }
    Listing::new(groups, gaps)
}

/// Looks up groups by name. Needs only their coordinators.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn find(cluster: &mut Cluster, names: &[String]) -> Result<Answers<ListedGroup>, ClientError> {
    if !cluster.has_coordinators(CoordinatorType::Group).await? {
        return Ok(names.iter().map(|name| (name.clone(), Answer::Absent)).collect_map());
    }
    // ListGroups does not tell whether a broker coordinates a group. Only a request that names the group does.
    let mut coordinators = Coordinators::find(cluster, CoordinatorType::Group, names).await?;
    let request = |names: &[String]| {
        DescribeGroupsRequest::default().with_groups(ids(names)).with_include_authorized_operations(true)
    };
    let described = coordinators.call(cluster, request, authorized_operations).await;
    let answered = described.iter().filter(|(_, result)| result.is_ok());
    let brokers = Vec::from_iter(answered.filter_map(|(name, _)| coordinators.id(name)).collect_set());
    let (groups, gaps) = of_brokers(cluster, brokers, &[]).await.partial();
    let mut groups: BTreeMap<_, _> =
        groups.into_iter().map(|group| ((Some(group.coordinator), group.name.clone()), group)).collect_map();
    let mut answers = Answers::new();
    for (name, operations) in described {
        let id = coordinators.id(&name);
        let gap = gaps.iter().find(|gap| matches!(gap, Gap::Unreachable { broker, .. } if Some(*broker) == id));
        let answer = match (operations, gap, groups.remove(&(id, name.clone()))) {
            (Err(error), _, _) => Answer::failed(error),
            (Ok(_), Some(gap), _) => Answer::failed(gap.error().clone()),
            (Ok(operations), None, Some(group)) => Answer::Known(ListedGroup { operations: Some(operations), ..group }),
            (Ok(_), None, None) => Answer::Absent,
        };
        answers.insert(name, answer);
    }
    Ok(answers)
}

fn authorized_operations(response: DescribeGroupsResponse) -> ByKey<i32> {
    let mut all = ByKey::new();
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
fn listed(coordinator: i32, response: ListGroupsResponse) -> impl Iterator<Item = ListedGroup> {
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

/// Returns the coordinators of those groups that `is_wanted` accepts.
pub fn coordinators_of<'a>(
    groups: impl IntoIterator<Item = &'a ListedGroup>,
    is_wanted: impl Fn(&ListedGroup) -> bool,
) -> Coordinators {
    let wanted = groups.into_iter().filter(|group| is_wanted(group));
    Coordinators::known(CoordinatorType::Group, wanted.map(|group| (group.name.clone(), group.coordinator)))
}

/// Converts names to the type that the requests of the codec crate take.
pub fn ids(names: &[String]) -> Vec<GroupId> {
    names.iter().map(|name| string(name).into()).collect()
}
