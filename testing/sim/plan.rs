//! What a seed stands for: a cluster, its clients, and its faults.

use std::collections::BTreeSet;
use std::fmt;

use host::simulation::{Delay, Timing};
use seed::Dice;

use crate::cleanup::Cleanup;
use crate::clients::Role;
use crate::destination::plan::MirrorPlan;
use crate::dice::Draw;
use crate::faults::{self, Fault};
use crate::node::host_of;
use crate::siege;
use crate::site::Site;
use crate::tuning::{self, Replication};

/// The topic whose history is checked.
pub const TOPIC: &str = "ledger";
/// The topic of [`Role::ResumingGroup`]. A power cut may take its committed records, so the invariants leave it out.
pub const UNSYNCED_TOPIC: &str = "unsynced";
/// The number of partitions of each internal topic.
pub const INTERNAL_PARTITIONS: i32 = 2;

/// A node has the first of these, or both, each on a disk of its own. The first one also has the metadata log.
pub const LOG_DIRS: [&str; 2] = ["/data/a", "/data/b"];

/// The folder that all nodes share as their remote storage.
pub const STORE: &str = "/store";

/// The time in which a new destination has no faults.
const DESTINATION_PEACE_MS: u64 = 3_000;

/// The crashes under which no acknowledged record may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crashes {
    /// Every batch is synced, because of a setting or because its leader is the only replica. Any nodes may lose
    /// power at once.
    AnyWithSyncs,
    /// Any processes may be killed at once, but no machine loses power.
    KillsOnly,
    /// A node may lose power or its disk. No other one crashes until it is in sync again.
    OneAtATime,
    /// Nothing crashes. Disks are slow, or nodes are paused and cut off for a moment, or there are
    /// [planned changes](Shape::has_only_planned_changes). Even acks=1 loses nothing.
    Never,
}

/// The cluster of a run.
#[derive(Clone, Debug)]
pub struct Shape {
    pub site: Site,
    pub controllers: Vec<i32>,
    pub brokers: Vec<i32>,
    pub has_dynamic_quorum: bool,
    pub log_dirs: Vec<&'static str>,
    /// True if the nodes have tiered storage.
    pub has_store: bool,
    /// True if the brokers serve the schema registry.
    pub has_registry: bool,
    /// The number of partitions of [`TOPIC`].
    pub partitions: i32,
    pub replication: Replication,
    /// True if the internal topics too have one replica, and no setting asks for syncs. Only the syncs of lone leaders
    /// then protect the records from power cuts.
    pub has_lone_leaders: bool,
    /// How [`TOPIC`] loses records.
    pub cleanup: Cleanup,
    /// True if brokers and consumers have racks, and consumers fetch from followers.
    pub has_racks: bool,
    pub crashes: Crashes,
    /// True if nothing fails, but nodes are restarted cleanly and an administrator moves leaders.
    pub has_only_planned_changes: bool,
    /// True if the healed cluster goes through a [full stop](crate::full_stop::rehearse).
    pub has_full_stop: bool,
    /// True if the healed cluster moves a topic under a throttle, while a client times its writes.
    pub has_throttled_move: bool,
    /// The node on which all faults fall, in a run that is a [siege](crate::siege).
    pub outcast: Option<i32>,
    /// True if disks [damage](crate::rot) what they have synced.
    pub has_rot: bool,
    pub max_open_files: u64,
    /// See [`DiskFaults::loses_unsynced_names`](host::simulation::DiskFaults).
    pub loses_unsynced_names: bool,
    /// True if there may be transactions of version 1.
    pub has_old_transactions: bool,
    /// True if brokers give up their requests sooner than a fault can hold them back.
    pub has_short_requests: bool,
    /// `broker.session.timeout.ms`.
    pub session_ms: u64,
    pub timing: Timing,
    /// The settings that differ between seeds.
    pub settings: Vec<(&'static str, u64)>,
}

/// A client or a fault.
#[derive(Clone, Debug)]
pub enum Part {
    Client { role: Role, seed: u64 },
    Fault(Site, Fault),
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub shape: Shape,
    pub mirror: Option<MirrorPlan>,
    parts: Vec<Part>,
    /// The numbers of the parts that are left out.
    pub without: BTreeSet<usize>,
}

impl Plan {
    pub fn draw(seed: u64) -> Self {
        let mut dice = Dice::new(seed);
        let mut shape = Shape::draw(&mut dice, seed.is_multiple_of(4));
        tuning::tune(&mut Dice::new(seed.rotate_left(32)), &mut shape);
        let roles = Role::draw_all(&mut dice, &shape);
        let mut parts: Vec<_> = roles.into_iter().map(|role| Part::Client { role, seed: dice.next_u64() }).collect();
        parts.extend(faults::draw(&mut dice, &shape).into_iter().map(|fault| Part::Fault(Site::Source, fault)));
        Self { seed, shape, mirror: None, parts, without: BTreeSet::new() }
    }

    /// Adds a destination, with faults of its own, to the plan of the seed.
    pub fn draw_with_mirror(seed: u64) -> Self {
        let (mut plan, mut dice) = (Self::draw(seed), Dice::new(!seed));
        let mirror = MirrorPlan::draw(&mut dice, &plan.shape);
        let mut faults = faults::draw(&mut dice, &mirror.shape);
        faults.retain(|fault| fault.at_ms > mirror.begin_ms + DESTINATION_PEACE_MS);
        plan.parts.extend(faults.into_iter().map(|fault| Part::Fault(Site::Destination, fault)));
        Self { mirror: Some(mirror), ..plan }
    }

    /// Returns the parts that are played, with their numbers.
    pub fn parts(&self) -> impl Iterator<Item = (usize, &Part)> {
        self.parts.iter().enumerate().filter(|(number, _)| !self.without.contains(number))
    }

    /// Returns the names that the story of this plan can be told for.
    pub fn subjects(&self) -> Vec<String> {
        let partitions = |topic: &'static str, count| (0..count).map(move |index| format!("{topic}-{index}"));
        let internal = ["__consumer_offsets", "__transaction_state", "__share_group_state", tiering::METADATA_TOPIC];
        let clients = self.parts().filter(|(_, part)| matches!(part, Part::Client { .. }));
        let mut subjects = vec!["all".to_owned()];
        subjects.extend(partitions(TOPIC, self.shape.partitions));
        subjects.extend(internal.into_iter().flat_map(|topic| partitions(topic, INTERNAL_PARTITIONS)));
        subjects.extend(partitions("_schemas", self.shape.has_registry.into()));
        subjects.extend(self.shape.nodes().into_iter().map(host_of));
        subjects.extend(clients.map(|(number, _)| format!("client{number}")));
        if let Some(MirrorPlan { shape, .. }) = &self.mirror {
            subjects.extend(shape.nodes().into_iter().map(|id| shape.site.host_of(id)));
            subjects.push("operator".to_owned());
        }
        subjects
    }

    /// Returns the command that plays this plan.
    pub fn command(&self) -> String {
        let without = if self.without.is_empty() { "" } else { " --without " };
        let mirror = if self.mirror.is_some() { " --mirror" } else { "" };
        format!("cargo x sim{mirror} --seed {}{without}{}", self.seed, client::protocol::joined(&self.without))
    }
}

impl Shape {
    pub fn draw(dice: &mut Dice, has_registry: bool) -> Self {
        let layouts: [(&[i32], &[i32]); 6] = [
            (&[1, 2, 3], &[1, 2, 3]),
            (&[1, 2, 3], &[1, 2, 3]),
            (&[1, 2, 3], &[1, 2, 3, 4]),
            (&[1, 2, 3], &[4, 5, 6]),
            (&[1], &[2, 3, 4]),
            (&[1], &[2, 3, 4, 5]),
        ];
        let (controllers, brokers) = dice.pick(&layouts);
        let crashes = dice.pick(&[Crashes::AnyWithSyncs, Crashes::KillsOnly, Crashes::OneAtATime]);
        let crashes = if dice.one_in(5) { Crashes::Never } else { crashes };
        let outcast = siege::draw_outcast(dice, crashes, controllers, brokers);
        let (session_ms, lag_ms) = match crashes {
            _ if outcast.is_some() => (siege::TIMEOUT_MS, siege::TIMEOUT_MS),
            Crashes::Never => (9_000, 30_000),
            _ => (dice.pick(&[2_000, 4_000, 9_000]), dice.pick(&[1_500, 5_000, 30_000])),
        };
        let (has_old_transactions, has_short_requests, has_store) = (dice.one_in(2), dice.one_in(2), dice.one_in(3));
        let has_short_requests = has_short_requests || outcast.is_some();
        let socket_timeouts_ms = if outcast.is_some() { [siege::TIMEOUT_MS; 2] } else { [3_000, 30_000] };
        let has_rot = crashes != Crashes::Never && outcast.is_none() && dice.one_in(2);
        let mut settings = vec![
            ("broker.session.timeout.ms", session_ms),
            ("broker.heartbeat.interval.ms", session_ms / 4),
            ("replica.fetch.max.bytes", dice.pick(&[200, 1 << 20])),
            ("replica.socket.timeout.ms", dice.pick(&socket_timeouts_ms)),
            ("replica.high.watermark.checkpoint.interval.ms", dice.pick(&[1_000, 5_000])),
            ("request.timeout.ms", if has_short_requests { 2_000 } else { 30_000 }),
            ("controller.socket.timeout.ms", dice.pick(&socket_timeouts_ms)),
            ("log.roll.ms", dice.pick(&[2_000, 10_000, 3_600_000])),
            ("log.index.interval.bytes", dice.pick(&[100, 4_096])),
            ("log.flush.offset.checkpoint.interval.ms", dice.pick(&[3_000, if has_rot { 8_000 } else { 60_000 }])),
            ("leader.imbalance.check.interval.seconds", dice.pick(&[5, 300])),
        ];
        settings.push(("ottla.log.write.back.bytes", dice.pick(&[512, 4_096])));
        // Spelling out the default would turn off the detection of broken links.
        if lag_ms < 30_000 {
            settings.push(("replica.lag.time.max.ms", lag_ms));
        }
        // The shortest session stands for an operator who has set only that.
        if session_ms > 2_000 {
            settings.push(("ottla.broker.silence.timeout.ms", 1_250));
        }
        // Without checks on the way out, all readers go on from their bookmarks.
        if !has_rot && dice.one_in(2) {
            settings.push(("ottla.read.check.max.bytes.per.second", 0));
        }
        if crashes == Crashes::AnyWithSyncs || (crashes == Crashes::Never && dice.one_in(2)) {
            settings.push(("log.flush.interval.messages", 1));
        }
        if dice.one_in(2) {
            settings.extend([
                ("metadata.log.max.record.bytes.between.snapshots", 1_024),
                ("metadata.log.segment.ms", 2_000),
                ("metadata.max.retention.bytes", 1_024),
            ]);
        }
        let timing = Timing {
            network: Delay { usual_ms: dice.pick(&[1, 3, 15]), rare: dice.pick(&[0.0, 0.005]), rare_ms: 400 },
            blocking: Delay { usual_ms: dice.pick(&[0, 2]), rare: dice.pick(&[0.0, 0.02]), rare_ms: 300 },
            task: Delay { usual_ms: 0, rare: dice.pick(&[0.0, 0.002, 0.02]), rare_ms: 30 },
            ..Timing::default()
        };
        Self {
            site: Site::Source,
            controllers: controllers.to_vec(),
            brokers: brokers.to_vec(),
            has_dynamic_quorum: dice.one_in(2),
            log_dirs: LOG_DIRS[..dice.pick(&[1, 1, 2])].to_vec(),
            has_store,
            has_registry,
            partitions: dice.within(1..=3) as i32,
            replication: Replication::DEFAULT,
            has_lone_leaders: false,
            cleanup: Cleanup::draw(dice, has_store),
            has_racks: dice.one_in(3),
            crashes,
            has_only_planned_changes: false,
            has_full_stop: false,
            has_throttled_move: false,
            outcast,
            has_rot,
            max_open_files: dice.pick(&[48, 4_096, 4_096]),
            loses_unsynced_names: dice.one_in(3),
            has_old_transactions,
            has_short_requests,
            session_ms,
            timing,
            settings,
        }
    }

    /// Returns false if a setting leaves broken links to Kafka's times.
    pub fn detects_broken_links(&self) -> bool {
        self.settings.iter().all(|(key, _)| *key != "replica.lag.time.max.ms")
    }

    /// Returns the ids of all nodes: 1, 2, and so on.
    pub fn nodes(&self) -> Vec<i32> {
        self.controllers.iter().chain(&self.brokers).copied().collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { controllers, brokers, log_dirs, partitions, crashes, .. } = self;
        let quorum = if self.has_dynamic_quorum { "dynamic" } else { "static" };
        writeln!(f, "  {quorum} quorum {controllers:?}, brokers {brokers:?} on {log_dirs:?}")?;
        let tiers = if self.has_store { ", tiered storage" } else { "" };
        let racks = if self.has_racks { ", racks" } else { "" };
        let planned = if self.has_only_planned_changes { ", only planned changes" } else { "" };
        let full_stop = if self.has_full_stop { ", a full stop" } else { "" };
        let throttled = if self.has_throttled_move { ", a throttled move" } else { "" };
        writeln!(f, "  {partitions} partitions{tiers}{racks}, crashes: {crashes:?}{planned}{full_stop}{throttled}")?;
        writeln!(f, "  {:?}, {:?}", self.replication, self.cleanup)?;
        writeln!(f, "  outcast: {:?}, open files: {}", self.outcast, self.max_open_files)?;
        let settings = self.settings.iter().map(|(key, value)| format!("{key}={value}"));
        writeln!(f, "  {}", settings.collect::<Vec<_>>().join(" "))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.shape)?;
        self.mirror.iter().try_for_each(|mirror| write!(f, "{mirror}"))?;
        self.parts().try_for_each(|(number, part)| match part {
            Part::Client { role, .. } => writeln!(f, "  {number:3} client: {role:?}"),
            Part::Fault(Site::Destination, fault) => writeln!(f, "  {number:3} fault at the destination: {fault}"),
            Part::Fault(Site::Source, fault) => writeln!(f, "  {number:3} fault: {fault}"),
        })
    }
}
