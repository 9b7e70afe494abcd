//! Which cluster may delete from a store.

use model::{NodeId, Timestamp, Uuid};

use crate::counter::CounterRecord::{Advanced, Seen};
use crate::counter::Verdict::{AdvanceFirst, Overtaken, Own, Wait};
use crate::counter::{Counter, CounterRecord, Reading, Verdict, decide};
use crate::{Record, StoreClaim};

/// A name, the records in the metadata, the value in the store, and the value that the operator has adopted. Then the
/// verdict once the broker has run for two minutes.
type Case = (&'static str, &'static [CounterRecord], Option<u64>, Option<u64>, Verdict);

const CASES: &[Case] = &[
    ("a restart, or another leader", &[Advanced(7)], Some(7), None, Own(8)),
    ("a move from Kafka, or an upgrade", &[], None, None, AdvanceFirst(1)),
    ("an interrupted advance", &[Advanced(7), Advanced(8)], Some(7), None, Own(9)),
    ("two brokers that race", &[Advanced(7), Advanced(8), Advanced(7)], Some(8), None, Own(9)),
    ("an older store", &[Advanced(7)], Some(3), None, Own(8)),
    ("a store from before the counter", &[Advanced(7)], None, None, AdvanceFirst(8)),
    ("a broker that had read outdated metadata", &[Advanced(7), Advanced(8), Seen(8)], Some(8), None, Own(9)),
    ("a clone", &[Advanced(7)], Some(8), None, Overtaken(8)),
    ("a clone from before the first advance", &[], Some(1), None, Overtaken(1)),
    ("a clone whose original goes on", &[Advanced(7), Seen(8)], Some(20), None, Overtaken(20)),
    ("a clone with an older store", &[Advanced(7), Seen(8)], Some(3), None, Overtaken(8)),
    ("a clone whose store has lost the counter", &[Advanced(7), Seen(8)], None, None, Overtaken(8)),
    ("a clone with an advance under way", &[Advanced(7), Seen(8), Advanced(8)], Some(8), None, Overtaken(8)),
    ("an adoption", &[Advanced(7), Seen(8)], Some(20), Some(20), AdvanceFirst(21)),
    ("an adoption of an older store", &[Advanced(7), Seen(8)], Some(3), Some(8), AdvanceFirst(9)),
    ("an interrupted adoption", &[Advanced(7), Seen(8), Advanced(21)], Some(20), None, Own(22)),
    ("an adoption while the original goes on", &[Advanced(7), Seen(8)], Some(21), Some(20), Overtaken(21)),
    ("an adoption of a value that nobody has", &[Advanced(7), Seen(8)], Some(8), Some(99), Overtaken(8)),
    ("a clone that inherits an adoption", &[Seen(8), Advanced(9)], Some(10), Some(8), Overtaken(10)),
];

fn replayed(records: &[CounterRecord]) -> Counter {
    let mut counter = Counter::default();
    for record in records {
        counter.apply(*record);
    }
    counter
}

#[test]
fn only_a_value_that_the_cluster_never_wrote_stops_its_deletions() {
    for &(name, records, stored, adopted, expected) in CASES {
        let reading = Reading { stored, recorded: replayed(records), adopted, is_starting: false };
        assert_eq!(decide(reading), expected, "{name}");
        let at_start = if matches!(expected, Overtaken(_)) { expected } else { Wait };
        assert_eq!(decide(Reading { is_starting: true, ..reading }), at_start, "{name}, just after a start");
    }
}

#[test]
fn only_the_first_foreign_value_is_recorded() {
    assert_eq!(replayed(&[Advanced(7)]).record_for(Some(7)), None);
    assert_eq!(replayed(&[Advanced(7)]).record_for(Some(8)), Some(Seen(8)));
    assert_eq!(replayed(&[Advanced(7), Seen(8)]).record_for(Some(9)), None);
}

#[test]
fn a_counters_record_is_read_back_and_is_neither_a_claim_nor_about_a_segment() {
    let claim = StoreClaim(Uuid::from_bytes([3; 16]));
    for record in [Advanced(1), Seen(u64::MAX)] {
        let value = record.encode(claim, NodeId(1), Timestamp(5)).unwrap();
        assert_eq!(CounterRecord::decode(&value), Some((claim, record)));
        assert_eq!(StoreClaim::decode(&value), None);
        assert_eq!(Record::decode(&value), Ok(None));
    }
    assert_eq!(CounterRecord::decode(&claim.encode(NodeId(1), Timestamp(5)).unwrap()), None);
}
