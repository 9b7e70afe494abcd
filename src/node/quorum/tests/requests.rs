//! How a follower answers single requests that are sent to it by hand.

use std::time::Duration;

use host::task;
use openraft::raft::VoteRequest;

use super::dynamic::until;
use super::kit::*;
use super::*;
use crate::files::entry::log_id;
use crate::files::mark::RaftMark;
use crate::voter::raft::{Message, MessageError, Vote, raft_id};

async fn send(cluster: &Cluster, from: NodeId, to: NodeId, request: &Message) -> Result<Message, MessageError> {
    let bytes = cluster.at(from).parts.peers.encode(to, request);
    let response = cluster.at(to).serve(&bytes).await?;
    Ok(Message::decode(&response)?.1)
}

/// Returns three voters that have all records, the leader's term, and the ids of the leader and the followers.
async fn settled() -> (Cluster, u64, [NodeId; 3]) {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    cluster.all_reach(leader.status().end).await;
    until("all voters follow the leader", || cluster.running().all(|voter| voter.status().caught_up)).await;
    let followers = other_than(leader.node());
    (cluster, leader.status().epoch.0 as u64, [leader.node(), followers[0], followers[1]])
}

#[tokio::test(start_paused = true)]
async fn a_follower_grants_a_vote_only_after_the_leader_lease() {
    let (cluster, term, [leader, follower, candidate]) = settled().await;
    let last = cluster.at(leader).parts.running().store.journal().last();
    let request = Message::Vote(VoteRequest::new(Vote::new(term + 1, raft_id(candidate)), last));
    let is_granted = async || match send(&cluster, candidate, follower, &request).await {
        Ok(Message::VoteResponse(response)) => response.vote_granted,
        other => panic!("{other:?} should be a vote response"),
    };
    // The heartbeats renew the lease.
    task::sleep(Duration::from_secs(3)).await;
    assert!(!is_granted().await);

    cluster.net.isolate(leader);
    task::sleep(Duration::from_millis(ElectionConfig::default().lease_ms() + 10)).await;
    assert!(is_granted().await);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_is_newer_than_the_term_of_its_sender_is_refused() {
    let (cluster, term, [leader, follower, _]) = settled().await;
    let vote = Vote::new_committed(term, raft_id(leader));
    let mark = RaftMark { id: Some(log_id(term + 1, 99)), ..RaftMark::default() };
    let request = Message::Snapshot { vote, mark, at: 0, bytes: Default::default(), done: true };
    std::assert_matches!(send(&cluster, leader, follower, &request).await, Err(MessageError::Unavailable));

    register(&cluster.at(leader)).await;
    cluster.stop_and_compare().await;
}
