//! Compares the logs of a candidate and a voter, if the journal of one of them has been restarted.
//!
//! A voter must never vote for a candidate that lacks some of its records, and should vote for one that has more. Raft
//! decides this by the ids of the last entries. But a restarted journal ends with a synthetic entry (see
//! [`crate::state::foreign_log`]), whose index is above that of every real entry of the same term.
//!
//! An epoch has one leader, so of two logs that end in the same epoch, one is a prefix of the other. Their end offsets
//! therefore decide. For example, voter 2 has records of epoch 5 up to offset 120. Node 3 has run as a broker, and has
//! them up to offset 100.
//!
//! - Voter 2 reads the offset 100 from the id that node 3 sends, and [refuses](compare) to vote for it.
//! - Node 3 cannot read an offset from a real id. So voter 2 [presents](last_entry_for) its log to node 3 as the
//!   synthetic entry for offset 120.
//!
//! Neither needs a new message or file. Both steps are voter 2's, so node 3 may run an earlier release. If voter 2 runs
//! one, it compares only the ids, and votes for node 3.

use std::cmp::Ordering;

use super::Peers;
use crate::files::entry::{LogId, term};
use crate::files::journal::Journal;
use crate::files::position::{synthetic_log_id, synthetic_position};
use crate::files::voter_set::ReplicaKey;

/// Compares the log of a candidate, which ends with the entry `theirs`, with the local journal.
pub(super) fn compare(theirs: Option<LogId>, journal: &Journal) -> Ordering {
    let own = journal.last();
    let is_same_term = theirs.as_ref().map(term) == own.as_ref().map(term);
    match theirs.and_then(synthetic_position) {
        Some(position) if is_same_term => position.id().cmp(&journal.end().id()),
        _ => theirs.cmp(&own),
    }
}

/// Returns the id by which this candidate, whose journal ends with `own`, asks `voter` for its vote.
pub(super) async fn last_entry_for(
    voter: ReplicaKey,
    own: Option<LogId>,
    journal: &Journal,
    peers: &Peers,
) -> Option<LogId> {
    if !peers.contact(voter, |contact| contact.has_restarted_journal) {
        return own;
    }
    // Ask again, because the voter may have received a leader's entries since the latest probe.
    let Ok(Some(theirs)) = peers.end_of_restarted_journal(voter).await else { return own };
    match own.and_then(|id| journal.position_of(id)) {
        Some(position) if position.epoch == theirs.epoch && position.end > theirs.end => {
            own.max(synthetic_log_id(position))
        }
        _ => own,
    }
}
