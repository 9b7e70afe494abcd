//! The faults of a run: how they are drawn, and what they do.

use std::fmt;
use std::time::Duration;

use host::simulation::{Crash, Delay, DiskFaults, Machine, Timing};
use seed::Dice;

use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::journal::Seconds;
use crate::node::BROKER_PORT;
use crate::plan::{Crashes, INTERNAL_PARTITIONS, Shape, TOPIC};

/// The time during which there are faults.
pub const STORM_MS: u64 = 60_000;

#[derive(Clone, Debug)]
pub struct Fault {
    /// The time since the storm began.
    pub at_ms: u64,
    pub lasts_ms: u64,
    /// How long before the fault the clients are woken, so that it meets requests on their way.
    pub warning_ms: u64,
    victim: Victim,
    kind: Kind,
    /// Decides the details.
    seed: u64,
}

/// Names a node by what it does when the fault begins.
#[derive(Clone, Copy, Debug)]
pub enum Victim {
    Node(i32),
    ActiveController,
    Leader(&'static str, i32),
    Follower(&'static str, i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A controlled shutdown.
    Stop,
    Crash(Crash),
    /// A crash at one of the next changes to the disk.
    CrashAtWrite(Crash),
    /// A crash of all nodes.
    Blackout(Crash),
    /// The loss of all of a node's disks.
    Wipe,
    Pause,
    /// A cut between the node and all others. Clients still reach it.
    Isolate,
    /// Holds back what other brokers send to a leader on their present connections. The leader is then isolated until
    /// it is fenced, and gets those requests after its return.
    LateRequests,
    /// A cut between the node and another one.
    CutLink,
    /// A cut of what the node sends to some others.
    CutOutgoing,
    CutIncoming,
    /// A cut of one direction between the node and the clients.
    CutClients,
    ResetConnections,
    SlowMachine,
    SlowDisk,
    FailingDisk,
    FullDisk,
    ClockJump,
    /// Errors and delays of the remote storage.
    FailingStore,
}

/// Ends a fault.
pub type Repair = Box<dyn FnOnce(&mut Cluster)>;

/// Draws a few kinds of faults, and then faults of those kinds. Many follow closely on the one before.
pub fn draw(dice: &mut Dice, shape: &Shape) -> Vec<Fault> {
    use Kind as K;
    let crash = if shape.crashes == Crashes::KillsOnly { Crash::Kill } else { Crash::PowerOff };
    let worst = if shape.crashes == Crashes::OneAtATime { K::Wipe } else { K::Blackout(crash) };
    let crashes =
        [K::Stop, K::Crash(Crash::Kill), K::Crash(crash), K::CrashAtWrite(crash), worst, K::FailingDisk, K::FullDisk];
    let cuts = [K::Pause, K::Isolate, K::CutLink, K::CutOutgoing, K::CutIncoming, K::CutClients, K::ResetConnections];
    let mut kinds = Vec::new();
    for (most, family) in [(3, &crashes[..]), (3, &cuts[..]), (1, &[K::SlowMachine, K::SlowDisk, K::ClockJump][..])] {
        let count = dice.within(most / 3..=most) as usize;
        kinds.extend(dice.some(count, family));
    }
    kinds.extend(shape.has_store.then_some(K::FailingStore));
    kinds.extend(dice.one_in(4).then_some(K::LateRequests));
    // Other faults would end the transactions, and close the connections, before a late marker could meet them.
    if shape.has_old_transactions && dice.one_in(5) {
        kinds = vec![K::LateRequests];
    }
    let (mut faults, mut at_ms) = (Vec::new(), dice.below(3_000));
    let longest_gap_ms = dice.pick(&[4_000, 8_000, 14_000]);
    while at_ms < STORM_MS {
        let longest_ms = dice.pick(&[300, 3_000, 6_000, 15_000]);
        let lasts_ms = dice.within(1..=longest_ms);
        let partition = dice.below(shape.partitions as u64) as i32;
        let internal = dice.pick(&["__transaction_state", "__consumer_offsets"]);
        let victims = [
            Victim::Node(dice.pick(&shape.nodes())),
            Victim::ActiveController,
            Victim::Leader(TOPIC, partition),
            Victim::Leader(TOPIC, partition),
            Victim::Follower(TOPIC, partition),
            Victim::Leader(internal, dice.below(INTERNAL_PARTITIONS as u64) as i32),
        ];
        let (victim, kind) = (dice.pick(&victims), dice.pick(&kinds));
        let (victim, lasts_ms) = match kind {
            K::LateRequests => {
                let (victim, seed) = (Victim::Leader(TOPIC, partition), dice.next_u64());
                let (at_ms, lasts_ms) = (at_ms + dice.below(1_000), shape.session_ms + dice.below(1_000));
                if at_ms + lasts_ms < STORM_MS {
                    faults.push(Fault { at_ms, lasts_ms, warning_ms: 0, victim, kind: K::Isolate, seed });
                }
                (victim, lasts_ms + dice.within(5_000..=12_000))
            }
            _ => (victim, lasts_ms),
        };
        let lasts_ms = lasts_ms.min(STORM_MS - at_ms);
        let warning_ms = dice.below(8 * shape.timing.network.usual_ms + 2);
        faults.push(Fault { at_ms, lasts_ms, warning_ms, victim, kind, seed: dice.next_u64() });
        let gap_ms = if dice.one_in(3) { 1_500 } else { longest_gap_ms };
        at_ms += if kinds == [K::LateRequests] { lasts_ms + 1_000 } else { dice.below(gap_ms) };
    }
    faults
}

impl Fault {
    /// Begins the fault, unless it could lose records that Ottla does not promise to keep.
    pub fn begin(&self, cluster: &mut Cluster) -> Option<Repair> {
        let mut dice = Dice::new(self.seed);
        let id = cluster.find(self.victim, &mut dice);
        let (kind, lasts) = (self.kind, Seconds(self.lasts_ms));
        let is_admitted = match kind {
            Kind::Wipe => cluster.admit_wipe(id),
            Kind::Crash(_) | Kind::CrashAtWrite(_) | Kind::FailingDisk | Kind::FullDisk => cluster.admit_crash(id),
            _ => true,
        };
        if !is_admitted {
            cluster.journal.tell("fault", format_args!("{kind:?} on node {id} is left out: no promise covers it now"));
            return None;
        }
        cluster.journal.tell("fault", format_args!("{kind:?} on node {id} for {lasts} s"));
        let until_ms = cluster.journal.now_ms() + self.lasts_ms;
        let machine = cluster.node(id).machine.clone();
        let all: Vec<_> = cluster.nodes.iter().map(|node| node.machine.clone()).collect();
        let others: Vec<_> = all.iter().filter(|other| other.name() != machine.name()).cloned().collect();
        let (one, clients) = ([machine.clone()], cluster.client_machines.clone());
        let count = dice.within(1..=others.len() as u64) as usize;
        let some = dice.some(count, &others);
        let under = Some(dice.pick(&cluster.shape.log_dirs).into());
        let sound = cluster.sound_disk();
        match kind {
            Kind::Stop => cluster.node(id).stop(),
            Kind::Crash(crash) => cluster.node(id).crash(crash),
            Kind::CrashAtWrite(crash) => {
                machine.crash_in(dice.below(12), crash);
                return Some(Box::new(move |_| machine.cancel_crash()));
            }
            Kind::Blackout(crash) => {
                for node in &mut cluster.nodes {
                    node.crash(crash);
                    node.down_until_ms = until_ms - dice.below(self.lasts_ms);
                }
            }
            Kind::Wipe => cluster.node(id).wipe(),
            Kind::Pause => {
                machine.pause();
                return Some(Box::new(move |_| machine.resume()));
            }
            Kind::Isolate => return cut(&[(&one, &others), (&others, &one)]),
            Kind::LateRequests => {
                let time = Duration::from_millis(self.lasts_ms);
                others.iter().for_each(|other| other.hold_connections(&machine, BROKER_PORT, time));
                return None;
            }
            Kind::CutLink => return cut(&[(&one, &some[..1]), (&some[..1], &one)]),
            Kind::CutOutgoing => return cut(&[(&one, &some)]),
            Kind::CutIncoming => return cut(&[(&some, &one)]),
            Kind::CutClients if dice.one_in(2) => return cut(&[(&one, &clients)]),
            Kind::CutClients => return cut(&[(&clients, &one)]),
            Kind::ResetConnections => {
                some.iter().chain(&clients).for_each(|other| machine.reset_connections(other));
                return None;
            }
            Kind::SlowMachine => {
                let (usual, slow) = (cluster.shape.timing, Delay { usual_ms: 20, rare: 0.05, rare_ms: 1_500 });
                let task = Delay { usual_ms: 3, rare: 0.01, rare_ms: 500 };
                machine.set_timing(Timing {
                    network: slow,
                    blocking: slow,
                    task,
                    split_writes: 0.3,
                    window_bytes: 512,
                });
                return Some(Box::new(move |_| machine.set_timing(usual)));
            }
            Kind::SlowDisk | Kind::FailingDisk | Kind::FullDisk if cluster.node(id).has_broken_disk() => return None,
            Kind::SlowDisk => {
                let sync_delay = Delay::up_to(dice.pick(&[100, 2_000, 10_000]));
                machine.set_disk_faults(DiskFaults { under, sync_delay, uncached_reads: 0.5, ..sound });
                return mend_disk(id);
            }
            Kind::FailingDisk => {
                let [read_errors, write_errors, sync_errors] = [(); 3].map(|()| dice.pick(&[0.0, 0.02, 0.3]));
                cluster.node(id).break_disk(DiskFaults { under, read_errors, write_errors, sync_errors, ..sound });
                return mend_disk(id);
            }
            Kind::FullDisk => {
                let capacity = Some(machine.disk_used() + dice.below(2_000));
                cluster.node(id).break_disk(DiskFaults { capacity, ..sound });
                return mend_disk(id);
            }
            Kind::FailingStore => {
                let [read_errors, write_errors, sync_errors] = [(); 3].map(|()| dice.pick(&[0.0, 0.1, 1.0]));
                let sync_delay = Delay::up_to(dice.pick(&[0, 500, 4_000]));
                let faults = DiskFaults { read_errors, write_errors, sync_errors, sync_delay, ..DiskFaults::default() };
                cluster.store.set_disk_faults(faults);
                return Some(Box::new(|cluster| cluster.store.set_disk_faults(DiskFaults::default())));
            }
            Kind::ClockJump => {
                let ms = dice.pick(&[-600_000, -5_000, 5_000, 600_000]);
                machine.shift_wall_clock(ms);
                return Some(Box::new(move |_| machine.shift_wall_clock(-ms)));
            }
        }
        cluster.node(id).down_until_ms = until_ms;
        None
    }
}

/// Cuts what each of some machines sends to each of some others.
fn cut(directions: &[(&[Machine], &[Machine])]) -> Option<Repair> {
    let mut links = Vec::new();
    for (senders, receivers) in directions {
        links.extend(senders.iter().flat_map(|from| receivers.iter().map(move |to| (from.clone(), to.clone()))));
    }
    links.iter().for_each(|(from, to)| from.cut_to(to));
    Some(Box::new(move |_| links.iter().for_each(|(from, to)| from.heal_to(to))))
}

fn mend_disk(id: i32) -> Option<Repair> {
    Some(Box::new(move |cluster| {
        let sound = cluster.sound_disk();
        cluster.node(id).mend_disk(sound);
    }))
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?} on {:?} after {} s, for {} s",
            self.kind,
            self.victim,
            Seconds(self.at_ms),
            Seconds(self.lasts_ms)
        )
    }
}
