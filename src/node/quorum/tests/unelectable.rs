//! The leader of a static quorum names the voters that run without `controller.quorum.voters`, and no others.

use std::time::Duration;

use host::task;

use super::dynamic::until;
use super::kit::*;
use super::*;

const FOUR: NodeId = FIVE[3];

/// Gives a controller `controller.quorum.bootstrap.servers` in place of `controller.quorum.voters`.
fn drop_static_voters(cluster: &mut Cluster, node: NodeId) {
    let config = &mut cluster.members.get_mut(&node).unwrap().config;
    config.static_voters.clear();
    config.bootstrap_servers = ALL.map(endpoint).map(|it| (it.host, it.port)).to_vec();
}

#[tokio::test(start_paused = true)]
async fn a_voter_without_the_static_voters_is_named_until_either_remedy_is_applied() {
    for is_upgraded in [false, true] {
        let mut cluster = Cluster::started().await;
        let changed = cluster.leader().await.node();
        cluster.stop(changed).await;
        drop_static_voters(&mut cluster, changed);
        let voter = cluster.start(changed).await;
        let leader = cluster.leader().await;
        until("the voter follows", || voter.status().caught_up).await;
        for _ in 0..20 {
            assert_eq!(leader.unelectable_voters(), [changed]);
            task::sleep(Duration::from_secs(1)).await;
        }
        if is_upgraded {
            leader.reconfiguration().upgrade(false).await.unwrap();
            until("the voter knows the voters", || voter.is_voter()).await;
        } else {
            drop(voter);
            cluster.stop(changed).await;
            cluster.members.get_mut(&changed).unwrap().config.static_voters = ALL.to_vec();
            cluster.start(changed).await;
        }
        until("the report ends", || leader.unelectable_voters().is_empty()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn neither_a_waiting_controller_nor_a_voter_that_has_missed_the_upgrade_is_named() {
    let mut cluster = Cluster::of(&FIVE[..4], |_| {});
    drop_static_voters(&mut cluster, FOUR);
    for node in &FIVE[..4] {
        cluster.start(*node).await;
    }
    let leader = cluster.leader().await;
    register(&leader).await;
    cluster.all_reach(leader.status().end).await;
    leader.reconfiguration().upgrade(true).await.unwrap();
    assert!(cluster.running().all(|quorum| quorum.unelectable_voters().is_empty()));

    let absent = other_than(leader.node())[0];
    *cluster.net.starved.lock() = Some(absent);
    leader.reconfiguration().upgrade(false).await.unwrap();
    cluster.kill(absent).await;
    *cluster.net.starved.lock() = None;
    drop_static_voters(&mut cluster, absent);
    let voter = cluster.start(absent).await;
    assert!(!voter.is_voter());
    until("the voter knows the voters", || voter.is_voter()).await;
    assert_eq!(leader.unelectable_voters(), []);
}
