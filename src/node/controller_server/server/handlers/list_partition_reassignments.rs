//! ListPartitionReassignments v0: the ongoing reassignments in the metadata (KIP-455).

use controller::{Event, Reply};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
use metadata::{Partition, Topic};
use model::PartitionIndex;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{ids, text_or_null, topic_name};
use wire::own_fields::{self, ReplicaHealing, WantedReplicas};
use wire::{Context, Handle, HandlerResponse};

use super::not_controller;
use crate::server::ControllerNode;

impl Handle<ListPartitionReassignmentsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: ListPartitionReassignmentsRequest,
    ) -> HandlerResponse<ListPartitionReassignmentsResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Describe) {
            // The error response echoes the requested partitions, without their replicas.
            let topics = request.topics.unwrap_or_default().into_iter().map(|topic| {
                let indexes = topic.partition_indexes.into_iter();
                let partitions =
                    indexes.map(|index| OngoingPartitionReassignment::default().with_partition_index(index));
                OngoingTopicReassignment::default().with_name(topic.name).with_partitions(partitions.collect())
            });
            return ListPartitionReassignmentsResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(text_or_null(error.message))
                .with_topics(topics.collect())
                .into();
        }
        if !self.is_active() {
            let error_code = not_controller(context).code.code();
            return ListPartitionReassignmentsResponse::default()
                .with_error_code(error_code)
                .with_error_message(None)
                .into();
        }
        let image = self.image();
        let topics = match &request.topics {
            None => image.topics().filter_map(|topic| ongoing(topic, topic.partitions.iter())).collect(),
            Some(requested) => {
                let known = requested.iter().filter_map(|requested| Some((image.topic(&requested.name)?, requested)));
                let reassignments = known.filter_map(|(topic, requested)| {
                    let indexes = requested.partition_indexes.iter().map(|index| PartitionIndex(*index));
                    ongoing(topic, indexes.filter_map(|index| topic.partitions.get_key_value(&index)))
                });
                reassignments.collect()
            }
        };
        let mut response = ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics);
        if own_fields::is_requested::<ReplicaHealing>(&request.unknown_tagged_fields)
            && let Some(healing) = self.replica_healing().await
        {
            own_fields::insert(&mut response.unknown_tagged_fields, &healing);
        }
        response.into()
    }
}

impl ControllerNode {
    /// Returns `None` if this node is not the active controller.
    async fn replica_healing(&self) -> Option<ReplicaHealing> {
        let Ok(Reply::ReplicaHealing { topics, brokers }) = self.submit(Event::DescribeReplicaHealing).await else {
            return None;
        };
        let mut healing = ReplicaHealing { brokers: brokers.iter().map(|id| id.0).collect(), ..Default::default() };
        for (topic, count) in topics {
            let (name, replicas) = (topic.name().to_owned(), i16::try_from(count).ok()?);
            healing.topics.push(WantedReplicas { name, replicas, ..Default::default() });
        }
        Some(healing)
    }
}

fn ongoing<'a>(
    topic: &Topic,
    partitions: impl Iterator<Item = (&'a PartitionIndex, &'a Partition)>,
) -> Option<OngoingTopicReassignment> {
    let is_reassigning =
        |partition: &Partition| !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty();
    let reassignments: Vec<_> = partitions
        .filter(|(_, partition)| is_reassigning(partition))
        .map(|(index, partition)| {
            OngoingPartitionReassignment::default()
                .with_partition_index(index.0)
                .with_replicas(ids(&partition.replicas))
                .with_adding_replicas(ids(&partition.adding_replicas))
                .with_removing_replicas(ids(&partition.removing_replicas))
        })
        .collect();
    let response_topic = || OngoingTopicReassignment::default().with_name(topic_name(&topic.name));
    (!reassignments.is_empty()).then(|| response_topic().with_partitions(reassignments))
}
