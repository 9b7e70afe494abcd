//! Starts a voter from its disk: loads the metadata log, the latest snapshot and the journal of Raft entries
//! (`KafkaRaftClient.initialize`).

mod reconcile;

use std::path::Path;

use metadata::Image;
use metadata::history::History;
use model::{ClusterId, DirectoryId, Timestamp};

use super::raft::split;
use super::{activation, raft};
use crate::error::StartError;
use crate::files::control::Voter;
use crate::files::entry::{self, Members};
use crate::files::format::KRAFT_VERSIONS;
use crate::files::journal::{self, Journal};
use crate::files::log::MetadataLog;
use crate::files::mark::{RaftMark, RaftMarks};
use crate::files::position::{OffsetAndEpoch, synthetic_log_id};
use crate::files::quorum_state::QuorumState;
use crate::files::snapshot::{KraftState, SnapshotId};
use crate::files::voter_set::{self, VoterSet};
use crate::settings::QuorumConfig;
use crate::state::cleaner::Snapshots;
use crate::state::foreign_log;
use crate::state::load::{Replayed, check_dir, check_levels, replay_snapshot, usable_snapshots};
use crate::state::metadata_state_machine::{
    self, AppliedImage, LoadedState, MetadataSnapshot, MetadataStateMachine, Unconfirmed,
};

/// A voter as loaded from disk, before it contacts other voters.
pub(crate) struct LoadedVoter {
    pub(crate) state_machine: MetadataStateMachine,
    pub(crate) journal: Journal,
    pub(crate) cluster: ClusterId,
    /// This controller, with its present directory and endpoints.
    pub(crate) own: Voter,
}

/// Loads a voter from a formatted directory. Blocks on the disk.
pub(crate) fn start(config: &QuorumConfig, now: Timestamp) -> Result<LoadedVoter, StartError> {
    let loaded = match load(config, now) {
        Err(cause @ StartError::Io(_)) if cause.is_damage() => match restart_damaged_journal(config, now) {
            Ok(true) => {
                tracing::warn!(%cause, "set the Raft journal aside; the metadata log has all of its records");
                load(config, now)
            }
            Ok(false) => Err(cause),
            Err(error) => Err(error),
        },
        loaded => loaded,
    };
    loaded.map_err(|error| error.with_advice(&config.dir))
}

/// Starts a new Raft journal if the old journal or the `raft-mark` file is damaged. This is done only if nothing is
/// lost by it: the metadata log has all of the journal's records, and this node is the only voter. With several voters,
/// the journal is still needed, because elections compare the ids of its entries.
fn restart_damaged_journal(config: &QuorumConfig, now: Timestamp) -> Result<bool, StartError> {
    let (_, dir) = check_dir(&config.dir, config.node_id)?;
    let found = journal::inspect(&dir)?;
    if found.ends_in_damage || found.damage.is_empty() && RaftMarks::read(&dir).is_ok() {
        return Ok(false);
    }
    let Some(last) = found.entries.values().rev().find_map(entry::records) else { return Ok(false) };
    let log = MetadataLog::open(&dir, &config.log, now)?;
    let latest = usable_snapshots(&dir, &log, now)?.last().copied();
    let position = metadata_state_machine::log_end(&log, latest);
    if position.end < last.end || !is_only_voter(config, &dir, &log, latest)? {
        return Ok(false);
    }
    log.flush()?;
    log.close()?;
    let base = RaftMark { id: synthetic_log_id(position), position, ..RaftMark::default() };
    RaftMarks { base, incoming: None, replaces: None }.write(&dir)?;
    journal::set_aside(&dir, now)?;
    Ok(true)
}

fn load(config: &QuorumConfig, now: Timestamp) -> Result<LoadedVoter, StartError> {
    let (meta, dir) = check_dir(&config.dir, config.node_id)?;
    split::refuse_if_marked(&dir)?;
    // Find damage before anything is changed.
    QuorumState::read(&dir)?;
    let log = MetadataLog::open(&dir, &config.log, now)?;
    let marks = foreign_log::resume_replacement(&dir, &log, now)?;
    let snapshots = usable_snapshots(&dir, &log, now)?;
    let latest = snapshots.last().copied();
    let is_replacing = marks
        .as_ref()
        .is_some_and(|marks| foreign_log::is_pending(marks, metadata_state_machine::log_end(&log, latest)));
    let (journal, mut mark) = match marks {
        Some(RaftMarks { base, .. }) if is_replacing => (Journal::open(&dir, (base.id, base.position))?, base),
        marks => reconcile::reconcile(config, &dir, (&log, latest), marks, now)?,
    };
    let replayed = if is_replacing { replay_replacement(&dir, latest, &mark)? } else { replay(&dir, &log, latest)? };
    if replayed.image.metadata_version().is_none() {
        activation::bootstrap(&config.dir)?;
    }
    let unconfirmed = if mark.is_confirmed() { None } else { Some(unconfirmed(&dir, latest, is_replacing)?) };
    let own = Voter {
        id: config.node_id,
        directory_id: meta.directory_id.unwrap_or(DirectoryId::ZERO),
        endpoints: config.endpoints.clone(),
        kraft_versions: KRAFT_VERSIONS,
    };
    // `mark` is the last Raft entry whose records are in the metadata log. So the log's last VotersRecord gives the
    // voters as of that entry. openraft finds any later VotersRecord in the journal.
    mark.members = members(config, &replayed.kraft_state);
    check_voters(config, &own, &VoterSet::of(mark.members.membership()))?;
    let Replayed { image, image_end, kraft_state, voters_offset, bytes, last_timestamp, history } = replayed;
    let snapshots = Snapshots::new(&dir, &config.log, snapshots, host::clock::monotonic());
    let loaded = LoadedState {
        log,
        image,
        image_end,
        mark,
        kraft_state,
        voters_offset,
        bytes_since_snapshot: bytes,
        last_timestamp,
        history,
        snapshots,
        unconfirmed,
    };
    Ok(LoadedVoter { state_machine: MetadataStateMachine::new(&dir, loaded), journal, cluster: meta.cluster_id, own })
}

/// Returns true if this node is the only voter, in which case its whole log is committed.
fn is_only_voter(
    config: &QuorumConfig,
    dir: &Path,
    log: &MetadataLog,
    latest: Option<SnapshotId>,
) -> Result<bool, StartError> {
    let voters = VoterSet::of(members(config, &replay(dir, log, latest)?.kraft_state).membership());
    Ok(voters.ids() == [config.node_id])
}

fn replay(dir: &Path, log: &MetadataLog, latest: Option<SnapshotId>) -> Result<Replayed, StartError> {
    let mut replayed = replay_snapshot(dir, latest)?;
    let Replayed { image, image_end, kraft_state, voters_offset, last_timestamp, history, .. } = &mut replayed;
    let bytes = log.for_each(*image_end, |offset, batch, entry| {
        *image_end = batch.next_offset();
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
fn replay_replacement(dir: &Path, latest: Option<SnapshotId>, mark: &RaftMark) -> Result<Replayed, StartError> {
    let Some(MetadataSnapshot { image, kraft_state, last_contained, .. }) = foreign_log::read_replacement(dir, mark)?
    else {
        return replay_snapshot(dir, latest);
    };
    let image = Image::clone(&image);
    let voters_offset = mark.position.end.plus(-1);
    Ok(Replayed {
        image,
        image_end: mark.position.end,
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
    let position = latest.map_or_else(Default::default, |id| OffsetAndEpoch { end: id.end, epoch: id.epoch });
    let confirmed = AppliedImage::new(&snapshot.image, position, snapshot.kraft_state, snapshot.last_timestamp);
    Ok(Unconfirmed { confirmed, replaces_log })
}

/// Returns the voters of the last VotersRecord, or else the configured ones.
fn members(config: &QuorumConfig, kraft_state: &KraftState) -> Members {
    match kraft_state.dynamic_voters() {
        Some(voters) => Members::new(None, voter_set::membership(voters)),
        None => raft::members(&config.static_voters),
    }
}

/// Checks that this node is a voter, or can find a quorum to observe.
fn check_voters(config: &QuorumConfig, own: &Voter, voters: &VoterSet) -> Result<(), StartError> {
    if voters.find(own.key()).is_some() {
        return Ok(());
    }
    if voters.is_static() {
        return Err(StartError::NotAVoter(own.id, voters.ids()));
    }
    let is_own = |(host, port): &(String, u16)| own.endpoints.iter().any(|it| (&it.host, &it.port) == (host, port));
    if voters.keys.iter().any(|key| key.id != own.id) || !config.bootstrap_servers.iter().all(is_own) {
        return Ok(());
    }
    Err(match voters.keys.first() {
        Some(key) => StartError::OtherDirectory { node: own.id, expected: key.directory, found: own.directory_id },
        None => StartError::NoVoters,
    })
}
