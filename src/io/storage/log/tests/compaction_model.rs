//! Runs random sequences of log operations, including compactions, and checks reads against the records written.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Offset;
use proptest::prelude::*;

use super::keyed::*;
use super::kit::*;
use crate::log::{CleanError, CleanStep, CleanerConfig, Cleaning, Log, LogConfig};

const PRODUCERS: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    /// Appends a batch from a producer. Each record is a key and a value length; the length is `None` for a tombstone.
    Write(usize, Vec<(u8, Option<u8>)>),
    /// Sends the last batch of a producer again.
    Retry(usize),
    /// Writes a transaction with one batch for each key. The flag is true to commit it, false to abort it.
    Transact(usize, Vec<u8>, bool),
    Roll,
    /// Starts a compaction and runs part of it. The fields are the offset map's capacity in keys, and the number of
    /// cleaner steps to run.
    Begin(u64, usize),
    /// Continues the compaction for this many cleaner steps.
    Continue(usize),
    /// Completes the compaction.
    Finish,
    /// Advances the clock.
    Wait(i64),
    DeleteFiles,
    /// Closes the log cleanly and reopens it.
    Close,
    Crash,
    /// Reads the log. The fields are the fetch offset (relative to the log start offset) and the fetch size.
    Read(i64, usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let producer = 0..PRODUCERS;
    let record = (0u8..12, prop::option::weighted(0.8, 0u8..120));
    let step = prop_oneof![
        10 => (producer.clone(), prop::collection::vec(record, 1..5)).prop_map(|(p, records)| Step::Write(p, records)),
        2 => producer.clone().prop_map(Step::Retry),
        2 => (producer, prop::collection::vec(0u8..12, 1..3), any::<bool>())
            .prop_map(|(p, keys, commit)| Step::Transact(p, keys, commit)),
        3 => Just(Step::Roll),
        3 => (1u64..20, 0usize..30).prop_map(|(keys, steps)| Step::Begin(keys, steps)),
        3 => (1usize..30).prop_map(Step::Continue),
        3 => Just(Step::Finish),
        1 => (0i64..2000).prop_map(Step::Wait),
        1 => Just(Step::DeleteFiles),
        1 => Just(Step::Close),
        1 => Just(Step::Crash),
        3 => (0i64..200, 0usize..2000).prop_map(|(from, max)| Step::Read(from, max)),
    ];
    prop::collection::vec(step, 1..70)
}

/// A record as a read_committed reader sees it: offset, key, and value (`None` for a tombstone).
type Record = (i64, String, Option<String>);

struct World {
    dir: tempfile::TempDir,
    log: Arc<Log>,
    cleaning: Option<Cleaning>,
    /// All committed records.
    records: Vec<Record>,
    /// The offsets of the aborted records.
    aborted: Vec<i64>,
    /// One entry per producer: its next sequence number, and its last batch with that batch's base offset.
    producers: Vec<(i32, Option<(bytes::Bytes, i64)>)>,
    /// The time elapsed since `NOW`.
    now_ms: i64,
}

impl World {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(unclean(&dir, LogConfig { segment_bytes: 1000, ..compacted() }));
        let (records, aborted, cleaning) = Default::default();
        Self { dir, log, cleaning, records, aborted, producers: vec![(0, None); PRODUCERS], now_ms: 0 }
    }

    fn write(&mut self, producer: usize, records: &[(String, String)], in_a_transaction: bool) -> i64 {
        let (sequence, _) = self.producers[producer];
        // Add 100 to keep the ids of transactional producers distinct from those of idempotent ones.
        let id = producer as i64 + if in_a_transaction { 100 } else { 0 };
        let settings = match in_a_transaction {
            true => in_transaction(id, sequence),
            false => idempotent(&[], id, 0, sequence),
        };
        let borrowed: Vec<_> = records.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let bytes = keyed(&borrowed, settings);
        let appended = self.log.append_as_leader(&check(bytes.clone()), EPOCH, NOW).unwrap();
        assert!(!appended.duplicate);
        self.log.set_high_watermark(self.log.end_offset());
        let first = appended.first_offset.0;
        self.producers[producer] = (sequence + records.len() as i32, Some((bytes, first)));
        first
    }

    /// Adds records to the list of committed records. Does not touch the log.
    fn commit(&mut self, first: i64, records: Vec<(String, String)>) {
        let records = (first..).zip(records);
        self.records.extend(records.map(|(at, (key, value))| (at, key, Some(value).filter(|value| !value.is_empty()))));
    }

    fn step(&mut self, step: &Step) {
        match step {
            Step::Write(producer, records) => {
                let at = self.log.end_offset().0;
                let text = |(n, (key, len)): (usize, &(u8, Option<u8>))| {
                    let value = len.map(|len| format!("{}-{}", at + n as i64, "x".repeat(usize::from(len))));
                    (format!("key{key}"), value.unwrap_or_default())
                };
                let records: Vec<_> = records.iter().enumerate().map(text).collect();
                let first = self.write(*producer, &records, false);
                self.commit(first, records);
            }
            Step::Retry(producer) => {
                // Skip the step unless the producer has a non-transactional batch to resend.
                let (_, Some((bytes, first))) = self.producers[*producer].clone() else { return };
                if model::batch::Batch::first(&bytes).unwrap().is_transactional() {
                    return;
                }
                let again = self.log.append_as_leader(&check(bytes), EPOCH, NOW).unwrap();
                assert_eq!((again.duplicate, again.first_offset.0), (true, first));
            }
            Step::Transact(producer, keys, is_committed) => {
                let saved = std::mem::take(&mut self.producers[*producer]);
                let sequence = self.transactional_sequence(*producer);
                self.producers[*producer].0 = sequence;
                let mut written = Vec::new();
                for key in keys {
                    let records = vec![(format!("key{key}"), format!("{}-txn", self.log.end_offset().0))];
                    written.push((self.write(*producer, &records, true), records));
                }
                self.producers[*producer] = saved;
                end(&self.log, *producer as i64 + 100, *is_committed);
                for (first, records) in written {
                    if *is_committed {
                        self.commit(first, records);
                    } else {
                        self.aborted.push(first);
                    }
                }
            }
            Step::Roll => self.log.roll(NOW).unwrap(),
            Step::Begin(keys, steps) => {
                self.cleaning = None;
                let settings = CleanerConfig { map_bytes: keys * 24, load_factor: 1.0, buffer_bytes: 300 };
                self.cleaning = begin(&self.log, settings, NOW.plus_ms(self.now_ms));
                self.run_steps(*steps);
            }
            Step::Continue(steps) => self.run_steps(*steps),
            Step::Finish => self.run_steps(usize::MAX),
            Step::Wait(ms) => self.now_ms += ms,
            Step::DeleteFiles => drop(self.log.remove_due_files(NOW.plus_ms(1 << 40)).unwrap()),
            Step::Close => {
                self.log.close().unwrap();
                self.run_steps(1);
                self.log = reopen(self.dir.path(), true, &self.log);
            }
            Step::Crash => {
                // Leak the running compaction instead of dropping it, so that its files stay behind as in a crash.
                let abandoned = self.cleaning.take();
                self.log = reopen(self.dir.path(), false, &self.log);
                std::mem::forget(abandoned);
            }
            Step::Read(from, max) => self.read(*from, *max),
        }
    }

    /// The next sequence number of a transactional producer.
    fn transactional_sequence(&self, producer: usize) -> i32 {
        let active = self.log.active_producers();
        let found = active.iter().find(|it| it.producer_id.0 == producer as i64 + 100);
        found.map_or(0, |it| it.last_sequence.0 + 1)
    }

    fn run_steps(&mut self, steps: usize) {
        let Some(mut cleaning) = self.cleaning.take() else { return };
        for _ in 0..steps {
            match cleaning.step() {
                Ok(CleanStep::More(_)) => {}
                Ok(CleanStep::Done(upto)) => return assert_eq!(self.log.compaction().checkpoint(), Some(upto)),
                Err(CleanError::Interrupted) => return,
                Err(error) => panic!("{error:?}"),
            }
        }
        self.cleaning = Some(cleaning);
    }

    /// Checks that a read_committed reader finds the last record of each key, and only records that were written.
    fn read(&self, from: i64, max: usize) {
        let (start, end) = (self.log.start_offset().0, self.log.end_offset());
        let from = (start + from).min(end.0);
        let found = read_contents(&self.log, Offset(from), max);
        assert!(found.windows(2).all(|pair| pair[0].0 < pair[1].0), "{found:?}");
        let aborted = self.log.aborted_txns(Offset(from), end).unwrap();
        let mut last_by_key: BTreeMap<String, Record> = BTreeMap::new();
        for (offset, record) in found {
            let Some((key, value)) = record.split_once('=') else { continue };
            if self.aborted.contains(&offset) {
                let is_known = |t: &crate::log::AbortedTxn| (t.first_offset.0..t.last_offset.0).contains(&offset);
                assert!(aborted.iter().any(is_known), "aborted offset {offset} is not covered by {aborted:?}");
                continue;
            }
            let record = (offset, key.to_owned(), Some(value.to_owned()).filter(|value| value != "-"));
            assert!(self.records.contains(&record), "{record:?} was never written");
            last_by_key.insert(key.to_owned(), record);
        }
        let mut expected: BTreeMap<String, Record> = BTreeMap::new();
        for record in self.records.iter().filter(|(offset, ..)| *offset >= from) {
            expected.insert(record.1.clone(), record.clone());
        }
        // Allow a key to be missing if its last record is a tombstone, which compaction may have removed.
        let is_gone = |key: &str| !last_by_key.contains_key(key);
        expected.retain(|key, (_, _, value)| value.is_some() || !is_gone(key));
        assert_eq!(last_by_key, expected);
    }

    fn check(&self) {
        assert!(self.log.failure().is_none());
        self.read(0, 1 << 20);
        let last = self.records.iter().map(|(offset, ..)| *offset).max();
        assert!(last.is_none_or(|last| self.log.end_offset().0 > last));
        assert_eq!(self.log.last_stable_offset(), self.log.end_offset());
    }
}

proptest! {
    #![proptest_config(seed::cases(seed::short_or_long(40, 150)))]

    #[test]
    fn the_last_record_of_each_key_is_always_readable(steps in steps()) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
            world.check();
        }
        world.step(&Step::Roll);
        for _ in 0..2 {
            world.step(&Step::Begin(1000, 0));
            world.step(&Step::Finish);
            world.check();
        }
        world.step(&Step::Crash);
        world.check();
    }
}
