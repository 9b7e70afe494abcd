//! DeleteRecords waits for all live replicas.

use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use super::*;

impl Pair {
    /// Deletes records on the leader. Returns the error and the low watermark.
    async fn delete(&self, before: i64, timeout_ms: i32) -> (ErrorCode, i64) {
        let partition = DeleteRecordsPartition::default().with_offset(before);
        let topic = DeleteRecordsTopic::default()
            .with_name(StrBytes::from_static_str(TOPIC).into())
            .with_partitions(vec![partition]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms);
        let response = send(self.leader.addresses()[0], 2, request).await;
        let result = &response.topics[0].partitions[0];
        (ErrorCode::from_code(result.error_code).unwrap(), result.low_watermark)
    }

    async fn with_records(records: i64) -> Self {
        let pair = Self::start("1").await;
        pair.publish_to_follower().await;
        for offset in 0..records {
            assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, offset));
        }
        pair
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_response_waits_until_the_follower_has_deleted_the_records() {
    let pair = Pair::with_records(3).await;
    let follower = pair.replica(&pair.follower);
    let begun = host::clock::monotonic();
    assert_eq!(pair.delete(2, 60_000).await, (ErrorCode::None, 2));
    assert_eq!(follower.log().start_offset(), Offset(2), "the response should wait for the follower");
    assert_eq!(pair.delete(-1, 60_000).await, (ErrorCode::None, 3));
    assert!(begun.elapsed_ms() < 20_000, "the request should be woken before its timeout");
    assert_eq!(follower.log().start_offset(), Offset(3));
    assert_eq!(pair.delete(1, 20_000).await, (ErrorCode::None, 3), "deleting again should succeed");
    assert_eq!(pair.delete(4, 20_000).await, (ErrorCode::OffsetOutOfRange, -1));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_does_not_delete_in_time_causes_a_timeout() {
    let pair = Pair::with_records(3).await;
    node(&pair.follower).replicas.fetchers.stop().await;
    assert_eq!(pair.delete(2, 50).await, (ErrorCode::RequestTimedOut, 0), "the low watermark should stay at 0");
    assert_eq!(pair.replica(&pair.leader).log().start_offset(), Offset(2), "the leader should delete anyway");
    assert_eq!(pair.delete(2, -1).await, (ErrorCode::RequestTimedOut, 0));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fenced_follower_is_not_waited_for() {
    let pair = Pair::with_records(3).await;
    node(&pair.follower).replicas.fetchers.stop().await;
    let deletion = pair.delete(2, 60_000);
    let fence = async {
        let leader = pair.replica(&pair.leader);
        until("the leader has deleted the records", || leader.log().start_offset() == Offset(2)).await;
        decide(&pair.leader, Event::FenceBroker(NodeId(2))).await;
    };
    let begun = host::clock::monotonic();
    let (result, ()) = tokio::join!(deletion, fence);
    assert_eq!(result, (ErrorCode::None, 2));
    assert!(begun.elapsed_ms() < 20_000, "the request should be woken before its timeout");
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_resigns_fails_pending_deletions() {
    let pair = Pair::with_records(3).await;
    node(&pair.follower).replicas.fetchers.stop().await;
    let deletion = pair.delete(2, 60_000);
    let resign = async {
        let leader = pair.replica(&pair.leader);
        until("the leader has deleted the records", || leader.log().start_offset() == Offset(2)).await;
        leader.become_follower(leader.leader_epoch());
    };
    let (result, ()) = tokio::join!(deletion, resign);
    assert_eq!(result, (ErrorCode::NotLeaderOrFollower, -1));
    pair.stop().await;
}
