//! The members of groups. Each type of group has its own request for them.

use std::collections::BTreeSet;

use client::cluster::Cluster;
use client::error::check;
use groups::protocol::ConsumerProtocolAssignment;
use host::task::compiled_once;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest, DescribeGroupsResponse,
};
use model::TopicPartition;
use serde::Serialize;
use sorting::Collect as _;
use wire::messages::share_group_describe::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use wire::messages::streams_group_describe::StreamsGroupDescribeRequest;
use wire::own_fields::{self, GroupHistory, TaggedFields};
use wire::schema::Tags;

use super::coordinators::{ByGroup, Coordinators, ids};
use super::list::ListedGroup;
use super::streams::{self, Subtopology, Tasks};
use crate::frame::error::ToolError;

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
    /// The same partitions as in `partitions`.
    #[serde(skip)]
    pub assigned: BTreeSet<TopicPartition>,
}

/// What a coordinator reports about the members of a group.
#[derive(Debug, Default)]
pub struct Membership {
    pub assignor: String,
    pub members: Vec<Member>,
    /// The subtopologies of a streams group.
    pub topology: Vec<Subtopology>,
    /// The rebalance history, if it was asked for. Apache Kafka's coordinators have none.
    pub history: Option<GroupHistory>,
}

impl Membership {
    /// Returns the partitions that are assigned to the members.
    pub fn assigned(&self) -> impl Iterator<Item = &TopicPartition> {
        self.members.iter().flat_map(|member| &member.assigned)
    }
}

/// Returns the members of each group, and its rebalance history if `with_history` is true.
///
/// # Errors
/// The topics of streams groups cannot be looked up.
#[compiled_once]
pub async fn of(
    cluster: &mut Cluster,
    groups: &[&ListedGroup],
    with_history: bool,
) -> Result<ByGroup<Membership>, ToolError> {
    let fields = if with_history { own_fields::request::<GroupHistory>() } else { TaggedFields::new() };
    let tags: Tags = fields.iter().map(|(tag, value)| (tag.cast_unsigned(), value.clone())).collect_map();
    let of_type = |name: &str| Coordinators::of(groups.iter().copied().filter(|group| group.r#type == name));

    let request = |names: &[String]| StreamsGroupDescribeRequest {
        group_ids: names.to_vec(),
        unknown_tags: tags.clone(),
        ..Default::default()
    };
    let mut all = of_type("streams").call(cluster, request, streams::memberships).await;
    streams::drop_absent_partitions(cluster, &mut all).await?;

    let request = |names: &[String]| {
        DescribeGroupsRequest::default().with_groups(ids(names)).with_unknown_tagged_fields(fields.clone())
    };
    all.extend(of_type("classic").call(cluster, request, of_classic_groups).await);

    let request = |names: &[String]| {
        ConsumerGroupDescribeRequest::default().with_group_ids(ids(names)).with_unknown_tagged_fields(fields.clone())
    };
    all.extend(of_type("consumer").call(cluster, request, of_consumer_groups).await);

    let request = |names: &[String]| ShareGroupDescribeRequest {
        group_ids: names.to_vec(),
        unknown_tags: tags.clone(),
        ..Default::default()
    };
    all.extend(of_type("share").call(cluster, request, of_share_groups).await);

    // A newer broker may have further types.
    for group in groups {
        all.entry(group.name.clone()).or_insert_with(|| Ok(Membership::default()));
    }
    for member in all.values_mut().flatten().flat_map(|group| &mut group.members) {
        member.partitions = member.assigned.iter().map(TopicPartition::to_string).collect_set();
    }
    Ok(all)
}

fn of_classic_groups(response: DescribeGroupsResponse) -> ByGroup<Membership> {
    let mut all = ByGroup::new();
    for group in response.groups {
        let mut members = Vec::new();
        for found in &group.members {
            let mut assigned = BTreeSet::new();
            // The assignments of other protocols, such as that of Kafka Connect, are no partitions.
            if group.protocol_type.as_str() == "consumer" {
                for topic in ConsumerProtocolAssignment::partitions_of(&found.member_assignment).unwrap_or_default() {
                    assigned.extend(topic.partitions.iter().map(|it| TopicPartition::new(topic.topic.clone(), *it)));
                }
            }
            members.push(Member {
                id: found.member_id.to_string(),
                instance_id: found.group_instance_id.as_deref().map(str::to_owned),
                client_id: found.client_id.to_string(),
                host: found.client_host.to_string(),
                assigned,
                ..Member::default()
            });
        }
        let history = own_fields::get(&group.unknown_tagged_fields);
        let membership =
            Membership { assignor: group.protocol_data.to_string(), members, history, topology: Vec::new() };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id.to_string(), result.map(|()| membership));
    }
    all
}

fn of_consumer_groups(response: ConsumerGroupDescribeResponse) -> ByGroup<Membership> {
    let mut all = ByGroup::new();
    for group in response.groups {
        let mut members = Vec::new();
        for found in &group.members {
            let mut assigned = BTreeSet::new();
            for topic in &found.assignment.topic_partitions {
                assigned.extend(topic.partitions.iter().map(|it| TopicPartition::new(topic.topic_name.as_str(), *it)));
            }
            members.push(Member {
                id: found.member_id.to_string(),
                instance_id: found.instance_id.as_deref().map(str::to_owned),
                client_id: found.client_id.to_string(),
                host: found.client_host.to_string(),
                assigned,
                ..Member::default()
            });
        }
        let history = own_fields::get(&group.unknown_tagged_fields);
        let membership =
            Membership { assignor: group.assignor_name.to_string(), members, history, topology: Vec::new() };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id.to_string(), result.map(|()| membership));
    }
    all
}

fn of_share_groups(response: ShareGroupDescribeResponse) -> ByGroup<Membership> {
    let mut all = ByGroup::new();
    for group in response.groups {
        let mut members = Vec::new();
        for found in group.members {
            let mut assigned = BTreeSet::new();
            for topic in &found.assignment.topic_partitions {
                assigned.extend(topic.partitions.iter().map(|it| TopicPartition::new(topic.topic_name.clone(), *it)));
            }
            members.push(Member {
                id: found.member_id,
                client_id: found.client_id,
                host: found.client_host,
                assigned,
                ..Member::default()
            });
        }
        let history = own_fields::get_tag(&group.unknown_tags);
        let membership = Membership { assignor: group.assignor_name, members, history, topology: Vec::new() };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id, result.map(|()| membership));
    }
    all
}
