//! AlterReplicaLogDirs v1 and v2: moves replicas to other log directories of this broker (KIP-113).

use indexmap::IndexMap;
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use requests::FileSlice;
use requests::audit::Caller;
use wire::own_fields::{self, ReplicaOrders, TaggedFields};
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::audit;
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
            Some(orders) if is_authorized => {
                let obeyed = Box::pin(self.replicas.healing.obey(orders)).await;
                audit_skips(self, context, &obeyed);
                own_fields::with(&obeyed)
            }
            Some(mut orders) => {
                let all = orders.verify.iter_mut().chain(&mut orders.skip);
                all.for_each(|order| order.error_code = ErrorCode::ClusterAuthorizationFailed.code());
                own_fields::with(&orders)
            }
            None => TaggedFields::new(),
        };
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let caller = Caller::of(context);
        let alter = move || {
            let results = target_dirs.into_iter().map(|(topic, partitions)| {
                let partitions = partitions.into_iter().map(|(index, path)| {
                    let altered = match is_authorized {
                        true => start_move(&node, &caller, &TopicPartition::new(&**topic, index), &path),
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

fn start_move(node: &Node, caller: &Caller, id: &TopicPartition, path: &str) -> Result<(), ErrorCode> {
    let Ok(replica) = node.replicas.partitions.replica_by_name(&id.topic, id.partition) else {
        // The replica does not exist yet. Write no audit line, because a reassignment repeats this request until the
        // replica exists.
        return node.replicas.moves.start(id, path);
    };
    let dir = replica.log().dir();
    let old = format!("dir={}", dir.parent().unwrap_or(&dir).display());
    let started = node.replicas.moves.start(id, path);
    let code = started.err().unwrap_or(ErrorCode::None);
    audit::log(caller, code, &format!("partition {id}"), &old, &format!("dir={path}"));
    started
}

/// Logs the lost offsets that an operator has given up.
fn audit_skips(node: &Node, context: &Context, orders: &ReplicaOrders) {
    for skip in &orders.skip {
        let Some(replica) = node.replicas.partitions.get(skip.id.topic, skip.id.partition) else { continue };
        let code = ErrorCode::from_code(skip.error_code).unwrap_or(ErrorCode::UnknownServerError);
        let caller = Caller::new("SkipRecords", context.session(), context.client_id());
        let skipped = format!("skipped={}..{}", skip.from, skip.upto);
        audit::log(&caller, code, &format!("partition {}", replica.id), "", &skipped);
    }
}
