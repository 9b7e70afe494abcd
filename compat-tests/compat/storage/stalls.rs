//! A stalled disk costs only its own partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::Need;
use kafka_protocol::messages::{ElectLeadersRequest, FindCoordinatorRequest};

use super::entry::Phase;
use super::{Entry, Harness, Tier};
use crate::bench::Contender;
use crate::bench::stall::{self, Client, Placed, TOPIC};
use crate::crash::node_failures::state::{self, Partitions};
use crate::crash::power::disk::Disk;
use crate::kit::cluster::IDS;
use crate::kit::{Cluster, Kind, Layout, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin, frames};

const LIMIT: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(60);
const PARTITIONS: i32 = 24;

pub fn entries() -> Vec<Entry> {
    let entries = [
        Entry::isolated("a stalled disk on one node", on_one_node),
        Entry::isolated("a stalled disk on each of three nodes", |harness, name| on_three_nodes(harness, name, 1)),
        Entry::isolated("a stalled disk with the metadata log", |harness, name| on_three_nodes(harness, name, 0)),
        Entry::isolated("a disk that stays stalled", |harness, name| hand_over(harness, name, 1)),
        Entry::isolated("a disk with the metadata log that stays stalled", |harness, name| hand_over(harness, name, 0)),
    ];
    entries.map(|it| it.needs(&[Need::FileSystems]).tier(Tier::All).in_phase(Phase::Alone)).into()
}

/// More producers and coordinators wait than the node has threads.
fn on_one_node(harness: &Harness, name: &str) -> Result<String> {
    within_limit(&stall::on_one_node(&harness.folder(name)?, Contender::Ottla, 100, true)?)
}

fn within_limit(waits: &BTreeMap<&str, Duration>) -> Result<String> {
    ensure!(waits.values().all(|wait| *wait <= LIMIT), "clients of the healthy disk waited: {waits:.0?}");
    Ok(format!("{waits:.0?}"))
}

/// Three nodes with two directories each, of which one is on a disk that can be frozen.
struct Three {
    cluster: Cluster,
    disks: BTreeMap<i32, Disk>,
}

impl Three {
    fn start(harness: &Harness, name: &str, dir: usize) -> Result<Self> {
        let layout = Layout { dirs: 2, ..Layout::default() };
        let nodes = topology::three(&harness.folder(name)?, &layout)?;
        let disks = nodes.iter().map(|node| Ok((node.layout().node_id, stall::mount(node, dir)?)));
        let three = Self { disks: disks.collect::<Result<_>>()?, cluster: Cluster::start_on(Kind::Ottla, nodes)? };
        for node in three.cluster.nodes().into_iter().take(1) {
            let mut connection = Connection::open(&node.address())?;
            state::create(&mut connection, TOPIC, PARTITIONS)?;
            let find = FindCoordinatorRequest::default().with_key("any".into());
            connection.call(3, &find)?;
        }
        for id in three.disks.keys() {
            three.wait_for(*id, "all replicas are in sync", |all| {
                all.len() == PARTITIONS as usize + 50 && in_sync(all)
            })?;
        }
        three.wait_for_coordinators()?;
        Ok(three)
    }

    /// The members of these checks join only once, so no coordinator may still be loading.
    fn wait_for_coordinators(&self) -> Result<()> {
        let all = state::partitions(&mut self.connect(IDS[0])?)?;
        for ((_, index), partition) in all.iter().filter(|((topic, _), _)| topic != TOPIC) {
            admin::wait_for_coordinator(&mut self.connect(partition.leader)?, &stall::group_of(*index))?;
        }
        Ok(())
    }

    fn connect(&self, id: i32) -> Result<Connection> {
        Connection::open(&self.cluster.broker(id)?.address())
    }

    /// Waits until the metadata of a node shows a state.
    fn wait_for(&self, id: i32, what: &str, is_reached: impl Fn(&Partitions) -> bool) -> Result<Partitions> {
        let mut connection = self.connect(id)?;
        state::wait_until(TIMEOUT, what, || state::partitions(&mut connection), is_reached)
    }

    /// Returns the clients of partitions that have a replica on `disk`, and those of the other partitions.
    fn clients(&self, all: &Partitions, disk: &Disk, round: usize) -> Result<(Vec<Placed>, Vec<Placed>)> {
        let (mut stalled, mut healthy) = (Vec::new(), Vec::new());
        for ((topic, index), partition) in all {
            let address = self.cluster.broker(partition.leader)?.address();
            match (topic == TOPIC, stall::holds(disk, topic, *index)) {
                (true, true) => stalled.push((address, Client::Producer(*index))),
                (true, false) => {
                    healthy
                        .extend([Client::Producer(*index), Client::Consumer(*index)].map(|it| (address.clone(), it)));
                }
                // Each round has groups of its own, because members do not leave.
                (false, false) if *index as usize % 5 == round => healthy.push((address, Client::Member(*index))),
                (false, _) => {}
            }
        }
        Ok((stalled, healthy))
    }
}

fn in_sync(all: &Partitions) -> bool {
    all.values().all(|partition| partition.in_sync.len() == 3)
}

/// Freezes the disk of each node in turn, so the active controller's too. Directory 0 has the metadata log.
fn on_three_nodes(harness: &Harness, name: &str, dir: usize) -> Result<String> {
    let three = Three::start(harness, name, dir)?;
    let mut reports = Vec::new();
    for (round, (id, disk)) in three.disks.iter().enumerate() {
        let mut connection = three.connect(*id)?;
        let (controller, before) = (state::active_controller(&mut connection)?, state::partitions(&mut connection)?);
        let (stalled, healthy) = three.clients(&before, disk, round)?;
        let waits = stall::longest_waits(disk, &stalled, &healthy).with_context(|| format!("node {id}"))?;
        reports.push(format!("node {id}: {}", within_limit(&waits).with_context(|| format!("node {id}"))?));
        ensure!(state::partitions(&mut connection)? == before, "the stall of node {id} changed leaders or ISRs");
        let is_excused = dir == 0 && controller == *id;
        let after = state::active_controller(&mut connection)?;
        ensure!(after == controller || is_excused, "the stall of node {id} made {after} the active controller");
    }
    Ok(reports.join("; "))
}

/// The partitions get other leaders while the disk is frozen, and their replicas can lead again afterwards.
fn hand_over(harness: &Harness, name: &str, dir: usize) -> Result<String> {
    let three = Three::start(harness, name, dir)?;
    let controller = state::active_controller(&mut three.connect(IDS[0])?)?;
    let (id, disk) = three.disks.iter().find(|(id, _)| **id != controller).context("there is no node")?;
    let before = state::partitions(&mut three.connect(*id)?)?;
    let (affected, others): (Partitions, Partitions) =
        before.into_iter().partition(|((topic, index), it)| it.leader == *id && stall::holds(disk, topic, *index));
    let (_, index) = affected.keys().find(|(topic, _)| topic == TOPIC).context("the disk has no leader")?;
    let batch = crate::bench::throughput::filled(1)?;
    let produce = |connection: &mut Connection, acks| {
        let (_, parts) =
            frames::decode_produce(connection.exchange(frames::produce(TOPIC, acks, &[(*index, &batch)])?)?)?;
        parts.first().map(|(_, error, offset)| (*error, *offset)).context("the response is empty")
    };
    let mut stuck = three.connect(*id)?;
    ensure!(produce(&mut stuck, -1)? == (0, 0), "the first write failed");
    let watch = Stopwatch::start();
    let (took, leader) = std::thread::scope(|scope| {
        let frozen = disk.freeze()?;
        let waiting = scope.spawn(|| produce(&mut stuck, 1));
        // Ask the stalled node itself if its metadata log has another disk: it must go on applying metadata.
        let asked = if dir == 0 { controller } else { *id };
        let is_handed_over =
            |all: &Partitions| affected.keys().all(|at| all.get(at).is_some_and(|it| it.leader != *id));
        let during = three.wait_for(asked, "the leaderships are handed over", is_handed_over)?;
        ensure!(others.iter().all(|(at, it)| during.get(at) == Some(it)), "other partitions changed: {during:?}");
        let leader = during.get(&(TOPIC.to_owned(), *index)).context("the partition is gone")?.leader;
        three.wait_for(leader, "the new leader knows", is_handed_over)?;
        let took = watch.elapsed();
        ensure!(produce(&mut three.connect(leader)?, -1)? == (0, 1), "the new leader did not take a write");
        ensure!(produce(&mut three.connect(*id)?, 1)?.0 == 6, "the stalled node should not lead");
        drop(frozen);
        let late = waiting.join().map_err(|_| anyhow::anyhow!("the producer panicked"))??;
        ensure!(late.0 == 6, "the write that outlasted the leadership returned {late:?}");
        anyhow::Ok((took, leader))
    })?;
    three.wait_for(leader, "the replicas are in sync again", in_sync)?;
    let segment = |id: i32| {
        let dirs = three.cluster.broker(id)?.node().log_dirs();
        let mut paths = dirs.iter().map(|dir| dir.join(format!("{TOPIC}-{index}/{:020}.log", 0)));
        anyhow::Ok(std::fs::read(paths.find(|path| path.exists()).context("the replica has no segment")?)?)
    };
    ensure!(segment(*id)? == segment(leader)?, "the replica kept the write that was refused");
    let end = admin::end_offsets(&mut three.connect(leader)?, TOPIC, PARTITIONS)?.get(*index as usize).copied();
    ensure!(end == Some(Some(2)), "the partition ends at {end:?}");
    // A preferred election succeeds only once the replica is offered again.
    let (since, mut connection) = (Stopwatch::start(), three.connect(leader)?);
    let preferred = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(30_000);
    while produce(&mut three.connect(*id)?, -1)?.0 != 0 {
        ensure!(since.left_of(TIMEOUT).is_some(), "the node does not lead the partition again");
        connection.call(2, &preferred)?;
        pause::short();
    }
    let log = std::fs::read_to_string(three.cluster.broker(*id)?.node().log(Kind::Ottla))?;
    ensure!(log.contains("has stalled") && log.contains("works again"), "the node's log does not tell:\n{log}");
    Ok(format!("{} leaderships handed over after {took:.1?}", affected.len()))
}
