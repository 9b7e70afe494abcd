//! A node founds a second cluster with the same id. It must stop, and the true cluster must not.

use std::time::Duration;

use host::task;

use super::dynamic::{purge_journals, try_add, until};
use super::kit::*;
use super::*;

/// Returns three voters that began with the first alone, and that one's files from then.
async fn grown() -> (Cluster, Backup) {
    let mut cluster = Cluster::dynamic(1, |_| {});
    register(&*cluster.start(ONE).await).await;
    let alone = cluster.back_up(ONE).await;
    let leader = cluster.start(ONE).await;
    for node in [TWO, THREE] {
        cluster.start(node).await;
        try_add(&cluster, &leader, node).await.unwrap();
    }
    create(&leader, "orders").await.unwrap();
    cluster.all_reach(leader.status().end).await;
    (cluster, alone)
}

async fn format_standalone(cluster: &mut Cluster, node: NodeId) {
    cluster.kill(node).await;
    format_with(cluster.members[&node].dir.path(), node, CLUSTER, InitialVoters::Standalone(endpoint(node)));
}

/// Starts a node that reaches nobody, until its term is ahead of all others.
async fn start_unseen(cluster: &mut Cluster, node: NodeId) {
    cluster.net.isolate(node);
    for _ in 0..6 {
        cluster.kill(node).await;
        cluster.start(node).await;
    }
    cluster.net.heal();
}

async fn assert_undisturbed(cluster: &Cluster, voters: &[NodeId]) {
    let leader = cluster.leader_among(voters).await;
    let epoch = leader.status().epoch;
    task::sleep(Duration::from_secs(15)).await;
    voters.iter().for_each(|node| assert_eq!(cluster.at(*node).status().failure, None));
    create(&leader, "later").await.unwrap();
    assert_eq!(leader.status().epoch, epoch);
}

#[tokio::test(start_paused = true)]
async fn a_node_does_not_found_a_cluster_that_exists() {
    let (mut cluster, _) = grown().await;
    format_standalone(&mut cluster, ONE).await;
    assert!(matches!(cluster.try_start(ONE).await, Err(StartError::SplitOff { .. })));
    cluster.net.isolate(ONE);
    assert!(matches!(cluster.try_start(ONE).await, Err(StartError::SplitOff { .. })), "it should remember");
}

#[tokio::test(start_paused = true)]
async fn a_second_cluster_stops_once_it_meets_the_first() {
    for has_company in [true, false] {
        let (mut cluster, _) = grown().await;
        purge_journals(&cluster).await;
        format_standalone(&mut cluster, ONE).await;
        cluster.members.get_mut(&ONE).unwrap().config.has_company = has_company;
        start_unseen(&mut cluster, ONE).await;
        assert_undisturbed(&cluster, &[TWO, THREE]).await;
        let reason = cluster.at(ONE).status().failure.expect("the stray should stop");
        assert!(reason.contains("an older cluster with the same id"), "{reason}");
        cluster.kill(ONE).await;
        assert!(matches!(cluster.try_start(ONE).await, Err(StartError::SplitOff { .. })));
    }
}

/// The clock of the first node is a week behind, so its cluster seems to be the older one.
#[tokio::test(start_paused = true)]
async fn a_stray_with_a_wrong_clock_does_not_stop_an_only_voter() {
    let mut cluster = Cluster::dynamic(1, |_| {});
    format_standalone(&mut cluster, TWO).await;
    register(&*cluster.start(TWO).await).await;
    start_unseen(&mut cluster, ONE).await;
    assert_undisturbed(&cluster, &[TWO]).await;
}

#[tokio::test(start_paused = true)]
async fn a_founder_on_a_disk_from_before_the_growth_does_not_start() {
    let (mut cluster, alone) = grown().await;
    cluster.restore_keeping_identity(ONE, &alone).await;
    cluster.leader_among(&[TWO, THREE]).await;
    let refusal = cluster.try_start(ONE).await.err().expect("the founder should not start").to_string();
    assert!(refusal.contains("before the quorum has grown"), "{refusal}");
    cluster.net.isolate(ONE);
    assert!(matches!(cluster.try_start(ONE).await, Err(StartError::SplitOff { .. })), "it should remember");
}

#[tokio::test(start_paused = true)]
async fn a_founder_on_a_disk_from_before_the_growth_stops_once_it_meets_the_others() {
    let (mut cluster, alone) = grown().await;
    cluster.restore_keeping_identity(ONE, &alone).await;
    start_unseen(&mut cluster, ONE).await;
    assert_undisturbed(&cluster, &[TWO, THREE]).await;
    let reason = cluster.at(ONE).status().failure.expect("the founder should stop");
    assert!(reason.contains("before the quorum has grown"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn the_founder_of_a_static_quorum_stops_too() {
    let mut cluster = Cluster::dynamic(1, |_| {});
    cluster.wipe(ONE).await;
    let founder = &mut cluster.members.get_mut(&ONE).unwrap().config;
    (founder.static_voters, founder.bootstrap_servers) = (vec![ONE], Vec::new());
    register(&*cluster.start(ONE).await).await;
    let alone = cluster.back_up(ONE).await;
    let leader = cluster.start(ONE).await;
    leader.reconfiguration().upgrade(false).await.unwrap();
    for node in [TWO, THREE] {
        cluster.start(node).await;
        try_add(&cluster, &leader, node).await.unwrap();
    }
    drop(leader);
    cluster.restore_keeping_identity(ONE, &alone).await;
    cluster.start(ONE).await;
    assert_undisturbed(&cluster, &[TWO, THREE]).await;
    assert!(cluster.at(ONE).status().failure.is_some());
}

/// After a rebuild, or once retention has deleted its start, the log no longer shows that there were other voters.
#[tokio::test(start_paused = true)]
async fn a_shrunk_quorum_does_not_yield_to_former_voters_on_old_disks() {
    for keeps_whole_log in [true, false] {
        let (mut cluster, _) = grown().await;
        let mut old_disks = Vec::new();
        for node in [TWO, THREE] {
            old_disks.push((node, cluster.back_up(node).await));
            // Two voters that have not heard from the leader yet could elect one of themselves.
            let voter = cluster.start(node).await;
            until("the voter follows the leader", || voter.status().leader == Some(ONE)).await;
        }
        for node in [TWO, THREE] {
            cluster.at(ONE).reconfiguration().remove(cluster.key(node)).await.unwrap();
        }
        if !keeps_whole_log {
            let state_machine = cluster.at(ONE).parts.state_machine.clone();
            crate::state::scrubber::renew_now(&state_machine, "the test deletes the log".to_owned());
            assert!(state_machine.lock().log().start() > Offset(0));
        }
        cluster.kill(ONE).await;
        for (node, disk) in &old_disks {
            cluster.restore_keeping_identity(*node, disk).await;
        }
        for node in [TWO, THREE] {
            cluster.start(node).await;
        }
        cluster.leader_among(&[TWO, THREE]).await;
        cluster.start(ONE).await;
        assert_undisturbed(&cluster, &[ONE]).await;
    }
}

/// A static quorum lists a node id, whichever disk that node has.
#[tokio::test(start_paused = true)]
async fn an_only_voter_does_not_yield_to_a_static_quorum() {
    let mut cluster = Cluster::formatted(|_| {});
    cluster.start(TWO).await;
    cluster.start(THREE).await;
    cluster.leader().await;
    format_standalone(&mut cluster, ONE).await;
    cluster.members.get_mut(&ONE).unwrap().config.static_voters.clear();
    register(&*cluster.start(ONE).await).await;
    cluster.kill(ONE).await;
    let servers = ALL.map(endpoint).map(|it| (it.host, it.port)).to_vec();
    cluster.members.get_mut(&ONE).unwrap().config.bootstrap_servers = servers;
    cluster.start(ONE).await;
    assert_undisturbed(&cluster, &[ONE]).await;
}
