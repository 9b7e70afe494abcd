//! AlterPartition v2 and v3: partition leaders change their ISR (KIP-497, KIP-903).

use controller::{AlterPartition, AlterPartitionResult, Event, NewIsr, Reply};
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData as RequestedPartition};
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use model::acl::AclOperation;
use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex, TopicId};
use requests::FileSlice;
use requests::text::ids;
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<AlterPartitionRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AlterPartitionRequest,
    ) -> HandlerResponse<AlterPartitionResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return AlterPartitionResponse::default().with_error_code(error.code.code()).into();
        }
        let (broker, epoch) = (NodeId(request.broker_id.0), BrokerEpoch(request.broker_epoch));
        let mut partitions = Vec::new();
        for topic in request.topics {
            let topic_id = TopicId::from(topic.topic_id);
            partitions.extend(topic.partitions.into_iter().map(|partition| new_isr(topic_id, partition)));
        }
        let response = AlterPartitionResponse::default();
        match self.submit(Event::AlterPartition(AlterPartition { broker, epoch, partitions })).await {
            Ok(Reply::AlterPartition(Ok(results))) => response.with_topics(by_topic(results)),
            Ok(Reply::AlterPartition(Err(error))) => response.with_error_code(error.code.code()),
            _ => response.with_error_code(ErrorCode::NotController.code()),
        }
        .into()
    }
}

fn new_isr(topic_id: TopicId, partition: RequestedPartition) -> NewIsr {
    // Only one of the two ISR lists is set, depending on the request version. v2 sends no broker epochs, so use -1.
    let without_epochs = partition.new_isr.into_iter().map(|id| (NodeId(id.0), BrokerEpoch(-1)));
    let with_epoch = |state: BrokerState| (NodeId(state.broker_id.0), BrokerEpoch(state.broker_epoch));
    NewIsr {
        topic_id,
        partition: PartitionIndex(partition.partition_index),
        leader_epoch: LeaderEpoch(partition.leader_epoch),
        partition_epoch: PartitionEpoch(partition.partition_epoch),
        isr: without_epochs.chain(partition.new_isr_with_epochs.into_iter().map(with_epoch)).collect(),
        recovering: partition.leader_recovery_state == 1,
    }
}

/// Groups the results by topic. The results are in request order, so the partitions of a topic are consecutive.
fn by_topic(results: Vec<AlterPartitionResult>) -> Vec<TopicData> {
    let mut topics: Vec<TopicData> = Vec::new();
    for altered_partition in results {
        let partition = PartitionData::default().with_partition_index(altered_partition.partition.0);
        let partition = match altered_partition.result {
            Ok(state) => partition
                .with_leader_id(BrokerId(state.leader.0))
                .with_leader_epoch(state.leader_epoch.0)
                .with_isr(ids(&state.isr))
                .with_leader_recovery_state(i8::from(state.recovering))
                .with_partition_epoch(state.partition_epoch.0),
            Err(error) => partition.with_error_code(error.code.code()),
        };
        match topics.last_mut().filter(|topic| topic.topic_id == altered_partition.topic_id.0) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(
                TopicData::default().with_topic_id(altered_partition.topic_id.0).with_partitions(vec![partition]),
            ),
        }
    }
    topics
}
