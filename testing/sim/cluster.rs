//! The nodes of a run, with the invariants that are checked while time passes.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use host::simulation::{Delay, DiskFaults, Machine, World};
use model::{NodeId, PartitionIndex};
use seed::Dice;

use crate::backup;
use crate::destination::Destination;
use crate::dice::Draw;
use crate::faults::Victim;
use crate::invariants::Invariants;
use crate::invariants::commits::Key;
use crate::journal::Journal;
use crate::node::Node;
use crate::plan::{Crashes, STORE, Shape};
use crate::rare::Rare;
use crate::rot::Wound;
use crate::site::Site;

/// How often the supervisor looks at the nodes, and a condition is tested.
const TICK_MS: u64 = 100;

pub struct Cluster {
    pub shape: Shape,
    /// By id, from 1.
    pub nodes: Vec<Node>,
    pub client_machines: Vec<Machine>,
    /// The machine whose disk has the [`STORE`].
    pub store: Machine,
    pub invariants: Invariants,
    pub journal: Arc<Journal>,
    /// The node that has crashed last, until it is in sync again.
    recovering: Option<i32>,
    /// The node that has lost its disks in a blackout, or is restored from a backup, until it is in sync again.
    refilling: Option<i32>,
    /// The voter that has lost its disk, until it has caught up with a leader.
    empty_voter: Option<i32>,
    /// The wounds whose files are deleted, by node. A power cut can bring them back.
    deleted_wounds: BTreeMap<(i32, Key), Wound>,
    /// The cluster that mirrors this one, once it has started.
    pub destination: Option<Box<Destination>>,
    pub world: Rc<World>,
}

/// The run has ended with a violation, which its journal has.
pub struct Violated;

impl Cluster {
    pub fn new(world: Rc<World>, shape: Shape, journal: Arc<Journal>) -> Self {
        let nodes = shape.nodes().into_iter().map(|id| Node::new(&world, id, &shape, journal.clone())).collect();
        let invariants = Invariants::new(journal.clone(), shape.cleanup);
        let (store, client_machines) = (world.add_machine(shape.site.store()), Vec::new());
        store.inspect(|| host::fs::create_dir_all_durably(STORE)).expect("the disk is empty");
        let (recovering, empty_voter, deleted_wounds) = (None, None, BTreeMap::new());
        let cluster = Self {
            shape,
            nodes,
            client_machines,
            store,
            invariants,
            journal,
            recovering,
            refilling: None,
            empty_voter,
            deleted_wounds,
            destination: None,
            world,
        };
        for node in &cluster.nodes {
            node.machine.set_disk_faults(cluster.sound_disk());
            node.machine.mount(STORE, &cluster.store);
        }
        cluster
    }

    pub fn node(&mut self, id: i32) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }

    /// Returns how a disk without a fault behaves.
    pub fn sound_disk(&self) -> DiskFaults {
        let loses_unsynced_names = self.shape.loses_unsynced_names;
        let (sync_delay, write_delay) = (Delay::up_to(2), Delay { usual_ms: 0, rare: 0.02, rare_ms: 10 });
        DiskFaults { sync_delay, write_delay, uncached_reads: 0.02, loses_unsynced_names, ..DiskFaults::default() }
    }

    /// Adds a machine for a client.
    pub fn add_client_machine(&mut self, name: &str) -> Machine {
        let machine = self.world.add_machine(name);
        machine.set_timing(self.shape.timing);
        machine.start(std::future::pending());
        self.client_machines.push(machine.clone());
        machine
    }

    /// Works on this cluster or on its destination. No time may pass meanwhile.
    pub fn at<T>(&mut self, site: Site, work: impl FnOnce(&mut Self) -> T) -> T {
        let cluster = match site {
            Site::Source => self,
            Site::Destination => &mut self.destination.as_mut().expect("the destination has started").cluster,
        };
        cluster.journal.clone().about(site, || work(cluster))
    }

    /// Ends the nodes and their clients for good. The destination goes on.
    pub fn switch_off(&mut self) {
        for node in &mut self.nodes {
            node.machine.kill();
            node.down_until_ms = u64::MAX;
        }
        let spared = self.destination.iter().flat_map(|it| &it.cluster.nodes);
        let is_own = |machine: &&Machine| spared.clone().all(|node| node.machine.name() != machine.name());
        self.client_machines.iter().filter(is_own).for_each(Machine::kill);
    }

    fn supervise(&mut self) {
        backup::restore(self);
        crate::unmounted::mount_due(self);
        if self.refilling.is_some_and(|id| self.has_recovered(id)) {
            self.refilling = None;
        }
        self.empty_voter
            .take_if(|id| self.nodes[*id as usize - 1].probe().is_some_and(|it| it.status.borrow().caught_up));
        self.nodes.iter_mut().for_each(Node::supervise);
    }

    /// Lets time pass until `end_ms`.
    pub fn run_to(&mut self, end_ms: u64) -> Result<(), Violated> {
        while self.journal.now_ms() < end_ms {
            self.supervise();
            let Self { world, nodes, invariants, journal, destination, .. } = self;
            if let Some(destination) = destination {
                journal.about(Site::Destination, || {
                    destination.tick();
                    destination.cluster.supervise();
                });
            }
            world.run_until(Duration::from_millis(TICK_MS.min(end_ms - journal.now_ms())), || {
                journal.set_now(world.elapsed().as_millis() as u64);
                invariants.check(nodes);
                if let Some(Destination { cluster, .. }) = destination.as_deref_mut() {
                    journal.about(Site::Destination, || cluster.invariants.check(&cluster.nodes));
                }
                journal.violation().is_some()
            });
            if let Some(panic) = world.panics().into_iter().next() {
                journal.violate("a task panics", panic);
            }
            self.forget_healed_wounds();
            if self.destination.is_some() {
                self.at(Site::Destination, Self::forget_healed_wounds);
            }
            self.verdict()?;
        }
        Ok(())
    }

    /// Lets time pass until there is no `obstacle`. It is a violation of `kind` if one is left after `limit_ms`.
    pub fn wait(
        &mut self,
        kind: &'static str,
        limit_ms: u64,
        obstacle: impl Fn(&Self) -> Option<String>,
    ) -> Result<(), Violated> {
        let deadline = self.journal.now_ms() + limit_ms;
        while let Some(obstacle) = obstacle(self) {
            if self.journal.now_ms() >= deadline {
                self.journal.violate(kind, obstacle);
                break;
            }
            self.run_to(self.journal.now_ms() + TICK_MS)?;
        }
        self.verdict()
    }

    pub fn verdict(&self) -> Result<(), Violated> {
        self.journal.violation().map_or(Ok(()), |_| Err(Violated))
    }

    /// Returns the node that a fault is aimed at, or any node if there is no such one.
    pub fn find(&self, victim: Victim, dice: &mut Dice) -> i32 {
        let image = self.invariants.metadata.newest();
        let partition = |topic, index| image.partition(topic, PartitionIndex(index));
        let found = match victim {
            Victim::Node(id) => Some(id),
            Victim::ActiveController => self.invariants.metadata.leader(),
            Victim::Leader(topic, index) => partition(topic, index).map(|it| it.leader.0),
            Victim::Follower(topic, index) => partition(topic, index)
                .and_then(|it| dice.some(2, &it.replicas).into_iter().find(|id| *id != it.leader))
                .map(|id| id.0),
        };
        found.filter(|id| *id > 0).unwrap_or_else(|| dice.pick(&self.shape.nodes()))
    }

    /// Returns true if the node may crash now, and then takes it for crashed.
    pub fn admit_crash(&mut self, id: i32) -> bool {
        if self.shape.crashes != Crashes::OneAtATime || !self.shape.brokers.contains(&id) {
            return true;
        }
        // The node may have the last good copy of a record, and not have synced it.
        let is_needed = self.nodes.iter().any(|node| node.id != id && !node.wounds.is_empty());
        let is_admitted = !is_needed && self.recovering.is_none_or(|other| other == id || self.has_recovered(other));
        if is_admitted {
            self.recovering = Some(id);
        }
        is_admitted
    }

    /// Returns true if the node may lose its disk now. `is_blackout` says that all other nodes crash with it.
    pub fn admit_wipe(&mut self, id: i32, is_blackout: bool) -> bool {
        if !self.shape.controllers.contains(&id) {
            return self.admit_crash(id);
        }
        let is_admitted = self.is_replaceable_voter(id, is_blackout) && self.admit_crash(id);
        if is_admitted {
            self.empty_voter = Some(id);
        }
        is_admitted
    }

    /// Returns true if the two other voters of a static quorum will keep the metadata without this one.
    fn is_replaceable_voter(&self, id: i32, is_blackout: bool) -> bool {
        let others = self.shape.controllers.iter().filter(|other| **other != id);
        let others = Vec::from_iter(others.map(|other| &self.nodes[*other as usize - 1]));
        let [one, other] = others[..] else { return false };
        if self.shape.has_dynamic_quorum || self.empty_voter.is_some_and(|empty| empty != id) {
            return false;
        }
        // In a blackout one of the two may be stale, unless damage could make one of them discard its metadata too.
        if is_blackout && others.iter().all(|node| node.spoiled_metadata.is_none()) {
            return true;
        }
        // A stale voter that keeps running may still take itself for the leader, and the empty voter would follow it.
        // So the two must agree on the leader and on the metadata.
        let view = |node: &Node| {
            let probe = node.probe()?;
            let status = probe.status.borrow();
            Some((status.leader?, status.epoch, probe.images.borrow().end))
        };
        view(one).is_some() && view(one) == view(other)
    }

    /// Returns true if the node would be the only one to have lost records, or to look as if it had.
    pub fn survives_loss_of(&self, id: i32) -> bool {
        let has_wounds = self.nodes.iter().any(|node| !node.wounds.is_empty());
        !has_wounds && self.refilling.is_none_or(|other| other == id) && !self.has_unfilled_replica_besides(id)
    }

    /// Keeps other nodes from losing records until this one is in sync again.
    pub fn note_loss(&mut self, id: i32) {
        self.refilling = Some(id);
    }

    /// Returns true if another replica of one of the node's partitions waits for its first records. An empty replica
    /// looks like a second lost disk.
    fn has_unfilled_replica_besides(&self, id: i32) -> bool {
        let image = self.invariants.metadata.newest();
        for topic in image.topics() {
            for (index, partition) in topic.partitions.iter().filter(|(_, it)| it.replicas.contains(&NodeId(id))) {
                let state = |node: &NodeId| self.invariants.replicas.last_state(node.0, (topic.id, index.0));
                let is_written = partition.replicas.iter().any(|node| state(node).end > 0);
                let has_commit = partition.replicas.iter().any(|node| state(node).high_watermark > 0);
                let is_filled =
                    |node: &NodeId| state(node).high_watermark > 0 || (has_commit && partition.isr.contains(node));
                if is_written && !partition.replicas.iter().all(|node| node.0 == id || is_filled(node)) {
                    return true;
                }
            }
        }
        false
    }

    /// Returns true if the node will keep what it has written, until the next fault is admitted.
    pub fn keeps_its_writes(&self, id: i32) -> bool {
        let node = &self.nodes[id as usize - 1];
        node.serves() && !node.has_broken_disk() && !node.machine.awaits_crash()
    }

    fn forget_healed_wounds(&mut self) {
        for node in &mut self.nodes {
            let healed = node.wounds.iter().filter(|(key, it)| self.invariants.replicas.has_healed(node, **key, it));
            for key in Vec::from_iter(healed.map(|(key, _)| *key)) {
                self.journal.tell("fault", format_args!("{} on node {} has healed", node.wounds[&key], node.id));
                if self.shape.site == Site::Destination {
                    self.journal.count(Rare::CopyHealed);
                }
                let wound = node.wounds.remove(&key);
                let deleted = wound.filter(|wound| !node.machine.inspect(|| host::fs::exists(&wound.path)));
                self.deleted_wounds.extend(deleted.map(|wound| ((node.id, key), wound)));
            }
            let is_back = |(id, key): &(i32, Key), wound: &mut Wound| {
                *id == node.id && !node.serves() && !node.wounds.contains_key(key) && wound.is_open(node)
            };
            let back = Vec::from_iter(self.deleted_wounds.extract_if(.., is_back));
            node.wounds.extend(back.into_iter().map(|((_, key), wound)| (key, wound)));
        }
    }

    fn has_recovered(&self, id: i32) -> bool {
        let image = self.invariants.metadata.newest();
        let mut partitions = image.topics().flat_map(|topic| topic.partitions.values());
        self.keeps_its_writes(id)
            && partitions.all(|it| it.isr.contains(&NodeId(id)) || !it.replicas.contains(&NodeId(id)))
    }
}
