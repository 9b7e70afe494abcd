//! Reads that go on where another has ended.

use model::{Offset, Timestamp};

use super::kit::*;
use crate::log::{Log, LogConfig, ReadError, ReadSize, Slice, Verify};

const MIB: usize = 1 << 20;

fn read_on(log: &Log, from: Offset, min_bytes: usize) -> Result<Slice, ReadError> {
    let size = ReadSize { min_bytes, ..ReadSize::at_most(MIB) };
    log.read_on(from..log.end_offset().plus(-2), size, NOW, |_| Verify::Nothing)
}

/// Returns a log of 5 MB, and the offset after the first read.
fn begun(dir: &tempfile::TempDir) -> (Log, Offset) {
    let (log, value) = (unclean(dir, LogConfig::default()), "x".repeat(10_000));
    for _ in 0..500 {
        append(&log, &[&value]);
    }
    let next = read_on(&log, Offset(0), 1).unwrap().next_offset;
    (log, next)
}

/// Empties the files behind the log's back, so that any look at them fails.
fn empty_files(dir: &tempfile::TempDir) {
    for suffix in ["log", "index"] {
        host::fs::File::open_rw(dir.path().join(format!("{:020}.{suffix}", 0))).unwrap().set_len(0).unwrap();
    }
}

#[test]
fn a_reader_that_goes_on_needs_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let (log, mut from) = begun(&dir);
    let batch_bytes = log.size() / 500;
    empty_files(&dir);
    while from < Offset(498) {
        let slice = read_on(&log, from, 1).unwrap();
        assert_eq!(slice.position, from.0 as u64 * batch_bytes);
        from = slice.next_offset;
        assert_eq!(slice.position + u64::from(slice.len), from.0 as u64 * batch_bytes);
        assert!(from == Offset(498) || (MIB - 80_000..=MIB).contains(&(slice.len as usize)), "{slice:?}");
    }
    assert_eq!(from, Offset(498));
}

#[test]
fn a_repeated_read_finds_the_damage() {
    let dir = tempfile::tempdir().unwrap();
    let (log, from) = begun(&dir);
    empty_files(&dir);
    read_on(&log, from, 1).unwrap();
    read_on(&log, from, 1).unwrap_err();
}

#[test]
fn a_checked_read_finds_the_damage_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let (log, from) = begun(&dir);
    empty_files(&dir);
    let size = ReadSize::at_most(MIB);
    log.read_on(from..log.end_offset(), size, NOW, |_| Verify::Everything).unwrap_err();
}

#[test]
fn a_reader_that_waits_for_much_gets_all_that_fits() {
    let dir = tempfile::tempdir().unwrap();
    let (log, from) = begun(&dir);
    let all = log.read(from, MIB, log.end_offset(), true).unwrap();
    assert_eq!(read_on(&log, from, MIB - 20_000).unwrap().len, all.len);
}

#[test]
fn a_truncation_voids_the_bookmarks() {
    let dir = tempfile::tempdir().unwrap();
    let (log, from) = begun(&dir);
    log.truncate_to(Offset(10), NOW).unwrap();
    for _ in 0..200 {
        append(&log, &[&"y".repeat(20_000)]);
    }
    let expected = log.read(from, MIB, log.end_offset(), true).unwrap();
    assert_eq!(read_on(&log, from, 1).unwrap().position, expected.position);
}

/// Gives the batch with one record at `offset` another base offset.
fn misplace(log: &Log, offset: Offset, base: i64) {
    let slice = log.read(offset, 1, log.end_offset(), true).unwrap();
    slice.file.unwrap().write_all_at(&base.to_be_bytes(), slice.position).unwrap();
}

#[test]
fn a_reader_that_goes_on_does_not_jump_to_a_wrong_base_offset() {
    let dir = tempfile::tempdir().unwrap();
    let (log, from) = begun(&dir);
    misplace(&log, from, from.0 + 16);
    let size = ReadSize::at_most(MIB);
    log.read_on(from..log.end_offset(), size, NOW.plus_ms(1_000), |_| Verify::Nothing).unwrap_err();
}

#[test]
fn a_wrong_base_offset_after_a_slice_misleads_no_other_reader() {
    let dir = tempfile::tempdir().unwrap();
    let (log, after_slice) = begun(&dir);
    misplace(&log, after_slice, 4);
    assert_eq!(read_on(&log, Offset(0), 1).unwrap().next_offset, after_slice);
    assert_eq!(read_on(&log, Offset(4), 1).unwrap().position, 4 * (log.size() / 500));
}

const LATER: Timestamp = Timestamp(NOW.0 + 5 * 60_000);

/// Changes the last byte of the batch at `offset`.
fn alter(log: &Log, offset: i64) {
    let slice = log.read(Offset(offset), 1, log.end_offset(), true).unwrap();
    slice.file.as_ref().unwrap().write_all_at(b"!", slice.bytes().end - 1).unwrap();
}

/// Reads as a consumer does that is too fast to have everything checked. Returns the offset after the read.
fn read_fast(log: &Log, offsets: std::ops::Range<i64>, now: Timestamp) -> Result<i64, ReadError> {
    let offsets = Offset(offsets.start)..Offset(offsets.end);
    Ok(log.read_on(offsets, ReadSize::at_most(MIB), now, |_| Verify::Stale)?.next_offset.0)
}

#[test]
fn a_fast_reader_gets_recent_batches_unchecked_and_stops_at_damage_in_old_ones() {
    let dir = tempfile::tempdir().unwrap();
    let (log, _) = begun(&dir);
    alter(&log, 20);
    assert_eq!(read_fast(&log, 0..50, NOW).unwrap(), 50);
    assert_eq!(read_fast(&log, 0..50, LATER).unwrap(), 20);
    read_fast(&log, 20..50, LATER).unwrap_err();
}

#[test]
fn fast_readers_of_one_range_check_each_batch_once_in_a_few_minutes() {
    let dir = tempfile::tempdir().unwrap();
    let (log, _) = begun(&dir);
    assert_eq!(read_fast(&log, 0..50, LATER).unwrap(), 50);
    alter(&log, 20);
    alter(&log, 50);
    assert_eq!(read_fast(&log, 10..40, LATER).unwrap(), 40);
    assert_eq!(read_fast(&log, 10..90, LATER).unwrap(), 50, "only the batches from 50 on are checked");
    assert_eq!(read_fast(&log, 10..90, LATER.plus_ms(5 * 60_000)).unwrap(), 20);
}

#[test]
fn a_fast_reader_trusts_nothing_that_an_earlier_process_wrote() {
    let dir = tempfile::tempdir().unwrap();
    drop(begun(&dir));
    let log = unclean(&dir, LogConfig::default());
    alter(&log, 20);
    assert_eq!(read_fast(&log, 0..50, NOW).unwrap(), 20);
}
