//! A log in memory, with the real [`Head`] and [`EpochCache`]. Its methods do what those of `storage::log::Log` do.

use model::{LeaderEpoch, LogSummary, Offset};
use replication::epochs::EpochCache;
use replication::follower::LogView;
use replication::head::{Head, Origin};

#[derive(Clone, Default)]
pub(super) struct Log {
    pub(super) head: Head,
    pub(super) epochs: EpochCache,
    /// The leader epoch of each record from the start on. With the offset, it tells a record from all others.
    pub(super) records: Vec<LeaderEpoch>,
    pub(super) high_watermark: Offset,
    /// See [`LogSummary::intact_min_isr`].
    pub(super) intact_min_isr: Option<usize>,
    pub(super) was_found_empty: bool,
}

impl Log {
    pub(super) fn record(&self, offset: Offset) -> Option<LeaderEpoch> {
        let index = usize::try_from(offset.0 - self.head.start.0).ok()?;
        self.records.get(index).copied()
    }

    pub(super) fn lost_end(&self) -> Option<Offset> {
        self.head.lost_end(self.end())
    }

    pub(super) fn append(&mut self, epoch: LeaderEpoch) {
        self.epochs.assign(epoch, self.end());
        self.records.push(epoch);
    }

    pub(super) fn commit(&mut self, offset: Offset) {
        self.high_watermark = offset.clamp(self.high_watermark, self.end());
    }

    pub(super) fn advance(&mut self, start: Offset) {
        if start <= self.head.start || start > self.high_watermark {
            return;
        }
        self.records.drain(..(start.0 - self.head.start.0) as usize);
        self.epochs.truncate_from_start(start);
        self.head.advance(start);
    }

    pub(super) fn truncate(&mut self, offset: Offset) {
        if offset < self.head.start {
            return self.reset(offset, self.head.origin);
        }
        if offset < self.end() {
            self.head.cut(offset, self.high_watermark..self.end());
        }
        self.lose_from(offset);
    }

    pub(super) fn reset(&mut self, start: Offset, origin: Origin) {
        self.head.cut(start, self.high_watermark..self.end());
        self.head.restart(start, origin);
        self.records.clear();
        self.epochs.clear();
        self.high_watermark = start;
    }

    /// Removes the records from `offset` on, and does not tell the head.
    pub(super) fn lose_from(&mut self, offset: Offset) {
        self.records.truncate((offset.0 - self.head.start.0).max(0) as usize);
        self.epochs.truncate_from_end(self.end());
        self.high_watermark = self.high_watermark.min(self.end());
    }

    /// Opens `files` with the checkpoints that a clean stop has written for this log (`storage::log::open::start`).
    pub(super) fn replace_files(&mut self, mut files: Self) {
        if files.end() < self.end() {
            files.head.had = Some(self.end());
        }
        files.high_watermark = self.high_watermark.clamp(files.start(), files.end());
        *self = files;
    }

    /// Returns what a broker reports of this log (`replicas::healing::reports`).
    pub(super) fn summary(&self) -> LogSummary {
        let end = self.end();
        LogSummary {
            start: self.head.start,
            high_watermark: self.high_watermark,
            end,
            epochs: self.epochs.entries().filter(|(_, start)| *start < end).collect(),
            origin: Some(self.head.origin),
            lost_end: self.lost_end(),
            intact_min_isr: self.intact_min_isr,
            was_found_empty: self.was_found_empty,
        }
    }
}

impl LogView for Log {
    fn start(&self) -> Offset {
        self.head.start
    }

    fn end(&self) -> Offset {
        Offset(self.head.start.0 + self.records.len() as i64)
    }

    fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest_epoch()
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.epochs.end_offset_for(epoch, self.end())
    }
}
