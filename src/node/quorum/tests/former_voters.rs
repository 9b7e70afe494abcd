//! A voter starts with a metadata log that does not fit its journal, mostly because it has run as a broker in between.
//! It must apply no record twice, and an election must go to the voter that has more records.

use std::time::Duration;

use host::task;

use super::dynamic::{try_add, until};
use super::foreign_logs::{append_records, written};
use super::kit::*;
use super::observer::{controllers_of, reaches};
use super::*;
use crate::files::journal::Journal;
use crate::files::position::synthetic_position;
use crate::state::metadata_state_machine::StateMachineError;
use crate::voter::start;

/// Returns three voters of a dynamic quorum that have a topic, and their ids, with the leader's first.
async fn started() -> (Cluster, [NodeId; 3]) {
    let mut cluster = Cluster::dynamic(3, |_| {});
    cluster.members.retain(|node, _| ALL.contains(node));
    for node in ALL {
        cluster.start(node).await;
    }
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "orders").await.unwrap();
    cluster.all_reach(leader.status().end).await;
    let others = other_than(leader.node());
    (cluster, [leader.node(), others[0], others[1]])
}

fn metadata_dir(cluster: &Cluster, node: NodeId) -> PathBuf {
    cluster.members[&node].dir.path().join(METADATA_DIR)
}

fn open_log(cluster: &Cluster, node: NodeId) -> log::MetadataLog {
    log::MetadataLog::open(&metadata_dir(cluster, node), &MetadataLogConfig::default(), host::clock::now()).unwrap()
}

/// Runs a stopped controller as a broker, until it has all committed records.
async fn run_as_broker(cluster: &Cluster, node: NodeId, takes_snapshots: bool) {
    let snapshot_bytes = if takes_snapshots { 1 } else { u64::MAX };
    let config = ObserverConfig {
        node_id: node,
        dir: cluster.members[&node].dir.path().to_owned(),
        static_voters: Vec::new(),
        log: MetadataLogConfig { snapshot_bytes, ..MetadataLogConfig::default() },
        fetch_max_bytes: 1 << 20,
        snapshot_max_bytes: 1 << 20,
    };
    let (broker, _) = Observer::start(config, None, Arc::new(controllers_of(cluster)), |_| {}).await.unwrap();
    let end = cluster.leader().await.status().end;
    reaches(&broker, end).await;
    broker.shutdown().await;
    let snapshots = snapshot::list(&metadata_dir(cluster, node)).unwrap();
    assert_eq!(snapshots.last().is_some_and(|id| id.end == end), takes_snapshots);
}

/// Writes a record that raises a leader epoch each time that it is applied.
async fn change_partition_leader(cluster: &Cluster) {
    cluster.leader().await.submit(Event::FenceBroker(NODE)).await.unwrap();
}

/// Asserts that all voters get the same metadata, and that no published image has gone back.
async fn assert_converges(mut cluster: Cluster) -> Image {
    for node in ALL {
        if cluster.members[&node].running.is_none() {
            cluster.start(node).await;
        }
    }
    let leader = cluster.leader().await;
    until("all voters have caught up", || cluster.running().all(|quorum| quorum.status().caught_up)).await;
    register_as(&leader, NodeId(8)).await;
    cluster.all_reach(leader.status().end).await;
    for quorum in cluster.running() {
        assert_eq!(quorum.watch().borrow().image, leader.watch().borrow().image, "on node {}", quorum.node());
    }
    assert!(cluster.members.values().all(|member| member.ends.lock().is_sorted()));
    drop(leader);
    cluster.stop_and_compare().await
}

#[tokio::test(start_paused = true)]
async fn a_former_voter_applies_no_record_twice() {
    for (is_removed, takes_snapshots) in [(true, true), (false, true), (true, false)] {
        let (mut cluster, [leader, _, former]) = started().await;
        if is_removed {
            cluster.at(leader).reconfiguration().remove(cluster.key(former)).await.unwrap();
        }
        cluster.stop(former).await;
        change_partition_leader(&cluster).await;
        run_as_broker(&cluster, former, takes_snapshots).await;
        cluster.start(former).await;
        if is_removed {
            try_add(&cluster, &cluster.at(leader), former).await.unwrap();
        }
        assert_converges(cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_journal_loses_the_election_to_a_voter_with_more_records() {
    for has_election in [false, true] {
        let (mut cluster, [leader, _, former]) = started().await;
        cluster.stop(former).await;
        if has_election {
            cluster.stop(leader).await;
            cluster.start(leader).await;
        }
        create(&*cluster.leader().await, "seen").await.unwrap();
        run_as_broker(&cluster, former, true).await;
        create(&*cluster.leader().await, "missed").await.unwrap();
        let leader = cluster.leader().await.node();
        let keeper = other_than(leader).into_iter().find(|node| *node != former).unwrap();
        cluster.kill(leader).await;
        // After a restart, the voter does not know that the last record is committed.
        cluster.kill(keeper).await;
        cluster.start(former).await;
        cluster.start(keeper).await;
        assert_eq!(cluster.leader().await.node(), keeper);
        assert!(assert_converges(cluster).await.topic("missed").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_journal_wins_the_election_against_a_voter_with_fewer_records() {
    let (mut cluster, [leader, behind, former]) = started().await;
    cluster.kill(former).await;
    let old_disk = cluster.back_up(behind).await;
    cluster.start(behind).await;
    create(&cluster.at(leader), "seen").await.unwrap();
    run_as_broker(&cluster, former, true).await;
    cluster.kill(leader).await;
    cluster.restore_keeping_identity(behind, &old_disk).await;
    cluster.start(behind).await;
    cluster.start(former).await;
    assert_eq!(cluster.leader().await.node(), former);
    assert!(assert_converges(cluster).await.topic("seen").is_some());
}

/// The new leader needs the returning voter to commit anything, and has applied less than that voter's snapshot has.
#[tokio::test(start_paused = true)]
async fn a_leader_that_has_not_applied_its_journal_takes_no_records_from_a_returning_voter() {
    let (mut cluster, [leader, keeper, former]) = started().await;
    let flushed = cluster.at(leader).status().end;
    cluster.stop(former).await;
    change_partition_leader(&cluster).await;
    run_as_broker(&cluster, former, true).await;
    register_as(&cluster.at(leader), NodeId(9)).await;
    cluster.kill(leader).await;
    cluster.kill(keeper).await;
    let log = open_log(&cluster, keeper);
    log.truncate(flushed, host::clock::now()).unwrap();
    log.close().unwrap();
    cluster.start(keeper).await;
    cluster.start(former).await;
    assert_eq!(cluster.leader().await.node(), keeper);
    assert!(assert_converges(cluster).await.brokers.contains_key(&NodeId(9)));
}

#[tokio::test(start_paused = true)]
async fn a_voter_whose_log_has_outlived_the_tail_of_its_journal_catches_up_in_an_idle_cluster() {
    for snapshot_bytes in [u64::MAX, 1] {
        let (mut cluster, [leader, _, voter]) = started().await;
        cluster.kill(voter).await;
        let journal = metadata_dir(&cluster, voter).join("raft-entries-00000000000000000000");
        let without_tail = host::fs::read(&journal).unwrap();
        // The voters' clocks are weeks apart, so retention could delete the log that is compared at the end.
        let log = MetadataLogConfig { snapshot_bytes, retention_ms: -1, ..MetadataLogConfig::default() };
        cluster.members.get_mut(&voter).unwrap().config.log = log;
        cluster.start(voter).await;
        change_partition_leader(&cluster).await;
        task::sleep(Duration::from_secs(2)).await;
        cluster.kill(voter).await;
        host::fs::write_atomically(&journal, &without_tail).unwrap();
        let voter = cluster.start(voter).await;
        let end = cluster.at(leader).status().end;
        until("the voter has caught up", || voter.status().caught_up).await;
        assert!(voter.status().end >= end);
        assert!(!voter.parts.state_machine.lock().is_unconfirmed());
        drop(voter);
        assert_converges(cluster).await;
    }
}

/// The first entry of a cluster has two batches: the LeaderChange, and the bootstrap records.
#[tokio::test(start_paused = true)]
async fn a_snapshot_within_an_entry_costs_the_journal_nothing() {
    let (mut cluster, [_, _, voter]) = started().await;
    let last_entry = cluster.at(voter).parts.running().store.journal().last();
    let kraft_state = cluster.at(voter).parts.state_machine.lock().kraft_state().0.clone();
    cluster.kill(voter).await;
    let dir = metadata_dir(&cluster, voter);
    let (_, first_batch) = dump(&dir).remove(0);
    let first_batch = model::batch::Batch::first(&first_batch).unwrap();
    let id = SnapshotId { end: first_batch.next_offset(), epoch: first_batch.leader_epoch() };
    let log = open_log(&cluster, voter);
    log.truncate(id.end, host::clock::now()).unwrap();
    log.close().unwrap();
    snapshot::write(&dir, id, (Timestamp(7), Timestamp(7)), &kraft_state, []).unwrap();
    assert_eq!(cluster.start(voter).await.parts.running().store.journal().last(), last_entry);
    assert_converges(cluster).await;
}

/// Returns the journal with which a stopped voter would start.
fn reconciled_journal(cluster: &Cluster, node: NodeId) -> Journal {
    let loaded = start::start(&cluster.members[&node].config, host::clock::now()).unwrap();
    loaded.state_machine.log().close().unwrap();
    loaded.journal
}

#[tokio::test(start_paused = true)]
async fn a_journal_does_not_stand_for_other_records_at_the_same_offsets() {
    let (mut cluster, [_, _, voter]) = started().await;
    let end = cluster.at(voter).status().end;
    cluster.kill(voter).await;
    append_records(&metadata_dir(&cluster, voter), &written(9, &["uncommitted"]));
    assert_eq!(reconciled_journal(&cluster, voter).end().epoch, LeaderEpoch(9));
    let log = open_log(&cluster, voter);
    log.truncate(end, host::clock::now()).unwrap();
    log.close().unwrap();
    append_records(&metadata_dir(&cluster, voter), &written(8, &["a", "bb"]));
    let position = reconciled_journal(&cluster, voter).last().and_then(synthetic_position).unwrap();
    assert_eq!((position.end, position.epoch), (end.plus(2), LeaderEpoch(8)));
}

#[tokio::test(start_paused = true)]
async fn a_record_that_the_image_has_is_not_applied_again() {
    let (mut cluster, [_, _, voter]) = started().await;
    cluster.kill(voter).await;
    let mut loaded = start::start(&cluster.members[&voter].config, host::clock::now()).unwrap();
    let [.., before_last, last] = &loaded.journal.entries()[..] else { panic!("the journal has entries") };
    // Move only the mark back.
    let mut snapshot = loaded.state_machine.to_snapshot();
    (snapshot.mark.id, snapshot.mark.position) = (Some(before_last.entry.log_id), before_last.after);
    loaded.state_machine.install(snapshot, host::clock::now()).unwrap();
    assert!(matches!(loaded.state_machine.apply(&last.entry), Err(StateMachineError::AppliedTwice(_))));
}
