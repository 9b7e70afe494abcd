//! Tests ISR changes against a fake controller. Broker 1 leads a partition with the replicas 1, 2 and 3.

use std::io;
use std::sync::atomic::Ordering;

use model::{BrokerEpoch, Offset};
use replication::leader::PartitionLeadership;

use super::*;
use crate::tests::{LEADER_EPOCH, TestBroker};

struct Case {
    broker: TestBroker,
    partition: Arc<Partition>,
}

type Response = io::Result<AlterPartitionResponse>;

impl Case {
    fn new() -> Self {
        let broker = TestBroker::new();
        let case = Self { partition: broker.create("t", &[1, 2, 3], &[1]), broker };
        case.apply_metadata(7, &[1]);
        case
    }

    /// Applies a new partition epoch and ISR, as the metadata publisher does.
    fn apply_metadata(&self, partition_epoch: i32, isr: &[i32]) {
        let leadership = PartitionLeadership {
            leader_epoch: LeaderEpoch(LEADER_EPOCH),
            partition_epoch: PartitionEpoch(partition_epoch),
            replicas: vec![NodeId(1), NodeId(2), NodeId(3)],
            isr: isr.iter().copied().map(NodeId).collect(),
            newcomers: Vec::new(),
            directories: Vec::new(),
        };
        self.partition.become_leader(NodeId(1), leadership, 60_000).unwrap();
    }

    /// Simulates a fetch by a follower that has caught up. Returns true if the follower is proposed for the ISR.
    fn fetch(&self, follower: i32) -> bool {
        let fetch = FollowerFetch {
            follower: NodeId(follower),
            broker_epoch: BrokerEpoch(-1),
            fetch_offset: Offset(0),
            log_start: Offset(0),
            is_spared: false,
        };
        let (manager, count) = (&self.broker.replicas.isr, || self.broker.replicas.isr.unsent.lock().len());
        let before = count();
        manager.record_follower_fetch(&self.partition, fetch, LEADER_EPOCH).unwrap();
        count() > before
    }

    /// Sends the unsent changes. Returns the partition epoch and the ISR in the request, and how often the sender
    /// paused before a retry.
    async fn send(&self, respond: impl Fn() -> Response) -> (i32, Vec<i32>, usize) {
        let (manager, controller) = (&self.broker.replicas.isr, &self.broker.controller);
        let responding = async {
            let (request, response) = controller.next_isr_change().await;
            response.send(respond()).unwrap();
            request
        };
        let ((), request) = tokio::join!(manager.send(manager.next().await), responding);
        assert_eq!((request.broker_id.0, request.broker_epoch), (1, 11));
        let partition = &request.topics[0].partitions[0];
        let isr = partition.new_isr_with_epochs.iter().map(|replica| replica.broker_id.0).collect();
        (partition.partition_epoch, isr, controller.pauses.swap(0, Ordering::Relaxed))
    }

    fn altered(&self, partition_epoch: i32, isr: &[i32]) -> Response {
        let partition = AlteredPartition::default()
            .with_leader_epoch(LEADER_EPOCH)
            .with_partition_epoch(partition_epoch)
            .with_isr(isr.iter().copied().map(BrokerId).collect());
        self.respond(partition)
    }

    fn respond(&self, partition: AlteredPartition) -> Response {
        use kafka_protocol::messages::alter_partition_response::TopicData;
        let topic = TopicData::default().with_topic_id(self.partition.topic_id.0).with_partitions(vec![partition]);
        Ok(AlterPartitionResponse::default().with_topics(vec![topic]))
    }

    fn has_unsent(&self) -> bool {
        !self.broker.replicas.isr.unsent.lock().is_empty()
    }
}

#[tokio::test]
async fn the_next_change_is_based_on_the_controllers_response() {
    let case = Case::new();
    assert!(case.fetch(2));
    assert_eq!(case.send(|| case.altered(8, &[1, 2])).await, (7, vec![1, 2], 0));
    assert!(!case.has_unsent() && !case.fetch(2), "broker 2 should already be in the ISR");
    assert!(case.fetch(3));
    assert_eq!(case.send(|| case.altered(9, &[1, 2, 3])).await, (8, vec![1, 2, 3], 0));
}

#[tokio::test]
async fn a_rejected_follower_is_proposed_again_at_its_next_fetch() {
    let case = Case::new();
    assert!(case.fetch(2));
    let refuse = || case.respond(AlteredPartition::default().with_error_code(ErrorCode::IneligibleReplica.code()));
    assert_eq!(case.send(refuse).await, (7, vec![1, 2], 0));
    assert!(!case.has_unsent());
    assert!(case.fetch(2));
    assert_eq!(case.send(|| case.altered(8, &[1, 2])).await, (7, vec![1, 2], 0));
}

#[tokio::test]
async fn a_change_without_a_response_is_sent_again_after_a_pause() {
    let case = Case::new();
    assert!(case.fetch(2));
    assert_eq!(case.send(|| Err(io::ErrorKind::TimedOut.into())).await, (7, vec![1, 2], 1));
    assert!(!case.fetch(3), "no change should be proposed while another is pending");
    let not_controller = || Ok(AlterPartitionResponse::default().with_error_code(ErrorCode::NotController.code()));
    assert_eq!(case.send(not_controller).await, (7, vec![1, 2], 1));
    assert_eq!(case.send(|| case.altered(8, &[1, 2])).await, (7, vec![1, 2], 0));
    assert!(!case.has_unsent());
}

#[tokio::test]
async fn newer_metadata_overrides_a_late_response() {
    let case = Case::new();
    assert!(case.fetch(2));
    let late = || {
        case.apply_metadata(9, &[1]);
        case.altered(8, &[1, 2])
    };
    assert_eq!(case.send(late).await, (7, vec![1, 2], 0));
    assert!(!case.has_unsent());
    assert!(case.fetch(2), "broker 2 should be proposed again: the newer metadata removed it from the ISR");
    assert_eq!(case.send(|| case.altered(10, &[1, 2])).await, (9, vec![1, 2], 0));
}

#[tokio::test]
async fn the_changes_of_a_large_broker_go_in_requests_that_the_controller_takes() {
    let case = Case::new();
    assert!(case.fetch(2));
    let manager = &case.broker.replicas.isr;
    let (topic, _, change) = manager.next().await.remove(0);
    manager.unsent.lock().extend((0..70_000).map(|index| (topic, PartitionIndex(index), change.clone())));
    let mut sent = Vec::new();
    while case.has_unsent() {
        let changes = manager.next().await;
        // A partition and its three replicas are four elements.
        assert!(4 * changes.len() < 250_000);
        sent.extend(changes.into_iter().map(|(_, index, _)| index.0));
    }
    assert!(sent.into_iter().eq(0..70_000));
}
