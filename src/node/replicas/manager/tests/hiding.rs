//! Which readers get empty batches, and the stop record of a mirror.

use model::batch::{Batch, HEADER_LENGTH, empty_batch_header, patch_base_offset_and_epoch};
use replication::producers::end_of_mirror;

use super::*;

const OLD: Reader = CONSUMER;
const NEW: Reader = Reader::Consumer { from_followers: true, wants_every_batch: false, is_scan: false };
const MIRROR: Reader = Reader::Consumer { from_followers: true, wants_every_batch: true, is_scan: false };

/// A partition with one batch for each letter of a text: `r` has a record, `e` is empty, and `s` is a stop record. A
/// `|` begins a new segment.
struct Shaped {
    broker: TestBroker,
    partition: Arc<Partition>,
}

impl Shaped {
    fn new(shape: &str) -> Self {
        let broker = TestBroker::new();
        let partition = broker.create("t", &[1], &[1]);
        let shaped = Self { broker, partition };
        let log = shaped.partition.log();
        let now = host::clock::now();
        let record = batch(1);
        for letter in shape.chars() {
            match letter {
                'r' => shaped.append(&record),
                'e' => shaped.append(&empty_batch_header(&Batch::first(&record).unwrap())),
                's' => shaped.append(&end_of_mirror(Offset(0), log.end_offset(), now).unwrap()),
                _ => log.roll(now).unwrap(),
            }
        }
        log.set_high_watermark(log.end_offset());
        shaped
    }

    /// Appends one batch, and leaves the high watermark where it is.
    fn append(&self, batch: &[u8]) {
        let log = self.partition.log();
        let mut bytes = batch.to_vec();
        patch_base_offset_and_epoch(&mut bytes, log.end_offset(), self.partition.leader_epoch());
        log.append_as_follower(&bytes, self.partition.leader_epoch(), host::clock::now()).unwrap();
    }

    /// Fetches from offset 0 to the end, and returns the offsets of the batches in each response, as in `0 1, 4`.
    fn responses(&self, reader: Reader, max_bytes: usize) -> String {
        let params = FetchParams { max_bytes, ..params(reader) };
        let mut responses = Vec::new();
        let mut offset = 0;
        while let Found::Batches(found) =
            only(self.broker.replicas.read_now(&at(&self.partition, offset), &params)).unwrap()
        {
            assert!(matches!(found.batches, Batches::File(_)), "the batches should be sent without a copy");
            let boundaries = found.batches.boundaries(Offset(i64::MAX)).unwrap();
            offset = boundaries.last().unwrap().offsets.end().0 + 1;
            responses.push(Vec::from_iter(boundaries.iter().map(|it| it.offsets.start().to_string())).join(" "));
        }
        responses.join(", ")
    }
}

#[test]
fn each_kind_of_consumer_gets_the_batches_that_it_copes_with() {
    // The log, and the responses to an old client, to a new one, and to a mirror.
    for (shape, old, new, mirror) in [
        ("eeer", "3", "3", "0 1 2 3"),
        ("reer", "0, 3", "0 1 2 3", "0 1 2 3"),
        ("re|e|e|er", "0, 5", "0 1, 5", "0 1, 2, 3, 4 5"),
        ("ree", "0, 2", "0 1 2", "0 1 2"),
        ("ee|e|", "2", "2", "0 1, 2"),
        ("rs", "0", "0 1", "0 1"),
        ("rsr", "0, 2", "0 1 2", "0 1 2"),
        ("ees", "", "2", "0 1 2"),
        ("es|er", "3", "1, 3", "0 1, 2 3"),
    ] {
        let log = Shaped::new(shape);
        assert_eq!([OLD, NEW, MIRROR].map(|reader| log.responses(reader, usize::MAX)), [old, new, mirror], "{shape}");
        assert_eq!(log.responses(Reader::Repairer, usize::MAX), mirror, "{shape}");
    }
}

#[test]
fn a_tiny_fetch_passes_over_empty_batches_too() {
    let log = Shaped::new(&format!("r{}rr", "e".repeat(500)));
    assert_eq!([OLD, NEW].map(|reader| log.responses(reader, 1)), ["0, 501, 502"; 2]);
}

#[test]
fn no_empty_batch_is_sent_in_place_of_a_record_that_does_not_fit() {
    let log = Shaped::new("er");
    let [first] = at(&log.partition, 1);
    let second = FetchPartition { fetch_offset: Offset(0), max_bytes: HEADER_LENGTH as i32, ..first.clone() };
    let result = log.broker.replicas.read_now(&[first, second], &params(OLD));
    assert!(result.is_enough(&params(OLD)));
    assert!(matches!(result.partitions[1], Ok(PartitionRead { found: Found::Nothing, .. })));
}

#[test]
fn a_batch_without_a_record_from_the_fetch_offset_on_is_not_sent_alone() {
    let log = Shaped::new("");
    // Compaction has left the records 0 and 1 of the offsets 0 to 3.
    let mut compacted = BatchBuilder::new(BatchSettings { last_offset_delta: Some(3), ..BatchSettings::default() });
    compacted.append(None, Some(b"value"), &[], host::clock::now());
    compacted.append(None, Some(b"value"), &[], host::clock::now());
    let record = batch(1);
    let empty = empty_batch_header(&Batch::first(&record).unwrap());
    for bytes in [&compacted.build().unwrap()[..], &empty, &record] {
        log.append(bytes);
    }
    log.partition.log().set_high_watermark(Offset(6));
    let first_batch = |offset| match log.broker.read(&log.partition, offset, OLD).unwrap() {
        Found::Batches(found) => found.batches.boundaries(Offset(6)).unwrap()[0].offsets.start().0,
        other => panic!("offset {offset} gives {other:?}"),
    };
    assert_eq!([0, 1, 2, 3, 4].map(first_batch), [0, 0, 5, 5, 5]);
}

#[test]
fn the_search_is_bounded_and_the_next_fetch_goes_on() {
    let log = Shaped::new(&format!("{}r", "e|".repeat(70)));
    assert_eq!(log.responses(OLD, usize::MAX), "63, 70");
}

#[test]
fn the_search_ends_at_the_high_watermark() {
    let log = Shaped::new("ee");
    log.append(&batch(1));
    assert_eq!(log.responses(NEW, usize::MAX), "1");
}
