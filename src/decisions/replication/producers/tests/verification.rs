//! Verification that a partition is part of a transaction, and rejection of late markers (KIP-890).

use model::{ProducerIdAndEpoch, VerificationGuard};

use super::*;

const NOW: Timestamp = Timestamp(1_000);
const NOT_ONGOING: Result<i64, ErrorCode> = Err(ErrorCode::InvalidTxnState);

fn verify(log: &mut Producers, epoch: i16, sequence: i32, guard: u64) -> Result<TransactionCheck, ErrorCode> {
    let producer = ProducerIdAndEpoch { id: ProducerId(PID), epoch: ProducerEpoch(epoch) };
    let started = log.start_verification(producer, Sequence(sequence), true, VerificationGuard(guard), NOW);
    started.map_err(|error| error.code())
}

/// Appends a batch if `Producers::check` accepts it. Returns its offset.
fn append(log: &mut Producers, batch: &BatchInfo, check: TransactionCheck) -> Result<i64, ErrorCode> {
    let origin = if batch.is_control { AppendOrigin::Coordinator } else { AppendOrigin::Client };
    match log.check(batch, origin, check).map_err(|error| error.code())? {
        BatchCheck::Duplicate(written) => Ok(written.first_offset().0),
        BatchCheck::New => {
            let offset = log.end_offset();
            log.append(batch, offset);
            Ok(offset.0)
        }
    }
}

fn verified(guard: u64) -> TransactionCheck {
    TransactionCheck::Verified(VerificationGuard(guard))
}

#[test]
fn the_first_append_of_a_transaction_needs_a_verification() {
    let mut log = Producers::default();
    let first = in_transaction(0, 0, 1);
    assert_eq!(append(&mut log, &first, TransactionCheck::Ongoing), NOT_ONGOING);
    assert_eq!(append(&mut log, &first, verified(7)), NOT_ONGOING, "an unknown guard should be rejected");
    assert_eq!(verify(&mut log, 0, 0, 7), Ok(verified(7)));
    assert_eq!(verify(&mut log, 0, 1, 8), Ok(verified(7)), "the next batch should share the verification");
    assert_eq!(append(&mut log, &first, verified(7)), Ok(0));
    assert_eq!(verify(&mut log, 0, 1, 9), Ok(TransactionCheck::Ongoing));
    assert_eq!(append(&mut log, &in_transaction(0, 1, 1), TransactionCheck::Ongoing), Ok(1));
    assert_eq!(append(&mut log, &first, TransactionCheck::Ongoing), Ok(0), "a duplicate should keep its offset");
}

#[test]
fn a_marker_invalidates_verifications() {
    let mut log = Producers::default();
    assert_eq!(verify(&mut log, 0, 0, 7), Ok(verified(7)));
    append(&mut log, &marker(0, false, 0), TransactionCheck::EpochOnly).unwrap();
    let late = in_transaction(0, 0, 1);
    assert_eq!(append(&mut log, &late, verified(7)), NOT_ONGOING, "the abort should invalidate the verification");
    assert_eq!(verify(&mut log, 0, 0, 8), Ok(verified(8)));
    assert_eq!(append(&mut log, &late, verified(7)), NOT_ONGOING, "the old guard should still be rejected");
    assert_eq!(append(&mut log, &late, verified(8)), Ok(1));
}

#[test]
fn a_batch_is_rejected_while_an_earlier_one_awaits_verification() {
    let mut log = Producers::starting_at(Offset(5));
    assert_eq!(verify(&mut log, 0, 3, 7), Ok(verified(7)));
    assert_eq!(verify(&mut log, 0, 0, 7), Ok(verified(7)));
    assert_eq!(append(&mut log, &in_transaction(0, 3, 1), verified(7)), OUT_OF_ORDER);
    assert_eq!(append(&mut log, &in_transaction(0, 0, 3), verified(7)), Ok(5));
    assert_eq!(append(&mut log, &in_transaction(0, 3, 1), verified(7)), Ok(8));
}

#[test]
fn a_fenced_producer_cannot_start_a_verification() {
    let mut log = Producers::default();
    log.append(&marker(3, false, 0), Offset(0));
    assert_eq!(verify(&mut log, 2, 0, 7), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(append(&mut log, &in_transaction(2, 0, 1), TransactionCheck::Ongoing), FENCED, "epoch 2 is now stale");
}

#[test]
fn a_late_marker_does_not_end_the_next_transaction() {
    let mut log = Producers::default();
    let end_txn = |log: &mut Producers, epoch, check| append(log, &marker(epoch, true, 0), check).map(|_| ());
    let fenced = Err(ErrorCode::InvalidProducerEpoch);
    append(&mut log, &in_transaction(0, 0, 1), TransactionCheck::EpochOnly).unwrap();
    assert_eq!(end_txn(&mut log, 0, TransactionCheck::BumpedEpoch), fenced, "an unbumped epoch should be rejected");
    assert_eq!(end_txn(&mut log, 1, TransactionCheck::BumpedEpoch), Ok(()));
    assert_eq!(end_txn(&mut log, 1, TransactionCheck::BumpedEpoch), Ok(()), "a retried marker should be accepted");
    append(&mut log, &in_transaction(1, 0, 1), TransactionCheck::EpochOnly).unwrap();
    assert_eq!(end_txn(&mut log, 1, TransactionCheck::BumpedEpoch), fenced);
    assert_eq!(end_txn(&mut log, 1, TransactionCheck::EpochOnly), Ok(()), "transaction version 1 should need no bump");
}

#[test]
fn verifications_expire_and_their_number_is_limited() {
    let mut log = Producers::default();
    for id in 0..10_100 {
        let producer = ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(0) };
        log.start_verification(producer, Sequence(0), true, VerificationGuard(1), Timestamp(id)).unwrap();
    }
    assert_eq!((log.verifications.len(), log.verifications.first_key_value().unwrap().0), (10_000, &ProducerId(100)));
    log.expire(Timestamp(10_100), 100);
    assert_eq!(log.verifications.len(), 99);
}
