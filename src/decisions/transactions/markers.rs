//! Writes transaction markers, and retries until every partition has one (`TransactionMarkerChannelManager`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{ErrorCode, TopicPartition};

use crate::{Decision, Effect, MarkerRequest, MarkerResults, State, Transaction, TransactionalId, Transactions};

/// The backoff before retrying failed marker writes, in milliseconds.
const BACKOFF_MS: i64 = 100;

/// The partitions that still need a marker, by transactional id. Only prepared transactions have an entry.
#[derive(Debug, Default)]
pub(crate) struct Markers {
    missing: BTreeMap<TransactionalId, BTreeSet<TopicPartition>>,
}

impl Markers {
    pub(crate) fn remove(&mut self, id: &TransactionalId) {
        self.missing.remove(id);
    }

    /// Records that all markers of a prepared transaction are written, so that only its completion is retried.
    pub(crate) fn set_written(&mut self, id: &TransactionalId) {
        self.missing.insert(id.clone(), BTreeSet::new());
    }
}

impl Transactions {
    /// Writes markers to all partitions of a transaction that has just been prepared to commit or abort.
    pub(crate) fn write_all_markers(&mut self, id: &TransactionalId, prepared: &Arc<Transaction>, out: &mut Decision) {
        self.markers.remove(id);
        self.write_markers(id, prepared, out);
    }

    /// Writes the missing markers of a prepared transaction.
    pub(crate) fn write_markers(&mut self, id: &TransactionalId, transaction: &Arc<Transaction>, out: &mut Decision) {
        debug_assert!(transaction.state.is_prepared(), "only a prepared transaction should get markers");
        let missing = self.markers.missing.entry(id.clone()).or_insert_with(|| transaction.partitions.clone());
        out.effects.push(Effect::WriteMarkers(MarkerRequest {
            id: id.clone(),
            producer: transaction.producer,
            commit: transaction.state.outcome() == Some(true),
            partitions: missing.clone(),
            version: transaction.version,
        }));
        // Cancel the timer, so that no retry starts while this attempt is in flight. Otherwise a duplicate marker could
        // arrive late and end the producer's next transaction. Under transaction versions 0 and 1, the partition would
        // accept that marker, because consecutive transactions have the same producer epoch.
        self.timers.cancel(id);
    }

    /// Handles the results of an attempt to write markers. The transaction is complete once no marker is missing.
    pub(crate) fn on_markers_written(&mut self, state: &State, written: MarkerResults, out: &mut Decision) {
        let MarkerResults { id, producer, results } = written;
        let Some(transaction) = state.get(&id).filter(|it| it.state.is_prepared() && it.producer == producer) else {
            return; // Ignore the stale result of an earlier attempt.
        };
        let missing = self.markers.missing.entry(id.clone()).or_insert_with(|| transaction.partitions.clone());
        missing.retain(|partition| !results.get(partition).is_some_and(|error| is_final(*error)));
        if !missing.is_empty() {
            return self.timers.set(&id, out.now.plus_ms(BACKOFF_MS));
        }
        self.markers.remove(&id);
        self.timers.cancel(&id);
        out.write(&id, Some(Arc::new(transaction.completed(out.wall))));
    }
}

/// Returns true if a marker write with this result needs no retry. Besides success, that holds for
/// INVALID_PRODUCER_EPOCH, which means that the partition has seen a newer epoch than the marker's. The coordinator
/// issues such an epoch only after all markers are written, so the partition already has the marker.
pub fn is_final(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::None | ErrorCode::InvalidProducerEpoch)
}
