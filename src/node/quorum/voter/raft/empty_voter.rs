//! Keeps a voter that has lost its disk from electing a leader that lacks committed records.
//!
//! Raft's elections are safe because every majority includes a voter that has each committed entry, and that voter
//! refuses a candidate without it. A voter on a new disk breaks this. For example, voters 1 and 2 commit a topic while
//! voter 3 is down. Voter 2 then loses its disk. If voters 2 and 3 start first, they would elect 3, and the cluster
//! would forget the topic.
//!
//! So an *empty* voter, whose journal has no entry at all, votes for a candidate that has a log only if every other
//! voter has answered a probe, and none has a newer log than the candidate. Any answer since this voter's start will
//! do. The entries that it has forgotten were committed before then, and each later commit has a majority without it.
//!
//! - A node that has run as a broker or as Apache Kafka is not empty: a synthetic entry stands for its metadata log.
//! - A voter that has never run looks like one that has lost its disk, and waits too.
//! - Only votes are withheld. An empty voter follows a leader, and so stops being empty.

use std::sync::Arc;

use host::sync::Mutex;
use model::NodeId;

use super::{Peers, ranking};
use crate::files::entry::LogId;
use crate::files::journal::Journal;
use crate::files::voter_set::ReplicaKey;
use crate::lasting_wait::LastingWait;

/// The reason why an empty voter does not vote for a candidate.
#[derive(Debug, thiserror::Error)]
enum Objection {
    #[error("it awaits the voters {:?}, which may have newer metadata", Vec::from_iter(.0.iter().map(|id| id.0)))]
    Awaits(Vec<NodeId>),
    /// A dynamic quorum stores its voters in the metadata. So an empty voter knows only those that its directory was
    /// formatted with, if any.
    #[error("it does not know the current voters, so it awaits a leader that the others elect")]
    UnknownVoters,
}

/// Decides whether this voter must withhold its vote because it is empty.
pub(super) struct EmptyVoter {
    peers: Arc<Peers>,
    journal: Arc<Journal>,
    wait: Mutex<LastingWait>,
}

impl EmptyVoter {
    pub(super) fn new(peers: Arc<Peers>, journal: Arc<Journal>) -> Self {
        Self { peers, journal, wait: Mutex::default() }
    }

    /// Returns true if this voter must grant neither a vote nor a pre-vote to `candidate`, whose log ends with the
    /// entry `last`. Logs the reason if that lasts.
    pub(super) fn withholds_vote(&self, candidate: ReplicaKey, last: Option<LogId>) -> bool {
        let Some(objection) = self.objection(candidate, last) else { return false };
        let reason = objection.to_string();
        if self.wait.lock().should_report(&reason) {
            tracing::warn!(
                candidate = candidate.id.0,
                reason,
                "this controller has no metadata, and withholds its vote. Start the other voters. If their disks are \
                 lost too, stop all nodes, and use `ottla metadata rebuild` as `ottla metadata --help` describes"
            );
        }
        true
    }

    fn objection(&self, candidate: ReplicaKey, last: Option<LogId>) -> Option<Objection> {
        if self.journal.last().is_some() || self.is_founding(candidate, last) {
            return None;
        }
        if !self.peers.others().any(|voter| voter == candidate) {
            return Some(Objection::UnknownVoters);
        }
        let mut awaited = Vec::new();
        for voter in self.peers.others().filter(|voter| *voter != candidate) {
            let answer = self.peers.contact(voter, |contact| contact.reported_last);
            if answer.is_none_or(|theirs| ranking::may_be_newer(theirs, last)) {
                awaited.push(voter.id);
            }
        }
        if awaited.is_empty() { None } else { Some(Objection::Awaits(awaited)) }
    }

    /// Returns true if the candidate wants to become the first leader of a new cluster. A majority suffices for that.
    ///
    /// Such a candidate may have entries, if it won an earlier election and then stopped. But it has no records,
    /// because a leader writes its first records only after a majority has stored the blank entry of its term.
    fn is_founding(&self, candidate: ReplicaKey, last: Option<LogId>) -> bool {
        // Only a probe shows whether the candidate's entries have records, so it must have seen these very entries.
        let has_probed_entries = self.peers.contact(candidate, |contact| contact.reported_last == Some(last));
        last.is_none() || has_probed_entries && self.peers.may_found_cluster()
    }
}
