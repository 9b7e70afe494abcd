use metadata::records::{BeginTransactionRecord, EndTransactionRecord, TopicRecord};
use metadata::{MetadataVersion, Record};
use model::Timestamp;

use super::*;
use crate::files::batches::record_batches;

const EPOCH: LeaderEpoch = LeaderEpoch(3);

fn empty() -> AppliedImage {
    AppliedImage::new(&Image::default(), OffsetAndEpoch::default(), Default::default(), Timestamp(0))
}

fn topic(name: &str) -> Record {
    let topic_id = model::Uuid::from_bytes([name.as_bytes()[0]; 16]);
    TopicRecord { name: name.into(), topic_id, ..Default::default() }.into()
}

fn encoded(records: &[Record]) -> Vec<Bytes> {
    records.iter().map(|record| record.encode(MetadataVersion::LATEST).unwrap()).collect()
}

/// Returns a batch for each record.
fn log(base: i64, time: i64, records: &[Record]) -> Bytes {
    record_batches(Offset(base), EPOCH, Timestamp(time), encoded(records), (1 << 20, 1)).unwrap().concat().into()
}

fn topics(applied: &AppliedImage) -> Vec<String> {
    applied.image.topics().map(|topic| topic.name.to_string()).collect()
}

#[test]
fn only_committed_batches_are_replayed() {
    let bytes = log(0, 7, &[topic("a"), topic("b")]);
    assert!(batches(&empty(), &bytes, EPOCH, Offset(0)).unwrap().is_none());
    let applied = batches(&empty(), &bytes, EPOCH, Offset(1)).unwrap().unwrap();
    assert_eq!((topics(&applied), applied.end, applied.epoch), (vec!["a".to_owned()], Offset(1), EPOCH));
    assert!(batches(&applied, &bytes, EPOCH, Offset(2)).is_err(), "the batches do not continue the image");
}

#[test]
fn a_transaction_that_spans_two_fetches_is_visible_at_its_end() {
    let begun = log(0, 7, &[BeginTransactionRecord::default().into(), topic("a")]);
    let open = batches(&empty(), &begun, EPOCH, Offset(9)).unwrap().unwrap();
    assert_eq!(topics(&open), [""; 0]);
    let ended = log(2, 7, &[topic("b"), EndTransactionRecord::default().into()]);
    assert_eq!(topics(&batches(&open, &ended, EPOCH, Offset(9)).unwrap().unwrap()), ["a", "b"]);
}

#[test]
fn another_batch_at_the_same_offset_and_epoch_is_told_apart() {
    let bytes = log(0, 7, &[topic("a")]);
    let applied = batches(&empty(), &bytes, EPOCH, Offset(1)).unwrap().unwrap();
    assert!(begin_with_last_batch(&bytes, &applied).unwrap());
    assert!(!begin_with_last_batch(&log(0, 8, &[topic("b")]), &applied).unwrap());
}

#[test]
fn a_snapshot_is_read_from_memory_unless_it_is_incomplete() {
    let (dir, id) = (tempfile::tempdir().unwrap(), SnapshotId { epoch: EPOCH, end: Offset(40) });
    snapshot::write(dir.path(), id, (Timestamp(7), Timestamp(9)), &Default::default(), encoded(&[topic("a")])).unwrap();
    let bytes = host::fs::read(dir.path().join(id.file_name())).unwrap();
    let applied = snapshot(id, &bytes).unwrap();
    assert_eq!((topics(&applied), applied.end), (vec!["a".to_owned()], Offset(40)));
    assert!(begin_with_last_batch(&log(39, 7, &[topic("a")]), &applied).unwrap());
    assert!(snapshot(id, Batch::first(&bytes).unwrap().bytes()).is_err());
}
