//! Requests that are sent on one connection without waiting for responses.

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{ListOffsetsRequest, MetadataRequest};
use model::batch::Compression;
use model::{ProducerEpoch, ProducerId, Sequence};

use super::*;

fn idempotent(topic: &'static str, sequence: i32, acks: i16) -> ProduceRequest {
    idempotent_with(topic, sequence, acks, Compression::None, b"value")
}

fn idempotent_with(
    topic: &'static str,
    sequence: i32,
    acks: i16,
    compression: Compression,
    value: &[u8],
) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchSettings {
        compression,
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        ..BatchSettings::default()
    });
    batch.append(None, Some(value), &[], host::clock::now());
    let data = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(StrBytes::from(topic).into()).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(60_000).with_topic_data(vec![topic])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_sees_the_records_that_were_sent_before_it() {
    let patient: &[_] = &[("replica.lag.time.max.ms", "60000"), ("broker.session.timeout.ms", "60000")];
    let pair = Pair::with(&[], [patient, patient]).await;
    let mut client = TestClient::connect(pair.leader.addresses()[0]).await;
    let latest = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(StrBytes::from(TOPIC).into()).with_partitions(vec![latest]);
    client.write(PRODUCE, &idempotent(TOPIC, 0, -1)).await;
    client.write(PRODUCE, &idempotent(TOPIC, 1, -1)).await;
    client.write(7, &ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic])).await;
    until("both batches are appended", || pair.replica(&pair.leader).log().end_offset() == Offset(2)).await;
    pair.publish_to_follower().await;
    for _ in 0..2 {
        client.read::<ProduceRequest>(PRODUCE).await;
    }
    assert_eq!(client.read::<ListOffsetsRequest>(7).await.topics[0].partitions[0].offset, 2);
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_stay_in_order_whichever_thread_validates_them() {
    let pair = Pair::with(&[], [&[], &[]]).await;
    let mut client = TestClient::connect(pair.leader.addresses()[0]).await;
    let for_own_thread = Vec::from_iter((0..10_000u32).flat_map(|it| it.wrapping_mul(2_654_435_761).to_be_bytes()));
    let for_background = vec![0; 200_000];
    let mut requests = Vec::new();
    for (sequence, value) in (0..).zip([&for_own_thread[..], b"small", &for_background[..], b"small"]) {
        requests.push(idempotent_with(TOPIC, sequence, 1, Compression::Gzip, value));
    }
    for request in &requests {
        client.write(PRODUCE, request).await;
    }
    for offset in 0..4 {
        let response = client.read::<ProduceRequest>(PRODUCE).await;
        assert_eq!(response.responses[0].partition_responses[0].base_offset, offset);
    }
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_batch_overtakes_one_that_was_rejected_before_the_topic_existed() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let address = running.addresses()[0];
    let mut client = TestClient::connect(address).await;
    let mut produce = async |sequence| {
        let response = client.send(PRODUCE, &idempotent("new", sequence, 1)).await;
        let partition = &response.responses[0].partition_responses[0];
        (ErrorCode::from_code(partition.error_code).unwrap(), partition.base_offset)
    };
    let unknown = (ErrorCode::UnknownTopicOrPartition, -1);
    assert_eq!(produce(5).await, unknown);
    let topic = kafka_protocol::messages::metadata_request::MetadataRequestTopic::default();
    let topics = vec![topic.with_name(Some(StrBytes::from("new").into()))];
    send(address, 12, MetadataRequest::default().with_topics(Some(topics))).await;
    let exists = || node(&running).metadata.topic_id("new").is_some();
    until("the topic is created", exists).await;
    assert_eq!([produce(6).await, produce(7).await], [unknown; 2]);
    let retries = [produce(5).await, produce(6).await, produce(7).await];
    assert_eq!(retries, [0, 1, 2].map(|offset| (ErrorCode::None, offset)));
    running.stop().await.unwrap();
}
