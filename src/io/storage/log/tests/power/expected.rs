//! The expected content of a log, and the states that a power cut can leave.

use model::batch::{BatchBuilder, BatchSettings, Batches, payload};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::super::kit::check;
use super::{Dice, Log, Names};

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    offset: i64,
    key: String,
    value: String,
    epoch: i32,
    timestamp: i64,
    producer: i64,
}

/// The expected content of a log, according to the operations performed on it so far.
#[derive(Clone, Debug)]
pub(super) struct ExpectedLog {
    compacted: bool,
    /// A random number included in every record value, to distinguish this log from others of the same name.
    mark: u128,
    pub(super) epoch: i32,
    records: Vec<Record>,
    /// Earlier versions of `records`, saved before each truncation. A power cut may undo truncations, so the log may
    /// return to any of these versions. The list is cleared after each power cut.
    former: Vec<Vec<Record>>,
    /// The offset up to which records are synced, as a pair: its value before the current step, and its value now.
    synced: (i64, i64),
    /// The highest log start offset that the log may have after a power cut.
    start: i64,
    /// The producer epoch of the latest idempotent batch. Each such batch gets a new epoch.
    producer_epoch: i32,
    /// The log end offset at shutdown, if the last step was a clean shutdown.
    closed: Option<i64>,
}

impl ExpectedLog {
    pub(super) fn new(compacted: bool) -> Self {
        let (records, former, synced, start, producer_epoch) = Default::default();
        let mark = host::random::uuid().0.as_u128();
        Self { compacted, mark, epoch: 0, records, former, synced, start, producer_epoch, closed: None }
    }

    pub(super) fn begin_step(&mut self) {
        self.synced.0 = self.synced.1;
        self.closed = None;
    }

    pub(super) fn append(&mut self, log: &Log, dice: &mut Dice, now: Timestamp) -> String {
        let (base, count) = (log.end_offset().0, 1 + dice.below(4) as i64);
        let producer = dice.below(3) as i64 - 1;
        let mut settings = BatchSettings::default();
        if producer >= 0 {
            settings.producer_id = ProducerId(producer);
            // Each batch gets a new producer epoch, so that its base sequence can always be 0.
            self.producer_epoch += 1;
            settings.producer_epoch = ProducerEpoch(self.producer_epoch as i16);
            settings.base_sequence = Sequence(0);
        }
        let mut builder = BatchBuilder::new(settings);
        let padding = if dice.below(8) == 0 { 1500 } else { 150 };
        for offset in base..base + count {
            let key = if self.compacted { format!("k{}", dice.below(5)) } else { format!("{offset}") };
            let value = format!("{:x} {offset} {}", self.mark, "x".repeat(dice.below(padding / count as u64) as usize));
            let timestamp = now.0 + offset - base;
            builder.append(Some(key.as_bytes()), Some(value.as_bytes()), &[], Timestamp(timestamp));
            self.records.push(Record { offset, key, value, epoch: self.epoch, timestamp, producer });
        }
        log.append_as_leader(&check(builder.build().unwrap()), LeaderEpoch(self.epoch), now).unwrap();
        if dice.below(4) > 0 {
            log.set_high_watermark(log.end_offset());
        }
        format!("append {count} in epoch {}", self.epoch)
    }

    pub(super) fn synced(&mut self, upto: Offset) {
        self.synced.1 = upto.0;
    }

    pub(super) fn starts_at(&mut self, start: Offset) {
        self.start = self.start.max(start.0);
    }

    /// Truncates some batches, like a follower of a new leader.
    pub(super) fn truncate(&mut self, log: &Log, dice: &mut Dice, now: Timestamp) -> String {
        let target = log.end_offset().plus(-(dice.below(25) as i64)).max(log.start_offset());
        let found = log.read(target, 1, log.end_offset(), true).unwrap().read_all().unwrap();
        let base = Batches::new(&found).next().map_or(log.end_offset(), |batch| batch.unwrap().base_offset());
        // Truncate nothing if the chosen batch starts below the log start offset.
        let to = if base < log.start_offset() { log.end_offset() } else { base };
        self.former.push(self.records.clone());
        // Also save what the log actually contains, because compaction may have removed records. After an interrupted
        // truncation, a key may have no record at all: compaction has removed its older records, and the truncation has
        // removed its newest one.
        self.former.push(records(log));
        self.records.retain(|record| record.offset < to.0);
        // The log ends after its last batch, which lies before any gap below `to`.
        let end = log.view.segment_with(to).0.end_below(to).unwrap().next_offset;
        self.synced = (self.synced.0.min(end.0), self.synced.1.min(end.0));
        log.truncate_to(to, now).unwrap();
        if self.compacted {
            self.records.retain(|record| record.offset < log.start_offset().0);
            self.records.extend(records(log));
        }
        self.epoch += 1;
        format!("truncate to {to}")
    }

    /// Resets the expected content to an empty log that starts at `at`. Call this method before
    /// `reset`.
    pub(super) fn restart(&mut self, log: &Log, at: Offset) {
        self.former.extend([std::mem::take(&mut self.records), records(log)]);
        (self.synced, self.start) = ((0, 0), self.start.max(at.0));
        self.epoch += 1;
    }

    pub(super) fn closed(&mut self) {
        let end = self.records.last().map_or(0, |record| record.offset + 1);
        (self.synced.1, self.closed) = (end, Some(end));
    }

    /// Called if the log is missing after a power cut. Checks that none of its records had been synced.
    pub(super) fn check_missing(&self) {
        let synced_upto = self.synced.0.min(self.synced.1);
        assert!(
            !self.records.iter().any(|record| record.offset < synced_upto),
            "the log is missing, although it was synced up to {synced_upto}"
        );
    }

    pub(super) fn check(&self, log: &Log, is_clean: bool, names: Names) {
        let (start, end) = (log.start_offset().0, log.end_offset().0);
        let found = records(log);
        let synced_upto = self.synced.0.min(self.synced.1);
        // A file system without a journal can lose the first segment and keep later ones, if none of them was synced.
        // In all other cases the log must not start above `self.start`.
        let starts_too_high = start > self.start && (names == Names::Journaled || synced_upto > self.start);
        assert!(!starts_too_high, "the log starts at {start}, but should start at or below {}", self.start);
        let expected = |history: &Vec<Record>| {
            let here = history.iter().filter(|record| (start..end).contains(&record.offset));
            here.cloned().collect::<Vec<_>>()
        };
        let fits = |history: &Vec<Record>| {
            let expected = expected(history);
            match self.compacted {
                false => found == expected && found.len() as i64 == end - start,
                true => {
                    let is_kept = |record: &Record| found.contains(record);
                    let is_replaced = |record: &Record| {
                        found.iter().any(|newer| newer.key == record.key && newer.offset > record.offset)
                    };
                    // Ignore records below `self.start`: compaction may have removed any of them.
                    let is_wanted = |record: &&Record| record.offset >= self.start;
                    found.iter().filter(is_wanted).all(|record| expected.contains(record))
                        && expected.iter().filter(is_wanted).all(|record| is_kept(record) || is_replaced(record))
                }
            }
        };
        let short = |records: &[Record]| -> Vec<String> {
            records.iter().map(|it| format!("{}@{}", it.offset, it.epoch)).collect()
        };
        assert!(
            std::iter::once(&self.records).chain(&self.former).any(fits),
            "from offset {start} to {end}, the log contains {:?}, but should contain {:?}",
            short(&found),
            short(&expected(&self.records))
        );
        let last_synced = self.records.iter().rfind(|record| (self.start..synced_upto).contains(&record.offset));
        assert!(
            last_synced.is_none_or(|last_synced| end > last_synced.offset),
            "the log ends at {end}, but was synced to {synced_upto}"
        );
        if is_clean && let Some(closed) = self.closed {
            assert!(end >= closed, "the log ends at {end} after a clean shutdown at {closed}");
        }
        // Records below `self.start` reappear if the power is cut before the new log start offset is checkpointed.
        for record in &found {
            assert_eq!(log.epoch_at(Offset(record.offset)), Some(LeaderEpoch(record.epoch)), "at {}", record.offset);
        }
        for record in found.iter().filter(|record| record.offset >= self.start) {
            let time = log.offset_for_timestamp(Timestamp(record.timestamp)).unwrap();
            assert_eq!(time.map(|(_, offset, _)| offset.0), Some(record.offset), "wrong offset for the timestamp");
        }
        for pair in found.windows(2).filter(|pair| pair[0].epoch != pair[1].epoch) {
            let (epoch, at) = log.end_offset_for_epoch(LeaderEpoch(pair[0].epoch));
            assert_eq!(epoch, LeaderEpoch(pair[0].epoch));
            assert!(at.0 > pair[0].offset && at.0 <= pair[1].offset, "{epoch} ends at {at}: {pair:?}");
        }
        let producers = log.active_producers();
        assert!(producers.iter().all(|producer| producer.last_data_offset.0 < end), "{end}: {producers:?}");
        for id in 0..2 {
            // Skip a producer whose records are all below `self.start`: its state may be gone.
            let is_from_producer = |record: &&Record| record.producer == id && record.offset >= self.start;
            let Some(last) = found.iter().rfind(is_from_producer) else { continue };
            let known = producers.iter().find(|producer| producer.producer_id == ProducerId(id));
            let known = known.map_or(-1, |producer| producer.last_data_offset.0);
            // Accept a higher offset in a compacted log, where the producer's last record may have been removed.
            assert!(known == last.offset || self.compacted && known > last.offset, "{} {producers:?}", last.offset);
        }
    }

    /// Resets the expected content to what survived the power cut.
    pub(super) fn found(&mut self, log: &Log) {
        // Keep the records below the log start offset. That offset may not be checkpointed yet, so they can come back
        // after the next power cut.
        self.records.retain(|record| record.offset < log.start_offset().0);
        self.records.extend(records(log));
        self.former.clear();
        let end = log.end_offset().0;
        self.synced = (self.synced.0.min(self.synced.1).min(end), self.synced.1.min(end));
        self.start = self.start.min(end).max(log.start_offset().0);
        self.epoch += 1;
        log.set_high_watermark(log.end_offset());
    }
}

fn records(log: &Log) -> Vec<Record> {
    let (mut from, mut found) = (log.start_offset(), Vec::new());
    while from < log.end_offset() {
        let slice = log.read(from, 1 << 20, log.end_offset(), true).unwrap();
        let bytes = slice.read_all().unwrap();
        for batch in Batches::new(&bytes) {
            let batch = batch.expect("a slice should contain only whole batches");
            batch.check_crc().unwrap();
            for record in payload(&batch, 1 << 20).unwrap().records() {
                let record = record.unwrap();
                let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
                let offset = batch.base_offset().0 + i64::from(record.offset_delta);
                if offset >= log.start_offset().0 {
                    found.push(Record {
                        offset,
                        key: text(record.key),
                        value: text(record.value),
                        epoch: batch.leader_epoch().0,
                        timestamp: batch.timestamp_of(record.timestamp_delta).0,
                        producer: batch.producer_id().0,
                    });
                }
            }
        }
        if slice.len == 0 {
            break;
        }
        from = slice.next_offset;
    }
    found
}
