//! A fetch reads what it sends, however many partitions it names.

use replicas::fetch::{FetchParams, FetchPartition, Reader};

use super::*;

const BATCH: usize = 20_000;

/// Returns a leader with ten batches that its follower lacks. It checks all that it sends.
async fn start_behind(topic_configs: &[(&str, &str)]) -> Pair {
    let pair = Pair::with(topic_configs, [&[("ottla.read.check.max.bytes.per.second", "-1")], &[]]).await;
    until("the follower leaves the ISR", || pair.isr() == [1]).await;
    for _ in 0..10 {
        assert_eq!(pair.produce_to(0, &[0; BATCH], 1, 10_000).await.0, ErrorCode::None);
    }
    pair
}

/// Fetches the partition `times` times in one request. Returns the bytes that are sent, and the calls that read files.
fn fetch(pair: &Pair, reader: Reader, times: usize) -> (usize, u64) {
    let partition = FetchPartition {
        topic: pair.topic,
        denial: None,
        index: PartitionIndex(0),
        fetch_offset: model::Offset(0),
        max_bytes: 1 << 20,
        leader_epoch: -1,
        last_fetched_epoch: -1,
        log_start: model::Offset(0),
    };
    let params = FetchParams {
        committed_only: false,
        by_id: true,
        max_bytes: BATCH * 5 / 2,
        reader,
        client_rack: None,
        min_bytes: 1,
        max_wait_ms: 0,
    };
    let before = reads_of_this_thread();
    let result = node(&pair.leader).replicas.read_now(&vec![partition; times], &params);
    assert!(result.partitions.iter().all(Result::is_ok));
    (result.bytes(), reads_of_this_thread() - before)
}

fn reads_of_this_thread() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    text.lines().find_map(|line| line.strip_prefix("syscr:")).unwrap().trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_response_searches_no_more_partitions() {
    let pair = start_behind(&[]).await;
    let [few, many] = [10, 100].map(|times| {
        fetch(&pair, Reader::Consumer { from_followers: false, wants_every_batch: false, is_scan: false }, times)
    });
    assert_eq!((few.0 / BATCH, many.0 / BATCH), (2, 2));
    assert!(many.1 < few.1 + 5, "{few:?} and {many:?}");
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_throttle_withholds_is_not_read() {
    let pair = start_behind(&[("leader.replication.throttled.replicas", "*")]).await;
    pair.set("leader.replication.throttled.rate", "1").await;
    let throttle = &node(&pair.leader).replicas.throttles.leader;
    throttle.record(1 << 30);
    until("the quota is exceeded", || throttle.is_exceeded()).await;
    let follower = Reader::Follower(NodeId(2), model::BrokerEpoch(-1));
    let [few, many] = [10, 100].map(|times| fetch(&pair, follower, times));
    assert_eq!((few.0, many.0), (0, 0));
    assert!(many.1 < few.1 + 5, "{few:?} and {many:?}");
    pair.stop().await;
}
