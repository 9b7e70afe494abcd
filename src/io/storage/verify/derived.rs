//! Compares a segment's batches with what was derived from them: its time index, its aborted transactions, and the
//! leader epochs. None of these has a checksum.

use std::collections::VecDeque;
use std::io;
use std::path::Path;

use model::batch::Batch;
use model::{Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::producers::Producers;
use replication::validate::BatchInfo;

use super::log::if_there;
use super::{Problem, problem};
use crate::log::AbortedTxn;
use crate::log::inspect::{self, AbortedCheck};

pub(super) struct DerivedCheck<'a> {
    segment: &'a Path,
    epochs: &'a EpochCache,
    /// Batches from this offset on are not compared, because recovery rebuilds their index entries and epochs.
    flushed: Offset,
    /// The entries of the time index that no batch has confirmed yet.
    times: VecDeque<(Timestamp, Offset)>,
    newest: Timestamp,
    stored_aborted: Vec<AbortedTxn>,
    aborted: Vec<AbortedTxn>,
    aborted_check: AbortedCheck,
    wrong_time: Option<Offset>,
    wrong_epoch: Option<Offset>,
}

impl<'a> DerivedCheck<'a> {
    pub(super) fn new(segment: &'a Path, base: Offset, epochs: &'a EpochCache, flushed: Offset) -> io::Result<Self> {
        // The caller reports a file that cannot be parsed.
        let stored_aborted = inspect::aborted_txns(&segment.with_extension("txnindex")).unwrap_or_default();
        Ok(Self {
            segment,
            epochs,
            flushed,
            times: if_there(inspect::time_index(&segment.with_extension("timeindex"), base))?.into(),
            newest: Timestamp::NONE,
            aborted: Vec::new(),
            aborted_check: AbortedCheck::new(Producers::default(), false, &stored_aborted),
            stored_aborted,
            wrong_time: None,
            wrong_epoch: None,
        })
    }

    /// Takes the segment's next batch.
    pub(super) fn compare(&mut self, batch: &Batch<'_>) {
        let (base, epoch) = (batch.base_offset(), batch.leader_epoch());
        if base >= self.flushed {
            return;
        }
        self.newest = self.newest.max(batch.max_timestamp());
        while let Some((timestamp, offset)) = self.times.pop_front_if(|(_, offset)| *offset <= batch.last_offset()) {
            if timestamp != self.newest {
                self.wrong_time.get_or_insert(offset);
            }
        }
        if epoch.0 >= 0 && self.epochs.epoch_for_offset(base).is_some_and(|stored| stored != epoch) {
            self.wrong_epoch.get_or_insert(base);
        }
        if batch.is_transactional()
            && batch.check_crc().is_ok()
            && let Ok(info) = BatchInfo::of(batch, 0)
        {
            self.aborted.extend(self.aborted_check.entry_for(&info));
        }
    }

    /// Returns the problems of a segment that ends at `end`.
    pub(super) fn finish(self, end: Offset) -> Vec<Problem> {
        let mut problems = Vec::new();
        if let Some(offset) = self.wrong_time {
            let message = format!("the entry for offset {offset} does not have the timestamp of its batch");
            problems.push(problem(&self.segment.with_extension("timeindex"), message));
        }
        if let Some(offset) = self.wrong_epoch {
            let message = format!("its epoch for offset {offset} is not that of the batch");
            problems.push(problem(&self.segment.with_file_name("leader-epoch-checkpoint"), message));
        }
        let stored = self.stored_aborted.iter().filter(|txn| end <= self.flushed || txn.last_offset < self.flushed);
        if !stored.eq(&self.aborted) {
            let message = "it does not list the transactions that the segment's markers abort";
            problems.push(problem(&self.segment.with_extension("txnindex"), message));
        }
        problems
    }
}
