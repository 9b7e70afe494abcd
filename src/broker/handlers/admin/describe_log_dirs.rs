//! DescribeLogDirs v1 to v5: the log directories, their capacity, and the size and lag of their replicas (KIP-113,
//! KIP-827, KIP-1066).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::DescribeLogDirsResponse;
use kafka_protocol::messages::describe_log_dirs_response::{DescribeLogDirsPartition, DescribeLogDirsTopic};
use model::acl::AclOperation;
use model::{ErrorCode, TopicName};
use requests::FileSlice;
use requests::text::{text, topic_name};
use wire::log_dirs::{DescribeLogDirs, Dir, Response};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeLogDirs> for Node {
    async fn handle(&self, context: &Context, request: DescribeLogDirs) -> HandlerResponse<Response, FileSlice> {
        if !self.authorization(context).cluster(AclOperation::Describe) {
            let error = ErrorCode::ClusterAuthorizationFailed.code();
            let body = DescribeLogDirsResponse::default().with_error_code(error);
            return Response { body, cordoned: Vec::new() }.into();
        }
        let mut requested: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
        for topic in request.0.topics.iter().flatten() {
            requested.entry(topic.topic.as_str()).or_default().extend(&topic.partitions);
        }
        let mut results = Vec::new();
        let mut cordoned = Vec::new();
        for dir in self.replicas.logs.describe() {
            cordoned.push(dir.is_cordoned);
            let described = Dir::default().with_log_dir(text(dir.path.to_string_lossy()));
            if dir.is_offline {
                results.push(described.with_error_code(ErrorCode::KafkaStorageError.code()));
                continue;
            }
            let mut topics: BTreeMap<TopicName, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
            for log in &dir.logs {
                let requested_partitions = requested.get(log.id.topic.as_str());
                let is_requested = requested_partitions.is_some_and(|it| it.contains(&log.id.partition.0));
                if request.0.topics.is_some() && !is_requested {
                    continue;
                }
                topics.entry(log.id.topic.clone()).or_default().push(
                    DescribeLogDirsPartition::default()
                        .with_partition_index(log.id.partition.0)
                        .with_partition_size(log.size as i64)
                        .with_offset_lag(log.offset_lag)
                        .with_is_future_key(log.is_future),
                );
            }
            let topics = topics.into_iter().map(|(name, partitions)| {
                DescribeLogDirsTopic::default().with_name(topic_name(&name)).with_partitions(partitions)
            });
            let described = described.with_topics(topics.collect());
            results.push(described.with_total_bytes(dir.total_bytes).with_usable_bytes(dir.usable_bytes));
        }
        Response { body: DescribeLogDirsResponse::default().with_results(results), cordoned }.into()
    }
}
