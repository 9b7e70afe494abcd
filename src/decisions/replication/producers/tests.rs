//! Tests of the producer state, modelled on Kafka's tests of `ProducerStateManager`.

mod verification;

use model::batch::{Compression, EndTransactionMarker, TimestampType};
use model::{ErrorCode, LeaderEpoch};

use super::*;

const PID: i64 = 4000;

/// Returns a batch of `count` records from producer `PID`.
fn batch(epoch: i16, sequence: i32, count: i32) -> BatchInfo {
    BatchInfo {
        at: 0,
        len: 100,
        base_offset: Offset(0),
        leader_epoch: LeaderEpoch(0),
        records: count,
        last_offset_delta: count - 1,
        base_timestamp: Timestamp(50),
        max_timestamp: Timestamp(50),
        offset_of_max_timestamp: 0,
        timestamp_type: TimestampType::CreateTime,
        producer_id: ProducerId(PID),
        producer_epoch: ProducerEpoch(epoch),
        base_sequence: Sequence(sequence),
        last_sequence: Sequence(sequence).plus(count - 1),
        is_transactional: false,
        is_control: false,
        compression: Compression::None,
        marker: None,
    }
}

fn in_transaction(epoch: i16, sequence: i32, count: i32) -> BatchInfo {
    BatchInfo { is_transactional: true, ..batch(epoch, sequence, count) }
}

fn of(id: i64, batch: BatchInfo) -> BatchInfo {
    BatchInfo { producer_id: ProducerId(id), ..batch }
}

fn marker(epoch: i16, commit: bool, coordinator_epoch: i32) -> BatchInfo {
    let marker = EndTransactionMarker { commit, coordinator_epoch, timestamp: Timestamp(60) };
    BatchInfo { is_control: true, marker: Some(marker), ..in_transaction(epoch, -1, 1) }
}

/// Appends a client's batch if it is valid and not a duplicate. Returns its base offset.
fn send(producers: &mut Producers, batch: &BatchInfo) -> Result<i64, ErrorCode> {
    match producers.check(batch, AppendOrigin::Client, TransactionCheck::EpochOnly).map_err(|error| error.code())? {
        BatchCheck::Duplicate(written) => Ok(written.first_offset().0),
        BatchCheck::New => {
            let offset = producers.end_offset();
            producers.append(batch, offset);
            Ok(offset.0)
        }
    }
}

const OUT_OF_ORDER: Result<i64, ErrorCode> = Err(ErrorCode::OutOfOrderSequenceNumber);
const FENCED: Result<i64, ErrorCode> = Err(ErrorCode::InvalidProducerEpoch);

#[test]
fn a_batch_must_continue_the_sequence_unless_it_is_a_duplicate() {
    let mut state = Producers::default();
    let table = [
        (batch(0, 0, 3), Ok(0)),
        (batch(0, 3, 1), Ok(3)),
        (batch(0, 0, 3), Ok(0)),        // A duplicate gets the original offset.
        (batch(0, 0, 2), OUT_OF_ORDER), // Not a duplicate: its last sequence number differs.
        (batch(0, 5, 1), OUT_OF_ORDER),
        (batch(0, 4, 1), Ok(4)),
        (batch(1, 5, 1), OUT_OF_ORDER), // A new epoch must start at sequence 0.
        (batch(1, 0, 1), Ok(5)),
        (batch(0, 4, 1), FENCED), // The old epoch is fenced, even for duplicates.
        (batch(1, 1, 1), Ok(6)),
    ];
    for (batch, expected) in table {
        assert_eq!(send(&mut state, &batch), expected, "{:?} {:?}", batch.producer_epoch, batch.base_sequence);
    }
}

#[test]
fn the_last_five_batches_are_retained() {
    let mut state = Producers::default();
    for sequence in 0..6 {
        assert_eq!(send(&mut state, &batch(0, sequence, 1)), Ok(i64::from(sequence)));
    }
    for sequence in 1..6 {
        assert_eq!(send(&mut state, &batch(0, sequence, 1)), Ok(i64::from(sequence)));
    }
    assert_eq!(send(&mut state, &batch(0, 0, 1)), OUT_OF_ORDER, "the oldest of six batches should be forgotten");
    let duplicate = state.check(&batch(0, 5, 1), AppendOrigin::Client, TransactionCheck::EpochOnly);
    let written =
        BatchMetadata { last_sequence: Sequence(5), last_offset: Offset(5), offset_delta: 0, timestamp: Timestamp(50) };
    assert_eq!(duplicate, Ok(BatchCheck::Duplicate(written)));
}

#[test]
fn a_transactional_batch_is_a_retry_only_within_the_open_transaction() {
    for commits in [false, true] {
        let mut state = Producers::default();
        assert_eq!(send(&mut state, &in_transaction(0, 0, 1)), Ok(0));
        assert_eq!(send(&mut state, &in_transaction(0, 0, 1)), Ok(0));
        // In transaction version 1, the marker does not raise the producer's epoch.
        state.append(&marker(0, commits, 0), Offset(1));
        assert_eq!(send(&mut state, &in_transaction(0, 0, 1)), OUT_OF_ORDER, "no transaction is open");
        assert_eq!(send(&mut state, &in_transaction(0, 1, 2)), Ok(2), "the sequence should continue after a marker");
        assert_eq!(send(&mut state, &in_transaction(0, 3, 1)), Ok(4));

        let loaded = Producers::from_snapshot(&state.to_snapshot(), Offset(5), Timestamp(50), 1000).unwrap();
        for mut state in [state, loaded] {
            assert_eq!(send(&mut state, &in_transaction(0, 0, 1)), OUT_OF_ORDER, "another transaction is open");
            assert_eq!(send(&mut state, &in_transaction(0, 1, 2)), Ok(2));
            assert_eq!(send(&mut state, &in_transaction(0, 3, 1)), Ok(4));
            let replicated =
                state.check(&in_transaction(0, 0, 1), AppendOrigin::Replication, TransactionCheck::EpochOnly);
            assert_eq!(replicated, Ok(BatchCheck::New), "a follower should store whatever its leader has stored");
        }
    }
}

#[test]
fn sequence_numbers_wrap() {
    let mut state = Producers::starting_at(Offset(10));
    assert_eq!(
        send(&mut state, &batch(0, i32::MAX - 1, 4)),
        Ok(10),
        "an unknown producer should be able to start at any sequence number"
    );
    assert_eq!(send(&mut state, &batch(0, 2, 1)), Ok(14));
    assert_eq!(send(&mut state, &batch(0, i32::MAX - 1, 4)), Ok(10), "a duplicate that wraps should be recognized");
    let mut state = Producers::starting_at(Offset(10));
    assert_eq!([send(&mut state, &batch(0, i32::MAX, 1)), send(&mut state, &batch(0, 0, 1))], [Ok(10), Ok(11)]);
}

#[test]
fn a_producer_may_continue_its_sequence_on_an_empty_partition() {
    let mut state = Producers::default();
    assert_eq!([send(&mut state, &batch(0, 6, 1)), send(&mut state, &batch(0, 7, 1))], [Ok(0), Ok(1)]);
}

#[test]
fn only_client_batches_have_their_sequence_numbers_checked() {
    let mut state = Producers::default();
    state.append(&batch(3, 0, 1), Offset(0));
    let check = |batch: &BatchInfo, origin| {
        state.check(batch, origin, TransactionCheck::EpochOnly).map_err(|error| error.code())
    };
    assert_eq!(check(&batch(3, -1, 1), AppendOrigin::Coordinator), Ok(BatchCheck::New));
    assert_eq!(check(&batch(2, -1, 1), AppendOrigin::Coordinator), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(
        check(&batch(2, 9, 1), AppendOrigin::Replication),
        Ok(BatchCheck::New),
        "a follower should accept any batch"
    );
    let anonymous = BatchInfo { producer_id: ProducerId::NONE, ..batch(-1, -1, 1) };
    assert_eq!(check(&anonymous, AppendOrigin::Client), Ok(BatchCheck::New));
}

#[test]
fn transactions_hold_back_the_last_stable_offset_until_their_markers_are_replicated() {
    let mut state = Producers::starting_at(Offset(10));
    state.append(&in_transaction(0, 0, 2), Offset(10));
    state.append(&of(7, in_transaction(0, 0, 1)), Offset(12));
    assert_eq!(state.first_unstable_offset(), Some(Offset(10)));
    assert!(state.has_ongoing_transaction(ProducerId(PID), ProducerEpoch(0)));
    assert!(!state.has_ongoing_transaction(ProducerId(PID), ProducerEpoch(1)));
    let completed = state.append(&marker(0, false, 1), Offset(13)).unwrap();
    assert_eq!((completed.first_offset, completed.last_offset, completed.aborted), (Offset(10), Offset(13), true));
    assert_eq!(completed.last_stable_offset, Offset(12), "the other transaction should still be open");
    assert_eq!(state.first_undecided_offset(), Some(Offset(12)));
    assert_eq!(state.first_unstable_offset(), Some(Offset(10)), "an unreplicated marker should not advance the LSO");
    state.on_high_watermark(Offset(13));
    assert_eq!(state.first_unstable_offset(), Some(Offset(10)));
    state.on_high_watermark(Offset(14));
    assert_eq!(state.first_unstable_offset(), Some(Offset(12)));
    let completed = state.append(&of(7, marker(0, true, 1)), Offset(14)).unwrap();
    assert_eq!((completed.aborted, completed.last_stable_offset), (false, Offset(15)));
    assert_eq!(state.append(&marker(0, true, 1), Offset(15)), None, "a stray marker should complete no transaction");
    state.on_log_start(Offset(20));
    assert_eq!((state.first_unstable_offset(), state.end_offset()), (None, Offset(20)));
}

#[test]
fn stale_markers_and_non_transactional_batches_in_a_transaction_are_rejected() {
    let mut state = Producers::default();
    state.append(&in_transaction(1, 0, 1), Offset(0));
    let code = |state: &Producers, batch: &BatchInfo, origin| {
        state.check(batch, origin, TransactionCheck::EpochOnly).map_err(|error| error.code())
    };
    assert_eq!(code(&state, &batch(1, 1, 1), AppendOrigin::Client), Err(ErrorCode::InvalidTxnState));
    assert_eq!(code(&state, &marker(0, true, 5), AppendOrigin::Coordinator), Err(ErrorCode::InvalidProducerEpoch));
    state.append(&marker(2, true, 5), Offset(1));
    assert_eq!(
        code(&state, &marker(2, true, 4), AppendOrigin::Coordinator),
        Err(ErrorCode::TransactionCoordinatorFenced)
    );
    assert_eq!(send(&mut state, &in_transaction(1, 1, 1)), FENCED, "the marker should fence the older epoch");
    assert_eq!(send(&mut state, &in_transaction(2, 1, 1)), OUT_OF_ORDER);
    assert_eq!(send(&mut state, &in_transaction(2, 0, 1)), Ok(2));
}

#[test]
fn idle_producers_expire_unless_they_have_an_open_transaction() {
    let mut state = Producers::default();
    state.append(&batch(0, 0, 1), Offset(0));
    state.append(&of(7, in_transaction(0, 0, 1)), Offset(1));
    assert_eq!(state.expire(Timestamp(149), 100), 0);
    assert_eq!((state.expire(Timestamp(150), 100), state.len()), (1, 1));
    assert_eq!(send(&mut state, &batch(0, 77, 1)), Ok(2), "any sequence number should be accepted after expiry");
    assert!(!state.has_late_transaction(Timestamp(50 + 300_100), 100));
    assert!(state.has_late_transaction(Timestamp(50 + 300_101), 100));
}

#[test]
fn active_producers_are_listed_with_the_fields_that_the_describe_producers_api_needs() {
    let mut state = Producers::default();
    state.append(&in_transaction(1, 5, 3), Offset(9));
    state.append(&of(7, marker(2, true, 4)), Offset(12));
    let first = ActiveProducer {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(2),
        last_sequence: Sequence::NONE,
        last_timestamp: Timestamp(60),
        coordinator_epoch: 4,
        transaction_start: Offset::NONE,
        last_data_offset: Offset::NONE,
    };
    let second = ActiveProducer {
        producer_id: ProducerId(PID),
        producer_epoch: ProducerEpoch(1),
        last_sequence: Sequence(7),
        last_timestamp: Timestamp(50),
        coordinator_epoch: -1,
        transaction_start: Offset(9),
        last_data_offset: Offset(11),
    };
    assert_eq!(state.active().collect::<Vec<_>>(), [first, second]);
}

/// A snapshot written by Kafka 4.3.1 (`ProducerStateManager.writeSnapshot`).
const KAFKA_SNAPSHOT: &str = "0001c1f7178c000000030000000000000007000000000001000000000000006a000000030000018bcfe56805ffffffffffffffffffffffff00000000000000090001ffffffffffffffffffffffff000000000000018bcfe5680600000005ffffffffffffffff0000000000000fa00003000000130000000000000066000000020000018bcfe56800ffffffff0000000000000064";

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(text: &str) -> Vec<u8> {
    let digit = |c: u8| (c as char).to_digit(16).unwrap() as u8;
    text.as_bytes().chunks(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}

fn at(ms: i64, batch: BatchInfo) -> BatchInfo {
    BatchInfo { max_timestamp: Timestamp(1_700_000_000_000 + ms), ..batch }
}

#[test]
fn snapshots_have_kafkas_format() {
    let mut state = Producers::default();
    state.append(&at(0, in_transaction(3, 17, 3)), Offset(100));
    state.append(&of(7, at(5, batch(0, i32::MAX - 1, 4))), Offset(103));
    let abort = EndTransactionMarker { commit: false, coordinator_epoch: 5, timestamp: Timestamp(1_700_000_000_006) };
    state.append(&of(9, BatchInfo { marker: Some(abort), ..marker(1, false, 5) }), Offset(107));
    assert_eq!(hex(&state.to_snapshot()), KAFKA_SNAPSHOT);
    let read = |now: i64| {
        Producers::from_snapshot(&from_hex(KAFKA_SNAPSHOT), Offset(108), Timestamp(1_700_000_000_000 + now), 86_400_000)
    };
    assert_eq!(read(0).as_ref(), Ok(&state));
    let days_later = read(99 * 86_400_000_i64).unwrap();
    assert_eq!(
        (days_later.len(), days_later.first_unstable_offset()),
        (1, Some(Offset(100))),
        "a producer with an open transaction should not expire"
    );
}

#[test]
fn a_retry_of_each_batch_in_flight_is_recognized_after_loading_a_snapshot() {
    let mut state = Producers::default();
    (0..7).for_each(|sequence| assert_eq!(send(&mut state, &batch(0, sequence, 1)), Ok(sequence.into())));
    let mut loaded = Producers::from_snapshot(&state.to_snapshot(), Offset(7), Timestamp(50), 1000).unwrap();
    let retries = [1, 2, 3, 4, 5, 6].map(|sequence| send(&mut loaded, &batch(0, sequence, 1)));
    assert_eq!(retries, [OUT_OF_ORDER, Ok(2), Ok(3), Ok(4), Ok(5), Ok(6)]);
}

#[test]
fn corrupt_snapshots_are_rejected() {
    let good = from_hex(KAFKA_SNAPSHOT);
    let read = |bytes: &[u8]| Producers::from_snapshot(bytes, Offset(0), Timestamp(0), 1);
    assert_eq!(read(b"\0\x02"), Err(SnapshotError::Version(2)));
    for position in 0..good.len() {
        assert!(read(&good[..position]).is_err());
        let mut flipped = good.clone();
        flipped[position] ^= 1;
        assert!(read(&flipped).is_err(), "a flipped bit in byte {position} should be detected");
    }
    // Overwrite the count of producer entries with a huge number, and recompute the checksum so that only the length
    // check fails.
    let mut huge_count = [&good[..6], &[0x7f, 0xff, 0xff, 0xff], &good[10..]].concat();
    let crc = model::batch::crc32c(&huge_count[6..]);
    huge_count[2..6].copy_from_slice(&crc.to_be_bytes());
    assert_eq!(read(&huge_count), Err(SnapshotError::Length(huge_count.len())));
}

#[test]
fn the_end_of_a_mirror_forgets_only_the_transactions_without_records() {
    for (start, unstable) in [(1, Some(Offset(0))), (2, Some(Offset(2))), (4, None)] {
        let mut producers = Producers::default();
        producers.append(&of(1, in_transaction(0, 0, 2)), Offset(0));
        producers.append(&of(2, in_transaction(0, 0, 2)), Offset(2));
        let end = end_of_mirror(Offset(start), Offset(4), Timestamp(0)).unwrap();
        producers.append(&BatchInfo::of(&model::batch::Batch::first(&end).unwrap(), 0).unwrap(), Offset(4));
        assert_eq!((producers.first_unstable_offset(), producers.is_empty()), (unstable, unstable.is_none()));
    }
}

#[test]
fn two_states_that_lack_different_batches_unite_to_the_whole_one() {
    let knowing = |offsets: &[i32]| {
        let mut producers = Producers::default();
        for offset in offsets {
            producers.append(&batch((*offset > 0).into(), *offset, 1), Offset((*offset).into()));
        }
        producers.below(Offset(9))
    };
    let whole: &[i32] = &[0, 1, 2, 3, 4, 5, 6];
    for (ours, theirs) in [(&[1, 2, 4, 5, 6][..], &whole[..5]), (&[0], whole), (whole, &[0]), (&[], whole)] {
        let mut united = knowing(ours);
        united.unite(knowing(theirs));
        assert_eq!(united, knowing(whole), "{ours:?} and {theirs:?}");
    }
}
