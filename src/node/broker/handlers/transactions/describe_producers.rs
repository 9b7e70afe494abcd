//! DescribeProducers v0: the active producers of partitions, on leaders and followers (KIP-664).

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex, Timestamp, TopicName};
use requests::FileSlice;
use requests::admission::LONG_REQUEST_ENTRIES;
use requests::list_response::{ListResponse, TOO_LARGE};
use requests::text::text;
use telemetry::TopicMetrics;
use wire::own_fields::{self, TopicProducer, TopicProducers};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeProducersRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeProducersRequest,
    ) -> HandlerResponse<DescribeProducersResponse, FileSlice> {
        let mut list = ListResponse::new::<DescribeProducersResponse>(context, request.topics.len());
        let wants_clients = own_fields::is_requested::<TopicProducers>(&request.unknown_tagged_fields);
        let rights = self.authorization(context);
        for topic in request.topics {
            let name_check = TopicName::check(&topic.name);
            let is_authorized = name_check.is_err() || rights.topic(AclOperation::Read, &topic.name);
            // If the request lists a partition twice, describe it twice, as Apache Kafka does. But if the partition
            // list is long, skip the duplicates to limit the response size: a partition may have many producers.
            let (has_few, mut seen) = (topic.partition_indexes.len() <= LONG_REQUEST_ENTRIES, BTreeSet::new());
            let indexes = topic.partition_indexes.iter().filter(|index| has_few || seen.insert(**index));
            let mut metrics = None;
            let partitions = indexes.map(|index| {
                let response = PartitionResponse::default().with_partition_index(*index);
                if list.is_full() {
                    let code = ErrorCode::PolicyViolation.code();
                    return response.with_error_code(code).with_error_message(Some(text(TOO_LARGE)));
                }
                if let Err(error) = &name_check {
                    let code = ErrorCode::InvalidTopicException.code();
                    // Omit the error message if the partition list is long. The message is repeated for each partition,
                    // and it may contain a huge topic name.
                    let message = has_few.then(|| text(error.to_string()));
                    return response.with_error_code(code).with_error_message(message);
                }
                if !is_authorized {
                    let message = text("Topic authorization failed.");
                    let response = response.with_error_code(ErrorCode::TopicAuthorizationFailed.code());
                    return response.with_error_message(Some(message));
                }
                match self.replicas.partitions.replica_by_name(&topic.name, PartitionIndex(*index)) {
                    Ok(partition) => {
                        metrics = Some(partition.metrics.clone());
                        let producers = partition.log().active_producers().into_iter().map(|producer| {
                            ProducerState::default()
                                .with_producer_id(producer.producer_id.0.into())
                                .with_producer_epoch(i32::from(producer.producer_epoch.0))
                                .with_last_sequence(producer.last_sequence.0)
                                .with_last_timestamp(producer.last_timestamp.0)
                                .with_coordinator_epoch(producer.coordinator_epoch)
                                .with_current_txn_start_offset(producer.transaction_start.0)
                        });
                        response.with_active_producers(producers.collect())
                    }
                    Err(error) => {
                        let message = self
                            .published()
                            .image
                            .topic(&topic.name)
                            .is_none()
                            .then(|| text("This server does not host this topic-partition."));
                        response.with_error_code(error.code()).with_error_message(message)
                    }
                }
            });
            let partitions = partitions.collect();
            let mut topic = TopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions);
            if let Some(metrics) = metrics.filter(|_| wants_clients) {
                own_fields::insert(&mut topic.unknown_tagged_fields, &producers(&metrics));
            }
            list.push(&topic).await;
        }
        list.finish()
    }
}

/// Returns the clients that write to a topic. Ottla reports them in a tagged field that Kafka does not have.
fn producers(metrics: &TopicMetrics) -> TopicProducers {
    let (uptime, wall) = (host::clock::uptime(), host::clock::now());
    let producer = |producer: telemetry::TopicClient| {
        let (produced, interval_ms) = producer.recent(uptime);
        TopicProducer {
            client_host: wire::java_address(producer.address),
            principal: producer.principal.to_string(),
            records: produced.records.cast_signed(),
            bytes: produced.bytes.cast_signed(),
            interval_ms,
            last_write: Timestamp(wall.0 - uptime.ms_since(producer.last)),
            client_id: producer.client_id,
            ..TopicProducer::default()
        }
    };
    let producers = metrics.producers.list(uptime).into_iter().map(producer).collect();
    TopicProducers { producers, ..TopicProducers::default() }
}
