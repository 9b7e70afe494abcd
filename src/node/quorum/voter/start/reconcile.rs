//! Makes the journal (openraft's log) and the metadata log fit together when a voter starts.
//!
//! The *mark* identifies the last journal entry whose records are in the metadata log. The image is loaded from the
//! latest snapshot and the log, and openraft then applies the entries that follow the mark. So the snapshot must not
//! end after the mark, and the log must end exactly there. Otherwise records would be applied twice. The journal and
//! the log may disagree because of a crash, or because the node has meanwhile run as a broker or as Apache Kafka:
//!
//! | state of the metadata log | remedy |
//! |---|---|
//! | The log ends where a journal entry ends. | None is needed. |
//! | The log ends within a journal entry. | Append the rest of that entry to the log. |
//! | The log is longer than the journal, but no snapshot is. | Truncate the log. The leader sends the records again. |
//! | The log is longer than the journal, and either a snapshot is too, or this is the only voter. | Restart the journal. |
//! | The log has a later epoch than the journal, or different records. | Restart the journal. |
//!
//! To *restart* the journal is to replace its entries with one synthetic entry, which stands for the whole metadata
//! log. The log's tail then counts as possibly uncommitted; see [`crate::state::foreign_log`]. The restart loses no
//! committed entry: a log that is ahead of the journal has all of the journal's committed records.

use std::path::Path;

use model::batch::{Batch, Batches};
use model::{LeaderEpoch, Offset, Timestamp};

use super::is_only_voter;
use crate::error::StartError;
use crate::files::batches::Damaged;
use crate::files::entry::{self, Proposal, term};
use crate::files::journal::Journal;
use crate::files::log::{LogError, MetadataLog};
use crate::files::mark::{RaftMark, RaftMarks};
use crate::files::position::{ApplyResult, OffsetAndEpoch, synthetic_log_id};
use crate::files::snapshot::SnapshotId;
use crate::settings::QuorumConfig;
use crate::state::metadata_state_machine;
use crate::voter::raft;

/// Makes the Raft journal and the metadata log agree. Returns the journal, and the id and log position of its last
/// entry whose records are in the metadata log. `latest` is the latest snapshot.
pub(super) fn reconcile(
    config: &QuorumConfig,
    dir: &Path,
    (log, latest): (&MetadataLog, Option<SnapshotId>),
    marks: Option<RaftMarks>,
    now: Timestamp,
) -> Result<(Journal, RaftMark), StartError> {
    let log_end = metadata_state_machine::log_end(log, latest);
    if marks.is_none() && !Journal::exists(dir)? {
        let base = write_synthetic_mark(dir, log, log_end)?;
        return Ok((Journal::open(dir, (base.id, base.position))?, base));
    }
    let marks = marks.unwrap_or_default();
    if marks.replaces.is_some() {
        return restart(dir, log, Journal::open(dir, (None, OffsetAndEpoch::default()))?, log_end);
    }
    let base = marks.incoming.filter(|incoming| incoming.position.id() <= log_end.id()).unwrap_or(marks.base);
    let journal = Journal::open(dir, (base.id, base.position))?;
    let journal_end = journal.end();
    let raft_epoch = journal.last().map_or(LeaderEpoch(0), |id| raft::epoch_of(term(&id))).max(journal_end.epoch);
    if log_end.epoch > raft_epoch || has_other_records(log, latest, &journal)? {
        return restart(dir, log, journal, log_end);
    }
    if log_end.end > journal_end.end {
        let is_snapshot_ahead = latest.is_some_and(|id| id.end > journal_end.end);
        if is_snapshot_ahead || is_only_voter(config, dir, log, latest)? {
            return restart(dir, log, journal, log_end);
        }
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
        let (Some(records), ApplyResult::Appended(_)) = (entry::records(&stored.entry), stored.result) else {
            continue;
        };
        if records.base >= log.end() {
            break;
        }
        if records.end > log.end() {
            append_rest(log, records)?;
        }
        (mark.id, mark.position) = (Some(stored.entry.log_id), stored.after);
    }
    Ok((journal, mark))
}

/// Deletes the journal's entries, and restarts it at the end of the log.
fn restart(
    dir: &Path,
    log: &MetadataLog,
    journal: Journal,
    log_end: OffsetAndEpoch,
) -> Result<(Journal, RaftMark), StartError> {
    tracing::info!(
        end = log_end.end.0,
        epoch = log_end.epoch.0,
        "restarting the Raft journal: the metadata log was written by another program, or by a broker"
    );
    let base = write_synthetic_mark(dir, log, log_end)?;
    journal.restart((base.id, base.position))?;
    Ok((journal, base))
}

fn write_synthetic_mark(dir: &Path, log: &MetadataLog, log_end: OffsetAndEpoch) -> Result<RaftMark, StartError> {
    let base = RaftMark { id: synthetic_log_id(log_end), position: log_end, ..RaftMark::default() };
    if base.id.is_some() {
        // Flush the log before its end offset is stored in the `raft-mark` file, which must not get ahead of what is on
        // the disk. The log may be unflushed if this node ran as a broker and was killed.
        log.flush()?;
        RaftMarks { base: base.clone(), incoming: None, replaces: None }.write(dir)?;
    }
    Ok(base)
}

/// Returns true if the log and the journal have different epochs at the last offset that both have. This happens if a
/// new leader replaced uncommitted entries of the journal, and this node then fetched that leader's records while it
/// ran as a broker.
fn has_other_records(log: &MetadataLog, latest: Option<SnapshotId>, journal: &Journal) -> Result<bool, StartError> {
    let common_end = log.end().min(journal.end().end);
    let base = journal.base().1;
    if common_end == Offset(0) || common_end < base.end {
        return Ok(false);
    }
    let mut ends = std::iter::once(base).chain(journal.entries().into_iter().map(|stored| stored.after));
    let in_journal = ends.find(|position| position.end >= common_end).map(|position| position.epoch);
    let in_log = if common_end > log.start() {
        Some(epoch_at(log, common_end.plus(-1))?)
    } else {
        latest.filter(|id| id.end == common_end).map(|id| id.epoch)
    };
    Ok(in_log.is_some() && in_log != in_journal)
}

/// Reads the epoch of the batch that has `offset`.
fn epoch_at(log: &MetadataLog, offset: Offset) -> Result<LeaderEpoch, StartError> {
    let read = log.reader().read(offset, 1, log.end(), true).and_then(|slice| Ok(slice.read_all()?));
    let bytes = read.map_err(LogError::from)?;
    let batch = Batch::first(&bytes).map_err(|error| Damaged::Batch(offset, error))?;
    Ok(batch.leader_epoch())
}

/// Completes an entry that is only partly in the metadata log, by appending its remaining batches. The entry is
/// committed, because the log has its first batch. Truncating the log instead would be wrong: while running as a
/// broker, this node may have taken a snapshot that includes the first batch.
fn append_rest(log: &MetadataLog, records: &Proposal) -> Result<(), LogError> {
    for batch in Batches::new(&records.bytes).flatten() {
        if batch.base_offset() >= log.end() {
            log.append(records.bytes.slice_ref(batch.bytes()))?;
        }
    }
    log.publish_end();
    Ok(())
}
