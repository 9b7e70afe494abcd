//! A log directory whose disk stops for seconds, while clients of another directory go on.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use checks::Skipped;
use kafka_protocol::messages::HeartbeatRequest;
use seed::Dice;

use super::contender::{Contender, Running, Site};
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::{NOT_MORE, Sheet, Unit};
use super::{commits, members, throughput};
use crate::crash::power::disk::{Disk, FileSystem};
use crate::kit::broker::Node;
use crate::kit::{Layout, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin, frames, split_batches};

pub const TOPIC: &str = "stall";
pub const STALL: Duration = Duration::from_secs(3);
const BEFORE: Duration = Duration::from_secs(1);
const OFFSETS: &str = "__consumer_offsets";

/// A client that repeats one request.
#[derive(Clone, Debug)]
pub enum Client {
    /// Writes to this partition, with acks=all.
    Producer(i32),
    /// Reads the newest records of this partition.
    Consumer(i32),
    /// Sends heartbeats as the member of a group with this partition of the offsets topic.
    Member(i32),
    /// Commits offsets for a group with this partition of the offsets topic.
    Committer(i32),
    /// Deletes all records of this partition.
    Deleter(i32),
}

/// A client, and the address of its broker.
pub type Placed = (String, Client);

/// Mounts a disk of its own over a node's log directory, which must be unformatted.
///
/// # Errors
/// [`Skipped`] without the right to mount.
pub fn mount(node: &Node, dir: usize) -> Result<Disk> {
    let at = node.log_dirs().get(dir).context("the node has no such directory")?.clone();
    Disk::new(FileSystem::Ext4, &at, &mut Dice::new(0))
        .map_err(|why| Skipped(format!("a disk cannot be mounted here: {why:#}")).into())
}

/// Returns true if the disk has a replica of the partition.
pub fn holds(disk: &Disk, topic: &str, partition: i32) -> bool {
    disk.path().join(format!("{topic}-{partition}")).exists()
}

/// Freezes the disk for [`STALL`], while all clients run. Returns the longest wait of each kind of `healthy` client.
///
/// # Errors
/// A request fails, or no client in `stalled` had to wait.
pub fn longest_waits(disk: &Disk, stalled: &[Placed], healthy: &[Placed]) -> Result<BTreeMap<&'static str, Duration>> {
    let (is_measured, is_over) = (AtomicBool::new(false), AtomicBool::new(false));
    let run = |(address, client): &Placed| client.run(address, &is_measured, &is_over);
    let (frozen, waits) = std::thread::scope(|scope| {
        let clients: Vec<_> = stalled.iter().chain(healthy).map(|it| scope.spawn(|| run(it))).collect();
        pause::until(Stopwatch::start(), BEFORE);
        is_measured.store(true, Relaxed);
        let frozen = disk.freeze().map(|_frozen| pause::until(Stopwatch::start(), STALL));
        pause::until(Stopwatch::start(), BEFORE / 2);
        is_over.store(true, Relaxed);
        let ended = clients.into_iter().map(|it| it.join().map_err(|_| anyhow!("a client panicked"))?);
        (frozen, ended.collect::<Vec<Result<Duration>>>())
    });
    frozen?;
    let waits = waits.into_iter().collect::<Result<Vec<_>>>()?;
    let (of_stalled, of_healthy) = waits.split_at(stalled.len());
    ensure!(of_stalled.iter().any(|wait| *wait > STALL / 2), "no write waited for the frozen disk: {of_stalled:?}");
    let mut longest = BTreeMap::new();
    for ((_, client), wait) in healthy.iter().zip(of_healthy) {
        let of_kind: &mut Duration = longest.entry(client.kind()).or_default();
        *of_kind = (*of_kind).max(*wait);
    }
    Ok(longest)
}

/// Measures one node with two directories, with `producers` on the one that stalls. If `is_mixed`, offsets are
/// committed and records deleted there too.
///
/// # Errors
/// As [`mount`] and [`longest_waits`].
pub fn on_one_node(
    dir: &Path,
    contender: Contender,
    producers: usize,
    is_mixed: bool,
) -> Result<BTreeMap<&'static str, Duration>> {
    TwoDisks::start(dir, contender)?.stall(producers, is_mixed)
}

/// A node with a log directory that can be frozen, and one that stays healthy.
struct TwoDisks {
    /// Dropped first, so that the disk can be unmounted.
    running: Running,
    disk: Disk,
    stalls: Cell<i32>,
}

impl TwoDisks {
    const PARTITIONS: i32 = 16;

    fn start(dir: &Path, contender: Contender) -> Result<Self> {
        let node = Node::new(dir, Layout { dirs: 2, ..Layout::default() })?;
        let disk = mount(&node, 1)?;
        let running = Site::on(contender, &node)?.start()?;
        let mut connection = Connection::open(&running.address())?;
        admin::create(&mut connection, TOPIC, Self::PARTITIONS)?;
        admin::wait_for_all_coordinators(&mut connection)?;
        Ok(Self { running, disk, stalls: Cell::new(0) })
    }

    fn stall(&self, producers: usize, is_mixed: bool) -> Result<BTreeMap<&'static str, Duration>> {
        let split = |topic, count| (0..count).partition::<Vec<i32>, _>(|it| holds(&self.disk, topic, *it));
        let (slow, quick) = split(TOPIC, Self::PARTITIONS);
        let (slow_groups, quick_groups) = split(OFFSETS, 50);
        let (partition, group) = quick.first().zip(quick_groups.first()).context("the healthy directory is empty")?;
        // Each stall has a new group on that partition: the old one would wait for its member to join again.
        let group = group + 50 * self.stalls.replace(self.stalls.get() + 1);
        let written = slow.into_iter().cycle().take(producers);
        let mut stalled: Vec<Client> = written.clone().map(Client::Producer).collect();
        if is_mixed {
            stalled.extend(slow_groups.into_iter().map(Client::Committer));
            stalled.extend(written.map(Client::Deleter));
        }
        let healthy = [Client::Producer(*partition), Client::Consumer(*partition), Client::Member(group)];
        let placed = |client| (self.running.address(), client);
        longest_waits(&self.disk, &stalled.into_iter().map(placed).collect::<Vec<_>>(), &healthy.map(placed))
    }
}

/// Adds the rows of the benchmark. Four producers leave some of Apache Kafka's eight request threads free; sixteen do
/// not.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for contender in contenders {
        eprintln!("  {}", contender.text());
        let node = TwoDisks::start(&dir.join(contender.text()), *contender)?;
        measure(&node, plan, sheet).with_context(|| contender.text())?;
    }
    Ok(())
}

fn measure(node: &TwoDisks, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let contender = node.running.site.name;
    let warm_up = settling::warm_up(plan, plan.short_window(), || {
        let meter = Meter::start([&node.running.process])?;
        node.stall(16, false)?;
        meter.read(1.0)
    })?;
    sheet.after(contender, &warm_up, |sheet| {
        for producers in (0..plan.rounds).flat_map(|_| [4, 16]) {
            let longest = node.stall(producers, false)?.into_values().max().unwrap_or_default();
            let title = format!("longest wait on a healthy disk while {producers} producers stall for 3 s on another");
            sheet.add(&title, Unit::Milliseconds, NOT_MORE, contender, longest.as_secs_f64() * 1000.0);
        }
        Ok(())
    })
}

/// Returns a group whose coordinator is this partition, modulo 50. The hash of one character is its code.
pub fn group_of(partition: i32) -> String {
    char::from_u32(200 + partition.unsigned_abs()).unwrap_or_default().to_string()
}

impl Client {
    fn kind(&self) -> &'static str {
        match self {
            Self::Producer(_) => "produce",
            Self::Consumer(_) => "fetch",
            Self::Member(_) => "heartbeat",
            Self::Committer(_) => "commit",
            Self::Deleter(_) => "delete",
        }
    }

    /// Returns the longest time that a response took, of those that arrived while `is_measured` was set.
    fn run(&self, address: &str, is_measured: &AtomicBool, is_over: &AtomicBool) -> Result<Duration> {
        let mut connection = Connection::open(address)?;
        let batch = throughput::filled(1)?;
        let (mut longest, mut offset, mut heartbeat) = (Duration::ZERO, 0, HeartbeatRequest::default());
        if let Self::Member(partition) = self {
            heartbeat = members::join_alone(&mut connection, &group_of(*partition))?;
        }
        while !is_over.load(Relaxed) {
            let watch = Stopwatch::start();
            match self {
                Self::Producer(partition) => {
                    let response = connection.exchange(frames::produce(TOPIC, -1, &[(*partition, &batch)])?)?;
                    let (_, parts) = frames::decode_produce(response)?;
                    ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned {parts:?}");
                }
                Self::Consumer(partition) => {
                    // The wait ends early, because a producer writes to the partition.
                    let response = connection.exchange(frames::fetch(TOPIC, &[(*partition, offset)], 1 << 20, 500)?)?;
                    for (_, _, records) in frames::decode_fetch(response)? {
                        offset = split_batches(&records).last().map_or(offset, |last| last.base + last.offsets);
                    }
                }
                Self::Member(_) => {
                    let error = connection.call(members::HEARTBEAT, &heartbeat)?.error_code;
                    ensure!(error == 0, "Heartbeat returned error {error}");
                }
                Self::Deleter(partition) => admin::delete_records(&mut connection, TOPIC, *partition, -1)?,
                Self::Committer(partition) => {
                    let commit = commits::commit(&group_of(*partition), TOPIC, 0..1, 1)?;
                    commits::check_committed(connection.exchange(commit)?)?;
                }
            }
            let lacks_producer = matches!(self, Self::Consumer(_)) && is_over.load(Relaxed);
            if is_measured.load(Relaxed) && !lacks_producer {
                longest = longest.max(watch.elapsed());
            }
            pause::until(watch, Duration::from_millis(10));
        }
        Ok(longest)
    }
}
