//! Replication while large requests of clients are being handled.

use client::Connection;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{ApiKey, FetchRequest};
use wire::ApiRequestHandler;

use super::{node, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_follower_fetch_does_not_wait_for_admission() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, port) = (node(&running), running.addresses()[0].port());
    let deadline = host::clock::monotonic().plus_ms(20_000);
    let client_id = "broker-2-fetcher-0".to_owned();
    let mut follower = Connection::connect("127.0.0.1", port, &node.channel, -1, client_id, deadline).await.unwrap();
    let partitions = (0..2_000).map(|index| FetchPartition::default().with_partition(index));
    let fetch = FetchRequest::default().with_topics(vec![FetchTopic::default().with_partitions(partitions.collect())]);
    tokio::select! {
        biased;
        // This request takes all admission permits, and never ends.
        _ = node.run(ApiKey::Produce, wire::guard::MAX_ENTRIES, std::future::pending()) => unreachable!(),
        response = follower.call(&fetch, deadline) => drop(response.expect("the follower should get a response")),
    }
    running.stop().await.unwrap();
}
