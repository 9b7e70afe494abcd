//! A voter's term and vote, and the leader lease that delays a new vote.
//!
//! A voter rejects vote requests for a short time after each message from the leader. This *leader lease* keeps a
//! candidate from deposing a leader that works. Raft's safety does not depend on it.
//!
//! openraft has such a lease, but uses it for a second purpose too: a leader rejects writes unless a majority has
//! responded within the lease. openraft does not see our heartbeats, and on a slow link a response takes longer than
//! the lease anyway. So openraft is configured with a lease that never ends, and [`request`] ends it instead.

use std::cmp::Ordering;
use std::fmt;

use openraft::errors::RaftError;
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::vote::RaftLeaderId;
use openraft::vote::leader_id_std::CommittedLeaderId;

use super::{Raft, Types};
use crate::files::entry::LogId;
use crate::settings::ElectionConfig;

/// openraft's election state: a term and the candidate voted for in it. `committed` means that the candidate has won.
pub(crate) type Vote = openraft::Vote<LeaderId>;

/// A term, and the candidate that a voter has voted for in it.
///
/// As in Kafka's `quorum-state`, a voter can know a term without having voted in it. openraft's own type cannot express
/// that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderId {
    pub(crate) term: u64,
    pub(crate) voted_for: Option<u64>,
}

/// Returns the state of a voter that knows `term`, and can still vote in it.
pub(crate) fn undecided(term: u64) -> Vote {
    Vote { leader_id: LeaderId { term, voted_for: None }, committed: false }
}

/// Asks this voter's openraft for its vote. `last_log_id` is the last entry of the candidate.
pub(super) async fn request(
    raft: &Raft,
    election: &ElectionConfig,
    vote: Vote,
    last_log_id: Option<LogId>,
) -> Result<VoteResponse<Types>, RaftError<Types>> {
    let (current, renewed_at) = raft.with_raft_state(|state| (*state.vote_ref(), state.vote_last_modified())).await?;
    let has_lease = renewed_at.is_some_and(|at| at.0.elapsed_ms() <= election.lease_ms());
    // openraft ignores its lease if the request says that the current leader hands over its leadership.
    let leadership_transfer_from = if has_lease { None } else { Some(current) };
    raft.vote(VoteRequest { vote, last_log_id, leadership_transfer_from }).await
}

impl RaftLeaderId for LeaderId {
    type Term = u64;
    type NodeId = u64;
    type Committed = CommittedLeaderId<u64>;

    fn new(term: u64, node: u64) -> Self {
        // openraft starts a new voter with a vote for itself in term 0, in which no election takes place.
        let voted_for = if term == 0 { None } else { Some(node) };
        Self { term, voted_for }
    }

    fn term(&self) -> u64 {
        self.term
    }

    fn node_id(&self) -> &u64 {
        // Kafka's node ids have 31 bits, so no voter has this id.
        const NOBODY: u64 = u64::MAX;
        self.voted_for.as_ref().unwrap_or(&NOBODY)
    }

    fn to_committed(&self) -> Self::Committed {
        CommittedLeaderId::new(self.term)
    }
}

/// A voter only moves to a greater value. Two candidates of one term are unordered, so it cannot vote for both.
impl PartialOrd for LeaderId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match (self.voted_for, other.voted_for) {
            (Some(one), Some(another)) if self.term == other.term && one != another => None,
            (one, another) => Some((self.term, one).cmp(&(other.term, another))),
        }
    }
}

/// The winner of a term is greater than every candidate of that term, and equal to none.
impl PartialOrd<CommittedLeaderId<u64>> for LeaderId {
    fn partial_cmp(&self, winner: &CommittedLeaderId<u64>) -> Option<Ordering> {
        Some(self.term.cmp(&winner.term).then(Ordering::Less))
    }
}

impl PartialEq<CommittedLeaderId<u64>> for LeaderId {
    fn eq(&self, _: &CommittedLeaderId<u64>) -> bool {
        false
    }
}

impl fmt::Display for LeaderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.voted_for {
            Some(node) => write!(f, "node {node} in term {}", self.term),
            None => write!(f, "nobody in term {}", self.term),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_votes_once_in_a_term_and_then_follows_the_winner() {
        assert!(Vote::new_committed(4, 3) < undecided(5));
        assert!(undecided(5) < Vote::new(5, 0));
        assert_eq!(Vote::new(5, 1).partial_cmp(&Vote::new(5, 2)), None);
        assert!(Vote::new(5, 2) < Vote::new_committed(5, 1));
        assert_eq!(Vote::new(0, 1), undecided(0));
    }
}
