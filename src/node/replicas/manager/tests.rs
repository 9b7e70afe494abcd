//! Appends, reads and changes of role, without a node.

mod hiding;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metadata::records::{PartitionChangeRecord, RemoveTopicRecord};
use model::batch::{BatchBuilder, BatchSettings};
use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionIndex, TransactionCheck};

use super::append::AppendParams;
use super::delayed_produce::{DelayedProduce, wait_for_isr};
use super::delete_records::DelayedDelete;
use super::fetch::{FetchParams, FetchPartition, FetchResult, Found, PartitionRead, Reader};
use super::offsets::Requester;
use crate::read::{Batches, ReadFailure, Records};
use crate::tests::{LEADER_EPOCH, TestBroker};
use crate::{Acks, FetchIsolation, LeaderAppend, Partition};

const CONSUMER: Reader = Reader::Consumer { from_followers: false, wants_every_batch: false, is_scan: false };
const FOLLOWER: Reader = Reader::Follower(NodeId(2), BrokerEpoch(12));
const ACKS_ALL: AppendParams = AppendParams { acks: Acks::All, transaction: TransactionCheck::Ongoing };
const LONG: Duration = Duration::from_secs(600);

fn batch(records: usize) -> Bytes {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    (0..records).for_each(|_| batch.append(None, Some(b"value"), &[], host::clock::now()));
    batch.build().unwrap()
}

fn at(partition: &Partition, offset: i64) -> [FetchPartition; 1] {
    [FetchPartition {
        topic: partition.topic_id,
        denial: None,
        index: partition.id.partition,
        fetch_offset: Offset(offset),
        max_bytes: i32::MAX,
        leader_epoch: -1,
        last_fetched_epoch: -1,
        log_start: Offset(0),
    }]
}

fn params(reader: Reader) -> FetchParams {
    FetchParams {
        committed_only: false,
        by_id: true,
        max_bytes: usize::MAX,
        reader,
        client_rack: None,
        min_bytes: 1,
        max_wait_ms: LONG.as_millis() as u64,
    }
}

fn only(mut result: FetchResult) -> Result<Found, ReadFailure> {
    result.partitions.remove(0).map(|PartitionRead { found, .. }| found)
}

impl TestBroker {
    fn produce(&self, partition: &Arc<Partition>, records: usize) -> LeaderAppend {
        let thread = replication::validate::Thread::Own;
        let ratios = Default::default();
        let mut validator = super::validation::Validator::new(thread, true, &ratios);
        let validation = validator.validate_if_quick(partition, &batch(records)).unwrap();
        self.replicas.append(&partition.try_write_turn().unwrap(), partition, validation, ACKS_ALL).unwrap()
    }

    fn read(&self, partition: &Partition, offset: i64, reader: Reader) -> Result<Found, ReadFailure> {
        only(self.replicas.read_now(&at(partition, offset), &params(reader)))
    }
}

#[test]
fn a_read_has_the_same_boundaries_in_a_file_and_in_memory() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1], &[1]);
    for records in [1, 3, 2] {
        broker.produce(&partition, records);
    }
    let Ok(Found::Batches(Records { batches: Batches::File(slice), .. })) = broker.read(&partition, 2, CONSUMER) else {
        panic!("the read should find batches in a file")
    };
    let (first, second) = (batch(3).len(), batch(2).len());
    for batches in [Batches::Memory(slice.read_all().unwrap()), Batches::File(slice)] {
        let found: Vec<_> =
            batches.boundaries(Offset(9)).unwrap().into_iter().map(|it| (it.offsets, it.bytes)).collect();
        assert_eq!(found, [(Offset(1)..=Offset(3), 0..first), (Offset(4)..=Offset(5), first..first + second)]);
        assert_eq!(batches.size(), first + second);
        assert_eq!(batches.boundaries(Offset(4)).unwrap().len(), 1);
        let part = batches.part(first..first + second).boundaries(Offset(9)).unwrap();
        assert_eq!((part.len(), part[0].offsets.clone()), (1, Offset(4)..=Offset(5)));
    }
}

#[test]
fn a_fetch_waits_for_its_minimum_only_if_it_leaves_no_records_behind() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1, 2], &[1]);
    for _ in 0..3 {
        broker.produce(&partition, 1);
    }
    let limit = batch(1).len() * 5 / 2;
    for reader in [CONSUMER, FOLLOWER] {
        for (of_partition, of_response) in [(limit, usize::MAX), (limit * 10, limit), (1, usize::MAX)] {
            let params = FetchParams { min_bytes: limit, max_bytes: of_response, ..params(reader) };
            let is_answered = |offset| {
                let requested =
                    at(&partition, offset).map(|it| FetchPartition { max_bytes: of_partition as i32, ..it });
                broker.replicas.read_now(&requested, &params).is_enough(&params)
            };
            assert_eq!([0, 2].map(is_answered), [true, false], "{reader:?}, limits {of_partition} and {of_response}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_parked_fetch_is_answered_when_a_batch_does_not_fit() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1], &[1]);
    let size = batch(1).len();
    let requested = at(&partition, 0).map(|it| FetchPartition { max_bytes: size as i32, ..it });
    let params = FetchParams { min_bytes: size * 100, ..params(CONSUMER) };
    let mut fetch = pin!(broker.replicas.read_when_ready(&requested, &params, None, || false));
    for _ in 0..2 {
        assert!(host::task::timeout(LONG / 10, fetch.as_mut()).await.is_err(), "all records fit so far");
        broker.produce(&partition, 1);
    }
    assert_eq!(host::task::timeout(LONG / 10, fetch).await.unwrap().bytes(), size);
}

#[tokio::test]
async fn a_read_below_the_local_start_differs_from_one_past_the_end() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1], &[1]);
    broker.produce(&partition, 5);
    broker.replicas.delete_before("t", PartitionIndex(0), 3).await.map(drop).unwrap();
    assert_eq!(broker.read(&partition, 2, CONSUMER).unwrap_err(), ReadFailure::BelowLogStart(Offset(3)));
    assert_eq!(broker.read(&partition, 6, CONSUMER).unwrap_err(), ErrorCode::OffsetOutOfRange.into());
    let requester = Requester { isolation: FetchIsolation::HighWatermark, of_any_replica: false };
    let offset = |time| match broker.replicas.offset_at("t", PartitionIndex(0), -1, time, requester) {
        Ok(super::offsets::OffsetLookup::Found(Some((_, offset, _)))) => offset,
        _ => panic!("there is no offset for the timestamp {time}"),
    };
    assert_eq!((offset(-2), offset(-1)), (Offset(3), Offset(5)));
}

#[tokio::test]
async fn a_producer_and_a_consumer_wait_for_the_follower() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1, 2], &[1, 2]);
    let append = broker.produce(&partition, 1);
    let (from_start, params) = (at(&partition, 0), params(CONSUMER));
    let delayed = vec![DelayedProduce::new((), partition.clone(), &append)];
    let mut producing = pin!(wait_for_isr(delayed, LONG, |(), error| panic!("{error}")));
    let mut consuming = pin!(broker.replicas.read_when_ready(&from_start, &params, None, || false));
    assert!(matches!(broker.read(&partition, 0, FOLLOWER), Ok(Found::Batches { .. })));
    tokio::select! {
        biased;
        () = &mut producing => panic!("the follower has not confirmed the record"),
        read = &mut consuming => panic!("the record is not committed: {read:?}"),
        () = std::future::ready(()) => {}
    }
    assert!(matches!(broker.read(&partition, 1, FOLLOWER), Ok(Found::Nothing)));
    producing.await;
    assert!(matches!(only(consuming.await), Ok(Found::Batches { .. })));
}

#[tokio::test]
async fn a_replica_follows_the_metadata_from_leader_to_follower_to_deleted() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1, 2], &[1, 2]);
    let (topic_id, partition_id) = (partition.topic_id, partition.id.partition);
    let delayed = vec![DelayedProduce::new((), partition.clone(), &broker.produce(&partition, 1))];
    broker.apply([PartitionChangeRecord { topic_id, partition_id, leader: NodeId(2), ..Default::default() }.into()]);
    let mut errors = Vec::new();
    wait_for_isr(delayed, LONG, |(), error| errors.push(error)).await;
    assert_eq!(errors, [ErrorCode::NotLeaderOrFollower]);
    assert_eq!(
        broker.replicas.fetchers.followed((topic_id, partition_id)),
        [(NodeId(2), LeaderEpoch(LEADER_EPOCH + 1))]
    );

    broker.apply([RemoveTopicRecord { topic_id, ..Default::default() }.into()]);
    assert_eq!(broker.read(&partition, 0, CONSUMER).unwrap_err(), ErrorCode::UnknownTopicId.into());
    assert!(broker.replicas.fetchers.followed((topic_id, partition_id)).is_empty());
    assert!(broker.replicas.logs.all().is_empty());
    broker.replicas.stop().await;
}

#[tokio::test]
async fn the_directory_of_a_new_replica_is_reported_once() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1], &[1]);
    for _ in 0..2 {
        broker.replicas.assignments.send().await;
    }
    let requests = broker.controller.assignments.lock();
    let reported: Vec<_> =
        requests.iter().flat_map(|it| &it.directories).map(|it| (it.id, it.topics[0].topic_id)).collect();
    assert_eq!(reported, [(broker.replicas.logs.online_ids()[0].0, partition.topic_id.0)]);
}

#[test]
fn a_follower_that_ends_in_a_gap_between_epochs_is_told_so_with_the_next_records() {
    let broker = TestBroker::new();
    let partition = broker.create("compacted", &[1, 2], &[1]);
    broker.produce(&partition, 2);
    // What a copy of a compacted log has: the next epoch's first records are gone.
    let mut later = batch(1).to_vec();
    later[..8].copy_from_slice(&7_i64.to_be_bytes());
    later[12..16].copy_from_slice(&(LEADER_EPOCH + 1).to_be_bytes());
    partition.log().append_as_follower(&later, LeaderEpoch(LEADER_EPOCH + 1), host::clock::now()).unwrap();
    let is_told = |offset, reader| {
        let mut requested = at(&partition, offset);
        requested[0].last_fetched_epoch = LEADER_EPOCH;
        let read = broker.replicas.read_now(&requested, &params(reader)).partitions.remove(0).unwrap();
        assert!(!matches!(read.found, Found::Diverging(..)), "a follower on Kafka would truncate");
        read.is_tail_compacted
    };
    assert_eq!([is_told(5, FOLLOWER), is_told(2, FOLLOWER), is_told(5, CONSUMER)], [true, false, false]);
}

#[test]
fn a_follower_outside_the_isr_counts_only_once_it_has_dropped_what_the_leader_has_deleted() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1, 2], &[1]);
    broker.produce(&partition, 2);
    partition.delete_records(Offset(2)).unwrap().unwrap();
    broker.replicas.logs.dirs().for_each(|dir| broker.replicas.logs.store_starts(dir));
    let known_start = [0, 2].map(|log_start| {
        let mut requested = at(&partition, 2);
        requested[0].log_start = Offset(log_start);
        only(broker.replicas.read_now(&requested, &params(FOLLOWER))).unwrap();
        partition.low_watermark().unwrap()
    });
    assert_eq!(known_start, [Offset::NONE, Offset(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_deletion_with_a_timeout_of_zero_waits_while_another_task_stores_the_start() {
    let broker = TestBroker::new();
    let partition = broker.create("t", &[1], &[1]);
    broker.produce(&partition, 5);
    // The request finds nothing to store, as if another task had just taken over that work.
    let delayed = vec![DelayedDelete { at: 0, partition: partition.clone(), target_offset: Offset(3) }];
    let mut waiting = pin!(broker.replicas.wait_for_deletions(delayed, Duration::ZERO, |_, _| {}));
    let early = host::task::timeout(Duration::from_millis(500), waiting.as_mut()).await;
    assert!(early.is_err(), "the request should wait for this broker's disk");
    partition.delete_records(Offset(3)).unwrap().unwrap();
    broker.replicas.logs.dirs().for_each(|dir| broker.replicas.logs.store_starts(dir));
    assert!(waiting.await.is_empty(), "the deletion should not time out");
}

#[tokio::test]
async fn many_directory_assignments_go_in_several_requests() {
    let (broker, id) = (TestBroker::new(), host::random::uuid());
    (0..4_500).for_each(|index| broker.replicas.assignments.add(id, model::PartitionIndex(index), id));
    broker.replicas.assignments.send().await;
    let requests = broker.controller.assignments.lock();
    let sizes = Vec::from_iter(requests.iter().map(|request| request.directories[0].topics[0].partitions.len()));
    assert_eq!(sizes, [2_000, 2_000, 500]);
}
