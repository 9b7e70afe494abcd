//! Tracks which transactions are open at the cleaner's position in a log, and which markers are still needed
//! (`CleanedTransactionMetadata`).

use std::collections::{BTreeMap, BTreeSet};

use model::batch::{Batch, BatchError, ControlRecord, ControlRecordType, payload};
use model::{Offset, ProducerId};

use crate::log::AbortedTxn;

/// Decompression limit, far above the size of any control batch.
const LARGEST: usize = 1 << 20;

/// The transactions that are open at the cleaner's position. Every batch, from the start of the log, must be passed to
/// `on_data` or `on_control` in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    /// Producers with a partly read committed transaction: the cleaner has seen data, but not yet the commit marker.
    committed: BTreeSet<ProducerId>,
    aborted: BTreeMap<ProducerId, Aborted>,
    /// Aborted transactions that start after the current position, by first offset.
    ahead: BTreeMap<(Offset, ProducerId), AbortedTxn>,
}

#[derive(Clone, Debug)]
struct Aborted {
    txn: AbortedTxn,
    /// True once a batch of the transaction has been read. If so, the abort marker is still needed.
    met: bool,
}

/// Whether a transaction marker is still needed. The cleaner knows this once it has read the batches before the marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    /// The log still contains batches of the transaction. For an abort marker, the value is the `.txnindex` entry to
    /// keep.
    Needed(Option<AbortedTxn>),
    /// The log has no batch of the transaction any more.
    Obsolete,
}

impl Transactions {
    /// Adds the aborted transactions of the next segment. Duplicates are ignored.
    pub(super) fn add_aborted(&mut self, found: impl IntoIterator<Item = AbortedTxn>) {
        self.ahead.extend(found.into_iter().map(|txn| ((txn.first_offset, txn.producer_id), txn)));
    }

    /// Processes a data batch; returns whether it belongs to an aborted transaction.
    pub(super) fn on_data(&mut self, batch: &Batch<'_>) -> bool {
        self.advance(batch.last_offset());
        if !batch.is_transactional() {
            return false;
        }
        match self.aborted.get_mut(&batch.producer_id()) {
            Some(aborted) => {
                aborted.met = true;
                true
            }
            None => {
                self.committed.insert(batch.producer_id());
                false
            }
        }
    }

    /// Processes a control batch, and returns whether its marker is still needed.
    pub(super) fn on_control(&mut self, batch: &Batch<'_>) -> Result<Marker, BatchError> {
        self.advance(batch.last_offset());
        let content = payload(batch, LARGEST)?;
        let Some(record) = content.records().next().transpose()? else {
            // An earlier compaction emptied this batch, so there is no marker left to keep.
            return Ok(Marker::Obsolete);
        };
        let is_needed = match ControlRecord::of(&record)?.kind {
            ControlRecordType::Abort => match self.aborted.remove(&batch.producer_id()) {
                Some(Aborted { txn, met: true }) => return Ok(Marker::Needed(Some(txn))),
                _ => false,
            },
            ControlRecordType::Commit => self.committed.remove(&batch.producer_id()),
            _ => true,
        };
        Ok(if is_needed { Marker::Needed(None) } else { Marker::Obsolete })
    }

    /// Moves the aborted transactions that start at or below `offset` from `ahead` to `aborted`.
    fn advance(&mut self, offset: Offset) {
        while let Some(first) = self.ahead.first_entry()
            && first.key().0 <= offset
        {
            let txn = first.remove();
            self.aborted.entry(txn.producer_id).or_insert(Aborted { txn, met: false });
        }
    }
}
