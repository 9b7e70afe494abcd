//! Voters that cannot reach each other, or only in one direction: who leads, and what the others say.

use std::time::Duration;

use host::task;

use super::kit::*;
use super::observer::{ObserverNode, controllers_of, reaches};
use super::*;

/// `broker.session.timeout.ms`: a leader that brokers cannot reach fences them after this time.
const SESSION: Duration = Duration::from_secs(9);

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_be_reached_is_replaced_before_sessions_expire() {
    let cluster = Cluster::started().await;
    let old = cluster.leader().await;
    register(&old).await;
    let others = other_than(old.node());
    others.iter().for_each(|other| cluster.net.block(*other, old.node()));
    let next = task::timeout(SESSION, cluster.leader_among(&others)).await.expect("another voter should lead");
    let epoch = next.status().epoch;
    task::sleep(LONG).await;
    assert_eq!((next.status().epoch, next.status().active, old.status().active), (epoch, true, false));
    create(&next, "after").await.unwrap();
    cluster.net.heal();
    drop((old, next));
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_cannot_be_reached_is_not_elected() {
    let mut cluster = Cluster::started().await;
    let old = cluster.leader().await.node();
    let [deaf, other] = other_than(old)[..] else { panic!("there are three voters") };
    cluster.net.block(old, deaf);
    cluster.net.block(other, deaf);
    task::sleep(SESSION).await;
    cluster.kill(old).await;
    task::sleep(SESSION).await;
    assert!(cluster.net.active().is_none(), "no broker could reach the only voter that gets a majority's responses");
    cluster.start(old).await;
    cluster.leader_among(&[old, other]).await;
}

/// A broker sends its heartbeats to the leader that its voter names. Without one, its session expires.
#[tokio::test(start_paused = true)]
async fn a_follower_that_cannot_be_reached_names_no_leader() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    cluster.all_reach(leader.status().end).await;
    let deaf = cluster.at(other_than(leader.node())[0]);
    other_than(deaf.node()).into_iter().for_each(|other| cluster.net.block(other, deaf.node()));
    task::sleep(SESSION / 2).await;
    assert_eq!((deaf.status().leader, leader.status().active), (None, true));
    cluster.net.heal();
    task::sleep(SESSION / 2).await;
    assert_eq!(deaf.status().leader, Some(leader.node()));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_gets_heartbeats_but_no_entries_names_no_leader() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    let starved = cluster.at(other_than(leader.node())[0]);
    *cluster.net.starved.lock() = Some(starved.node());
    register(&leader).await;
    task::sleep(SESSION).await;
    assert_eq!((starved.status().leader, leader.status().active), (None, true));
    *cluster.net.starved.lock() = None;
    task::sleep(SESSION).await;
    assert_eq!((starved.status().leader, starved.status().end), (Some(leader.node()), leader.status().end));
}

#[tokio::test(start_paused = true)]
async fn voters_whose_terms_are_far_apart_elect_a_leader() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    let (ahead, epoch) = (leader.node(), leader.status().epoch);
    let [behind, dead] = other_than(ahead)[..] else { panic!("there are three voters") };
    cluster.kill(behind).await;
    register(&leader).await;
    drop(leader);
    cluster.kill(dead).await;
    cluster.kill(ahead).await;
    // The voter with the shorter log has lost several elections.
    let dir = cluster.members[&behind].dir.path().join(METADATA_DIR);
    let state = QuorumState::read(&dir).unwrap().unwrap();
    QuorumState { epoch: LeaderEpoch(epoch.0 + 5), leader: NodeId::NONE, voted: behind, ..state }.write(&dir).unwrap();
    cluster.start(ahead).await;
    cluster.start(behind).await;
    assert_eq!(cluster.leader().await.node(), ahead);
}

#[tokio::test(start_paused = true)]
async fn a_voter_says_why_it_cannot_work_with_each_other_voter() {
    const OTHER_CLUSTER: &str = "AAAAAAAAQACAAAAAAAAAIg";
    let mut cluster = Cluster::formatted(|_| {});
    format_voter(cluster.members[&TWO].dir.path(), TWO, OTHER_CLUSTER);
    let one = cluster.start(ONE).await;
    cluster.start(TWO).await;
    task::sleep(SESSION).await;
    let [(TWO, two), (THREE, three)] = &one.obstacles()[..] else { panic!("{:?}", one.obstacles()) };
    assert!(two.contains("cluster id") && two.contains(CLUSTER) && two.contains(OTHER_CLUSTER), "{two}");
    assert!(three.contains("connection refused"), "{three}");
    cluster.wipe(TWO).await;
    cluster.start(TWO).await;
    cluster.start(THREE).await;
    task::sleep(SESSION).await;
    assert_eq!(one.obstacles(), []);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_is_caught_up_only_once_it_has_what_the_leader_committed() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    let node = other_than(leader.node())[0];
    for missed in [Some("missed"), None] {
        cluster.kill(node).await;
        if let Some(name) = missed {
            create(&leader, name).await.unwrap();
        }
        cluster.net.isolate(node);
        let restarted = cluster.start(node).await;
        task::sleep(SESSION).await;
        assert!(!restarted.status().caught_up);
        cluster.net.heal();
        task::timeout(LONG, restarted.watch_status().wait_for(|status| status.caught_up)).await.unwrap().unwrap();
        assert!(restarted.watch().borrow().image.topic("missed").is_some());
    }
    let broker = ObserverNode::formatted(|config| config.fetch_max_bytes = 1);
    let (observer, ..) = broker.start(controllers_of(&cluster)).await;
    let mut status = observer.watch_status();
    let end = task::timeout(LONG, status.wait_for(|status| status.caught_up)).await.unwrap().unwrap().end;
    assert_eq!(end, leader.status().end);
    reaches(&observer, end).await;
}
