//! DescribeLogDirs v1 to v5: the log directories, their capacity, and the size and lag of their replicas (KIP-113,
//! KIP-827, KIP-1066).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, Offset, TopicName, TopicPartition};
use replicas::ReplicaManager;
use requests::FileSlice;
use requests::text::{text, topic_name};
use wire::own_fields::{self, DirectoryShortages, RemoteLog, ReplicaQuery, TaggedFields};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeLogDirsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeLogDirsRequest,
    ) -> HandlerResponse<DescribeLogDirsResponse, FileSlice> {
        let rights = self.authorization(context);
        let query = own_fields::get::<ReplicaQuery>(&request.unknown_tagged_fields);
        let is_only_query = query.is_some() && request.topics.as_ref().is_some_and(Vec::is_empty);
        let is_from_broker = is_only_query && self.security.may_replicate(context);
        if !is_from_broker && !rights.cluster(AclOperation::Describe) {
            let error = ErrorCode::ClusterAuthorizationFailed.code();
            return DescribeLogDirsResponse::default().with_error_code(error).into();
        }
        let query = query.map(|it| if is_from_broker { it } else { ReplicaQuery { producers_below: Offset(0), ..it } });
        let fields = query.map(|query| own_fields::with(&self.replicas.healing.reports(&query)));
        let mut body = DescribeLogDirsResponse::default().with_unknown_tagged_fields(fields.unwrap_or_default());
        if is_only_query {
            return body.into();
        }
        requests::troubles::answer(&request.unknown_tagged_fields, &mut body.unknown_tagged_fields);
        if own_fields::is_requested::<own_fields::NodeTroubles>(&request.unknown_tagged_fields) {
            own_fields::insert(&mut body.unknown_tagged_fields, &self.replicas.healing.dropped_records());
        }
        let mut requested: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
        for topic in request.topics.iter().flatten() {
            requested.entry(topic.topic.as_str()).or_default().extend(&topic.partitions);
        }
        let wants_remote = own_fields::is_requested::<RemoteLog>(&request.unknown_tagged_fields);
        let mut results = Vec::new();
        for dir in self.replicas.logs.describe(request.topics.is_some().then_some(&requested)) {
            let described = DescribeLogDirsResult::default()
                .with_log_dir(text(dir.path.to_string_lossy()))
                .with_is_cordoned(dir.is_cordoned);
            if dir.is_offline {
                results.push(described.with_error_code(ErrorCode::KafkaStorageError.code()));
                continue;
            }
            let mut topics: BTreeMap<TopicName, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
            for log in &dir.logs {
                let mut fields = TaggedFields::new();
                if wants_remote
                    && !log.is_future
                    && let Some(remote) = remote_log(&self.replicas, &log.id)
                {
                    own_fields::insert(&mut fields, &remote);
                }
                topics.entry(log.id.topic.clone()).or_default().push(
                    DescribeLogDirsPartition::default()
                        .with_partition_index(log.id.partition.0)
                        .with_partition_size(log.size as i64)
                        .with_offset_lag(log.offset_lag)
                        .with_is_future_key(log.is_future)
                        .with_unknown_tagged_fields(fields),
                );
            }
            let topics = topics.into_iter().map(|(name, partitions)| {
                DescribeLogDirsTopic::default().with_name(topic_name(&name)).with_partitions(partitions)
            });
            let mut described = described.with_topics(topics.collect());
            if own_fields::is_requested::<DirectoryShortages>(&request.unknown_tagged_fields) {
                described.unknown_tagged_fields = shortage_in(&self.replicas, &dir.path);
            }
            results.push(described.with_total_bytes(dir.total_bytes).with_usable_bytes(dir.usable_bytes));
        }
        body.with_results(results).into()
    }
}

/// Returns `None` unless the partition is tiered and this broker leads it.
fn remote_log(replicas: &ReplicaManager, id: &TopicPartition) -> Option<RemoteLog> {
    let partition = replicas.partitions.led_by_name(id.topic.as_str(), id.partition).ok()?;
    let status = replicas.remote.status(&partition)?;
    let mut remote = RemoteLog {
        size_bytes: if status.is_ready { status.size_bytes as i64 } else { -1 },
        local_start_offset: partition.log().local_start_offset().0,
        copy_lag_segments: status.copy_lag_segments as i64,
        copy_lag_bytes: status.copy_lag_bytes as i64,
        ..RemoteLog::default()
    };
    if let Some((failure, since)) = status.failure {
        remote.failure = failure;
        remote.failing_ms = since.elapsed_ms() as i64;
    }
    Some(remote)
}

fn shortage_in(replicas: &ReplicaManager, path: &std::path::Path) -> TaggedFields {
    let id = replicas.logs.dirs().find(|dir| dir.path() == path).map(|dir| dir.id());
    let mut shortages = replicas.logs.shortages();
    shortages.0.retain(|other, _| Some(*other) == id);
    DirectoryShortages::of(shortages).map(|low_on_space| own_fields::with(&low_on_space)).unwrap_or_default()
}
