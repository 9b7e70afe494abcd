//! Handles an unknown producer whose first batch on a partition does not start at sequence number 0 (KAFKA-15591).
//!
//! There are two possible causes. If the producer's state has expired, or its topic was recreated, the batch must be
//! accepted. But if an earlier batch is still on its way, accepting this batch would make the earlier one out of order
//! for good. To tell the cases apart, the leader refuses the batch once. The producer's retry then begins with its
//! oldest unacknowledged batch.

use model::{LeaderEpoch, ProducerEpoch, Sequence, Timestamp};

use super::{ProducerError, Producers};
use crate::validate::BatchInfo;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Newcomer {
    epochs: (LeaderEpoch, ProducerEpoch),
    /// The lowest sequence number that was refused.
    sequence: Sequence,
    pub(super) since: Timestamp,
}

impl Producers {
    /// Refuses the batches of an unknown producer until it is clear that no earlier batch is still on its way. That is
    /// clear if the batch has sequence number 0, or if the producer sends its oldest refused batch a second time.
    pub fn admit(&mut self, batch: &BatchInfo, leader_epoch: LeaderEpoch, now: Timestamp) -> Result<(), ProducerError> {
        let (id, sequence) = (batch.producer_id, batch.base_sequence);
        if !batch.has_producer() || self.producers.contains_key(&id) {
            return Ok(());
        }
        let epochs = (leader_epoch, batch.producer_epoch);
        let refused = self.newcomers.remove(&id).filter(|it| it.epochs == epochs).map(|it| it.sequence);
        if sequence.0 == 0 || refused == Some(sequence) {
            return Ok(());
        }
        let sequence = refused.filter(|refused| refused.0 < sequence.0).unwrap_or(sequence);
        self.newcomers.insert(id, Newcomer { epochs, sequence, since: now });
        Err(ProducerError::NotYet { id })
    }
}
