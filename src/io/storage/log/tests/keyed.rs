//! Test helpers for compacted logs.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::batch::{BatchBuilder, BatchSettings, Batches, EndTransactionMarker, payload};
use model::{Offset, ProducerEpoch, ProducerId, Timestamp};
use replication::AppendOrigin;
use replication::validate::{Rules, validate};

use super::kit::*;
use crate::log::{CleanError, CleanStep, CleanerConfig, Cleaning, Log, LogAppendInfo, LogConfig, OpenOptions};

/// A configuration with small segments. A compaction is due as soon as any segment before the active one is dirty.
pub(super) fn compacted() -> LogConfig {
    LogConfig { compact: true, delete: false, min_cleanable_ratio: 0.0, delete_retention_ms: 1000, ..small() }
}

pub(super) const SETTINGS: CleanerConfig = CleanerConfig { map_bytes: 1 << 20, load_factor: 0.9, buffer_bytes: 700 };

pub(super) fn fresh(dir: &tempfile::TempDir) -> Arc<Log> {
    Arc::new(unclean(dir, compacted()))
}

/// Opens the log again, after a clean shutdown or a crash.
pub(super) fn reopen(dir: &std::path::Path, clean: bool, before: &Log) -> Arc<Log> {
    let options = OpenOptions {
        clean,
        recovery_point: before.recovery_point(),
        log_start: before.start_offset(),
        high_watermark: before.high_watermark(),
        cleaner_checkpoint: before.compaction().checkpoint(),
        ..OpenOptions::new(dir, LogConfig::clone(&before.config()))
    };
    Arc::new(Log::open(options, NOW).unwrap())
}

/// A batch of keys and values. An empty value is a tombstone.
pub(super) fn keyed(records: &[(&str, &str)], settings: BatchSettings) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(settings);
    for (key, value) in records {
        builder.append(Some(key.as_bytes()), Some(value.as_bytes()).filter(|v| !v.is_empty()), &[], NOW);
    }
    builder.build().unwrap()
}

/// Appends one batch with these settings, and advances the high watermark.
pub(super) fn put_as(log: &Log, records: &[(&str, &str)], settings: BatchSettings) -> LogAppendInfo {
    let appended = log.append_as_leader(&check(keyed(records, settings)), EPOCH, NOW).unwrap();
    log.set_high_watermark(log.end_offset());
    appended
}

pub(super) fn put(log: &Log, records: &[(&str, &str)]) -> LogAppendInfo {
    put_as(log, records, BatchSettings::default())
}

pub(super) fn in_transaction(id: i64, sequence: i32) -> BatchSettings {
    BatchSettings { is_transactional: true, ..idempotent(&[], id, 0, sequence) }
}

/// Appends a commit or abort marker for producer `id`, and advances the high watermark.
pub(super) fn end(log: &Log, id: i64, commit: bool) {
    let marker = EndTransactionMarker { commit, coordinator_epoch: 0, timestamp: NOW };
    let bytes = marker.batch(ProducerId(id), ProducerEpoch(0)).unwrap();
    let rules = Rules { origin: AppendOrigin::Coordinator, ..Rules::default() };
    log.append_as_leader(&validate(&bytes, &rules, NOW).unwrap(), EPOCH, NOW).unwrap();
    log.set_high_watermark(log.end_offset());
}

/// Reads all batches with fetch size `max`. Returns the offset and content of each record, marker and empty batch.
pub(super) fn read_contents(log: &Log, mut from: Offset, max: usize) -> Vec<(i64, String)> {
    let mut found = Vec::new();
    loop {
        let slice = log.read(from, max, log.end_offset(), true).unwrap();
        if slice.len == 0 {
            return found;
        }
        let bytes = slice.read_all().unwrap();
        for batch in Batches::new(&bytes) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            assert!(batch.last_offset() >= from, "no batch should end below the fetch offset");
            let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"-")).into_owned();
            if batch.count() == 0 {
                found.push((batch.last_offset().0, "empty".to_owned()));
            }
            for record in payload(&batch, 1 << 20).unwrap().records() {
                let record = record.unwrap();
                let offset = batch.base_offset().plus(i64::from(record.offset_delta));
                let shown = match batch.is_control() {
                    true => "marker".to_owned(),
                    false => format!("{}={}", text(record.key), text(record.value)),
                };
                if offset >= from {
                    found.push((offset.0, shown));
                }
            }
            from = batch.next_offset();
        }
        assert!(from <= slice.next_offset, "the next offset should be at least {from}: {slice:?}");
        from = slice.next_offset;
    }
}

/// Formats the whole log as one line.
pub(super) fn one_line(log: &Log) -> String {
    let all = read_contents(log, log.start_offset(), 1 << 20);
    all.iter().map(|(offset, record)| format!("{offset}:{record}")).collect::<Vec<_>>().join(" ")
}

/// The last value of each key. Deleted keys are omitted.
pub(super) fn table(log: &Log) -> BTreeMap<String, String> {
    let mut table = BTreeMap::new();
    for (_, record) in read_contents(log, log.start_offset(), 1 << 20) {
        let Some((key, value)) = record.split_once('=') else { continue };
        match value {
            "-" => table.remove(key),
            value => table.insert(key.to_owned(), value.to_owned()),
        };
    }
    table
}

/// Starts a compaction, if one is due.
pub(super) fn begin(log: &Arc<Log>, settings: CleanerConfig, now: Timestamp) -> Option<Cleaning> {
    let range = log.compaction().cleanable(now).unwrap();
    let is_due = range.is_due(log.config().min_cleanable_ratio);
    if is_due { Some(Cleaning::begin(log, range, settings, now).unwrap()) } else { None }
}

/// Completes a compaction; returns the number of steps.
pub(super) fn finish(mut cleaning: Cleaning) -> Result<usize, CleanError> {
    let mut steps = 1;
    while matches!(cleaning.step()?, CleanStep::More(_)) {
        steps += 1;
    }
    Ok(steps)
}

/// Runs one compaction; returns false if none is due.
pub(super) fn compact(log: &Arc<Log>, now: Timestamp) -> bool {
    begin(log, SETTINGS, now).map(|cleaning| finish(cleaning).unwrap()).is_some()
}

/// The files of unfinished compactions.
pub(super) fn left_over(dir: &std::path::Path) -> Vec<String> {
    let names = host::fs::list_dir(dir).unwrap().into_iter().map(|entry| entry.name);
    names.filter(|name| name.ends_with(".cleaned") || name.ends_with(".swap")).collect()
}
