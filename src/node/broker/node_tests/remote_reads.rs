//! Reads of a tiered topic whose first segments are only in a folder, and a follower that starts from there.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest};
use model::batch::{Batch, Batches, EndTransactionMarker, empty_batch_header};
use model::{ProducerEpoch, ProducerId, Sequence};
use replication::AppendOrigin;
use replication::validate::{Rules, validate};

use super::*;

const TIERED: &str = "tiered";
/// The offsets below this one are only in the folder, in segments of three.
const LOCAL_START: i64 = 9;

pub(super) struct Tiered {
    pub pair: Pair,
    pub topic: TopicId,
    /// The timestamp of offset 0. Each offset is 10 ms later than the one before.
    first_timestamp: Timestamp,
    pub store: tempfile::TempDir,
}

impl Tiered {
    /// Starts without records. The follower has not heard of the topic, and may have a store of its own.
    pub async fn empty(of_follower: Option<&Path>) -> Self {
        let store = tempfile::tempdir().unwrap();
        let urls = [store.path(), of_follower.unwrap_or(store.path())].map(|path| format!("file://{}", path.display()));
        let [leader, follower] = urls.each_ref().map(|url| {
            [
                ("ottla.remote.storage.timeout.ms", "600000"),
                ("ottla.remote.storage.counter.interval.ms", "100"),
                ("remote.log.storage.system.enable", "true"),
                ("ottla.remote.storage.url", url.as_str()),
                ("remote.log.manager.task.interval.ms", "20"),
                ("remote.fetch.max.wait.ms", "20000"),
                ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
            ]
        });
        let pair = Pair::with(&[], [&leader, &follower]).await;
        // The follower gets no metadata for a while, so it must not lead the topic that the leader writes to.
        create(&pair, "__remote_log_metadata", &[1], &[]).await;
        let configs = [("remote.storage.enable", "true"), ("local.retention.bytes", "1")];
        let topic = create(&pair, TIERED, &[1, 2], &configs).await;
        Self { pair, topic, first_timestamp: host::clock::now(), store }
    }

    /// Writes ten batches of one record. A transaction begins at offset 1 and is aborted at 7; another begins at 4 and is
    /// aborted at 9, on the disk.
    pub async fn start() -> Self {
        let tiered = Self::empty(None).await;
        let log = tiered.replica(&tiered.pair.leader).log();
        for offset in 0..10 {
            tiered.append(offset);
            if offset % 3 == 2 {
                log.roll(host::clock::now()).unwrap();
            }
        }
        log.set_high_watermark(log.end_offset());
        until("three segments are copied", || log.highest_remote_offset() == Offset(LOCAL_START - 1)).await;
        tiered.retain_from(Offset(LOCAL_START)).await;
        tiered
    }

    /// Repeats the leader's retention check until it has deleted the local segments below `offset`.
    pub async fn retain_from(&self, offset: Offset) {
        let log = self.replica(&self.pair.leader).log();
        until("local retention deletes", || {
            log.enforce_retention(host::clock::now()).unwrap();
            log.local_start_offset() == offset
        })
        .await;
    }

    pub fn replica(&self, running: &Running) -> Arc<Partition> {
        node(running).replicas.partitions.get(self.topic, PartitionIndex(0)).unwrap()
    }

    pub fn append(&self, offset: i64) {
        let timestamp = self.first_timestamp.plus_ms(offset * 10);
        let abort = EndTransactionMarker { commit: false, coordinator_epoch: 0, timestamp };
        let in_transaction = BatchSettings {
            producer_id: ProducerId(offset),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(0),
            is_transactional: true,
            ..BatchSettings::default()
        };
        let (bytes, origin) = match offset {
            7 => (abort.batch(ProducerId(1), ProducerEpoch(0)).unwrap(), AppendOrigin::Coordinator),
            9 => (abort.batch(ProducerId(4), ProducerEpoch(0)).unwrap(), AppendOrigin::Coordinator),
            _ => {
                let settings = if matches!(offset, 1 | 4) { in_transaction } else { BatchSettings::default() };
                let mut batch = BatchBuilder::new(settings);
                batch.append(None, Some(b"value"), &[], timestamp);
                (batch.build().unwrap(), AppendOrigin::Client)
            }
        };
        let (replica, now) = (self.replica(&self.pair.leader), host::clock::now());
        let batch = validate(&bytes, &Rules { origin, ..Rules::default() }, now).unwrap();
        replica.log().append_as_leader(&batch, replica.leader_epoch(), now).unwrap();
    }

    /// Fetches committed records, without waiting for new ones.
    async fn fetch(&self, running: &Running, from: i64, max_bytes: i32) -> PartitionData {
        self.fetch_waiting(running, from, max_bytes, 0).await
    }

    async fn fetch_waiting(&self, running: &Running, from: i64, max_bytes: i32, wait_ms: i32) -> PartitionData {
        let partition = FetchPartition::default().with_fetch_offset(from).with_partition_max_bytes(max_bytes);
        let topic = FetchTopic::default().with_topic(StrBytes::from_static_str(TIERED).into());
        let request =
            FetchRequest::default().with_isolation_level(1).with_topics(vec![topic.with_partitions(vec![partition])]);
        let request = request.with_min_bytes(1).with_max_wait_ms(wait_ms);
        send(running.addresses()[0], 12, request).await.responses.remove(0).partitions.remove(0)
    }

    async fn offset_at(&self, timestamp: i64) -> i64 {
        let topic = ListOffsetsTopic::default()
            .with_name(StrBytes::from_static_str(TIERED).into())
            .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(timestamp)]);
        let request = ListOffsetsRequest::default().with_replica_id((-2).into()).with_topics(vec![topic]);
        let response = TestClient::connect(self.pair.leader.addresses()[0]).await.send(11, &request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        response.topics[0].partitions[0].offset
    }
}

async fn create(pair: &Pair, name: &str, replicas: &[i32], configs: &[(&str, &str)]) -> TopicId {
    let new = NewTopic {
        name: name.into(),
        id: host::random::uuid(),
        partitions: -1,
        replication_factor: -1,
        assignments: [(0, replicas.iter().copied().map(NodeId).collect())].into(),
        configs: configs.iter().map(|(key, value)| ((*key).into(), Some((*value).into()))).collect(),
        describable: false,
    };
    decide(&pair.leader, Event::CreateTopics(CreateTopics { topics: vec![new], validate_only: false, seed: 1 })).await;
    node(&pair.leader).published().image.topic(name).unwrap().id
}

/// Returns the offsets of the batches, and the first offsets of the aborted transactions.
fn content(data: &PartitionData) -> (Vec<i64>, Vec<i64>) {
    assert_eq!(ErrorCode::from_code(data.error_code), Some(ErrorCode::None));
    let batches = Batches::new(data.records.as_deref().unwrap_or_default());
    let aborted = data.aborted_transactions.iter().flatten().map(|txn| txn.first_offset);
    (batches.map(|batch| batch.unwrap().base_offset().0).collect(), aborted.collect())
}

/// Returns the objects of a store, without the counter, which a broker may be writing at any time.
pub(super) fn files_in(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| !path.to_string_lossy().contains("ottla-counter-"));
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_and_offsets_are_found_in_both_tiers() {
    let tiered = Tiered::start().await;
    let fetch = async |from, max_bytes| content(&tiered.fetch(&tiered.pair.leader, from, max_bytes).await);
    assert_eq!(fetch(0, 1 << 20).await, (vec![0, 1, 2], vec![1]));
    assert_eq!(fetch(0, 1).await, (vec![0], vec![]));
    assert_eq!(fetch(4, 1 << 20).await, (vec![4, 5], vec![1, 4]));
    assert_eq!(fetch(6, 1 << 20).await, (vec![6, 7, 8], vec![1, 4]));
    assert_eq!(fetch(8, 1 << 20).await, (vec![8], vec![4]));
    for (timestamp, offset) in [(-2, 0), (-4, LOCAL_START), (-5, LOCAL_START - 1), (-6, LOCAL_START)] {
        assert_eq!(tiered.offset_at(timestamp).await, offset, "timestamp {timestamp}");
    }
    for offset in 0..10 {
        assert_eq!(tiered.offset_at(tiered.first_timestamp.0 + offset * 10 - 5).await, offset);
    }
    tiered.replica(&tiered.pair.leader).delete_records(Offset(4)).unwrap().unwrap();
    assert_eq!(tiered.offset_at(0).await, 4);
    assert_eq!(tiered.fetch(&tiered.pair.leader, 3, 1).await.error_code, ErrorCode::OffsetOutOfRange.code());
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_passes_over_remote_segments_that_have_only_empty_batches() {
    const EMPTY_SEGMENTS: i64 = 12;
    let tiered = Tiered::empty(None).await;
    let replica = tiered.replica(&tiered.pair.leader);
    let log = replica.log();
    for offset in 0..EMPTY_SEGMENTS {
        let settings = BatchSettings {
            base_offset: Offset(offset),
            leader_epoch: replica.leader_epoch(),
            ..BatchSettings::default()
        };
        let mut batch = BatchBuilder::new(settings);
        batch.append(None, None, &[], tiered.first_timestamp);
        let empty = empty_batch_header(&Batch::first(&batch.build().unwrap()).unwrap());
        log.append_as_follower(&empty, replica.leader_epoch(), host::clock::now()).unwrap();
        log.roll(host::clock::now()).unwrap();
    }
    tiered.append(EMPTY_SEGMENTS);
    log.set_high_watermark(log.end_offset());
    until("the segments are copied", || log.highest_remote_offset() == Offset(EMPTY_SEGMENTS - 1)).await;
    tiered.retain_from(Offset(EMPTY_SEGMENTS)).await;

    assert_eq!(content(&tiered.fetch(&tiered.pair.leader, 0, 1 << 20).await).0, [EMPTY_SEGMENTS]);
    assert_eq!(replica.metrics.remote.fetch_requests.get(), EMPTY_SEGMENTS as u64, "each segment should be read once");
    assert_eq!(tiered.offset_at(0).await, EMPTY_SEGMENTS);
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_object_fails_only_the_reads_that_need_it() {
    let tiered = Tiered::start().await;
    let is_second = |path: &PathBuf| {
        path.to_string_lossy().contains("00000000000000000003-") && path.extension().is_some_and(|it| it == "log")
    };
    let path = files_in(tiered.store.path()).into_iter().find(is_second).unwrap();
    let (intact, file) = (std::fs::read(&path).unwrap(), std::fs::File::options().write(true).open(&path).unwrap());
    file.write_all_at(&[!intact[65]], 65).unwrap();
    let fetch = async |from| tiered.fetch(&tiered.pair.leader, from, 1 << 20).await;
    assert_eq!(fetch(3).await.error_code, ErrorCode::KafkaStorageError.code());
    let patient = async || tiered.fetch_waiting(&tiered.pair.leader, 3, 1 << 20, 20_000).await.error_code;
    // A failure can be forgotten while a fetch waits with it.
    let mut attempts = 1;
    while patient().await != ErrorCode::KafkaStorageError.code() {
        attempts += 1;
        assert!(attempts <= 5, "a fetch that waits for long should get the error too");
    }
    assert_eq!(content(&fetch(LOCAL_START).await).0, [LOCAL_START]);
    file.write_all_at(&intact, 0).unwrap();
    let begun = host::clock::monotonic();
    while fetch(3).await.error_code != 0 {
        assert!(begun.elapsed_ms() < 20_000, "the repaired object should be read again");
        host::task::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(content(&fetch(3).await).0, [3, 4, 5]);
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_header_in_an_object_is_not_taken_for_a_gap() {
    let tiered = Tiered::empty(None).await;
    let replica = tiered.replica(&tiered.pair.leader);
    let log = replica.log();
    // Each of three segments has four batches of three records. The last segment has a real gap, at 30 and 31.
    for bases in [[0, 3, 6, 9], [12, 15, 18, 21], [24, 27, 32, 35]] {
        for base_offset in bases.map(Offset) {
            let leader_epoch = replica.leader_epoch();
            let mut batch = BatchBuilder::new(BatchSettings { base_offset, leader_epoch, ..BatchSettings::default() });
            (0..3).for_each(|_| batch.append(None, None, &[], tiered.first_timestamp));
            log.append_as_follower(&batch.build().unwrap(), leader_epoch, host::clock::now()).unwrap();
        }
        log.roll(host::clock::now()).unwrap();
    }
    tiered.append(38);
    log.set_high_watermark(log.end_offset());
    until("the segments are copied", || log.highest_remote_offset() == Offset(37)).await;
    tiered.retain_from(Offset(38)).await;
    let damage_second_batch = |segment: i64, byte: u64, value: u8| {
        let is_segment = |path: &PathBuf| {
            path.to_string_lossy().contains(&format!("{segment:020}-")) && path.extension() == Some("log".as_ref())
        };
        let path = files_in(tiered.store.path()).into_iter().find(is_segment).unwrap();
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(&[value], file.metadata().unwrap().len() / 4 + byte).unwrap();
    };
    let fetch = async |from| tiered.fetch(&tiered.pair.leader, from, 1 << 20).await;
    // The base offset 3 becomes 7, and the batch with the offsets 15 to 17 seems to end at 15.
    damage_second_batch(0, 7, 7);
    damage_second_batch(12, 26, 0);

    assert_eq!(content(&fetch(0).await).0, [0]);
    assert_eq!(fetch(3).await.error_code, ErrorCode::KafkaStorageError.code());
    assert_eq!(fetch(16).await.error_code, ErrorCode::KafkaStorageError.code());
    assert_eq!(content(&fetch(30).await).0, [32, 35]);
    assert_eq!(content(&fetch(24).await).0, [24, 27, 32, 35]);
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_follower_copies_only_the_local_segments() {
    let tiered = Tiered::start().await;
    tiered.pair.publish_to_follower().await;
    let (leader, follower) = (tiered.replica(&tiered.pair.leader).log(), tiered.replica(&tiered.pair.follower).log());
    until("the follower has caught up", || follower.high_watermark() == leader.end_offset()).await;
    assert_eq!((follower.start_offset(), follower.local_start_offset()), (Offset(0), Offset(LOCAL_START)));
    assert_eq!(follower.leader_epochs(), leader.leader_epochs());
    // The follower can have indexed the abort at offset 9 only if the snapshot told it of the open transaction.
    assert_eq!(content(&tiered.fetch(&tiered.pair.follower, 4, 1 << 20).await), (vec![4, 5], vec![1, 4]));
    tiered.pair.stop().await;
}
