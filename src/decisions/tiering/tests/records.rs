//! The bytes are those that Apache Kafka 4.3.1 wrote for a topic `t`.

use model::{LeaderEpoch, NodeId, Offset, PartitionIndex, Timestamp, TopicPartition, Uuid};

use super::segment;
use crate::{Record, RecordError, SegmentMetadata, SegmentState, StoreClaim};

const STARTED: &str = "0100000274e235d5a831ce4b3096065ae00dad2a830000000000c570702cc6c1426ba92202f8376d22c3000000000000\
    000000000000000000252800000001000001a2b450c93b000001a2b450ca940200000000000000000000000000000ff75f000001000101";
const FINISHED: &str = "0101000274e235d5a831ce4b3096065ae00dad2a830000000000c570702cc6c1426ba92202f8376d22c30000000001\
    000001a2b450cc9d57030003b493050105057072652f024747742d346a58567144484f537a4357426c72674461307167772f302f303030303030\
    30303030303030303030303030302d785842774c4d6242516d757049674c344e32306977770100";

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn kafkas_records_are_read_and_written_again_byte_for_byte() {
    let records = [STARTED, FINISHED].map(|hex| Record::decode(&bytes(hex)).unwrap().unwrap());
    assert_eq!(records.each_ref().map(|it| it.encode().unwrap().to_vec()), [bytes(STARTED), bytes(FINISHED)]);
    let [Record::Segment(started), Record::Update(finished)] = records else { panic!("the wrong types") };
    assert_eq!(started.id.partition, TopicPartition::new("t", PartitionIndex(0)));
    assert_eq!(started.id.topic_id.to_string(), "4jXVqDHOSzCWBlrgDa0qgw");
    assert_eq!((started.end_offset, started.size, started.txn_index_empty), (Offset(9512), 1_046_367, true));
    assert_eq!((finished.id, finished.state), (started.id, SegmentState::CopyFinished));
}

#[test]
fn a_record_of_a_later_release_differs_from_garbage() {
    assert_eq!(Record::decode(&[1, 0, 1]), Err(RecordError::Unknown { key: 0, version: 1 }));
    assert_eq!(Record::decode(b"hello"), Err(RecordError::Invalid("frame version")));
    assert!(matches!(Record::decode(&bytes(STARTED)[..40]), Err(RecordError::Malformed(_))));
}

#[test]
fn a_name_that_would_leave_the_store_is_refused() {
    let mut segment = segment(1, 0, 9, &[(0, 0)]);
    segment.id.partition = TopicPartition::new("../t", 0);
    let value = Record::Segment(segment).encode().unwrap();
    assert_eq!(Record::decode(&value), Err(RecordError::Invalid("topic name")));
}

#[test]
fn what_ottla_adds_is_read_back_and_a_claim_changes_no_segment() {
    let record = Record::Segment(SegmentMetadata { later_epoch: Some(LeaderEpoch(4)), ..segment(1, 0, 9, &[(0, 0)]) });
    let value = record.encode().unwrap();
    assert_eq!((StoreClaim::decode(&value), Record::decode(&value)), (None, Ok(Some(record))));
    let claim = StoreClaim(Uuid::from_bytes([3; 16]));
    let value = claim.encode(NodeId(1), Timestamp(5)).unwrap();
    assert_eq!((StoreClaim::decode(&value), Record::decode(&value)), (Some(claim), Ok(None)));
}
