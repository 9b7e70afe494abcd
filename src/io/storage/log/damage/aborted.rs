//! Compares a segment's `.txnindex` with its markers.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, ProducerId};
use replication::producers::Producers;
use replication::validate::BatchInfo;
use sorting::Collect as _;

use crate::log::AbortedTxn;

/// Follows the transactions of one segment, and says which entry its index must have for each abort marker.
pub(crate) struct AbortedCheck {
    producers: Producers,
    /// False if `producers` may lack batches that existed when the `.txnindex` was written. The index entries cannot be
    /// computed exactly then, so an entry on disk is trusted unless the segment's batches contradict it.
    is_exact: bool,
    /// The stored entries that have not been matched with a marker yet, keyed by the marker's offset.
    stored: BTreeMap<Offset, AbortedTxn>,
    /// The first offset that each open transaction has in this segment.
    open: BTreeMap<ProducerId, Offset>,
    last_markers: BTreeMap<ProducerId, Offset>,
    /// The producers that have had a marker since the last damaged bytes. All batches of their next transaction are seen.
    followed: BTreeSet<ProducerId>,
    /// The offset of the last abort marker whose entry was guessed: the index had no usable one, and the transaction may
    /// have begun in batches that this check has not seen. The guess then starts too late, or is missing.
    last_guess: Option<Offset>,
}

impl AbortedCheck {
    /// `producers` is the state at the segment's base offset.
    pub(crate) fn new(producers: Producers, is_exact: bool, stored: &[AbortedTxn]) -> Self {
        let stored = stored.iter().map(|txn| (txn.last_offset, *txn)).collect_map();
        let (open, last_markers, followed) = Default::default();
        Self { producers, is_exact, stored, open, last_markers, followed, last_guess: None }
    }

    /// Forgets the open transactions, because the damaged bytes may have committed them.
    pub(super) fn pass_damage(&mut self) {
        self.producers = Producers::default();
        self.is_exact = false;
        self.open.clear();
        self.followed.clear();
    }

    /// Returns true if the entry for an abort marker at or above `offset` may not cover its whole transaction.
    pub(super) fn has_guessed_from(&self, offset: Offset) -> bool {
        self.last_guess >= Some(offset)
    }

    pub(super) fn has_open_transactions(&self) -> bool {
        self.producers.first_undecided_offset().is_some()
    }

    /// Takes the next batch, and returns the entry that the index must have for it.
    pub(crate) fn entry_for(&mut self, batch: &BatchInfo) -> Option<AbortedTxn> {
        if !batch.is_transactional {
            return None;
        }
        let id = batch.producer_id;
        let offset = batch.base_offset;
        let computed = self.producers.append(batch, offset).map(AbortedTxn::from);
        self.producers.on_high_watermark(Offset(i64::MAX));
        if !batch.is_control {
            self.open.entry(id).or_insert(offset);
        }
        let marker = batch.marker?;
        let first_here = self.open.remove(&id);
        let previous_marker = self.last_markers.insert(id, offset);
        let has_seen_start = self.is_exact || self.followed.contains(&id);
        self.followed.insert(id);
        if marker.commit {
            return None;
        }
        let stored = self.stored.remove(&offset);
        if self.is_exact
            && let Some(computed) = computed
        {
            return match stored {
                Some(stored) if serves_as(stored, computed) => Some(stored),
                _ => Some(computed),
            };
        }

        // The transaction has begun after its producer's previous marker, and no later than its first batch here.
        let possible_starts = previous_marker.map_or(Offset(0), |marker| marker.plus(1))..=first_here.unwrap_or(offset);
        let highest_stable = self.open.values().min().copied().unwrap_or(offset.plus(1));
        if let Some(txn) = stored
            && txn.producer_id == id
            && possible_starts.contains(&txn.first_offset)
            && txn.last_stable_offset <= highest_stable
        {
            return Some(txn);
        }
        if !has_seen_start {
            self.last_guess = Some(offset);
        }
        if stored.is_none() && first_here.is_none() {
            // The transaction may have had no batches, or compaction may have removed them along with the entry.
            return None;
        }
        // Unknown transactions may be open, so readers must not stop their search at this entry.
        computed.map(|txn| AbortedTxn { last_stable_offset: Offset(0), ..txn })
    }
}

/// Returns true if `stored` equals `computed`, or differs only by a lower last stable offset. A lower value is
/// harmless. A read uses that offset only to stop its search for aborted transactions, and would just stop later.
fn serves_as(stored: AbortedTxn, computed: AbortedTxn) -> bool {
    stored.last_stable_offset <= computed.last_stable_offset
        && AbortedTxn { last_stable_offset: computed.last_stable_offset, ..stored } == computed
}
