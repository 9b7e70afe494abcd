//! Runs random schedules of crashes, network partitions and slow networks. Checks that no acknowledged metadata change
//! is lost, and that all logs end up equal.

use std::collections::BTreeSet;
use std::time::Duration;

use host::task;
use openraft::async_runtime::WatchReceiver as _;
use seed::Dice;

use super::kit::*;
use super::*;

/// Runs the random schedule that `seed` generates.
async fn history(seed: u64) {
    let mut dice = Dice::new(seed);
    // Every third seed uses slow links and large Raft entries, which are sent in parts. Some parts arrive twice.
    let far_apart = seed % 3 == 2;
    let mut cluster = Cluster::formatted(|config| {
        config.log.snapshot_bytes = 3_000;
        config.log.segment_bytes = if far_apart { 1 << 20 } else { 8_192 };
    });
    cluster.net.unreliable(seed + 1, [1, 5, 40][dice.below(3) as usize]);
    if far_apart {
        cluster.net.far_apart(100, 1_000);
    }
    for node in ALL {
        cluster.start(node).await;
    }
    let first = cluster.leader().await;
    register(&first).await;
    drop(first);
    let mut acknowledged = BTreeSet::new();
    for step in 0..40 {
        let node = ALL[dice.below(3) as usize];
        match dice.below(10) {
            0 => cluster.kill(node).await,
            1 => cluster.stop(node).await,
            2 => cluster.net.isolate(node),
            3 => cluster.net.cut(node, ALL[dice.below(3) as usize]),
            4 | 5 => cluster.net.heal(),
            6 => task::sleep(Duration::from_millis(dice.below(1_500))).await,
            7 => {
                for quorum in cluster.running() {
                    let raft = quorum.parts.running().raft.clone();
                    let applied = raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index);
                    raft.trigger().snapshot().await.unwrap();
                    raft.trigger().purge_log(applied).await.unwrap();
                }
            }
            _ => {}
        }
        for node in ALL {
            if cluster.members[&node].running.is_none() && dice.below(3) == 0 {
                cluster.start(node).await;
            }
        }
        let active = cluster.running().filter(|quorum| quorum.status().active).collect::<Vec<_>>();
        for quorum in active {
            let name = format!("t{step}-{}", quorum.node());
            let partitions = if far_apart && dice.below(6) == 0 { 2_000 } else { 1 };
            let created = create_on(&quorum, &name, &[NODE], partitions);
            if let Ok(Ok(())) = task::timeout(Duration::from_secs(5), created).await {
                acknowledged.insert(name);
            }
        }
        for (node, member) in &cluster.members {
            assert!(member.ends.lock().windows(2).all(|pair| pair[0] < pair[1]), "{node}: image offsets should grow");
        }
    }
    cluster.net.heal();
    for node in ALL {
        if cluster.members[&node].running.is_none() {
            cluster.start(node).await;
        }
    }
    let mut final_offset = None;
    for turn in 0..5 {
        let leader = cluster.leader().await;
        if let Ok(Ok(())) = task::timeout(LONG, create(&leader, &format!("last-{turn}"))).await {
            final_offset = Some(leader.status().end);
            break;
        }
    }
    cluster.all_reach(final_offset.expect("the healed cluster should commit events")).await;
    let image = cluster.stop_and_compare().await;
    for name in acknowledged {
        assert!(image.topic(&name).is_some(), "the acknowledged topic {name} should exist");
    }
}

#[tokio::test(start_paused = true)]
async fn no_acknowledged_topic_is_lost() {
    for seed in seed::series(seed::short_or_long(2, 6)) {
        eprintln!("seed {seed}");
        history(seed).await;
    }
}
