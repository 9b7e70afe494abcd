//! The faults of a run: how they are drawn, and what they do.

use std::fmt;
use std::time::Duration;

use host::simulation::{Crash, Delay, DiskFaults, Machine, Timing};
use model::TopicPartition;
use seed::Dice;

use crate::backup;
use crate::calm;
use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::dns::Dns;
use crate::full_disk;
use crate::full_stop;
use crate::journal::Seconds;
use crate::node::{BROKER_PORT, metadata_dir};
use crate::plan::{Crashes, INTERNAL_PARTITIONS, Shape, TOPIC};
use crate::rare::Rare;
use crate::roles;
use crate::rot;
use crate::siege::{PEACE_MS, SIEGE_MS};
use crate::site::Site;
use crate::unmounted;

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

impl Victim {
    /// Returns the partition that the fault is aimed at, or else one of the checked topic.
    fn partition(self) -> TopicPartition {
        match self {
            Self::Leader(topic, index) | Self::Follower(topic, index) => TopicPartition::new(topic, index),
            Self::Node(_) | Self::ActiveController => TopicPartition::new(TOPIC, 0),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A controlled shutdown.
    Stop,
    /// A controlled shutdown of all nodes, after which one stays down for longer.
    FullStop,
    Crash(Crash),
    /// A crash at one of the next changes to the disk.
    CrashAtWrite(Crash),
    /// A crash of all nodes.
    Blackout(Crash),
    /// A crash of all nodes, in which one loses its disks.
    BlackoutAndWipe(Crash),
    /// Damage to synced files of one partition, on up to all of its replicas.
    Rot,
    /// Read errors in a segment of each replica of one partition, which pass.
    PassingReadErrors,
    UnreadableMetadata,
    /// The loss of all of a node's disks.
    Wipe,
    /// The loss of the disk that does not have the metadata log.
    WipeSecondDisk,
    /// A crash, after which nodes start without their second disks. The disks return at the end.
    UnmountedDisks(Crash),
    /// A copy of a partition's directory, which replaces it at the end, after a clean stop.
    Restore,
    Pause,
    /// A cut between the node and all others. Clients still reach it.
    Isolate,
    /// A cut between the node and all others, and all clients.
    Unplug,
    /// Holds back what other brokers send to a leader on their present connections. The leader is then isolated until
    /// it is fenced, and gets those requests after its return.
    LateRequests,
    /// A cut between the node and another one.
    CutLink,
    /// A cut between the node and some others, and at the end a crash, as after a slow disk.
    CutThenCrash(Crash),
    /// No other node reaches the node's broker. Its clients do, and the links of the controllers work.
    CutFollowers,
    /// A cut of what the node sends to some others.
    CutOutgoing,
    CutIncoming,
    /// A cut of one direction between the node and the clients.
    CutClients,
    ResetConnections,
    SlowMachine,
    /// Calls to one disk, or to the files of one partition, last for up to seconds.
    SlowDisk,
    /// Calls to one disk last for tenths of a second, which is too little for a stall or a timeout.
    SluggishDisk,
    /// No change to one disk ends before the fault does.
    FrozenDisk,
    /// A slow disk, and at the end a crash: of the node, or of all nodes if any may crash at once.
    SlowDiskThenCrash(Crash),
    FailingDisk,
    /// Something else fills a disk, to the last byte or nearly. The node must stay up.
    FullDisk,
    /// The same on all nodes.
    FullDisks,
    ClockJump,
    Dns(Dns),
    /// Errors and delays of the remote storage.
    FailingStore,
    /// A voter runs as a broker only, and then gets its controller role back.
    RunAsBroker,
    /// A voter restarts at another address.
    MoveController,
}

/// Ends a fault.
pub type Repair = Box<dyn FnOnce(&mut Cluster)>;

/// Draws the faults of a run.
pub fn draw(dice: &mut Dice, shape: &Shape) -> Vec<Fault> {
    let mut faults = match shape.outcast {
        Some(outcast) => draw_siege(dice, outcast),
        None if shape.has_only_planned_changes => draw_restarts(dice, shape),
        None if shape.crashes == Crashes::Never && dice.one_in(2) => draw_blips(dice, shape),
        None => draw_storm(dice, shape),
    };
    if shape.crashes != Crashes::Never && dice.one_in(2) {
        faults.extend(draw_dns(dice, shape, &faults));
    }
    // A copy that is older than `delete.retention.ms` brings deleted keys back.
    let may_restore = shape.crashes != Crashes::Never && shape.outcast.is_none() && !shape.cleanup.forgets_deletions;
    if may_restore && shape.replication.has_second_copy() && dice.one_in(3) {
        faults.extend(draw_restores(dice, &faults));
    }
    let is_stormy = shape.crashes != Crashes::Never && shape.outcast.is_none();
    if is_stormy && shape.has_dynamic_quorum && shape.controllers.len() > 1 {
        faults.extend(draw_changes_of_voters(dice, shape));
    }
    faults.extend(draw_unmounted_disks(dice, shape, &faults));
    faults
}

/// Draws changes of roles and addresses, one after the other. Only one voter moves: if all did, they could lose each
/// other for good.
fn draw_changes_of_voters(dice: &mut Dice, shape: &Shape) -> Vec<Fault> {
    const LONGEST_MS: u64 = 15_000;
    let mover = dice.pick(&shape.controllers);
    let mut faults = Vec::new();
    let mut at_ms = dice.below(STORM_MS);
    while at_ms + LONGEST_MS < STORM_MS {
        let voter = dice.pick(&shape.controllers);
        let (id, kind, lasts_ms) = if shape.brokers.contains(&voter) && !dice.one_in(3) {
            (voter, Kind::RunAsBroker, dice.within(3_000..=LONGEST_MS))
        } else {
            (mover, Kind::MoveController, 0)
        };
        faults.push(Fault { at_ms, lasts_ms, warning_ms: 0, victim: Victim::Node(id), kind, seed: dice.next_u64() });
        at_ms += lasts_ms + dice.within(2_000..=20_000);
    }
    faults
}

/// Draws at most one such fault. A disk that is away counts as lost meanwhile, so no other disk may lose records.
fn draw_unmounted_disks(dice: &mut Dice, shape: &Shape, others: &[Fault]) -> Option<Fault> {
    let loses_records = |fault: &Fault| {
        matches!(fault.kind, Kind::Wipe | Kind::WipeSecondDisk | Kind::BlackoutAndWipe(_) | Kind::Restore)
    };
    let is_storm = shape.crashes != Crashes::Never && shape.outcast.is_none();
    if shape.log_dirs.len() < 2 || !is_storm || shape.has_rot || others.iter().any(loses_records) {
        return None;
    }
    let crash = if shape.crashes == Crashes::KillsOnly { Crash::Kill } else { Crash::PowerOff };
    let lasts_ms = dice.within(3_000..=25_000);
    let at_ms = dice.below(STORM_MS - lasts_ms);
    let victim = Victim::Leader(TOPIC, dice.below(shape.partitions as u64) as i32);
    Some(Fault { at_ms, lasts_ms, warning_ms: 0, victim, kind: Kind::UnmountedDisks(crash), seed: dice.next_u64() })
}

/// Draws a few backups, for the victims of other faults.
fn draw_restores(dice: &mut Dice, others: &[Fault]) -> Vec<Fault> {
    let mut faults = Vec::new();
    for other in dice.some(3, others) {
        let lasts_ms = dice.within(1_000..=20_000);
        let at_ms = dice.below(STORM_MS - lasts_ms);
        faults.push(Fault { at_ms, lasts_ms, warning_ms: 0, kind: Kind::Restore, seed: dice.next_u64(), ..other });
    }
    faults
}

/// Draws slow DNS for a whole siege, or faults of DNS that begin just before other faults of a storm.
fn draw_dns(dice: &mut Dice, shape: &Shape, others: &[Fault]) -> Vec<Fault> {
    let mut faults = Vec::new();
    let mut free_from_ms = 0;
    for other in others {
        let at_ms = other.at_ms.saturating_sub(1);
        if at_ms < free_from_ms {
            continue;
        }
        let (dns, end_ms) = match shape.outcast {
            Some(_) => (Dns::Slow, SIEGE_MS),
            None => (dice.pick(&[Dns::Slow, Dns::Failing, Dns::Stale]), STORM_MS.min(at_ms + dice.within(1..=20_000))),
        };
        let kind = Kind::Dns(dns);
        faults.push(Fault { at_ms, lasts_ms: end_ms - at_ms, warning_ms: 0, kind, seed: dice.next_u64(), ..*other });
        free_from_ms = end_ms + 10_000;
    }
    faults
}

/// Draws pauses and cuts that Apache Kafka rides out: with the heartbeats around it, each is shorter than a session.
fn draw_blips(dice: &mut Dice, shape: &Shape) -> Vec<Fault> {
    const LONGEST_MS: u64 = 3_500;
    let mut faults = Vec::new();
    let mut at_ms = dice.below(3_000);
    while at_ms + LONGEST_MS < STORM_MS {
        let leader = Victim::Leader(TOPIC, dice.below(shape.partitions as u64) as i32);
        let victim = if dice.one_in(3) { Victim::Node(dice.pick(&shape.nodes())) } else { leader };
        let kind = dice.pick(&[Kind::Pause, Kind::Isolate, Kind::Isolate, Kind::CutOutgoing, Kind::CutIncoming]);
        let lasts_ms = dice.within(1_000..=LONGEST_MS);
        faults.push(Fault { at_ms, lasts_ms, warning_ms: 0, victim, kind, seed: dice.next_u64() });
        at_ms += lasts_ms + dice.within(6_000..=10_000);
    }
    faults
}

/// Draws clean restarts, with time in between for each node to get back in sync.
fn draw_restarts(dice: &mut Dice, shape: &Shape) -> Vec<Fault> {
    const LONGEST_MS: u64 = 3_000;
    let mut faults = Vec::new();
    let mut at_ms = dice.below(3_000);
    while at_ms + LONGEST_MS < STORM_MS {
        let leader = Victim::Leader(TOPIC, dice.below(shape.partitions as u64) as i32);
        let victim = dice.pick(&[leader, leader, Victim::ActiveController]);
        let (lasts_ms, warning_ms) = (dice.within(1..=LONGEST_MS), dice.below(50));
        faults.push(Fault { at_ms, lasts_ms, warning_ms, victim, kind: Kind::Stop, seed: dice.next_u64() });
        at_ms += lasts_ms + dice.within(8_000..=12_000);
    }
    faults
}

/// Draws one fault that lasts throughout, or one after the other.
fn draw_siege(dice: &mut Dice, outcast: i32) -> Vec<Fault> {
    use Kind as K;
    let crashes = [K::Stop, K::Crash(Crash::Kill), K::Crash(Crash::PowerOff), K::FailingDisk, K::FullDisk];
    let kinds = [&crashes[..], &[K::Pause, K::Unplug, K::SluggishDisk, K::SluggishDisk], &[K::FrozenDisk; 4]].concat();
    let (mut faults, mut at_ms, is_endless) = (Vec::new(), PEACE_MS, dice.one_in(2));
    while at_ms < SIEGE_MS {
        let lasts_ms = if is_endless { SIEGE_MS } else { dice.within(1..=50_000) }.min(SIEGE_MS - at_ms);
        let (victim, kind) = (Victim::Node(outcast), dice.pick(&kinds));
        faults.push(Fault { at_ms, lasts_ms, warning_ms: dice.below(10), victim, kind, seed: dice.next_u64() });
        // Between two faults there is time to serve, so that short ones cannot add up to a long one that goes unnoticed.
        at_ms += lasts_ms + dice.within(8_000..=12_000);
    }
    faults
}

/// Draws the few kinds of faults that a storm has.
fn draw_kinds(dice: &mut Dice, shape: &Shape) -> Vec<Kind> {
    use Kind as K;
    if shape.crashes == Crashes::Never {
        return vec![K::SlowDisk, K::FrozenDisk];
    }
    let crash = if shape.crashes == Crashes::KillsOnly { Crash::Kill } else { Crash::PowerOff };
    let mut crashes = vec![K::Stop, K::FullStop, K::Crash(Crash::Kill), K::Crash(crash), K::FailingDisk];
    crashes.extend([K::CrashAtWrite(crash), K::SlowDiskThenCrash(crash), K::SlowDiskThenCrash(Crash::Kill)]);
    crashes.extend([K::CutThenCrash(crash); 2]);
    if shape.crashes == Crashes::OneAtATime {
        crashes.push(K::Wipe);
        crashes.extend((shape.log_dirs.len() > 1).then_some(K::WipeSecondDisk));
    } else {
        crashes.push(K::Blackout(crash));
        crashes.extend(shape.replication.has_second_copy().then_some(K::BlackoutAndWipe(crash)));
    }
    let cuts = [K::Pause, K::Isolate, K::CutLink, K::CutOutgoing, K::CutIncoming, K::CutClients, K::ResetConnections];
    let delays = [K::SlowMachine, K::SlowDisk, K::FrozenDisk, K::ClockJump];
    let mut kinds = Vec::new();
    for (most, family) in [(3, &crashes[..]), (3, &cuts[..]), (2, &delays[..])] {
        let count = dice.within(most / 3..=most) as usize;
        kinds.extend(dice.some(count, family));
    }
    // The source's nodes count among the destination's clients.
    if shape.site == Site::Destination {
        kinds.push(dice.pick(&[K::CutClients, K::Unplug]));
    }
    if dice.one_in(4) {
        kinds.extend([K::FullDisk, K::FullDisks]);
    }
    if shape.detects_broken_links() && dice.one_in(2) {
        kinds.push(K::CutFollowers);
    }
    kinds.extend(shape.has_store.then_some(K::FailingStore));
    kinds.extend(dice.one_in(4).then_some(K::LateRequests));
    // Other faults would end the transactions, and close the connections, before a late marker could meet them.
    if shape.has_old_transactions && dice.one_in(5) { vec![K::LateRequests] } else { kinds }
}

/// Draws faults of a few kinds. Many follow closely on the one before.
fn draw_storm(dice: &mut Dice, shape: &Shape) -> Vec<Fault> {
    use Kind as K;
    let kinds = draw_kinds(dice, shape);
    let mut faults = Vec::new();
    let mut at_ms = dice.below(3_000);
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
            // Long enough for the wait for a last leader to end.
            K::FullStop if dice.one_in(2) => (victim, lasts_ms + 40_000),
            // Long enough for the followers to complain.
            K::CutThenCrash(_) | K::CutFollowers => (victim, lasts_ms + 5_000),
            K::SlowDisk | K::FrozenDisk | K::FullDisk | K::FullDisks if dice.one_in(2) => {
                (victim, lasts_ms + dice.within(5_000..=20_000))
            }
            _ => (victim, lasts_ms),
        };
        let lasts_ms = lasts_ms.min(STORM_MS - at_ms);
        let warning_ms = dice.below(8 * shape.timing.network.usual_ms + 2);
        faults.push(Fault { at_ms, lasts_ms, warning_ms, victim, kind, seed: dice.next_u64() });
        let gap_ms = if dice.one_in(3) { 1_500 } else { longest_gap_ms };
        at_ms += if kinds == [K::LateRequests] { lasts_ms + 1_000 } else { dice.below(gap_ms) };
    }
    // Shortly before or after other faults, so that recoveries, truncations and elections meet the damage.
    for at in (0..faults.len()).filter(|_| shape.has_rot) {
        let at_ms = (faults[at].at_ms + dice.below(2_000)).saturating_sub(1_500).min(STORM_MS - 1);
        faults.push(Fault { at_ms, lasts_ms: 0, warning_ms: 0, kind: K::Rot, seed: dice.next_u64(), ..faults[at] });
        if dice.one_in(3) {
            let kind = dice.pick(&[K::PassingReadErrors, K::UnreadableMetadata]);
            // First, because a replica has one wound at a time.
            let at_ms = at_ms.saturating_sub(1);
            let lasts_ms = dice.within(5_000..=15_000).min(STORM_MS - at_ms);
            faults.push(Fault { at_ms, lasts_ms, warning_ms: 0, kind, seed: dice.next_u64(), ..faults[at] });
        }
    }
    faults
}

impl Fault {
    /// Draws a short absence of a node, which needs no repair.
    pub fn draw_crash(dice: &mut Dice, shape: &Shape) -> Self {
        let crash = if shape.crashes == Crashes::KillsOnly { Crash::Kill } else { Crash::PowerOff };
        let mut kinds = vec![Kind::Stop, Kind::Crash(Crash::Kill), Kind::Crash(crash)];
        kinds.extend((shape.crashes != Crashes::OneAtATime).then_some(Kind::Blackout(crash)));
        let leader = Victim::Leader(TOPIC, dice.below(shape.partitions as u64) as i32);
        let victim = dice.pick(&[leader, leader, Victim::ActiveController, Victim::Node(shape.brokers[0])]);
        let (lasts_ms, kind) = (dice.within(1..=2_000), dice.pick(&kinds));
        Self { at_ms: 0, lasts_ms, warning_ms: 0, victim, kind, seed: dice.next_u64() }
    }

    /// Begins the fault, unless it could lose records that Ottla does not promise to keep.
    pub fn begin(&self, cluster: &mut Cluster) -> Option<Repair> {
        let mut dice = Dice::new(self.seed);
        let id = cluster.find(self.victim, &mut dice);
        let (kind, lasts) = (self.kind, Seconds(self.lasts_ms));
        let is_admitted = match kind {
            Kind::Wipe => cluster.admit_wipe(id, false),
            Kind::BlackoutAndWipe(_) => cluster.survives_loss_of(id) && cluster.admit_wipe(id, true),
            Kind::Crash(_)
            | Kind::CrashAtWrite(_)
            | Kind::FailingDisk
            | Kind::WipeSecondDisk
            | Kind::UnmountedDisks(_) => cluster.admit_crash(id),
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
        let dir = dice.pick(&cluster.shape.log_dirs);
        let under = Some(dir.into());
        let sound = cluster.sound_disk();
        match kind {
            Kind::Stop => cluster.node(id).stop(),
            Kind::FullStop => full_stop::begin(cluster, id, &mut dice),
            Kind::Crash(crash) => cluster.node(id).crash(crash),
            Kind::CrashAtWrite(crash) => {
                machine.crash_in(dice.below(12), crash);
                return Some(Box::new(move |_| machine.cancel_crash()));
            }
            Kind::Blackout(crash) => black_out(cluster, crash, self.lasts_ms, &mut dice),
            Kind::BlackoutAndWipe(crash) => black_out_and_wipe(cluster, id, crash, self.lasts_ms, &mut dice),
            Kind::Restore => return backup::take(cluster, id, self.victim.partition(), dice),
            Kind::Rot => {
                rot::strike(cluster, id, self.victim, &mut dice);
                return None;
            }
            Kind::PassingReadErrors => return rot::sectors::strike_for_a_while(cluster, self.victim, &mut dice),
            Kind::UnreadableMetadata => {
                rot::sectors::strike_metadata(cluster, id, &mut dice);
                return None;
            }
            Kind::Wipe => cluster.node(id).wipe(),
            Kind::WipeSecondDisk => cluster.node(id).wipe_second_disk(),
            Kind::UnmountedDisks(crash) => return Some(unmounted::begin(cluster, id, crash, &mut dice)),
            Kind::Pause => {
                machine.pause();
                return Some(Box::new(move |_| machine.resume()));
            }
            Kind::Isolate => return cut(&[(&one, &others), (&others, &one)]),
            Kind::Unplug => {
                let all = [others, clients].concat();
                return cut(&[(&one, &all), (&all, &one)]);
            }
            Kind::LateRequests => {
                let time = Duration::from_millis(self.lasts_ms);
                others.iter().for_each(|other| other.hold_connections(&machine, BROKER_PORT, time));
                return None;
            }
            Kind::CutLink => return cut(&[(&one, &some[..1]), (&some[..1], &one)]),
            Kind::CutThenCrash(crash) => {
                let heal = cut(&[(&one, &some), (&some, &one)])?;
                return Some(Box::new(move |cluster| {
                    cluster.journal.count(Rare::CrashAfterCut);
                    crash_in_second_stage(cluster, id, crash, &mut dice);
                    heal(cluster);
                }));
            }
            Kind::CutFollowers => return Some(cut_followers(machine, others)),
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
            Kind::SlowDisk | Kind::SluggishDisk | Kind::FrozenDisk | Kind::SlowDiskThenCrash(_) | Kind::FailingDisk
                if cluster.node(id).has_broken_disk() =>
            {
                return None;
            }
            Kind::SlowDisk => {
                machine.set_disk_faults(slow_disk(&mut dice, dir, self.victim, sound));
                return speed_up_disk(id);
            }
            Kind::SluggishDisk => {
                let (sync_delay, write_delay, read_delay) = (Delay::up_to(200), Delay::up_to(20), Delay::up_to(100));
                machine.set_disk_faults(DiskFaults { under, sync_delay, write_delay, read_delay, ..sound });
                return speed_up_disk(id);
            }
            Kind::FrozenDisk => {
                machine.set_disk_faults(DiskFaults { under, frozen_until: Duration::from_millis(until_ms), ..sound });
                return speed_up_disk(id);
            }
            Kind::SlowDiskThenCrash(crash) => {
                machine.set_disk_faults(slow_disk(&mut dice, dir, self.victim, sound));
                let speed_up = speed_up_disk(id)?;
                return Some(Box::new(move |cluster| {
                    crash_in_second_stage(cluster, id, crash, &mut dice);
                    speed_up(cluster);
                }));
            }
            Kind::FailingDisk => {
                cluster.node(id).break_disk(failing_disk(&mut dice, dir, self.victim, sound));
                return mend_disk(id);
            }
            Kind::FullDisk => return Some(full_disk::fill(cluster, &[id], dir, &mut dice)),
            Kind::FullDisks => return Some(full_disk::fill(cluster, &cluster.shape.nodes(), dir, &mut dice)),
            Kind::FailingStore => {
                let [read_errors, write_errors, sync_errors] = [(); 3].map(|()| dice.pick(&[0.0, 0.1, 1.0]));
                let sync_delay = Delay::up_to(dice.pick(&[0, 500, 4_000]));
                let faults = DiskFaults { read_errors, write_errors, sync_errors, sync_delay, ..DiskFaults::default() };
                cluster.store.set_disk_faults(faults);
                return Some(Box::new(|cluster| cluster.store.set_disk_faults(DiskFaults::default())));
            }
            Kind::Dns(dns) => {
                dns.begin(&machine, &others, &mut dice);
                return Some(Box::new(move |_| Dns::end(&all)));
            }
            Kind::RunAsBroker => return Some(roles::run_as_broker(cluster, id)),
            Kind::MoveController => {
                roles::move_controller(cluster, id);
                return None;
            }
            Kind::ClockJump => {
                let ms = dice.pick(&[-600_000, -5_000, 5_000, 600_000]);
                machine.shift_wall_clock(ms);
                cluster.journal.count(Rare::ClockJumped);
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

fn cut_followers(leader: Machine, others: Vec<Machine>) -> Repair {
    for other in &others {
        other.cut_to_port(&leader, BROKER_PORT);
    }
    Box::new(move |_| others.iter().for_each(|other| other.heal_to_port(&leader, BROKER_PORT)))
}

/// Crashes all nodes, each for up to `longest_ms`.
pub fn black_out(cluster: &mut Cluster, crash: Crash, longest_ms: u64, dice: &mut Dice) {
    let until_ms = cluster.journal.now_ms() + longest_ms;
    for node in &mut cluster.nodes {
        node.crash(crash);
        node.down_until_ms = until_ms - dice.below(longest_ms);
    }
}

fn black_out_and_wipe(cluster: &mut Cluster, id: i32, crash: Crash, longest_ms: u64, dice: &mut Dice) {
    cluster.journal.count(Rare::WipedInBlackout);
    if calm::short_isr(cluster).is_some() {
        cluster.journal.count(Rare::WipedWithShortIsr);
    }
    cluster.note_loss(id);
    black_out(cluster, crash, longest_ms, dice);
    cluster.node(id).wipe();
}

fn crash_in_second_stage(cluster: &mut Cluster, id: i32, crash: Crash, dice: &mut Dice) {
    if cluster.shape.crashes != Crashes::OneAtATime && dice.one_in(2) {
        cluster.journal.tell("fault", format_args!("{crash:?} on all nodes"));
        black_out(cluster, crash, 3_000, dice);
    } else if cluster.admit_crash(id) {
        cluster.journal.tell("fault", format_args!("{crash:?} on node {id}"));
        cluster.node(id).crash(crash);
    }
}

/// Draws the errors of the disk with `dir`. Half of the time, only the syncs of one log fail. Otherwise some other call
/// would nearly always fail first, and no sync would leave records in the page cache.
fn failing_disk(dice: &mut Dice, dir: &str, victim: Victim, sound: DiskFaults) -> DiskFaults {
    if dice.one_in(2) {
        let log = match victim {
            Victim::Leader(topic, index) | Victim::Follower(topic, index) => format!("{dir}/{topic}-{index}").into(),
            _ => metadata_dir(),
        };
        return DiskFaults { under: Some(log), sync_errors: 1.0, ..sound };
    }
    let [read_errors, write_errors, sync_errors] = [(); 3].map(|()| dice.pick(&[0.0, 0.02, 0.3]));
    DiskFaults { under: Some(dir.into()), read_errors, write_errors, sync_errors, ..sound }
}

/// Draws the delays of the disk with `dir`. They may be limited to the partition that the fault is aimed at.
fn slow_disk(dice: &mut Dice, dir: &str, victim: Victim, sound: DiskFaults) -> DiskFaults {
    let under = match victim {
        Victim::Leader(topic, index) | Victim::Follower(topic, index) if dice.one_in(3) => {
            format!("{dir}/{topic}-{index}")
        }
        _ => dir.to_owned(),
    };
    DiskFaults {
        under: Some(under.into()),
        sync_delay: Delay::up_to(dice.pick(&[100, 2_000, 10_000])),
        write_delay: Delay::up_to(dice.pick(&[0, 50, 1_000])),
        read_delay: Delay::up_to(dice.pick(&[0, 50, 1_000])),
        uncached_reads: 0.5,
        ..sound
    }
}

/// Ends the delays of a disk, unless it has broken since.
fn speed_up_disk(id: i32) -> Option<Repair> {
    Some(Box::new(move |cluster| {
        if !cluster.node(id).has_broken_disk() {
            cluster.nodes[id as usize - 1].machine.set_disk_faults(cluster.sound_disk());
        }
    }))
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
