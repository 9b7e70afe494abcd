//! OffsetFetch v1 to v10: the committed offsets of groups, for some partitions or for all (KIP-709, KIP-447).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use groups::{FetchTopic, FetchedOffset, FetchedTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{GroupId, OffsetFetchRequest, OffsetFetchResponse};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex, TopicId};
use requests::Authorization;
use requests::FileSlice;
use requests::admission::LONG_REQUEST_ENTRIES;
use requests::list_response::ListResponse;
use requests::text::{owned_or_none, text, topic_name};
use wire::own_fields::{self, OmittedTopics};
use wire::{Context, Handle, HandlerResponse};

use crate::groups::PendingGroupReply;
use crate::node::Node;

impl Handle<OffsetFetchRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: OffsetFetchRequest,
    ) -> HandlerResponse<OffsetFetchResponse, FileSlice> {
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let (by_id, is_batched) = (context.topics_by_id(), context.fetches_many_groups());
        let supports_group_error = context.knows_error_of_group();
        let stable = request.require_stable;
        let rights = self.authorization(context);
        if !is_batched {
            let fetch = self.fetch_offsets(single_group(request), &rights, by_id, stable);
            return HandlerResponse::from_future(async move {
                to_single_group_response(fetch.finish(&node, &rights, by_id).await, supports_group_error).into()
            })
            .await;
        }
        let mut list = ListResponse::new::<OffsetFetchResponse>(context, request.groups.len());
        HandlerResponse::from_future(async move {
            for group in request.groups {
                let response = if list.is_full() {
                    let code = ErrorCode::PolicyViolation.code();
                    OffsetFetchResponseGroup::default().with_group_id(group.group_id).with_error_code(code)
                } else {
                    node.fetch_offsets(group, &rights, by_id, stable).finish(&node, &rights, by_id).await.response
                };
                list.push(&response).await;
            }
            list.finish()
        })
        .await
    }

    /// Only a request for all offsets of a group may have a long response. Tools send such requests, whereas consumers
    /// name their partitions.
    fn has_long_response(&self, context: &Context, request: &OffsetFetchRequest) -> bool {
        if context.fetches_many_groups() {
            request.groups.iter().any(|group| group.topics.is_none())
        } else {
            request.topics.is_none()
        }
    }
}

/// Converts a single-group request (v1 to v7) into an entry of the batched format.
fn single_group(request: OffsetFetchRequest) -> OffsetFetchRequestGroup {
    let topics = request.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| {
            OffsetFetchRequestTopics::default().with_name(topic.name).with_partition_indexes(topic.partition_indexes)
        });
        topics.collect()
    });
    OffsetFetchRequestGroup::default().with_group_id(request.group_id).with_topics(topics)
}

/// The request for one group, sent to its coordinator.
struct GroupFetch {
    group: GroupId,
    /// The requested topics, or `None` for all topics. Kept because v1 reports a group-level error on each partition.
    requested: Option<Vec<OffsetFetchRequestTopics>>,
    /// Error responses for topics that have an unknown id or that the client may not describe.
    unknown: Vec<OffsetFetchResponseTopics>,
    pending: PendingGroupReply<groups::OffsetFetch>,
    /// True if the request comes from a mirror. The response then has a tagged field on each offset that was committed
    /// by a mirror rather than by a consumer.
    tags_copies: bool,
    /// True if the client asks for [`OmittedTopics`].
    reports_omissions: bool,
}

/// The response for one group.
struct GroupOffsets {
    response: OffsetFetchResponseGroup,
    requested: Option<Vec<OffsetFetchRequestTopics>>,
}

impl Node {
    fn fetch_offsets(
        &self,
        group: OffsetFetchRequestGroup,
        rights: &Authorization,
        by_id: bool,
        require_stable: bool,
    ) -> GroupFetch {
        let tags_copies = group.unknown_tagged_fields.contains_key(&mirroring::TAG);
        let reports_omissions = own_fields::is_requested::<OmittedTopics>(&group.unknown_tagged_fields);
        if !rights.group(AclOperation::Describe, &group.group_id) {
            let pending = Err(ErrorCode::GroupAuthorizationFailed);
            return GroupFetch {
                group: group.group_id,
                requested: group.topics,
                unknown: Vec::new(),
                pending,
                tags_copies,
                reports_omissions,
            };
        }
        let published = self.published();
        let mut unknown = Vec::new();
        // A partition that is requested twice appears twice in the response, as in Apache Kafka. But if the request
        // lists many partitions, drop the duplicates to limit the response size. With its offset metadata, a partition
        // may take a thousand times more space in the response than in the request.
        let partition_count = group.topics.iter().flatten().map(|topic| topic.partition_indexes.len()).sum::<usize>();
        let mut seen = BTreeSet::new();
        let mut should_keep = |partition| partition_count <= LONG_REQUEST_ENTRIES || seen.insert(partition);
        let topics = group.topics.as_ref().map(|topics| {
            let mut known = Vec::with_capacity(topics.len());
            for topic in topics {
                let id = TopicId::from(topic.topic_id);
                let name = match by_id {
                    true => published.image.topic_by_id(id).map(|topic| topic.name.clone()),
                    false => Some(topic.name.as_str().into()),
                };
                let indexes = topic.partition_indexes.iter().copied();
                let indexes: Vec<_> = indexes.filter(|index| should_keep((&topic.name, id, *index))).collect();
                let indexes = indexes.into_iter().map(PartitionIndex);
                match name {
                    Some(name) if !rights.topic(AclOperation::Describe, &name) => {
                        let error = ErrorCode::TopicAuthorizationFailed;
                        let partitions = indexes.map(|index| FetchedOffset::none(index, error)).collect();
                        unknown.push(to_topic_response(FetchedTopic { name, id, partitions }, by_id, false));
                    }
                    Some(name) => known.push(FetchTopic { name, id, partitions: indexes.collect() }),
                    None => {
                        let missing_offset = |index| FetchedOffset::none(index, ErrorCode::UnknownTopicId);
                        let partitions = indexes.map(missing_offset).collect();
                        unknown.push(to_topic_response(FetchedTopic { name: "".into(), id, partitions }, by_id, false));
                    }
                }
            }
            known
        });
        let request = groups::OffsetFetch {
            group: group.group_id.to_string(),
            member: owned_or_none(group.member_id),
            member_epoch: group.member_epoch,
            topics,
            require_stable,
        };
        let pending = self.groups.send(&group.group_id, request);
        GroupFetch { group: group.group_id, requested: group.topics, unknown, pending, tags_copies, reports_omissions }
    }
}

impl GroupFetch {
    async fn finish(self, node: &Node, rights: &Authorization, by_id: bool) -> GroupOffsets {
        let Self { group, requested, unknown, pending, tags_copies, reports_omissions } = self;
        let fetched = match coordinator_result(pending).await {
            Ok(fetched) => fetched,
            // The fetch waited for an offset commit that was not replicated in time. Report this as NOT_COORDINATOR.
            // Java consumers before 3.9 fail on COORDINATOR_NOT_AVAILABLE, but rediscover the coordinator and retry on
            // NOT_COORDINATOR (`handleOffsetFetchException`).
            Err(ErrorCode::CoordinatorNotAvailable) => Err(ErrorCode::NotCoordinator),
            Err(error) => Err(error),
        };
        let response = OffsetFetchResponseGroup::default().with_group_id(group);
        let response = match fetched {
            Err(error) => response.with_error_code(error.code()),
            Ok(topics) => {
                let published = node.published();
                let mut omitted = OmittedTopics::default();
                let topics = topics.into_iter().filter_map(|mut topic| {
                    // If all topics were requested, leave out those that the client may not describe.
                    if requested.is_none() && !rights.topic(AclOperation::Describe, &topic.name) {
                        omitted.has_any = true;
                        return None;
                    }
                    if by_id && topic.id.is_zero() {
                        // The coordinator returned no topic id, so look it up by name. Skip a deleted topic.
                        topic.id = published.image.topic(&topic.name)?.id;
                    }
                    Some(to_topic_response(topic, by_id, tags_copies))
                });
                let mut response = response.with_topics(topics.chain(unknown).collect());
                if reports_omissions {
                    own_fields::insert(&mut response.unknown_tagged_fields, &omitted);
                }
                response
            }
        };
        GroupOffsets { response, requested }
    }
}

fn to_topic_response(topic: FetchedTopic, by_id: bool, tags_copies: bool) -> OffsetFetchResponseTopics {
    let partitions = topic.partitions.into_iter().map(|partition| {
        let mut entry = OffsetFetchResponsePartitions::default();
        if tags_copies && partition.is_copy {
            entry.unknown_tagged_fields.insert(mirroring::TAG, Default::default());
        }
        entry
            .with_partition_index(partition.index.0)
            .with_committed_offset(partition.offset.0)
            .with_committed_leader_epoch(partition.leader_epoch.0)
            .with_metadata(Some(text(partition.metadata)))
            .with_error_code(partition.error.code())
    });
    let response = OffsetFetchResponseTopics::default().with_partitions(partitions.collect());
    match by_id {
        true => response.with_topic_id(topic.id.0),
        false => response.with_name(topic_name(&topic.name)),
    }
}

/// Builds the response for a single group. OffsetFetch v1 has no group-level error, so a v1 response has the error on
/// each partition.
fn to_single_group_response(group: GroupOffsets, supports_group_error: bool) -> OffsetFetchResponse {
    let GroupOffsets { response, requested } = group;
    let error = response.error_code;
    if error != 0 && !supports_group_error {
        let topics = requested.unwrap_or_default().into_iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|index| {
                OffsetFetchResponsePartition::default()
                    .with_partition_index(*index)
                    .with_committed_offset(-1)
                    .with_metadata(Some(text("")))
                    .with_error_code(error)
            });
            OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
        });
        return OffsetFetchResponse::default().with_topics(topics.collect());
    }
    let topics = response.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_committed_offset(partition.committed_offset)
                .with_committed_leader_epoch(partition.committed_leader_epoch)
                .with_metadata(partition.metadata)
                .with_error_code(partition.error_code)
        });
        OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    OffsetFetchResponse::default().with_topics(topics.collect()).with_error_code(error)
}
