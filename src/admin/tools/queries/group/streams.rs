//! The tasks and topology of streams groups (`StreamsGroupCommand`).

use model::TopicName;
use serde::Serialize;
use sorting::Collect as _;
use wire::messages::streams_group_describe::{self as described, Assignment, TaskIds, TopicInfo};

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

impl Tasks {
    pub(super) fn new(process_id: String, assignment: &Assignment) -> Self {
        Self {
            process_id,
            active: task_names(&assignment.active_tasks),
            standby: task_names(&assignment.standby_tasks),
            warmup: task_names(&assignment.warmup_tasks),
        }
    }
}

fn task_names(tasks: &[TaskIds]) -> Vec<String> {
    let ids = tasks.iter().flat_map(|it| it.partitions.iter().map(|index| (it.subtopology_id.as_str(), index.0)));
    ids.collect_set().into_iter().map(|(subtopology, index)| format!("{subtopology}_{index}")).collect()
}
