//! Which readers get empty batches, and the stop record of a mirror.

use model::batch::{Batch, HEADER_LENGTH, empty_batch_header, patch_base_offset_and_epoch};

use super::*;

const OLD: Reader = CONSUMER;
const NEW: Reader = Reader::Consumer { from_followers: true, wants_every_batch: false };
const MIRROR: Reader = Reader::Consumer { from_followers: true, wants_every_batch: true };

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
        let log = partition.log();
        let epoch = partition.leader_epoch();
        let now = host::clock::now();
        let record = batch(1);
        let empty = empty_batch_header(&Batch::first(&record).unwrap());
        for (number, segment) in shape.split('|').enumerate() {
            if number > 0 {
                log.roll(now).unwrap();
            }
            let mut bytes = Vec::new();
            for (offset, letter) in (log.end_offset().0..).zip(segment.chars()) {
                let mut one = match letter {
                    'r' => record.to_vec(),
                    'e' => empty.to_vec(),
                    _ => replication::producers::end_of_mirror(Offset(0), Offset(offset), now).unwrap().to_vec(),
                };
                patch_base_offset_and_epoch(&mut one, Offset(offset), epoch);
                bytes.extend(one);
            }
            log.append_as_follower(&bytes, epoch, now).unwrap();
        }
        log.set_high_watermark(log.end_offset());
        Self { broker, partition }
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
fn the_search_is_bounded_and_the_next_fetch_goes_on() {
    let log = Shaped::new(&format!("{}r", "e|".repeat(70)));
    assert_eq!(log.responses(OLD, usize::MAX), "63, 70");
}

#[test]
fn the_search_ends_at_the_high_watermark() {
    let log = Shaped::new("ee");
    let mut uncommitted = batch(1).to_vec();
    patch_base_offset_and_epoch(&mut uncommitted, Offset(2), log.partition.leader_epoch());
    log.partition.log().append_as_follower(&uncommitted, log.partition.leader_epoch(), host::clock::now()).unwrap();
    assert_eq!(log.responses(NEW, usize::MAX), "1");
}
