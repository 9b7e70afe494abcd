//! The batches of one partition: those of its leader, and an uncommitted end that only the replica under test has.

use std::ops::Range;

use model::batch::{Batch, BatchBuilder, BatchSettings, EndTransactionMarker, patch_base_offset_and_epoch};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use replication::epochs::EpochCache;
use replication::producers::Producers;
use replication::validate::BatchInfo;

use crate::log::tests::keyed::in_transaction;
use crate::log::tests::kit::{NOW, idempotent};
use Content::{Abort, Commit, Idempotent, Overwritten, Transactional};

/// The base offsets of the replica's segments. An aborted or open transaction crosses each border.
pub(super) const BASES: [i64; 4] = [0, 3, 7, 11];
/// The replica's recovery point.
pub(super) const SYNCED: i64 = 13;
/// Its high watermark. It differs from the leader from here on.
pub(super) const COMMITTED: i64 = 14;
/// Its log end offset.
pub(super) const END: i64 = 17;
pub(super) const LEADER_END: i64 = 23;
pub(super) const DIVERGED_EPOCH: i32 = 3;
pub(super) const LEADER_EPOCH: LeaderEpoch = LeaderEpoch(4);

const COMMON: &[Entry] = &[
    entry(0..2, 0, Idempotent(1)),
    entry(2..3, 0, Transactional(2)),
    entry(3..5, 0, Overwritten),
    entry(5..6, 1, Abort(2)),
    entry(6..7, 1, Transactional(3)),
    entry(7..8, 1, Idempotent(5)),
    entry(8..9, 1, Transactional(3)),
    entry(9..10, 1, Abort(3)),
    entry(10..11, 2, Transactional(2)),
    entry(11..13, 2, Idempotent(4)),
    entry(13..14, 2, Overwritten),
];
const DIVERGED: &[Entry] = &[entry(14..15, DIVERGED_EPOCH, Abort(2)), entry(15..END, DIVERGED_EPOCH, Idempotent(4))];
const LEADING: &[Entry] = &[
    entry(14..15, 4, Commit(2)),
    entry(15..16, 4, Idempotent(6)),
    entry(16..19, 4, Idempotent(4)),
    entry(19..20, 4, Transactional(3)),
    entry(20..21, 4, Abort(3)),
    entry(21..LEADER_END, 4, Idempotent(5)),
];

/// What a batch has, and its producer id.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Content {
    /// Records without a producer, which all have the same key.
    Overwritten,
    Idempotent(i64),
    Transactional(i64),
    Commit(i64),
    Abort(i64),
}

/// One batch.
pub(super) struct Entry {
    pub(super) offsets: Range<i64>,
    pub(super) epoch: i32,
    pub(super) content: Content,
}

const fn entry(offsets: Range<i64>, epoch: i32, content: Content) -> Entry {
    Entry { offsets, epoch, content }
}

impl Entry {
    pub(super) fn bytes(&self) -> Vec<u8> {
        let base = self.offsets.start;
        let mut bytes = match self.content {
            Overwritten => self.records(BatchSettings::default()),
            Idempotent(id) => self.records(idempotent(&[], id, 0, base as i32)),
            Transactional(id) => self.records(in_transaction(id, base as i32)),
            Commit(id) | Abort(id) => {
                let commit = self.content == Commit(id);
                let marker = EndTransactionMarker { commit, coordinator_epoch: 0, timestamp: NOW.plus_ms(base) };
                marker.batch(ProducerId(id), ProducerEpoch(0)).unwrap().to_vec()
            }
        };
        patch_base_offset_and_epoch(&mut bytes, Offset(base), LeaderEpoch(self.epoch));
        bytes
    }

    fn records(&self, settings: BatchSettings) -> Vec<u8> {
        let mut builder = BatchBuilder::new(settings);
        for offset in self.offsets.clone() {
            let key = if self.content == Overwritten { u8::MAX } else { offset as u8 };
            builder.append(Some(&[key]), Some(&[b'v'; 60]), &[], NOW.plus_ms(offset));
        }
        builder.build().unwrap().to_vec()
    }
}

/// Whose batches a log has above [`COMMITTED`].
#[derive(Clone, Copy, PartialEq)]
pub(super) enum History {
    Diverged,
    Leader,
}

impl History {
    /// Returns the batches that have any of `offsets`.
    pub(super) fn entries(self, offsets: Range<i64>) -> impl Iterator<Item = &'static Entry> {
        let rest = if self == Self::Diverged { DIVERGED } else { LEADING };
        COMMON
            .iter()
            .chain(rest)
            .filter(move |it| it.offsets.start.max(offsets.start) < it.offsets.end.min(offsets.end))
    }

    pub(super) fn bytes(self, offsets: Range<i64>) -> Vec<u8> {
        Vec::from_iter(self.entries(offsets).map(Entry::bytes)).concat()
    }

    /// Returns a producer's first marker among `offsets`.
    pub(super) fn marker(self, id: i64, offsets: Range<i64>) -> Option<&'static Entry> {
        self.entries(offsets).find(|entry| entry.content == Commit(id) || entry.content == Abort(id))
    }
}

/// Returns the leader's producer state at `end`.
pub(super) fn producers_at(end: i64) -> Producers {
    let mut producers = Producers::default();
    for entry in History::Leader.entries(0..end) {
        let info = BatchInfo::of(&Batch::first(&entry.bytes()).unwrap(), 0).unwrap();
        producers.append(&info, info.base_offset);
    }
    producers
}

pub(super) fn leader_epochs() -> EpochCache {
    let mut epochs = EpochCache::default();
    for entry in History::Leader.entries(0..LEADER_END) {
        epochs.assign(LeaderEpoch(entry.epoch), Offset(entry.offsets.start));
    }
    epochs
}
