//! Tests that move a replica between the log directories of a broker (KIP-113, KIP-858). The replica may be a leader
//! under load, or a follower that is fetching.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use controller::AssignReplicas;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use model::TopicPartition;
use storage::log::StorageError;

use super::*;

const CHUNK: (&str, &str) = ("replica.fetch.max.bytes", "20000");

/// Returns a temporary directory, and a `log.dirs` value with two paths inside it.
fn two_log_dirs() -> (tempfile::TempDir, String) {
    let root = tempfile::tempdir().unwrap();
    let dirs = ["a", "b"].map(|name| root.path().join(name).display().to_string()).join(",");
    (root, dirs)
}

fn at(index: i32) -> TopicPartition {
    TopicPartition::new(TOPIC, index)
}

fn log_dir_of(of: &Running, index: i32) -> PathBuf {
    node(of).replicas.logs.dir_of(&at(index)).unwrap().path().to_owned()
}

/// Returns the broker's log directory that does not hold the partition.
fn other_log_dir(of: &Running, index: i32) -> PathBuf {
    let here = log_dir_of(of, index);
    node(of).replicas.logs.dirs().map(|dir| dir.path().to_owned()).find(|dir| *dir != here).unwrap()
}

async fn alter(of: &Running, topic: &'static str, index: i32, to: &std::path::Path) -> ErrorCode {
    let topic = AlterReplicaLogDirTopic::default().with_name(StrBytes::from_static_str(topic).into());
    let dir = AlterReplicaLogDir::default()
        .with_path(StrBytes::from_string(to.display().to_string()))
        .with_topics(vec![topic.with_partitions(vec![index])]);
    let response = send(of.addresses()[0], 2, AlterReplicaLogDirsRequest::default().with_dirs(vec![dir])).await;
    ErrorCode::from_code(response.results[0].partitions[0].error_code).unwrap()
}

/// Returns `(is_future, offset_lag)` for each log of partition 0.
async fn describe_log_dirs(of: &Running) -> Vec<(bool, i64)> {
    let response = send(of.addresses()[0], 4, DescribeLogDirsRequest::default().with_topics(None)).await;
    let partitions = response.results.into_iter().flat_map(|dir| dir.topics).flat_map(|topic| topic.partitions);
    let mut logs: Vec<_> =
        partitions.filter(|it| it.partition_index == 0).map(|it| (it.is_future_key, it.offset_lag)).collect();
    logs.sort_unstable();
    logs
}

impl Pair {
    /// Returns true if the controller knows the log directory of a replica.
    fn knows_directory(&self, of: &Running, index: i32) -> bool {
        let published = node(&self.leader).published();
        let assigned = published.image.partition(TOPIC, PartitionIndex(index)).unwrap().directory(node(of).id());
        assigned == node(of).replicas.logs.dir_of(&at(index)).map(|dir| dir.id())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_moves_between_log_dirs_under_load_without_losing_records() {
    let (_root, dirs) = two_log_dirs();
    let pair = Pair::with(&[("min.insync.replicas", "1")], [&[("log.dirs", &dirs), CHUNK], &[]]).await;
    let partition = pair.replica(&pair.leader);
    for offset in 0..30 {
        assert_eq!(pair.produce_to(0, &[1; 3_000], 1, 10_000).await, (ErrorCode::None, offset));
    }
    let moved = AtomicBool::new(false);
    let load = async {
        let mut next = 30;
        while !moved.load(Ordering::Relaxed) {
            assert_eq!(pair.produce_to(0, b"under load", 1, 10_000).await, (ErrorCode::None, next));
            next += 1;
        }
        next
    };
    let moves = async {
        for _ in 0..3 {
            let target = other_log_dir(&pair.leader, 0);
            assert_eq!(alter(&pair.leader, TOPIC, 0, &target).await, ErrorCode::None);
            until("the replica has moved", || log_dir_of(&pair.leader, 0) == target && partition.future().is_none())
                .await;
            until("the controller knows the directory", || pair.knows_directory(&pair.leader, 0)).await;
        }
        moved.store(true, Ordering::Relaxed);
    };
    let (end, ()) = tokio::join!(load, moves);
    let log = partition.log();
    assert_eq!((log.end_offset(), partition.is_leader()), (Offset(end), true));
    let mut next = Offset(0);
    let bytes = log.read(next, 1 << 30, log.end_offset(), true).unwrap().read_all().unwrap();
    for batch in model::batch::Batches::new(&bytes) {
        let batch = batch.unwrap();
        assert_eq!(batch.base_offset(), next);
        next = batch.next_offset();
    }
    assert_eq!(next, Offset(end), "every record should exist exactly once");
    assert_eq!(
        alter(&pair.leader, TOPIC, 0, &log_dir_of(&pair.leader, 0)).await,
        ErrorCode::None,
        "a move to the current directory should succeed"
    );
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_moves_after_the_controller_has_assigned_the_directory() {
    let (_root, dirs) = two_log_dirs();
    let pair = Pair::with(&[("min.insync.replicas", "1")], [&[], &[("log.dirs", &dirs), CHUNK]]).await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let (replica, target) = (pair.replica(&pair.follower), other_log_dir(&pair.follower, 0));
    assert_eq!(alter(&pair.follower, TOPIC, 0, &target).await, ErrorCode::None);
    let future = replica.future().unwrap();
    until("the directory assignment is requested", || future.directory().is_some()).await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 1));
    until("the future replica has the record too", || future.log.end_offset() == Offset(2)).await;
    assert!(replica.is_moving_to(&future), "the move should wait until the controller has assigned the directory");
    let replicas = vec![(future.dir.id(), pair.topic, PartitionIndex(0))];
    let (broker, epoch) = (NodeId(2), node(&pair.follower).metadata.epoch());
    let assign = Event::AssignReplicas(AssignReplicas { broker, epoch, replicas });
    match decide(&pair.leader, assign).await {
        Reply::AssignReplicas(results) => assert!(results.unwrap().into_iter().all(|it| it.is_ok())),
        other => panic!("{other:?}"),
    }
    pair.publish_to_follower().await;
    until("the replica has moved", || log_dir_of(&pair.follower, 0) == target).await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 2), "the replica should keep fetching");
    assert_eq!(replica.log().end_offset(), Offset(3));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_directory_assignment_is_sent_again_even_while_records_are_appended() {
    let (_root, dirs) = two_log_dirs();
    let pair = Pair::with(&[("min.insync.replicas", "1")], [&[], &[("log.dirs", &dirs)]]).await;
    pair.publish_to_follower().await;
    let (replica, follower) = (pair.replica(&pair.follower), node(&pair.follower));
    assert_eq!(alter(&pair.follower, TOPIC, 0, &other_log_dir(&pair.follower, 0)).await, ErrorCode::None);
    let future = replica.future().unwrap();
    until("the directory assignment is requested", || future.directory().is_some()).await;
    // Simulate a lost directory assignment by removing it from `assignments.pending`. Meanwhile, keep waking the task
    // that moves the replica, as appends do.
    let has_retried = AtomicBool::new(false);
    let appends = async {
        while !has_retried.load(Ordering::Relaxed) {
            replica.log_dir_move.wake();
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let wait = async {
        until("the first assignment is queued", || {
            !std::mem::take(&mut *follower.replicas.assignments.pending.lock()).is_empty()
        })
        .await;
        until("the assignment is queued again", || !follower.replicas.assignments.pending.lock().is_empty()).await;
        has_retried.store(true, Ordering::Relaxed);
    };
    tokio::join!(appends, wait);
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_throttled_move_is_slow_and_can_be_cancelled() {
    let (_root, dirs) = two_log_dirs();
    let pair = Pair::with(&[("min.insync.replicas", "1")], [&[("log.dirs", &dirs), CHUNK], &[]]).await;
    pair.set("replica.alter.log.dirs.io.max.bytes.per.second", "1000").await;
    pair.publish_to_follower().await;
    for _ in 0..15 {
        assert_eq!(pair.produce_to(0, &[0; 20_000], 1, 10_000).await.0, ErrorCode::None);
    }
    let (here, there) = (log_dir_of(&pair.leader, 0), other_log_dir(&pair.leader, 0));
    let partition = pair.replica(&pair.leader);
    assert_eq!(alter(&pair.leader, TOPIC, 0, &there).await, ErrorCode::None);
    assert_eq!(alter(&pair.leader, TOPIC, 0, &there).await, ErrorCode::None, "repeating the request should succeed");
    until("some records are copied", || partition.future().is_some_and(|it| it.log.end_offset() > Offset(0))).await;
    let [(false, 0), (true, lag)] = describe_log_dirs(&pair.leader).await[..] else {
        panic!("DescribeLogDirs did not list one current log without lag and one future log")
    };
    assert!(lag > 0, "the future replica should lag: it copies 300,000 bytes at 1,000 bytes per second");
    // Delete records during the move: the throttled future replica should hold back the low watermark.
    until("all records are committed", || partition.log().high_watermark() == Offset(15)).await;
    partition.delete_records(Offset(2)).unwrap().unwrap();
    until("the follower has deleted the records", || pair.replica(&pair.follower).log().start_offset() == Offset(2))
        .await;
    assert_eq!(partition.low_watermark(), Ok(Offset(0)));
    assert_eq!(alter(&pair.leader, TOPIC, 0, &here).await, ErrorCode::None, "cancelling the move should succeed");
    assert!(partition.future().is_none());
    until("all replicas have deleted the records", || partition.low_watermark() == Ok(Offset(2))).await;
    assert_eq!(describe_log_dirs(&pair.leader).await, [(false, 0)]);
    assert_eq!(log_dir_of(&pair.leader, 0), here);
    // Start the move again, and stop the node before the move completes.
    assert_eq!(alter(&pair.leader, TOPIC, 0, &there).await, ErrorCode::None);
    let future = partition.future().unwrap();
    until("some records are copied again", || future.log.end_offset() > Offset(0)).await;
    let stop_started = host::clock::monotonic();
    pair.stop().await;
    assert!(stop_started.elapsed_ms() < 15_000, "shutdown should not wait for the throttle");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_that_are_impossible_fail_with_kafkas_errors() {
    let (_root, dirs) = two_log_dirs();
    let pair = Pair::with(&[], [&[("log.dirs", &dirs)], &[]]).await;
    let there = other_log_dir(&pair.leader, 0);
    let leader = &pair.leader;
    assert_eq!(alter(leader, TOPIC, 0, "/nowhere".as_ref()).await, ErrorCode::LogDirNotFound);
    assert_eq!(alter(leader, "absent", 0, &there).await, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(alter(leader, TOPIC, 7, &there).await, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(alter(leader, "", -1, &there).await, ErrorCode::UnknownTopicOrPartition);
    // Make the future replica's disk fail. The broker should cancel the move and reject a new move to that directory.
    pair.set("replica.alter.log.dirs.io.max.bytes.per.second", "0").await;
    assert_eq!(pair.produce(1, 10_000).await, (ErrorCode::None, 0));
    assert_eq!(alter(leader, TOPIC, 0, &there).await, ErrorCode::None);
    let partition = pair.replica(leader);
    node(leader).replicas.logs.future_log_failed(&at(0), &StorageError::Failed("no such disk".into()));
    pair.set("replica.alter.log.dirs.io.max.bytes.per.second", "100000").await;
    until("the move is cancelled", || partition.future().is_none()).await;
    assert_eq!(pair.produce(1, 10_000).await, (ErrorCode::None, 1));
    assert_eq!(alter(leader, TOPIC, 0, &there).await, ErrorCode::KafkaStorageError);
    pair.stop().await;
}
