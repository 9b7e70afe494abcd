//! Compares a segment's `.txnindex` with its markers.

use std::collections::BTreeMap;

use model::{Offset, ProducerId};
use replication::producers::Producers;
use replication::validate::BatchInfo;

use crate::log::AbortedTxn;

pub(crate) struct AbortedCheck {
    producers: Producers,
    /// False if `producers` may lack batches that were there when the index was written. A stored entry then counts
    /// unless the segment contradicts it.
    is_exact: bool,
    /// The entries that no marker has claimed yet, by the offset of their marker.
    stored: BTreeMap<Offset, AbortedTxn>,
    /// The first offset that each open transaction has in this segment.
    open: BTreeMap<ProducerId, Offset>,
    last_markers: BTreeMap<ProducerId, Offset>,
}

impl AbortedCheck {
    /// `producers` is the state at the segment's base offset.
    pub(crate) fn new(producers: Producers, is_exact: bool, stored: &[AbortedTxn]) -> Self {
        let stored = stored.iter().map(|txn| (txn.last_offset, *txn)).collect();
        Self { producers, is_exact, stored, open: BTreeMap::new(), last_markers: BTreeMap::new() }
    }

    /// Forgets the open transactions, because the damaged bytes may have committed them.
    pub(super) fn pass_damage(&mut self) {
        (self.producers, self.is_exact) = (Producers::default(), false);
        self.open.clear();
    }

    pub(super) fn has_open_transactions(&self) -> bool {
        self.producers.first_undecided_offset().is_some()
    }

    /// Takes the next batch, and returns the entry that the index must have for it.
    pub(crate) fn entry_for(&mut self, batch: &BatchInfo) -> Option<AbortedTxn> {
        let (id, offset) = (batch.producer_id, batch.base_offset);
        batch.is_transactional.then_some(())?;
        let computed = self.producers.append(batch, offset).map(AbortedTxn::from);
        self.producers.on_high_watermark(Offset(i64::MAX));
        if !batch.is_control {
            self.open.entry(id).or_insert(offset);
        }
        let marker = batch.marker?;
        let (first_here, previous) = (self.open.remove(&id), self.last_markers.insert(id, offset));
        (!marker.commit).then_some(())?;
        let stored = self.stored.remove(&offset);
        if self.is_exact
            && let Some(computed) = computed
        {
            // A lower last stable offset only makes readers search further.
            let is_same = |it: &AbortedTxn| {
                AbortedTxn { last_stable_offset: it.last_stable_offset.max(computed.last_stable_offset), ..*it }
                    == computed
            };
            return stored.filter(is_same).or(Some(computed));
        }
        let is_possible = |it: &AbortedTxn| {
            it.producer_id == id
                && (previous.map_or(Offset(0), |it| it.plus(1))..=first_here.unwrap_or(offset))
                    .contains(&it.first_offset)
                && it.last_stable_offset <= self.open.values().min().copied().unwrap_or(offset.plus(1))
        };
        let cautious = computed.map(|txn| AbortedTxn { last_stable_offset: Offset(0), ..txn });
        stored.filter(is_possible).or(cautious.filter(|_| first_here.is_some() || stored.is_some()))
    }
}
