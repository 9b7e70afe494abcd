//! AlterReplicaLogDirs v1 and v2: moves replicas to other log directories of this broker (KIP-113).

use indexmap::IndexMap;
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use requests::FileSlice;
use wire::own_fields::{self, ReplicaOrders, TaggedFields};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<AlterReplicaLogDirsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: AlterReplicaLogDirsRequest,
    ) -> HandlerResponse<AlterReplicaLogDirsResponse, FileSlice> {
        // Group the partitions by topic. If a partition is listed more than once, its last directory wins.
        let mut target_dirs: IndexMap<_, IndexMap<i32, _>> = IndexMap::new();
        for dir in request.dirs {
            for topic in dir.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
                let partitions = topic.partitions.into_iter().map(|index| (index, dir.path.clone()));
                target_dirs.entry(topic.name).or_default().extend(partitions);
            }
        }
        let is_authorized = self.authorization(context).cluster(AclOperation::Alter);
        let fields = match own_fields::get::<ReplicaOrders>(&request.unknown_tagged_fields) {
            Some(orders) if is_authorized => own_fields::with(&Box::pin(self.replicas.healing.obey(orders)).await),
            Some(mut orders) => {
                let all = orders.verify.iter_mut().chain(&mut orders.skip);
                all.for_each(|order| order.error_code = ErrorCode::ClusterAuthorizationFailed.code());
                own_fields::with(&orders)
            }
            None => TaggedFields::new(),
        };
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let alter = move || {
            let results = target_dirs.into_iter().map(|(topic, partitions)| {
                let partitions = partitions.into_iter().map(|(index, path)| {
                    let altered = match is_authorized {
                        true => node.replicas.moves.start(&TopicPartition::new(&**topic, index), &path),
                        false => Err(ErrorCode::ClusterAuthorizationFailed),
                    };
                    let code = altered.err().unwrap_or(ErrorCode::None).code();
                    AlterReplicaLogDirPartitionResult::default().with_partition_index(index).with_error_code(code)
                });
                let partitions = partitions.collect();
                AlterReplicaLogDirTopicResult::default().with_topic_name(topic).with_partitions(partitions)
            });
            AlterReplicaLogDirsResponse::default().with_results(results.collect())
        };
        match host::task::blocking(alter).await {
            Ok(response) => response.with_unknown_tagged_fields(fields).into(),
            Err(_) => HandlerResponse::Close,
        }
    }
}
