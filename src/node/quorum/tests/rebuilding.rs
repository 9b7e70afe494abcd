//! Rebuilds a quorum that has lost most of its voters.

use super::kit::*;
use super::observer::{ObserverNode, controllers_of, reaches};
use super::*;
use crate::recovery::{Archive, Choices, StoppedNode};

pub(super) fn stopped(config: &QuorumConfig) -> StoppedNode {
    let (dir, endpoints) = (config.dir.clone(), config.endpoints.clone());
    StoppedNode { id: config.node_id, log_dirs: vec![dir.clone()], metadata_log_dir: dir, endpoints }
}

pub(super) fn rebuild(files: &[(String, Archive)], from: Option<&str>) -> anyhow::Result<Archive> {
    let choices =
        Choices { topic_ids: Vec::new(), from: from.map(str::to_owned), lost: vec![NODE], keeps_retention: false };
    Archive::parse(&recovery::rebuild(files, &choices, host::clock::now())?.archive.to_bytes()?)
}

/// Loses the two voters that have the topic `missed`. Returns a backup and a broker that have it too.
async fn lose_most(cluster: &mut Cluster) -> (Archive, ObserverNode) {
    for node in ALL {
        cluster.start(node).await;
    }
    register(&*cluster.leader().await).await;
    cluster.all_reach(cluster.leader().await.status().end).await;
    cluster.stop(ONE).await;
    create(&*cluster.leader().await, "missed").await.unwrap();
    let broker = ObserverNode::formatted(|_| {});
    let (observer, ..) = broker.start(controllers_of(cluster)).await;
    reaches(&observer, cluster.leader().await.status().end).await;
    observer.shutdown().await;
    let backup = recovery::backup(&controllers_of(cluster), &ClusterId(CLUSTER.into())).await.unwrap();
    cluster.wipe(TWO).await;
    cluster.wipe(THREE).await;
    (backup.archive, broker)
}

fn salvage_all(cluster: &Cluster) -> Vec<(String, Archive)> {
    let salvage = |node| recovery::salvage(&stopped(&cluster.members[&node].config), Timestamp(0)).unwrap().archive;
    ALL.map(|node| (node.to_string(), salvage(node))).to_vec()
}

async fn restore_and_check(cluster: &mut Cluster, rebuilt: &Archive) {
    for node in ALL {
        recovery::restore(&stopped(&cluster.members[&node].config), rebuilt).unwrap();
        cluster.start(node).await;
    }
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "later").await.unwrap();
    cluster.all_reach(leader.status().end).await;
    assert!(cluster.running().all(|quorum| quorum.watch().borrow().image.topic("missed").is_some()));
}

#[tokio::test(start_paused = true)]
async fn a_quorum_is_rebuilt_from_the_most_complete_copy() {
    for mut cluster in [Cluster::formatted(|_| {}), Cluster::dynamic(3, |_| {})] {
        let (backup, broker) = lose_most(&mut cluster).await;
        let first = stopped(&cluster.members[&ONE].config);
        assert!(recovery::restore(&first, &backup).unwrap_err().to_string().contains("ottla metadata rebuild"));
        let files = [salvage_all(&cluster), vec![("backup".to_owned(), backup)]].concat();
        let rebuilt = rebuild(&files, None).unwrap();
        restore_and_check(&mut cluster, &rebuilt).await;
        let (late, ..) = broker.start(controllers_of(&cluster)).await;
        reaches(&late, cluster.leader().await.status().end).await;
        cluster.stop(ONE).await;
        assert!(recovery::restore(&first, &rebuilt).unwrap_err().to_string().contains("has changed"));
        create(&*cluster.leader().await, "by-the-new-disks").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_quorum_that_went_on_without_records_does_not_pass_for_the_most_complete() {
    let mut cluster = Cluster::formatted(|_| {});
    let (backup, _) = lose_most(&mut cluster).await;
    for round in 0..4 {
        for node in ALL {
            cluster.start(node).await;
        }
        create(&*cluster.leader().await, &format!("meanwhile-{round}")).await.unwrap();
        for node in ALL {
            cluster.kill(node).await;
        }
    }
    let mut files = salvage_all(&cluster);
    assert!(files.iter().any(|(_, file)| file.epoch > backup.epoch && file.end > backup.end));
    files.push(("backup".to_owned(), backup));
    assert!(rebuild(&files, None).unwrap_err().to_string().contains("--from"));
    restore_and_check(&mut cluster, &rebuild(&files, Some("backup")).unwrap()).await;
}
