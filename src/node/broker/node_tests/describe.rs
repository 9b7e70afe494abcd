//! DescribeTopicPartitions and DescribeProducers.

use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::{DescribeProducersRequest, DescribeTopicPartitionsRequest, describe_producers_request};

use super::*;

fn describe_producers(topic: &str, partitions: i32) -> DescribeProducersRequest {
    let topic = describe_producers_request::TopicRequest::default()
        .with_name(StrBytes::from_string(topic.to_owned()).into())
        .with_partition_indexes((0..partitions).collect());
    DescribeProducersRequest::default().with_topics(vec![topic])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_describes_its_producers() {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    let response = send(pair.follower.addresses()[0], 0, describe_producers(TOPIC, 1)).await;
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_topic_name_is_not_echoed_for_each_partition() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let response = send(running.addresses()[0], 0, describe_producers(&"x".repeat(1_000), 1_000)).await;
    let last = &response.topics[0].partitions[999];
    assert_eq!(last.error_code, ErrorCode::InvalidTopicException.code());
    assert!(last.error_message.is_none());
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_partition_index_of_a_cursor_does_not_apply_to_later_topics() {
    let pair = Pair::start("1").await;
    let topics =
        ["absent", TOPIC].map(|name| TopicRequest::default().with_name(StrBytes::from_static_str(name).into()));
    let cursor = Cursor::default().with_topic_name(topics[0].name.clone()).with_partition_index(1);
    let request = DescribeTopicPartitionsRequest::default().with_topics(topics.into()).with_cursor(Some(cursor));
    let response = send(pair.leader.addresses()[0], 0, request.with_response_partition_limit(10)).await;
    assert_eq!(response.topics[1].partitions.len(), 2);
    pair.stop().await;
}
