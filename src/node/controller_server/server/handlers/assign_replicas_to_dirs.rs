//! AssignReplicasToDirs v0: a broker reports the log directories of its replicas (KIP-858).

use controller::{AssignReplicas, Event, Reply};
use kafka_protocol::messages::assign_replicas_to_dirs_response::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use model::acl::AclOperation;
use model::{BrokerEpoch, DirectoryId, ErrorCode, NodeId, PartitionIndex, TopicId};
use requests::FileSlice;
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<AssignReplicasToDirsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AssignReplicasToDirsRequest,
    ) -> HandlerResponse<AssignReplicasToDirsResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return AssignReplicasToDirsResponse::default().with_error_code(error.code.code()).into();
        }
        let mut replicas = Vec::new();
        for directory in &request.directories {
            for topic in &directory.topics {
                let (dir, topic_id) = (DirectoryId::from(directory.id), TopicId::from(topic.topic_id));
                replicas.extend(topic.partitions.iter().map(|it| (dir, topic_id, PartitionIndex(it.partition_index))));
            }
        }
        let (broker, epoch) = (NodeId(request.broker_id.0), BrokerEpoch(request.broker_epoch));
        let response = AssignReplicasToDirsResponse::default();
        let results = match self.submit(Event::AssignReplicas(AssignReplicas { broker, epoch, replicas })).await {
            Ok(Reply::AssignReplicas(Ok(results))) => results,
            Ok(Reply::AssignReplicas(Err(error))) => return response.with_error_code(error.code.code()).into(),
            _ => return response.with_error_code(ErrorCode::NotController.code()).into(),
        };
        let mut results = results.into_iter();
        let mut next_code = || match results.next() {
            Some(Ok(())) => 0,
            Some(Err(error)) => error.code.code(),
            None => ErrorCode::UnknownServerError.code(),
        };
        let mut directories = Vec::with_capacity(request.directories.len());
        for directory in request.directories {
            let mut topics = Vec::with_capacity(directory.topics.len());
            for topic in directory.topics {
                let partitions = topic.partitions.into_iter().map(|it| {
                    PartitionData::default().with_partition_index(it.partition_index).with_error_code(next_code())
                });
                let partitions = partitions.collect();
                topics.push(TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions));
            }
            directories.push(DirectoryData::default().with_id(directory.id).with_topics(topics));
        }
        response.with_directories(directories).into()
    }
}
