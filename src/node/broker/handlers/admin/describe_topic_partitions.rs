//! DescribeTopicPartitions v0: describes topics page by page, with eligible leader replicas (KIP-966).

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use kafka_protocol::messages::{BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use metadata::{Image, Partition};
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, TopicId, TopicName};
use requests::FileSlice;
use requests::text::{ids, topic_name};
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse};

use super::metadata::{is_online, is_reachable};
use crate::node::Node;

impl Handle<DescribeTopicPartitionsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeTopicPartitionsRequest,
    ) -> HandlerResponse<DescribeTopicPartitionsResponse, FileSlice> {
        let published = self.published();
        let image = &published.image;
        let all_topics = request.topics.is_empty();
        let mut names: BTreeSet<TopicName> = if all_topics {
            image.topics().map(|topic| topic.name.clone()).collect_set()
        } else {
            request.topics.iter().map(|topic| TopicName::from(topic.name.to_string())).collect_set()
        };
        if let Some(cursor) = &request.cursor {
            let start = TopicName::from(cursor.topic_name.to_string());
            // Reject a cursor that has a negative partition index or names a topic that was not requested.
            if cursor.partition_index < 0 || !(all_topics || names.contains(&start)) {
                return reject(&request, ErrorCode::InvalidRequest).into();
            }
            names = names.split_off(&start);
        }
        let (rights, mut denied) = (self.authorization(context), Vec::new());
        names.retain(|name| {
            let is_authorized = rights.topic(AclOperation::Describe, name);
            if !is_authorized && !all_topics {
                // Return the same error whether or not the topic exists, so that its existence is not disclosed.
                let error_entry = error_topic(name, ErrorCode::TopicAuthorizationFailed);
                denied.push(error_entry.with_is_internal(false));
            }
            is_authorized
        });
        let operations = |name: &TopicName| rights.operations(ResourceType::Topic, name);
        let limit = self.config().server.max_request_partition_size_limit.min(request.response_partition_limit).max(1);
        let mut remaining = limit;
        let mut response = DescribeTopicPartitionsResponse::default();
        for name in names {
            let cursor =
                |partition| Cursor::default().with_topic_name(topic_name(&name)).with_partition_index(partition);
            if remaining == 0 {
                response.next_cursor = Some(cursor(0));
                break;
            }
            let Some(topic) = image.topic(&name) else {
                if !all_topics {
                    let error_entry = error_topic(&name, error_for(&name));
                    response.topics.push(error_entry.with_topic_authorized_operations(operations(&name)));
                }
                continue;
            };
            let mut described_topic = DescribeTopicPartitionsResponseTopic::default()
                .with_name(Some(topic_name(&name)))
                .with_topic_id(topic.id.0)
                .with_is_internal(name.is_internal())
                .with_topic_authorized_operations(operations(&name));
            let start = request.cursor.as_ref().filter(|start| start.topic_name.as_str() == name.as_str());
            let first_partition = start.map_or(0, |start| start.partition_index);
            for (index, partition) in topic.partitions.iter().skip_while(|(index, _)| index.0 < first_partition) {
                if remaining == 0 {
                    response.next_cursor = Some(cursor(index.0));
                    break;
                }
                remaining -= 1;
                described_topic.partitions.push(describe(image, partition, context).with_partition_index(index.0));
            }
            response.topics.push(described_topic);
            if response.next_cursor.is_some() {
                break;
            }
        }
        response.topics.extend(denied);
        response.into()
    }
}

fn describe(image: &Image, partition: &Partition, context: &Context) -> DescribeTopicPartitionsResponsePartition {
    let offline = partition.replicas.iter().filter(|replica| !is_online(image, partition, **replica, context));
    let is_leader_reachable = is_reachable(image, partition.leader, context);
    // A partition without a leader gets no error code here, unlike in a Metadata response (`KRaftMetadataCache`).
    DescribeTopicPartitionsResponsePartition::default()
        .with_leader_id(BrokerId(if is_leader_reachable { partition.leader.0 } else { -1 }))
        .with_leader_epoch(partition.leader_epoch.0)
        .with_replica_nodes(ids(&partition.replicas))
        .with_isr_nodes(ids(&partition.isr))
        .with_eligible_leader_replicas(Some(ids(&partition.elr)))
        .with_last_known_elr(Some(ids(&partition.last_known_elr)))
        .with_offline_replicas(offline.map(|id| BrokerId(id.0)).collect())
}

fn error_for(name: &TopicName) -> ErrorCode {
    match TopicName::check(name) {
        Ok(()) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    }
}

fn error_topic(name: &TopicName, error: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_error_code(error.code())
        .with_name(Some(topic_name(name)))
        .with_topic_id(TopicId::ZERO.0)
        .with_is_internal(name.is_internal())
}

fn reject(request: &DescribeTopicPartitionsRequest, error: ErrorCode) -> DescribeTopicPartitionsResponse {
    let topics = request.topics.iter().map(|topic| {
        DescribeTopicPartitionsResponseTopic::default()
            .with_error_code(error.code())
            .with_name(Some(topic.name.clone()))
    });
    DescribeTopicPartitionsResponse::default().with_topics(topics.collect())
}
