//! AddPartitionsToTxn: adds partitions to a transaction, or verifies that they are part of it (KIP-890).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use crate::{Decision, Partitions, State, Transaction, TransactionState, Transactions};

impl Transactions {
    /// Adds partitions to a transaction. Adding the first partition starts the transaction and its timeout.
    ///
    /// While the previous transaction's markers are being written, every request gets CONCURRENT_TRANSACTIONS. This
    /// check must precede the producer id check, because the client may have a new producer id. EndTxn returns a new id
    /// when the old id runs out of epochs. The client uses it at once, but the coordinator accepts it only after the
    /// markers are written.
    pub(crate) fn add_partitions(&mut self, state: &State, request: Partitions, out: &mut Decision) -> ErrorCode {
        if state.get(&request.id).is_some_and(|transaction| transaction.state.is_prepared()) {
            return ErrorCode::ConcurrentTransactions;
        }
        let transaction = match find(state, &request) {
            Ok(transaction) => transaction,
            Err(error) => {
                confirm_refusal(state, &request, out);
                return error;
            }
        };
        let is_ongoing = transaction.state == TransactionState::Ongoing;
        if is_ongoing && request.partitions.is_subset(&transaction.partitions) {
            return ErrorCode::None;
        }
        let next = Arc::new(transaction.with_partitions(request.partitions, request.version, out.wall));
        if !is_ongoing {
            self.set_timeout(&request.id, &next, out);
        }
        out.write(&request.id, Some(next));
        ErrorCode::None
    }
}

/// Returns an error code for each partition: NONE if it belongs to the ongoing transaction.
pub(crate) fn verify(state: &State, request: Partitions, out: &mut Decision) -> BTreeMap<TopicPartition, ErrorCode> {
    let transaction = find(state, &request);
    if !transaction.is_ok_and(|transaction| request.partitions.is_subset(&transaction.partitions)) {
        confirm_refusal(state, &request, out);
    }
    let verify = |partition: TopicPartition| {
        let error = match transaction {
            Ok(transaction) if transaction.partitions.contains(&partition) => ErrorCode::None,
            Ok(_) => ErrorCode::TransactionAbortable,
            Err(error) => error,
        };
        (partition, error)
    };
    request.partitions.into_iter().map(verify).collect_map()
}

/// Makes sure that this broker is still the coordinator before it refuses a request. A refusal is fatal for most
/// producers.
///
/// If a newer coordinator might accept the request, this function writes the unchanged state of the transactional id
/// again. The refusal then waits until that record is committed, which never happens on a replaced coordinator. The
/// producer does not notice by itself that its coordinator has moved, because partition leaders send these requests on
/// its behalf.
fn confirm_refusal(state: &State, request: &Partitions, out: &mut Decision) {
    let transaction = state.get(&request.id);
    let needs_no_commit = transaction.is_some_and(|transaction| {
        let (current, sent) = (transaction.producer, request.producer);
        let has_old_epoch = sent.id == current.id && sent.epoch < current.epoch;
        // Never write a prepared state twice, because the second record would look like the end of another transaction.
        has_old_epoch || transaction.state.is_prepared()
    });
    if !request.id.is_empty() && !needs_no_commit {
        out.write(&request.id, transaction.cloned());
    }
}

fn find<'a>(state: &'a State, request: &Partitions) -> Result<&'a Arc<Transaction>, ErrorCode> {
    if request.id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let transaction = state.get(&request.id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
    if transaction.producer.id != request.producer.id {
        return Err(transaction.refusal_of_other_id(request.producer));
    }
    if transaction.producer.epoch != request.producer.epoch {
        return Err(ErrorCode::ProducerFenced);
    }
    if transaction.state.is_prepared() {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    Ok(transaction)
}
