//! Finds the voters of a static quorum that have been started without `controller.quorum.voters`.
//!
//! Such a controller follows the leader and votes, so it looks healthy. But it knows no voters, and therefore never
//! becomes a candidate. Once all voters are in that state, the quorum has no leader. The controller must still keep
//! running, because raising `kraft.version` needs every voter.
//!
//! The leader recognises such a controller because it behaves like an observer: twice a second, it sends an
//! *introduction*, a message with its id and addresses. A correctly configured voter of a static quorum sends
//! introductions only as the leader, during the upgrade of `kraft.version`.

use std::collections::BTreeMap;

use host::troubles::Trouble;
use host::{clock, task};
use model::NodeId;

use super::{Peers, Raft, serve};
use crate::files::voter_set::ReplicaKey;

/// A voter counts as unelectable for this long after its latest introduction.
const REMEMBERED_MS: u64 = 5_000;
const CAUSE: &str = "it runs without controller.quorum.voters, while kraft.version is 0";

/// Notes that a controller has introduced itself without being asked.
pub(super) fn on_introduction(peers: &Peers, raft: &Raft, sender: ReplicaKey) {
    let voters = peers.roster.voters();
    // Ignore the leader's introductions. During an upgrade, the leader sends them to ask the other voters for theirs.
    let is_leader = !serve::is_leader(raft) && peers.leader().is_some_and(|leader| leader.id == sender.id);
    if voters.is_static()
        && !is_leader
        && let Some(voter) = voters.find(sender)
    {
        peers.contact(voter, |contact| contact.introduced_at = Some(clock::monotonic()));
    }
}

/// Returns the voters that cannot be elected, because they do not know that they are voters.
pub(crate) fn voters(peers: &Peers) -> Vec<NodeId> {
    if !peers.roster.is_static() {
        return Vec::new();
    }
    let mut found = Vec::new();
    for voter in peers.others() {
        let introduced_at = peers.contact(voter, |contact| contact.introduced_at);
        if introduced_at.is_some_and(|at| at.elapsed_ms() < REMEMBERED_MS) {
            found.push(voter.id);
        }
    }
    found
}

/// Reports the unelectable voters to health while this voter is the leader. Runs until the future is dropped.
pub(crate) async fn report(peers: &Peers, raft: &Raft) {
    let mut introductions = peers.roster.watch_introductions();
    let mut reported = BTreeMap::new();
    loop {
        let found = if serve::is_leader(raft) { voters(peers) } else { Vec::new() };
        reported.retain(|voter, _| found.contains(voter));
        for voter in found {
            reported.entry(voter).or_insert_with(|| {
                let remedy = Trouble::Unelectable.advice();
                tracing::warn!(voter = voter.0, cause = CAUSE, remedy, "a voter can never be elected");
                Trouble::Unelectable.hold(voter, CAUSE)
            });
        }
        tokio::select! {
            biased;
            _ = introductions.changed() => {}
            () = task::sleep_until(task::next_round(1_000)), if !reported.is_empty() => {}
        }
    }
}
