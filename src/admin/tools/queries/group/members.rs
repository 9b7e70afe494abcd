//! The members of groups, as commands show them.

use std::collections::BTreeSet;

use client::admin::groups;
use model::TopicPartition;
use serde::Serialize;
use sorting::Collect as _;

use super::streams::Tasks;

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

impl From<groups::Member> for Member {
    fn from(groups::Member { id, instance_id, client_id, host, assigned, tasks }: groups::Member) -> Self {
        let partitions = assigned.iter().map(TopicPartition::to_string).collect_set();
        let tasks = tasks.map(|(process_id, assignment)| Tasks::new(process_id, &assignment));
        Self { id, instance_id, client_id, host, partitions, tasks, assigned }
    }
}
