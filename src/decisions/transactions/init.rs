//! InitProducerId with a transactional id: assigns the producer id, and fences earlier producers by bumping the epoch
//! (KIP-98, KIP-360).

use std::sync::Arc;

use model::{ErrorCode, ProducerEpoch, ProducerIdAndEpoch};

use crate::{
    Decision, InitProducerId, ReplyTo, State, Transaction, TransactionState, TransactionalId, Transactions, Waiting,
};

/// What the producer gets in response to a valid InitProducerId request.
enum Init {
    /// The next epoch of the producer id.
    NextEpoch,
    /// A new producer id, because the current id's epochs are exhausted.
    NewProducerId,
    /// The current epoch: the client is retrying after a lost response.
    Repeated,
}

impl Transactions {
    pub(crate) fn init_producer_id(
        &mut self,
        state: &State,
        to: ReplyTo<InitProducerId>,
        request: InitProducerId,
        out: &mut Decision,
    ) {
        match self.try_init(state, &request, out) {
            Some(result) => out.respond(to, result),
            None => self.wait_for_producer_ids(Waiting::Init(to, request), out),
        }
    }

    /// Initializes the producer and returns its id and epoch. Returns `None` if a new producer id is needed but none is
    /// available.
    fn try_init(
        &mut self,
        state: &State,
        request: &InitProducerId,
        out: &mut Decision,
    ) -> Option<Result<ProducerIdAndEpoch, ErrorCode>> {
        let InitProducerId { id, timeout_ms, expected } = request;
        if id.is_empty() {
            return Some(Err(ErrorCode::InvalidRequest));
        }
        if !(1..=self.settings.max_timeout_ms).contains(timeout_ms) {
            return Some(Err(ErrorCode::InvalidTransactionTimeout));
        }
        let next = match state.get(id) {
            None => {
                let new = Transaction::new(self.take_producer_id()?, out.wall);
                new.initialized(None, false, *timeout_ms, out.wall)
            }
            Some(transaction) if transaction.state.is_prepared() => {
                return Some(Err(ErrorCode::ConcurrentTransactions));
            }
            Some(transaction) => match check(transaction, *expected) {
                Err(error) => return Some(Err(error)),
                Ok(_) if transaction.state == TransactionState::Ongoing => {
                    // Abort the open transaction first. The client retries until the abort has completed.
                    return self.fence(id, transaction, out).then_some(Err(ErrorCode::ConcurrentTransactions));
                }
                Ok(Init::Repeated) => transaction.emptied(*timeout_ms, out.wall),
                Ok(Init::NextEpoch) => transaction.initialized(None, expected.is_some(), *timeout_ms, out.wall),
                Ok(Init::NewProducerId) => {
                    let rotated = Some(self.take_producer_id()?);
                    transaction.initialized(rotated, expected.is_some(), *timeout_ms, out.wall)
                }
            },
        };
        let producer = next.producer;
        out.write(id, Some(Arc::new(next)));
        Some(Ok(producer))
    }

    /// Aborts an open transaction and bumps the epoch to fence its producer. Returns false if a new producer id is
    /// needed but none is available.
    pub(crate) fn fence(&mut self, id: &TransactionalId, transaction: &Arc<Transaction>, out: &mut Decision) -> bool {
        let version = self.settings.version;
        let new_producer_id = if crate::end::needs_new_id(transaction, version) {
            match self.take_producer_id() {
                Some(producer_id) => Some(producer_id),
                None => {
                    self.allocate_producer_ids(out);
                    return false;
                }
            }
        } else {
            None
        };
        let aborted = Arc::new(transaction.fenced(version, new_producer_id, out.wall));
        self.write_all_markers(id, &aborted, out);
        out.write(id, Some(aborted));
        true
    }
}

/// Compares the producer id and epoch that the client expects with the current ones
/// (`TransactionCoordinator.prepareInitProducerIdTransit`).
fn check(transaction: &Transaction, expected: Option<ProducerIdAndEpoch>) -> Result<Init, ErrorCode> {
    let producer = transaction.producer;
    let Some(expected) = expected else {
        return Ok(if producer.is_exhausted() { Init::NewProducerId } else { Init::NextEpoch });
    };
    let is_previous_id = expected.id == transaction.previous_producer_id && expected.is_exhausted();
    if expected.id != producer.id && !is_previous_id {
        return Err(ErrorCode::ProducerFenced);
    }
    if transaction.state == TransactionState::Ongoing {
        return Ok(Init::NextEpoch);
    }
    match expected.epoch {
        epoch if epoch == producer.epoch && producer.is_exhausted() => Ok(Init::NewProducerId),
        epoch if epoch == producer.epoch => Ok(Init::NextEpoch),
        epoch if epoch == transaction.last_epoch && epoch != ProducerEpoch::NONE => Ok(Init::Repeated),
        _ => Err(ErrorCode::ProducerFenced),
    }
}
