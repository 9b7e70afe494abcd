//! Controllers in three regions: long round trips, slow links, and entries that take seconds to transfer.

use std::time::Duration;

use host::{clock, task};
use openraft::async_runtime::WatchReceiver as _;

use super::kit::*;
use super::*;
use crate::files::batches::{MAX_BATCH, record_batches};
use crate::files::entry::Proposal;
use crate::voter::raft::{Message, propose};

/// Milliseconds from a request to its response.
const ROUND_TRIP_MS: u64 = 150;
/// 4 Mbit/s.
const SLOW_BYTES_PER_MS: u64 = 500;
const FAST_BYTES_PER_MS: u64 = 100_000;
/// The maximum number of partitions that one request may create. A request may write 10,000 records, and one of them is
/// the `TopicRecord`.
const MAX_PARTITIONS: i32 = 9_999;

async fn far_apart(bytes_per_ms: u64) -> Cluster {
    let mut cluster = Cluster::formatted(|_| {});
    cluster.net.far_apart(ROUND_TRIP_MS, bytes_per_ms);
    for node in ALL {
        cluster.start(node).await;
    }
    cluster
}

#[tokio::test(start_paused = true)]
async fn distant_voters_replace_a_killed_leader() {
    let mut cluster = far_apart(FAST_BYTES_PER_MS).await;
    for round in 0..10 {
        let started_at = clock::monotonic();
        let leader = cluster.leader().await;
        let (node, epoch) = (leader.node(), leader.status().epoch);
        if round == 0 {
            register(&leader).await;
        }
        create(&leader, &format!("t{round}")).await.unwrap();
        let took = started_at.elapsed_ms();
        assert!(took < 5_000, "round {round}: finding the leader and creating a topic took {took} ms");
        task::sleep(Duration::from_secs(30)).await;
        assert_eq!((leader.status().epoch, leader.status().active), (epoch, true), "round {round}: leadership lost");
        drop(leader);
        cluster.kill(node).await;
        let next = cluster.leader_among(&ALL.into_iter().filter(|other| *other != node).collect::<Vec<_>>()).await;
        assert!(next.status().epoch > epoch);
        drop(next);
        cluster.start(node).await;
    }
    let image = cluster.stop_and_compare().await;
    assert_eq!(image.topics().count(), 10);
}

#[tokio::test(start_paused = true)]
async fn creating_ten_thousand_partitions_over_slow_links_causes_no_election() {
    let mut cluster = far_apart(SLOW_BYTES_PER_MS).await;
    let leader = cluster.leader().await;
    for broker in ALL {
        register_as(&leader, broker).await;
    }
    cluster.all_reach(leader.status().end).await;
    let (node, epoch) = (leader.node(), leader.status().epoch);
    let started_at = clock::monotonic();
    create_on(&leader, "large", &ALL, MAX_PARTITIONS).await.unwrap();
    let commit_ms = started_at.elapsed_ms();
    cluster.all_reach(leader.status().end).await;
    eprintln!(
        "{MAX_PARTITIONS} partitions: committed after {commit_ms} ms, on all voters after {} ms",
        started_at.elapsed_ms()
    );
    // Allow 15 s: well above the 6 s that it can take to send the records to both followers, and well below the
    // clients' timeout of 30 s.
    assert!(commit_ms < 15_000, "creating the topic should take less than 15 s, but took {commit_ms} ms");
    for quorum in cluster.running() {
        assert_eq!((quorum.status().epoch, quorum.status().leader), (epoch, Some(node)), "{}", quorum.node());
    }
    drop(leader);
    cluster.kill(node).await;
    let next = cluster.leader_among(&ALL.into_iter().filter(|other| *other != node).collect::<Vec<_>>()).await;
    create_on(&next, "after", &ALL, 3).await.unwrap();
    cluster.start(node).await;
    cluster.all_reach(next.status().end).await;
    drop(next);
    let image = cluster.stop_and_compare().await;
    assert_eq!(image.topic("large").unwrap().partitions.size(), MAX_PARTITIONS as usize);
}

/// A new leader must not search the journal for the last entry of a follower that has them all: each step of a search
/// takes a round trip.
#[tokio::test(start_paused = true)]
async fn a_long_journal_does_not_slow_down_a_failover() {
    let mut cluster = far_apart(FAST_BYTES_PER_MS).await;
    let first = cluster.leader().await;
    register(&first).await;
    for topic in 0..100 {
        create(&first, &format!("t{topic}")).await.unwrap();
    }
    drop(first);
    // Take the fastest of several failovers, because a split vote may delay any one of them.
    let mut fastest_ms = u64::MAX;
    for _ in 0..3 {
        task::sleep(Duration::from_secs(5)).await;
        let node = cluster.leader().await.node();
        cluster.kill(node).await;
        let killed_at = clock::monotonic();
        cluster.leader_among(&other_than(node)).await;
        fastest_ms = fastest_ms.min(killed_at.elapsed_ms());
        cluster.start(node).await;
    }
    assert!(fastest_ms < 2_100, "the fastest failover took {fastest_ms} ms");
    cluster.stop_and_compare().await;
}

/// The journal is in memory. The slow follower never fails a request, but falls behind by 2 MB each second.
#[tokio::test(start_paused = true)]
async fn a_slow_follower_does_not_let_the_leaders_journal_grow() {
    let cluster = Cluster::started().await;
    let leader = cluster.leader().await;
    cluster.all_reach(leader.status().end).await;
    *cluster.net.throttled.lock() = Some(other_than(leader.node())[0]);
    // No term is 0, so these entries add nothing to the metadata log.
    let records = vec![vec![0; 500_000].into()];
    let batches = record_batches(Offset(0), LeaderEpoch(0), clock::now(), records, (MAX_BATCH, i32::MAX)).unwrap();
    let proposal = Proposal::new(batches.concat().into()).unwrap();
    let running = leader.parts.running();
    for written in 0..80 {
        propose(&running.raft, proposal.clone()).await.unwrap().await.unwrap().unwrap();
        task::sleep(Duration::from_millis(200)).await;
        assert_eq!(running.store.journal().purgeable(usize::MAX, 24 << 20), None, "after {written} entries");
    }
    register(&leader).await;
    cluster.all_reach(leader.status().end).await;
}

/// Each part counts as a sign of life from the leader, so an endless transfer would prevent every election.
#[tokio::test(start_paused = true)]
async fn a_transfer_ends_if_its_parts_are_accepted_and_the_whole_is_refused() {
    let cluster = far_apart(FAST_BYTES_PER_MS).await;
    let leader = cluster.leader().await;
    let peers = &leader.parts.peers;
    let vote = leader.parts.running().raft.metrics().borrow_watched().vote;
    // Only entries may come in parts.
    let whole = Message::Part { vote, transfer: 0, at: 0, total: 0, bytes: vec![0; 3 << 20].into() };
    let sent = task::timeout(LONG, peers.send_entries(peers.others().next().unwrap(), vote, &whole)).await;
    assert!(sent.expect("the transfer should end").is_err());
}
