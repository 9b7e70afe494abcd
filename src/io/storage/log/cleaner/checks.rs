//! Looks for damage in dirty segments before a compaction relies on them.
//!
//! A wrong offset or a wrong `.txnindex` would make the compaction remove good records. So it checks each segment whose
//! keys go into the offset map, and the later segments in which the transactions of those segments end.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Offset, ProducerId};

use super::CleanError;
use crate::log::{Check, CheckStep, CheckedBatch, Log, Source};

/// The checks of one pass, in the order of the segments.
pub(super) struct Checks {
    /// The dirty records below this offset are sound.
    pub(super) upto: Offset,
    running: Option<Box<Check>>,
    /// The producers with a transaction that has records in a mapped segment, and no marker below `upto`.
    open: BTreeSet<ProducerId>,
}

/// Why a segment is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Mapping,
    Markers,
}

impl Checks {
    pub(super) fn starting_at(first_dirty: Offset) -> Self {
        Self { upto: first_dirty, running: None, open: BTreeSet::new() }
    }

    /// Returns true while a transaction's marker has not been found yet, or the current segment is only partly checked.
    pub(super) fn awaits_marker(&self) -> bool {
        !self.open.is_empty() || self.running.is_some()
    }

    /// Checks the next part of the next segment. Returns the number of bytes read.
    pub(super) fn step(&mut self, log: &Arc<Log>, purpose: Purpose) -> Result<u64, CleanError> {
        let Self { upto, running, open } = self;
        let check = match running {
            Some(check) => check,
            None => running.insert(Box::new(Check::begin(log, *upto, Source::PageCache)?)),
        };
        let follow_transactions = |batch: CheckedBatch| {
            let Some(producer) = batch.transaction_of else { return };
            if batch.is_control {
                open.remove(&producer);
            } else if purpose == Purpose::Mapping {
                open.insert(producer);
            }
        };
        match check.step(follow_transactions)? {
            CheckStep::More(bytes) => Ok(bytes),
            CheckStep::Sound => {
                *upto = check.offsets().end;
                *running = None;
                Ok(0)
            }
            CheckStep::Changed => Err(CleanError::Interrupted),
            CheckStep::Damaged => Err(CleanError::Uncleanable(format!("the segment with offset {upto} is corrupt"))),
        }
    }
}
