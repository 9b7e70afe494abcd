//! Compares the logs of a candidate and a voter when one of them has records, but no Raft entries for them.
//!
//! A voter must never vote for a candidate that lacks some of its records, and should vote for one that has more. Raft
//! decides this by the ids of the last entries. But a node that has run as a broker or as Apache Kafka may *restart*
//! its journal with one *synthetic* entry, which stands for its whole metadata log (see [`crate::state::foreign_log`]).
//! The index of that entry encodes the log's end offset, and is above that of every real entry of the same term. So by
//! its id alone, that node would seem to be ahead.
//!
//! An epoch has one leader, so if two logs end in the same epoch, one is a prefix of the other. Their end offsets
//! therefore decide. For example, voter 2 has records of epoch 5 up to offset 120. Node 3 has run as a broker, and has
//! the same records up to offset 100.
//!
//! - Voter 2 reads the offset 100 from the id that node 3 sends, and [refuses](compare) to vote for it.
//! - Node 3 cannot read an offset from a real id. So voter 2 [presents](last_entry_for) its log to node 3 as the
//!   synthetic entry for offset 120.

use std::cmp::Ordering;

use super::{Message, Peers};
use crate::files::entry::{LogId, log_id, term};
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

/// Returns true if the log that ends with the entry `one` may have more records than the log that ends with `other`.
/// The ids cannot tell if a real and a synthetic entry have the same term, so each of the two may then be newer.
pub(super) fn may_be_newer(one: Option<LogId>, other: Option<LogId>) -> bool {
    let is_same_term = one.as_ref().map(term) == other.as_ref().map(term);
    let is_synthetic = |id: Option<LogId>| id.and_then(synthetic_position).is_some();
    one > other || is_same_term && is_synthetic(one) != is_synthetic(other)
}

/// Returns the id that this candidate presents as its last entry when it asks `voter` for its vote. `own` is the id of
/// the entry that its journal really ends with.
pub(super) async fn last_entry_for(
    voter: ReplicaKey,
    own: Option<LogId>,
    journal: &Journal,
    peers: &Peers,
) -> Option<LogId> {
    if !peers.contact(voter, |contact| contact.has_restarted_journal()) {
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

/// Restores the id in the request of a candidate that runs Ottla 0.7.0, which lowers the term of a synthetic id by one.
/// Such an id is easy to recognise: the epoch in the high bits of its index is one above its term, which is true of no
/// other id.
pub(super) fn restore_term(request: &mut Message) {
    let id = match request {
        Message::PreVote { last, .. } => last.as_mut(),
        Message::Vote(vote) => vote.last_log_id.as_mut(),
        _ => None,
    };
    let Some(id) = id else { return };
    let raised = log_id(term(id).saturating_add(1), id.index);
    if synthetic_position(raised).is_some() {
        *id = raised;
    }
}

#[cfg(test)]
mod tests {
    use model::{LeaderEpoch, Offset};

    use super::*;
    use crate::files::position::OffsetAndEpoch;

    fn synthetic(epoch: i32, end: i64) -> LogId {
        synthetic_log_id(OffsetAndEpoch { end: Offset(end), epoch: LeaderEpoch(epoch) }).unwrap()
    }

    #[test]
    fn a_real_entry_may_be_newer_than_a_synthetic_one_of_its_term() {
        let (real, restarted) = (Some(log_id(5, 40)), Some(synthetic(5, 100)));
        assert!(may_be_newer(real, restarted) && may_be_newer(restarted, real));
        assert!(!may_be_newer(real, Some(synthetic(6, 100))) && !may_be_newer(restarted, Some(log_id(6, 41))));
        assert!(!may_be_newer(real, real) && !may_be_newer(None, restarted));
    }

    #[test]
    fn only_a_lowered_term_is_restored() {
        let read = |sent| {
            let mut request = Message::PreVote { term: 7, last: Some(sent) };
            restore_term(&mut request);
            let Message::PreVote { last, .. } = request else { panic!("{request:?} should stay a pre-vote") };
            last
        };
        let after_takeover = log_id(6, synthetic(5, 100).index + 1);
        assert_eq!(read(log_id(4, synthetic(5, 100).index)), Some(synthetic(5, 100)));
        for id in [synthetic(1, 1), synthetic(5, 100), log_id(0, 0), log_id(5, 40), after_takeover] {
            assert_eq!(read(id), Some(id));
        }
    }
}
