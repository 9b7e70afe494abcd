//! Detects that this node has started from an old disk, on which it is still the only voter.
//!
//! For example, node 1 founds a cluster alone, and its disk is copied. Nodes 2 and 3 are then added as voters. If node
//! 1 is later restored from the copy, it believes that it is the only voter, and would continue as a second cluster. We
//! call such a node an *outgrown founder*.
//!
//! The opposite case looks much the same: the quorum was really shrunk to node 1, or rebuilt, and nodes 2 and 3 return
//! from old disks. In that case node 1 is the true cluster. Epochs cannot tell the two cases apart, because the
//! returning voters always elect their leader in a higher epoch. So a node that is the only voter counts as outgrown
//! only if both of these hold:
//!
//! - The leader of a dynamic quorum lists this node as a voter, with its current directory id. That leader is
//!   *established*: it has committed an entry of its term, and has a majority without this node.
//! - The local log starts at offset 0, and none of its VotersRecords names another voter. So as far as its disk shows,
//!   this node was never in a quorum with other voters. That leader's quorum must then have grown after the disk was
//!   copied.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::sync::Mutex;
use model::{NodeId, Offset};

use super::history::Account;
use super::split::ask;
use super::{Message, Peers};
use crate::error::StartError;
use crate::files::batches::Entry;
use crate::files::control::Control;
use crate::files::disk;
use crate::files::log::MetadataLog;
use crate::state::metadata_state_machine::MetadataStateMachine;
use crate::voter::transport::Transport;

/// Finds out whether the quorum has grown without this node's knowledge.
pub(super) struct Founder {
    peers: Arc<Peers>,
    state_machine: Arc<Mutex<MetadataStateMachine>>,
    /// Set once the log is known to name another voter, so that it is not read again and again.
    has_had_other_voters: AtomicBool,
}

impl Founder {
    pub(super) fn new(peers: Arc<Peers>, state_machine: Arc<Mutex<MetadataStateMachine>>) -> Self {
        Self { peers, state_machine, has_had_other_voters: AtomicBool::new(false) }
    }

    /// Returns true if this node is the only voter, and may have been the only voter since its cluster was founded.
    pub(super) fn may_be_outgrown(&self) -> bool {
        let is_whole = self.state_machine.lock().log().start() == Offset(0);
        is_whole && self.peers.roster.is_only_voter() && !self.has_had_other_voters.load(Ordering::Relaxed)
    }

    /// Returns true if this node must yield to the controller `other`, to which `route` leads.
    pub(super) async fn is_outgrown_by(&self, route: &dyn Transport, other: NodeId) -> bool {
        if !self.may_be_outgrown() || !self.is_voter_of(route, other).await {
            return false;
        }
        let (log, own) = (self.state_machine.lock().log().clone(), self.peers.me);
        match disk::blocking(move || names_other_voter(&log, own)).await {
            Ok(Ok(false)) => self.may_be_outgrown(),
            Ok(Ok(true)) => {
                self.has_had_other_voters.store(true, Ordering::Relaxed);
                false
            }
            // A log that cannot be read proves nothing.
            Ok(Err(_)) | Err(_) => false,
        }
    }

    /// Returns true if `other` is an established leader, and has this node's directory among its voters.
    async fn is_voter_of(&self, route: &dyn Transport, other: NodeId) -> bool {
        // A leader reports itself as established only to its own voters, so the response answers both questions.
        let no_entries = Account { term: 0, committed: None, tail: Vec::new() };
        let verdict = ask(&self.peers, route, other, Message::Compare(no_entries)).await;
        if !matches!(verdict, Some((_, Message::CompareResponse(verdict))) if verdict.is_established) {
            return false;
        }
        // Require the other controller's quorum to be dynamic. A static quorum knows its voters only by node id,
        // without a directory id. So it cannot show that this node was its voter with the same disk.
        let introduction = ask(&self.peers, route, other, Message::Introduce(self.peers.introduction())).await;
        matches!(introduction, Some((_, Message::IntroduceResponse(theirs))) if theirs.is_dynamic)
    }
}

/// Returns true if a VotersRecord in the log names another node than `own`. Blocks on the disk.
fn names_other_voter(log: &MetadataLog, own: NodeId) -> Result<bool, StartError> {
    let mut is_found = false;
    log.for_each(Offset(0), |_, _, entry| {
        if let Entry::Control(Control::Voters(voters)) = entry {
            is_found |= voters.iter().any(|voter| voter.id != own);
        }
        Ok(())
    })?;
    Ok(is_found)
}
