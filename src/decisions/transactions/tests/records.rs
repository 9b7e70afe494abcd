//! Compares encoded records with the bytes that `TransactionLog` writes in Apache Kafka 4.3.1.

use bytes::BytesMut;
use model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, Timestamp, TopicPartition};

use crate::*;

const KEY: &str = "000000086f72646572732d31";
const PREPARED: &str = "00010000000000000fa000070000ea6002020274030000000000000003000000018bcfe56be80000018bcfe5\
                        68000300080000000000000bb80108000000000000138802020002";
const EMPTY: &str = "00010000000000000fa000000000ea6000000000018bcfe56be8ffffffffffffffff0100080000000000000fa0";
const EMPTY_V0: &str = "00000000000000000fa000000000ea6000ffffffff0000018bcfe56be8ffffffffffffffff";

fn transaction(state: TransactionState) -> Transaction {
    let producer = ProducerIdAndEpoch { id: ProducerId(4000), epoch: ProducerEpoch(0) };
    let empty = Transaction {
        producer,
        last_epoch: ProducerEpoch::NONE,
        previous_producer_id: ProducerId(4000),
        next_producer_id: ProducerId::NONE,
        timeout_ms: 60_000,
        state,
        partitions: [].into(),
        start: Timestamp::NONE,
        last_update: Timestamp(1_700_000_001_000),
        version: TransactionVersion::V0,
    };
    if state == TransactionState::Empty {
        return empty;
    }
    Transaction {
        producer: ProducerIdAndEpoch { epoch: ProducerEpoch(7), ..producer },
        previous_producer_id: ProducerId(3000),
        next_producer_id: ProducerId(5000),
        partitions: [TopicPartition::new("t", 0), TopicPartition::new("t", 3)].into(),
        start: Timestamp(1_700_000_000_000),
        version: TransactionVersion::V2,
        ..empty
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn records_are_encoded_as_in_kafka() {
    for (state, is_flexible, expected) in [
        (TransactionState::PrepareCommit, true, PREPARED),
        (TransactionState::Empty, true, EMPTY),
        (TransactionState::Empty, false, EMPTY_V0),
    ] {
        let record = Record { id: "orders-1".into(), transaction: Some(Arc::new(transaction(state))), is_flexible };
        let mut out = BytesMut::new();
        let (key, value) = record.encode(&mut out).unwrap();
        assert_eq!((hex(key), hex(value.unwrap())), (KEY.to_owned(), expected.to_owned()));
        let decoded = Record::decode(key, value).unwrap().unwrap();
        if is_flexible {
            assert_eq!(decoded, record);
        }
    }
}

#[test]
fn unknown_records_are_skipped_and_malformed_ones_rejected() {
    let mut out = BytesMut::new();
    let tombstone = Record { id: "t".into(), transaction: None, is_flexible: true };
    let (key, value) = tombstone.encode(&mut out).unwrap();
    assert_eq!(value, None);
    assert_eq!(Record::decode(key, None), Ok(Some(tombstone)));
    assert_eq!(Record::decode(&[0, 9, 1], None), Ok(None));
    assert_eq!(Record::decode(key, Some(&[0, 2, 1])), Ok(None));
    assert!(Record::decode(key, Some(&[0, 1, 1])).is_err());
    assert!(Record::decode(&[0], None).is_err());
}
