//! The members of groups. Each type of group has its own request for them.

use std::collections::BTreeSet;

use bytes::{Buf as _, Bytes};
use host::task::compiled_once;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest, DescribeGroupsResponse,
};
use model::{PartitionIndex, TopicName, TopicPartition};
use sorting::Collect as _;
use wire::messages::share_group_describe::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use wire::messages::streams_group_describe::{
    Assignment, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, Subtopology,
};
use wire::own_fields::{self, GroupHistory, TaggedFields};
use wire::schema;
use wire::schema::{Message, Tags};

use super::{ListedGroup, coordinators_of, ids};
use crate::admin::Answer;
use crate::admin::coordinators::{Answers, ByKey, answers};
use crate::cluster::Cluster;
use crate::error::check;
use crate::{ClientError, leaders};

/// What a coordinator reports about a group.
#[derive(Debug, Default)]
pub struct Description {
    /// True if no rebalance is under way.
    pub is_stable: bool,
    /// The assignor that the members use.
    pub assignor: String,
    /// The members.
    pub members: Vec<Member>,
    /// The topics that the members subscribe to or are assigned. `None` while a classic group rebalances, because its
    /// coordinator then reports neither.
    pub topics: Option<BTreeSet<TopicName>>,
    /// The subtopologies of a streams group.
    pub topology: Vec<Subtopology>,
    /// The rebalance history, if details were asked for. Apache Kafka's coordinators have none.
    pub history: Option<GroupHistory>,
    /// The client's `authorized_operations`, if details were asked for.
    pub operations: i32,
}

/// A member of a group.
#[derive(Debug, Default)]
pub struct Member {
    /// The member id.
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// The `client.id`.
    pub client_id: String,
    /// The address that the member connects from.
    pub host: String,
    /// The assigned partitions. In a streams group, those that the member's active tasks read.
    pub assigned: BTreeSet<TopicPartition>,
    /// The process id and the tasks of a member of a streams group.
    pub tasks: Option<(String, Assignment)>,
}

/// Describes groups. With `with_details`, also asks for their histories and the client's rights on them.
///
/// A group of a newer type than classic is hidden if it is assigned a topic that the login may not describe.
///
/// # Errors
/// The topics of streams groups cannot be looked up.
#[compiled_once]
pub async fn describe(
    cluster: &mut Cluster,
    groups: &[&ListedGroup],
    with_details: bool,
) -> Result<Answers<Description>, ClientError> {
    let fields = if with_details { own_fields::request::<GroupHistory>() } else { TaggedFields::new() };
    let tags: Tags = fields.iter().map(|(tag, value)| (tag.cast_unsigned(), value.clone())).collect_map();
    let of_type = |name: &str| coordinators_of(groups.iter().copied(), |group| group.r#type == name);

    let request = |names: &[String]| StreamsGroupDescribeRequest {
        group_ids: names.to_vec(),
        include_authorized_operations: with_details,
        unknown_tags: tags.clone(),
        ..Default::default()
    };
    let mut all = of_type("streams").call(cluster, request, of_streams_groups).await;
    drop_absent_partitions(cluster, &mut all).await?;

    let request = |names: &[String]| {
        let request = DescribeGroupsRequest::default().with_groups(ids(names));
        request.with_include_authorized_operations(with_details).with_unknown_tagged_fields(fields.clone())
    };
    all.extend(of_type("classic").call(cluster, request, of_classic_groups).await);

    let request = |names: &[String]| {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids(names));
        request.with_include_authorized_operations(with_details).with_unknown_tagged_fields(fields.clone())
    };
    all.extend(of_type("consumer").call(cluster, request, of_consumer_groups).await);

    let request = |names: &[String]| ShareGroupDescribeRequest {
        group_ids: names.to_vec(),
        include_authorized_operations: with_details,
        unknown_tags: tags.clone(),
    };
    all.extend(of_type("share").call(cluster, request, of_share_groups).await);

    // A newer broker may have further types, whose members and topics stay unknown.
    for group in groups {
        all.entry(group.name.clone()).or_insert_with(|| Ok(Description::default()));
    }
    // A subscription by pattern shows only in the assignments.
    for group in all.values_mut().flatten() {
        let Some(topics) = &mut group.topics else { continue };
        topics.extend(group.members.iter().flat_map(|member| &member.assigned).map(|it| it.topic.clone()));
    }
    Ok(answers(all))
}

schema! {
    /// The first field of every version of `ConsumerProtocolSubscription`.
    message EmbeddedSubscription versions 0-0 {
        topics: Vec<TopicName>, 0+;
    }

    /// The first field of every version of `ConsumerProtocolAssignment`.
    message EmbeddedAssignment versions 0-0 {
        topics: Vec<AssignedTopic>, 0+;
    }
    /// The assigned partitions of a topic.
    struct AssignedTopic {
        name: TopicName, 0+, default "".into();
        partitions: Vec<PartitionIndex>, 0+;
    }
}

/// Decodes what a member of a classic group has sent, after the version. Malformed bytes count as empty.
fn embedded<T: Message>(mut bytes: Bytes) -> T {
    if bytes.try_get_i16().is_err() {
        return T::default();
    }
    T::decode_body(&mut bytes, 0).unwrap_or_default()
}

fn of_classic_groups(response: DescribeGroupsResponse) -> ByKey<Description> {
    let mut all = ByKey::new();
    for group in response.groups {
        // The members of other protocols, such as that of Kafka Connect, have no topics.
        let has_consumers = group.protocol_type.as_str() == "consumer" && !group.members.is_empty();
        let mut topics = BTreeSet::new();
        let mut members = Vec::new();
        for found in group.members {
            let mut assigned = BTreeSet::new();
            if has_consumers {
                topics.extend(embedded::<EmbeddedSubscription>(found.member_metadata).topics);
                for topic in embedded::<EmbeddedAssignment>(found.member_assignment).topics {
                    assigned.extend(topic.partitions.iter().map(|it| TopicPartition::new(topic.name.clone(), *it)));
                }
            }
            members.push(Member {
                id: found.member_id.to_string(),
                instance_id: found.group_instance_id.as_deref().map(str::to_owned),
                client_id: found.client_id.to_string(),
                host: found.client_host.to_string(),
                assigned,
                tasks: None,
            });
        }
        let is_stable = group.group_state.as_str() == "Stable";
        let description = Description {
            is_stable,
            assignor: group.protocol_data.to_string(),
            members,
            topics: if has_consumers && !is_stable { None } else { Some(topics) },
            topology: Vec::new(),
            history: own_fields::get(&group.unknown_tagged_fields),
            operations: group.authorized_operations,
        };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id.to_string(), result.map(|()| description));
    }
    all
}

fn of_consumer_groups(response: ConsumerGroupDescribeResponse) -> ByKey<Description> {
    let mut all = ByKey::new();
    for group in response.groups {
        let mut topics = BTreeSet::new();
        let mut members = Vec::new();
        for found in &group.members {
            topics.extend(found.subscribed_topic_names.iter().map(|name| TopicName::from(name.as_str())));
            let targets = found.target_assignment.topic_partitions.iter();
            topics.extend(targets.map(|topic| TopicName::from(topic.topic_name.as_str())));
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
                tasks: None,
            });
        }
        let description = Description {
            is_stable: group.group_state.as_str() == "Stable",
            assignor: group.assignor_name.to_string(),
            members,
            topics: Some(topics),
            topology: Vec::new(),
            history: own_fields::get(&group.unknown_tagged_fields),
            operations: group.authorized_operations,
        };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id.to_string(), result.map(|()| description));
    }
    all
}

fn of_share_groups(response: ShareGroupDescribeResponse) -> ByKey<Description> {
    let mut all = ByKey::new();
    for group in response.groups {
        let mut topics = BTreeSet::new();
        let mut members = Vec::new();
        for found in group.members {
            topics.extend(found.subscribed_topic_names);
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
        let description = Description {
            is_stable: group.group_state == "Stable",
            assignor: group.assignor_name,
            members,
            topics: Some(topics),
            topology: Vec::new(),
            history: own_fields::get_tag(&group.unknown_tags),
            operations: group.authorized_operations,
        };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id, result.map(|()| description));
    }
    all
}

fn of_streams_groups(response: StreamsGroupDescribeResponse) -> ByKey<Description> {
    let mut all = ByKey::new();
    for group in response.groups {
        let topology = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
        let by_id = topology.iter().map(|it| (&it.subtopology_id, it)).collect_map();
        let mut members = Vec::new();
        for found in group.members {
            let mut assigned = BTreeSet::new();
            for tasks in &found.assignment.active_tasks {
                for topic in by_id.get(&tasks.subtopology_id).into_iter().flat_map(|it| sources(it)) {
                    assigned.extend(tasks.partitions.iter().map(|index| TopicPartition::new(topic.clone(), *index)));
                }
            }
            members.push(Member {
                id: found.member_id,
                instance_id: found.instance_id,
                client_id: found.client_id,
                host: found.client_host,
                assigned,
                tasks: Some((found.process_id, found.assignment)),
            });
        }
        let mut topics = BTreeSet::new();
        if !members.is_empty() {
            topics.extend(topology.iter().flat_map(sources).cloned());
        }
        let description = Description {
            is_stable: group.group_state == "Stable",
            assignor: group.assignor_name.unwrap_or_default(),
            members,
            topics: Some(topics),
            topology,
            history: own_fields::get_tag(&group.unknown_tags),
            operations: group.authorized_operations,
        };
        let result = check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id, result.map(|()| description));
    }
    all
}

fn sources(subtopology: &Subtopology) -> impl Iterator<Item = &TopicName> {
    subtopology.source_topics.iter().chain(subtopology.repartition_source_topics.iter().map(|topic| &topic.name))
}

/// Removes the partitions that do not exist from the members' assignments. A subtopology has as many tasks as its
/// largest source topic has partitions. So a task may have no partition in a smaller source topic.
async fn drop_absent_partitions(cluster: &mut Cluster, groups: &mut ByKey<Description>) -> Result<(), ClientError> {
    let names = groups.values().flatten().flat_map(|group| group.topics.iter().flatten()).cloned().collect_set();
    let counts = leaders::partition_counts(cluster, &names).await?;
    for member in groups.values_mut().flatten().flat_map(|group| &mut group.members) {
        member.assigned.retain(|assigned| match counts.get(&assigned.topic) {
            Some(Answer::Known(count)) => assigned.partition.0 < *count,
            Some(Answer::Absent) => false,
            Some(Answer::Hidden(_) | Answer::Unreachable(_)) | None => true,
        });
    }
    Ok(())
}
