//! The invariant of a mirror: up to its stop, a copy has the source's committed batches, and no others.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;

use super::commits::{Commits, Committed};
use super::records::{Deletion, Found, Reader, Wrong};
use super::segments::{Content, Stored};
use crate::journal::Journal;
use crate::plan::TOPIC;
use crate::rare::Rare;

/// What the destination's checkers know of the source, and of the operator's orders.
pub struct Source {
    commits: Arc<Mutex<Commits>>,
    is_stop_ordered: AtomicBool,
    pub skips_deleted: bool,
}

/// Ties a partition to the one that it is a copy of.
pub struct Origin {
    source: Arc<Source>,
    partition: i32,
    /// The offset of the destination's first own batch.
    pub copied_end: Option<i64>,
    copied_producers: BTreeSet<i64>,
    /// The producer and sequence of each own batch.
    own: BTreeSet<(i64, (i16, i32))>,
}

impl Source {
    pub fn new(commits: Arc<Mutex<Commits>>, skips_deleted: bool) -> Self {
        Self { commits, is_stop_ordered: AtomicBool::new(false), skips_deleted }
    }

    pub fn order_stop(&self) {
        self.is_stop_ordered.store(true, Relaxed);
    }

    pub fn is_stop_ordered(&self) -> bool {
        self.is_stop_ordered.load(Relaxed)
    }
}

impl Origin {
    pub fn new(source: Arc<Source>, partition: i32) -> Self {
        Self { source, partition, copied_end: None, copied_producers: BTreeSet::new(), own: BTreeSet::new() }
    }

    /// Checks a batch that the copy has committed after `last`. Returns the tombstones and markers between them.
    fn check_next(
        &mut self,
        original: &Committed,
        last: Option<Stored>,
        batch: Stored,
        journal: &Journal,
    ) -> Result<Vec<Deletion>, Wrong> {
        let may_skip = last.is_none() || self.copied_end.is_none();
        let end = last.map_or(0, |it| it.last + 1).max(if may_skip { original.start.min(batch.first) } else { 0 });
        if self.copied_end.is_none() {
            if original.has(batch) {
                self.copied_producers.insert(batch.producer);
                return original.records.check(Reader::Replica, end..batch.first, &[]);
            }
            // A log that never had a record gets no stop record.
            let is_part_of_stop = matches!(batch.content, Content::Control | Content::Marker { commits: false, .. });
            let begins_epoch = last.is_none_or(|it| it.epoch < batch.epoch);
            if !(self.source.is_stop_ordered() && begins_epoch && (is_part_of_stop || batch.first == 0)) {
                return Err(differs(original, batch));
            }
            self.copied_end = Some(batch.first);
        }
        if batch.first != end {
            return Err(("a log has a hole below its high watermark", format!("from {end} on")));
        }
        match batch.content {
            Content::Marker { .. } => journal.count(Rare::AbortedByStop),
            _ if batch.producer < 0 => {}
            _ if !self.own.insert((batch.producer, batch.sequence)) => {
                return Err(("a batch is stored twice", "after the mirror's stop".to_owned()));
            }
            _ if self.copied_producers.remove(&batch.producer) => journal.count(Rare::ProducerIdCollides),
            _ => {}
        }
        Ok(Vec::new())
    }
}

fn differs(original: &Committed, batch: Stored) -> Wrong {
    ("a copy differs from its source", format!("the source has {:?}", original.batch_at(batch.first)))
}

impl Committed {
    /// As [`Committed::add`], for a copy.
    pub fn add_to_copy(&mut self, node: i32, batch: Stored, records: &[Found], journal: &Journal) -> Result<(), Wrong> {
        let (last, is_new) = (self.last_batch(), batch.last >= self.end());
        let is_skipped = self.has_skipped(batch);
        let is_own_first = is_new && batch.first == 0 && self.leader().is_some_and(|(epoch, _)| epoch == batch.epoch);
        let origin = self.origin.as_mut().expect("the partition is a copy");
        // Its header may equal that of the source's first batch, but a copied one never has its leader's epoch.
        if is_own_first && origin.source.is_stop_ordered() {
            origin.copied_end = Some(0);
        }
        let source = origin.source.clone();
        let commits = source.commits.lock();
        let original = commits.named(TOPIC, origin.partition).expect("the source has replicas");
        let mut missed = if is_new { origin.check_next(original, last, batch, journal)? } else { Vec::new() };
        if origin.copied_end.is_none_or(|end| batch.first < end) {
            if !original.has(batch) {
                return Err(differs(original, batch));
            }
            if is_skipped {
                original.records.check(Reader::Replica, batch.first..batch.last + 1, records)?;
            }
            if !is_new {
                return Ok(());
            }
            missed.extend(original.records.check(Reader::Replica, batch.first..batch.last + 1, records)?);
        } else if is_new {
            if batch.first < self.start && origin.copied_end == Some(batch.first) {
                return Err(("a copy ends below a replica's start", format!("one starts at {}", self.start)));
            }
            if batch.content == Content::Control {
                self.records.forget_open_below(self.start);
            }
        }
        for deletion in &missed {
            self.records.withdraw(deletion, self.start);
        }
        self.add(node, batch, records, journal);
        Ok(())
    }

    /// Returns true if a copy has started over behind `batch` without committing it. A former leader still may, with a
    /// late fetch. Only the source has records to compare it with.
    pub fn has_skipped(&self, batch: Stored) -> bool {
        let is_copied = self.origin.as_ref().is_some_and(|it| it.copied_end.is_none_or(|end| batch.first < end));
        is_copied && batch.last < self.start.min(self.end()) && self.batch_at(batch.first).is_none()
    }

    /// Lets a copy lack what its source has trimmed.
    pub fn follow_origin(&mut self) {
        let Some(origin) = &self.origin else { return };
        let (commits, end) = (origin.source.commits.lock(), origin.copied_end.unwrap_or(i64::MAX));
        let Some(original) = commits.named(TOPIC, origin.partition) else { return };
        self.trim_asked = original.start.min(end);
    }
}
