//! Tests of admission control, which limits the total size of the large requests in flight. The tests check which
//! requests may skip the admission queue.

use std::future::{pending, ready};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use client::Connection;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use model::KafkaPrincipal;
use requests::own_requests::api_of;
use wire::{ApiKey, ApiRequestHandler, Context, EncodedResponse, Header, Session};

use super::{node, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_follower_fetch_does_not_wait_for_admission() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, port) = (node(&running), running.addresses()[0].port());
    let deadline = host::clock::monotonic().plus_ms(20_000);
    let client_id = "broker-2-fetcher-0".to_owned();
    let mut follower =
        Connection::connect("127.0.0.1", port, &super::broker(&running).connector.channel, -1, client_id, deadline)
            .await
            .unwrap();
    let partitions = (0..2_000).map(|index| FetchPartition::default().with_partition(index));
    let fetch = FetchRequest::default().with_topics(vec![FetchTopic::default().with_partitions(partitions.collect())]);
    let endless = pin!(pending());
    tokio::select! {
        biased;
        // This request takes all admission permits, and never ends.
        _ = node.run(ApiKey::Produce, wire::guard::MAX_ENTRIES, endless) => unreachable!(),
        response = follower.call(&fetch, deadline) => drop(response.expect("the follower should get a response")),
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_fetch_needs_cluster_action_permission_to_skip_the_queue() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:broker"),
    ];
    let running = start(1, &dir, &settings).await;
    let node = node(&running);
    for (user, is_urgent) in [("broker", true), ("alice", false)] {
        let api = api_of::<FetchRequest>().unwrap();
        let client_id = Some("broker-2-fetcher-0".into());
        let header = Header { api, version: api.max, correlation_id: 0, client_id, is_unknown_api_versions: false };
        let protocol = node.config().listeners.protocol("PLAINTEXT");
        let session = Session::new([127, 0, 0, 1].into(), "PLAINTEXT".into(), protocol);
        let context = Context::new(header, Arc::new(Session { principal: KafkaPrincipal::user(user), ..session }));
        assert_eq!(node.is_urgent(&context, 2_000), is_urgent, "{user}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_produce_does_not_wait_for_a_forwarded_request() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let node = node(&running);
    let (endless, immediate) = (pin!(pending()), pin!(ready(Ok(EncodedResponse::Nothing))));
    tokio::select! {
        biased;
        // Simulate a forwarded request that has the maximum number of entries and never gets a response.
        _ = node.run(ApiKey::CreateTopics, wire::guard::MAX_ENTRIES, endless) => unreachable!(),
        outcome = node.run(ApiKey::Produce, 2_000, immediate) => assert!(outcome.is_ok()),
        () = host::task::sleep(Duration::from_secs(4)) => panic!("the Produce request was not admitted"),
    }
    running.stop().await.unwrap();
}
