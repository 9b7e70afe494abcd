//! Corrupt files affect only their own partition, whichever operation encounters them.

use host::fs::File;
use model::batch::{Batches, EndTransactionMarker};
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};
use replication::AppendOrigin;
use replication::validate::{Rules, Validated, validate};
use seed::Dice;

use super::*;
use crate::log::{Beginning, CleanerConfig, CopyStep, ReadError};

const RECORDS: i64 = 90;
const CLEANER: CleanerConfig = CleanerConfig { map_bytes: 1 << 16, load_factor: 0.9, buffer_bytes: 512 };

fn settings(compact: bool) -> LogConfig {
    LogConfig {
        segment_bytes: 1500,
        index_interval_bytes: 100,
        compact,
        min_cleanable_ratio: 0.0,
        ..LogConfig::default()
    }
}

fn checked(bytes: &Bytes, origin: AppendOrigin) -> Validated {
    validate(bytes, &Rules { origin, ..Rules::default() }, now()).unwrap()
}

/// Appends a batch with one record. Every third batch belongs to a transactional producer, whose transactions each
/// consist of two data batches and a marker.
fn write(log: &Log, n: i64) -> Result<(), crate::log::AppendError> {
    let (id, epoch) = (ProducerId(n % 3), LeaderEpoch((n / 20) as i32));
    let validated = if n % 9 == 8 {
        let marker = EndTransactionMarker { commit: n % 2 == 0, coordinator_epoch: 0, timestamp: now() };
        checked(&marker.batch(ProducerId(2), ProducerEpoch(0)).unwrap(), AppendOrigin::Coordinator)
    } else {
        let mut batch = BatchBuilder::new(BatchSettings {
            producer_id: id,
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence((n / 3 - if id.0 == 2 { n / 9 } else { 0 }) as i32),
            is_transactional: id.0 == 2,
            ..BatchSettings::default()
        });
        batch.append(Some(format!("key {}", n % 7).as_bytes()), Some(&[n as u8; 20]), &[], now());
        checked(&batch.build().unwrap(), AppendOrigin::Client)
    };
    log.append_as_leader(&validated, epoch, now())?;
    log.set_high_watermark(log.end_offset());
    Ok(())
}

/// Reads all records below the high watermark with fetch size `max`, like a consumer.
fn read_all(log: &Log, max: usize) -> Result<Vec<u8>, ReadError> {
    let (mut from, mut all) = (log.start_offset(), Vec::new());
    for _ in 0..10 * RECORDS {
        let slice = log.read(from, max, log.high_watermark(), true)?;
        log.aborted_in(&slice)?;
        if slice.len == 0 {
            return Ok(all);
        }
        all.extend_from_slice(&slice.read_all()?);
        assert!(slice.next_offset > from, "a read should make progress at {from}");
        from = slice.next_offset;
    }
    panic!("the reader did not reach the end of the log");
}

struct Node {
    root: tempfile::TempDir,
    logs: LogManager,
    ids: BTreeMap<TopicPartition, TopicId>,
    compact: bool,
    /// The content of the partition that will be corrupted.
    content: Vec<u8>,
    neighbours: BTreeMap<TopicPartition, Vec<u8>>,
}

impl Node {
    /// Creates three partitions in the first of two log directories. The first partition will be corrupted.
    fn start(compact: bool) -> Self {
        let root = tempfile::tempdir().unwrap();
        let logs = open(root.path(), 2);
        let here = Some(logs.dirs().next().unwrap().id());
        let mut ids = BTreeMap::new();
        for partition in 0..3 {
            let (at, id) = (at("t", partition), host::random::uuid());
            let log = logs.get_or_create(&at, id, here, &settings(compact)).unwrap();
            (0..RECORDS).for_each(|n| write(&log, n).unwrap());
            ids.insert(at, id);
        }
        let content = read_all(&logs.get(&at("t", 0)).unwrap(), 700).unwrap();
        let mut node = Self { root, logs, ids, compact, content, neighbours: BTreeMap::new() };
        for partition in 1..3 {
            let log = node.logs.get(&at("t", partition)).unwrap();
            // Do not compact the other two partitions: their content is compared byte for byte later.
            log.compaction().pause();
            node.neighbours.insert(at("t", partition), read_all(&log, 700).unwrap());
        }
        node
    }

    fn restart(&mut self, clean_shutdown: bool) {
        if clean_shutdown {
            self.logs.shutdown(BrokerEpoch(1));
        }
        for directory in &self.logs.dirs {
            directory.lock.lock().take();
        }
        let logs = try_open(config(self.root.path(), 2), now()).unwrap();
        let is_stray = |at: &TopicPartition, id: Option<TopicId>| id.is_some_and(|id| self.ids.get(at) != Some(&id));
        logs.load(|_| settings(self.compact), is_stray, |_| None, now());
        self.logs = logs;
        // Advance each high watermark to the log end offset, as a leader without followers would.
        self.logs.all().iter().for_each(|(_, log)| log.set_high_watermark(log.end_offset()));
        for at in self.neighbours.keys() {
            self.logs.get(at).expect("an undamaged partition should load").compaction().pause();
        }
    }

    /// Flips a random bit in a file of the first partition; returns the file name and the position.
    fn flip(&self, dice: &mut Dice) -> String {
        let files = host::fs::list_dir(self.root.path().join("0/t-0")).unwrap();
        // Half of the time, choose among the `.log` files only, because the other files outnumber them.
        let suffix = if dice.below(2) == 0 { ".log" } else { "" };
        let files: Vec<_> = files.into_iter().filter(|file| file.len > 0 && file.name.ends_with(suffix)).collect();
        let file = &files[dice.below(files.len() as u64) as usize];
        let (byte, bit) = (dice.below(file.len), dice.below(8));
        let open = File::open_rw(&file.path).unwrap();
        let mut content = [0];
        open.read_exact_at(&mut content, byte).unwrap();
        content[0] ^= 1 << bit;
        open.write_all_at(&content, byte).unwrap();
        format!("{} byte {byte} bit {bit}", file.name)
    }

    /// Returns the value on success. Reports a storage error to the log manager, as a broker would.
    fn note<T>(&self, done: Result<T, impl Into<ReadError>>) -> Option<T> {
        match done.map_err(Into::into) {
            Ok(done) => Some(done),
            Err(ReadError::OutOfRange { .. }) => None,
            Err(ReadError::Storage(error)) => {
                self.logs.failed(&at("t", 0), &error);
                None
            }
        }
    }

    /// Checks that reading the whole log either returns every record or fails. No record may be skipped silently.
    fn check_records(&self) {
        let Some(log) = self.logs.get(&at("t", 0)) else { return };
        for max in [1, 300, 5000] {
            if let Ok(read) = read_all(&log, max) {
                assert!(read == self.content, "content differs: read {} of {} bytes", read.len(), self.content.len());
            }
        }
    }

    /// Runs every kind of read and write on the corrupt partition.
    fn use_corrupt(&self, dice: &mut Dice) {
        let Some(log) = self.logs.get(&at("t", 0)) else {
            let again = self.logs.get_or_create(&at("t", 0), self.ids[&at("t", 0)], None, &settings(self.compact));
            assert!(again.is_ok() || matches!(again, Err(CreateError::Corrupt(_))), "{again:?}");
            return;
        };
        let offset = |dice: &mut Dice| Offset(dice.below(RECORDS as u64) as i64);
        for max in [1, 300, 5000] {
            self.note(read_all(&log, max));
            self.note(log.read(offset(dice), max, log.end_offset(), true));
        }
        self.note(log.offset_for_timestamp(now().plus_ms(-(dice.below(1000) as i64))));
        self.note(log.max_timestamp_offset());
        log.end_offset_for_epoch(LeaderEpoch(dice.below(5) as i32));
        self.note(log.increment_log_start_offset(Offset(dice.below(5) as i64)));
        for n in RECORDS..RECORDS + 20 {
            if let Err(crate::log::AppendError::Storage(error)) = write(&log, n) {
                self.note::<()>(Err(error));
            }
        }
        self.follow(&log);
        self.move_away();
        for _ in 0..3 {
            let Some(mut job) = self.logs.clean_filthiest(CLEANER, now()) else { break };
            for step in 0.. {
                assert!(step < 10_000, "the compaction should finish");
                if self.logs.clean_step(&mut job).is_none() {
                    break;
                }
            }
        }
        if dice.below(3) == 0 {
            self.note(log.truncate_to(offset(dice), now()));
        }
        self.logs.delete_from_compacted(now());
        self.logs.tick(now().plus_ms(400_000));
    }

    /// Copies the partition to a follower, up to the first error. Every fetch must make progress.
    fn follow(&self, leader: &Log) {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::open(crate::log::OpenOptions::new(dir.path(), settings(false)), now()).unwrap();
        log.reset(Beginning::at(leader.start_offset()), now()).unwrap();
        for _ in 0..10 * RECORDS {
            let Some(slice) = self.note(leader.read(log.end_offset(), 1000, leader.end_offset(), true)) else { return };
            if slice.len == 0 {
                return;
            }
            let (bytes, before) = (slice.read_all().unwrap(), log.end_offset());
            if log.append_as_follower(&bytes, LeaderEpoch(100), now()).is_err() {
                return;
            }
            assert!(log.end_offset() > before, "a successful append should advance the log end offset");
        }
        panic!("the follower did not reach the end of the log");
    }

    /// Copies the partition to the other log directory, up to the first error.
    fn move_away(&self) {
        let (dir, partition) = (self.logs.dirs().nth(1).unwrap().clone(), at("t", 0));
        let future =
            self.logs.create_future_log(&partition, self.ids[&partition], &dir, &settings(self.compact)).unwrap();
        let current = self.logs.get(&partition).unwrap();
        for step in 0.. {
            assert!(step < 10_000, "the move should finish");
            match future.copy_from(&current, 700, now()) {
                Ok(CopyStep::Copied(_)) => {}
                Ok(CopyStep::CaughtUp | CopyStep::NotReady) | Err(_) => break,
            }
        }
        self.logs.discard_future_log(&partition);
    }

    fn check_neighbours(&self) {
        assert!(!self.logs.has_offline(), "{:?}", self.logs.dirs().map(|dir| dir.failure()).collect::<Vec<_>>());
        for (at, content) in &self.neighbours {
            let log = self.logs.get(at).unwrap();
            assert!(read_all(&log, 700).unwrap().starts_with(content), "{at}");
            log.roll(now()).unwrap();
        }
    }
}

#[test]
fn any_flipped_bit_affects_only_its_own_partition() {
    for seed in seed::series(seed::short_or_long(5, 15)) {
        let mut dice = Dice::new(seed);
        let mut node = Node::start(dice.below(2) == 0);
        // How to restart before and after the bit flip: 0 = not at all, 1 = cleanly, 2 = uncleanly.
        let (before, after) = (dice.below(3), dice.below(3));
        if before > 0 {
            node.restart(before == 1);
        }
        let flipped = node.flip(&mut dice);
        eprintln!("seed {seed}: {flipped}; restarts {before} {after}");
        if !flipped.contains(".log") {
            node.check_records();
        }
        for (round, restart) in [after, 1].into_iter().enumerate() {
            if restart > 0 {
                node.restart(restart == 1);
            }
            if round == 0 && !flipped.contains(".log") {
                node.check_records();
            }
            node.use_corrupt(&mut dice);
            node.check_neighbours();
        }
    }
}

/// Creates a partition with ten batches in one segment, and an empty second partition. Returns the first partition's
/// log, its segment file, and the position of each batch.
fn ten(logs: &LogManager) -> (Arc<Log>, File, Vec<u64>) {
    let (log, _) = make(logs, &at("t", 0));
    make(logs, &at("t", 1));
    (0..10).for_each(|_| append(&log));
    let file = File::open_rw(log.dir().join("00000000000000000000.log")).unwrap();
    let bytes = host::fs::read(log.dir().join("00000000000000000000.log")).unwrap();
    let positions =
        Batches::new(&bytes).scan(0, |at, batch| Some(std::mem::replace(at, *at + batch.unwrap().len() as u64)));
    let starts = positions.collect();
    (log, file, starts)
}

#[test]
fn a_corrupt_batch_header_fails_only_the_reads_that_reach_it() {
    // Corrupt the magic byte, the batch length or the base offset. The checksum covers none of them.
    let magic = |start| (start + 16, [0xff].as_slice());
    let longer_than_the_segment = |start| (start + 9, [1].as_slice());
    let another_offset = |start| (start + 4, [9].as_slice());
    for corrupt_at in [magic, longer_than_the_segment, another_offset] {
        let root = tempfile::tempdir().unwrap();
        let logs = open(root.path(), 1);
        let (log, file, starts) = ten(&logs);
        let (position, bytes) = corrupt_at(starts[5]);
        file.write_all_at(bytes, position).unwrap();
        let read = |from| log.read(Offset(from), 1, log.end_offset(), true);
        assert_eq!(read(3).unwrap().next_offset, Offset(4));
        for from in [5, 6, 9] {
            let error = read(from).unwrap_err();
            assert_eq!(error.code(), ErrorCode::CorruptMessage, "{error}");
            let ReadError::Storage(error) = error else { panic!("{error}") };
            logs.failed(&at("t", 0), &error);
        }
        assert!(!logs.has_offline() && !log.is_offline());
        append(&log);
        append(&logs.get(&at("t", 1)).unwrap());
        assert_eq!((log.end_offset(), read(3).unwrap().next_offset), (Offset(11), Offset(4)));
    }
}

#[test]
fn a_follower_copies_all_batches_before_a_corrupt_one() {
    let (root, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let logs = open(root.path(), 1);
    let (log, file, starts) = ten(&logs);
    file.write_all_at(&[0xff], starts[5] + 65).unwrap();
    let bytes = log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap().read_all().unwrap();
    let copy = Log::open(crate::log::OpenOptions::new(other.path(), LogConfig::default()), now()).unwrap();
    let copied = copy.append_as_follower(&bytes, LeaderEpoch(100), now()).unwrap();
    assert_eq!((copied.last_offset, copy.end_offset()), (Offset(4), Offset(5)));
    let rest = log.read(Offset(5), 1 << 20, log.end_offset(), true).unwrap().read_all().unwrap();
    let error = copy.append_as_follower(&rest, LeaderEpoch(100), now()).unwrap_err();
    assert_eq!(error.code(), ErrorCode::CorruptMessage);
    assert_eq!(copy.end_offset(), Offset(5));
}

#[test]
fn a_log_that_cannot_be_opened_stays_offline_and_keeps_its_data() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let (log, id) = make(&logs, &at("t", 0));
    make(&logs, &at("t", 1));
    append(&log);
    let dir = log.dir();
    logs.shutdown(BrokerEpoch(1));
    let good = host::fs::read(dir.join("partition.metadata")).unwrap();
    host::fs::write_atomically(dir.join("partition.metadata"), b"version: 8\n\xff").unwrap();
    let logs = open(root.path(), 1);
    assert!(!logs.has_offline() && logs.get(&at("t", 0)).is_none() && logs.get(&at("t", 1)).is_some());
    let again = logs.get_or_create(&at("t", 0), id, None, &LogConfig::default());
    assert!(matches!(again, Err(CreateError::Corrupt(_))), "{again:?}");
    logs.shutdown(BrokerEpoch(1));
    host::fs::write_atomically(dir.join("partition.metadata"), &good).unwrap();
    let logs = open(root.path(), 1);
    assert_eq!(logs.get(&at("t", 0)).unwrap().end_offset(), Offset(1), "the repaired log should be complete");
    logs.shutdown(BrokerEpoch(1));
    host::fs::write_atomically(dir.join("partition.metadata"), b"").unwrap();
    let logs = open(root.path(), 1);
    assert!(logs.delete(&at("t", 0)).unwrap(), "a log that failed to open should be deletable");
    assert_eq!(partitions(&root.path().join("0")), ["t-0.*-delete", "t-1"]);
    assert!(make(&logs, &at("t", 0)).0.end_offset() == Offset(0));
}

#[test]
fn a_large_batch_is_read_into_memory_only_if_its_checksum_is_valid() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let config = LogConfig { compact: true, min_cleanable_ratio: 0.0, ..LogConfig::default() };
    let log = logs.get_or_create(&at("t", 0), host::random::uuid(), None, &config).unwrap();
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(Some(b"key"), Some(&vec![7; 3 << 20]), &[], now());
    let bytes = batch.build().unwrap();
    let rules = Rules { max_message_bytes: 4 << 20, ..Rules::default() };
    log.append_as_leader(&validate(&bytes, &rules, now()).unwrap(), LeaderEpoch(0), now()).unwrap();
    log.set_high_watermark(log.end_offset());
    log.roll(now()).unwrap();
    let compact = || {
        let mut job = logs.clean_filthiest(CLEANER, now()).expect("the log should be due for compaction");
        while logs.clean_step(&mut job).is_some() {}
    };
    compact();
    assert_eq!((log.compaction().checkpoint(), log.compaction().is_blocked()), (Some(Offset(1)), false));
    assert_eq!(log.max_timestamp_offset().unwrap().map(|found| found.1), Some(Offset(0)));
    let dir = log.dir();
    let opened = || Log::open(crate::log::OpenOptions::new(&dir, config.clone()), now()).unwrap();
    assert_eq!(opened().end_offset(), Offset(1), "recovery should keep the intact batch");
    let file = File::open_rw(dir.join("00000000000000000000.log")).unwrap();
    file.write_all_at(&[8], 2 << 20).unwrap();
    assert_eq!(log.max_timestamp_offset().unwrap_err().code(), ErrorCode::CorruptMessage);
    assert_eq!(opened().end_offset(), Offset(0), "recovery should truncate the corrupt batch");
}

#[test]
fn a_corrupt_log_that_cannot_be_flushed_makes_the_shutdown_unclean() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let (log, file, starts) = ten(&logs);
    file.write_all_at(&[0xff], starts[5] + 16).unwrap();
    assert!(log.truncate_to(Offset(7), now()).is_err() && log.repair().has_suspects() && !log.is_corrupt());
    log.fail(std::io::ErrorKind::InvalidData.into());
    logs.shutdown(BrokerEpoch(1));
    assert!(!host::fs::exists(root.path().join("0").join(CLEAN_SHUTDOWN_FILE)));
}

#[test]
fn a_log_that_fails_to_open_keeps_its_checkpoints_and_clean_shutdown_status() {
    for was_clean in [true, false] {
        let root = tempfile::tempdir().unwrap();
        let (logs, dir) = (open(root.path(), 1), root.path().join("0"));
        let (log, ..) = ten(&logs);
        log.increment_log_start_offset(Offset(3)).unwrap();
        logs.shutdown(BrokerEpoch(1));
        if !was_clean {
            crate::dirs::remove_clean_shutdown(&dir).unwrap();
        }
        let written = || checkpoints::ALL.map(|name| checkpoints::read(&dir, name).unwrap());
        let before = written();
        host::fs::write_atomically(log.dir().join("partition.metadata"), b"").unwrap();
        open(root.path(), 1).shutdown(BrokerEpoch(2));
        assert_eq!(written(), before);
        assert_eq!(host::fs::exists(dir.join(CLEAN_SHUTDOWN_FILE)), was_clean);
    }
}
