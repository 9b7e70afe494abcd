//! Voters whose disks were restored, or a majority that has lost its disks, elect a leader that lacks committed
//! records. A node that still has those records must stop and say so, at every start, and must not disturb the others.

use std::time::Duration;

use host::task;

use super::kit::*;
use super::observer::{ObserverNode, controllers_of, reaches, reason};
use super::*;

async fn create_many(quorum: &Quorum, prefix: &str, count: usize) {
    for topic in 0..count {
        create(quorum, &format!("{prefix}{topic}")).await.unwrap();
    }
}

/// Starts a voter twice. It must stop both times, with its log unchanged, while the leader goes on in its epoch.
async fn assert_stops(cluster: &mut Cluster, node: NodeId) {
    let leader = cluster.leader().await;
    let epoch = leader.status().epoch;
    let dir = cluster.members[&node].dir.path().join(METADATA_DIR);
    let before = dump(&dir);
    for start in ["first", "second"] {
        let returned = cluster.start(node).await;
        let reason = task::timeout(LONG, returned.failed()).await.expect("the voter should stop");
        assert!(reason.contains("diverge") && reason.contains(dir.to_str().unwrap()), "{reason}");
        assert_eq!((returned.status().leader, returned.status().caught_up), (None, false));
        drop(returned);
        cluster.kill(node).await;
        assert!(dump(&dir) == before, "the log should be unchanged");
        create(&leader, start).await.unwrap();
    }
    assert_eq!(leader.status().epoch, epoch);
    cluster.wipe(node).await;
    cluster.start(node).await;
    cluster.all_reach(leader.status().end).await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_with_committed_records_that_the_leader_lacks_stops() {
    for (forgotten, later) in [(7, 10), (40, 1)] {
        let mut cluster = Cluster::started().await;
        let leader = cluster.leader().await;
        register(&leader).await;
        cluster.all_reach(leader.status().end).await;
        let keeper = leader.node();
        let [restored, behind] = other_than(keeper)[..] else { panic!("there are three voters") };
        let backup = cluster.back_up(restored).await;
        cluster.start(restored).await;
        cluster.kill(behind).await;
        create_many(&leader, "forgotten", forgotten).await;
        drop(leader);
        cluster.kill(keeper).await;
        cluster.restore(restored, &backup).await;
        cluster.start(restored).await;
        cluster.start(behind).await;
        create_many(&*cluster.leader().await, "later", later).await;
        assert_stops(&mut cluster, keeper).await;
        cluster.stop_and_compare().await;
    }
}

/// Both histories begin in term 1. With no further election, their entries have equal ids and offsets.
#[tokio::test(start_paused = true)]
async fn a_voter_stops_if_the_others_have_founded_the_cluster_again() {
    for elections in [0, 3] {
        let mut cluster = Cluster::started().await;
        for _ in 0..elections {
            let node = cluster.leader().await.node();
            cluster.stop(node).await;
            cluster.start(node).await;
        }
        let leader = cluster.leader().await;
        register(&leader).await;
        create(&leader, "old").await.unwrap();
        cluster.all_reach(leader.status().end).await;
        drop(leader);
        cluster.kill(ONE).await;
        cluster.wipe(TWO).await;
        cluster.wipe(THREE).await;
        cluster.start(TWO).await;
        cluster.start(THREE).await;
        let leader = cluster.leader().await;
        register(&leader).await;
        create(&leader, "new").await.unwrap();
        drop(leader);
        assert_stops(&mut cluster, ONE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn new_voters_wait_for_the_voter_that_has_the_log() {
    let mut cluster = Cluster::formatted(|_| {});
    cluster.members.get_mut(&ONE).unwrap().config.static_voters = vec![ONE];
    let first = cluster.start(ONE).await;
    register(&first).await;
    create(&first, "orders").await.unwrap();
    drop(first);
    cluster.start(TWO).await;
    cluster.start(THREE).await;
    task::sleep(LONG).await;
    assert_eq!([TWO, THREE].map(|node| cluster.at(node).status().end), [Offset(0); 2], "a second cluster was founded");
    assert!(cluster.at(TWO).obstacles()[0].1.contains("controller.quorum.voters"));
    cluster.stop(ONE).await;
    task::sleep(LONG).await;
    cluster.members.get_mut(&ONE).unwrap().config.static_voters = ALL.to_vec();
    cluster.start(ONE).await;
    create(&*cluster.leader().await, "more").await.unwrap();
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_wiped_or_restored_follower_catches_up_in_an_idle_cluster() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    let node = other_than(leader.node())[0];
    let backup = cluster.back_up(node).await;
    cluster.start(node).await;
    create(&leader, "one").await.unwrap();
    for is_restored in [true, false] {
        task::sleep(Duration::from_secs(1)).await;
        if is_restored {
            cluster.restore(node, &backup).await
        } else {
            cluster.wipe(node).await
        }
        cluster.start(node).await;
        cluster.all_reach(leader.status().end).await;
    }
    drop(leader);
    cluster.stop_and_compare().await;
}

#[tokio::test(start_paused = true)]
async fn an_observer_keeps_committed_records_that_the_controllers_lost_at_every_start() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    create_many(&leader, "forgotten", 3).await;
    let broker = ObserverNode::formatted(|_| {});
    let (observer, ..) = broker.start(controllers_of(&cluster)).await;
    reaches(&observer, leader.status().end).await;
    drop(leader);
    for node in ALL {
        cluster.wipe(node).await;
    }
    for node in ALL {
        cluster.start(node).await;
    }
    assert!(reason(&observer).await.contains("diverges"));
    observer.shutdown().await;
    let before = dump(&broker.metadata_dir());
    let (observer, ..) = broker.start(controllers_of(&cluster)).await;
    assert!(reason(&observer).await.contains("diverges"));
    observer.shutdown().await;
    assert!(dump(&broker.metadata_dir()) == before, "the log should be unchanged");
}
