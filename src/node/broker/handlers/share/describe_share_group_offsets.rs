//! DescribeShareGroupOffsets v0 to v1: the start offsets of share groups, and from v1 on their lag (KIP-1226).

use std::time::Duration;

use coordinator_runtime::coordinator_result;
use groups::share::ShareGroupPartitions;
use model::acl::{AclOperation, ResourceType};
use model::{ApiError, ErrorCode, Offset, PartitionIndex, TopicId, TopicName};
use requests::list_response::{Element, ListResponse, TOO_LARGE};
use requests::{Authorization, FileSlice};
use share_state::Summary;
use sorting::Collect as _;
use wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as RequestGroup,
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as Group,
    DescribeShareGroupOffsetsResponsePartition as Partition, DescribeShareGroupOffsetsResponseTopic as Topic,
};
use wire::own_fields::{self, OmittedTopics, OwnField as _};
use wire::{Context, Handle, HandlerResponse};

use super::code_and_message;
use crate::metrics::end_offsets;
use crate::node::Node;
use crate::share::has_partition;

/// The total time that one request may wait for other brokers, across all of its groups.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the end offsets of the partitions that other brokers lead.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

impl Handle<DescribeShareGroupOffsetsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeShareGroupOffsetsRequest,
    ) -> HandlerResponse<DescribeShareGroupOffsetsResponse, FileSlice> {
        let rights = self.authorization(context);
        let deadline = host::clock::monotonic().plus(TIMEOUT);
        let mut list = ListResponse::new::<DescribeShareGroupOffsetsResponse>(context, request.groups.len());
        let Some(node) = self.me() else { return HandlerResponse::Close };
        HandlerResponse::from_future(async move {
            for group in request.groups {
                let mut response = Group { group_id: group.group_id.clone(), ..Default::default() };
                let reports_omissions = group.unknown_tags.contains_key(&OmittedTopics::TAG.cast_unsigned());
                let described = match list.is_full() {
                    true => Err(ApiError::new(ErrorCode::PolicyViolation, TOO_LARGE)),
                    false => host::task::timeout_at(deadline, node.describe_share_offsets(&rights, group))
                        .await
                        .unwrap_or_else(|_| Err(ApiError::code(ErrorCode::CoordinatorNotAvailable))),
                };
                match described {
                    Ok((topics, omitted)) => {
                        response.topics = topics;
                        if reports_omissions {
                            own_fields::insert_tag(&mut response.unknown_tags, &omitted);
                        }
                    }
                    Err(error) => {
                        response.error_code = error.code.code();
                        response.error_message = error.message;
                    }
                }
                list.push(&Element(response)).await;
            }
            list.finish()
        })
        .await
    }
}

impl Node {
    async fn describe_share_offsets(
        &self,
        rights: &Authorization,
        group: RequestGroup,
    ) -> Result<(Vec<Topic>, OmittedTopics), ApiError> {
        let id = group.group_id;
        if !crate::share::is_enabled(&self.metadata) {
            return Err(ApiError::code(ErrorCode::UnsupportedVersion));
        }
        if !rights.group(AclOperation::Describe, &id) {
            return Err(ApiError::code(ErrorCode::GroupAuthorizationFailed));
        }
        let mut omitted = OmittedTopics::default();
        let mut topics: Vec<Topic> = match group.topics {
            Some(requested) => {
                let topics =
                    requested.into_iter().map(|it| match rights.topic(AclOperation::Describe, &it.topic_name) {
                        true => absent(self.metadata.topic_id(&it.topic_name), it.topic_name, it.partitions),
                        false => {
                            let mut topic = absent(None, it.topic_name, it.partitions);
                            topic.partitions.iter_mut().for_each(|it| fail(it, ErrorCode::TopicAuthorizationFailed));
                            topic
                        }
                    });
                topics.collect()
            }
            None => {
                let known = coordinator_result(self.groups.send(&id, ShareGroupPartitions(id.clone()))).await;
                let known = known.map_err(|error| ApiError::new(error, error.message()))?.into_iter();
                let (visible, hidden): (Vec<_>, Vec<_>) =
                    known.partition(|it| rights.lists(AclOperation::Describe, ResourceType::Topic, &it.name));
                omitted.has_any = !hidden.is_empty();
                visible.into_iter().map(|it| absent(Some(it.id), it.name, it.partitions)).collect()
            }
        };
        // Kafka's persister throws an exception for an empty group id.
        if id.is_empty() && topics.iter().any(|topic| !topic.topic_id.is_zero()) {
            return Err(ApiError::new(ErrorCode::UnknownServerError, ErrorCode::UnknownServerError.message()));
        }
        // No state is stored under a blank group id, which FindCoordinator rejects.
        if !model::java_trim(&id).is_empty() {
            self.fill_share_offsets(&id, &mut topics).await;
        }
        Ok((topics, omitted))
    }

    /// Fills in each partition's start offset, which comes from its share coordinator, and its lag, which needs the end
    /// offset from its leader. As in Kafka, a partition whose state cannot be read is reported as having no state.
    async fn fill_share_offsets(&self, group: &str, topics: &mut [Topic]) {
        let each =
            || topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it.partition_index)));
        let existing = each().filter(|(topic, index)| has_partition(&self.metadata, topic.topic_id, *index));
        let existing = existing.map(|(topic, index)| (topic.topic_id, index)).collect_set();
        let summaries = self.share.persister.summarize(&group.into(), &Vec::from_iter(existing)).await;
        let summary = |topic: TopicId, index| summaries.get(&(topic, index))?.as_ref().ok();
        let has_lag =
            |(topic, index): &(&Topic, _)| summary(topic.topic_id, *index).and_then(Summary::lag_starts_at).is_some();
        let with_lag = each().filter(has_lag).map(|(topic, index)| (topic.topic_name.clone(), index)).collect_set();
        let ends = end_offsets(&self.replicas, &self.share.leaders, with_lag, LEADER_TIMEOUT).await;
        for topic in topics {
            for partition in &mut topic.partitions {
                let Some(summary) = summary(topic.topic_id, partition.partition_index) else { continue };
                (partition.start_offset, partition.leader_epoch) = (summary.start_offset, summary.leader_epoch);
                let Some(from) = summary.lag_starts_at() else { continue };
                match ends.get(&(topic.topic_name.clone(), partition.partition_index)) {
                    Some(end) => partition.lag = end.0.saturating_sub(from.0),
                    None => fail(partition, ErrorCode::LeaderNotAvailable),
                }
            }
        }
    }
}

/// Returns a topic whose partitions have no state.
fn absent(id: Option<TopicId>, topic_name: TopicName, partitions: impl IntoIterator<Item = PartitionIndex>) -> Topic {
    let partition = |partition_index| Partition { partition_index, start_offset: Offset(-1), ..Default::default() };
    let partitions = partitions.into_iter().map(partition).collect();
    Topic { topic_name, topic_id: id.unwrap_or_default(), partitions, ..Default::default() }
}

fn fail(partition: &mut Partition, error: ErrorCode) {
    (partition.error_code, partition.error_message) = code_and_message(ApiError::code(error));
}
