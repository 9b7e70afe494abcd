//! Opens an observer's replica of the metadata log. Only the latest snapshot is replayed, because the records after it
//! are not known to be committed.

use std::path::Path;

use model::Timestamp;

use super::ObserverConfig;
use crate::error::StartError;
use crate::files::log::MetadataLog;
use crate::files::mark::RaftMark;
use crate::files::position::OffsetAndEpoch;
use crate::files::quorum_state::QuorumState;
use crate::files::snapshot::SnapshotId;
use crate::state::cleaner::Snapshots;
use crate::state::load::{self, Replayed};
use crate::state::metadata_state_machine::{LoadedState, MetadataStateMachine};

/// Opens the replica, or creates it on a new node. Removes a partly written batch from the end of the log. Returns the
/// state machine and the content of `quorum-state`, if that file exists. Does blocking disk I/O.
pub(super) fn open(
    config: &ObserverConfig,
    now: Timestamp,
) -> Result<(MetadataStateMachine, Option<QuorumState>), StartError> {
    let (_, dir) = load::check_dir(&config.dir, config.node_id)?;
    let log = MetadataLog::open(&dir, &config.log, now)?;
    let snapshots = load::usable_snapshots(&dir, &log, now)?;
    let latest = snapshots.last().copied();
    if let Some(id) = latest.filter(|id| !continues_snapshot(&log, *id)) {
        log.restart_at(id.end, now)?;
    }
    let state_machine = load(config, &dir, log, snapshots)?;
    Ok((state_machine, QuorumState::read(&dir)?))
}

/// Returns false if the log ends before the snapshot does, or has a different epoch at the snapshot's last offset.
fn continues_snapshot(log: &MetadataLog, id: SnapshotId) -> bool {
    let last = id.end.plus(-1);
    log.end() >= id.end && (last < log.start() || log.reader().epoch_at(last).is_none_or(|epoch| epoch == id.epoch))
}

fn load(
    config: &ObserverConfig,
    dir: &Path,
    log: MetadataLog,
    snapshots: Vec<SnapshotId>,
) -> Result<MetadataStateMachine, StartError> {
    let latest = snapshots.last().copied();
    let Replayed { image, image_end, kraft_state, voters_offset, bytes, last_timestamp, history } =
        load::replay_snapshot(dir, latest)?;
    let position = latest.map_or_else(OffsetAndEpoch::default, |id| OffsetAndEpoch { end: id.end, epoch: id.epoch });
    let snapshots = Snapshots::new(dir, &config.log, snapshots, host::clock::monotonic());
    let mark = RaftMark { position, ..RaftMark::default() };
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
        unconfirmed: None,
    };
    Ok(MetadataStateMachine::new(dir, loaded))
}
