//! Tests of the batches for dead letter queues.

use bytes::Bytes;
use model::batch::{Batch, BatchBuilder, BatchSettings, Compression, Header, payload};
use model::{Offset, PartitionIndex, Timestamp, TopicPartition};

use super::offsets;
use crate::dead_letters::{Cause, DeadLetter, Envelope, Originals, build};

/// Returns the originals 10 to 14. Record 12 is large.
fn originals() -> Originals {
    let settings = BatchSettings { base_offset: Offset(10), compression: Compression::Gzip, ..Default::default() };
    let mut batch = BatchBuilder::new(settings);
    for value in ["ten", "eleven", &"x".repeat(2000), "thirteen", "fourteen"] {
        batch.append(Some(b"key"), Some(value.as_bytes()), &[], Timestamp(1));
    }
    Originals { batches: batch.build().unwrap(), end: Offset(15) }
}

fn letter(range: std::ops::Range<i64>, cause: Cause) -> DeadLetter {
    DeadLetter { offsets: offsets(range), deliveries: 3, cause }
}

/// Returns each record as its value and the values of its headers, and the letters that the batch covers.
fn built(max_bytes: usize, letters: &[DeadLetter], originals: &Originals) -> (Vec<String>, Vec<DeadLetter>) {
    let source = TopicPartition { topic: "jobs".into(), partition: PartitionIndex(7) };
    let envelope = Envelope { group: "workers", source: &source, max_bytes, now: Timestamp(5) };
    let (bytes, covered): (Bytes, _) = build(envelope, letters, originals).unwrap();
    assert!(bytes.len() <= max_bytes, "{} bytes are too many", bytes.len());
    let payload = payload(&Batch::first(&bytes).unwrap(), usize::MAX).unwrap();
    let records = payload.records().map(Result::unwrap).map(|record| {
        let values = [record.value].into_iter().chain(record.headers.iter().map(|header| header.value));
        values.map(|value| String::from_utf8_lossy(value.unwrap_or(b"-"))).collect::<Vec<_>>().join(" ")
    });
    (records.collect(), covered)
}

#[test]
fn a_dead_letter_names_its_original_and_may_copy_it() {
    let letters = [letter(9..11, Cause::Rejected), letter(14..16, Cause::DeliveryLimit)];
    let (records, covered) = built(9000, &letters, &originals());
    let expected = [
        "- jobs 7 9 workers 3 Offset rejected by client.",
        "ten jobs 7 10 workers 3 Offset rejected by client.",
        "fourteen jobs 7 14 workers 3 Offset delivery count exceeded the threshold.",
    ];
    assert_eq!(records, expected);
    assert_eq!(covered, [letter(9..11, Cause::Rejected), letter(14..15, Cause::DeliveryLimit)]);
    assert_eq!(built(9000, &letters, &Originals::NONE).1, letters);
}

#[test]
fn a_batch_keeps_to_the_size_limit_of_the_queue() {
    let (records, covered) = built(1000, &[letter(11..14, Cause::Rejected)], &originals());
    assert_eq!((records.len(), covered), (1, vec![letter(11..12, Cause::Rejected)]));
    let (records, _) = built(1000, &[letter(12..14, Cause::Rejected)], &originals());
    assert!(records[0].starts_with("- jobs 7 12 ") && records[1].starts_with("thirteen "), "{records:?}");
}

/// Returns the original 0, with these headers.
fn with_headers(headers: &[Header<'_>]) -> Originals {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some("v".repeat(100).as_bytes()), headers, Timestamp(1));
    Originals { batches: batch.build().unwrap(), end: Offset(1) }
}

/// KAFKA-21197.
#[test]
fn a_copy_has_the_headers_of_its_original_that_the_broker_does_not_set() {
    let originals = with_headers(&[
        Header { key: b"trace", value: Some(b"first") },
        Header { key: b"__dlq.errors.offset", value: Some(b"77") },
        Header { key: b"\xff", value: None },
        Header { key: b"trace", value: Some(b"second") },
    ]);
    let (records, _) = built(9000, &[letter(0..1, Cause::Rejected)], &originals);
    assert!(records[0].ends_with("v jobs 7 0 workers 3 Offset rejected by client. first - second"), "{records:?}");
}

#[test]
fn a_copy_that_is_too_large_loses_its_headers_before_its_value() {
    let originals = with_headers(&[Header { key: b"", value: Some(b"h") }; 100]);
    let mut copied = Vec::new();
    for max_bytes in 300..2000 {
        let (records, _) = built(max_bytes, &[letter(0..1, Cause::Rejected)], &originals);
        copied.push((records[0].starts_with('v'), records[0].matches(" h").count()));
    }
    copied.dedup();
    assert_eq!(copied, [(false, 0), (true, 0), (true, 100)]);
}
