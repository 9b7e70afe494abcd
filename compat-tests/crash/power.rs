//! `cargo x crash --power`: repeated power cuts of one node under load. Synced records must survive, and the remaining
//! log must have no gap.

pub mod chance;
mod changes;
mod commits;
pub mod disk;
mod image;
pub mod mounts;
mod records;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::node_failures::figures::{Figures, ms};
use super::{dump, load_faults, no_panic, run_loads, say};
use crate::bench::contender::{Contender, Running, Site};
use crate::kit::process::Process;
use crate::kit::{Stopwatch, segments};
use crate::pause;
use crate::raw::{Connection, admin};
use disk::{Disk, FileSystem};
use image::Image;
use records::{PLAIN, Records, SYNCED};

/// Time that the node is given to flush its rolled segments.
const FLUSH_TIME: Duration = Duration::from_secs(5);
/// Maximum wait for a node to finish a controlled shutdown, or to be paused.
const STOPPED: Duration = Duration::from_secs(60);
/// Topic for which offsets are committed. It is never deleted, because its offsets would be deleted with it.
const ANCHOR: &str = "anchor";
/// Additional configuration of the node.
const KEYS: &[(&str, &str)] = &[("offsets.topic.num.partitions", "2"), ("log.segment.delete.delay.ms", "2000")];

/// The scenario that leads up to a round's power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// The clients keep running until the power cut.
    Load,
    /// A controlled shutdown, which may be unfinished at the power cut.
    Stop,
    /// A few idle seconds, in which the node must flush its rolled segments.
    Rest,
    /// DeleteRecords advances a topic's log start offsets. Then the topic is deleted and recreated.
    Again,
    /// A second power cut during recovery.
    Twice,
}

impl Act {
    const TURNS: [Self; 10] = [
        Self::Load,
        Self::Stop,
        Self::Again,
        Self::Load,
        Self::Twice,
        Self::Stop,
        Self::Rest,
        Self::Again,
        Self::Load,
        Self::Stop,
    ];

    fn text(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Stop => "stop",
            Self::Rest => "rest",
            Self::Again => "again",
            Self::Twice => "twice",
        }
    }

    fn read(text: &str) -> Result<Self> {
        let found = Self::TURNS.into_iter().find(|act| act.text() == text);
        found.with_context(|| format!("--act {text} is not a single-node scenario"))
    }
}

/// Verifies that power cuts can be simulated here: each file system must really lose unsynced writes.
pub fn test_file_systems(dir: &Path, rng: &mut Dice) -> Result<()> {
    let kinds = FileSystem::all();
    ensure!(!kinds.is_empty(), "neither mkfs.ext4 nor mkfs.xfs is installed");
    for kind in &kinds {
        disk::test_power_loss(*kind, dir, rng)?;
    }
    Ok(())
}

/// Pauses a node and cuts the power of its disk, so that no later write reaches the disk; then kills the node.
///
/// # Errors
/// The kernel rejects the shutdown of the file system.
pub fn cut(process: &Process, disk: &Disk) -> Result<()> {
    pause_all_threads(process);
    let cut = disk.cut();
    process.kill();
    cut
}

/// Pauses all threads of a node.
fn pause_all_threads(process: &Process) {
    process.pause();
    let since = Stopwatch::start();
    while !process.is_paused() && since.left_of(STOPPED).is_some() {
        pause::short();
    }
}

/// Runs `rounds` rounds on the first available file system (ext4, then XFS), and a quarter as many on the second.
/// If `act` names a scenario, every round runs that scenario. Otherwise the scenarios take turns.
///
/// # Errors
/// A synced record is lost, the log has unexpected records, or a node does not start.
pub fn run_all(contender: Contender, dir: &Path, rounds: u64, act: Option<&str>, rng: &mut Dice) -> Result<()> {
    let acts = act.map(Act::read).transpose()?.map_or(Act::TURNS.to_vec(), |act| vec![act]);
    for (n, kind) in FileSystem::all().into_iter().enumerate() {
        let rounds = if n == 0 { rounds } else { rounds.div_ceil(4) };
        run_rounds(contender, &dir.join(kind.text()), kind, (rounds, &acts), rng).with_context(|| kind.text())?;
    }
    Ok(())
}

fn run_rounds(
    contender: Contender,
    dir: &Path,
    kind: FileSystem,
    (rounds, acts): (u64, &[Act]),
    rng: &mut Dice,
) -> Result<()> {
    // Mount the disk at the path that the node will use as its first log directory.
    let disk = Disk::new(kind, &dir.join(contender.text()).join("data-0"), rng)?;
    let site = Site::new(contender, dir, KEYS)?;
    let log_dir = site.log_dir().context("no log directory")?;
    ensure!(
        log_dir == disk.path(),
        "the disk is mounted at {}, but the log directory is {}",
        disk.path().display(),
        log_dir.display()
    );
    if contender == Contender::Kafka {
        // Kafka's format tool does not sync. Sync now, or the first power cut would lose the formatted directory.
        disk.sync()?;
    }
    let running = site.start()?;
    let mut connection = Connection::open(&site.address())?;
    let mut node = Node {
        site: site.clone(),
        log_dir,
        disk,
        records: Records::default(),
        changes: changes::TopicChanges::default(),
        commits: commits::Commits::new(ANCHOR),
        figures: Figures::default(),
        rng: Dice::new(rng.next_u64()),
    };
    admin::create(&mut connection, ANCHOR, 1)?;
    node.records.create(&mut connection, SYNCED)?;
    node.records.create(&mut connection, PLAIN)?;
    let mut running = Some(running);
    for (round, act) in (1..=rounds).zip(acts.iter().copied().cycle()) {
        let current = running.take().context("no node")?;
        let (next, summary) = node.round(current, act).with_context(|| format!("round {round}: {}", act.text()))?;
        say(&format!("round {round}: {}: {summary}", act.text()));
        running = Some(next);
    }
    node.figures.lines().iter().for_each(|line| say(line));
    no_panic(&site)?;
    running.context("no node")?.stop()?;
    say(&dump::all(&node.log_dir, &[], true)?);
    say(&format!(
        "{rounds} power cuts; {} unsynced records were lost, which is permitted; {} acknowledged topic changes were kept",
        node.records.lost, node.changes.acknowledged
    ));
    Ok(())
}

/// One node, its disk, and the responses that its clients have received.
struct Node {
    site: Site,
    log_dir: PathBuf,
    disk: Disk,
    records: Records,
    changes: changes::TopicChanges,
    commits: commits::Commits,
    figures: Figures,
    rng: Dice,
}

impl Node {
    /// Runs one round: load, the scenario, a power cut, a restart, and the verification of the log.
    fn round(&mut self, running: Running, act: Act) -> Result<(Running, String)> {
        let mut summary = String::new();
        match act {
            Act::Load => self.load_and_cut(running)?,
            Act::Stop => summary = self.stop_and_cut(running)?,
            Act::Rest => self.rest_and_cut(running)?,
            Act::Again => summary = self.create_again_and_cut(running)?,
            Act::Twice => {
                self.load_and_cut(running)?;
                let recovering = self.site.spawn()?;
                recovering.wait(Duration::from_millis(self.rng.below(400)));
                cut(&recovering, &self.disk)?;
                self.disk.restore(&mut self.rng)?;
            }
        }
        let (acknowledged, lost) = (self.records.acknowledged(), self.records.lost);
        let running = self.site.start()?;
        let mut connection = Connection::open(&self.site.address())?;
        for topic in [SYNCED.topic, PLAIN.topic] {
            admin::wait_served(&mut connection, topic, SYNCED.partitions)?;
        }
        let startup_time = running.process.started().elapsed();
        self.figures.add("time from start until all partitions are served", startup_time);
        let found = self.records.check(&mut connection)?;
        self.changes.check(&mut connection)?;
        self.commits.check(&mut connection)?;
        let lost = self.records.lost - lost;
        let (ms, disk) = (ms(startup_time), self.disk.text());
        Ok((
            running,
            format!(
                "{acknowledged} acknowledged, {found} found, {lost} lost;{summary} available after {ms} ms; {disk}"
            ),
        ))
    }

    /// Runs all clients for a while, calls `end`, and stops the clients.
    fn load(&mut self, running: &Running, max_ms: u64, end: impl FnOnce(&Disk) -> Result<()>) -> Result<()> {
        let address = running.address();
        let span = Duration::from_millis(50 + self.rng.below(max_ms));
        let seeds: Vec<u64> = self.records.loads.iter().map(|_| self.rng.next_u64()).collect();
        let chance_rng = Dice::new(self.rng.next_u64());
        let stop = AtomicBool::new(false);
        let Self { log_dir, disk, records, changes, commits, .. } = self;
        let ended = std::thread::scope(|scope| {
            scope.spawn(|| changes.run(&address, &stop));
            scope.spawn(|| commits.run(&address, &stop));
            scope.spawn(|| chance::run(log_dir, chance_rng, &stop));
            let mut ended = Ok(());
            run_loads(&mut records.loads, &address, &seeds, &stop, |stop| {
                pause::until(Stopwatch::start(), span);
                ended = end(disk);
                stop.store(true, Ordering::Relaxed);
            });
            ended
        });
        let faults = load_faults(&self.records.loads);
        ensure!(faults.is_empty(), "{}", faults.join("; "));
        ended
    }

    fn load_and_cut(&mut self, running: Running) -> Result<()> {
        self.load(&running, 700, |disk| cut(&running.process, disk))?;
        self.disk.restore(&mut self.rng)
    }

    /// Cuts the power during or after a controlled shutdown. If the clean shutdown file exists afterwards, all data
    /// must be on disk.
    fn stop_and_cut(&mut self, running: Running) -> Result<String> {
        self.load(&running, 300, |_| Ok(()))?;
        running.process.request_shutdown();
        let timeout = if self.rng.below(3) == 0 { Duration::from_millis(self.rng.below(400)) } else { STOPPED };
        let exit_status = running.process.wait(timeout);
        pause_all_threads(&running.process);
        let image = Image::of(&self.log_dir)?;
        cut(&running.process, &self.disk)?;
        self.disk.restore(&mut self.rng)?;
        let is_clean = image::is_clean(&self.log_dir);
        if is_clean {
            image.verify_unchanged(&self.log_dir)?;
        }
        if let Some(status) = exit_status {
            ensure!(status.success() || status.code() == Some(143), "the node exited with {status}");
            ensure!(is_clean, "the node has shut down, but there is no clean shutdown file");
        }
        if is_clean {
            self.records.all_on_disk();
            self.commits.synced();
        }
        Ok(if is_clean { " clean shutdown;" } else { " cut during the shutdown;" }.to_owned())
    }

    fn rest_and_cut(&mut self, running: Running) -> Result<()> {
        self.load(&running, 700, |_| Ok(()))?;
        pause::until(Stopwatch::start(), FLUSH_TIME);
        self.records.sealed_on_disk(&self.log_dir)?;
        cut(&running.process, &self.disk)?;
        self.disk.restore(&mut self.rng)
    }

    /// Cuts the power soon after a topic is deleted and recreated. Checkpoints of the deleted topic must not apply to
    /// the new one.
    fn create_again_and_cut(&mut self, running: Running) -> Result<String> {
        let workload = if self.rng.below(2) == 0 { SYNCED } else { PLAIN };
        let mut connection = Connection::open(&running.address())?;
        self.load(&running, 700, |_| Ok(()))?;
        let mut summary = format!(" {} created again", workload.topic);
        for (partition, end) in (0..).zip(admin::end_offsets(&mut connection, workload.topic, workload.partitions)?) {
            let new_start = end.context("no log end offset")? - i64::try_from(self.rng.below(5))?;
            admin::delete_records(&mut connection, workload.topic, partition, new_start.max(0))?;
            summary += &format!(", log start offset of partition {partition} was {}", new_start.max(0));
        }
        // Restart the node: a controlled shutdown writes the old topic's offsets to all checkpoint files.
        let (site, _) = running.stop()?;
        self.records.all_on_disk();
        self.commits.synced();
        let running = site.start()?;
        let mut connection = Connection::open(&running.address())?;
        for topic in [SYNCED.topic, PLAIN.topic] {
            admin::wait_served(&mut connection, topic, workload.partitions)?;
        }
        admin::delete(&mut connection, workload.topic)?;
        self.records.create(&mut connection, workload)?;
        self.load_and_cut(running)?;
        let segment_count =
            segments::segments(&self.log_dir.join(format!("{}-0", workload.topic))).map_or(0, |all| all.len());
        Ok(format!("{summary}, {segment_count} segments left;"))
    }
}
