//! Small models of a source's log and of its copy. Each batch has one record.

use std::ops::Range;

use bytes::Bytes;
use model::batch::{Batch, BatchBuilder, BatchSettings, Batches, ControlRecordType};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};

use crate::TailSearch;
use crate::fetcher::{Fetched, Found, Position};

pub fn view(batch: &Bytes) -> Batch<'_> {
    Batch::first(batch).unwrap()
}

#[derive(Clone, Debug)]
pub struct Source {
    pub batches: Vec<Bytes>,
    pub start: Offset,
    /// The known leader epochs, each with its first offset. The last one is the current one.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// A unique number for each write, by offset. Compaction and retention remove none.
    pub history: Vec<u64>,
}

impl Default for Source {
    fn default() -> Self {
        Self { batches: Vec::new(), start: Offset(0), epochs: vec![(LeaderEpoch(0), Offset(0))], history: Vec::new() }
    }
}

impl Source {
    pub fn end(&self) -> Offset {
        Offset(self.history.len() as i64)
    }

    pub fn epoch(&self) -> LeaderEpoch {
        self.epochs.last().unwrap().0
    }

    /// Appends a record with this number as its value, or a commit marker. All markers look alike.
    pub fn write(&mut self, number: u64, is_control: bool) {
        let settings =
            BatchSettings { base_offset: self.end(), leader_epoch: self.epoch(), is_control, ..Default::default() };
        let mut batch = BatchBuilder::new(settings);
        if is_control {
            batch.append(Some(&ControlRecordType::Commit.key()[..]), Some(&[0_u8; 6][..]), &[], Timestamp(1));
        } else {
            batch.append(None, Some(&number.to_be_bytes()[..]), &[], Timestamp(1));
        }
        self.batches.push(batch.build().unwrap());
        self.history.push(number);
    }

    pub fn elect(&mut self) {
        self.epochs.push((LeaderEpoch(self.epoch().0 + 1), self.end()));
    }

    pub fn expire(&mut self, start: Offset) {
        self.start = self.start.max(start);
        self.batches.retain(|batch| view(batch).base_offset() >= start);
    }

    /// Removes the batch at an offset, unless it is the last one.
    pub fn compact(&mut self, offset: Offset) {
        if offset.plus(1) < self.end() {
            self.batches.retain(|batch| view(batch).base_offset() != offset);
        }
    }

    /// Forgets the epochs without a batch, as a replica that was filled from the compacted log.
    pub fn forget_epochs(&mut self) {
        let current = self.epoch();
        let has_batch = |epoch| self.batches.iter().any(|batch| view(batch).leader_epoch() == epoch);
        self.epochs.retain(|(epoch, _)| *epoch == current || has_batch(*epoch));
    }

    pub fn batch_at(&self, offset: Offset) -> Option<&Bytes> {
        self.batches.iter().find(|batch| view(batch).base_offset() == offset)
    }

    /// Answers as Kafka does, with at most `max_batches`.
    pub fn fetch(&self, epoch: LeaderEpoch, position: Position, max_batches: usize) -> Fetched {
        let Position { from, last_epoch, .. } = position;
        let refusal = |error: ErrorCode| Fetched {
            error: error.code(),
            start: Offset::NONE,
            high_watermark: Offset::NONE,
            ..Fetched::default()
        };
        if epoch != self.epoch() {
            return refusal(ErrorCode::FencedLeaderEpoch);
        }
        if from < self.start || last_epoch > Some(epoch) {
            return refusal(ErrorCode::OffsetOutOfRange);
        }
        let fetched = Fetched { start: self.start, high_watermark: self.end(), ..Fetched::default() };
        if let Some(last_epoch) = last_epoch {
            let next = self.epochs.partition_point(|(known, _)| *known <= last_epoch);
            let known = next.checked_sub(1).map_or(last_epoch, |at| self.epochs[at].0);
            let end = self.epochs.get(next).map_or(self.end(), |(_, first)| *first);
            if known < last_epoch || end < from {
                return Fetched { diverging: Some((known, end)), ..fetched };
            }
        }
        if from > self.end() {
            return refusal(ErrorCode::OffsetOutOfRange);
        }
        let batches = self.batches.iter().filter(|batch| view(batch).base_offset() >= from).take(max_batches);
        Fetched { records: batches.flatten().copied().collect(), ..fetched }
    }
}

#[derive(Debug, Default)]
pub struct CopyLog {
    pub batches: Vec<Bytes>,
    pub offsets: Range<Offset>,
    /// The batches below this offset are only in the tier.
    pub local_start: Offset,
    /// The number of offsets that the followers lack.
    pub uncommitted: i64,
    /// The leader epoch of each batch that was appended since the last skip.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The [`Source::history`] of the copied offsets.
    pub history: Vec<u64>,
    /// The leader's memory of a divergence.
    pub has_diverged: bool,
    pub mark: Option<Offset>,
    pub skipped_to: Offset,
    pub compared_below: Offset,
    pub rule: Option<String>,
    /// True while a promotion would accept the copy.
    pub is_proven: bool,
}

impl CopyLog {
    pub fn append(&mut self, position: Position, bytes: &Bytes, source: &Source) {
        assert_eq!(position.log_end, self.offsets.end);
        if position.from > position.log_end {
            assert!(self.skipped_to >= position.from, "a skip should be stored first");
            self.batches.clear();
            self.epochs.clear();
            self.offsets = position.from..position.from;
        }
        let mut rest = bytes.clone();
        for batch in Batches::new(bytes).map(Result::unwrap) {
            self.batches.push(rest.split_to(batch.len()));
            self.epochs.push((batch.leader_epoch(), batch.base_offset()));
            self.offsets.end = batch.next_offset();
        }
        self.history.extend(&source.history[self.history.len()..self.offsets.end.0 as usize]);
    }

    pub fn trim(&mut self, start: Offset) {
        self.offsets.start = start;
        self.batches.retain(|batch| view(batch).base_offset() >= start);
    }

    pub fn last_data(&self) -> Option<&Bytes> {
        self.batches.iter().rfind(|batch| !view(batch).is_control())
    }

    pub fn find_tail(&self, offsets: Range<Offset>, reads_tier: bool) -> Found {
        let mut search = TailSearch::new(offsets);
        while let Some(offset) = search.next_offset() {
            if offset < self.local_start && !reads_tier {
                return Found::InTier;
            }
            let batch = self.batches.iter().find(|batch| view(batch).base_offset() == offset);
            search.add(&batch.cloned().unwrap_or_default());
        }
        Found::Tail(search.finish())
    }
}
