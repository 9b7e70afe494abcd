//! EndTxn: commits or aborts a transaction. Clients retry it until they receive a response, so it must be idempotent.

use std::sync::Arc;

use model::{ErrorCode, ProducerIdAndEpoch};

use crate::{
    Decision, EndTxn, ReplyTo, State, Transaction, TransactionState, TransactionVersion, Transactions, Waiting,
};

/// Whether a valid EndTxn request ends the transaction or is only a retry.
#[derive(Debug, PartialEq, Eq)]
enum End {
    /// The transaction ends now.
    Now,
    /// The request is a retry: the transaction has already ended with the same outcome.
    Repeated,
}

impl Transactions {
    pub(crate) fn end_txn(&mut self, state: &State, to: ReplyTo<EndTxn>, request: EndTxn, out: &mut Decision) {
        match self.try_end(state, &request, out) {
            Some(result) => out.respond(to, result),
            None => self.wait_for_producer_ids(Waiting::End(to, request), out),
        }
    }

    /// Ends the transaction and returns the producer id and epoch for the next transaction. Returns `None` if a new
    /// producer id is needed but none is available.
    fn try_end(
        &mut self,
        state: &State,
        request: &EndTxn,
        out: &mut Decision,
    ) -> Option<Result<ProducerIdAndEpoch, ErrorCode>> {
        if request.id.is_empty() {
            return Some(Err(ErrorCode::InvalidRequest));
        }
        let Some(transaction) = state.get(&request.id) else { return Some(Err(ErrorCode::InvalidProducerIdMapping)) };
        let end = match request.version {
            TransactionVersion::V2 => check(transaction, request),
            _ => check_v1(transaction, request),
        };
        match end {
            Err(error) => {
                // This error is fatal for the producer, and may be wrong if another broker has taken over as
                // coordinator. So write the unchanged state again. The response then waits until that record is
                // committed, which never happens on a coordinator that has been replaced.
                if may_have_begun_elsewhere(transaction, request) {
                    out.write(&request.id, Some(Arc::new(Transaction::clone(transaction))));
                }
                return Some(Err(error));
            }
            Ok(End::Repeated) => return Some(Ok(transaction.producer)),
            Ok(End::Now) => {}
        }
        let new_producer_id = match needs_new_id(transaction, request.version) {
            true => Some(self.take_producer_id()?),
            false => None,
        };
        let prepared_txn = Arc::new(transaction.prepared(request.commit, request.version, new_producer_id, out.wall));
        let producer = prepared_txn.producer_after();
        self.write_all_markers(&request.id, &prepared_txn, out);
        out.write(&request.id, Some(prepared_txn));
        Some(Ok(producer))
    }
}

/// Returns true if the request may be for a transaction that began on another broker, which has replaced this one as
/// the coordinator. Under transaction version 2, brokers add the partitions on behalf of the producer. So the producer
/// does not notice that its coordinator has moved, and may send EndTxn to the old one.
fn may_have_begun_elsewhere(transaction: &Transaction, request: &EndTxn) -> bool {
    request.version == TransactionVersion::V2
        && request.producer == transaction.producer
        && !transaction.state.is_open()
}

/// Returns true if ending the transaction requires a new producer id, because the current id's epochs are exhausted.
pub(crate) fn needs_new_id(transaction: &Transaction, version: TransactionVersion) -> bool {
    version == TransactionVersion::V2 && transaction.producer.is_exhausted()
}

/// Validates a request under transaction version 2, which bumps the epoch with each transaction. A client that retries
/// after a lost response sends the previous epoch.
///
/// While markers are being written, every request gets CONCURRENT_TRANSACTIONS. This is checked before the producer id,
/// for the following reason. When a producer's epochs are exhausted, the EndTxn response gives it a new producer id.
/// The producer may use that id at once to abort its next transaction. But the coordinator accepts the new id only
/// after the markers are written.
///
/// If no transaction is open, the result is as follows ("fenced" is PRODUCER_FENCED, "invalid" is INVALID_TXN_STATE,
/// "ends" is [`End::Now`], and "repeated" is [`End::Repeated`]):
///
/// | state | abort, previous epoch | abort, current epoch | commit, previous epoch | commit, current epoch |
/// |---|---|---|---|---|
/// | Empty | fenced | ends | fenced | invalid |
/// | CompleteAbort | repeated | ends | fenced | invalid |
/// | CompleteCommit | invalid | ends | repeated | invalid |
///
/// A timeout aborts the transaction and bumps the epoch, so a commit that arrives afterwards has the previous epoch. It
/// gets PRODUCER_FENCED, because applications recover from that error, but not from INVALID_TXN_STATE (KAFKA-20785).
fn check(transaction: &Transaction, request: &EndTxn) -> Result<End, ErrorCode> {
    let (current, sent, state) = (transaction.producer, request.producer, transaction.state);
    if state.is_prepared() {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    let is_previous_epoch = i32::from(current.epoch.0) == i32::from(sent.epoch.0) + 1;
    let is_previous_id = transaction.previous_producer_id == sent.id && sent.is_exhausted() && current.epoch.0 == 0;
    if current.id != sent.id && !is_previous_id {
        return Err(ErrorCode::InvalidProducerIdMapping);
    }
    let is_repeated = is_previous_epoch || is_previous_id;
    if current != sent && !(is_repeated && state.outcome().is_some()) {
        return Err(ErrorCode::ProducerFenced);
    }
    match state.outcome() {
        None if state == TransactionState::Ongoing || !request.commit => Ok(End::Now),
        Some(outcome) if is_repeated && outcome == request.commit => Ok(End::Repeated),
        Some(false) if is_repeated => Err(ErrorCode::ProducerFenced),
        Some(_) if !is_repeated && !request.commit => Ok(End::Now),
        _ => Err(ErrorCode::InvalidTxnState),
    }
}

/// Validates a request under transaction version 0 or 1, where EndTxn does not bump the epoch.
fn check_v1(transaction: &Transaction, request: &EndTxn) -> Result<End, ErrorCode> {
    if transaction.producer.id != request.producer.id {
        return Err(transaction.refusal_of_other_id(request.producer));
    }
    if transaction.producer.epoch != request.producer.epoch {
        return Err(ErrorCode::ProducerFenced);
    }
    match transaction.state.outcome() {
        _ if transaction.state.is_prepared() => Err(ErrorCode::ConcurrentTransactions),
        None if transaction.state == TransactionState::Ongoing => Ok(End::Now),
        Some(outcome) if outcome == request.commit => Ok(End::Repeated),
        _ => Err(ErrorCode::InvalidTxnState),
    }
}
