//! Three voters: elections, submitted events, crashes, network partitions, snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use host::task;

use super::kit::*;
use super::*;

#[tokio::test(start_paused = true)]
async fn three_voters_elect_a_leader_and_have_equal_logs() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    for topic in 0..20 {
        create(&leader, &format!("t{topic}")).await.unwrap();
    }
    for other in other_than(leader.node()) {
        let rejected = create(&cluster.at(other), "no").await.unwrap_err();
        assert_eq!(rejected, "this is not the active controller");
        let rejected = cluster.at(other).submit(Event::FenceBroker(NODE)).await.unwrap_err();
        assert_eq!(rejected, SubmitError::NotController { leader: Some(leader.node()) });
    }
    cluster.all_reach(leader.status().end).await;
    let description = leader.describe().unwrap();
    assert_eq!((description.leader, description.high_watermark), (leader.node(), leader.status().end));
    assert!(
        description.voters.iter().all(|voter| voter.last_fetch.0 > 0 && voter.log_end > Offset(0)),
        "{description:?}"
    );
    assert!(cluster.at(other_than(leader.node())[0]).describe().is_none());
    let image = cluster.stop_and_compare().await;
    assert_eq!(image.topics().count(), 20);
}

#[tokio::test(start_paused = true)]
async fn a_killed_leader_is_replaced_within_a_second() {
    let mut cluster = Cluster::started().await;
    for round in 0..4 {
        let leader = cluster.leader().await;
        if round == 0 {
            register(&leader).await;
        }
        create(&leader, &format!("before-{round}")).await.unwrap();
        let (node, epoch) = (leader.node(), leader.status().epoch);
        drop(leader);
        cluster.kill(node).await;
        let killed = host::clock::monotonic();
        let next = cluster.leader_among(&other_than(node)).await;
        create(&next, &format!("after-{round}")).await.unwrap();
        let gap = killed.elapsed_ms();
        assert!(gap < 1_000, "round {round}: {gap} ms without an active controller");
        assert!(next.status().epoch > epoch);
        cluster.start(node).await;
        cluster.all_reach(next.status().end).await;
    }
    let image = cluster.stop_and_compare().await;
    assert_eq!(image.topics().count(), 8, "no acknowledged topic should be lost");
}

/// Each voter has its own clock. A record's timestamp must come from the active controller's clock, whichever task or
/// thread writes the record.
#[tokio::test(start_paused = true)]
async fn record_timestamps_come_from_the_clock_of_the_leader_that_wrote_them() {
    let mut cluster = Cluster::started().await;
    let mut leaders = BTreeMap::new();
    for round in 0..3 {
        let leader = cluster.leader().await;
        if round == 0 {
            register(&leader).await;
        }
        create(&leader, &format!("t{round}")).await.unwrap();
        cluster.all_reach(leader.status().end).await;
        let node = leader.node();
        leaders.insert(leader.status().epoch, node);
        drop(leader);
        cluster.kill(node).await;
        cluster.leader_among(&other_than(node)).await;
        cluster.start(node).await;
    }
    cluster.stop(ONE).await;
    let mut seen = BTreeSet::new();
    for (offset, bytes) in dump(&cluster.members[&ONE].dir.path().join(METADATA_DIR)) {
        let batch = model::batch::Batch::first(&bytes).unwrap();
        if let Some(leader) = leaders.get(&batch.leader_epoch()) {
            let elapsed = batch.max_timestamp().ms_since(start_time(*leader));
            assert!(
                (0..60_000).contains(&elapsed),
                "the timestamp at {offset} is {elapsed} ms after the start of node {leader}"
            );
            seen.insert(*leader);
        }
    }
    assert!(seen.len() > 1, "several leaders should have written records: {seen:?}");
}

/// Both surviving voters are notified of the leader's death simultaneously and repeatedly.
#[tokio::test(start_paused = true)]
async fn repeated_reports_of_a_dead_leader_cause_no_split_vote() {
    let mut cluster = Cluster::started().await;
    for round in 0..20 {
        let node = cluster.leader().await.node();
        cluster.kill(node).await;
        let killed = host::clock::monotonic();
        let survivor_ids = other_than(node);
        let survivors: Vec<_> = survivor_ids.iter().map(|other| cluster.at(*other)).collect();
        let suspect = async {
            loop {
                survivors.iter().for_each(|quorum| quorum.suspect(node));
                task::sleep(Duration::from_millis(30)).await;
            }
        };
        tokio::select! {
            () = suspect => {}
            _ = cluster.leader_among(&survivor_ids) => {}
        }
        let gap = killed.elapsed_ms();
        assert!(gap < 600, "round {round}: {gap} ms without an active controller");
        drop(survivors);
        cluster.start(node).await;
    }
    cluster.stop_and_compare().await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_transfers_the_leadership_before_it_stops() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "one").await.unwrap();
    let node = leader.node();
    drop(leader);
    let begun = host::clock::monotonic();
    cluster.stop(node).await;
    let next = cluster.leader_among(&other_than(node)).await;
    let took = begun.elapsed_ms();
    assert!(took < 500, "the leadership transfer took {took} ms");
    create(&next, "two").await.unwrap();
    cluster.start(node).await;
    cluster.all_reach(next.status().end).await;
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_leadership_is_not_transferred_to_a_dead_follower() {
    for (dead, alive) in [(0, 1), (1, 0)] {
        let mut cluster = Cluster::started().await;
        let node = cluster.leader().await.node();
        let (followers, epoch) = (other_than(node), cluster.at(node).status().epoch);
        // Leave the cluster idle, so that the followers' logs are equal.
        task::sleep(Duration::from_secs(1)).await;
        cluster.kill(followers[dead]).await;
        cluster.stop(node).await;
        assert!(cluster.at(followers[alive]).status().epoch > epoch, "the live follower should be in a newer epoch");
        cluster.stop(followers[alive]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_majority_does_not_block_an_election() {
    let cluster = Cluster::started().await;
    let node = cluster.leader().await.node();
    let followers = other_than(node);
    // Leave the cluster idle, so that the leader sends only heartbeats.
    task::sleep(Duration::from_secs(1)).await;
    // The first follower still receives the heartbeats, but the leader gets no responses.
    cluster.net.cut(followers[0], node);
    cluster.net.cut(followers[1], node);
    cluster.net.cut(node, followers[1]);
    cluster.leader_among(&followers).await;
    cluster.net.heal();
    cluster.stop_and_compare().await;
}

#[tokio::test(start_paused = true)]
async fn events_fail_without_a_majority() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "before").await.unwrap();
    let old_end = leader.status().end;
    cluster.net.isolate(leader.node());
    // Create a topic before the leader notices its isolation. The entry reaches only the leader's disk, so the request
    // fails.
    let error = create(&leader, "lost").await.unwrap_err();
    assert!(error.contains("a majority of the controllers cannot be reached"), "{error}");
    let status = leader.status();
    assert_eq!((status.leader, status.majority, status.end), (None, false, old_end));
    assert!(leader.describe().is_none());
    assert_eq!(leader.submit(Event::FenceBroker(NODE)).await.unwrap_err(), SubmitError::NoMajority);

    let next = cluster.leader_among(&other_than(leader.node())).await;
    create(&next, "lost").await.unwrap();
    create(&next, "after").await.unwrap();
    cluster.net.heal();
    cluster.all_reach(next.status().end).await;
    assert_eq!(leader.status().leader, Some(next.node()));
    assert!(leader.watch().borrow().image.topic("after").is_some());
    drop((leader, next));
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_wakes_from_a_pause_does_not_describe_the_quorum() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    assert!(leader.describe().is_some());
    // The first poll moves the clock, and lets no other task run.
    let _ = pin!(tokio::time::advance(LONG)).poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(leader.status().leader, Some(leader.node()));
    assert!(leader.describe().is_none());
}

#[tokio::test(start_paused = true)]
async fn only_a_majority_confirms_a_high_watermark() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    cluster.net.isolate(other_than(leader.node())[0]);
    let start = host::clock::monotonic();
    for _ in 0..200 {
        assert_eq!(leader.describe_confirmed().await.unwrap().high_watermark, leader.status().end);
    }
    assert!(start.elapsed_ms() < 2_000, "it should not wait for the regular heartbeats");
    cluster.net.isolate(leader.node());
    assert!(leader.describe().is_some());
    assert!(leader.describe_confirmed().await.is_none());
}

/// When the network heals, the old leader does not know yet that another leader has been elected.
#[tokio::test(start_paused = true)]
async fn a_replaced_leader_does_not_resume_its_old_epoch() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    let (node, epoch) = (leader.node(), leader.status().epoch);
    cluster.net.isolate(node);
    let mut status = leader.watch_status();
    task::timeout(LONG, status.wait_for(|status| !status.majority)).await.unwrap().unwrap();
    assert!(!leader.status().active && leader.status().leader.is_none(), "{:?}", leader.status());
    let next = cluster.leader_among(&other_than(node)).await;
    cluster.net.heal();
    let resumed = status.wait_for(|status| status.epoch == epoch && (status.active || status.leader.is_some()));
    tokio::select! {
        resumed = resumed => panic!("the replaced leader resumed its old epoch: {:?}", *resumed.unwrap()),
        () = cluster.all_reach(next.status().end) => {}
    }
    assert_eq!(leader.status().leader, Some(next.node()));
    drop((leader, next));
    cluster.stop_and_compare().await;
}

/// The quorum has an active controller again once the network heals: either the old leader or a newly elected one.
#[tokio::test(start_paused = true)]
async fn the_quorum_recovers_after_all_voters_were_isolated() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    let epoch = leader.status().epoch;
    // Isolate all voters, so that none is elected.
    ALL.into_iter().for_each(|node| cluster.net.isolate(node));
    let mut status = leader.watch_status();
    task::timeout(LONG, status.wait_for(|status| !status.majority && !status.active)).await.unwrap().unwrap();
    cluster.net.heal();
    let next = cluster.leader().await;
    assert!(next.status().epoch >= epoch);
    create(&next, "after").await.unwrap();
    cluster.all_reach(next.status().end).await;
    drop((leader, next));
    cluster.stop_and_compare().await;
}

#[tokio::test(start_paused = true)]
async fn the_quorum_recovers_after_two_of_three_voters_restart() {
    let mut cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "before").await.unwrap();
    let node = leader.node();
    for other in other_than(node) {
        cluster.kill(other).await;
    }
    assert!(create(&leader, "maybe").await.unwrap_err().contains("majority"));
    drop(leader);
    for other in other_than(node) {
        cluster.start(other).await;
    }
    let leader = cluster.leader().await;
    // Retry and ignore the result: the failed attempt may have been committed after all. Either way, the topic exists.
    let _ = create(&leader, "maybe").await;
    create(&leader, "after").await.unwrap();
    cluster.all_reach(leader.status().end).await;
    drop(leader);
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 3);
}

/// A leader without a majority periodically pauses its heartbeats, so that the other voters can elect a new leader. The
/// test restarts a follower before, during and after such a pause.
#[tokio::test(start_paused = true)]
async fn the_quorum_recovers_when_one_of_two_dead_followers_returns() {
    for seconds in [3, 6, 10] {
        let mut cluster = Cluster::started().await;
        let followers = other_than(cluster.leader().await.node());
        task::sleep(Duration::from_secs(1)).await;
        cluster.kill(followers[0]).await;
        cluster.kill(followers[1]).await;
        task::sleep(Duration::from_secs(seconds)).await;
        cluster.start(followers[0]).await;
        cluster.leader().await;
        cluster.start(followers[1]).await;
        cluster.stop_and_compare().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_isolated_voter_does_not_depose_the_leader() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    let epoch = leader.status().epoch;
    let flapping = other_than(leader.node())[0];
    for round in 0..5 {
        cluster.net.isolate(flapping);
        task::sleep(Duration::from_secs(5)).await;
        create(&leader, &format!("t{round}")).await.unwrap();
        cluster.net.heal();
        cluster.all_reach(leader.status().end).await;
    }
    // Cut the network in one direction: the voter receives nothing from the leader, but its own messages arrive.
    cluster.net.cut(leader.node(), flapping);
    task::sleep(Duration::from_secs(5)).await;
    cluster.net.heal();
    create(&leader, "last").await.unwrap();
    assert_eq!((leader.status().epoch, leader.status().active), (epoch, true));
    cluster.all_reach(leader.status().end).await;
    drop(leader);
    cluster.stop_and_compare().await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_lags_too_far_gets_a_snapshot() {
    let mut cluster = Cluster::formatted(|config| config.log.snapshot_bytes = 20_000);
    for node in ALL {
        cluster.start(node).await;
    }
    let leader = cluster.leader().await;
    register(&leader).await;
    let lagging = other_than(leader.node())[0];
    cluster.kill(lagging).await;
    for topic in 0..60 {
        create(&leader, &format!("t{topic}")).await.unwrap();
    }
    // Purge the leader's journal (openraft's log), so that the killed voter can only catch up from a snapshot.
    let running = leader.parts.running();
    let raft = &running.raft;
    let last = running.store.journal().last().unwrap().index;
    raft.trigger().snapshot().await.unwrap();
    raft.wait(None)
        .metrics(|seen| seen.snapshot.is_some_and(|id| id.index >= last - 5), "a snapshot is taken")
        .await
        .unwrap();
    raft.trigger().purge_log(last - 5).await.unwrap();
    raft.wait(None).metrics(|seen| seen.purged.is_some(), "the journal is purged").await.unwrap();
    create(&leader, "behind").await.unwrap();

    let restarted = cluster.start(lagging).await;
    cluster.all_reach(leader.status().end).await;
    let from_start = restarted.fetch(Offset(0), LeaderEpoch(0), 1 << 20).unwrap();
    assert!(from_start.log_start > Offset(0), "the log should start after the snapshot");
    let Fetched::Snapshot(id) = from_start.fetched else { panic!("{from_start:?}") };
    let chunk = restarted.fetch_snapshot(id, 0, 1 << 20).unwrap();
    assert_eq!(chunk.bytes.len() as u64, chunk.size);
    assert_eq!(restarted.fetch_snapshot(id, 10, 7).unwrap().bytes, chunk.bytes.slice(10..17));
    // An observer goes on from the snapshot, even if an older one could not be deleted.
    let left_over = crate::files::snapshot::SnapshotId { epoch: LeaderEpoch(0), end: Offset(1) };
    restarted.parts.state_machine.lock().snapshots.add(left_over);
    assert!(matches!(restarted.fetch(id.end, id.epoch, 1 << 20).unwrap().fetched, Fetched::Batches(_)));
    drop(restarted);
    // Check that the snapshot survives a kill, and that the voter then helps to form a majority without the old leader.
    cluster.kill(lagging).await;
    cluster.start(lagging).await;
    cluster.all_reach(leader.status().end).await;
    let old_leader = leader.node();
    drop(leader);
    cluster.kill(old_leader).await;
    let next = cluster.leader().await;
    create(&next, "last").await.unwrap();
    cluster.start(old_leader).await;
    cluster.all_reach(next.status().end).await;
    drop(next);
    assert_eq!(cluster.stop_and_compare().await.topics().count(), 62);
}

#[tokio::test(start_paused = true)]
async fn an_observer_fetch_returns_batches_or_a_diverging_epoch() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "one").await.unwrap();
    let fetch = leader.fetch(Offset(0), LeaderEpoch(0), 1 << 20).unwrap();
    assert_eq!((fetch.log_start, fetch.high_watermark), (Offset(0), leader.status().end));
    let Fetched::Batches(bytes) = &fetch.fetched else { panic!("{fetch:?}") };
    let last = model::batch::Batches::new(bytes).last().unwrap().unwrap();
    assert_eq!(last.next_offset(), leader.status().end);
    let epoch = leader.status().epoch;
    let at_end = leader.fetch(leader.status().end, epoch, 1 << 20).unwrap();
    assert_eq!(at_end.fetched, Fetched::Batches(Bytes::new()));
    // An observer gets a diverging epoch if it fetches beyond the leader's log end, or with an epoch that the leader's
    // log does not have.
    let ahead = leader.fetch(leader.status().end.plus(5), epoch, 100).unwrap();
    assert_eq!(ahead.fetched, Fetched::Diverging { epoch, end: leader.status().end });
    let unknown = leader.fetch(Offset(3), LeaderEpoch(epoch.0 + 7), 100).unwrap();
    assert_eq!(unknown.fetched, Fetched::Diverging { epoch, end: leader.status().end });
    drop(leader);
    cluster.stop_and_compare().await;
}

#[tokio::test(start_paused = true)]
async fn invalid_messages_are_rejected() {
    use crate::voter::raft::{Envelope, Message, raft_id};
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    let envelope = Envelope {
        cluster: ClusterId(CLUSTER.into()),
        from: TWO,
        directory: Uuid::from_bytes([1; 16]),
        to: leader.node(),
    };
    let request = |envelope: Envelope| Message::PreVote { term: 9, last: None }.encode(&envelope);
    let other = Envelope { cluster: ClusterId("other".into()), ..envelope.clone() };
    assert_eq!(leader.serve(&request(other)).await.unwrap_err(), MessageError::OtherCluster);
    let non_voter = Envelope { from: NodeId(9), ..envelope.clone() };
    assert_eq!(leader.serve(&request(non_voter)).await.unwrap_err(), MessageError::NotAVoter);
    let misdirected = Envelope { to: NodeId(9), ..envelope.clone() };
    assert_eq!(leader.serve(&request(misdirected)).await.unwrap_err(), MessageError::OtherNode);
    assert!(matches!(leader.serve(b"GET / HTTP/1.1").await.unwrap_err(), MessageError::Version(_)));
    assert!(leader.serve(&request(envelope.clone())).await.is_ok());
    // A forged vote request with a term near the maximum must be rejected and leave the epoch unchanged.
    let term = (1 << 31) - 2;
    let vote = openraft::Vote::new(term, raft_id(TWO));
    let forged = Message::Vote(openraft::raft::VoteRequest::new(vote, None));
    let before = leader.status().epoch;
    let rejected = leader.serve(&forged.encode(&envelope)).await.unwrap_err();
    assert!(matches!(rejected, MessageError::TermTooHigh { term: sent, .. } if sent == term), "{rejected:?}");
    assert_eq!(leader.status().epoch, before);
    drop(leader);
    cluster.stop_and_compare().await;
}
