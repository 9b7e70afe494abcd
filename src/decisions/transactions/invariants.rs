//! The invariants of the coordinator's decisions, as debug assertions.
//!
//! The assertions check only the records that this coordinator writes. Loaded records are never checked, because
//! compaction may have removed the states between them.

use std::collections::BTreeSet;

use crate::{Record, State, Transaction, TransactionState};

/// Checks the records of one event against the state before it.
pub(crate) fn assert_records(state: &State, records: &[Record]) {
    if !cfg!(debug_assertions) {
        return;
    }
    let mut changed = BTreeSet::new();
    for Record { id, transaction, .. } in records {
        let is_first = changed.insert(id);
        debug_assert!(is_first, "an event should change a transactional id at most once");
        match (state.get(id), transaction) {
            (Some(before), Some(after)) => assert_transition(before, after),
            (None, Some(after)) => {
                debug_assert_eq!(after.state, TransactionState::Empty, "a transactional id should start empty")
            }
            (before, None) => debug_assert!(
                before.is_none_or(|before| !before.state.is_open()),
                "an open transaction should not be deleted"
            ),
        }
    }
}

fn assert_transition(before: &Transaction, after: &Transaction) {
    use TransactionState::*;
    let (from, to) = (before.state, after.state);
    let is_allowed = match to {
        Empty => !from.is_open(),
        Ongoing | PrepareAbort => !from.is_prepared(),
        PrepareCommit => from == Ongoing,
        CompleteCommit => from == PrepareCommit || before == after,
        CompleteAbort => from == PrepareAbort || before == after,
    };
    debug_assert!(is_allowed, "a transaction should not go from {from:?} to {to:?}");
    let may_change_id = before.producer.is_exhausted() || before.next_producer_id.is_some();
    debug_assert!(
        may_change_id || (after.producer.id == before.producer.id && after.producer.epoch >= before.producer.epoch),
        "a producer should keep its id, and its epoch should only rise, until its epochs are exhausted"
    );
    debug_assert!(
        !to.is_open() || before.partitions.is_subset(&after.partitions),
        "a transaction should keep its partitions until their markers are written"
    );
}
