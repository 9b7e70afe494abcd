//! `ottla group describe`.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::{Cluster, CoordinatorType};
use client::consumer::offsets;
use client::leaders::{self, LATEST, Results};
use client::protocol::string;
use groups::protocol::ConsumerProtocolAssignment;
use host::task::compiled_once;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest, DescribeGroupsResponse, GroupId,
};
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;

use super::events::{self, GroupEvent};
use super::in_flight::{self, InFlight};
use super::list::{self, ListedGroup};
use super::share;
use super::streams::{self, Subtopology, Tasks};
use crate::cluster::health::{GroupWarning, group_warnings};
use crate::completion;
use crate::error::{self, ToolError};
use crate::report::{Report, Table, lines};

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
    /// The sum of the lags; null if the group has no committed offsets, or a part of the sum is unknown.
    pub total_lag: Option<i64>,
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
    /// Returns the number of members to which a partition is assigned. Only in a share group can it exceed one.
    pub fn readers(&self, offset: &PartitionOffset) -> usize {
        let name = TopicPartition::new(offset.topic.as_str(), offset.partition).to_string();
        self.members.iter().filter(|member| member.partitions.contains(&name)).count()
    }
}

/// A member of a group.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Member {
    /// The member id.
    pub id: String,
    /// The `group.instance.id` of a static member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    /// The `client.id`.
    pub client_id: String,
    /// The address that the member connects from.
    pub host: String,
    /// The assigned partitions, as `TOPIC-PARTITION`. In a streams group, those that its active tasks read.
    pub partitions: BTreeSet<String>,
    /// The tasks of a member of a streams group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tasks: Option<Tasks>,
}

/// The progress of a group on a partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PartitionOffset {
    /// The topic.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The committed offset, or the start offset of a share group; null if there is none.
    pub committed_offset: Option<i64>,
    /// The high watermark; null if the partition has no leader.
    pub end_offset: Option<i64>,
    /// The high watermark minus the committed offset. Includes records of open transactions. In a share group, records
    /// after the start offset do not count if the group has already finished them.
    pub lag: Option<i64>,
    /// The id of the member to which the partition is assigned. Absent in a share group, where there may be several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut groups = groups(cluster, &args.groups).await?;
    for group in groups.iter_mut().filter(|_| args.events) {
        let events = events::events(cluster, group).await;
        group.events =
            cluster.tolerate(format!("the events of group {}", group.group.name), events)?.unwrap_or_default();
    }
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
    warnings.retain(|warning| groups.iter().any(|it| it.group.name == warning.group));
    let mut text = groups.iter().map(text).collect::<Vec<_>>().join("\n");
    text += &crate::report::lines(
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
    let mut results = Vec::new();
    if names.is_empty() {
        for group in list::groups(cluster).await? {
            match (group.name.clone(), describe_group(cluster, group).await) {
                // The group was deleted after it was listed.
                (_, Err(error)) if error.is(ErrorCode::GroupIdNotFound) => {}
                result => results.push(result),
            }
        }
    }
    for name in names {
        let described = match list::find(cluster, name).await {
            Ok(Some(group)) => describe_group(cluster, group).await,
            Ok(None) => Err(ToolError::kafka(ErrorCode::GroupIdNotFound, format!("group {name} does not exist"))),
            Err(error) => Err(error),
        };
        results.push((name.clone(), described));
    }
    let is_nothing_known = !names.is_empty() && results.iter().all(|(_, result)| result.is_err());
    let mut groups = Vec::new();
    for (name, result) in results {
        let group = if is_nothing_known { Some(result?) } else { cluster.tolerate(format!("group {name}"), result)? };
        groups.extend(group);
    }
    Ok(groups)
}

/// Returns the partitions that are assigned to the members of a group.
///
/// # Errors
/// The coordinator does not respond, the group is gone, or the client may not describe it.
pub async fn assigned(cluster: &mut Cluster, group: &ListedGroup) -> Result<Vec<TopicPartition>, ToolError> {
    let ((_, members), _) = membership(cluster, group).await?;
    Ok(members.into_iter().flat_map(|(_, partitions)| partitions).collect())
}

/// Returns the assignor and the members of a group, and its topology if it is a streams group.
async fn membership(
    cluster: &mut Cluster,
    group: &ListedGroup,
) -> Result<((String, Members), Vec<Subtopology>), ToolError> {
    Ok(match group.r#type.as_str() {
        "classic" => (classic_members(cluster, &group.name).await?, Vec::new()),
        "consumer" => (consumer_members(cluster, &group.name).await?, Vec::new()),
        "share" => (share::members(cluster, &group.name).await?, Vec::new()),
        "streams" => streams::describe(cluster, &group.name).await?,
        // A newer broker may have further types.
        _ => Default::default(),
    })
}

async fn describe_group(cluster: &mut Cluster, group: ListedGroup) -> Result<DescribedGroup, ToolError> {
    let ((assignor, members), topology) = membership(cluster, &group).await?;
    let (offsets, total_lag) = match group.is_share() {
        true => start_offsets(cluster, &group.name, &members).await?,
        false => committed_offsets(cluster, &group.name, &members).await?,
    };
    let coordinator = cluster.coordinator(CoordinatorType::Group, &group.name).await?;
    let members = members.into_iter().map(|(member, _)| member).collect();
    Ok(DescribedGroup {
        group,
        coordinator,
        assignor,
        members,
        offsets,
        total_lag,
        topology,
        events: Vec::new(),
        in_flight: None,
    })
}

/// The progress on each partition, and the total lag.
type Offsets = (Vec<PartitionOffset>, Option<i64>);

async fn start_offsets(cluster: &mut Cluster, name: &str, members: &Members) -> Result<Offsets, ToolError> {
    let progress: Results<share::Progress> = share::progress(cluster, name).await?;
    cluster.missing().add_partitions("the lag and start offsets", true, leaders::failures(&progress));
    let assigned = members.iter().flat_map(|(_, partitions)| partitions);
    let partitions: BTreeSet<&TopicPartition> = progress.keys().chain(assigned).collect_set();
    let mut ends = leaders::list_offsets(cluster, &leaders::at(partitions.clone(), LATEST), false).await?;
    cluster.missing().add_partitions("the end offsets", true, leaders::failures(&ends));
    let offset = |partition: &TopicPartition| {
        let progress = progress.get(partition).and_then(|progress| progress.as_ref().ok());
        PartitionOffset {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            committed_offset: progress.map(|progress| progress.start_offset),
            end_offset: ends.remove(partition).and_then(Result::ok),
            lag: progress.and_then(|progress| progress.lag),
            member: None,
        }
    };
    let offsets = partitions.into_iter().map(offset).collect();
    Ok((offsets, share::total_lag(progress.values()).filter(|_| !progress.is_empty())))
}

async fn committed_offsets(cluster: &mut Cluster, name: &str, members: &Members) -> Result<Offsets, ToolError> {
    let committed = offsets::committed(cluster, name).await?;
    let assigned: BTreeMap<&TopicPartition, &str> = members
        .iter()
        .flat_map(|(member, partitions)| partitions.iter().map(|it| (it, member.id.as_str())))
        .collect_map();
    let partitions: BTreeSet<&TopicPartition> = committed.keys().chain(assigned.keys().copied()).collect_set();
    let mut ends = leaders::list_offsets(cluster, &leaders::at(partitions.clone(), LATEST), false).await?;
    let failures = leaders::failures(&ends);
    let is_lag_known = !committed.is_empty() && !failures.iter().any(|(key, _)| committed.contains_key(key));
    cluster.missing().add_partitions("the lag and end offsets", true, failures);
    let offset = |partition: &TopicPartition| {
        let committed_offset = committed.get(partition).copied();
        let end_offset = ends.remove(partition).and_then(Result::ok);
        PartitionOffset {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            committed_offset,
            end_offset,
            lag: end_offset.zip(committed_offset).map(|(end, committed)| end - committed),
            member: assigned.get(partition).map(|member| (*member).to_owned()),
        }
    };
    let offsets: Vec<PartitionOffset> = partitions.into_iter().map(offset).collect();
    let total_lag = is_lag_known.then(|| known_lag(&offsets));
    Ok((offsets, total_lag))
}

fn known_lag(offsets: &[PartitionOffset]) -> i64 {
    offsets.iter().filter_map(|offset| offset.lag).map(|lag| lag.max(0)).sum()
}

pub(super) type Members = Vec<(Member, BTreeSet<TopicPartition>)>;

pub(super) fn member(member: Member, partitions: BTreeSet<TopicPartition>) -> (Member, BTreeSet<TopicPartition>) {
    (Member { partitions: partitions.iter().map(TopicPartition::to_string).collect_set(), ..member }, partitions)
}

async fn classic_members(cluster: &mut Cluster, name: &str) -> Result<(String, Members), ToolError> {
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(string(name))]);
    let code = |response: &DescribeGroupsResponse| response.groups.first().map_or(0, |group| group.error_code);
    let response = cluster.call_coordinator(CoordinatorType::Group, name, &request, code).await?;
    let group = response.groups.into_iter().next().unwrap_or_default();
    error::check(group.error_code, group.error_message.as_deref())?;
    let members = group.members.into_iter().map(|found| {
        let assigned = ConsumerProtocolAssignment::partitions_of(&found.member_assignment).unwrap_or_default();
        let partitions = assigned.into_iter().flat_map(|topic| {
            let name = topic.topic;
            topic.partitions.into_iter().map(move |partition| TopicPartition::new(name.clone(), partition))
        });
        let described = Member {
            id: found.member_id.to_string(),
            instance_id: found.group_instance_id.map(|id| id.to_string()),
            client_id: found.client_id.to_string(),
            host: found.client_host.to_string(),
            ..Member::default()
        };
        member(described, partitions.collect_set())
    });
    Ok((group.protocol_data.to_string(), members.collect()))
}

async fn consumer_members(cluster: &mut Cluster, name: &str) -> Result<(String, Members), ToolError> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(string(name))]);
    let code = |response: &ConsumerGroupDescribeResponse| response.groups.first().map_or(0, |group| group.error_code);
    let response = cluster.call_coordinator(CoordinatorType::Group, name, &request, code).await?;
    let group = response.groups.into_iter().next().unwrap_or_default();
    error::check(group.error_code, group.error_message.as_deref())?;
    let members = group.members.into_iter().map(|found| {
        let partitions = found.assignment.topic_partitions.into_iter().flat_map(|topic| {
            let name = topic.topic_name.to_string();
            topic.partitions.into_iter().map(move |partition| TopicPartition::new(name.as_str(), partition))
        });
        let described = Member {
            id: found.member_id.to_string(),
            instance_id: found.instance_id.map(|id| id.to_string()),
            client_id: found.client_id.to_string(),
            host: found.client_host.to_string(),
            ..Member::default()
        };
        member(described, partitions.collect_set())
    });
    Ok((group.assignor_name.to_string(), members.collect()))
}

fn text(group: &DescribedGroup) -> String {
    let ListedGroup { name, r#type, state, .. } = &group.group;
    let mut text = lines([format!("{name} ({type}, {state}, coordinator {})", group.coordinator)]);
    let number = |number: Option<i64>| number.map(|number| number.to_string()).unwrap_or_default();
    if !group.offsets.is_empty() {
        let is_share = group.group.is_share();
        let (position, reader) = if is_share { ("START", "MEMBERS") } else { ("COMMITTED", "MEMBER") };
        let mut table = Table::new(["TOPIC", "PARTITION", position, "END", "LAG", reader]);
        for offset in &group.offsets {
            table.row([
                offset.topic.clone(),
                offset.partition.to_string(),
                number(offset.committed_offset),
                number(offset.end_offset),
                number(offset.lag),
                if is_share { group.readers(offset).to_string() } else { offset.member.clone().unwrap_or_default() },
            ]);
        }
        text += &table.to_string();
    }
    if group.offsets.iter().any(|offset| offset.committed_offset.is_some()) {
        text += &match group.total_lag {
            Some(lag) => format!("total lag: {lag}\n"),
            None => format!("total lag: unknown, at least {}\n", known_lag(&group.offsets)),
        };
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
        text += &streams::task_table(&group.members);
    }
    if !group.topology.is_empty() {
        text += &streams::topology_table(&group.topology);
    }
    if let Some(in_flight) = &group.in_flight {
        text += &in_flight::text(in_flight);
    }
    if !group.events.is_empty() {
        text += &events::table(&group.events);
    }
    text
}
