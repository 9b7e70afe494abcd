//! Batches without records are no answer to any search for a record.

use model::batch::{Batch, BatchSettings, empty_batch_header};
use model::{Offset, Timestamp};

use super::kit::*;
use crate::log::{Log, ReadSize, Slice, Unread, Verify};

/// Appends a batch of one record, as a follower does. With `is_empty`, appends only its header.
fn append(log: &Log, timestamp: i64, is_empty: bool) {
    let settings = BatchSettings { base_offset: log.end_offset(), leader_epoch: EPOCH, ..BatchSettings::default() };
    let whole = batch(&["value"], Timestamp(timestamp), settings);
    let header = empty_batch_header(&Batch::first(&whole).unwrap());
    log.append_as_follower(if is_empty { &header } else { &whole }, EPOCH, NOW).unwrap();
    log.set_high_watermark(log.end_offset());
}

#[test]
fn the_largest_timestamp_is_that_of_a_record() {
    // Each case has the timestamps of its segments, and the offset to find. A negative number is an empty batch.
    let cases: [(&[&[i64]], Option<i64>); 6] = [
        (&[&[-9]], None),
        (&[&[3, -9, 5, 4]], Some(2)),
        (&[&[-5, 5, 5]], Some(1)),
        (&[&[3, -9], &[4], &[-8, 2]], Some(2)),
        (&[&[-9], &[6, -8], &[6, -10]], Some(1)),
        (&[&[6], &[6, -9]], Some(0)),
    ];
    for (segments, expected) in cases {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, small());
        for timestamps in segments {
            for timestamp in *timestamps {
                append(&log, timestamp.abs(), *timestamp < 0);
            }
            log.roll(NOW).unwrap();
        }
        let found = log.max_timestamp_offset().unwrap().map(|(_, offset, _)| offset.0);
        assert_eq!(found, expected, "{segments:?}");
    }
}

#[test]
fn an_empty_batch_is_neither_unread_nor_found_by_its_timestamp() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    append(&log, 5, true);
    assert_eq!(log.first_unread(Offset(0)..Offset(1)).unwrap(), Unread::NoneBefore(Offset(1)));
    assert_eq!(log.offset_for_timestamp(Timestamp(5)).unwrap(), None);
    append(&log, 6, false);
    assert_eq!(log.first_unread(Offset(0)..Offset(2)).unwrap(), Unread::At(Offset(1)));
    assert_eq!(log.offset_for_timestamp(Timestamp(5)).unwrap(), Some((Timestamp(6), Offset(1), EPOCH)));
}

#[test]
fn only_what_was_appended_after_the_last_empty_batch_is_known_to_be_ordinary() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    let is_known = |log: &Log, from| log.read(Offset(from), 1, log.end_offset(), true).unwrap().is_known_ordinary;
    append(&log, 1, false);
    assert!(is_known(&log, 0));
    append(&log, 2, true);
    append(&log, 3, false);
    assert_eq!([0, 1, 2].map(|from| is_known(&log, from)), [false, false, true]);
    drop(log);
    let log = unclean(&dir, small());
    append(&log, 4, false);
    assert_eq!([1, 2, 3].map(|from| is_known(&log, from)), [false, false, true]);
}

#[test]
fn a_read_that_ends_at_an_empty_batch_checks_nothing_beyond_it() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    for is_empty in [false, false, true, false, true, false] {
        append(&log, 1, is_empty);
    }
    let size = ReadSize { ends_at_unusual: true, ..ReadSize::at_most(1 << 20) };
    // The second read finds the bookmark of the first.
    for (from, next_offset) in [(0, 3), (3, 5), (2, 3), (5, 6)] {
        let choose_check = |slice: &Slice| {
            assert_eq!(slice.next_offset, Offset(next_offset), "from {from}");
            Verify::Everything
        };
        let slice = log.read_on(Offset(from)..log.end_offset(), size, NOW, choose_check).unwrap();
        assert_eq!(slice.next_offset, Offset(next_offset), "from {from}");
    }
}
