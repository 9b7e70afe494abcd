//! The metadata state machine: applies committed Raft entries to the metadata log and to the image. Together with
//! [`crate::state::publisher`], which publishes the images, it corresponds to Kafka's `MetadataLoader`.
//!
//! All controllers apply the same entries in the same order. The entries already contain the record timestamps, so the
//! metadata logs are byte-for-byte identical.
//!
//! Order of use: [`MetadataStateMachine::apply`] for each committed entry, then [`MetadataStateMachine::applied`] for
//! the new image. [`MetadataStateMachine::install`] replaces the state with a snapshot. An observer, which appends
//! records before they are committed, uses [`uncommitted`] instead of `apply`.

pub(crate) mod uncommitted;

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use host::sync::Mutex;
use metadata::history::History;
use metadata::{Image, MetadataVersion, Record};
use model::batch::{Batch, Batches};
use model::{LeaderEpoch, Offset, Timestamp};
use openraft::entry::RaftEntry;

use super::change_history::ChangeHistory;
use super::cleaner::Snapshots;
use super::foreign_log;
use super::scrubber::Scrubber;
use crate::files::batches::{self, Damaged, Entry};
use crate::files::control::{Control, Voter};
use crate::files::entry::Members;
use crate::files::log::{LogError, MetadataLog};
use crate::files::mark::{RaftMark, RaftMarks};
use crate::files::position::{ApplyResult, OffsetAndEpoch};
use crate::files::snapshot::{self, KraftState, SnapshotError, SnapshotId};

/// The metadata image at an offset of the log. It reflects only committed records.
#[derive(Clone, Debug)]
pub struct AppliedImage {
    /// The image.
    pub image: Arc<Image>,
    /// The offset after the last record in the image.
    pub end: Offset,
    /// The epoch of the last record in the image.
    pub epoch: LeaderEpoch,
    /// The level of `kraft.version`: 1 if the log stores the voters (a dynamic quorum, KIP-853), else 0. It comes from
    /// a control record, so it is not among the features in `image`.
    pub kraft_version: i16,
    /// The state, besides `image`, that is needed to replay the next records.
    pub replay: ReplayState,
}

/// The state at an offset that an image does not show.
#[derive(Clone, Debug)]
pub struct ReplayState {
    /// The image with the records of a metadata transaction that has not ended (KIP-868).
    pub(crate) open_transaction: Option<Arc<Image>>,
    pub(crate) kraft_state: KraftState,
    /// The timestamp of the last batch.
    pub(crate) last_timestamp: Timestamp,
}

impl AppliedImage {
    pub(crate) fn new(image: &Image, at: OffsetAndEpoch, kraft_state: KraftState, last_timestamp: Timestamp) -> Self {
        let open_transaction = image.in_transaction().then(|| Arc::new(image.clone()));
        let (image, kraft_version) = (Arc::new(image.visible().clone()), kraft_state.kraft_version);
        let replay = ReplayState { open_transaction, kraft_state, last_timestamp };
        Self { image, end: at.end, epoch: at.epoch, kraft_version, replay }
    }

    /// Returns the end offset, epoch and timestamp of the last batch. Together they distinguish the logs of two
    /// quorums.
    pub(crate) fn last_batch(&self) -> (Offset, LeaderEpoch, Timestamp) {
        (self.end, self.epoch, self.replay.last_timestamp)
    }
}

/// Fatal failure of the state machine.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StateMachineError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A committed record is corrupt, or not supported by this version.
    #[error(transparent)]
    Damaged(#[from] Damaged),
    #[error(transparent)]
    AppliedTwice(#[from] AppliedTwice),
}

/// The image already has a record that is about to be applied. Replay is not idempotent: for example, each change of
/// leader raises the partition's epoch. If the record were applied again, this node's metadata would silently differ
/// from the other nodes' metadata.
#[derive(Debug, thiserror::Error)]
#[error("the metadata record at offset {offset} would be applied a second time: the image reaches offset {image_end}")]
pub struct AppliedTwice {
    offset: Offset,
    image_end: Offset,
}

/// An in-memory snapshot of the state machine as of a Raft entry.
#[derive(Clone, Debug)]
pub(crate) struct MetadataSnapshot {
    pub(crate) mark: RaftMark,
    pub(crate) image: Arc<Image>,
    pub(crate) kraft_state: KraftState,
    /// The timestamp of the last log record that the snapshot includes.
    pub(crate) last_contained: Timestamp,
}

/// The metadata log, and the state that results from replaying its committed records.
pub(crate) struct MetadataStateMachine {
    dir: PathBuf,
    log: Arc<MetadataLog>,
    image: Image,
    /// The offset after the last record in `image`. `mark` should have the same offset, but this one is tracked
    /// separately, so that an attempt to apply a record twice is detected.
    image_end: Offset,
    /// The last applied entry, and the end of the log after it.
    mark: RaftMark,
    kraft_state: KraftState,
    /// Offset of the latest VotersRecord; -1 if none was ever written to the log. If the voters were loaded from a
    /// snapshot, this is the snapshot's last offset.
    voters_offset: Offset,
    /// Bytes appended since the latest snapshot.
    bytes_since_snapshot: u64,
    last_timestamp: Timestamp,
    history: ChangeHistory,
    pub(crate) snapshots: Snapshots,
    /// Serializes snapshot writers, so that two of them never write the same file.
    pub(super) writing: Arc<Mutex<()>>,
    /// Locked before `writing`, which is locked before the state machine.
    pub(super) scrubber: Arc<Mutex<Scrubber>>,
    latest_snapshot: Option<MetadataSnapshot>,
    /// Set while the end of the log may be uncommitted.
    unconfirmed: Option<Unconfirmed>,
}

/// The state of a log that was inherited from Apache Kafka and may have an uncommitted tail; see
/// [`crate::state::foreign_log`].
pub(crate) struct Unconfirmed {
    /// The image that is known to be committed: that of the latest local snapshot.
    pub(crate) confirmed: AppliedImage,
    /// True if the records that may be uncommitted are the leader's, received as a snapshot. False if they are in the
    /// local log. The leader's snapshot replaces the local log once a later Raft entry is committed.
    pub(crate) replaces_log: bool,
}

/// The state as loaded from disk.
pub(crate) struct LoadedState {
    pub(crate) log: MetadataLog,
    pub(crate) image: Image,
    pub(crate) image_end: Offset,
    pub(crate) mark: RaftMark,
    pub(crate) kraft_state: KraftState,
    pub(crate) voters_offset: Offset,
    pub(crate) bytes_since_snapshot: u64,
    pub(crate) last_timestamp: Timestamp,
    pub(crate) history: History,
    pub(crate) snapshots: Snapshots,
    pub(crate) unconfirmed: Option<Unconfirmed>,
}

impl MetadataStateMachine {
    pub(crate) fn new(dir: &Path, loaded: LoadedState) -> Self {
        let LoadedState {
            log,
            image,
            image_end,
            mark,
            kraft_state,
            voters_offset,
            bytes_since_snapshot,
            last_timestamp,
            history,
            snapshots,
            unconfirmed,
        } = loaded;
        let log = Arc::new(log);
        Self {
            dir: dir.to_owned(),
            log,
            image,
            image_end,
            mark,
            kraft_state,
            voters_offset,
            bytes_since_snapshot,
            last_timestamp,
            history: ChangeHistory::new(history),
            snapshots,
            writing: Arc::default(),
            scrubber: Arc::default(),
            latest_snapshot: None,
            unconfirmed,
        }
    }

    /// Replaces this state machine with a newly loaded one. Existing [`ChangeHistory`] handles show the new history.
    pub(crate) fn replace_with(&mut self, loaded: Self) {
        std::mem::swap(&mut *self.history.lock(), &mut *loaded.history.lock());
        *self = Self { history: self.history.clone(), ..loaded };
    }

    /// Marks the log inherited from Apache Kafka as committed. If this voter has received the leader's log in place of
    /// its own, the received log now replaces the local files. Call this method when the first Raft entry after the
    /// inherited log is committed. Returns false if the log was already known to be committed.
    pub(crate) fn confirm(&mut self, now: Timestamp) -> Result<bool, StateMachineError> {
        let Some(unconfirmed) = self.unconfirmed.take() else { return Ok(false) };
        if unconfirmed.replaces_log {
            foreign_log::replace_log(&self.dir, &self.log, now)?;
            let id = self.mark.position.id();
            if id.end > Offset(0) {
                self.snapshots.add(id);
            }
            self.snapshots.remove_others(&self.dir, id)?;
        }
        self.log.publish_end();
        tracing::info!(end = self.mark.position.end.0, "the metadata log inherited from Apache Kafka is committed");
        Ok(true)
    }

    /// Returns true if the end of the log may be uncommitted.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.unconfirmed.is_some()
    }

    /// Applies the next Raft entry without flushing the metadata log. The journal (openraft's log) keeps the entry
    /// until the metadata log is flushed.
    pub(crate) fn apply(&mut self, entry: &crate::files::entry::Entry) -> Result<ApplyResult, StateMachineError> {
        let (after, result) = self.mark.position.after(entry);
        if let (ApplyResult::Appended(_), openraft::EntryPayload::Normal(proposal)) = (result, &entry.payload) {
            self.advance_image_end(proposal.base..proposal.end)?;
            self.append(&proposal.bytes)?;
            debug_assert!(after.end > self.mark.position.end, "the committed offset should only rise");
            debug_assert_eq!(after.end, self.log.end(), "a voter's log should end at the committed offset");
        }
        if let Some(members) = entry.get_membership() {
            let has_records = matches!(entry.payload, openraft::EntryPayload::Normal(_));
            debug_assert!(!has_records || result != ApplyResult::Skipped, "the log should have each change of voters");
            // openraft stores the voters with the id of the entry that set them. Leave out that id if the entry holds a
            // VotersRecord, because the id could not be restored from the metadata log. openraft needs it only while
            // the entry can still be truncated, and this entry is committed.
            self.mark.members = Members::new((!has_records).then_some(entry.log_id), members.clone());
        }
        self.mark.position = after;
        self.mark.id = Some(entry.log_id);
        Ok(result)
    }

    /// Notes that the records at these offsets are about to be applied. Fails if the image has any of them already.
    fn advance_image_end(&mut self, offsets: Range<Offset>) -> Result<(), AppliedTwice> {
        if offsets.start < self.image_end {
            return Err(AppliedTwice { offset: offsets.start, image_end: self.image_end });
        }
        self.image_end = offsets.end;
        Ok(())
    }

    fn append(&mut self, bytes: &Bytes) -> Result<(), StateMachineError> {
        self.append_to_log(bytes)?;
        self.log.publish_end();
        self.replay(bytes)
    }

    /// Appends batches to the log without applying them.
    fn append_to_log(&self, bytes: &Bytes) -> Result<(), StateMachineError> {
        for batch in Batches::new(bytes) {
            let batch = batch.map_err(|e| Damaged::Batch(self.log.end(), e))?;
            self.log.append(bytes.slice_ref(batch.bytes()))?;
        }
        Ok(())
    }

    /// Replays committed batches of the log into the state.
    fn replay(&mut self, bytes: &[u8]) -> Result<(), StateMachineError> {
        let (image, kraft_state, voters_offset) = (&mut self.image, &mut self.kraft_state, &mut self.voters_offset);
        let last_timestamp = &mut self.last_timestamp;
        let mut history = self.history.lock();
        batches::for_each::<Damaged>(bytes, Offset(0), |offset, batch, entry| {
            *last_timestamp = batch.max_timestamp();
            replay_record((offset, batch), entry, image, kraft_state, voters_offset, &mut history)
        })?;
        drop(history);
        self.bytes_since_snapshot += bytes.len() as u64;
        Ok(())
    }

    /// Returns the committed image.
    pub(crate) fn applied(&self) -> AppliedImage {
        if let Some(unconfirmed) = &self.unconfirmed {
            return unconfirmed.confirmed.clone();
        }
        AppliedImage::new(&self.image, self.mark.position, self.kraft_state.clone(), self.last_timestamp)
    }

    /// Returns the end offset and epoch of the published image.
    pub(crate) fn published_position(&self) -> OffsetAndEpoch {
        self.unconfirmed.as_ref().map_or(self.mark.position, |unconfirmed| OffsetAndEpoch {
            end: unconfirmed.confirmed.end,
            epoch: unconfirmed.confirmed.epoch,
        })
    }

    /// Returns the last applied entry's id, the log position after it, and the voters.
    pub(crate) fn mark(&self) -> &RaftMark {
        &self.mark
    }

    /// Returns the latest changes of leaders, ISRs and brokers.
    pub(crate) fn history(&self) -> ChangeHistory {
        self.history.clone()
    }

    /// Returns the latest image, including the records of an open metadata transaction (KIP-868).
    pub(crate) fn image(&self) -> &Image {
        &self.image
    }

    /// Returns the KRaft state (`kraft.version` and the voters) and the offset of the latest VotersRecord.
    pub(crate) fn kraft_state(&self) -> (&KraftState, Offset) {
        (&self.kraft_state, self.voters_offset)
    }

    /// Returns the voters of the latest applied VotersRecord.
    pub(crate) fn dynamic_voters(&self) -> &[Voter] {
        self.kraft_state.dynamic_voters().unwrap_or_default()
    }

    pub(crate) fn log(&self) -> &Arc<MetadataLog> {
        &self.log
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the bytes appended since the latest snapshot, and the timestamp of the last record.
    pub(crate) fn since_snapshot(&self) -> (u64, Timestamp) {
        (self.bytes_since_snapshot, self.last_timestamp)
    }

    /// Resets the byte count. Call it when a snapshot of the current state is being written.
    pub(crate) fn reset_bytes_since_snapshot(&mut self) {
        self.bytes_since_snapshot = 0;
    }

    /// Returns true if a metadata transaction is open: the published image excludes its records until it ends.
    pub(crate) fn in_transaction(&self) -> bool {
        self.image.in_transaction()
    }

    /// Takes an in-memory snapshot, and keeps it for voters that lag too far behind. This is cheap: images share their
    /// structure, and the file is written only when a voter needs it.
    pub(crate) fn take_snapshot(&mut self) -> MetadataSnapshot {
        let snapshot = self.to_snapshot();
        self.latest_snapshot = Some(snapshot.clone());
        snapshot
    }

    /// Returns an in-memory snapshot of the current state, without keeping it as the latest.
    pub(crate) fn to_snapshot(&self) -> MetadataSnapshot {
        MetadataSnapshot {
            mark: self.mark.clone(),
            image: Arc::new(self.image.visible().clone()),
            kraft_state: self.kraft_state.clone(),
            last_contained: self.last_timestamp,
        }
    }

    /// Returns the latest in-memory snapshot.
    pub(crate) fn latest_snapshot(&self) -> Option<MetadataSnapshot> {
        self.latest_snapshot.clone()
    }

    /// Replaces the state with a newer snapshot. The whole snapshot is written to disk before the log is deleted, so a
    /// crash leaves either the old state or the new one.
    pub(crate) fn install(&mut self, from: MetadataSnapshot, now: Timestamp) -> Result<(), StateMachineError> {
        let id = from.mark.position.id();
        if id > self.mark.position.id() {
            if !self.snapshots.has(id) {
                from.write(&self.dir, Occasion::Needed, now)?;
                self.snapshots.add(id);
            }
            self.log.restart_at(id.end, now)?;
            self.snapshots.remove_before(&self.dir, id)?;
            self.image = Image::clone(&from.image);
            self.image_end = id.end;
            self.kraft_state = from.kraft_state.clone();
            self.voters_offset = id.end.plus(-1);
            self.bytes_since_snapshot = 0;
            self.last_timestamp = from.last_contained;
        }
        self.mark = from.mark.clone();
        self.latest_snapshot = Some(from);
        Ok(())
    }

    /// Replaces the log and all snapshots with a new snapshot of the applied records. The old files are deleted only
    /// after the new snapshot has been read back.
    ///
    /// Do not call this while a metadata transaction is open, or while a log inherited from Apache Kafka may still have
    /// an uncommitted tail.
    pub(super) fn renew_files(&mut self, occasion: Occasion, now: Timestamp) -> Result<(), StateMachineError> {
        let snapshot = self.to_snapshot();
        let id = snapshot.id();
        // At offset 0, keep the bootstrap snapshot: it has records that are not in the image yet.
        if id.end > Offset(0) {
            snapshot.write(&self.dir, occasion, now)?;
            let verified = snapshot::verify(&self.dir.join(id.file_name()));
            if verified.is_err() && !self.snapshots.has(id) {
                snapshot::remove(&self.dir, id)?;
            }
            verified?;
            self.snapshots.add(id);
        }
        self.log.restart_at(id.end, now)?;
        self.log.flush()?;
        self.bytes_since_snapshot = 0;
        Ok(self.snapshots.remove_before(&self.dir, id)?)
    }

    /// Returns the end offset and last epoch of the log on disk; see [`log_end`].
    pub(crate) fn end_on_disk(&self) -> OffsetAndEpoch {
        log_end(&self.log, self.snapshots.latest())
    }

    /// Flushes the log. Afterwards the journal (openraft's log) may purge the applied entries.
    pub(crate) fn flush(&self) -> Result<(), StateMachineError> {
        Ok(self.log.flush()?)
    }
}

impl MetadataSnapshot {
    /// Advances this snapshot by the next Raft entry, which must be committed.
    pub(crate) fn apply(&mut self, entry: &crate::files::entry::Entry) -> Result<(), Damaged> {
        let (after, result) = self.mark.position.after(entry);
        if let (ApplyResult::Appended(_), openraft::EntryPayload::Normal(proposal)) = (result, &entry.payload) {
            let image = Arc::make_mut(&mut self.image);
            let (mut voters_offset, mut history) = (Offset::NONE, History::default());
            batches::for_each::<Damaged>(&proposal.bytes, proposal.base, |offset, batch, record| {
                self.last_contained = batch.max_timestamp();
                replay_record((offset, batch), record, image, &mut self.kraft_state, &mut voters_offset, &mut history)
            })?;
        }
        if let Some(members) = entry.get_membership() {
            self.mark.members = Members::new(None, members.clone());
        }
        self.mark.position = after;
        self.mark.id = Some(entry.log_id);
        Ok(())
    }

    /// Writes a snapshot file and returns its size in bytes. Blocks on the disk.
    fn write(&self, dir: &Path, occasion: Occasion, now: Timestamp) -> io::Result<u64> {
        let (id, encoded) = (self.id(), self.encode()?);
        let count = encoded.len();
        if occasion == Occasion::Due {
            storage::space::check_room_for_snapshot(dir, encoded.iter().map(|record| record.len() as u64).sum())?;
        }
        let len = snapshot::write(dir, id, (self.last_contained, now), &self.kraft_state, encoded)?;
        tracing::info!(snapshot = id.file_name(), bytes = len, records = count, "took a snapshot");
        Ok(len)
    }

    /// Writes a snapshot of a log whose tail may be uncommitted, to be sent to other voters. `path` must not be the
    /// path of a regular snapshot, because regular snapshots count as committed.
    fn write_offer(&self, path: &Path, now: Timestamp) -> io::Result<u64> {
        let times = (self.last_contained, now);
        snapshot::write_file(path, self.id().epoch, times, &self.kraft_state, self.encode()?)
    }

    fn encode(&self) -> io::Result<Vec<Bytes>> {
        let invalid = |e: String| io::Error::new(io::ErrorKind::InvalidData, e);
        let version = self.image.metadata_version().unwrap_or(MetadataVersion::LATEST);
        let encode = |record: &Record| record.encode(version).map_err(|e| invalid(e.to_string()));
        self.image.to_records().iter().map(encode).collect()
    }

    /// Reads a snapshot file from the leader. `mark` identifies the last Raft entry that it includes.
    pub(crate) fn read(path: &Path, mark: RaftMark) -> Result<Self, SnapshotError> {
        let mut image = Image::default();
        let head = snapshot::read(path, |at, bytes| {
            image.replay(&decode(at, bytes)?);
            Ok(())
        })?;
        Ok(Self { mark, image: Arc::new(image), kraft_state: head.kraft_state, last_contained: head.last_contained })
    }

    /// Returns the snapshot's id.
    pub(crate) fn id(&self) -> SnapshotId {
        self.mark.position.id()
    }
}

/// Why a snapshot is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The snapshot only serves to shorten the log, so it is written only if the disk has room.
    Due,
    /// Some node cannot continue without the snapshot.
    Needed,
}

/// Writes a snapshot file unless it exists, and returns its path. If the snapshot has records that may be uncommitted,
/// or that this node has not applied yet, it is only for sending to other voters. It then goes to
/// [`foreign_log::offer_path`] instead of the regular path. Blocks on the disk, but without holding the state machine's
/// lock.
pub(crate) fn write_snapshot(
    state_machine: &Mutex<MetadataStateMachine>,
    snapshot: &MetadataSnapshot,
    occasion: Occasion,
    now: Timestamp,
) -> io::Result<PathBuf> {
    let (dir, writing, applied) = {
        let state_machine = state_machine.lock();
        (state_machine.dir.clone(), state_machine.writing.clone(), state_machine.mark.position)
    };
    let _guard = writing.lock();
    if !snapshot.mark.is_confirmed() || snapshot.id() > applied.id() {
        let path = foreign_log::offer_path(&dir, snapshot.id());
        if !host::fs::exists(&path) {
            snapshot.write_offer(&path, now)?;
        }
        return Ok(path);
    }
    let exists = state_machine.lock().snapshots.has(snapshot.id());
    if !exists {
        snapshot.write(&dir, occasion, now)?;
        state_machine.lock().snapshots.add(snapshot.id());
    }
    Ok(dir.join(snapshot.id().file_name()))
}

/// Persists the [`RaftMark`] of a snapshot that is about to replace the log. Crash recovery needs it to find the last
/// Raft entry that the snapshot includes.
pub(crate) fn note_incoming(dir: &Path, incoming: &RaftMark) -> io::Result<()> {
    let marks = RaftMarks::read(dir)?.unwrap_or_default();
    RaftMarks { incoming: Some(incoming.clone()), ..marks }.write(dir)
}

/// Returns the log end offset and last epoch. If no record follows the latest snapshot, uses the snapshot's epoch.
pub(crate) fn log_end(log: &MetadataLog, latest: Option<SnapshotId>) -> OffsetAndEpoch {
    let snapshot_epoch = latest.filter(|id| id.end == log.end()).map_or(LeaderEpoch(0), |id| id.epoch);
    OffsetAndEpoch { end: log.end(), epoch: log.last_epoch().max(snapshot_epoch) }
}

/// Replays one record of the log into the state.
pub(crate) fn replay_record(
    (offset, batch): (Offset, &Batch<'_>),
    entry: Entry<'_>,
    image: &mut Image,
    kraft_state: &mut KraftState,
    voters_offset: &mut Offset,
    history: &mut History,
) -> Result<(), Damaged> {
    match entry {
        Entry::Record(bytes) => {
            let record = decode(offset, bytes)?;
            history.replay(image, &record);
            image.replay(&record);
        }
        Entry::Control(Control::LeaderChange { leader, .. }) => {
            history.add_active_controller(batch.max_timestamp(), leader, batch.leader_epoch());
        }
        Entry::Control(Control::KraftVersion(version)) => kraft_state.kraft_version = version,
        Entry::Control(Control::Voters(voters)) => {
            kraft_state.voters = Some(voters);
            *voters_offset = offset;
        }
        Entry::Control(_) => {}
    }
    if offset == batch.last_offset() {
        history.end_batch(batch.max_timestamp());
    }
    Ok(())
}

pub(crate) fn decode(at: Offset, bytes: &[u8]) -> Result<Record, Damaged> {
    Record::decode(&Bytes::copy_from_slice(bytes)).map_err(|e| Damaged::Record(at, e.to_string()))
}
