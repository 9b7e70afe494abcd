//! Takes over a metadata log written by Apache Kafka. The tail of such a log may be uncommitted.
//!
//! Apache Kafka may leave a different log on each voter. All begin with the committed records, but each may end with
//! records that no majority ever had, in epochs unknown to the others. No voter can tell from its own log where the
//! committed part ends. We call such a log *unconfirmed*. The journal (openraft's log) continues it as follows:
//!
//! - One *synthetic* journal entry, which no leader has written, stands for Kafka's whole log. Its id is derived from
//!   the log's last epoch and end offset, so the more up-to-date log has the higher id. A normal openraft election then
//!   picks a leader with all committed records.
//! - Until the log is confirmed, only the latest snapshot is published, since snapshots hold only committed records.
//!   The log is confirmed when the leader commits an entry of its own term after the synthetic entry. That commit also
//!   commits all earlier entries (Raft, 5.4.2).
//! - A voter whose log differs from the leader's receives the leader's log as a whole. The leader sends it when the
//!   voter responds with `DivergingLog`, or when openraft finds no common entry. The voter then restarts openraft, with
//!   a journal that begins after the leader's synthetic entry. In standard Raft a follower would truncate its log at
//!   this point. Here the old log stays untouched until the leader's log is confirmed, because the leader may fail
//!   before that. The received log is stored in a separate file that Apache Kafka ignores. In elections, the voter
//!   compares candidates' logs with the received log instead of its old one, even after a restart.
//!
//! A node that has run as a broker also has an unconfirmed log when it becomes a controller, because its journal lacks
//! the records that it has fetched. The other voters may have real entries of the same term as its synthetic entry.
//! `voter/raft/ranking.rs` compares the two kinds of entry in an election.
//!
//! If Apache Kafka takes over the directory before the received log has replaced the old one, Kafka finds its own log
//! unchanged. If Kafka then appends to its log, Ottla later discards the received log.

use std::io;
use std::path::{Path, PathBuf};

use model::{Offset, Timestamp};

use super::metadata_state_machine::{MetadataSnapshot, StateMachineError};
use crate::files::journal::Journal;
use crate::files::log::MetadataLog;
use crate::files::mark::{RaftMark, RaftMarks, ReplacedLog, ReplacementStage};
use crate::files::position::OffsetAndEpoch;
use crate::files::snapshot::{SUFFIX, SnapshotError, SnapshotId};

/// File name prefix of a log that was received from the leader and will replace the local log.
const REPLACEMENT_PREFIX: &str = "raft-base-";
/// File name prefix of an unconfirmed local log that is sent to other voters.
const OFFER_PREFIX: &str = "raft-offer-";

fn path_of(dir: &Path, prefix: &str, id: SnapshotId) -> PathBuf {
    dir.join(format!("{prefix}{}", id.file_name().trim_end_matches(SUFFIX)))
}

/// Returns the path of a log that was received from the leader and will replace the local log.
pub(crate) fn replacement_path(dir: &Path, id: SnapshotId) -> PathBuf {
    path_of(dir, REPLACEMENT_PREFIX, id)
}

/// Returns the path of an unconfirmed local log that is sent to other voters.
pub(crate) fn offer_path(dir: &Path, id: SnapshotId) -> PathBuf {
    path_of(dir, OFFER_PREFIX, id)
}

/// Records that a leader's log will replace the local one, which ends at `log_end`. From now on, the leader's log
/// counts as this voter's own in elections.
pub(crate) fn begin_replacement(dir: &Path, base: RaftMark, log_end: OffsetAndEpoch) -> io::Result<()> {
    let before = RaftMarks::read(dir)?.and_then(|marks| marks.replaces);
    let position = before.map_or(log_end, |replaced| replaced.position);
    let marks =
        RaftMarks { base, incoming: None, replaces: Some(ReplacedLog { position, stage: ReplacementStage::Started }) };
    marks.write(dir)
}

/// Replaces the local log with the leader's log, which must already be confirmed. Every step is idempotent.
pub(crate) fn replace_log(dir: &Path, log: &MetadataLog, now: Timestamp) -> Result<(), StateMachineError> {
    let Some(mut marks) = RaftMarks::read(dir)? else { return Ok(()) };
    let Some(replaced) = marks.replaces else { return Ok(()) };
    let id = marks.base.position.id();
    if replaced.stage != ReplacementStage::Confirmed {
        marks.replaces = Some(ReplacedLog { stage: ReplacementStage::Confirmed, ..replaced });
        marks.write(dir)?;
    }
    let replacement = replacement_path(dir, id);
    if host::fs::exists(&replacement) {
        host::fs::rename(&replacement, dir.join(id.file_name()))?;
        host::fs::sync_dir(dir)?;
    }
    if (log.start(), log.end()) != (id.end, id.end) {
        log.restart_at(id.end, now)?;
    }
    marks.replaces = None;
    marks.write(dir)?;
    Ok(())
}

/// After a restart, resumes replacing the local metadata log with the leader's log. Removes files that are no longer
/// needed, and returns the content of the `raft-mark` file, if it exists.
pub(crate) fn resume_replacement(
    dir: &Path,
    log: &MetadataLog,
    now: Timestamp,
) -> Result<Option<RaftMarks>, StateMachineError> {
    let mut marks = RaftMarks::read(dir)?;
    if let Some(marks) = &mut marks
        && let Some(replaced) = marks.replaces
    {
        if replaced.stage == ReplacementStage::Started {
            Journal::remove(dir)?;
            marks.replaces = Some(ReplacedLog { stage: ReplacementStage::Pending, ..replaced });
            marks.write(dir)?;
        }
        // A newer epoch in the local log means that Apache Kafka has appended to it in the meantime. Keep such a log.
        let is_unchanged = log.last_epoch() <= replaced.position.epoch.max(marks.base.position.epoch);
        if is_unchanged && (replaced.stage == ReplacementStage::Confirmed || marks.base.is_confirmed()) {
            replace_log(dir, log, now)?;
            marks.replaces = None;
        }
    }
    let to_keep = marks.as_ref().filter(|marks| marks.replaces.is_some()).map(|marks| marks.base.position.id());
    let to_keep = to_keep.map(|id| replacement_path(dir, id));
    for file in host::fs::list_dir(dir)? {
        let is_replacement_or_offer = file.name.starts_with(REPLACEMENT_PREFIX) || file.name.starts_with(OFFER_PREFIX);
        if is_replacement_or_offer && to_keep.as_ref() != Some(&file.path) {
            host::fs::remove_file(&file.path)?;
        }
    }
    Ok(marks)
}

/// Returns true if the local log is still waiting to be replaced. Returns false if `log_end` has moved since the
/// replacement began: Apache Kafka has then written to the log, so it must be kept.
pub(crate) fn is_pending(marks: &RaftMarks, log_end: OffsetAndEpoch) -> bool {
    marks.replaces.is_some_and(|replaced| replaced.position == log_end)
}

/// Reads the log that was received from the leader. Returns `None` if that log has no records.
pub(crate) fn read_replacement(dir: &Path, base: &RaftMark) -> Result<Option<MetadataSnapshot>, SnapshotError> {
    if base.position.end == Offset(0) {
        return Ok(None);
    }
    MetadataSnapshot::read(&replacement_path(dir, base.position.id()), base.clone()).map(Some)
}
