//! OffsetDelete v0: deletes committed offsets of topics to which the group is not subscribed (KIP-496).

use coordinator_runtime::coordinator_result;
use groups::{FetchTopic, TopicErrors};
use kafka_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use kafka_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex, TopicName};
use requests::FileSlice;
use requests::audit::Caller;
use requests::text::topic_name;
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::audit;
use crate::handlers::audit::offsets::{OldOffsets, log_deletion};
use crate::node::Node;

impl Handle<OffsetDeleteRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: OffsetDeleteRequest,
    ) -> HandlerResponse<OffsetDeleteResponse, FileSlice> {
        let rights = self.authorization(context);
        if !rights.group(AclOperation::Delete, &request.group_id) {
            let error = ErrorCode::GroupAuthorizationFailed.code();
            return OffsetDeleteResponse::default().with_error_code(error).into();
        }
        // Group the results by topic, so that the response lists each topic once. The map keeps insertion order.
        // Unknown and unauthorized partitions are inserted before the coordinator responds, so their topics come first.
        let mut results: indexmap::IndexMap<TopicName, Vec<(PartitionIndex, ErrorCode)>> = indexmap::IndexMap::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        {
            let published = self.published();
            for topic in &request.topics {
                let name = TopicName::from(topic.name.as_str());
                let is_authorized = rights.topic(AclOperation::Read, &name);
                let topic_image = published.image.topic(&name).filter(|_| is_authorized);
                let error = match is_authorized {
                    true => ErrorCode::UnknownTopicOrPartition,
                    false => ErrorCode::TopicAuthorizationFailed,
                };
                let indexes = topic.partitions.iter().map(|partition| PartitionIndex(partition.partition_index));
                let (existing, rejected): (Vec<_>, Vec<_>) = indexes.partition(|index| {
                    topic_image.is_some_and(|topic_image| topic_image.partitions.contains_key(index))
                });
                if !rejected.is_empty() {
                    let rejected = rejected.into_iter().map(|index| (index, error));
                    results.entry(name.clone()).or_default().extend(rejected);
                }
                if !existing.is_empty() {
                    topics.push((name, existing));
                }
            }
        }
        if request.group_id.is_empty() {
            return OffsetDeleteResponse::default().with_error_code(ErrorCode::InvalidGroupId.code()).into();
        }
        let group = request.group_id.to_string();
        let to_fetch = |(name, partitions)| FetchTopic { name, id: Default::default(), partitions };
        let old = OldOffsets::ask(self, &group, Some(topics.iter().cloned().map(to_fetch).collect()));
        let pending = self.groups.send(&group, groups::OffsetDelete { group: group.clone(), topics });
        if let Err(error) = &pending {
            return OffsetDeleteResponse::default().with_error_code(error.code()).into();
        }
        let caller = Caller::of(context);
        audit::to_the_end(async move {
            let mut old = old.get().await;
            let deleted = match coordinator_result(pending).await.flatten() {
                Ok(deleted) => deleted,
                Err(error) => {
                    log_deletion(&caller, error, &group, &old);
                    return OffsetDeleteResponse::default().with_error_code(error.code());
                }
            };
            for TopicErrors { name, partitions } in deleted {
                for (index, _) in partitions.iter().filter(|(_, error)| *error != ErrorCode::None) {
                    old.remove(&(name.clone(), *index));
                }
                results.entry(name).or_default().extend(partitions);
            }
            if !old.is_empty() {
                log_deletion(&caller, ErrorCode::None, &group, &old);
            }
            OffsetDeleteResponse::default().with_topics(results.into_iter().map(to_response).collect())
        })
    }
}

fn to_response((name, partitions): (TopicName, Vec<(PartitionIndex, ErrorCode)>)) -> OffsetDeleteResponseTopic {
    let partitions = partitions.into_iter().map(|(index, error)| {
        OffsetDeleteResponsePartition::default().with_partition_index(index.0).with_error_code(error.code())
    });
    OffsetDeleteResponseTopic::default().with_name(topic_name(&name)).with_partitions(partitions.collect())
}
