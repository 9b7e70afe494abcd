//! A node on its machine, and the supervisor that restarts it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use broker::{FormatOptions, Probe, Running};
use client::protocol::joined;
use config::NodeConfig;
use host::simulation::{Crash, DiskFaults, Machine, World};
use model::Uuid;
use quorum::{METADATA_DIR, QuorumState};
use tokio::sync::Notify;

use crate::backup::Backup;
use crate::invariants::commits::Key;
use crate::journal::Journal;
use crate::plan::{INTERNAL_PARTITIONS, LOG_DIRS, STORE, Shape};
use crate::rare::Rare;
use crate::rot::Wound;
use crate::rot::sectors::SpoiledMetadata;

pub const CLUSTER_ID: &str = "b3R0bGEtc2ltdWxhdGlvbg";
pub const BROKER_PORT: u16 = 9092;
pub const CONTROLLER_PORT: u16 = 9093;

/// The settings of every run. Periods are short, so that their work happens within a minute.
const SETTINGS: &str = "\
    controller.listener.names=CONTROLLER
    auto.create.topics.enable=false
    default.replication.factor=3
    min.insync.replicas=2
    log.initial.task.delay.ms=1000
    log.retention.check.interval.ms=4000
    log.segment.delete.delay.ms=2000
    log.cleaner.backoff.ms=4000
    log.cleaner.dedupe.buffer.size=2097152
    group.initial.rebalance.delay.ms=200
    group.consumer.min.heartbeat.interval.ms=1000
    group.consumer.heartbeat.interval.ms=1000
    group.consumer.min.session.timeout.ms=6000
    group.consumer.session.timeout.ms=6000
    group.share.min.heartbeat.interval.ms=1000
    group.share.heartbeat.interval.ms=1000
    group.share.min.session.timeout.ms=6000
    group.share.session.timeout.ms=6000
    group.share.record.lock.duration.ms=15000
    group.share.delivery.count.limit=10
    share.coordinator.state.topic.prune.interval.ms=10000
";

pub struct Node {
    pub id: i32,
    pub machine: Machine,
    /// The number of starts so far.
    pub starts: u64,
    /// The supervisor does not start the node before this time.
    pub down_until_ms: u64,
    /// The damage to its replicas that has not healed yet.
    pub wounds: BTreeMap<Key, Wound>,
    pub spoiled_metadata: Option<SpoiledMetadata>,
    /// What is restored once the node has stopped.
    pub backup: Option<Backup>,
    /// True if its second disk is to be mounted again.
    pub awaits_second_disk: bool,
    /// True if a combined node starts without its controller role.
    pub is_broker_only: bool,
    /// The port of its controller at the next start. The administrator knows it too.
    pub controller_port: Arc<AtomicU16>,
    is_controller: bool,
    has_broken_disk: bool,
    cluster_id: &'static str,
    shape: Shape,
    format: FormatOptions,
    process: Arc<Process>,
    journal: Arc<Journal>,
}

#[derive(Default)]
struct Process {
    probe: OnceLock<Probe>,
    stop: Notify,
    is_stopping: AtomicBool,
    has_stopped: AtomicBool,
    /// True if the process has a reason to exit: its disk is or was broken.
    may_fail: AtomicBool,
}

pub fn host_of(id: i32) -> String {
    format!("node{id}")
}

pub fn rack_of(id: i32) -> String {
    format!("rack{}", id % 3)
}

/// Returns the id of a voter's metadata directory in a dynamic quorum.
pub fn directory_of(id: i32) -> Uuid {
    Uuid::from_bytes([id as u8; 16])
}

pub fn metadata_dir() -> PathBuf {
    Path::new(LOG_DIRS[0]).join(METADATA_DIR)
}

/// Returns a node's settings. It has the controller role if it has a `controller_port`.
fn config(id: i32, shape: &Shape, controller_port: Option<u16>) -> String {
    let broker = shape.brokers.contains(&id).then_some(("broker", "PLAINTEXT", BROKER_PORT));
    let controller = controller_port.map(|port| ("controller", "CONTROLLER", port));
    let roles = broker.into_iter().chain(controller);
    // A broker may keep `controller.quorum.voters` after the quorum has become dynamic.
    let keeps_static_voters = !shape.controllers.contains(&id) && id % 2 == 0;
    let address = |id: &i32| format!("{}:{CONTROLLER_PORT}", shape.site.host_of(*id));
    let voters = shape.controllers.iter();
    let mut lines = vec![
        format!("node.id={id}"),
        format!("process.roles={}", joined(roles.clone().map(|role| role.0))),
        format!(
            "listeners={}",
            joined(roles.map(|(_, name, port)| format!("{name}://{}:{port}", shape.site.host_of(id))))
        ),
        format!("log.dirs={}", joined(&shape.log_dirs)),
        if shape.has_dynamic_quorum && !keeps_static_voters {
            format!("controller.quorum.bootstrap.servers={}", joined(voters.map(address)))
        } else {
            format!("controller.quorum.voters={}", joined(voters.map(|id| format!("{id}@{}", address(id)))))
        },
    ];
    for topic in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
        lines.push(format!("{topic}.num.partitions={INTERNAL_PARTITIONS}"));
    }
    lines.extend(shape.has_registry.then(|| format!("{}={}:8081", config::REGISTRY_LISTENER, shape.site.host_of(id))));
    if shape.has_racks {
        lines.push(format!("broker.rack={}", rack_of(id)));
        lines.push("replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector".to_owned());
    }
    if shape.has_store {
        lines.extend([
            "remote.log.storage.system.enable=true".to_owned(),
            format!("ottla.remote.storage.url=file://{STORE}"),
            "ottla.remote.storage.timeout.ms=2000".to_owned(),
            "ottla.remote.storage.counter.interval.ms=2000".to_owned(),
            "remote.log.manager.task.interval.ms=2000".to_owned(),
            "remote.log.manager.task.retry.backoff.max.ms=4000".to_owned(),
            format!("rlmm.config.remote.log.metadata.topic.num.partitions={INTERNAL_PARTITIONS}"),
        ]);
    }
    lines.extend(shape.settings.iter().map(|(key, value)| format!("{key}={value}")));
    lines.extend(crate::rot::SETTINGS.iter().filter(|_| shape.has_rot).map(|line| line.to_string()));
    lines.extend(crate::full_disk::settings());
    lines.extend(SETTINGS.lines().map(|line| line.trim().to_owned()));
    lines.join("\n")
}

impl Node {
    /// Adds a machine with a formatted disk.
    pub fn new(world: &World, id: i32, shape: &Shape, journal: Arc<Journal>) -> Self {
        let machine = world.add_machine(&shape.site.host_of(id));
        machine.set_timing(shape.timing);
        machine.limit_open_files(shape.max_open_files);
        if let Some(second) = shape.log_dirs.get(1) {
            machine.add_disk(second);
        }
        let voter = |id: &i32| format!("{id}@{}:{CONTROLLER_PORT}:{}", shape.site.host_of(*id), directory_of(*id));
        let is_listed = shape.has_dynamic_quorum && shape.controllers.contains(&id);
        let initial_controllers = is_listed.then(|| joined(shape.controllers.iter().map(voter)));
        let node = Self {
            id,
            machine,
            starts: 0,
            down_until_ms: 0,
            wounds: BTreeMap::new(),
            spoiled_metadata: None,
            backup: None,
            awaits_second_disk: false,
            is_broker_only: false,
            controller_port: Arc::new(CONTROLLER_PORT.into()),
            is_controller: shape.controllers.contains(&id),
            has_broken_disk: false,
            cluster_id: shape.site.cluster_id(),
            shape: shape.clone(),
            format: FormatOptions { initial_controllers, ignore_formatted: true, ..FormatOptions::default() },
            process: Arc::default(),
            journal,
        };
        node.format();
        node
    }

    /// Returns true if the node's own settings make it sync every batch.
    pub fn syncs_by_default(&self) -> bool {
        self.shape.settings.contains(&("log.flush.interval.messages", 1))
    }

    fn config(&self, is_controller: bool) -> NodeConfig {
        let text = config(self.id, &self.shape, is_controller.then(|| self.controller_port.load(Relaxed)));
        NodeConfig::from_text(&text, &[]).expect("the simulation's settings are valid")
    }

    fn format(&self) {
        let config = self.config(self.is_controller);
        let formatted = self.machine.inspect(|| broker::format(&config, self.cluster_id, self.format.clone()));
        formatted.expect("an empty disk can be formatted");
    }

    /// Starts the node if it is down, and no fault keeps it so.
    pub fn supervise(&mut self) {
        let now = self.journal.now_ms();
        if self.machine.is_running() || now < self.down_until_ms {
            return;
        }
        self.journal.tell("fault", format_args!("node {} starts", self.id));
        self.spoiled_metadata.iter_mut().for_each(SpoiledMetadata::lift);
        self.starts += 1;
        self.down_until_ms = now + 1_000;
        self.process = Arc::new(Process { may_fail: self.has_broken_disk.into(), ..Process::default() });
        let config = self.config(self.is_controller && !self.is_broker_only);
        let (process, journal) = (self.process.clone(), self.journal.clone());
        let machine = self.machine.clone();
        self.machine.start(async move {
            let Err(reason) = process.run(config).await else { return };
            journal.tell("fault", format_args!("{} exits: {reason}", machine.name()));
            // A broker gives up if it finds no quorum for a minute. A crash at a write fails the rest of its step.
            let is_excused = process.may_fail.load(Relaxed) || reason.contains("no controller has registered");
            if !is_excused && machine.is_running() {
                journal.violate("a node with a sound disk exits", format!("{}: {reason}", machine.name()));
            }
        });
    }

    /// Returns a view into the node, if it runs and has finished its start.
    pub fn probe(&self) -> Option<&Probe> {
        self.process.probe.get().filter(|_| self.machine.is_running())
    }

    /// Returns true if the node has started, and is not stopping.
    pub fn serves(&self) -> bool {
        self.probe().is_some() && !self.process.is_stopping.load(Relaxed)
    }

    /// Begins a controlled shutdown.
    pub fn stop(&self) {
        self.process.is_stopping.store(true, Relaxed);
        self.process.stop.notify_one();
    }

    /// Returns true if the last process has finished its shutdown, on sound disks.
    pub fn has_stopped_cleanly(&self) -> bool {
        self.process.has_stopped.load(Relaxed) && !self.process.may_fail.load(Relaxed)
    }

    /// Ends the process, and checks that the node keeps its vote.
    pub fn crash(&self, crash: Crash) {
        let vote = || self.machine.inspect(|| QuorumState::read(&metadata_dir()).map_err(|error| error.to_string()));
        let before = vote();
        let is_sound = self.is_controller && self.serves() && !self.process.may_fail.load(Relaxed);
        let is_in_call = self.machine.is_in_call();
        if is_in_call {
            self.journal.count(Rare::CrashInCall);
        }
        if crash == Crash::PowerOff && self.leads_alone() {
            self.journal.count(Rare::LoneLeaderLosesPower);
        }
        match crash {
            Crash::Kill => self.machine.kill(),
            Crash::PowerOff => self.machine.power_off(),
        }
        // A process that has died, or whose sync has failed or not ended, may have left a vote that it never cast.
        if is_sound && !is_in_call && vote() != before {
            self.journal.violate("a vote is lost", format!("node {} had {before:?}, and has {:?}", self.id, vote()));
        }
    }

    /// Returns true if the node has committed records as a leader that relies on its own syncs.
    fn leads_alone(&self) -> bool {
        let Some(replicas) = self.probe().and_then(|probe| probe.replicas.upgrade()) else { return false };
        replicas.partitions.all().iter().any(|partition| {
            let log = partition.log();
            !log.config().is_replicated
                && log.config().syncs_alone
                && partition.is_leader()
                && log.high_watermark().0 > 0
        })
    }

    /// Kills the node, and gives it new disks.
    pub fn wipe(&mut self) {
        self.journal.count(if self.is_controller { Rare::VoterWiped } else { Rare::BrokerWiped });
        self.machine.wipe_disk();
        self.machine.lift_disk_capacity();
        self.format();
    }

    /// Kills the node, and gives it a new disk for its second log directory.
    pub fn wipe_second_disk(&mut self) {
        self.journal.count(Rare::SecondDiskWiped);
        self.machine.wipe_second_disk();
        self.machine.lift_disk_capacity();
        self.format();
    }

    /// Sets the faults of a disk that is too broken to go on with.
    pub fn break_disk(&mut self, faults: DiskFaults) {
        self.has_broken_disk = true;
        self.process.may_fail.store(true, Relaxed);
        self.machine.set_disk_faults(faults);
    }

    pub fn has_broken_disk(&self) -> bool {
        self.has_broken_disk
    }

    /// Sets the faults of a working disk. Kills a process that has seen a broken one: a log directory that has failed
    /// stays offline until the next start.
    pub fn mend_disk(&mut self, faults: DiskFaults) {
        if std::mem::take(&mut self.has_broken_disk) {
            self.machine.kill();
        }
        self.machine.set_disk_faults(faults);
    }
}

impl Process {
    async fn run(&self, config: NodeConfig) -> Result<(), String> {
        let running = Running::start(config).await.map_err(|error| format!("{error:#}"))?;
        self.probe.get_or_init(|| running.probe());
        tokio::select! {
            biased;
            reason = running.failed() => return Err(reason),
            () = self.stop.notified() => {}
        }
        running.stop().await.map_err(|error| format!("{error:#}"))?;
        self.has_stopped.store(true, Relaxed);
        Ok(())
    }
}
