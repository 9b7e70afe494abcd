//! Every event that advances a leader's high watermark wakes the requests that are waiting for the advance.

use bytes::Bytes;
use metadata::Image;
use metadata::records::RegisterBrokerRecord;
use model::batch::{BatchBuilder, BatchSettings};
use model::{BrokerEpoch, Offset, PartitionEpoch, PartitionIndex};
use replication::fetch_sessions::{PartitionKey, Quiet, SessionPartition, TopicKey};
use replication::validate::{Validated, Writers, validate};
use storage::log::{LogConfig, OpenOptions};
use tokio::sync::Notify;

use super::*;
use crate::purgatory::{Alarm, DelayedFetch, FetchIsolation};

const EPOCH: LeaderEpoch = LeaderEpoch(3);

/// Broker 1 leads and is alone in the ISR. Broker 2 has caught up and may join the ISR, so the high watermark waits for
/// broker 2 as well.
struct Case {
    partition: Arc<Partition>,
    brokers: Arc<Brokers>,
    _dir: tempfile::TempDir,
}

fn leadership(partition_epoch: i32, replicas: &[i32]) -> PartitionLeadership {
    let replicas = replicas.iter().copied().map(NodeId).collect();
    PartitionLeadership {
        leader_epoch: EPOCH,
        partition_epoch: PartitionEpoch(partition_epoch),
        replicas,
        isr: vec![NodeId(1)],
        newcomers: Vec::new(),
        directories: Vec::new(),
    }
}

fn record() -> Validated {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(b"value"), &[], Timestamp(1));
    validate(&Bytes::from(batch.build().unwrap().to_vec()), &Rules::default(), Timestamp(1)).unwrap()
}

impl Case {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::open(OpenOptions::new(dir.path(), LogConfig::default()), Timestamp(0)).unwrap();
        let (id, brokers) = (TopicPartition::new("t", PartitionIndex(0).0), Arc::new(Brokers::default()));
        let partition = Partition::new(id, host::random::uuid(), Arc::new(log), Rules::default(), brokers.clone());
        let case = Self { partition: Arc::new(partition), brokers, _dir: dir };
        case.fence(false);
        case.partition.become_leader(NodeId(1), leadership(7, &[1, 2]), 60_000).unwrap();
        // Let broker 2 catch up, then reject the resulting ISR change so that broker 2 stays outside the ISR.
        let change = case.fetch(0).unwrap().unwrap();
        assert_eq!(
            case.partition.on_isr_change_result(&change, IsrChangeResult::Failed(ErrorCode::IneligibleReplica)),
            None
        );
        case
    }

    /// Fences or unfences broker 2 in the metadata; the partition is not notified.
    fn fence(&self, fenced: bool) {
        let mut image = Image::default();
        for id in [1, 2] {
            let record =
                RegisterBrokerRecord { broker_id: NodeId(id), fenced: fenced && id == 2, ..Default::default() };
            image.replay(&record.into());
        }
        self.brokers.update(&image);
    }

    fn fetch(&self, from: i64) -> Result<Option<IsrChange>, ErrorCode> {
        self.fetch_in(EPOCH.0, from)
    }

    fn fetch_in(&self, epoch: i32, from: i64) -> Result<Option<IsrChange>, ErrorCode> {
        let (fetch_offset, log_start) = (Offset(from), Offset(0));
        let fetch = FollowerFetch {
            follower: NodeId(2),
            broker_epoch: BrokerEpoch(-1),
            fetch_offset,
            log_start,
            is_spared: false,
        };
        self.partition.on_follower_fetch(fetch, epoch)
    }

    fn append(&self) -> LeaderAppend {
        self.partition
            .append(&self.partition.try_write_turn().unwrap(), &record(), None, Acks::All, Timestamp(1))
            .ok()
            .unwrap()
    }
}

/// An event that advances the high watermark.
type Trigger = fn(&Case);

#[test]
fn every_advance_of_the_high_watermark_wakes_parked_requests() {
    // Several triggers first fence broker 2. A fenced broker cannot join the ISR, so the high watermark stops waiting
    // for it when it is next computed.
    let triggers: [(&str, Trigger); 7] = [
        ("another producer appends", |case| {
            case.fence(true);
            assert!(case.append().acknowledged.is_some());
        }),
        ("the follower fetches", |case| drop(case.fetch(1))),
        ("the controller responds to an ISR change", |case| {
            let change = case.fetch(0).unwrap().unwrap();
            case.fence(true);
            let _ = case.partition.on_isr_change_result(&change, IsrChangeResult::Failed(ErrorCode::IneligibleReplica));
        }),
        ("the follower is removed from the replicas", |case| {
            case.partition.become_leader(NodeId(1), leadership(8, &[1]), 60_000).unwrap();
        }),
        ("the follower lags for too long", |case| case.partition.set_isr_config(1, -1)),
        ("the follower is fenced", |case| {
            case.fence(true);
            case.partition.on_brokers_changed();
        }),
        ("time passes", |case| {
            case.fence(true);
            let _ = case.partition.on_tick();
        }),
    ];
    for (event, trigger) in triggers {
        let case = Case::new();
        let written = case.append();
        assert_eq!((written.acknowledged, case.partition.log().high_watermark()), (None, Offset(0)), "{event}");
        let (consumer, producer) = (DelayedFetch::new(FetchIsolation::HighWatermark, 1), Arc::new(Notify::new()));
        case.partition.consumer_fetches.park(&consumer, 0);
        case.partition.delayed_produces.park(&producer);
        trigger(&case);
        assert!(case.partition.log().high_watermark() >= Offset(1), "{event}");
        assert_eq!(case.partition.acknowledged(Offset(1), written.leader_term), Some(Ok(())), "{event}");
        let producer_is_woken = std::pin::pin!(producer.notified()).as_mut().enable();
        assert_eq!((consumer.is_woken(), producer_is_woken), (true, true), "{event}");
    }
}

#[test]
fn a_fetch_with_another_leader_epoch_does_not_advance_the_high_watermark() {
    let case = Case::new();
    case.append();
    assert_eq!(case.fetch_in(2, 1), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(case.fetch_in(4, 1), Err(ErrorCode::UnknownLeaderEpoch));
    assert_eq!(case.partition.log().high_watermark(), Offset(0));
    assert!(case.fetch(1).is_ok());
    assert_eq!(case.partition.log().high_watermark(), Offset(1));
}

#[test]
fn a_moved_log_keeps_what_changed_while_its_directories_were_renamed() {
    let (case, target) = (Case::new(), tempfile::tempdir().unwrap());
    case.append();
    case.append();
    let log = Arc::new(Log::open(OpenOptions::new(target.path(), LogConfig::default()), Timestamp(0)).unwrap());
    let dir = storage::dirs::LogDir::new(target.path().to_owned(), host::random::uuid(), Arc::default());
    let future = Arc::new(FutureReplica::new(log.clone(), dir));
    case.partition.begin_move(future.clone());
    let swap = || {
        case.fetch(2).unwrap();
        case.partition.log().increment_log_start_offset(Offset(1)).unwrap();
        Ok(log.clone())
    };
    assert!(case.partition.replace_with_future(&future, swap, Timestamp(1)).unwrap());
    assert!(Arc::ptr_eq(&case.partition.log(), &log));
    assert_eq!((log.start_offset(), log.high_watermark()), (Offset(1), Offset(2)));
}

#[test]
fn a_follower_starts_again_only_if_the_leader_has_deleted_all_that_it_has() {
    let (case, epoch) = (Case::new(), LeaderEpoch(EPOCH.0 + 1));
    case.append();
    case.partition.become_follower(epoch);
    let mut batch = BatchBuilder::new(BatchSettings { leader_epoch: epoch, ..BatchSettings::default() });
    (0..3).for_each(|_| batch.append(None, Some(b"other"), &[], Timestamp(1)));
    let bytes = batch.build().unwrap().to_vec();
    let append = |log_start| {
        let fetched = FetchedRecords { bytes: &bytes, high_watermark: Offset(3), log_start };
        let is_appended = case.partition.append_as_follower(epoch, &fetched, Timestamp(1)).is_ok();
        (is_appended, case.partition.log().start_offset().0, case.partition.log().end_offset().0)
    };
    assert_eq!(append(Offset(0)), (false, 0, 1));
    assert_eq!(append(Offset(1)), (true, 1, 3));
}

#[test]
fn a_follower_rolls_if_it_learns_of_a_trim_together_with_the_next_record() {
    let (case, epoch) = (Case::new(), LeaderEpoch(EPOCH.0 + 1));
    case.append();
    case.partition.become_follower(epoch);
    let log = case.partition.log();
    assert_eq!(log.high_watermark(), Offset(0), "the follower should not know yet that its record is committed");
    let settings = BatchSettings { base_offset: Offset(1), leader_epoch: epoch, ..BatchSettings::default() };
    let mut batch = BatchBuilder::new(settings);
    batch.append(None, Some(b"new"), &[], Timestamp(1));
    let bytes = batch.build().unwrap().to_vec();
    let fetched = FetchedRecords { bytes: &bytes, high_watermark: Offset(1), log_start: Offset(1) };
    case.partition.append_as_follower(epoch, &fetched, Timestamp(1)).unwrap();
    log.delete_before_start(Timestamp(1)).unwrap();
    assert_eq!(log.size(), bytes.len() as u64);
}

impl Case {
    fn with_follower_in_sync() -> Self {
        let case = Self::new();
        let leadership = PartitionLeadership { isr: vec![NodeId(1), NodeId(2)], ..leadership(8, &[1, 2]) };
        case.partition.become_leader(NodeId(1), leadership, 60_000).unwrap();
        case
    }

    /// Lets the partition rest for broker 2, which fetches from `offset` and was told this high watermark.
    fn rest(&self, offset: i64, high_watermark: i64) -> Option<Arc<Alarm>> {
        let alarm = Arc::default();
        let quiet = self.quiet(offset, high_watermark);
        self.partition.begin_follower_rest(NodeId(2), BrokerEpoch(-1), &quiet, &alarm).then_some(alarm)
    }

    /// As [`Case::rest`], for a consumer.
    fn consumer_rest(&self, offset: i64, high_watermark: i64) -> Option<Arc<Alarm>> {
        let alarm = Arc::default();
        self.partition.begin_consumer_rest(&self.quiet(offset, high_watermark), &alarm).then_some(alarm)
    }

    fn quiet(&self, offset: i64, high_watermark: i64) -> Quiet {
        Quiet {
            key: PartitionKey { topic: TopicKey::Id(self.partition.topic_id), partition: PartitionIndex(0) },
            fetch: SessionPartition {
                fetch_offset: Offset(offset),
                max_bytes: 100,
                leader_epoch: Some(EPOCH),
                last_fetched_epoch: None,
                log_start_offset: Offset(0),
            },
            high_watermark: Offset(high_watermark),
            log_start_offset: Offset(0),
        }
    }
}

#[test]
fn a_commit_and_a_new_leader_end_the_rest_of_a_consumer() {
    let case = Case::with_follower_in_sync();
    let alarm = case.consumer_rest(0, 0).unwrap();
    case.append();
    assert_eq!(alarm.take(), [], "the record is not committed");
    case.fetch(1).unwrap();
    assert_eq!(alarm.take(), [case.partition.key()]);
    assert!(case.consumer_rest(0, 1).is_none(), "the consumer lacks a record");
    assert!(case.consumer_rest(1, 0).is_none(), "the consumer lacks the high watermark");

    let alarm = case.consumer_rest(1, 1).unwrap();
    case.partition.become_follower(LeaderEpoch(4));
    assert_eq!(alarm.take(), [case.partition.key()]);
    assert!(case.consumer_rest(1, 1).is_none());
}

#[test]
fn a_partition_rests_only_for_a_follower_with_nothing_to_learn() {
    assert!(Case::new().rest(0, 0).is_none(), "the follower is not in the ISR");
    let case = Case::with_follower_in_sync();
    case.append();
    assert!(case.rest(0, 0).is_none(), "the follower lacks a record");
    assert!(case.rest(1, 1).is_none(), "no read has compared the logs");
    assert_eq!(case.partition.log().high_watermark(), Offset(0));
    case.fetch(1).unwrap();
    assert!(case.rest(1, 0).is_none(), "the follower lacks the high watermark");
    assert!(case.rest(1, 1).is_some());
}

#[test]
fn appends_and_new_metadata_end_a_rest() {
    let changes: [fn(&Case); 4] = [
        |case| _ = case.append(),
        |case| case.partition.become_leader(NodeId(1), leadership(9, &[1, 2]), 60_000).unwrap(),
        |case| {
            let next = PartitionLeadership { leader_epoch: LeaderEpoch(4), ..leadership(9, &[1, 2]) };
            case.partition.become_leader(NodeId(1), next, 60_000).unwrap();
        },
        |case| case.partition.become_follower(LeaderEpoch(4)),
    ];
    for change in changes {
        let case = Case::with_follower_in_sync();
        let alarm = case.rest(0, 0).unwrap();
        assert_eq!(alarm.take(), []);
        change(&case);
        assert_eq!(alarm.take(), [case.partition.key()]);
        assert!(case.rest(0, 0).is_none());
    }
}

fn batch_of_producer(is_transactional: bool) -> Bytes {
    let (producer_id, producer_epoch, base_sequence) =
        (model::ProducerId(0), model::ProducerEpoch(0), model::Sequence(0));
    let mut batch = BatchBuilder::new(BatchSettings {
        producer_id,
        producer_epoch,
        base_sequence,
        is_transactional,
        ..BatchSettings::default()
    });
    batch.append(None, Some(b"value"), &[], Timestamp(1));
    batch.build().unwrap()
}

#[test]
fn a_copy_keeps_its_epochs_through_an_election_and_its_end_frees_the_producer_ids() {
    let (case, now, next_epoch) = (Case::new(), Timestamp(1), LeaderEpoch(4));
    let (partition, log) = (&case.partition, case.partition.log());
    let allow = |writers| partition.rules.store(Arc::new(Rules { writers, ..Rules::default() }));
    let copy = |epoch, offset: i64| {
        let mut bytes = batch_of_producer(true).to_vec();
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        bytes[12..16].copy_from_slice(&1i32.to_be_bytes());
        partition
            .append_copied(epoch, &Copied { end: log.end_offset(), from: Offset(offset), bytes: &bytes }, now)
            .is_ok()
    };
    let own = validate(&batch_of_producer(false), &Rules::default(), now).unwrap();
    let produce = || partition.append(&partition.try_write_turn().unwrap(), &own, None, Acks::All, now).ok();

    allow(Writers::Mirror);
    assert!(copy(EPOCH, 50) && produce().is_none());
    partition
        .become_leader(NodeId(1), PartitionLeadership { leader_epoch: next_epoch, ..leadership(8, &[1]) }, 1)
        .unwrap();
    assert!(!copy(EPOCH, 51) && copy(next_epoch, 51));
    assert_eq!(Vec::from_iter(log.leader_epochs().entries()), [(LeaderEpoch(1), Offset(50))]);
    assert_eq!(partition.end_offset_for_epoch(EPOCH), (LeaderEpoch(1), Offset(52)));

    allow(Writers::EndingMirror);
    assert!(!copy(next_epoch, 52) && produce().is_none());
    assert_eq!(partition.stop_copy(next_epoch, Offset(50), now).ok().unwrap().1, 1);
    allow(Writers::Clients);
    assert_eq!((log.last_stable_offset(), produce().unwrap().appended.first_offset), (Offset(54), Offset(54)));
}

#[test]
fn a_copy_does_not_end_below_the_offset_that_another_replica_may_start_at() {
    let Case { partition, .. } = &Case::new();
    partition.rules.store(Arc::new(Rules { writers: Writers::EndingMirror, ..Rules::default() }));
    assert!(partition.stop_copy(EPOCH, Offset(50), Timestamp(1)).is_ok());
    assert_eq!((partition.log().start_offset(), partition.log().end_offset()), (Offset(50), Offset(51)));
}

#[test]
fn an_empty_copy_keeps_its_start_if_that_is_within_its_first_batch() {
    let Case { partition, .. } = &Case::new();
    let (log, from, now) = (partition.log(), Offset(52), Timestamp(1));
    partition.rules.store(Arc::new(Rules { writers: Writers::Mirror, ..Rules::default() }));
    let settings = BatchSettings { base_offset: Offset(50), leader_epoch: LeaderEpoch(1), ..BatchSettings::default() };
    let mut batch = BatchBuilder::new(settings);
    for _ in 0..4 {
        batch.append(None, Some(b"value"), &[], now);
    }
    for bytes in [&[][..], &batch.build().unwrap()] {
        assert!(partition.append_copied(EPOCH, &Copied { end: log.end_offset(), from, bytes }, now).is_ok());
        assert_eq!(log.start_offset(), from);
    }
    assert_eq!(log.end_offset(), Offset(54));
}
