//! The members, tasks and topology of streams groups (`StreamsGroupCommand`).

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::leaders;
use client::protocol::topic_name;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use model::{TopicName, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;
use wire::messages::streams_group_describe::{self as described, StreamsGroupDescribeResponse, TaskIds, TopicInfo};
use wire::own_fields;

use super::coordinators::ByGroup;
use super::members::{Member, Membership};
use crate::frame::error::ToolError;

/// The tasks of a member of a streams group, each as `SUBTOPOLOGY_PARTITION`.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Tasks {
    /// The id of the application's instance. Its threads are members with the same process id.
    pub process_id: String,
    /// The tasks that the member runs.
    pub active: Vec<String>,
    /// The tasks whose state the member keeps a copy of.
    pub standby: Vec<String>,
    /// The tasks whose state the member copies in order to take them over.
    pub warmup: Vec<String>,
}

/// A part of a streams group's topology. It has one task for each partition of its sources.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Subtopology {
    /// The id of the subtopology. The names of its tasks start with this id.
    pub id: String,
    /// The topics that it reads, including repartition topics.
    pub source_topics: Vec<String>,
    /// The repartition topics that it writes.
    pub repartition_sink_topics: Vec<String>,
    /// The topics that back its state stores.
    pub changelog_topics: Vec<String>,
}

impl From<&described::Subtopology> for Subtopology {
    fn from(found: &described::Subtopology) -> Self {
        let name = |topic: &TopicInfo| topic.name.to_string();
        let sources = found.source_topics.iter().map(TopicName::to_string);
        Self {
            id: found.subtopology_id.clone(),
            source_topics: sources.chain(found.repartition_source_topics.iter().map(name)).collect(),
            repartition_sink_topics: found.repartition_sink_topics.iter().map(TopicName::to_string).collect(),
            changelog_topics: found.state_changelog_topics.iter().map(name).collect(),
        }
    }
}

/// Returns the members of each group with the partitions of their active tasks, and its topology.
pub fn memberships(response: StreamsGroupDescribeResponse) -> ByGroup<Membership> {
    let mut all = ByGroup::new();
    for group in response.groups {
        let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
        let topology = Vec::from_iter(subtopologies.iter().map(Subtopology::from));
        let sources: BTreeMap<&str, &[String]> =
            topology.iter().map(|it| (it.id.as_str(), it.source_topics.as_slice())).collect_map();
        let mut members = Vec::new();
        for found in group.members {
            let mut assigned = BTreeSet::new();
            for tasks in &found.assignment.active_tasks {
                for topic in sources.get(tasks.subtopology_id.as_str()).copied().unwrap_or_default() {
                    assigned.extend(tasks.partitions.iter().map(|index| TopicPartition::new(topic.as_str(), *index)));
                }
            }
            let tasks = Tasks {
                process_id: found.process_id,
                active: task_names(&found.assignment.active_tasks),
                standby: task_names(&found.assignment.standby_tasks),
                warmup: task_names(&found.assignment.warmup_tasks),
            };
            members.push(Member {
                id: found.member_id,
                instance_id: found.instance_id,
                client_id: found.client_id,
                host: found.client_host,
                tasks: Some(tasks),
                assigned,
                ..Member::default()
            });
        }
        let history = own_fields::get_tag(&group.unknown_tags);
        let membership = Membership { assignor: group.assignor_name.unwrap_or_default(), members, topology, history };
        let result = client::error::check(group.error_code, group.error_message.as_deref());
        all.insert(group.group_id, result.map(|()| membership));
    }
    all
}

/// Removes the partitions that do not exist from the members' assignments. A subtopology has as many tasks as its
/// largest source topic has partitions. So a task may have no partition in a smaller source topic.
pub async fn drop_absent_partitions(cluster: &mut Cluster, groups: &mut ByGroup<Membership>) -> Result<(), ToolError> {
    let names = groups.values().flatten().flat_map(Membership::assigned).map(|it| &it.topic).collect_set();
    if names.is_empty() {
        return Ok(());
    }
    let topics = names.into_iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request = MetadataRequest::default().with_topics(Some(topics.collect())).with_allow_auto_topic_creation(false);
    let existing = cluster.metadata(&request).await?.topics.iter().flat_map(leaders::partitions_of).collect_set();
    for member in groups.values_mut().flatten().flat_map(|group| &mut group.members) {
        member.assigned.retain(|partition| existing.contains(partition));
    }
    Ok(())
}

fn task_names(tasks: &[TaskIds]) -> Vec<String> {
    let ids = tasks.iter().flat_map(|it| it.partitions.iter().map(|index| (it.subtopology_id.as_str(), index.0)));
    ids.collect_set().into_iter().map(|(subtopology, index)| format!("{subtopology}_{index}")).collect()
}
