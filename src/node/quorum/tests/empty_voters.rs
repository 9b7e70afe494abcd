//! A voter that has lost its disk helps to elect no leader that may lack committed records. It does not hold up a new
//! cluster, or an election in which all voters take part.

use std::time::Duration;

use host::task;

use super::kit::*;
use super::*;
use crate::files::entry::{Entry, log_id};
use crate::files::journal::Journal;

/// Long enough for many elections.
const PATIENCE: Duration = Duration::from_secs(15);

fn static_quorum(nodes: &[NodeId]) -> Cluster {
    Cluster::of(nodes, |config| config.static_voters = nodes.to_vec())
}

fn dynamic_quorum() -> Cluster {
    let mut cluster = Cluster::dynamic(3, |_| {});
    cluster.members.retain(|node, _| ALL.contains(node));
    cluster
}

async fn start(cluster: &mut Cluster, nodes: &[NodeId]) {
    for node in nodes {
        cluster.start(*node).await;
    }
}

/// Starts all voters, commits the topic `orders` while those in `stale` are down, and kills the others too.
async fn commit_without(cluster: &mut Cluster, stale: &[NodeId]) {
    let all = Vec::from_iter(cluster.members.keys().copied());
    start(cluster, &all).await;
    register(&*cluster.leader().await).await;
    cluster.all_reach(cluster.leader().await.status().end).await;
    for node in stale {
        cluster.kill(*node).await;
    }
    create(&*cluster.leader().await, "orders").await.unwrap();
    cluster.all_reach(cluster.leader().await.status().end).await;
    for node in all {
        cluster.kill(node).await;
    }
}

async fn assert_no_leader(cluster: &Cluster) {
    assert!(task::timeout(PATIENCE, cluster.leader()).await.is_err(), "no leader should be elected");
}

async fn assert_keeps_the_topic(cluster: Cluster) {
    create(&*cluster.leader().await, "later").await.unwrap();
    assert!(cluster.stop_and_compare().await.topic("orders").is_some());
}

#[tokio::test(start_paused = true)]
async fn an_empty_voter_waits_for_the_voter_with_the_newest_log() {
    let cases: [(&[NodeId], &[NodeId]); 2] = [(&ALL, &[THREE]), (&FIVE, &FIVE[3..])];
    for (voters, stale) in cases {
        let mut cluster = static_quorum(voters);
        commit_without(&mut cluster, stale).await;
        cluster.wipe(TWO).await;
        // The empty voter's first probes fail, so the first that it hears of a log is a request for its vote.
        cluster.start(TWO).await;
        task::sleep(Duration::from_millis(100)).await;
        start(&mut cluster, stale).await;
        assert_no_leader(&cluster).await;
        let others = Vec::from_iter(voters.iter().copied().filter(|node| *node != TWO && !stale.contains(node)));
        start(&mut cluster, &others).await;
        assert_keeps_the_topic(cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_voter_that_has_heard_all_elects_only_the_newest_log() {
    let mut cluster = static_quorum(&ALL);
    commit_without(&mut cluster, &[THREE]).await;
    cluster.wipe(TWO).await;
    // Voter 1 answers, but can ask nobody for a vote.
    cluster.net.block(ONE, TWO);
    cluster.net.block(ONE, THREE);
    start(&mut cluster, &ALL).await;
    assert_no_leader(&cluster).await;
    cluster.kill(THREE).await;
    cluster.net.heal();
    assert_eq!(cluster.leader().await.node(), ONE);
    cluster.start(THREE).await;
    assert_keeps_the_topic(cluster).await;
}

/// Voter 2 keeps its directory id, so the others still count it as a voter.
#[tokio::test(start_paused = true)]
async fn an_empty_voter_of_a_dynamic_quorum_waits_too() {
    for knows_initial_voters in [true, false] {
        let mut cluster = dynamic_quorum();
        let formatted = cluster.back_up(TWO).await;
        commit_without(&mut cluster, &[THREE]).await;
        cluster.restore_keeping_identity(TWO, &formatted).await;
        if !knows_initial_voters {
            host::fs::remove_dir_all(cluster.members[&TWO].dir.path().join(METADATA_DIR)).unwrap();
        }
        start(&mut cluster, &[TWO, THREE]).await;
        assert_no_leader(&cluster).await;
        cluster.start(ONE).await;
        assert_keeps_the_topic(cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_voter_elects_the_other_one_of_two() {
    let mut cluster = static_quorum(&[ONE, TWO]);
    commit_without(&mut cluster, &[]).await;
    cluster.wipe(TWO).await;
    start(&mut cluster, &[ONE, TWO]).await;
    assert_keeps_the_topic(cluster).await;
}

#[tokio::test(start_paused = true)]
async fn an_empty_voter_catches_up_from_a_leader_while_the_third_is_down() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    let [wiped, down] = other_than(leader.node())[..] else { panic!("there are three voters") };
    cluster.kill(down).await;
    cluster.wipe(wiped).await;
    cluster.start(wiped).await;
    cluster.all_reach(leader.status().end).await;
    create(&*cluster.leader().await, "orders").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_elects_without_its_third_voter_after_an_interrupted_election() {
    for mut cluster in [static_quorum(&ALL), dynamic_quorum()] {
        // Voter 1 has won the first election, and has stopped before voter 2 got the blank entry of its term.
        cluster.start(ONE).await;
        cluster.kill(ONE).await;
        let dir = cluster.members[&ONE].dir.path().join(METADATA_DIR);
        let blank = Entry { log_id: log_id(1, 0), payload: openraft::EntryPayload::Blank };
        Journal::open(&dir, Default::default()).unwrap().append(vec![blank]).unwrap();

        start(&mut cluster, &[ONE, TWO]).await;
        assert_eq!(cluster.leader().await.node(), ONE);
        register(&*cluster.leader().await).await;
        create(&*cluster.leader().await, "orders").await.unwrap();
        cluster.start(THREE).await;
        assert_keeps_the_topic(cluster).await;
    }
}
