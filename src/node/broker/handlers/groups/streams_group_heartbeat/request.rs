//! Converts a StreamsGroupHeartbeat request for the coordinator.

use groups::streams::tasks::{Role, TaskId, TaskOffsets, Tasks, tasks_of};
use groups::streams::{
    CopartitionGroup, Endpoint, InternalTopic, MAX_ID_BYTES, StreamsGroupHeartbeat, Subtopology, Topology,
};
use model::{ApiError, ErrorCode};
use sorting::Collect as _;
use wire::Context;
use wire::messages::streams_group_heartbeat::{self as sent, StreamsGroupHeartbeatRequest, TaskIds, TaskOffset};

/// The most tasks that a heartbeat may report. No group has more.
const MAX_TASKS: usize = groups::streams::MAX_INPUT_PARTITIONS as usize * Role::ALL.len();

/// Converts and validates a request whose topology is converted already.
///
/// # Errors
/// INVALID_REQUEST, STREAMS_INVALID_TOPOLOGY.
pub(super) fn heartbeat(
    context: &Context,
    request: StreamsGroupHeartbeatRequest,
    topology: Option<Topology>,
) -> Result<StreamsGroupHeartbeat, ApiError> {
    let heartbeat = StreamsGroupHeartbeat {
        group: request.group_id,
        member: request.member_id,
        member_epoch: request.member_epoch,
        endpoint_epoch: request.endpoint_information_epoch,
        instance: request.instance_id,
        rack: request.rack_id,
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1),
        topology,
        process: request.process_id,
        endpoint: request.user_endpoint.map(|it| Endpoint { host: it.host, port: it.port }),
        tags: request.client_tags.map(|tags| tags.into_iter().map(|tag| (tag.key, tag.value)).collect_map()),
        shutdown_application: request.shutdown_application,
        client_id: context.client_id().to_owned(),
        client_host: format!("/{}", context.session().host()),
        knows_missing_tags: context.knows_missing_client_tags(),
        ..StreamsGroupHeartbeat::default()
    };
    // Apache Kafka reports these faults first.
    heartbeat.check_names()?;
    let heartbeat = StreamsGroupHeartbeat {
        owned: owned([request.active_tasks, request.standby_tasks, request.warmup_tasks])?,
        offsets: request.task_offsets.map(offsets).transpose()?,
        end_offsets: request.task_end_offsets.map(offsets).transpose()?,
        ..heartbeat
    };
    heartbeat.check().map(|()| heartbeat)
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

/// Rejects subtopology ids that are longer than any valid topology allows. Tasks are sorted by these ids, which would
/// take too long if they were huge.
fn check_ids<'a>(mut ids: impl Iterator<Item = &'a String>) -> Result<(), ApiError> {
    if ids.any(|id| id.len() > MAX_ID_BYTES) {
        return Err(invalid(format!("A subtopology id is longer than {MAX_ID_BYTES} bytes.")));
    }
    Ok(())
}

fn owned(lists: [Option<Vec<TaskIds>>; 3]) -> Result<Option<Tasks>, ApiError> {
    if lists.iter().all(Option::is_none) {
        return Ok(None);
    }
    if lists.iter().flatten().flatten().map(|ids| ids.partitions.len()).sum::<usize>() > MAX_TASKS {
        return Err(invalid(format!("The heartbeat reports more than {MAX_TASKS} tasks.")));
    }
    check_ids(lists.iter().flatten().flatten().map(|ids| &ids.subtopology_id))?;
    let mut tasks = Tasks::new();
    for (role, list) in Role::ALL.into_iter().zip(lists) {
        let list = list.ok_or_else(|| invalid("If one task-type is non-null, all must be non-null."))?;
        tasks.extend(list.iter().flat_map(|ids| tasks_of(role, &ids.subtopology_id, &ids.partitions)));
    }
    Ok(Some(tasks))
}

fn offsets(list: Vec<TaskOffset>) -> Result<TaskOffsets, ApiError> {
    check_ids(list.iter().map(|offset| &offset.subtopology_id))?;
    let mut offsets = TaskOffsets::new();
    for TaskOffset { subtopology_id: id, partition, offset, .. } in list {
        if offsets.insert(TaskId { subtopology: id.as_str().into(), partition }, offset.0).is_some() {
            let (id, partition) = (model::cut(&id, 300), partition.0);
            return Err(invalid(format!(
                "Task offsets contain a duplicate entry for subtopology {id} and partition {partition}."
            )));
        }
    }
    Ok(offsets)
}

pub(super) fn topology(topology: sent::Topology) -> Topology {
    Topology { epoch: topology.epoch, subtopologies: topology.subtopologies.into_iter().map(subtopology).collect() }
}

fn subtopology(sent: sent::Subtopology) -> Subtopology {
    let groups = sent.copartition_groups.into_iter().map(|group| CopartitionGroup {
        sources: group.source_topics,
        source_patterns: group.source_topic_regex,
        repartition_sources: group.repartition_source_topics,
    });
    Subtopology {
        id: sent.subtopology_id.into(),
        sources: sent.source_topics,
        source_patterns: sent.source_topic_regex,
        changelogs: sent.state_changelog_topics.into_iter().map(internal_topic).collect(),
        repartition_sinks: sent.repartition_sink_topics,
        repartition_sources: sent.repartition_source_topics.into_iter().map(internal_topic).collect(),
        copartition_groups: groups.collect(),
    }
}

fn internal_topic(topic: sent::TopicInfo) -> InternalTopic {
    let configs = topic.topic_configs.into_iter().map(|config| (config.key, config.value)).collect();
    InternalTopic {
        name: topic.name,
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs,
    }
}

#[cfg(test)]
mod tests {
    use model::PartitionIndex;

    use super::*;

    #[test]
    fn oversized_task_lists_are_refused_before_they_are_sorted() {
        let tasks = |id_bytes: usize, count: usize| {
            let partitions = vec![PartitionIndex(0); count];
            let ids = TaskIds { subtopology_id: "x".repeat(id_bytes), partitions, ..Default::default() };
            owned([Some(vec![ids]), Some(vec![]), Some(vec![])])
        };
        assert!(tasks(MAX_ID_BYTES, 1).is_ok());
        assert!(tasks(MAX_ID_BYTES + 1, 1).is_err());
        assert!(tasks(1, MAX_TASKS + 1).is_err());
        let offset = TaskOffset { subtopology_id: "x".repeat(MAX_ID_BYTES + 1), ..Default::default() };
        assert!(offsets(vec![offset]).is_err());
    }
}
