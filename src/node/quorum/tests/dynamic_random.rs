//! Runs random schedules in which voters are added and removed while controllers crash, lose their disks and are cut
//! off. Checks that no epoch has two leaders, that no acknowledged change is lost, and that all end with the same
//! voters and the same metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use host::task::{self, JoinSet};
use openraft::async_runtime::WatchReceiver as _;
use openraft::entry::RaftEntry;
use seed::Dice;

use super::dynamic::{purge_journals, until};
use super::kit::*;
use super::*;
use crate::files::voter_set::VoterSet;

struct History {
    cluster: Cluster,
    dice: Dice,
    /// The changes in progress. They go on while the next faults happen.
    changes: JoinSet<bool>,
    committed_changes: usize,
    acknowledged: BTreeSet<String>,
    leaders: BTreeMap<LeaderEpoch, NodeId>,
}

impl History {
    async fn step(&mut self) {
        let [node, other] = [(); 2].map(|()| FIVE[self.dice.below(5) as usize]);
        // Faults hit the leader more often than the others.
        let victim = self.cluster.net.active().filter(|_| self.dice.below(2) == 0).map_or(node, |it| it.node());
        match self.dice.below(16) {
            0 | 1 => self.cluster.kill(victim).await,
            2 => self.cluster.stop(victim).await,
            3 => self.cluster.net.isolate(victim),
            4 => self.cluster.net.cut(victim, other),
            5..=7 => self.cluster.net.heal(),
            8 => purge_journals(&self.cluster).await,
            9 => self.wipe(node).await,
            10 => task::sleep(Duration::from_millis(self.dice.below(3_000))).await,
            _ => {
                // Leave the change at a random stage, and let the next fault follow at once.
                self.begin_change(node);
                return task::sleep(Duration::from_millis(self.dice.below(60))).await;
            }
        }
        for node in FIVE {
            if self.cluster.members[&node].running.is_none() && self.dice.below(2) == 0 {
                self.cluster.start(node).await;
            }
        }
        task::sleep(Duration::from_millis(self.dice.below(1_200))).await;
    }

    /// Asks every controller that believes to be active to add the node, or to remove it if it is a voter.
    fn begin_change(&mut self, node: NodeId) {
        for leader in self.cluster.running().filter(|quorum| quorum.status().active) {
            let (voters, key) = (leader.reconfiguration().clone(), self.cluster.key(node));
            let recorded = leader.dynamic_voters().iter().map(Voter::key).find(|voter| voter.id == node);
            if recorded.is_some_and(|recorded| recorded == key) && self.dice.below(3) == 0 {
                continue;
            }
            self.changes.spawn(async move {
                match recorded {
                    Some(recorded) => voters.remove(recorded).await.is_ok(),
                    None => voters.add(key, vec![endpoint(node)], Duration::from_secs(2)).await.is_ok(),
                }
            });
        }
    }

    /// Replaces a node's disk, unless some voter set that may still count would lose its majority for good.
    async fn wipe(&mut self, node: NodeId) {
        while let Some(committed) = self.changes.join_next().await {
            self.committed_changes += usize::from(committed.unwrap());
        }
        let running: Vec<_> = self.cluster.running().collect();
        let mut sets = Vec::new();
        let latest = running.iter().map(|it| it.parts.state_machine.lock().mark().clone()).max_by_key(|mark| mark.id);
        let Some(latest) = latest.filter(|_| running.len() == FIVE.len()) else { return };
        sets.push(VoterSet::of(latest.members.membership()));
        for quorum in running {
            let entries = quorum.parts.running().store.journal().read(.., usize::MAX);
            let later = entries.iter().filter(|entry| Some(entry.log_id) > latest.id);
            sets.extend(later.filter_map(|entry| entry.get_membership().map(|voters| VoterSet::of(&voters))));
        }
        let survives = |key: &&ReplicaKey| key.id != node && self.cluster.key(key.id) == **key;
        if sets.iter().all(|voters| voters.keys.iter().filter(survives).count() > voters.keys.len() / 2) {
            self.cluster.wipe(node).await;
        }
    }

    async fn write_and_check(&mut self, step: usize) {
        let active: Vec<_> = self.cluster.running().filter(|quorum| quorum.status().active).collect();
        for quorum in active.iter().filter(|_| self.dice.below(2) == 0) {
            let name = format!("t{step}-{}", quorum.node());
            if let Ok(Ok(())) = task::timeout(Duration::from_millis(300), create(quorum, &name)).await {
                self.acknowledged.insert(name);
            }
        }
        for quorum in self.cluster.running() {
            let Status { leader, epoch, failure, .. } = quorum.status();
            assert_eq!(failure, None, "on {}", quorum.node());
            if let Some(leader) = leader {
                assert_eq!(*self.leaders.entry(epoch).or_insert(leader), leader, "epoch {epoch} has two leaders");
            }
            let state_machine = quorum.parts.state_machine.lock();
            let mut recorded = state_machine.dynamic_voters().to_vec();
            recorded.sort_by_key(|voter| voter.id);
            assert_eq!(VoterSet::of(state_machine.mark().members.membership()).dynamic, recorded);
        }
    }

    /// Heals the cluster, and checks that it commits and that every controller catches up.
    async fn finish(mut self) -> usize {
        self.cluster.net.heal();
        for node in FIVE {
            if self.cluster.members[&node].running.is_none() {
                self.cluster.start(node).await;
            }
        }
        let changes = self.changes.join_all().await.into_iter().filter(|is_committed| *is_committed).count();
        let cluster = self.cluster;
        task::sleep(Duration::from_secs(10)).await;
        // The output is shown only if the test fails.
        for quorum in cluster.running() {
            let (key, raft) =
                (cluster.key(quorum.node()), quorum.parts.running().raft.metrics().borrow_watched().to_string());
            eprintln!("{key}: {:?} {:?} {raft}", quorum.status(), quorum.obstacles());
        }
        // Commit twice: the first topic may reach a controller in a snapshot, which leaves no log to compare.
        let mut committed = 0;
        for turn in 0..10 {
            let leader = cluster.leader().await;
            if committed < 2 && create(&leader, &format!("last-{turn}")).await.is_ok() {
                cluster.all_reach(leader.status().end).await;
                committed += 1;
            }
        }
        assert_eq!(committed, 2, "the healed cluster should commit events");
        let state = |quorum: Arc<Quorum>| (quorum.status().end, quorum.dynamic_voters());
        until("all have the same voters", || cluster.running().all(|it| state(it) == state(cluster.at(ONE)))).await;
        let image = cluster.stop_and_compare().await;
        for name in self.acknowledged {
            assert!(image.topic(&name).is_some(), "the acknowledged topic {name} should exist");
        }
        self.committed_changes + changes
    }
}

/// Runs the schedule that `seed` generates. Returns the number of acknowledged changes of the voters.
async fn history(seed: u64) -> usize {
    let mut dice = Dice::new(seed);
    let mut cluster = Cluster::dynamic(1 + dice.below(4) as usize, |config| {
        (config.log.snapshot_bytes, config.log.segment_bytes) = (3_000, 8_192);
    });
    cluster.net.unreliable(seed + 1, [1, 5, 40][dice.below(3) as usize]);
    for node in FIVE {
        cluster.start(node).await;
    }
    register(&*cluster.leader().await).await;
    let (changes, acknowledged, leaders) = Default::default();
    let mut history = History { cluster, dice, changes, committed_changes: 0, acknowledged, leaders };
    for step in 0..60 {
        history.step().await;
        history.write_and_check(step).await;
    }
    history.finish().await
}

#[tokio::test(start_paused = true)]
async fn no_acknowledged_topic_is_lost_while_the_voters_change() {
    for seed in seed::series(seed::short_or_long(1, 4)) {
        eprintln!("seed {seed}");
        eprintln!("{} changes of the voters", history(seed).await);
    }
}
