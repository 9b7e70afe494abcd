//! Adds, removes, replaces and moves the voters of a dynamic quorum (KIP-853).

use std::time::Duration;

use host::task;
use openraft::async_runtime::WatchReceiver as _;

use super::kit::*;
use super::*;

const FOUR: NodeId = FIVE[3];

/// Waits until a condition holds.
pub(super) async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let holds = async {
        while !condition() {
            task::sleep(Duration::from_millis(50)).await;
        }
    };
    task::timeout(LONG, holds).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"));
}

/// Starts the first `running` controllers, of which the first `voters` are voters, and registers a broker.
async fn started(voters: usize, running: usize) -> Cluster {
    let mut cluster = Cluster::dynamic(voters, |_| {});
    for node in &FIVE[..running] {
        cluster.start(*node).await;
    }
    register(&*cluster.leader().await).await;
    cluster
}

pub(super) async fn try_add(cluster: &Cluster, leader: &Quorum, node: NodeId) -> Result<(), VoterChangeError> {
    let endpoints = cluster.members[&node].config.endpoints.clone();
    leader.reconfiguration().add(cluster.key(node), endpoints, Duration::from_secs(5)).await
}

async fn add(cluster: &Cluster, node: NodeId) {
    try_add(cluster, &*cluster.leader().await, node).await.unwrap();
}

/// Removes a voter, and asks again if it was the leader.
async fn remove(cluster: &Cluster, key: ReplicaKey) {
    let leader = cluster.leader().await;
    let mut result = leader.reconfiguration().remove(key).await;
    if leader.node() == key.id {
        assert!(matches!(result, Err(VoterChangeError::Submit(SubmitError::NotController { .. }))), "{result:?}");
        let others: Vec<NodeId> = FIVE.into_iter().filter(|node| *node != key.id).collect();
        result = cluster.leader_among(&others).await.reconfiguration().remove(key).await;
    }
    result.unwrap();
}

/// Commits a topic, and waits until all running controllers have it and name these voters.
async fn assert_works(cluster: &Cluster, topic: &str, voters: &[NodeId]) {
    let leader = cluster.leader().await;
    create(&leader, topic).await.unwrap();
    cluster.all_reach(leader.status().end).await;
    for quorum in cluster.running() {
        until(&format!("{} has the voters {voters:?}", quorum.node()), || quorum.voters() == voters).await;
        let recorded: Vec<ReplicaKey> =
            quorum.parts.state_machine.lock().dynamic_voters().iter().map(Voter::key).collect();
        assert_eq!(recorded.len(), voters.len());
        assert!(quorum.dynamic_voters().iter().all(|voter| recorded.contains(&voter.key())));
    }
}

/// Purges the applied entries of all journals, so that a controller that lacks them needs a snapshot.
pub(super) async fn purge_journals(cluster: &Cluster) {
    for quorum in cluster.running() {
        let raft = quorum.parts.running().raft.clone();
        let applied = raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index);
        raft.trigger().snapshot().await.unwrap();
        task::sleep(Duration::from_millis(1)).await;
        raft.trigger().purge_log(applied).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_quorum_grows_to_five_and_shrinks_to_another_single_voter() {
    let mut cluster = started(1, 5).await;
    assert_works(&cluster, "observed", &[ONE]).await;
    assert_eq!(cluster.at(ONE).describe().unwrap().observers.len(), 4);
    for count in 2..=5 {
        add(&cluster, FIVE[count - 1]).await;
        assert_works(&cluster, &format!("with-{count}"), &FIVE[..count]).await;
    }
    assert_eq!(cluster.at(ONE).status().epoch, LeaderEpoch(1), "adding a voter should need no election");
    for count in 1..5 {
        remove(&cluster, cluster.key(FIVE[count - 1])).await;
        assert_works(&cluster, &format!("without-{count}"), &FIVE[count..]).await;
    }
    cluster.kill(FIVE[4]).await;
    assert!(cluster.start(FIVE[4]).await.status().active);
    assert_works(&cluster, "alone", &FIVE[4..]).await;
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 10);
}

#[tokio::test(start_paused = true)]
async fn a_replaced_disk_does_not_count_until_it_is_added() {
    let mut cluster = started(3, 3).await;
    let leader = cluster.leader().await;
    let [wiped, other] = other_than(leader.node())[..] else { unreachable!() };
    let former = cluster.key(wiped);
    purge_journals(&cluster).await;
    cluster.wipe(wiped).await;
    cluster.start(wiped).await;
    assert_works(&cluster, "observed", &ALL).await;
    let advises =
        || leader.obstacles().iter().any(|(_, reason)| reason.ends_with("remove the voter, and add it again"));
    until("the leader reports the new disk", advises).await;
    assert!(matches!(try_add(&cluster, &leader, wiped).await, Err(VoterChangeError::Duplicate(..))));

    cluster.kill(other).await;
    assert!(create(&leader, "uncommitted").await.is_err(), "the new disk's acknowledgement was counted");
    let node = leader.node();
    drop(leader);
    cluster.kill(node).await;
    cluster.start(node).await;
    task::sleep(LONG).await;
    assert!(cluster.running().all(|quorum| quorum.status().leader.is_none()), "the new disk's vote was counted");

    cluster.start(other).await;
    assert_works(&cluster, "again", &ALL).await;
    remove(&cluster, former).await;
    add(&cluster, wiped).await;
    cluster.kill(node).await;
    assert_works(&cluster, "replaced", &ALL).await;
}

#[tokio::test(start_paused = true)]
async fn a_controller_joins_automatically_in_place_of_its_former_disk() {
    let mut cluster = Cluster::dynamic(1, |config| config.auto_join = true);
    for node in ALL {
        cluster.start(node).await;
    }
    until("all have joined", || cluster.at(ONE).voters() == ALL).await;
    register(&*cluster.leader().await).await;
    for node in ALL {
        cluster.wipe(node).await;
        cluster.start(node).await;
        let key = cluster.key(node);
        let has_it =
            |quorum: Arc<Quorum>| quorum.parts.state_machine.lock().dynamic_voters().iter().any(|it| it.key() == key);
        until("the new disk is a voter", || cluster.running().all(has_it)).await;
    }
    assert_works(&cluster, "replaced", &ALL).await;
}

#[tokio::test(start_paused = true)]
async fn a_truncated_change_is_undone() {
    let mut cluster = started(3, 4).await;
    assert_works(&cluster, "before", &ALL).await;
    let leader = cluster.leader().await;
    let (old, others) = (leader.node(), other_than(leader.node()));
    for other in &others {
        for node in [old, FOUR] {
            cluster.net.cut(node, *other);
            cluster.net.cut(*other, node);
        }
    }
    assert!(try_add(&cluster, &leader, FOUR).await.is_err());
    drop(leader);
    for node in [old, FOUR] {
        cluster.kill(node).await;
        assert_eq!(cluster.start(node).await.voters(), FIVE[..4], "an appended change should hold after a restart");
    }
    create(&*cluster.leader_among(&others).await, "meanwhile").await.unwrap();
    cluster.net.heal();
    assert_works(&cluster, "after", &ALL).await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_missed_all_changes_follows_and_elects_voters_that_it_does_not_know() {
    for needs_snapshot in [false, true] {
        let mut cluster = started(3, 5).await;
        cluster.kill(THREE).await;
        cluster.members.get_mut(&THREE).unwrap().config.bootstrap_servers.clear();
        assert_works(&cluster, "before", &ALL).await;
        for (new, old) in [(FOUR, ONE), (FIVE[4], TWO)] {
            add(&cluster, new).await;
            remove(&cluster, cluster.key(old)).await;
            cluster.kill(old).await;
        }
        if needs_snapshot {
            purge_journals(&cluster).await;
        }
        let leader = cluster.leader().await.node();
        cluster.kill(leader).await;
        cluster.start(THREE).await;
        assert_works(&cluster, "after", &FIVE[2..]).await;
        cluster.kill(THREE).await;
        assert_eq!(cluster.start(THREE).await.voters(), FIVE[2..]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_moves_is_found_and_recorded() {
    let mut cluster = started(2, 2).await;
    for node in [ONE, TWO] {
        cluster.kill(node).await;
        cluster.members.get_mut(&node).unwrap().config.endpoints[0].host = "second".into();
        cluster.start(node).await;
        let has_moved = |voter: &Voter| voter.id == node && voter.endpoints[0].host == "second";
        until("the move is recorded", || cluster.running().all(|it| it.dynamic_voters().iter().any(has_moved))).await;
        assert_works(&cluster, &format!("moved-{node}"), &[ONE, TWO]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn changes_that_would_stop_the_quorum_are_refused() {
    let mut cluster = started(3, 4).await;
    let leader = cluster.leader().await;
    let refusal = |result: Result<(), VoterChangeError>| result.unwrap_err().to_string();
    assert!(refusal(try_add(&cluster, &leader, FIVE[4]).await).starts_with("No Ottla controller responds"));
    let voters = leader.reconfiguration();
    let elsewhere = voters.add(cluster.key(FIVE[4]), vec![endpoint(FOUR)], LONG).await;
    assert!(refusal(elsewhere).starts_with("The controller at first:4 is ReplicaKey(id=4,"));
    assert!(refusal(voters.add(cluster.key(FOUR), Vec::new(), LONG).await).ends_with("listener CONTROLLER"));
    assert!(refusal(voters.remove(cluster.key(FOUR)).await).starts_with("Cannot remove voter"));
    *cluster.net.starved.lock() = Some(FOUR);
    create(&leader, "missed").await.unwrap();
    assert!(refusal(try_add(&cluster, &leader, FOUR).await).ends_with("lagging behind"));
    *cluster.net.starved.lock() = None;

    let [dead, alive] = other_than(leader.node())[..] else { unreachable!() };
    cluster.kill(dead).await;
    assert!(refusal(voters.remove(cluster.key(alive)).await).contains("would leave no majority"));
    assert_works(&cluster, "unchanged", &ALL).await;
    voters.remove(cluster.key(dead)).await.unwrap();
    voters.remove(cluster.key(alive)).await.unwrap();
    assert!(matches!(voters.remove(cluster.key(leader.node())).await, Err(VoterChangeError::NotFound(..))));
}

#[tokio::test(start_paused = true)]
async fn a_static_quorum_is_upgraded_once_all_voters_respond() {
    let mut cluster = Cluster::of(&FIVE[..4], |config| {
        if config.node_id == FOUR {
            (config.static_voters, config.bootstrap_servers) =
                (Vec::new(), vec![("first".into(), 1), ("first".into(), 2)]);
        }
    });
    for node in [ONE, TWO, FOUR] {
        cluster.start(node).await;
    }
    let leader = cluster.leader().await;
    register(&leader).await;
    assert_eq!(try_add(&cluster, &leader, FOUR).await, Err(VoterChangeError::Static("adding")));
    let error = leader.reconfiguration().upgrade(false).await.unwrap_err().to_string();
    assert!(error.starts_with("Voter 3 is not running"), "{error}");
    cluster.start(THREE).await;
    leader.reconfiguration().upgrade(true).await.unwrap();
    assert_eq!(leader.watch().borrow().kraft_version, 0);
    leader.reconfiguration().upgrade(false).await.unwrap();
    assert_eq!(leader.watch().borrow().kraft_version, 1);
    assert_eq!(leader.dynamic_voters().iter().map(Voter::key).collect::<Vec<_>>(), ALL.map(|node| cluster.key(node)));
    assert_works(&cluster, "upgraded", &ALL).await;
    add(&cluster, FOUR).await;
    drop(leader);

    // The new disk knows only `controller.quorum.voters`, so it takes itself for a static voter at first.
    let former = cluster.key(THREE);
    cluster.wipe(THREE).await;
    cluster.start(THREE).await;
    assert_works(&cluster, "observed", &FIVE[..4]).await;
    remove(&cluster, former).await;
    add(&cluster, THREE).await;
    assert_works(&cluster, "replaced", &FIVE[..4]).await;
    cluster.stop(ONE).await;
    let state = QuorumState::read(&cluster.members[&ONE].dir.path().join(METADATA_DIR)).unwrap().unwrap();
    assert_eq!(state.static_voters, None);
}

#[tokio::test(start_paused = true)]
async fn an_observer_with_a_later_term_gets_the_log() {
    let mut cluster = started(1, 1).await;
    let dir = cluster.members[&TWO].dir.path().join(METADATA_DIR);
    host::fs::create_dir_all(&dir).unwrap();
    let (leader, voted, voted_directory) = (NodeId::NONE, TWO, Uuid::ZERO);
    QuorumState { leader, epoch: LeaderEpoch(9), voted, voted_directory, static_voters: None }.write(&dir).unwrap();
    cluster.start(TWO).await;
    until("the observer has caught up", || cluster.at(TWO).status().caught_up).await;
    assert_works(&cluster, "observed", &[ONE]).await;
}

#[tokio::test(start_paused = true)]
async fn the_voters_of_a_log_without_a_journal_are_those_of_its_last_record() {
    let mut cluster = started(3, 5).await;
    cluster.kill(ONE).await;
    assert_works(&cluster, "before", &ALL).await;
    add(&cluster, FOUR).await;
    remove(&cluster, cluster.key(ONE)).await;
    assert_works(&cluster, "changed", &FIVE[1..4]).await;
    for node in FIVE {
        cluster.kill(node).await;
    }
    for node in FIVE {
        super::foreign_logs::remove_own_files(&cluster.members[&node].dir.path().join(METADATA_DIR));
        cluster.start(node).await;
    }
    assert_works(&cluster, "taken-over", &FIVE[1..4]).await;
    assert_eq!(cluster.at(ONE).watch().borrow().image.topics().count(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_is_formatted_as_standalone_again_does_not_disturb_the_quorum() {
    let mut cluster = started(3, 3).await;
    cluster.kill(ONE).await;
    format_with(cluster.members[&ONE].dir.path(), ONE, CLUSTER, InitialVoters::Standalone(endpoint(ONE)));
    cluster.members.get_mut(&ONE).unwrap().config.has_company = false;
    for round in 0..6 {
        for _ in 0..3 {
            cluster.kill(ONE).await;
            let _ = host::fs::remove_file(cluster.members[&ONE].dir.path().join(METADATA_DIR).join("raft-split-off"));
            cluster.start(ONE).await;
        }
        let restarted = [TWO, THREE][round % 2];
        cluster.kill(restarted).await;
        task::sleep(Duration::from_secs(5)).await;
        cluster.start(restarted).await;
        create(&*cluster.leader_among(&[TWO, THREE]).await, &format!("t{round}")).await.unwrap();
    }
    assert!([TWO, THREE].iter().all(|node| cluster.at(*node).status().failure.is_none()));
    assert_eq!(cluster.leader_among(&[TWO, THREE]).await.watch().borrow().image.topics().count(), 6);
}

#[tokio::test(start_paused = true)]
async fn a_lost_majority_returns_with_its_recorded_directory_ids() {
    let mut cluster = started(1, 3).await;
    add(&cluster, TWO).await;
    add(&cluster, THREE).await;
    assert_works(&cluster, "before", &ALL).await;
    let recorded = InitialVoters::Listed(cluster.at(THREE).dynamic_voters());
    for node in [ONE, TWO] {
        cluster.kill(node).await;
        format_with(cluster.members[&node].dir.path(), node, CLUSTER, recorded.clone());
    }
    for node in [ONE, TWO] {
        cluster.start(node).await;
    }
    assert_works(&cluster, "after", &ALL).await;
    assert_eq!(cluster.at(ONE).watch().borrow().image.topics().count(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_former_broker_becomes_a_voter() {
    let mut cluster = started(1, 1).await;
    let broker = observer::ObserverNode::formatted(|config| config.static_voters.clear());
    let (running, ..) = broker.start(observer::controllers_of(&cluster)).await;
    observer::reaches(&running, cluster.at(ONE).status().end).await;
    running.shutdown().await;

    let dir = cluster.members[&FIVE[1]].dir.path().join(METADATA_DIR);
    host::fs::create_dir_all(&dir).unwrap();
    for file in host::fs::list_dir(broker.metadata_dir()).unwrap() {
        host::fs::rename(&file.path, dir.join(&file.name)).unwrap();
    }
    cluster.start(FIVE[1]).await;
    assert_works(&cluster, "observed", &[ONE]).await;
    add(&cluster, FIVE[1]).await;
    assert_works(&cluster, "added", &FIVE[..2]).await;
}
