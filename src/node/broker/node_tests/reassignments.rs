//! When a partition is moved off a broker, the broker deletes its replica at once. The partition can be moved back.

use controller::{AlterReassignments, ReassignedPartition};
use model::TopicPartition;
use storage::log::LogConfig;

use super::*;

impl Pair {
    /// Reassigns partition 0 to these brokers.
    async fn reassign(&self, brokers: &[i32]) {
        let replicas = Some(brokers.iter().map(|id| NodeId(*id)).collect());
        let wanted = ReassignedPartition { partition: PartitionIndex(0), replicas };
        let topics = vec![(TOPIC.to_owned(), vec![wanted])];
        let event = Event::AlterReassignments(AlterReassignments { topics, allow_replication_factor_change: true });
        match decide(&self.leader, event).await {
            Reply::AlterReassignments(results) => {
                for (_, result) in &results[0].partitions {
                    assert!(result.is_ok(), "{result:?}");
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn is_here(&self, broker: &Running) -> bool {
        let log = node(broker).replicas.logs.get(&TopicPartition::new(TOPIC, 0));
        assert_eq!(log.is_some(), node(broker).replicas.partitions.get(self.topic, PartitionIndex(0)).is_some());
        log.is_some()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_rejects_records_and_deletes_its_log_when_the_partition_is_moved_away() {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let old_replica = pair.replica(&pair.leader);
    let dir = old_replica.log().dir();
    pair.reassign(&[2]).await;
    until("the leader has resigned", || !old_replica.is_leader()).await;
    assert_eq!(pair.produce(1, 1_000).await.0, ErrorCode::NotLeaderOrFollower);
    until("the log is deleted", || !dir.exists()).await;
    assert!(!pair.is_here(&pair.leader));
    pair.publish_to_follower().await;
    // `pair.leader` (broker 1) and `pair.follower` (broker 2) are named after their initial roles.
    assert!(pair.replica(&pair.follower).is_leader() && pair.is_here(&pair.follower));

    // Assign the partition to broker 1 again. Its old log is gone, so it must fetch the record as a follower.
    pair.reassign(&[1, 2]).await;
    pair.publish_to_follower().await;
    until("the new replica has caught up", || {
        let here = node(&pair.leader).replicas.partitions.get(pair.topic, PartitionIndex(0));
        here.is_some_and(|it| it.log().end_offset() == Offset(1) && !it.is_leader())
    })
    .await;
    assert!(pair.is_here(&pair.leader));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_deletes_its_log_when_the_partition_is_moved_away() {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    pair.reassign(&[1]).await;
    pair.publish_to_follower().await;
    assert!(!pair.is_here(&pair.follower) && pair.is_here(&pair.leader));
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 1), "acks=all should not wait for broker 2");
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moving_a_partition_away_and_back_replaces_a_log_that_cannot_be_opened() {
    let pair = Pair::start("1").await;
    let logs = &node(&pair.follower).replicas.logs;
    let dir = logs.dirs().next().unwrap().path().join(format!("{TOPIC}-0"));
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("partition.metadata"), "damaged").unwrap();
    logs.load(|_| LogConfig::default(), |_, _| false, |_| None, host::clock::now());
    pair.publish_to_follower().await;
    assert!(!pair.is_here(&pair.follower));

    pair.reassign(&[1]).await;
    pair.publish_to_follower().await;
    assert!(!dir.exists(), "the damaged log should be deleted");
    pair.reassign(&[1, 2]).await;
    pair.publish_to_follower().await;
    assert!(pair.is_here(&pair.follower));
    pair.stop().await;
}
