//! An observer's replica of the metadata log: writes the leader's fetch responses to the local log, and publishes
//! committed images. All methods block on the disk.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use host::sync::Mutex;
use model::batch::Batch;
use model::{DirectoryId, LeaderEpoch, NodeId, Offset, Timestamp};

use super::error::{ApplyError, BadResponse, ObserverFailure};
use super::{MetadataFetchResponse, committed};
use crate::fetch::Fetched;
use crate::files::batches::Entry;
use crate::files::control::{Control, Voter};
use crate::files::mark::RaftMark;
use crate::files::position::OffsetAndEpoch;
use crate::files::quorum_state::QuorumState;
use crate::files::snapshot::SnapshotId;
use crate::state::metadata_state_machine::{AppliedImage, MetadataStateMachine, StateMachineError, uncommitted};
use crate::state::publisher::ImagePublisher;
use crate::state::snapshot_download::SnapshotDownload;
use crate::state::{cleaner, scrubber};

/// The fields that identify a batch. Offset and epoch are not enough, because controllers that have lost their log use
/// the same offsets and epochs again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchIdentity {
    /// The base offset and the epoch.
    pub(super) start: OffsetAndEpoch,
    timestamp: Timestamp,
}

impl BatchIdentity {
    fn of_first(bytes: &[u8]) -> Option<Self> {
        let batch = Batch::first(bytes).ok()?;
        let start = OffsetAndEpoch { end: batch.base_offset(), epoch: batch.leader_epoch() };
        Some(Self { start, timestamp: batch.max_timestamp() })
    }
}

/// An observer's local metadata log, snapshots and `quorum-state` file.
pub(super) struct LogReplica {
    state_machine: Arc<Mutex<MetadataStateMachine>>,
    publisher: Arc<ImagePublisher>,
    /// The content of `quorum-state`.
    state: Mutex<Option<QuorumState>>,
    /// The position up to which the log is recorded as committed; see [`committed`].
    recorded: Mutex<OffsetAndEpoch>,
    static_voters: Vec<NodeId>,
}

impl LogReplica {
    pub(super) fn new(
        state_machine: Arc<Mutex<MetadataStateMachine>>,
        publisher: Arc<ImagePublisher>,
        (state, recorded): (Option<QuorumState>, OffsetAndEpoch),
        static_voters: Vec<NodeId>,
    ) -> Self {
        Self { state_machine, publisher, state: Mutex::new(state), recorded: Mutex::new(recorded), static_voters }
    }

    pub(super) fn state_machine(&self) -> &Arc<Mutex<MetadataStateMachine>> {
        &self.state_machine
    }

    /// Returns the log end offset and epoch, including uncommitted records.
    pub(super) fn log_end(&self) -> OffsetAndEpoch {
        self.state_machine.lock().log_end()
    }

    /// Returns the last VotersRecord that is in the log but not applied yet, with its offset.
    pub(super) fn unapplied_voters(&self) -> Option<(Offset, Vec<Voter>)> {
        let (log, applied) = {
            let state_machine = self.state_machine.lock();
            (state_machine.log().clone(), state_machine.mark().position.end)
        };
        let mut last = None;
        // Ignore the error: damage only ends this search early. The damage is handled later, when the records are
        // applied.
        let _ = log.for_each(applied, |offset, _, entry| {
            if let Entry::Control(Control::Voters(voters)) = entry {
                last = Some((offset, voters));
            }
            Ok(())
        });
        last
    }

    /// Returns the last batch of the log, if it has one that can be read.
    pub(super) fn last_batch(&self) -> Option<BatchIdentity> {
        let state_machine = self.state_machine.lock();
        let log = Some(state_machine.log()).filter(|log| log.end() > log.start())?;
        BatchIdentity::of_first(&log.reader().read(log.end().plus(-1), 1, log.end(), true).ok()?.read_all().ok()?)
    }

    /// Compares the local batch `own` with the leader's response to a fetch for that same batch. Fails if the leader
    /// has a different batch of the same epoch in its place. A batch of another epoch is not an error here, because the
    /// leader reports that divergence in response to the next fetch.
    pub(super) fn compare(&self, own: BatchIdentity, response: &MetadataFetchResponse) -> Result<(), ApplyError> {
        let Fetched::Batches(bytes) = &response.fetch.fetched else { return Ok(()) };
        if BatchIdentity::of_first(bytes).is_none_or(|theirs| theirs == own || theirs.start.epoch != own.start.epoch) {
            return Ok(());
        }
        let state_machine = self.state_machine.lock();
        Err(ApplyError::Fatal(diverged(&state_machine, self.committed(&state_machine), own.start.end)))
    }

    /// Fails if a response shows that its sender lacks committed records. Call it before [`LogReplica::apply`].
    pub(super) fn check(&self, fetched: &Fetched) -> Result<(), ApplyError> {
        match *fetched {
            Fetched::Batches(_) => Ok(()),
            Fetched::Snapshot(id) => self.check_snapshot(id),
            Fetched::Diverging { epoch, end } => {
                self.truncation_point(&self.state_machine.lock(), epoch, end).map(drop)
            }
        }
    }

    /// Applies a fetch response. `requested` holds the request's fetch offset and last fetched epoch. Returns the id of
    /// the snapshot to fetch next, if any.
    pub(super) fn apply(
        &self,
        response: MetadataFetchResponse,
        requested: OffsetAndEpoch,
    ) -> Result<Option<SnapshotId>, ApplyError> {
        self.write_leader(response.leader, response.epoch).map_err(ObserverFailure::Io)?;
        match response.fetch.fetched {
            Fetched::Batches(bytes) => {
                self.append(&bytes, requested, response.epoch, response.fetch.high_watermark).map(|()| None)
            }
            Fetched::Diverging { epoch, end } => self.truncate(epoch, end).map(|()| None),
            Fetched::Snapshot(id) => Ok(Some(id)),
        }
    }

    fn append(
        &self,
        bytes: &Bytes,
        requested: OffsetAndEpoch,
        epoch: LeaderEpoch,
        committed: Offset,
    ) -> Result<(), ApplyError> {
        let batches = uncommitted::check_batches(bytes, requested, epoch).map_err(BadResponse::Batches)?;
        let mut state_machine = self.state_machine.lock();
        state_machine.append_uncommitted(&batches)?;
        // The leader found no divergence at the fetch position, so the local log matches the leader's. All local
        // records below the leader's high watermark are therefore committed.
        let before = state_machine.mark().position;
        let mut result = state_machine.commit_upto(committed);
        if let Err(StateMachineError::Log(error)) = &result
            && error.is_damage()
        {
            // The leader has all records that are not applied yet, so they can be fetched again.
            drop(state_machine);
            let is_renewed = scrubber::renew_now(&self.state_machine, error.to_string());
            state_machine = self.state_machine.lock();
            if is_renewed {
                result = Ok(state_machine.mark().position != before);
            }
        }
        let has_applied = result.map_err(|error| {
            // An unsupported feature level allows records that cannot be decoded, so name the feature if there is one.
            let levels = crate::state::load::check_levels(state_machine.image());
            levels.map_or_else(ObserverFailure::Unsupported, |()| error.into())
        })?;
        let applied = has_applied.then(|| state_machine.applied());
        drop(state_machine);
        if let Some(applied) = applied {
            self.publish(applied);
        }
        Ok(())
    }

    fn truncation_point(
        &self,
        state_machine: &MetadataStateMachine,
        epoch: LeaderEpoch,
        end: Offset,
    ) -> Result<Offset, ApplyError> {
        let (new_end, committed) = (state_machine.truncation_point(epoch, end)?, self.committed(state_machine));
        if new_end < committed.end {
            return Err(ApplyError::Fatal(diverged(state_machine, committed, new_end)));
        }
        Ok(new_end)
    }

    fn truncate(&self, epoch: LeaderEpoch, end: Offset) -> Result<(), ApplyError> {
        let mut state_machine = self.state_machine.lock();
        let (log_end, new_end) = (state_machine.log_end(), self.truncation_point(&state_machine, epoch, end)?);
        if new_end >= log_end.end {
            return Err(BadResponse::NothingToTruncate { epoch, end, log_end }.into());
        }
        tracing::info!(from = new_end.0, end = log_end.end.0, "truncated uncommitted metadata");
        Ok(state_machine.truncate_to(new_end, host::clock::now())?)
    }

    /// Returns how much of the local log is known to be committed, in this run or an earlier one.
    fn committed(&self, state_machine: &MetadataStateMachine) -> OffsetAndEpoch {
        let (applied, recorded) = (state_machine.mark().position, *self.recorded.lock());
        if applied.end < recorded.end && recorded.end <= state_machine.log_end().end { recorded } else { applied }
    }

    /// Records on disk how much of the log is committed.
    pub(super) fn record_committed(&self) -> Result<(), ObserverFailure> {
        let state_machine = self.state_machine.lock();
        let position = self.committed(&state_machine);
        if position != *self.recorded.lock() {
            state_machine.flush()?;
            committed::write(state_machine.dir(), position)?;
            *self.recorded.lock() = position;
        }
        Ok(())
    }

    /// Checks that a snapshot is newer than the applied records.
    fn check_snapshot(&self, id: SnapshotId) -> Result<(), ApplyError> {
        let state_machine = self.state_machine.lock();
        let applied = state_machine.mark().position;
        if id.end.0 < 0 || id.epoch.0 < 0 {
            return Err(BadResponse::SnapshotId(id).into());
        }
        // Epochs never decrease in a log. So if the snapshot's epoch is below that of the last applied record, the logs
        // have diverged, even if the snapshot ends at a higher offset.
        let committed = self.committed(&state_machine);
        if id.end <= applied.end || id.end < committed.end || id.epoch < committed.epoch {
            return Err(ApplyError::Fatal(diverged(&state_machine, committed, id.end)));
        }
        Ok(())
    }

    /// Starts the download of a snapshot.
    pub(super) fn begin(&self, id: SnapshotId) -> io::Result<SnapshotDownload> {
        let dir = self.state_machine.lock().dir().to_owned();
        let position = OffsetAndEpoch { end: id.end, epoch: id.epoch };
        SnapshotDownload::begin(&dir, RaftMark { position, ..RaftMark::default() })
    }

    /// Replaces the log with a fully downloaded snapshot.
    pub(super) fn install(&self, download: SnapshotDownload) -> Result<(), ApplyError> {
        let snapshot = download.finish(&self.state_machine, |_, _| Ok(())).map_err(BadResponse::Io)?;
        let mut state_machine = self.state_machine.lock();
        state_machine.install(snapshot, host::clock::now())?;
        let applied = state_machine.applied();
        drop(state_machine);
        self.publish(applied);
        Ok(())
    }

    fn publish(&self, applied: AppliedImage) {
        debug_assert!(applied.end > self.publisher.watch().borrow().end, "each image should be newer than the last");
        self.publisher.publish(applied);
    }

    /// Writes the leader to `quorum-state`, as Kafka's brokers do.
    fn write_leader(&self, leader: Option<NodeId>, epoch: LeaderEpoch) -> io::Result<()> {
        let Some(leader) = leader else { return Ok(()) };
        let (dir, dynamic) = {
            let state_machine = self.state_machine.lock();
            (state_machine.dir().to_owned(), state_machine.kraft_state().0.kraft_version > 0)
        };
        let mut state = self.state.lock();
        debug_assert!(state.as_ref().is_none_or(|state| state.epoch <= epoch), "the epoch should only rise");
        let same_epoch = state.as_ref().filter(|state| state.epoch == epoch);
        let new = QuorumState {
            leader,
            epoch,
            // This node may have had the controller role earlier in this epoch. Keep any vote that it cast then, so
            // that it cannot vote twice.
            voted: same_epoch.map_or(NodeId::NONE, |state| state.voted),
            voted_directory: same_epoch.map_or(DirectoryId::ZERO, |state| state.voted_directory),
            static_voters: (!dynamic).then(|| self.static_voters.clone()),
        };
        if state.as_ref() != Some(&new) {
            new.write(&dir)?;
            *state = Some(new);
        }
        Ok(())
    }

    /// Flushes the log, and deletes old snapshots and segments.
    pub(super) fn flush_and_clean(&self) -> Result<(), ObserverFailure> {
        self.record_committed()?;
        Ok(cleaner::flush_and_clean(&self.state_machine)?)
    }

    pub(super) fn close(&self) -> Result<(), ObserverFailure> {
        self.record_committed()?;
        Ok(cleaner::close(&self.state_machine)?)
    }
}

fn diverged(state_machine: &MetadataStateMachine, committed: OffsetAndEpoch, at: Offset) -> ObserverFailure {
    ObserverFailure::Diverged { at, committed: committed.end, dir: state_machine.dir().to_owned() }
}
