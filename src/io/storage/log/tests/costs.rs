//! A truncation and a start read what has changed, not what the log holds.

use model::Offset;

use super::head::{closed_at, killed_at, open};
use super::kit::*;
use crate::log::Log;

/// Returns the result of `work`, and by how much it has raised a counter of this thread's reads.
fn counting<T>(counter: &str, work: impl FnOnce() -> T) -> (T, u64) {
    let read = || -> u64 {
        let text = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        text.lines().find_map(|line| line.strip_prefix(counter)).unwrap().trim().parse().unwrap()
    };
    let before = read();
    (work(), read() - before)
}

/// Appends a producer's batches of 256 KiB. The last one is not committed.
fn fill(log: &Log, count: i32) {
    let value = "x".repeat(256 << 10);
    for sequence in 0..count {
        log.set_high_watermark(log.end_offset());
        log.append_as_leader(&check(batch(&[&value], NOW, idempotent(&[], 7, 0, sequence))), EPOCH, NOW).unwrap();
    }
}

fn assert_cheap_truncation(log: &Log) {
    let end = log.high_watermark();
    let (_, bytes) = counting("rchar:", || log.truncate_to(end, NOW).unwrap());
    assert!(bytes < 12 << 20, "{bytes} bytes were read");
    assert_eq!(Vec::from_iter(log.producers_below(Offset(i64::MAX)).last_offsets()).len(), 5);
    assert_eq!(i64::from(log.active_producers()[0].last_sequence.0), end.0 - 1);
}

#[test]
fn dropping_a_batch_does_not_read_the_segment() {
    for count in [64, 200] {
        let root = tempfile::tempdir().unwrap();
        let log = open(killed_at(root.path(), 0));
        fill(&log, count);
        assert_cheap_truncation(&log);
    }
}

#[test]
fn a_start_after_a_kill_reads_the_active_segment_once() {
    let root = tempfile::tempdir().unwrap();
    fill(&open(killed_at(root.path(), 0)), 100);
    let (log, bytes) = counting("rchar:", || open(killed_at(root.path(), 99)));
    assert!(bytes < log.size() * 5 / 4, "{bytes} bytes were read for {}", log.size());
    assert_cheap_truncation(&log);
}

#[test]
fn a_clean_start_reads_no_sealed_segment() {
    let [few, many] = [3, 30].map(|segments| {
        let root = tempfile::tempdir().unwrap();
        let log = open(killed_at(root.path(), 0));
        for _ in 0..segments {
            append(&log, &[&"x".repeat(5000)]);
            append(&log, &["a"]);
            log.roll(NOW).unwrap();
        }
        log.close().unwrap();
        let (opened, calls) = counting("syscr:", || open(closed_at(root.path(), 2 * segments)));
        assert_eq!(opened.sealed_segments(Offset(0)), log.sealed_segments(Offset(0)));
        assert_eq!(records(&opened, Offset(0), 1).len() as i64, 2 * segments);
        calls
    });
    assert!(many < few + 5, "{few} and {many} reads");
}
