//! The batch headers that a read of the log found. They are all that is needed to acquire records.

use std::collections::BTreeSet;
use std::ops::Range;

use model::{Offset, ProducerId};

/// The header of a record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogBatch {
    /// Its offsets.
    pub offsets: Range<Offset>,
    /// The producer, if the batch belongs to a transaction.
    pub transaction_of: Option<ProducerId>,
    /// True for a transaction marker, and for the stop record of a mirror.
    pub is_control: bool,
    /// True if the batch has no records.
    pub is_empty: bool,
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct LogRead {
    /// The offset at which the read started. The log has no record between this offset and the first batch.
    pub from: Offset,
    /// Consecutive batches of the log.
    pub batches: Vec<LogBatch>,
    /// The producer and first offset of each aborted transaction among the batches; empty with `read_uncommitted`.
    pub aborted: Vec<(ProducerId, Offset)>,
}

impl LogRead {
    /// Returns each batch, and whether its transaction was aborted.
    pub(crate) fn with_aborts(&self) -> impl Iterator<Item = (&LogBatch, bool)> {
        let mut starts = self.aborted.clone();
        starts.sort_by_key(|(_, first_offset)| *first_offset);
        let (mut starts, mut aborting) = (starts.into_iter().peekable(), BTreeSet::new());
        self.batches.iter().map(move |batch| {
            let Some(producer) = batch.transaction_of else { return (batch, false) };
            while let Some((producer, _)) = starts.next_if(|(_, first_offset)| *first_offset < batch.offsets.end) {
                aborting.insert(producer);
            }
            if batch.is_control {
                aborting.remove(&producer);
            }
            (batch, aborting.contains(&producer))
        })
    }
}
