//! Delayed fetches are woken when they have enough bytes, and not before.

use bytes::Bytes;
use model::batch::{BatchBuilder, BatchSettings};
use model::{LeaderEpoch, SecurityProtocol, Timestamp};
use replication::validate::{Rules, validate};
use storage::log::{LogConfig, OpenOptions};
use wire::Session;

use super::*;
use crate::purgatory::DelayedFetchLimit;

/// A log and the fetches that are parked on its partition.
struct Case {
    log: Log,
    fetches: DelayedFetches,
    _dir: tempfile::TempDir,
}

impl Case {
    fn new(segment_bytes: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = LogConfig { segment_bytes, ..LogConfig::default() };
        let log = Log::open(OpenOptions::new(dir.path(), config), Timestamp(0)).unwrap();
        Self { log, fetches: DelayedFetches::default(), _dir: dir }
    }

    /// Appends a batch of exactly `bytes` bytes.
    fn append(&self, bytes: usize) {
        let empty = batch(0).len();
        let batch = (0..bytes).rev().map(|value| batch(value.min(bytes - empty))).find(|batch| batch.len() == bytes);
        let rules = Rules::default();
        let validated = validate(&batch.unwrap(), &rules, Timestamp(1)).unwrap();
        self.log.append_as_leader(&validated, LeaderEpoch(0), Timestamp(1)).ok().unwrap();
        self.log.set_high_watermark(self.log.end_offset());
        self.fetches.on_new_records(&self.log);
    }

    /// Simulates a read of this partition up to the log end offset, leaving space for `room` more bytes. `at` is the
    /// partition's position in the fetch.
    fn plan(&self, fetch: &DelayedFetch, at: usize, room: usize) {
        fetch.record_read(at, self.log.end_offset(), false, Some(room));
    }
}

fn batch(value_len: usize) -> Bytes {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(&vec![0; value_len]), &[], Timestamp(1));
    Bytes::from(batch.build().unwrap().to_vec())
}

#[test]
fn a_fetch_is_woken_when_its_partitions_together_reach_min_bytes() {
    let partitions = [Case::new(1 << 20), Case::new(1 << 20)];
    let fetch = DelayedFetch::new(FetchIsolation::HighWatermark, 2);
    partitions.iter().enumerate().for_each(|(at, partition)| partition.fetches.park(&fetch, at));
    partitions[0].append(100);
    assert!(fetch.is_woken(), "a fetch that has not read yet should be woken by any new record");
    partitions.iter().enumerate().for_each(|(at, partition)| partition.plan(&fetch, at, 1000));
    fetch.set_missing(400);
    partitions[0].append(200);
    partitions[1].append(199);
    assert!(!fetch.is_woken(), "the fetch should still wait for one more byte");
    partitions[1].append(100);
    assert!(fetch.is_woken());
}

#[test]
fn bytes_that_do_not_fit_into_the_response_wake_a_fetch_unless_it_is_held_back() {
    let partition = Case::new(1 << 20);
    let fetch = DelayedFetch::new(FetchIsolation::LogEnd, 1);
    partition.fetches.park(&fetch, 0);
    partition.plan(&fetch, 0, 250);
    fetch.set_missing(400);
    partition.append(250);
    assert!(!fetch.is_woken());
    partition.append(100);
    assert!(fetch.is_woken());
    partition.fetches.wake();
    assert!(fetch.is_woken(), "changes other than appends should wake the fetch");
    // An append must not wake a throttled fetch, although it lacks only one byte.
    fetch.record_read(0, Offset(0), false, None);
    fetch.set_missing(1);
    partition.append(200);
    assert!(!fetch.is_woken());
}

#[test]
fn a_new_segment_wakes_only_a_fetch_that_already_has_records() {
    let partition = Case::new(1000);
    let fetch = DelayedFetch::new(FetchIsolation::HighWatermark, 1);
    partition.fetches.park(&fetch, 0);
    partition.append(900);
    partition.plan(&fetch, 0, 1 << 20);
    fetch.set_missing(10_000);
    // The first append woke the fetch. Calling `is_woken` clears that wake-up.
    assert!(fetch.is_woken());
    partition.append(900);
    assert!(!fetch.is_woken(), "a new segment should not wake a fetch that has no records yet");
    partition.append(900);
    assert!(fetch.is_woken(), "the fetch should be woken, since a response cannot span two segments");
}

#[test]
fn completed_fetches_are_removed() {
    let fetches = DelayedFetches::default();
    for _ in 0..10_000 {
        fetches.park(&DelayedFetch::new(FetchIsolation::LogEnd, 1), 0);
    }
    assert!(fetches.parked.lock().len() < 100);
}

#[test]
fn greedy_connections_cannot_use_up_the_delayed_fetch_limit() {
    let limit = DelayedFetchLimit::default();
    let session = Session::new([127, 0, 0, 1].into(), "PLAINTEXT".into(), SecurityProtocol::Plaintext);
    let connection = || Session { delayed_partitions: Arc::default(), ..session.clone() };
    let greedy: Vec<_> = (0..40).map(|_| connection()).collect();
    let mut permits: Vec<_> =
        greedy.iter().flat_map(|session| std::iter::from_fn(|| limit.acquire(session, 1000, false))).collect();
    assert!(permits.len() > 400, "over 400 fetches should be parked, but only {} were", permits.len());
    let honest = connection();
    assert!(limit.acquire(&honest, 100, false).is_some());
    assert!(limit.acquire(&honest, 400_000, true).is_some(), "followers should have their own limit");
    permits.clear();
    assert!(limit.is_empty());
    assert!(limit.acquire(&greedy[0], 100_000, false).is_some());
}
