//! A combined node whose broker id is registered again: by the node itself, or by another process.

use super::*;
use crate::lifecycle::register_as_unclean;
use crate::lifecycle::registration::registration_request;

/// Unregisters the node's broker, so that a new registration need not wait for its session to expire.
async fn unregister(running: &Running) -> BrokerRegistration {
    let published = node(running).published();
    let registered = published.image.brokers.get(&NodeId(1)).unwrap();
    decide(running, Event::UnregisterBroker(NodeId(1))).await;
    BrokerRegistration {
        endpoints: registered.end_points.clone(),
        log_dirs: registered.log_dirs.clone(),
        previous_epoch: BrokerEpoch(-1),
    }
}

async fn create_topic(running: &Running) {
    let topic = NewTopic {
        name: TOPIC.into(),
        id: host::random::uuid(),
        partitions: 1,
        replication_factor: 1,
        assignments: Default::default(),
        configs: Default::default(),
        describable: false,
    };
    decide(running, Event::CreateTopics(CreateTopics { topics: vec![topic], validate_only: false, seed: 1 })).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_still_serves_after_it_has_registered_twice() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, replacement) = (node(&running), &broker(&running).lifecycle.replacement);
    let first_epoch = node.metadata.epoch();
    let registration = unregister(&running).await;
    register_as_unclean(&node.metadata, &node.controllers, &node.replicas.logs, replacement, registration)
        .await
        .unwrap();
    until("the broker is unfenced", || node.published().image.is_unfenced(NodeId(1))).await;

    // The record of the second registration may arrive before the response that has its epoch.
    let second_epoch = node.metadata.epoch();
    assert!(second_epoch > first_epoch);
    node.metadata.set_epoch(first_epoch);
    assert!(!replacement.check(&node.metadata, &node.published().image));
    node.metadata.set_epoch(second_epoch);

    create_topic(&running).await;
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(b"value"), &[], Timestamp(1));
    let data = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic =
        TopicProduceData::default().with_name(StrBytes::from_static_str(TOPIC).into()).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(20_000).with_topic_data(vec![topic]);
    let response = send(running.addresses()[0], PRODUCE, request).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_controller_goes_on_after_its_nodes_broker_was_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let node = node(&running);
    let successor = registration_request(&node.metadata, running.cluster_id(), unregister(&running).await);
    assert_eq!(node.controllers.call(successor).await.unwrap().error_code, 0);
    until("the broker is replaced", || broker(&running).lifecycle.replacement.has_happened()).await;

    let published_offset = node.published().offset;
    quorum(&running).submit(Event::UnregisterBroker(NodeId(1))).await.unwrap();
    node.controllers.until_applied(|image| image.brokers.is_empty()).await;
    let node = node.clone();
    running.stop().await.unwrap();
    assert_eq!(node.published().offset, published_offset, "the broker should apply no more metadata");
}
