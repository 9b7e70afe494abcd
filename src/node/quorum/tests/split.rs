//! A node founds a second cluster with the same id. It must stop, and the true cluster must not.

use std::time::Duration;

use host::task;

use super::dynamic::{purge_journals, try_add};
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
async fn a_disk_from_the_time_of_a_single_voter_does_not_outvote_the_others() {
    let (mut cluster, alone) = grown().await;
    let path = cluster.members[&ONE].dir.path().join(storage::meta_properties::FILE_NAME);
    let identity = host::fs::read(&path).unwrap();
    cluster.restore(ONE, &alone).await;
    host::fs::write_atomically(&path, &identity).unwrap();
    start_unseen(&mut cluster, ONE).await;
    task::sleep(Duration::from_secs(15)).await;
    assert_undisturbed(&cluster, &[TWO, THREE]).await;
}
