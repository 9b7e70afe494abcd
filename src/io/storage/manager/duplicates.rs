//! Keeps the log that [`cases::choose_copy`] has chosen among a partition's logs, and gives the others the suffix
//! `-stray`. If none is chosen, the replica is offline until another broker leads the partition, or the operator acts.

use std::cmp::Reverse;
use std::path::PathBuf;

use host::troubles::{Held, Trouble};
use model::{DirectoryId, LeaderEpoch, LogSummary, Offset, TopicPartition};
use sorting::Order as _;

use super::changes::Change;
use super::start::cases::{self, FoundLog};
use super::{CreateError, Hosted, LogManager, LogSpec, Unopened, names};
use crate::log::Log;
use crate::meta_properties::MetaProperties;

/// A file in a log that was renamed to `-stray` because another log of the same partition was kept. The file exists
/// only if the stray log has committed records that the kept log lacked. It contains the offset and the leader epoch of
/// the last such record.
const LAST_COMMITTED_FILE: &str = "ottla-last-committed";

/// A stray log with committed records that the current log lacks.
#[derive(Debug)]
pub(super) struct NeededStray {
    at: TopicPartition,
    /// The path of its [`LAST_COMMITTED_FILE`].
    file: PathBuf,
    last: Offset,
    epoch: LeaderEpoch,
    _warning: Held,
}

impl LogManager {
    /// Chooses which of a partition's logs to keep at startup, and renames the others to `-stray`. Returns `None` if no
    /// choice is safe yet, so that the replica has to stay offline.
    pub(super) fn choose_copy(
        &self,
        at: &TopicPartition,
        mut copies: Vec<Hosted>,
        assigned: Option<DirectoryId>,
    ) -> Option<Hosted> {
        let is_dir_missing = assigned.is_some_and(|id| self.is_missing(id) && !self.has_id_moved_away(at, id));
        if copies.len() == 1 && !is_dir_missing {
            return copies.pop();
        }
        copies.order_by_key(|copy| {
            let is_assigned = Some(copy.dir.id()) == assigned;
            Reverse((is_assigned, summary(&copy.log).last_epoch(), copy.log.end_offset()))
        });
        let found = Vec::from_iter(copies.iter().map(|copy| self.examine(at, copy)));
        let is_led_elsewhere = self.replica_plan.lock().led_elsewhere.contains(at);
        if let Some(chosen) = cases::choose_copy(&found, is_dir_missing, is_led_elsewhere) {
            return Some(self.keep(at, copies, chosen));
        }
        // If the directory is missing, report nothing here: that directory has its own report.
        let _trouble = (!is_dir_missing).then(|| report_difference(at, &copies));
        let (path, dir) = copies.first().map(|copy| (copy.log.dir(), copy.dir.clone()))?;
        self.unopened.lock().insert(at.clone(), Unopened { path, dir, awaited: None, undecided: copies, _trouble });
        None
    }

    /// Chooses which of a partition's logs to keep, if no choice was safe at startup. A choice is safe once another
    /// broker leads the partition. The log that is kept is normally the one in the assigned directory. Does nothing for
    /// a partition that needs no such choice.
    pub(super) fn decide_among_copies(&self, change: &Change<'_>, spec: &LogSpec) -> Result<(), CreateError> {
        let at = &spec.at;
        let copies = self.unopened.lock().get(at).map(|it| it.undecided.clone()).unwrap_or_default();
        let Some(preferred) = copies.first() else { return Ok(()) };
        if !preferred.dir.is_online() {
            return Err(CreateError::Offline(at.clone()));
        }
        if !spec.is_led_elsewhere {
            return Err(CreateError::AwaitsLeader(at.clone()));
        }
        change.of(at, || {
            self.discard_future_log_locked(at);
            let kept = self.keep(at, copies, 0);
            self.logs.write().insert(at.clone(), kept.clone());
            self.unopened.lock().remove(at);
            kept.dir.disk().note_change();
        });
        Ok(())
    }

    /// Ends the warnings about stray logs that were deleted, or whose records the current log has fetched.
    pub fn review_strays(&self) {
        let strays = std::mem::take(&mut *self.needed_strays.lock());
        for stray in strays {
            let has_record = |log: &Log| log.end_offset() > stray.last && log.epoch_at(stray.last) == Some(stray.epoch);
            let is_caught_up =
                self.get(&stray.at).is_some_and(|log| has_record(&log) || log.start_offset() > stray.last);
            if is_caught_up {
                // If this fails, the next start tries again.
                let _ = host::fs::remove_file(&stray.file);
            } else if host::fs::exists(&stray.file) {
                self.needed_strays.lock().push(stray);
            }
        }
    }

    /// Returns true if [`LogManager::review_strays`] has work.
    pub fn has_needed_strays(&self) -> bool {
        !self.needed_strays.lock().is_empty()
    }

    /// Warns of a stray log if it had committed records that the kept log lacked.
    pub(super) fn report_if_needed(&self, stray: PathBuf) -> Option<()> {
        let file = stray.join(LAST_COMMITTED_FILE);
        let text = host::fs::read_to_string(&file).ok()?;
        let (last, epoch) = text.trim().split_once(' ')?;
        let (last, epoch) = (Offset(last.parse().ok()?), LeaderEpoch(epoch.parse().ok()?));
        let at = names::given_up(stray.file_name()?.to_str()?)?;
        let cause = format_args!("the log of {at} lacks records that this copy has, up to offset {last}");
        let _warning = Trouble::StrayRecords.hold(stray.display(), cause);
        self.needed_strays.lock().push(NeededStray { at, file, last, epoch, _warning });
        Some(())
    }

    pub(super) fn all_undecided(&self) -> Vec<(TopicPartition, Hosted)> {
        let mut all = Vec::new();
        for (at, unopened) in self.unopened.lock().iter() {
            all.extend(unopened.undecided.iter().map(|copy| (at.clone(), copy.clone())));
        }
        all
    }

    /// Returns true if the directory id `id` now belongs to `metadata.log.dir`, and that directory has no log of the
    /// partition.
    ///
    /// This happens when a controller's metadata log is moved out of a log directory. The directory id moves with the
    /// metadata log, and the partitions stay behind under a new id. So no disk is missing.
    fn has_id_moved_away(&self, at: &TopicPartition, id: DirectoryId) -> bool {
        let dir = &self.config.metadata_dir;
        let Ok(Some(meta)) = MetaProperties::read(dir) else { return false };
        meta.directory_id == Some(id) && !host::fs::exists(dir.join(at.to_string()))
    }

    fn examine(&self, at: &TopicPartition, Hosted { log, dir }: &Hosted) -> FoundLog {
        let is_listed = self.directory(dir).is_some_and(|it| it.checkpoints.has_high_watermark(at));
        let (is_damaged, is_left_over) = (log.repair().has_damage(), log.config().is_replicated && is_listed);
        FoundLog { summary: summary(log), is_damaged, is_left_over }
    }

    fn keep(&self, at: &TopicPartition, mut copies: Vec<Hosted>, chosen: usize) -> Hosted {
        let kept = copies.remove(chosen);
        for other in copies.iter().filter(|other| other.dir.is_online()) {
            let to = other.dir.path().join(names::stray(at));
            other.log.detach_checkpoints();
            if let Err(error) = note_last_committed(&other.log, &kept.log) {
                tracing::error!(partition = %at, %error, "the stray log has committed records that the kept one lacks");
            }
            if other.dir.watch(other.log.rename_dir(to.clone())).is_ok() {
                tracing::warn!(partition = %at, to = %to.display(), "marked the partition's duplicate log as stray");
                self.mark_changed(&other.dir);
                self.mark_checkpoints_stale(&other.dir);
                self.report_if_needed(to);
            }
        }
        kept
    }
}

fn summary(log: &Log) -> LogSummary {
    let end = log.end_offset();
    let epochs = log.leader_epochs().entries().filter(|(_, start)| *start < end).collect();
    // The checkpointed high watermark may be out of date. A partition with a single replica commits each record at
    // once, so use its log end offset instead.
    let high_watermark = if log.config().is_replicated { log.high_watermark() } else { end };
    LogSummary { start: log.start_offset(), high_watermark, end, epochs, ..LogSummary::default() }
}

/// Writes the [`LAST_COMMITTED_FILE`] of `stray`, if `kept` lacks any of its committed records.
fn note_last_committed(stray: &Log, kept: &Log) -> std::io::Result<()> {
    let theirs = summary(stray);
    let has_committed = theirs.high_watermark > theirs.start;
    if !has_committed || summary(kept).keeps_of(&theirs) >= theirs.high_watermark {
        return Ok(());
    }
    let last = theirs.high_watermark.plus(-1);
    let epoch = stray.epoch_at(last).unwrap_or(LeaderEpoch(-1));
    host::fs::write_atomically(stray.dir().join(LAST_COMMITTED_FILE), format!("{last} {epoch}\n").as_bytes())
}

fn report_difference(at: &TopicPartition, copies: &[Hosted]) -> Held {
    let describe = |copy: &Hosted| format!("{} ends at offset {}", copy.log.dir().display(), copy.log.end_offset());
    let cause = Vec::from_iter(copies.iter().map(describe)).join(", and ");
    tracing::error!(partition = %at, "two logs of the partition differ, so it is offline on this broker: {cause}");
    Trouble::TwoLogs.hold(at, cause)
}
