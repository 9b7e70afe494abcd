//! What a log may look like during an operation, and after a crash in it.

use std::collections::BTreeMap;
use std::ops::Range;

use replication::head::Origin;

use super::Restarted;
use super::history::Content::{Abort, Idempotent, Overwritten, Transactional};
use super::history::{COMMITTED, DIVERGED_EPOCH, History, LEADER_END};
use super::operations::{Operation, Step};
use super::replica::{HOLE, Kind};
use super::view::{Outline, Records, View};
use crate::log::Log;

/// The error says which rule is broken.
pub(super) type Verdict = Result<(), String>;

pub(super) fn require(holds: bool, otherwise: &str) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

/// A crash, and what the log had promised by then.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Moment {
    pub(super) offsets: Range<i64>,
    pub(super) stored_start: i64,
    pub(super) synced: i64,
    pub(super) high_watermark: i64,
    pub(super) lost_power: bool,
    /// True if the start after it has crashed too.
    pub(super) is_in_recovery: bool,
    pub(super) lost_own_files: bool,
}

impl Moment {
    pub(super) fn of(log: &Log) -> Self {
        Self {
            offsets: log.start_offset().0..log.end_offset().0,
            stored_start: log.stored_start_offset().0,
            synced: log.recovery_point().0,
            high_watermark: log.high_watermark().0,
            ..Self::default()
        }
    }
}

/// The states that one operation may leave.
pub(super) struct Permitted {
    before: Outline,
    /// The start and the end before the operation, and after each of its steps.
    stages: Vec<Range<i64>>,
    starts_over: bool,
    content: ContentRules,
}

impl Permitted {
    pub(super) fn new(kind: Kind, operation: &Operation, before: Outline) -> Self {
        let mut offsets = before.start..before.end;
        let mut stages = vec![offsets.clone()];
        for step in operation.steps {
            match *step {
                Step::StartAt(start) => offsets.start = start,
                Step::EndAt(end) => offsets.end = end,
                Step::Restart(start, end) => offsets = start..end,
            }
            stages.push(offsets.clone());
        }
        let starts_over = operation.steps.iter().any(|step| matches!(step, Step::Restart(..)));
        let content = ContentRules {
            is_damaged: before.has_damage,
            may_skip_hole: operation.skips_hole,
            ..ContentRules::of(kind)
        };
        Self { before, stages, starts_over, content }
    }

    pub(super) fn for_reader(&self, view: &View) -> Verdict {
        let log = &view.outline;
        require(self.stages.contains(&(log.start..log.end)), "readers see a change that is half done")?;
        require(log.high_watermark >= self.before.high_watermark.min(log.end), "the high watermark goes back")?;
        require(
            log.lost_end.is_some() == (log.end < self.before.high_watermark),
            "the log is wrong about being short",
        )?;
        require(!log.has_damage || self.before.has_damage, "readers take the change for damage")?;
        // An append updates the producers before it shows its batches.
        let next = self.stages.iter().skip_while(|stage| **stage != (log.start..log.end)).nth(1);
        let appends_upto = next.filter(|next| next.start == log.start).map_or(0, |next| next.end);
        ContentRules { appends_upto, ..self.content }.check(view)
    }

    pub(super) fn at_end(&self, log: &Outline) -> Verdict {
        require(self.stages.last() == Some(&(log.start..log.end)), "the operation has not done its work")
    }

    pub(super) fn after_crash(&self, moment: &Moment, restarted: &Restarted) -> Verdict {
        let verdict = self.check_restarted(moment, restarted);
        verdict.map_err(|rule| if moment.lost_own_files { format!("without its own files, {rule}") } else { rule })
    }

    fn check_restarted(&self, moment: &Moment, restarted: &Restarted) -> Verdict {
        let log = &restarted.opened.outline;
        // The files may be one step ahead of what readers see.
        let shown = self.stages.iter().position(|stage| *stage == moment.offsets).unwrap_or(0);
        let reached = &self.stages[..self.stages.len().min(shown + 2)];
        let next = &reached[reached.len() - 1];

        require(log.start >= moment.stored_start.min(next.start), "deleted records are back")?;
        require(reached.iter().any(|stage| log.start <= stage.start), "the log has lost its beginning")?;
        let has_lost_intent = moment.lost_own_files && self.starts_over;
        // Recovery lowers the recovery point while it rebuilds indexes. Above that, only the gap file tells a hole from
        // a torn end.
        let has_lost_gaps = moment.lost_own_files && self.before.has_damage;
        let ends_at_hole = has_lost_gaps && moment.is_in_recovery && log.end < HOLE.end && log.lost_end.is_some();
        if !has_lost_intent && !ends_at_hole {
            let kept = if moment.lost_power { moment.synced } else { moment.offsets.end };
            require(log.end >= kept.min(next.end), "the log has lost its end")?;
        }
        if log.lost_end.is_some() {
            let committed = moment.high_watermark.max(self.before.high_watermark);
            require(log.end < committed, "a log with all committed records says that it is short")?;
        }
        if !moment.lost_own_files {
            let is_a_stage = reached.iter().any(|stage| log.start == stage.start && log.end <= stage.end);
            // A trim that is not stored yet may have removed the leader epochs of the records in the tier.
            let has_left_tier = log.start == self.before.local_start && log.start != self.before.start;
            let is_trimmed_in_part = has_left_tier && !self.starts_over;
            require(!log.has_damage || self.before.has_damage || moment.lost_power, "a kill damages the log")?;
            require(is_a_stage || is_trimmed_in_part, "the log is neither the old one nor the new one")?;
            require(log.end >= self.before.high_watermark || log.lost_end.is_some(), "a short log does not say so")?;
            if self.before.origin == Origin::Skipped && (self.starts_over || log.start == self.before.start) {
                require(log.origin == Origin::Skipped, "a copy has forgotten that it has skipped")?;
            }
        }
        let mut content = self.content;
        // Only the gap file tells a hole in a compacted log from the cleaner's work.
        content.may_skip_hole |= has_lost_gaps && content.is_compacted;
        content.may_forget_hole = has_lost_gaps;
        // As in Apache Kafka, which starts over without producers.
        content.may_forget_deleted = has_lost_intent;
        if moment.lost_power {
            content.torn_from = moment.synced;
        }
        content.check_restarted(restarted)
    }
}

/// Compares a log with the [`History`] between its start and its end.
#[derive(Clone, Copy)]
pub(super) struct ContentRules {
    is_compacted: bool,
    is_tiered: bool,
    /// True if the records of [`HOLE`] may be unreadable.
    is_damaged: bool,
    /// The first offset that was not synced at a power cut. A torn batch between committed ones may become a hole.
    torn_from: i64,
    may_skip_hole: bool,
    /// True if the producer state may lack the batches of a hole until that is filled.
    may_forget_hole: bool,
    /// The end of an append that is under way.
    appends_upto: i64,
    /// True if a producer may be unknown whose records are all deleted.
    pub(super) may_forget_deleted: bool,
}

impl ContentRules {
    pub(super) fn of(kind: Kind) -> Self {
        Self {
            is_compacted: kind.config().compact,
            is_tiered: kind == Kind::Tiered,
            is_damaged: kind == Kind::Holed,
            may_skip_hole: false,
            torn_from: i64::MAX,
            may_forget_hole: false,
            appends_upto: 0,
            may_forget_deleted: false,
        }
    }

    pub(super) fn check_restarted(self, Restarted { opened, healed }: &Restarted) -> Verdict {
        self.check(opened)?;
        let Some(healed) = healed else { return Ok(()) };
        require(!healed.outline.has_damage, "the log cannot be repaired")?;
        let offsets = |view: &View| view.outline.start..view.outline.end;
        require(offsets(healed) == offsets(opened), "a repair moves the start or the end")?;
        Self { is_damaged: false, torn_from: i64::MAX, may_forget_hole: false, ..self }
            .check(healed)
            .map_err(|rule| format!("after its repair, {rule}"))
    }

    fn check(self, view: &View) -> Verdict {
        let log = &view.outline;
        require([log.start, log.stable, log.high_watermark, log.end].is_sorted(), "the offsets are out of order")?;
        require(self.is_tiered || log.local_start == log.start, "the log starts below its segments")?;
        let is_diverged = log.epochs.iter().any(|(epoch, _)| *epoch == DIVERGED_EPOCH);
        let history = if is_diverged { History::Diverged } else { History::Leader };
        require(!is_diverged || log.high_watermark <= COMMITTED, "uncommitted records count as committed")?;
        let torn = self.torn_from..log.high_watermark;
        let may_be_missing = |offset| (self.is_damaged && HOLE.contains(&offset)) || torn.contains(&offset);
        let mut missing = log.holes.iter().cloned().flatten();
        require(missing.all(may_be_missing), "the log has a new hole")?;
        for entry in history.entries(log.start..log.end) {
            let offset = entry.offsets.start.max(log.start);
            let epoch = log.epochs.iter().rfind(|(_, from)| *from <= offset).map(|(epoch, _)| *epoch);
            let is_in_hole = log.holes.iter().any(|hole| hole.contains(&offset));
            require(epoch == Some(entry.epoch) || is_in_hole, "a leader epoch is wrong")?;
        }
        let is_appending = (log.end + 1..=self.appends_upto).any(|end| self.check_producers(log, history, end).is_ok());
        if !is_appending {
            self.check_producers(log, history, log.end)?;
        }
        let Some(records) = &view.records else { return Ok(()) };
        self.check_records(log, records, history)?;
        check_transactions(log, records, history)
    }

    fn check_producers(self, log: &Outline, history: History, end: i64) -> Verdict {
        let Some(known) = &log.producers else { return Ok(()) };
        let mut expected = BTreeMap::new();
        for entry in history.entries(0..end).filter(|entry| entry.offsets.end <= end) {
            if let Idempotent(id) | Transactional(id) = entry.content {
                expected.insert(id, entry.offsets.end - 1);
            }
        }
        for (id, last) in known {
            require(last <= expected.get(id).unwrap_or(&-1), "a producer has a batch that the log has not")?;
        }
        let may_lack_hole = self.may_skip_hole || self.may_forget_hole;
        for (id, last) in expected {
            let may_be_unknown =
                (self.may_forget_deleted && last < log.start) || (may_lack_hole && HOLE.contains(&last));
            require(known.get(&id) == Some(&last) || may_be_unknown, "a producer's last batch is forgotten")?;
        }
        Ok(())
    }

    fn check_records(self, log: &Outline, records: &Records, history: History) -> Verdict {
        let last_committed = if history == History::Leader { LEADER_END } else { COMMITTED };
        for entry in history.entries(log.local_start..log.end) {
            let is_obsolete = match entry.content {
                Overwritten => entry.offsets.end < COMMITTED,
                Transactional(id) => {
                    history.marker(id, entry.offsets.end..last_committed).is_some_and(|it| it.content == Abort(id))
                }
                _ => false,
            };
            for offset in entry.offsets.start.max(log.local_start)..entry.offsets.end {
                if let Some(epoch) = records.epochs.get(&offset) {
                    require(*epoch == entry.epoch, "the log mixes two histories")?;
                } else if records.refused.contains(&offset) {
                    let is_lost = HOLE.contains(&offset) || (self.is_compacted && is_obsolete);
                    let is_in_hole = log.holes.iter().any(|hole| hole.contains(&offset));
                    require(is_in_hole || (self.is_damaged && is_lost), "a read fails")?;
                } else {
                    let is_skipped = self.may_skip_hole && HOLE.contains(&offset);
                    require(is_skipped || (self.is_compacted && is_obsolete), "readers pass over a record")?;
                }
            }
        }
        Ok(())
    }
}

fn check_transactions(log: &Outline, records: &Records, history: History) -> Verdict {
    require(records.aborted.is_some() || log.has_damage, "the aborted transactions cannot be read")?;
    let mut first_undecided = log.high_watermark;
    for entry in history.entries(0..log.end) {
        let Transactional(id) = entry.content else { continue };
        let offset = entry.offsets.start;
        let marker = history.marker(id, offset..log.end);
        let is_decided = marker.is_some_and(|marker| marker.offsets.end <= log.high_watermark);
        if !is_decided {
            first_undecided = first_undecided.min(offset);
        }
        if !records.epochs.contains_key(&offset) {
            continue;
        }
        require(marker.is_some() || log.stable <= offset, "an open transaction counts as stable")?;
        let Some(aborted) = &records.aborted else { continue };
        let is_hidden = aborted.iter().any(|(producer, offsets)| *producer == id && offsets.contains(&offset));
        if marker.is_some_and(|marker| marker.content == Abort(id)) {
            require(is_hidden, "an aborted record is shown")?;
        } else {
            require(!is_hidden || log.stable <= offset, "a committed record is hidden")?;
        }
    }
    require(log.stable >= first_undecided || log.has_damage, "the last stable offset is stuck")
}
