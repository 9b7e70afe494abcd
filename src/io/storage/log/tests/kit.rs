//! Test helpers for batches, logs and directories.

use bytes::Bytes;
use model::batch::{BatchBuilder, BatchSettings, Batches, payload};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use replication::validate::{Rules, Validated, validate};

use crate::log::{Log, LogAppendInfo, LogConfig, OpenOptions};

pub(super) const NOW: Timestamp = Timestamp(1_700_000_000_000);
pub(super) const EPOCH: LeaderEpoch = LeaderEpoch(0);

/// Returns a configuration with small segments and many index entries, so that tests need only a few records.
pub(super) fn small() -> LogConfig {
    LogConfig { segment_bytes: 2000, index_interval_bytes: 150, ..LogConfig::default() }
}

/// Opens or creates the log in `dir`, with recovery as after an unclean shutdown.
pub(super) fn unclean(dir: &tempfile::TempDir, config: LogConfig) -> Log {
    Log::open(OpenOptions::new(dir.path(), config), NOW).unwrap()
}

/// Opens the log in `dir` as after a clean shutdown.
pub(super) fn clean(dir: &tempfile::TempDir, config: LogConfig) -> Log {
    Log::open(
        OpenOptions { clean: true, high_watermark: Offset(i64::MAX), ..OpenOptions::new(dir.path(), config) },
        NOW,
    )
    .unwrap()
}

/// A batch as a producer sends it: one record for each value, with increasing timestamps from `timestamp` on.
pub(super) fn batch(values: &[&str], timestamp: Timestamp, settings: BatchSettings) -> Bytes {
    let mut builder = BatchBuilder::new(settings);
    for (i, value) in values.iter().enumerate() {
        builder.append(None, Some(value.as_bytes()), &[], timestamp.plus_ms(i as i64));
    }
    builder.build().unwrap()
}

/// Returns a validated batch with the default settings.
pub(super) fn plain(values: &[&str], timestamp: Timestamp) -> Validated {
    check(batch(values, timestamp, BatchSettings::default()))
}

pub(super) fn idempotent(values: &[&str], id: i64, epoch: i16, sequence: i32) -> BatchSettings {
    let _ = values;
    BatchSettings {
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        base_sequence: Sequence(sequence),
        ..BatchSettings::default()
    }
}

pub(super) fn check(bytes: Bytes) -> Validated {
    validate(&bytes, &Rules::default(), NOW).unwrap()
}

/// Appends one batch as the leader, and advances the high watermark to the log end offset.
pub(super) fn append(log: &Log, values: &[&str]) -> LogAppendInfo {
    let appended = log.append_as_leader(&plain(values, NOW), EPOCH, NOW).unwrap();
    log.sync_if_needed().unwrap();
    log.set_high_watermark(log.end_offset());
    appended
}

/// Reads all records from `from` on, with fetch size `max`. Returns their offsets and values.
pub(super) fn records(log: &Log, mut from: Offset, max: usize) -> Vec<(i64, String)> {
    let mut found = Vec::new();
    loop {
        let slice = log.read(from, max, log.end_offset(), true).unwrap();
        if slice.len == 0 {
            return found;
        }
        let bytes = slice.read_all().unwrap();
        for batch in Batches::new(&bytes) {
            let batch = batch.expect("a slice should contain only whole batches");
            batch.check_crc().unwrap();
            for record in payload(&batch, 1 << 20).unwrap().records() {
                let record = record.unwrap();
                let offset = batch.base_offset().plus(i64::from(record.offset_delta));
                if offset >= from {
                    let value = String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned();
                    found.push((offset.0, value));
                }
            }
            from = batch.next_offset();
        }
        assert!(from <= slice.next_offset, "the batches end at {from}, beyond the next offset of {slice:?}");
        from = slice.next_offset;
    }
}

/// The file names in a directory, with base offsets shortened to four digits.
pub(super) fn names(dir: &tempfile::TempDir) -> Vec<String> {
    let entries = host::fs::list_dir(dir.path()).unwrap();
    entries.into_iter().map(|entry| entry.name.trim_start_matches("0000000000000000").to_owned()).collect()
}
