//! Tests ISR changes against a fake controller. Broker 1 leads a partition with the replicas 1, 2 and 3.

use std::sync::atomic::{AtomicUsize, Ordering};

use controller_server::ControllerError;
use metadata::Image;
use metadata::records::RegisterBrokerRecord;
use model::{Offset, Timestamp, TopicPartition};
use replication::leader::PartitionLeadership;
use replication::validate::Rules;
use storage::log::{Log, LogConfig, OpenOptions};

use super::*;
use crate::brokers::Brokers;
use crate::metrics::BrokerMetrics;

const LEADER_EPOCH: i32 = 3;

struct Case {
    partitions: Partitions,
    partition: Arc<Partition>,
    unsent: UnsentIsrChanges,
    _dir: tempfile::TempDir,
}

/// A controller that responds to each request by calling `respond`.
struct FakeController<F> {
    respond: F,
    pauses: AtomicUsize,
}

type Response = Result<AlterPartitionResponse, ControllerError>;

impl<F: Fn(AlterPartitionRequest) -> Response + Send + Sync> ControllerChannel<AlterPartitionRequest>
    for FakeController<F>
{
    async fn call(&self, request: AlterPartitionRequest) -> Response {
        (self.respond)(request)
    }

    async fn pause(&self) {
        self.pauses.fetch_add(1, Ordering::Relaxed);
    }
}

impl Case {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::open(OpenOptions::new(dir.path(), LogConfig::default()), Timestamp(0)).unwrap();
        let (mut image, brokers) = (Image::default(), Arc::new(Brokers::default()));
        for id in 1..=3 {
            let (broker_id, broker_epoch) = (NodeId(id), BrokerEpoch(10 + i64::from(id)));
            image.replay(&RegisterBrokerRecord { broker_id, broker_epoch, fenced: false, ..Default::default() }.into());
        }
        brokers.update(&image);
        let partitions = Partitions::default();
        let id = TopicPartition::new("t", 0);
        let partition = Partition::new(id, host::random::uuid(), Arc::new(log), Rules::default(), brokers);
        let partition = partitions.insert(partition);
        let case = Self { partitions, partition, unsent: UnsentIsrChanges::default(), _dir: dir };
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
        };
        let change = self.partition.on_follower_fetch(fetch, LEADER_EPOCH).unwrap();
        change.is_some_and(|change| {
            self.unsent.add(&self.partition, change);
            true
        })
    }

    /// Sends the unsent changes. Returns the partition epoch and the ISR in the request, and how often the sender
    /// paused before a retry.
    async fn send(&self, respond: impl Fn() -> Response + Send + Sync) -> (i32, Vec<i32>, usize) {
        let sent = Mutex::new(None);
        let respond = |request: AlterPartitionRequest| {
            assert_eq!((request.broker_id.0, request.broker_epoch), (1, 11));
            let partition = &request.topics[0].partitions[0];
            let isr = partition.new_isr_with_epochs.iter().map(|replica| replica.broker_id.0).collect();
            *sent.lock() = Some((partition.partition_epoch, isr));
            respond()
        };
        let controller = FakeController { respond, pauses: AtomicUsize::new(0) };
        let metrics = BrokerMetrics::default();
        let sender = AlterPartitionSender {
            metrics: &metrics,
            broker: (NodeId(1), BrokerEpoch(11)),
            partitions: &self.partitions,
            unsent: &self.unsent,
            controller: &controller,
        };
        sender.send(self.unsent.next().await).await;
        let pauses = controller.pauses.load(Ordering::Relaxed);
        let (partition_epoch, isr) = sent.lock().take().unwrap();
        (partition_epoch, isr, pauses)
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
        !self.unsent.unsent.lock().is_empty()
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
    assert_eq!(case.send(|| Err(ControllerError::Unknown)).await, (7, vec![1, 2], 1));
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
