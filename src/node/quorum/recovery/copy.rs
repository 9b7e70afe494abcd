//! A copy of the metadata in memory, with enough history to distinguish it from another quorum's metadata.

use std::ops::ControlFlow;
use std::path::Path;

use bytes::Bytes;
use metadata::{Image, MetadataVersion};
use model::batch::{Batch, Batches};
use model::{ClusterId, LeaderEpoch, Offset, Timestamp};
use storage::log::inspect;

use super::archive::{Archive, EpochStart};
use crate::files::position::OffsetAndEpoch;
use crate::files::snapshot::{self, Kind, KraftState, SnapshotId};
use crate::files::{entry, journal};
use crate::lookahead::replay;
use crate::state::load::check_levels;
use crate::state::metadata_state_machine::AppliedImage;

pub(super) struct MetadataCopy {
    pub(super) applied: AppliedImage,
    pub(super) epochs: Vec<EpochStart>,
}

impl MetadataCopy {
    pub(super) fn new(applied: AppliedImage) -> Self {
        Self { applied, epochs: Vec::new() }
    }

    pub(super) fn empty() -> Self {
        Self::new(AppliedImage::new(&Image::default(), OffsetAndEpoch::default(), KraftState::default(), Timestamp(0)))
    }

    pub(super) fn of(archive: &Archive) -> anyhow::Result<Self> {
        let applied = replay::snapshot(SnapshotId { epoch: archive.epoch, end: archive.end }, &archive.snapshot)?;
        check_levels(&applied.image)?;
        Ok(Self { applied, epochs: archive.epochs.clone() })
    }

    pub(super) fn to_archive(&self, cluster: &ClusterId) -> anyhow::Result<Archive> {
        let AppliedImage { image, end, epoch, replay, .. } = &self.applied;
        check_levels(image)?;
        let version = image.metadata_version().unwrap_or(MetadataVersion::LATEST);
        let records: Vec<Bytes> =
            image.to_records().iter().map(|record| record.encode(version)).collect::<Result<_, _>>()?;
        let times = (replay.last_timestamp, replay.last_timestamp);
        let snapshot = snapshot::encode(*epoch, times, &replay.kraft_state, records)?.concat().into();
        let (cluster_id, epochs) = (cluster.0.clone(), self.epochs.clone());
        Ok(Archive { cluster_id, end: *end, epoch: *epoch, snapshot, epochs, ..Archive::default() })
    }

    /// Reads the latest intact snapshot in `dir`, and all batches of the log and the journal that continue that
    /// snapshot. Changes no file. Adds a line to `notes` for anything that is left out.
    pub(super) fn read(dir: &Path, notes: &mut Vec<String>) -> anyhow::Result<Self> {
        let mut copy = Self::empty();
        if !host::fs::exists(dir) {
            return Ok(copy);
        }
        let files = host::fs::list_dir(dir)?;
        for file in files.iter().rev() {
            let Some((id, Kind::Whole)) = SnapshotId::parse(&file.name) else { continue };
            let Some(bytes) = unless_unreadable(host::fs::read(&file.path), notes)? else { continue };
            match replay::snapshot(id, &bytes) {
                Ok(_) if id == SnapshotId::BOOTSTRAP => {}
                Ok(applied) => {
                    copy.applied = applied;
                    break;
                }
                Err(error) => notes.push(format!("left out: {error}")),
            }
        }
        let mut highest = Offset(0);
        for file in files.iter().filter(|file| matches!(inspect::parse_file_name(&file.name), Some((_, "log")))) {
            let scanned = inspect::for_each_batch(&file.path, |_, batch| {
                highest = highest.max(batch.next_offset());
                copy.offer(&batch).map_err(std::io::Error::other)?;
                Ok(ControlFlow::Continue(()))
            });
            let Some((_, damage)) = unless_unreadable(scanned, notes)? else { continue };
            notes.extend(damage.map(|error| format!("left out: the end of {}: {error}", file.name)));
        }
        for proposal in journal::inspect(dir)?.entries.values().filter_map(entry::records) {
            highest = highest.max(proposal.end);
            if proposal.end > copy.applied.end {
                Batches::new(&proposal.bytes).flatten().try_for_each(|batch| copy.offer(&batch))?;
            }
        }
        if highest > copy.applied.end {
            notes.push(format!("left out: the records that follow damage at offset {}", copy.applied.end));
        }
        Ok(copy)
    }

    /// Applies a batch if its checksum is valid and it is the next batch. Fails if its records are of an unknown kind.
    pub(super) fn offer(&mut self, batch: &Batch<'_>) -> anyhow::Result<()> {
        let (offset, epoch) = (batch.base_offset(), batch.leader_epoch());
        if batch.check_crc().is_err() {
            return Ok(());
        }
        if offset == self.applied.end && epoch >= self.applied.epoch {
            let bytes = Bytes::copy_from_slice(batch.bytes());
            if let Some(next) = replay::batches(&self.applied, &bytes, epoch, batch.next_offset())? {
                self.applied = next;
            }
        }
        if offset < self.applied.end && self.epochs.last().is_none_or(|last| last.epoch < epoch) {
            self.epochs.push(EpochStart { epoch, offset, timestamp: batch.max_timestamp(), ..EpochStart::default() });
        }
        Ok(())
    }

    pub(super) fn has_metadata(&self) -> bool {
        self.applied.image.metadata_version().is_some()
    }

    /// Returns true if this copy of the metadata contains all records of `other`. The check compares the leader epochs
    /// of the two copies, so it covers only the epochs that both still know.
    pub(super) fn continues(&self, other: &Self) -> bool {
        let (end, epoch) = (other.applied.end, other.applied.epoch);
        let epoch_there = self.epochs.iter().rfind(|start| start.offset < end).map_or(epoch, |start| start.epoch);
        let began_twice = |start: &EpochStart| match (self.beginning_of(start.epoch), other.beginning_of(start.epoch)) {
            (Some(here), Some(there)) => here != there,
            _ => false,
        };
        end <= self.applied.end
            && epoch <= self.applied.epoch
            && epoch_there == epoch
            && !self.epochs.iter().any(began_twice)
    }

    /// Returns true if this copy is at least as new as `other`, which the same node has written.
    pub(super) fn supersedes(&self, other: &Self) -> bool {
        // Prefer the copy that has registered brokers. A node that found no log at startup may have begun a new log, in
        // which no broker has registered. That useless log may have the higher epoch, because each restart raised it.
        let has_brokers = |copy: &Self| !copy.applied.image.brokers.is_empty();
        if has_brokers(self) != has_brokers(other) {
            return has_brokers(self);
        }
        // If the older copy ends with records that were never committed, neither copy contains all records of the
        // other. In that case, choose the copy whose last record was written later.
        let is_written_later = self.applied.replay.last_timestamp > other.applied.replay.last_timestamp;
        self.continues(other) || (!other.continues(self) && is_written_later)
    }

    /// Returns the very first batch of an epoch, if known. For the oldest epoch, retention may have deleted that batch.
    fn beginning_of(&self, epoch: LeaderEpoch) -> Option<&EpochStart> {
        let at = self.epochs.binary_search_by_key(&epoch, |start| start.epoch).ok()?;
        self.epochs.get(at).filter(|start| at > 0 || start.offset == Offset(0))
    }

    pub(super) fn describe(&self, now: Timestamp) -> String {
        if !self.has_metadata() {
            return "no metadata".to_owned();
        }
        let AppliedImage { image, end, epoch, replay, .. } = &self.applied;
        let (topics, minutes) = (image.topic_count(), now.ms_since(replay.last_timestamp).max(0) / 60_000);
        format!(
            "metadata up to offset {end} in epoch {epoch}, with {topics} topics, last written {minutes} minutes ago"
        )
    }
}

fn unless_unreadable<T>(read: std::io::Result<T>, notes: &mut Vec<String>) -> std::io::Result<Option<T>> {
    match read {
        Err(error) if host::fs::is_unreadable(&error) => {
            notes.push(format!("left out: {error}"));
            Ok(None)
        }
        read => read.map(Some),
    }
}
