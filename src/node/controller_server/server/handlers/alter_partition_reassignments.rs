//! AlterPartitionReassignments v0 and v1: moves partitions to other brokers, or cancels such moves (KIP-455, KIP-860).

use controller::{AlterReassignments, ApiError, Event, ReassignedPartition, Reply};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
use model::acl::AclOperation;
use model::{NodeId, PartitionIndex};
use requests::FileSlice;
use requests::text::{text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<AlterPartitionReassignmentsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AlterPartitionReassignmentsRequest,
    ) -> HandlerResponse<AlterPartitionReassignmentsResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return reject(request, &error).into();
        }
        if request.topics.is_empty() {
            // Leave every response field at its default, as Kafka does for an empty request.
            return AlterPartitionReassignmentsResponse::default().into();
        }
        let allow_replication_factor_change = request.allow_replication_factor_change;
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| ReassignedPartition {
                partition: PartitionIndex(partition.partition_index),
                replicas: partition.replicas.map(|ids| ids.into_iter().map(|id| NodeId(id.0)).collect()),
            });
            (topic.name.to_string(), partitions.collect())
        });
        let event = AlterReassignments { topics: topics.collect(), allow_replication_factor_change };
        let response = AlterPartitionReassignmentsResponse::default()
            .with_error_message(None)
            .with_allow_replication_factor_change(allow_replication_factor_change);
        let results = match self.submit_for(context, Event::AlterReassignments(event)).await {
            Ok(Reply::AlterReassignments(results)) => results,
            other => return response.with_error_code(submit_error(context, &other).code.code()).into(),
        };
        let results = results.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|(index, result)| {
                let response =
                    ReassignablePartitionResponse::default().with_partition_index(index.0).with_error_message(None);
                match result {
                    Ok(()) => response,
                    Err(error) => {
                        response.with_error_code(error.code.code()).with_error_message(text_or_null(error.message))
                    }
                }
            });
            ReassignableTopicResponse::default()
                .with_name(text(topic.topic).into())
                .with_partitions(partitions.collect())
        });
        response.with_responses(results.collect()).into()
    }
}

/// Returns a response with `error` at the top level and on every partition.
fn reject(request: AlterPartitionReassignmentsRequest, error: &ApiError) -> AlterPartitionReassignmentsResponse {
    let (code, message) = (error.code.code(), text_or_null(error.message.clone()));
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let response = ReassignablePartitionResponse::default().with_partition_index(partition.partition_index);
            response.with_error_code(code).with_error_message(message.clone())
        });
        ReassignableTopicResponse::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    AlterPartitionReassignmentsResponse::default()
        .with_error_code(code)
        .with_responses(topics.collect())
        .with_error_message(message)
}
