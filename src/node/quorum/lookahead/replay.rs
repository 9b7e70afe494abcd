//! Builds the next image from fetched batches or a fetched snapshot, in memory only.

#[cfg(test)]
mod tests;

use std::path::Path;

use anyhow::ensure;
use bytes::Bytes;
use metadata::Image;
use metadata::history::History;
use model::batch::{Batch, Batches};
use model::{LeaderEpoch, Offset};

use crate::files::batches::{Damaged, for_each};
use crate::files::position::OffsetAndEpoch;
use crate::files::snapshot::{self, SnapshotId};
use crate::state::metadata_state_machine::uncommitted::check_batches;
use crate::state::metadata_state_machine::{AppliedImage, ReplayState, decode, replay_record};

/// Returns true if `bytes` begin with the last batch of `applied`.
pub(super) fn begin_with_last_batch(bytes: &[u8], applied: &AppliedImage) -> anyhow::Result<bool> {
    ensure!(!bytes.is_empty(), "the active controller has not caught up yet");
    let batch = Batch::first(bytes)?;
    Ok((batch.next_offset(), batch.leader_epoch(), batch.max_timestamp()) == applied.last_batch())
}

/// Replays the batches that end at or below `committed`. Returns `None` if there is none.
pub(crate) fn batches(
    before: &AppliedImage,
    bytes: &Bytes,
    leader_epoch: LeaderEpoch,
    committed: Offset,
) -> anyhow::Result<Option<AppliedImage>> {
    let mut position = OffsetAndEpoch { end: before.end, epoch: before.epoch };
    let bytes = check_batches(bytes, position, leader_epoch)?;
    let ReplayState { open_transaction, mut kraft_state, mut last_timestamp } = before.replay.clone();
    let mut image = Image::clone(open_transaction.as_ref().unwrap_or(&before.image));
    let (mut voters_offset, mut history) = (Offset::NONE, History::default());
    for batch in Batches::new(&bytes).flatten().take_while(|batch| batch.next_offset() <= committed) {
        for_each::<Damaged>(batch.bytes(), position.end, |offset, batch, entry| {
            replay_record((offset, batch), entry, &mut image, &mut kraft_state, &mut voters_offset, &mut history)
        })?;
        position = OffsetAndEpoch { end: batch.next_offset(), epoch: batch.leader_epoch() };
        last_timestamp = batch.max_timestamp();
    }
    Ok((position.end > before.end).then(|| AppliedImage::new(&image, position, kraft_state, last_timestamp)))
}

pub(crate) fn snapshot(id: SnapshotId, bytes: &[u8]) -> anyhow::Result<AppliedImage> {
    let mut image = Image::default();
    let head = snapshot::parse(Path::new(&id.file_name()), bytes, |at, record| {
        image.replay(&decode(at, record)?);
        Ok(())
    })?;
    let position = OffsetAndEpoch { end: id.end, epoch: id.epoch };
    Ok(AppliedImage::new(&image, position, head.kraft_state, head.last_contained))
}
