use super::*;

const COMPACTED: Cleanup = Cleanup { compacts: true, forgets_deletions: false, retention_ms: None, is_trimmed: false };
const READ_COMMITTED: Reader = Reader::Consumer { is_committed: true };

/// Returns a log with two values of `a`, an aborted third, its marker, a tombstone of `b`, and an open transaction.
fn log(cleanup: Cleanup) -> Records {
    let abort = Content::Marker { commits: false, coordinator_epoch: 0 };
    let batches = [
        (Content::Plain, -1, "a", Some(1)),
        (Content::Plain, -1, "a", Some(2)),
        (Content::Transactional, 7, "a", Some(3)),
        (abort, 7, "marker", Some(0)),
        (Content::Plain, -1, "b", None),
        (Content::Transactional, 7, "a", Some(4)),
    ];
    let mut records = Records::new(cleanup);
    for (offset, (content, producer, key, value)) in (0..).zip(batches) {
        let (first, last, timestamp) = (offset, offset, 100 * offset);
        let stored =
            Stored { first, last, epoch: 0, producer, sequence: (0, 0), timestamp, crc: 0, content, is_empty: false };
        records.add(&stored, &[Found { offset, key: Some(key.into()), value, label: None }]);
    }
    records
}

/// Returns the number of deletions that are missing, or the kind of the violation.
fn verdict(cleanup: Cleanup, reader: Reader, end: i64, offsets: &[i64]) -> Result<usize, &'static str> {
    let records = log(cleanup);
    let found: Vec<_> = offsets.iter().map(|offset| records.entries[offset].found.clone()).collect();
    records.check(reader, 0..end, &found).map(|deletions| deletions.len()).map_err(|(kind, _)| kind)
}

#[test]
fn only_compaction_may_remove_records_and_only_superseded_or_aborted_ones() {
    let missing = Err("a committed record is missing");
    assert_eq!(verdict(COMPACTED, Reader::Replica, 6, &[1, 3, 4, 5]), Ok(0));
    assert_eq!(verdict(Cleanup::default(), Reader::Replica, 6, &[1, 2, 3, 4, 5]), missing);
    for offsets in [[3, 4, 5], [1, 4, 5], [1, 3, 5], [1, 3, 4]] {
        assert_eq!(verdict(COMPACTED, Reader::Replica, 6, &offsets), missing, "{offsets:?}");
    }
    assert_eq!(verdict(Cleanup { forgets_deletions: true, ..COMPACTED }, Reader::Replica, 6, &[1, 5]), Ok(2));
}

#[test]
fn read_committed_gets_no_open_or_aborted_record() {
    let invalid = Err("read_committed gets an open or aborted record");
    assert_eq!(verdict(Cleanup::default(), READ_COMMITTED, 5, &[0, 1, 4]), Ok(0));
    assert_eq!(verdict(Cleanup::default(), READ_COMMITTED, 5, &[0, 1, 2, 4]), invalid);
    assert_eq!(verdict(Cleanup::default(), READ_COMMITTED, 6, &[0, 1, 4, 5]), invalid);
}

#[test]
fn a_record_expires_only_after_the_retention_time() {
    let expiring = Cleanup { retention_ms: Some(1_000), ..Cleanup::default() };
    assert_eq!(log(expiring).first_unexpired(0..6, 1_200), Some(2));
    assert_eq!(log(Cleanup::default()).first_unexpired(0..6, 1_200), Some(0));
}
