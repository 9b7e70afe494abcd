//! A second cluster, which mirrors the checked topic. Its time passes with that of the source, which owns it.

pub mod plan;

use std::sync::Arc;

use mirroring::{State, Tag};
use seed::Dice;

use self::plan::MirrorPlan;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::faults::Fault;
use crate::invariants::origin::Source;
use crate::plan::TOPIC;
use crate::rare::Rare;

pub struct Destination {
    pub clients: Arc<Clients>,
    source: Arc<Source>,
    dice: Dice,
    stage: Stage,
    /// When nodes crash, besides the faults of the plan.
    crashes_ms: Vec<u64>,
    pub cluster: Cluster,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Mirroring,
    StopOrdered,
    Stopping,
    Stopped,
}

impl Destination {
    /// Adds the machines, and starts the operator. Each cluster's nodes are cut off with the other's clients.
    pub fn start(plan: &MirrorPlan, beside: &mut Cluster, its_clients: &Arc<Clients>) -> Self {
        let mut cluster = Cluster::new(beside.world.clone(), plan.shape.clone(), beside.journal.clone());
        cluster.client_machines.extend(beside.nodes.iter().map(|node| node.machine.clone()));
        beside.client_machines.extend(cluster.nodes.iter().map(|node| node.machine.clone()));
        let source = Arc::new(Source::new(beside.invariants.commits.clone(), plan.skips_deleted));
        cluster.invariants.commits.lock().source = Some(source.clone());
        let clients = Clients::new(&cluster);
        clients.start_operator(&mut cluster, plan, its_clients.clone(), source.clone());
        let dice = Dice::new(!plan.seed);
        Self { clients, source, dice, stage: Stage::Mirroring, crashes_ms: Vec::new(), cluster }
    }

    /// Judges the failures that the mirror has logged, and crashes nodes around each step of its stop.
    pub fn tick(&mut self) {
        let journal = self.cluster.journal.clone();
        // The source loses no committed record, and keeps its topic.
        for failure in journal.take_mirror_failures() {
            journal.violate("a mirror gives up without a reason", failure.trim().to_owned());
        }
        let (stage, longest_ms) = match Tag::of(&self.cluster.invariants.metadata.newest(), TOPIC).map(|it| it.state) {
            Some(State::Stopped) => (Stage::Stopped, 3_000),
            Some(State::Stopping) => (Stage::Stopping, 100),
            _ if self.source.is_stop_ordered() => (Stage::StopOrdered, 1_500),
            _ => (Stage::Mirroring, 0),
        };
        if std::mem::replace(&mut self.stage, stage) != stage && self.dice.one_in(2) {
            let delay_ms = if self.dice.one_in(3) { 0 } else { self.dice.within(0..=longest_ms) };
            self.crashes_ms.push(journal.now_ms() + delay_ms);
        }
        for _ in self.crashes_ms.extract_if(.., |at_ms| *at_ms <= journal.now_ms()) {
            Fault::draw_crash(&mut self.dice, &self.cluster.shape).begin(&mut self.cluster);
            if stage == Stage::Stopping && self.cluster.nodes.iter().any(|node| !node.serves()) {
                journal.count(Rare::CrashInStop);
            }
        }
    }

    pub fn needs_source(&self) -> bool {
        self.stage < Stage::Stopping
    }

    /// Returns true if the topic is open, and no more crashes are to come.
    pub fn has_stopped(&self) -> bool {
        self.stage == Stage::Stopped && self.crashes_ms.is_empty()
    }
}
