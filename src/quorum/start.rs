//! Starts a voter from its disk: loads the metadata log, the latest snapshot and the journal of Raft entries
//! (`KafkaRaftClient.initialize`).

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use metadata::Image;
use metadata::history::History;
use model::batch::BatchError;
use model::{ClusterId, DirectoryId, LeaderEpoch, NodeId, Offset, Timestamp};
use storage::dirs::LockError;
use storage::meta_properties::{MetaProperties, MetaPropertiesError};

use crate::batches::Damaged;
use crate::cleaner::Snapshots;
use crate::control::Voter;
use crate::features::Feature;
use crate::format::{KRAFT_VERSIONS, METADATA_DIR};
use crate::log::{LogError, MetadataLog};
use crate::metadata_state_machine::{
    self, AppliedImage, LoadedState, MetadataSnapshot, MetadataStateMachine, StateMachineError, Unconfirmed,
};
use crate::raft::{self, ApplyResult, Journal, Mark, Marks, OffsetAndEpoch};
use crate::settings::QuorumConfig;
use crate::snapshot::{self, KraftState, SnapshotError, SnapshotId};
use crate::{activation, foreign_log};

/// Failure to start a quorum.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The directory is in use.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The directory is not formatted.
    #[error("{} is not formatted: run `ottla format` first", .0.display())]
    NotFormatted(PathBuf),
    /// The directory's `meta.properties` is unreadable.
    #[error(transparent)]
    MetaProperties(#[from] MetaPropertiesError),
    /// The directory belongs to another node.
    #[error("{path} belongs to node {node}: use its node.id or another directory", path = .0.display(), node = .1)]
    OtherNode(PathBuf, NodeId),
    /// The metadata log cannot be opened or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A snapshot cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log has damage other than a torn batch at its end.
    #[error("the metadata log is damaged: {0}")]
    Damaged(#[from] Damaged),
    /// The log starts after offset 0, and no snapshot contains the earlier records.
    #[error("the metadata log starts at offset {0}, and no snapshot contains the earlier records")]
    NoSnapshot(Offset),
    /// This node is a controller, but not a voter.
    #[error("node {0} is not a voter of this quorum; the voters are {1:?}")]
    NotAVoter(NodeId, Vec<NodeId>),
    /// The log lost records that were on disk.
    #[error(
        "the metadata log ends at offset {end}, but had reached {expected} earlier: this voter lost committed records; \
         restore the log, or remove it to fetch everything from the other voters"
    )]
    Short {
        /// The log end offset.
        end: Offset,
        /// The offset that the log is known to have reached earlier.
        expected: Offset,
    },
    /// openraft failed to start.
    #[error("the quorum failed to start: {0}")]
    Raft(String),
    /// The VotersRecord has a different directory id for this voter: the disk was wiped or replaced.
    #[error("voter {node} is registered with directory id {expected}, but its metadata directory has id {found}")]
    OtherDirectory {
        /// The voter.
        node: NodeId,
        /// The directory id in the VotersRecord.
        expected: DirectoryId,
        /// The id of this directory.
        found: DirectoryId,
    },
    /// The voters are not configured.
    #[error("no voters are known: set controller.quorum.voters, or format the directory with --standalone")]
    NoVoters,
    /// The metadata log names another voter whose address is not configured.
    #[error("voter {0} is missing from controller.quorum.voters: list all voters there, even for a dynamic quorum")]
    NoAddress(NodeId),
    /// The cluster uses a feature level from a newer Apache Kafka release.
    #[error(
        "{feature} is at level {level}, and this version of Ottla supports it up to level {max}: format the directory \
         with `--release-version 4.3`, or downgrade the feature with `kafka-features` first"
    )]
    NewerFeature {
        /// The feature.
        feature: String,
        /// Its level in this cluster.
        level: i16,
        /// The highest level that this version supports; 0 if it does not support the feature.
        max: i16,
    },
    /// A bootstrap record cannot be encoded.
    #[error("the bootstrap records cannot be encoded: {0}")]
    Encode(String),
}

impl From<StateMachineError> for StartError {
    fn from(error: StateMachineError) -> Self {
        match error {
            StateMachineError::Log(error) => error.into(),
            StateMachineError::Snapshot(error) => error.into(),
            StateMachineError::Io(error) => error.into(),
            StateMachineError::Damaged(error) => error.into(),
        }
    }
}

impl From<BatchError> for StartError {
    fn from(error: BatchError) -> Self {
        Self::Encode(error.to_string())
    }
}

/// A voter as loaded from disk, before it contacts other voters.
pub(crate) struct LoadedVoter {
    pub(crate) state_machine: MetadataStateMachine,
    pub(crate) journal: Journal,
    pub(crate) voters: VoterSet,
    pub(crate) cluster: ClusterId,
    pub(crate) directory: DirectoryId,
}

/// The state after replaying the latest snapshot and the log.
pub(crate) struct Replayed {
    pub(crate) image: Image,
    pub(crate) kraft_state: KraftState,
    /// Offset of the latest VotersRecord; -1 if none was ever written to the log. If the voters were loaded from a
    /// snapshot, this is the snapshot's last offset.
    pub(crate) voters_offset: Offset,
    pub(crate) bytes: u64,
    pub(crate) last_timestamp: Timestamp,
    pub(crate) history: History,
}

/// The voters of the quorum.
#[derive(Clone, Debug)]
pub(crate) struct VoterSet {
    /// All voters, ordered by node id.
    pub(crate) ids: Vec<NodeId>,
    /// The dynamic voters with their directories; empty if voters are static. This node's entry has its current
    /// directory and endpoints.
    pub(crate) dynamic: Vec<Voter>,
}

impl VoterSet {
    /// Returns the voters for the `quorum-state` file, which lists them only if they are static.
    pub(crate) fn static_ids(&self) -> Option<Vec<NodeId>> {
        self.dynamic.is_empty().then(|| self.ids.clone())
    }
}

/// Loads a voter from a formatted directory. Blocks on the disk.
pub(crate) fn start(config: &QuorumConfig, now: Timestamp) -> Result<LoadedVoter, StartError> {
    let (meta, dir) = check_dir(&config.dir, config.node_id)?;
    let log = MetadataLog::open(&dir, &config.log, now)?;
    let marks = foreign_log::resume_replacement(&dir, &log, now)?;
    let snapshots = usable_snapshots(&dir, &log, now)?;
    let latest = snapshots.last().copied();
    let is_replacing = marks
        .as_ref()
        .is_some_and(|marks| foreign_log::is_pending(marks, metadata_state_machine::log_end(&log, latest)));
    let (journal, mut mark) = match marks {
        Some(Marks { base, .. }) if is_replacing => (Journal::open(&dir, (base.id, base.position))?, base),
        marks => reconcile(config, &dir, (&log, latest), marks, now)?,
    };
    let replayed = if is_replacing { replay_replacement(&dir, latest, &mark)? } else { replay(&dir, &log, latest)? };
    if replayed.image.metadata_version().is_none() {
        activation::bootstrap(&config.dir)?;
    }
    let unconfirmed = if mark.is_confirmed() { None } else { Some(unconfirmed(&dir, latest, is_replacing)?) };
    let directory = meta.directory_id.unwrap_or(DirectoryId::ZERO);
    let voters = check_voters(config, directory, &replayed.kraft_state)?;
    if mark.members.log_id().is_none() {
        mark.members = raft::members(&voters.ids);
    }
    let Replayed { image, kraft_state, voters_offset, bytes, last_timestamp, history } = replayed;
    let snapshots = Snapshots::new(&dir, &config.log, snapshots, host::clock::monotonic());
    let loaded = LoadedState {
        log,
        image,
        mark,
        kraft_state,
        voters_offset,
        bytes_since_snapshot: bytes,
        last_timestamp,
        history,
        snapshots,
        unconfirmed,
    };
    Ok(LoadedVoter {
        state_machine: MetadataStateMachine::new(&dir, loaded),
        journal,
        voters,
        cluster: meta.cluster_id,
        directory,
    })
}

/// Checks that a directory is formatted for this node. Returns its properties and the directory of the metadata log,
/// which is created if missing.
pub(crate) fn check_dir(dir: &Path, node: NodeId) -> Result<(MetaProperties, PathBuf), StartError> {
    let meta = MetaProperties::read(dir)?.ok_or_else(|| StartError::NotFormatted(dir.to_owned()))?;
    if meta.node_id != node {
        return Err(StartError::OtherNode(dir.to_owned(), meta.node_id));
    }
    let metadata = dir.join(METADATA_DIR);
    if !host::fs::exists(&metadata) {
        // Sync the parent too, or a power failure could lose the new directory with the votes and Raft entries in it.
        host::fs::create_dir_all(&metadata)?;
        host::fs::sync_dir(dir)?;
    }
    Ok((meta, metadata))
}

/// Reconciles the journal (openraft's log) with the metadata log. Returns the journal and a [`Mark`]. The mark
/// identifies the last journal entry whose records are all in the metadata log, and the log position after them. If the
/// metadata log has only some of an entry's records, those records are truncated.
///
/// If the journal is missing, or the log has a newer epoch than the journal, then Apache Kafka was the log's last
/// writer. A new journal then starts at the log's end, and the log is *unconfirmed*: its tail might be uncommitted.
fn reconcile(
    config: &QuorumConfig,
    dir: &Path,
    (log, latest): (&MetadataLog, Option<SnapshotId>),
    marks: Option<Marks>,
    now: Timestamp,
) -> Result<(Journal, Mark), StartError> {
    let log_end = metadata_state_machine::log_end(log, latest);
    let restart_journal = |journal: Option<Journal>| {
        let base = Mark { id: raft::synthetic_log_id(log_end), position: log_end, ..Mark::default() };
        if base.id.is_some() {
            Marks { base: base.clone(), incoming: None, replaces: None }.write(dir)?;
        }
        let start = (base.id, base.position);
        match journal {
            None => Ok((Journal::open(dir, start)?, base)),
            Some(journal) => {
                journal.restart(start)?;
                Ok((journal, base))
            }
        }
    };
    if marks.is_none() && !Journal::exists(dir)? {
        return restart_journal(None);
    }
    let marks = marks.unwrap_or_default();
    if marks.replaces.is_some() {
        tracing::info!(end = log_end.end.0, epoch = log_end.epoch.0, "the metadata log was written by another program");
        return restart_journal(Some(Journal::open(dir, (None, OffsetAndEpoch::default()))?));
    }
    let base = marks.incoming.filter(|incoming| incoming.position.id() <= log_end.id()).unwrap_or(marks.base);
    let journal = Journal::open(dir, (base.id, base.position))?;
    let journal_end = journal.end();
    let raft_epoch = journal.last().map_or(LeaderEpoch(0), |id| raft::epoch_of(raft::term(&id))).max(journal_end.epoch);
    if log_end.epoch > raft_epoch || log_end.end > journal_end.end && is_only_voter(config, dir, log, latest)? {
        tracing::info!(end = log_end.end.0, epoch = log_end.epoch.0, "the metadata log was written by another program");
        return restart_journal(Some(journal));
    }
    if log_end.end > journal_end.end {
        tracing::warn!(
            end = log_end.end.0,
            journal_end = journal_end.end.0,
            "truncated metadata records that are not in the Raft journal"
        );
        log.truncate(journal_end.end, now)?;
    }
    if log_end.end < base.position.end {
        return Err(StartError::Short { end: log_end.end, expected: base.position.end });
    }
    let mut mark = base;
    for stored in journal.entries() {
        let openraft::EntryPayload::Normal(proposal) = &stored.entry.payload else { continue };
        match stored.result {
            ApplyResult::Appended(end) if end <= log.end() => {
                (mark.id, mark.position) = (Some(stored.entry.log_id), stored.after)
            }
            ApplyResult::Appended(_) => {
                // The log lacks some or all of this entry's records, so truncate it to the entry's base offset.
                log.truncate(proposal.base, now)?;
                break;
            }
            ApplyResult::Skipped => {}
        }
    }
    Ok((journal, mark))
}

/// Returns true if this node is the only voter, in which case its whole log is committed.
fn is_only_voter(
    config: &QuorumConfig,
    dir: &Path,
    log: &MetadataLog,
    latest: Option<SnapshotId>,
) -> Result<bool, StartError> {
    let kraft_state = replay(dir, log, latest)?.kraft_state;
    let dynamic = kraft_state.voters.unwrap_or_default();
    let mut ids = dynamic.iter().map(|voter| voter.id).chain(config.static_voters.iter().copied());
    Ok(ids.all(|voter| voter == config.node_id))
}

/// Deletes the snapshots that end before the log starts, and returns the rest, oldest first. If the log is behind the
/// latest snapshot, resets the log to start at that snapshot's end and deletes all older snapshots
/// (`KafkaRaftLog.recoverSnapshots`, `truncateToLatestSnapshot`).
pub(crate) fn usable_snapshots(dir: &Path, log: &MetadataLog, now: Timestamp) -> Result<Vec<SnapshotId>, StartError> {
    let mut found = snapshot::list(dir)?;
    let start = log.start();
    if start > Offset(0) && found.iter().all(|id| id.end < start) {
        return Err(StartError::NoSnapshot(start));
    }
    for id in found.extract_if(.., |id| id.end < start) {
        snapshot::remove(dir, id)?;
    }
    if let Some(latest) = found.last().copied()
        && latest > (SnapshotId { epoch: log.last_epoch(), end: log.end() })
        && latest.end > Offset(0)
    {
        log.restart_at(latest.end, now)?;
        for id in found.extract_if(.., |id| *id < latest) {
            snapshot::remove(dir, id)?;
        }
    }
    Ok(found)
}

fn replay(dir: &Path, log: &MetadataLog, latest: Option<SnapshotId>) -> Result<Replayed, StartError> {
    let mut replayed = replay_snapshot(dir, latest)?;
    let Replayed { image, kraft_state, voters_offset, last_timestamp, history, .. } = &mut replayed;
    let bytes = log.for_each(latest.map_or(Offset(0), |id| id.end), |offset, batch, entry| {
        *last_timestamp = batch.max_timestamp();
        metadata_state_machine::replay_record((offset, batch), entry, image, kraft_state, voters_offset, history)
    });
    // Check the feature levels before reporting a replay error. An unsupported level may allow records that Ottla
    // cannot decode, and those records would be reported as corrupt.
    check_levels(image)?;
    replayed.bytes = bytes?;
    Ok(replayed)
}

/// Loads the snapshot that the leader sent to replace the local log. If the leader's log was empty, loads the latest
/// local snapshot instead.
fn replay_replacement(dir: &Path, latest: Option<SnapshotId>, mark: &Mark) -> Result<Replayed, StartError> {
    let Some(MetadataSnapshot { image, kraft_state, last_contained, .. }) = foreign_log::read_replacement(dir, mark)?
    else {
        return replay_snapshot(dir, latest);
    };
    let image = Image::clone(&image);
    let voters_offset = mark.position.end.plus(-1);
    Ok(Replayed {
        image,
        kraft_state,
        voters_offset,
        bytes: 0,
        last_timestamp: last_contained,
        history: History::default(),
    })
}

/// Returns the state to publish while the log's tail may be uncommitted: the state in the latest snapshot.
fn unconfirmed(dir: &Path, latest: Option<SnapshotId>, replaces_log: bool) -> Result<Unconfirmed, StartError> {
    let snapshot = replay_snapshot(dir, latest)?;
    let (image, kraft_version) = (Arc::new(snapshot.image), snapshot.kraft_state.kraft_version);
    let (end, epoch) = latest.map_or_else(Default::default, |id| (id.end, id.epoch));
    Ok(Unconfirmed { confirmed: AppliedImage { image, end, epoch, kraft_version }, replaces_log })
}

/// Rejects unsupported feature levels, because they allow records that this version of Ottla cannot read.
pub(crate) fn check_levels(image: &Image) -> Result<(), StartError> {
    for (feature, level) in &image.features {
        let max = Feature::named(feature).map_or(0, |known| known.max);
        if *level > max {
            return Err(StartError::NewerFeature { feature: feature.clone(), level: *level, max });
        }
    }
    Ok(())
}

/// Reads the state in a snapshot, without replaying the log. Returns an empty state if there is no snapshot.
///
/// The bootstrap snapshot is special: only its control records, such as the VotersRecord, are applied. Its metadata
/// records do not take effect until the first leader writes them to the log (KIP-1170).
pub(crate) fn replay_snapshot(dir: &Path, latest: Option<SnapshotId>) -> Result<Replayed, StartError> {
    let mut replayed = Replayed {
        image: Image::default(),
        kraft_state: KraftState::default(),
        voters_offset: Offset(-1),
        bytes: 0,
        last_timestamp: Timestamp(0),
        history: History::default(),
    };
    if let Some(id) = latest {
        let head = snapshot::read(&dir.join(id.file_name()), |at, bytes| {
            if id != SnapshotId::BOOTSTRAP {
                replayed.image.replay(&metadata_state_machine::decode(at, bytes)?);
            }
            Ok(())
        })?;
        (replayed.kraft_state, replayed.last_timestamp) = (head.kraft_state, head.last_contained);
        replayed.voters_offset = id.end.plus(-1);
    }
    Ok(replayed)
}

/// Returns the voters, and checks that this node is one of them.
fn check_voters(config: &QuorumConfig, found: DirectoryId, kraft_state: &KraftState) -> Result<VoterSet, StartError> {
    let node = config.node_id;
    let in_order = |ids: &mut dyn Iterator<Item = NodeId>| ids.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
    if kraft_state.kraft_version == 0 {
        let ids = in_order(&mut config.static_voters.iter().copied());
        return match ids.as_slice() {
            [] => Err(StartError::NoVoters),
            ids if !ids.contains(&node) => Err(StartError::NotAVoter(node, ids.to_vec())),
            _ => Ok(VoterSet { ids, dynamic: Vec::new() }),
        };
    }
    let mut dynamic = kraft_state.voters.clone().unwrap_or_default();
    let ids = in_order(&mut dynamic.iter().map(|voter| voter.id));
    if ids.is_empty() {
        return Err(StartError::NoVoters);
    }
    let Some(own) = dynamic.iter_mut().find(|voter| voter.id == node) else {
        return Err(StartError::NotAVoter(node, ids));
    };
    // Accept any directory if the recorded id is zero: such a voter predates directory ids.
    let expected = own.directory_id;
    if expected != found && !expected.is_zero() {
        return Err(StartError::OtherDirectory { node, expected, found });
    }
    // Require a configured address for every other voter: the addresses in the metadata log are not used to connect.
    if let Some(other) = ids.iter().copied().find(|id| *id != node && !config.static_voters.contains(id)) {
        return Err(StartError::NoAddress(other));
    }
    let endpoints = config.endpoints.clone();
    *own = Voter { id: node, directory_id: found, endpoints, kraft_versions: KRAFT_VERSIONS };
    Ok(VoterSet { ids, dynamic })
}
