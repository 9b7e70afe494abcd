//! Client quotas and producer ids, which a broker gets from the controller.

use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};

use super::housekeeping::node_of;
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_broker_enforces_the_quotas_that_were_set_before_it_started() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let port = crate::test_port::free_port();
    let controller = node_of("controller", 1, port, &dirs[0]).await;
    let old = node_of("broker", 2, port, &dirs[1]).await;
    let entity = EntityData::default().with_entity_type(StrBytes::from_static_str("client-id")).with_entity_name(None);
    let quota = OpData::default().with_key(StrBytes::from_static_str("producer_byte_rate")).with_value(10_000.0);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
    let response = send(old.addresses()[0], 1, AlterClientQuotasRequest::default().with_entries(vec![entry])).await;
    assert_eq!(response.entries[0].error_code, 0);

    let new = node_of("broker", 3, port, &dirs[2]).await;
    // Send more than the quota permits in its window. The bytes count even though the topic does not exist.
    let data = PartitionProduceData::default().with_records(Some(Bytes::from(vec![0u8; 115_000])));
    let topic = TopicProduceData::default().with_name(StrBytes::from_static_str(TOPIC).into());
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic.with_partition_data(vec![data])]);
    assert_ne!(send(new.addresses()[0], PRODUCE, request).await.throttle_time_ms, 0);
    for running in [new, old, controller] {
        running.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producers_can_retry_when_the_controller_refuses_to_allocate_ids() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let broker = node(&running);
    let epoch = broker.metadata.epoch();
    // Use a wrong broker epoch, so that the controller rejects AllocateProducerIds.
    broker.metadata.set_epoch(BrokerEpoch(epoch.0 + 1));
    assert_eq!(broker.transactions.producer_ids.next().await, Err(ErrorCode::CoordinatorLoadInProgress));
    broker.metadata.set_epoch(epoch);
    assert!(broker.transactions.producer_ids.next().await.is_ok());
    running.stop().await.unwrap();
}
