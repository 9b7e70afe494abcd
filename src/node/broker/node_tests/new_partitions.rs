//! Tests of new partitions. A Produce request waits until the broker has the partition's metadata. A follower fetches a
//! new partition at once, even if its previous Fetch request is still waiting on the leader.

use controller::{CreatePartitions, NewPartitions};
use metadata::Record;
use metadata::records::RegisterBrokerRecord;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_produce_request_waits_for_the_metadata_of_a_new_topic() {
    // The wait is short, and a busy disk can delay the metadata beyond it.
    for _ in 0..10 {
        let code = produce_before_the_metadata().await;
        if code != Some(ErrorCode::UnknownTopicId) {
            return assert_eq!(code, Some(ErrorCode::NotLeaderOrFollower));
        }
    }
    panic!("the broker should wait for the metadata and find that it is a follower");
}

async fn produce_before_the_metadata() -> Option<ErrorCode> {
    let pair = Pair::start("1").await;
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(b"value"), &[], Timestamp(1));
    let data = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_topic_id(pair.topic.0).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(1).with_timeout_ms(1000).with_topic_data(vec![topic]);
    let response = host::task::spawn(send(pair.follower.addresses()[0], 13, request));
    tokio::time::sleep(Duration::from_millis(10)).await;
    pair.publish_to_follower().await;
    let code = response.await.unwrap().responses[0].partition_responses[0].error_code;
    pair.stop().await;
    ErrorCode::from_code(code)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_partition_is_fetched_without_reconnecting_or_waiting_for_the_pending_fetch() {
    let long_waits: &[_] = &[("replica.fetch.wait.max.ms", "30000"), ("replica.lag.time.max.ms", "60000")];
    let pair = Pair::with(&[("min.insync.replicas", "2")], [long_waits, long_waits]).await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 20_000).await, (ErrorCode::None, 0));
    for index in 2..5 {
        let more = NewPartitions {
            topic: TOPIC.into(),
            count: index + 1,
            assignments: Some(vec![vec![NodeId(1), NodeId(2)]]),
        };
        let event = Event::CreatePartitions(CreatePartitions { topics: vec![more], validate_only: false, seed: 1 });
        match decide(&pair.leader, event).await {
            Reply::CreatePartitions(results) => assert!(results.iter().all(|(_, it)| it.is_ok()), "{results:?}"),
            other => panic!("{other:?}"),
        }
        // Give the follower metadata with a wrong port for the leader, so that it cannot open new connections.
        let published = node(&pair.leader).published();
        let mut image = published.image.clone();
        let mut registration = RegisterBrokerRecord::clone(&image.brokers[&NodeId(1)]);
        registration.end_points.iter_mut().for_each(|end_point| end_point.port = 1);
        image.replay(&Record::from(registration));
        let follower = broker(&pair.follower).publisher.clone();
        host::task::blocking(move || follower.apply_metadata(Arc::new(image), published.offset)).await.unwrap();
        assert_eq!(pair.produce_to(index, b"value", -1, 20_000).await, (ErrorCode::None, 0), "partition {index}");
    }
    assert_eq!(pair.produce(-1, 20_000).await, (ErrorCode::None, 1), "the original partition should still be fetched");
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_is_not_published_yet_cannot_be_fetched_without_permission() {
    use kafka_protocol::messages::FetchRequest;
    use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
    use requests::own_requests::own_session;
    use wire::{Context, Handle, HandlerResponse, Session};
    let guarded: &[_] = &[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let pair = Pair::with(&[], [guarded, guarded]).await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 20_000).await, (ErrorCode::None, 0));
    let leader = node(&pair.leader);
    let published = leader.published();
    let mut image = published.image.clone();
    image.replay(&Record::from(metadata::records::RemoveTopicRecord { topic_id: pair.topic, ..Default::default() }));
    leader.metadata.publish(replicas::Published { image, offset: published.offset });
    let own = own_session(&leader.config().listeners, "PLAINTEXT");
    let alice = Session { principal: model::KafkaPrincipal::user("alice"), is_own: false, ..Session::clone(&own) };
    let context = Context::own(requests::own_requests::api_of::<FetchRequest>().unwrap(), Arc::new(alice));
    let partition = FetchPartition::default().with_partition_max_bytes(1000);
    let topic = FetchTopic::default().with_topic_id(pair.topic.0).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_topics(vec![topic]);
    let HandlerResponse::Chunks(chunks) = Handle::handle(&**leader, &context, request).await else { panic!() };
    let has_records = |chunk: &wire::Chunk<_>| match chunk {
        wire::Chunk::Bytes(bytes) => bytes.windows(5).any(|window| window == b"value"),
        wire::Chunk::Slice(_) => true,
    };
    assert!(!chunks.iter().any(has_records));
    pair.stop().await;
}
