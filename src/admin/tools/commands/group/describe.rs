//! `ottla group describe`.

use std::collections::BTreeMap;

use client::ClientError;
use client::cluster::Cluster;
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::{ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId};
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;
use wire::messages::share_group_describe::ShareGroupDescribeRequest;
use wire::messages::streams_group_describe::StreamsGroupDescribeRequest;

use super::events::{self, GroupEvent};
use super::in_flight::{self, InFlight};
use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table, lines};
use crate::queries::group::coordinators::take;
use crate::queries::group::lag::{Amount, Lag};
use crate::queries::group::list::{self, ListedGroup};
use crate::queries::group::members::{self, Member, Membership};
use crate::queries::group::offsets::{self, PartitionOffset};
use crate::queries::group::streams::{Subtopology, Tasks};
use crate::queries::inventory::Rights;
use crate::queries::notices::{GroupWarning, group_warnings};

/// The options of `ottla group describe`.
#[derive(Debug, clap::Args)]
pub struct DescribeArgs {
    /// The names of the groups; all groups by default.
    #[arg(value_name = "GROUP", add = completion::groups())]
    groups: Vec<String>,
    /// Also shows the reasons for recent rebalances. Not available with Apache Kafka brokers.
    #[arg(long)]
    events: bool,
    /// Also shows the records that share groups have in flight, and their redeliveries. Not available with Apache Kafka
    /// brokers.
    #[arg(long)]
    in_flight: bool,
}

/// The output of `ottla group describe`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedGroups {
    groups: Vec<DescribedGroup>,
    /// The warnings that `ottla cluster health` has for these groups.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<GroupWarning>,
}

/// A group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedGroup {
    /// The name, type and state.
    #[serde(flatten)]
    pub group: ListedGroup,
    /// The node id of the coordinator.
    pub coordinator: i32,
    /// The assignor that the members use; empty if the group has no members.
    pub assignor: String,
    /// The members.
    pub members: Vec<Member>,
    /// The group's progress on each partition that has a committed offset or is assigned to a member.
    pub offsets: Vec<PartitionOffset>,
    /// The sum of the lags; null if `offsets` is empty, or a part of the sum is unknown. The lag of an assigned
    /// partition is unknown while it has records but no committed offset.
    pub total_lag: Option<i64>,
    /// How long the oldest unread record has been waiting, as the coordinator estimates it; null if that is unknown.
    pub lag_seconds: Option<Amount>,
    /// The subtopologies of a streams group, once its coordinator has found their topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topology: Vec<Subtopology>,
    /// The group's recent rebalance events, oldest first; only with `--events`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<GroupEvent>,
    /// The unfinished deliveries of a share group; only with `--in-flight`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<InFlight>,
}

impl DescribedGroup {
    fn new(group: ListedGroup, membership: Membership, offsets: Vec<PartitionOffset>) -> Self {
        let lag = Lag::of(&offsets);
        Self {
            coordinator: group.coordinator,
            group,
            assignor: membership.assignor,
            members: membership.members,
            offsets,
            total_lag: lag.and_then(|lag| lag.records.complete()),
            lag_seconds: lag.and_then(|lag| lag.seconds),
            topology: membership.topology,
            events: events::of_history(membership.history),
            in_flight: None,
        }
    }

    /// Returns the number of members to which a partition is assigned. Only in a share group can it exceed one.
    pub fn readers(&self, offset: &PartitionOffset) -> usize {
        let partition = TopicPartition::new(offset.topic.as_str(), offset.partition);
        self.members.iter().filter(|member| member.assigned.contains(&partition)).count()
    }
}

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut groups = read(cluster, &args.groups, args.events).await?;
    if args.in_flight {
        for group in &mut groups {
            let name = &group.group.name;
            if !group.group.is_share() && !args.groups.is_empty() {
                return Err(ToolError::Usage(format!("--in-flight: {name} is not a share group")));
            }
            let found = in_flight::in_flight(cluster, group).await;
            group.in_flight = cluster.tolerate(format!("the records in flight of group {name}"), found)?.flatten();
        }
    }
    let coordinators = Vec::from_iter(groups.iter().map(|it| it.group.coordinator).collect_set());
    let mut warnings = group_warnings(cluster, &coordinators).await;
    let names = groups.iter().map(|it| &it.group.name).collect_set();
    warnings.retain(|warning| names.contains(&warning.group));
    let mut text = groups.iter().map(text).collect::<Vec<_>>().join("\n");
    text += &crate::frame::report::lines(
        warnings.iter().map(|it| format!("warning: group {} {}; {}", it.group, it.message, it.advice)),
    );
    Ok(Report::new(text, &DescribedGroups { groups, warnings }))
}

/// Describes the named groups, or all groups if `names` is empty.
///
/// # Errors
/// A group does not exist, or the client is not authorized to describe it. Even if partial results are accepted,
/// fails if none of the named groups has a coordinator.
#[compiled_once]
pub async fn groups(cluster: &mut Cluster, names: &[String]) -> Result<Vec<DescribedGroup>, ToolError> {
    read(cluster, names, false).await
}

async fn read(cluster: &mut Cluster, names: &[String], with_events: bool) -> Result<Vec<DescribedGroup>, ToolError> {
    let mut results = BTreeMap::new();
    let mut listed = Vec::new();
    if names.is_empty() {
        listed = list::groups(cluster).await?;
    } else {
        for (name, found) in list::find_all(cluster, names).await? {
            let absent = || ClientError::kafka(ErrorCode::GroupIdNotFound, format!("group {name} does not exist"));
            match found.and_then(|group| group.ok_or_else(absent)) {
                Ok(group) => listed.push(group),
                Err(error) => drop(results.insert(name, Err(error))),
            }
        }
    }
    let all = Vec::from_iter(&listed);
    let mut memberships = members::of(cluster, &all, with_events).await?;
    let answered = Vec::from_iter(all.into_iter().filter(|group| matches!(memberships.get(&group.name), Some(Ok(_)))));
    let mut progress = offsets::progress(cluster, &answered, &memberships, None).await?;
    for group in listed {
        let name = group.name.clone();
        let described = take(&mut memberships, &name)
            .and_then(|membership| Ok(DescribedGroup::new(group, membership, take(&mut progress, &name)?)));
        let was_deleted_meanwhile = described.as_ref().is_err_and(|error| error.is(ErrorCode::GroupIdNotFound));
        if !(names.is_empty() && was_deleted_meanwhile) {
            // While a group moves, two coordinators may list it. It is described once.
            results.entry(name).or_insert(described);
        }
    }

    let is_nothing_known = !names.is_empty() && results.values().all(Result::is_err);
    let order = if names.is_empty() { results.keys().cloned().collect() } else { names.to_vec() };
    let mut groups = Vec::new();
    for name in order {
        let Some(result) = results.remove(&name) else { continue };
        let group = if is_nothing_known { Some(result?) } else { cluster.tolerate(format!("group {name}"), result)? };
        groups.extend(group);
    }
    Ok(groups)
}

fn text(group: &DescribedGroup) -> String {
    let ListedGroup { name, r#type, state, .. } = &group.group;
    let mut text = lines([format!("{name} ({type}, {state}, coordinator {})", group.coordinator)]);
    let number = |number: Option<i64>| number.map(|number| number.to_string()).unwrap_or_default();
    if !group.offsets.is_empty() {
        let is_share = group.group.is_share();
        let (position, reader) = if is_share { ("START", "MEMBERS") } else { ("COMMITTED", "MEMBER") };
        let mut table = Table::new(["TOPIC", "PARTITION", position, "END", "LAG", "SECONDS", reader]);
        for offset in &group.offsets {
            table.row([
                offset.topic.clone(),
                offset.partition.to_string(),
                number(offset.committed_offset),
                number(offset.end_offset),
                number(offset.lag),
                offset.lag_seconds.map(|seconds| seconds.to_string()).unwrap_or_default(),
                if is_share { group.readers(offset).to_string() } else { offset.member.clone().unwrap_or_default() },
            ]);
        }
        text += &table.to_string();
    }
    if let Some(lag) = Lag::of(&group.offsets) {
        text += &format!("total lag: {}\n", lag.records);
    }
    if let Some(seconds) = group.lag_seconds {
        text += &format!("lag in seconds: {seconds}\n");
    }
    if !group.members.is_empty() {
        let mut table = Table::new(["MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS"]);
        for member in &group.members {
            let instance = member.instance_id.clone().unwrap_or_default();
            let partitions = member.partitions.len().to_string();
            table.row([member.id.clone(), instance, member.client_id.clone(), member.host.clone(), partitions]);
        }
        text += &table.to_string();
    }
    if group.members.iter().any(|member| member.tasks.is_some()) {
        text += &task_table(&group.members);
    }
    if !group.topology.is_empty() {
        text += &topology_table(&group.topology);
    }
    if let Some(in_flight) = &group.in_flight {
        text += &in_flight::text(in_flight);
    }
    if !group.events.is_empty() {
        text += &events::table(&group.events);
    }
    text
}

/// Returns the user's operations on a group of any type.
///
/// # Errors
/// The coordinator does not respond.
#[compiled_once]
pub async fn group_rights(cluster: &mut Cluster, group: &DescribedGroup) -> Result<Rights, ToolError> {
    let (name, coordinator) = (&group.group.name, group.coordinator);
    let (ids, group_ids) = (vec![GroupId(string(name))], vec![name.clone()]);
    let operations = match group.group.r#type.as_str() {
        "consumer" => {
            let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
            let request = request.with_include_authorized_operations(true);
            cluster.call_broker(coordinator, &request).await?.groups.pop().unwrap_or_default().authorized_operations
        }
        "share" => {
            let request =
                ShareGroupDescribeRequest { group_ids, include_authorized_operations: true, ..Default::default() };
            cluster.call_broker(coordinator, &request).await?.groups.pop().unwrap_or_default().authorized_operations
        }
        "streams" => {
            let request =
                StreamsGroupDescribeRequest { group_ids, include_authorized_operations: true, ..Default::default() };
            cluster.call_broker(coordinator, &request).await?.groups.pop().unwrap_or_default().authorized_operations
        }
        _ => {
            let request = DescribeGroupsRequest::default().with_groups(ids).with_include_authorized_operations(true);
            cluster.call_broker(coordinator, &request).await?.groups.pop().unwrap_or_default().authorized_operations
        }
    };
    Ok(Rights(operations))
}

/// Returns a table of the members' tasks.
fn task_table(members: &[Member]) -> String {
    let mut table = Table::new(["MEMBER", "PROCESS", "ACTIVE", "STANDBY", "WARM-UP"]);
    for member in members {
        let Some(Tasks { process_id, active, standby, warmup }) = &member.tasks else { continue };
        table.row([member.id.clone(), process_id.clone(), active.join(","), standby.join(","), warmup.join(",")]);
    }
    table.to_string()
}

/// Returns a table of the subtopologies.
fn topology_table(topology: &[Subtopology]) -> String {
    let mut table = Table::new(["SUBTOPOLOGY", "READS", "REPARTITIONS TO", "CHANGELOGS"]);
    for Subtopology { id, source_topics, repartition_sink_topics, changelog_topics } in topology {
        table.row([id.clone(), source_topics.join(","), repartition_sink_topics.join(","), changelog_topics.join(",")]);
    }
    table.to_string()
}
