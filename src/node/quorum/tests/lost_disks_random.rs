//! Runs random schedules of one-way cuts, restarts, and disks that are wiped or restored from a backup. Checks that:
//!
//! - a majority of voters that reach each other both ways has a working controller within [`BOUND`];
//! - voters that run have the same log in the end, and the others have stopped and said why;
//! - unless a disk was lost, no voter stops or reports a conflict, and no acknowledged change is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use host::{clock, task};
use openraft::async_runtime::WatchReceiver as _;
use seed::Dice;

use super::kit::*;
use super::*;

/// The time in which a connected majority must commit a change, whatever the other voter does.
const BOUND: Duration = Duration::from_secs(15);
const STEPS: usize = 10;

struct History {
    cluster: Cluster,
    dice: Dice,
    backups: BTreeMap<NodeId, Backup>,
    has_lost_disk: bool,
    /// The brokers whose registrations were acknowledged; each change registers a new one.
    acknowledged: BTreeSet<NodeId>,
    changes: i32,
}

impl History {
    fn is_up(&self, node: NodeId) -> bool {
        self.cluster.members[&node].running.as_ref().is_some_and(|quorum| quorum.status().failure.is_none())
    }

    async fn start_stopped(&mut self, one_in: u64) {
        for node in ALL {
            if self.cluster.members[&node].running.is_none() && self.dice.below(one_in) == 0 {
                self.cluster.start(node).await;
            }
        }
    }

    async fn fault(&mut self, loses_disks: bool) {
        let node = ALL[self.dice.below(3) as usize];
        let other = other_than(node)[self.dice.below(2) as usize];
        let (fault, cluster) = (self.dice.below(if loses_disks { 14 } else { 9 }), &mut self.cluster);
        eprintln!("fault {fault} at {node}, {other}");
        match fault {
            0 => cluster.kill(node).await,
            1 => cluster.net.isolate(node),
            2 => cluster.net.cut(node, other),
            3 => cluster.net.block(node, other),
            4 => other_than(node).into_iter().for_each(|other| cluster.net.block(other, node)),
            5 | 6 => cluster.net.heal(),
            7 => task::sleep(Duration::from_millis(self.dice.below(1_000))).await,
            8 => {
                for quorum in cluster.running() {
                    let raft = quorum.parts.running().raft.clone();
                    let applied = raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index);
                    // A voter that has stopped rejects both.
                    let _ = (raft.trigger().snapshot().await, raft.trigger().purge_log(applied).await);
                }
            }
            9 | 10 => drop(self.backups.insert(node, cluster.back_up(node).await)),
            _ => {
                self.has_lost_disk = true;
                match self.backups.get(&node).filter(|_| fault > 11) {
                    Some(backup) => cluster.restore(node, backup).await,
                    None => cluster.wipe(node).await,
                }
                if self.dice.below(2) == 0 {
                    cluster.kill(other).await;
                }
            }
        }
    }

    /// Submits a change to each active controller among `nodes`. Returns the broker of an acknowledged one.
    async fn change(&mut self, nodes: &[NodeId]) -> Option<NodeId> {
        let mut last = None;
        for quorum in self.cluster.running().filter(|it| it.status().active && nodes.contains(&it.node())) {
            self.changes += 1;
            let broker = NodeId(100 + self.changes);
            let registered = task::timeout(Duration::from_millis(400), quorum.submit(registration(broker))).await;
            if let Ok(Ok(Reply::RegisterBroker(Ok(_)))) = registered {
                self.acknowledged.insert(broker);
                last = Some(broker);
            }
        }
        last
    }

    /// Returns true if a voter has stopped because of its log, or says that its log keeps it from working with another.
    fn has_reported_conflict(&self) -> bool {
        let mut is_reported = false;
        for quorum in self.cluster.running() {
            let failure = quorum.status().failure;
            assert!(failure.as_ref().is_none_or(|it| it.contains("diverge")), "{}: {failure:?}", quorum.node());
            is_reported |= failure.is_some() || quorum.obstacles().iter().any(|(_, it)| it.contains("diverge"));
        }
        is_reported
    }

    /// Returns true if two voters run, reach each other both ways, and have not said that their logs keep them apart:
    /// the logs diverge, or both are empty and wait for the third voter's. An empty voter also elects the other one
    /// only if it reaches the third voter.
    fn can_work(&self, one: NodeId, other: NodeId) -> bool {
        if !(self.is_up(one) && self.is_up(other) && self.cluster.net.connects(one, other)) {
            return false;
        }
        let says = |node: NodeId, about: &[NodeId], text: &str| {
            self.cluster.at(node).obstacles().iter().any(|(voter, it)| about.contains(voter) && it.contains(text))
        };
        let is_empty = |node: NodeId| self.cluster.at(node).parts.running().store.journal().last().is_none();
        let waits = is_empty(one) && is_empty(other) && [one, other].iter().any(|it| says(*it, &ALL, "does not found"));
        let withholds_vote = |voter: NodeId, candidate: NodeId| {
            let reaches_all =
                other_than(voter).into_iter().all(|it| self.is_up(it) && self.cluster.net.connects(voter, it));
            let leads = self.cluster.at(candidate).parts.running().raft.metrics().borrow_watched().state.is_leader();
            is_empty(voter) && !is_empty(candidate) && !leads && !reaches_all
        };
        let waits = waits || withholds_vote(one, other) || withholds_vote(other, one);
        !waits && !says(one, &[other], "diverge") && !says(other, &[one], "diverge")
    }

    /// Waits until a change is acknowledged by a voter of a majority that can work. Returns `None` if there is no such
    /// majority.
    async fn works(&mut self) -> Option<NodeId> {
        let deadline = clock::monotonic().plus(BOUND);
        loop {
            let has_partner = |one: &NodeId| other_than(*one).into_iter().any(|other| self.can_work(*one, other));
            let majority: Vec<NodeId> = ALL.into_iter().filter(has_partner).collect();
            if majority.is_empty() {
                return None;
            }
            if let Some(broker) = self.change(&majority).await {
                return Some(broker);
            }
            assert!(clock::monotonic() < deadline, "{majority:?} have no working controller: {}", self.describe());
            task::sleep(Duration::from_millis(100)).await;
        }
    }

    fn describe(&self) -> String {
        let describe = |quorum: Arc<Quorum>| {
            let raft = quorum.parts.running().raft.metrics().borrow_watched().to_string();
            format!("\n{}: {:?} {:?} {raft}", quorum.node(), quorum.status(), quorum.obstacles())
        };
        self.cluster.running().map(describe).collect()
    }

    /// Heals the network, and does what an operator is told to: wipes the voters that stop. Returns once all voters run
    /// and have applied a new change.
    async fn repair(&mut self) {
        self.cluster.net.heal();
        self.start_stopped(1).await;
        let mut deadline = clock::monotonic().plus(BOUND * 2);
        let mut last = None;
        let has =
            |it: &Quorum, broker| it.status().caught_up && it.watch().borrow().image.brokers.contains_key(&broker);
        while !last.is_some_and(|broker| ALL.into_iter().all(|it| self.is_up(it) && has(&self.cluster.at(it), broker)))
        {
            assert!(clock::monotonic() < deadline, "the voters neither agree nor stop: {}", self.describe());
            let is_reported = self.has_reported_conflict();
            assert!(self.has_lost_disk || !is_reported, "{}", self.describe());
            let mut to_wipe = ALL.into_iter().find(|node| !self.is_up(*node));
            if to_wipe.is_none() && last.is_none() {
                last = self.works().await;
                // Each voter has a history of its own, and says so: the operator chooses one to give up.
                let chosen = ALL[self.dice.below(3) as usize];
                to_wipe = (last.is_none() && ALL.into_iter().all(|node| self.is_up(node))).then_some(chosen);
            }
            if let Some(node) = to_wipe {
                self.cluster.wipe(node).await;
                self.cluster.start(node).await;
                (last, deadline) = (None, clock::monotonic().plus(BOUND * 2));
            }
            task::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Runs the random schedule that `seed` generates.
async fn history(seed: u64) {
    let mut dice = Dice::new(seed);
    let cluster = Cluster::formatted(|_| {});
    cluster.net.unreliable(seed + 1, [1, 5, 40][dice.below(3) as usize]);
    let (backups, acknowledged) = Default::default();
    let mut history = History { cluster, dice, backups, has_lost_disk: false, acknowledged, changes: 0 };
    history.start_stopped(1).await;
    history.works().await;
    for _ in 0..STEPS {
        history.fault(!seed.is_multiple_of(4)).await;
        history.start_stopped(2).await;
        if history.dice.below(2) == 0 {
            history.works().await;
        } else {
            history.change(&ALL).await;
        }
        let is_reported = history.has_reported_conflict();
        assert!(history.has_lost_disk || !is_reported, "{}", history.describe());
    }
    history.repair().await;
    let state = history.describe();
    let History { mut cluster, has_lost_disk, acknowledged, .. } = history;
    let images: Vec<AppliedImage> = cluster.running().map(|quorum| quorum.watch().borrow().clone()).collect();
    let mut batches = BTreeMap::new();
    for (node, applied) in ALL.into_iter().zip(&images) {
        assert!(images.iter().all(|other| other.end != applied.end || other.image == applied.image), "images differ");
        assert!(has_lost_disk || acknowledged.iter().all(|broker| applied.image.brokers.contains_key(broker)));
        cluster.kill(node).await;
        for (offset, batch) in dump(&cluster.members[&node].dir.path().join(METADATA_DIR)) {
            assert!(
                *batches.entry(offset).or_insert_with(|| batch.clone()) == batch,
                "the logs differ at {offset}: {state}"
            );
        }
    }
}

#[test]
fn logs_never_differ_silently_and_a_connected_majority_has_a_controller() {
    for seed in seed::series(12) {
        eprintln!("seed {seed}");
        // A runtime for each history, which ends the tasks of its lost messages.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(history(seed));
    }
}
