//! StreamsGroupDescribe v0 to v1: streams groups with their topologies, their members and the members' tasks
//! (KIP-1071).

use coordinator_runtime::coordinator_result;
use groups::streams::tasks::{Role, Task, TaskOffsets, by_subtopology};
use groups::streams::{
    self, DescribedStreamsGroup, DescribedStreamsMember, InternalTopic, STICKY, StreamsGroupDescribe,
};
use model::acl::{AclOperation, ResourceType};
use model::{ApiError, ErrorCode, Offset};
use requests::list_response::{Element, ListResponse, TOO_LARGE};
use requests::{Authorization, FileSlice};
use wire::messages::streams_group_describe::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
    Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use wire::own_fields::{GroupHistory, OwnField, TaggedFields};
use wire::{Context, Handle, HandlerResponse};

use super::streams_group_heartbeat::bounded;
use crate::groups::has_streams_groups;
use crate::node::Node;

/// Error message sent with TOPIC_AUTHORIZATION_FAILED.
const HIDDEN_TOPICS: &str = "The described group uses topics that the client is not authorized to describe.";
/// The status of a topology description that is requested, but not stored (KIP-1331).
const NOT_STORED: i8 = 1;

impl Handle<StreamsGroupDescribeRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: StreamsGroupDescribeRequest,
    ) -> HandlerResponse<StreamsGroupDescribeResponse, FileSlice> {
        let rights = self.authorization(context);
        let wants_history = request.unknown_tags.contains_key(&GroupHistory::TAG.cast_unsigned());
        let mut list = ListResponse::new::<StreamsGroupDescribeResponse>(context, request.group_ids.len());
        let Some(node) = self.me() else { return HandlerResponse::Close };
        HandlerResponse::from_future(async move {
            for group_id in request.group_ids {
                let mut described = match describe(&node, &rights, &group_id, list.is_full()).await {
                    Ok(group) => to_response(group),
                    Err(error) => DescribedGroup {
                        error_code: error.code.code(),
                        error_message: error.message.as_deref().map(bounded),
                        ..Default::default()
                    },
                };
                if described.error_code == 0 {
                    if request.include_authorized_operations {
                        described.authorized_operations = rights.operations(ResourceType::Group, &group_id);
                    }
                    if request.include_topology_description {
                        described.topology_description_status = NOT_STORED;
                    }
                    if wants_history {
                        let mut fields = TaggedFields::new();
                        node.groups.add_history(&group_id, &rights, &mut fields).await;
                        described.unknown_tags.extend(fields.into_iter().map(|(tag, it)| (tag.cast_unsigned(), it)));
                    }
                }
                list.push(&Element(DescribedGroup { group_id, ..described })).await;
            }
            list.finish()
        })
        .await
    }
}

/// Describes one group. `is_full` is true if the response has no room for another description.
async fn describe(
    node: &Node,
    rights: &Authorization,
    id: &str,
    is_full: bool,
) -> Result<DescribedStreamsGroup, ApiError> {
    if !has_streams_groups(&node.metadata) {
        return Err(ApiError::code(ErrorCode::UnsupportedVersion));
    } else if !rights.group(AclOperation::Describe, id) {
        return Err(ApiError::code(ErrorCode::GroupAuthorizationFailed));
    } else if id.is_empty() {
        return Err(ApiError::code(ErrorCode::InvalidGroupId));
    } else if is_full {
        return Err(ApiError::new(ErrorCode::PolicyViolation, TOO_LARGE));
    }
    let group = coordinator_result(node.groups.send(id, StreamsGroupDescribe(id.to_owned())))
        .await
        .map_err(ApiError::code)??;
    let is_visible =
        |topology: &streams::Topology| topology.topics().all(|topic| rights.topic(AclOperation::Describe, topic));
    if rights.is_restricted() && !group.topology.iter().all(is_visible) {
        return Err(ApiError::new(ErrorCode::TopicAuthorizationFailed, HIDDEN_TOPICS));
    }
    Ok(group)
}

fn to_response(group: DescribedStreamsGroup) -> DescribedGroup {
    DescribedGroup {
        group_state: group.state.to_owned(),
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        topology: group.topology.map(topology),
        members: group.members.iter().map(member).collect(),
        assignor_name: Some(STICKY.to_owned()),
        ..Default::default()
    }
}

fn topology(topology: streams::Topology) -> Topology {
    let topic = |InternalTopic { name, partitions, replication_factor, configs }| TopicInfo {
        name,
        partitions,
        replication_factor,
        topic_configs: pairs(configs),
        ..Default::default()
    };
    let subtopologies = topology.subtopologies.into_iter().map(|it| Subtopology {
        subtopology_id: it.id.to_string(),
        source_topics: it.sources,
        repartition_sink_topics: it.repartition_sinks,
        state_changelog_topics: it.changelogs.into_iter().map(topic).collect(),
        repartition_source_topics: it.repartition_sources.into_iter().map(topic).collect(),
        ..Default::default()
    });
    Topology { epoch: topology.epoch, subtopologies: Some(subtopologies.collect()), ..Default::default() }
}

fn pairs(pairs: impl IntoIterator<Item = (String, String)>) -> Vec<KeyValue> {
    pairs.into_iter().map(|(key, value)| KeyValue { key, value, ..Default::default() }).collect()
}

fn member(DescribedStreamsMember { member, target, reported }: &DescribedStreamsMember) -> Member {
    let metadata = member.metadata.clone();
    Member {
        member_id: member.id.to_string(),
        member_epoch: member.epoch,
        instance_id: metadata.instance.as_deref().map(str::to_owned),
        rack_id: metadata.rack,
        client_id: metadata.client_id,
        client_host: metadata.client_host,
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process,
        user_endpoint: metadata.endpoint.map(|it| Endpoint { host: it.host, port: it.port, ..Default::default() }),
        client_tags: pairs(metadata.tags),
        task_offsets: offsets(&reported.offsets),
        task_end_offsets: offsets(&reported.end_offsets),
        assignment: assignment(member.assigned.keys()),
        target_assignment: assignment(target.iter()),
        ..Default::default()
    }
}

fn offsets(offsets: &TaskOffsets) -> Vec<TaskOffset> {
    let offsets = offsets.iter().map(|(task, offset)| TaskOffset {
        subtopology_id: task.subtopology.to_string(),
        partition: task.partition,
        offset: Offset(*offset),
        ..Default::default()
    });
    offsets.collect()
}

fn assignment<'a>(tasks: impl Iterator<Item = &'a Task> + Clone) -> Assignment {
    let [active_tasks, standby_tasks, warmup_tasks] = Role::ALL.map(|role| {
        let lists = by_subtopology(tasks.clone(), &[role]).into_iter();
        lists
            .map(|(id, partitions)| TaskIds { subtopology_id: id.to_string(), partitions, ..Default::default() })
            .collect()
    });
    Assignment { active_tasks, standby_tasks, warmup_tasks, ..Default::default() }
}
