//! `cargo x crash --cluster`: injects node failures into a three-node cluster under load. No acknowledged record may be
//! lost, duplicated or moved to a different offset. The output shows how long each partition was unavailable.

pub mod balance;
mod choice;
mod consumer;
mod cut;
pub mod figures;
pub mod full;
mod kill;
pub mod member;
pub mod metadata_client;
pub mod mixed;
mod power;
mod producer;
pub mod replicas;
pub mod rot;
pub mod state;
pub mod test_run;
pub mod timeline;
mod transactions;
mod truncated;
mod unavailable;
pub mod upgrade;
pub mod voters;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::Skipped;
use seed::Dice;

use super::load::{Load, Workload, raw};
use super::power::disk::Disk;
use super::{say, verify};
use crate::kit::broker::Kind;
use crate::kit::{Cluster, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::not_yet;
pub use choice::Act;
use figures::Figures;
use full::SmallDisk;
use member::Member;
use metadata_client::MetadataClient;
pub use power::run_all as run_power_cuts;
use state::Partitions;
use test_run::TestRun;
use timeline::{RequestKind, Timeline};

const TOPIC: &str = "raw";
/// Number of partitions: enough for each node to lead some.
const PARTITIONS: i32 = 6;
/// The offsets topic and its default number of partitions.
const OFFSETS: (&str, i32) = ("__consumer_offsets", 50);
/// Topics that every cluster test uses, with their partition counts.
const TOPICS: &[(&str, i32)] = &[(TOPIC, PARTITIONS), OFFSETS];
const WORKLOAD: Workload = Workload { topic: TOPIC, partitions: PARTITIONS, max_batch: 4, make: raw };
/// Time limit for each wait. It is long enough for a broker session timeout plus an election, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster under load.
struct UnderLoad<'a> {
    nodes: Cluster,
    run: &'a TestRun,
    timelines: &'a [Timeline],
    /// Number of acknowledged records of each producer.
    progress: Vec<Arc<AtomicU64>>,
    /// A small disk that is mounted over node 1's log directory. `None` unless the rounds fill up a disk.
    disk: Option<SmallDisk>,
    /// The disk that holds each node's log directory, by node id. Empty unless the rounds cut the power.
    disks: BTreeMap<i32, Disk>,
    figures: Figures,
    /// Topics whose replicas are compared on all nodes at the end.
    topics: Vec<(&'static str, i32)>,
    rng: Dice,
}

/// Options of a test run.
#[derive(Clone, Debug)]
pub struct Plan {
    pub kind: Kind,
    pub rounds: u64,
    /// Kind of failure; `None` injects several kinds in turn (see `run_all`).
    pub act: Option<Act>,
    /// True to run transactional producers alongside the other load, and compare their writes with what consumers read.
    pub transactions: bool,
    /// Limit for the longest wait of a client after SIGKILL, in the median of the rounds.
    pub max_failover: Option<Duration>,
    /// Additional configuration keys for every node, with their values.
    pub keys: Vec<(String, String)>,
}

/// Injects the kind of failure in `plan.act`. If that is `None`, injects the failures in `Act::TURNS`, then network
/// cuts, then a full disk. The full disk is skipped if `plan.transactions` is set. Network cuts and the full disk each
/// get a cluster of their own, because they need a different node setup.
///
/// # Errors
/// The same as for [`run_rounds`].
pub fn run_all(plan: &Plan, dir: &Path, rng: &mut Dice) -> Result<()> {
    if plan.transactions && plan.act.is_none() {
        transactions::run_late_markers(plan.kind, &dir.join("markers")).context("with late markers")?;
    }
    run_rounds(plan, &dir.join("cluster"), rng)?;
    if plan.act.is_none() {
        let cuts = Plan { act: Some(Act::Cut), rounds: plan.rounds.div_ceil(4), ..plan.clone() };
        run_rounds(&cuts, &dir.join("cut"), rng).context("with network cuts")?;
    }
    if plan.act.is_none() && !plan.transactions {
        let full = Plan { act: Some(Act::Full), rounds: 1, ..plan.clone() };
        run_rounds(&full, &dir.join("full"), rng).context("with a full disk")?;
    }
    Ok(())
}

/// Runs the plan's rounds under load, injecting one failure per round, and verifies the logs at the end.
///
/// # Errors
/// The same as for [`under_load`].
fn run_rounds(plan: &Plan, dir: &Path, rng: &mut Dice) -> Result<()> {
    let mut keys: Vec<(&str, &str)> = plan.keys.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    if plan.transactions {
        keys.extend(topology::TRANSACTION_KEYS);
    }
    let mut nodes = match plan.act {
        Some(Act::Cut) => topology::in_network(plan.kind, dir, &keys)?,
        _ => topology::combined(plan.kind, dir, &keys)?,
    };
    let ids = nodes.ids();
    let disk = match plan.act {
        Some(Act::Full) => {
            let disk = SmallDisk::mount(&nodes.log_dir(1)?);
            Some(disk.map_err(|why| Skipped(format!("a small disk cannot be mounted here: {why:#}")))?)
        }
        _ => None,
    };
    let disks = match plan.act {
        Some(Act::Power | Act::Blackout) => power::disks(&nodes, rng)?,
        _ => BTreeMap::new(),
    };
    nodes.start_nodes(&ids)?;
    let summary = under_load(nodes, (disk, disks), rng, |cluster| {
        let result = match plan.transactions {
            true => transactions::run(cluster, |cluster| cluster.rounds(plan)).map(|summary| say(&summary)),
            false => cluster.rounds(plan),
        };
        cluster.figures.lines().iter().for_each(|line| say(line));
        result
    })?;
    say(&summary);
    Ok(())
}

/// Runs clients that produce, consume and commit while `inject` injects failures into the running nodes; then
/// verifies the logs.
///
/// # Errors
/// A record or offset is lost, duplicated or moved, or a partition does not become available again.
fn under_load(
    nodes: Cluster,
    (disk, disks): (Option<SmallDisk>, BTreeMap<i32, Disk>),
    rng: &mut Dice,
    inject: impl FnOnce(&mut UnderLoad<'_>) -> Result<()>,
) -> Result<String> {
    let run = TestRun::new(nodes.address_list());
    let mut connection = Connection::open(run.addresses.first().context("no nodes")?)?;
    state::create(&mut connection, TOPIC, PARTITIONS)?;
    MetadataClient::new(&run, 0).wait_served(TOPIC, PARTITIONS)?;
    if !disks.is_empty() {
        power::roll_often(&mut connection)?;
    }
    let groups: Vec<String> = (0..PARTITIONS).map(|n| format!("group-{n}")).collect();
    let mut members: Vec<Member> = groups.iter().cloned().map(Member::new).collect();
    members.iter_mut().for_each(|member| member.allows_stale_reads = nodes.has(Kind::Kafka));
    let mut timelines: Vec<Timeline> = Vec::new();
    timelines.extend((0..PARTITIONS).map(|n| Timeline::new(RequestKind::Produce, TOPIC, n)));
    timelines.extend((0..PARTITIONS).map(|n| Timeline::new(RequestKind::Read, TOPIC, n)));
    timelines.extend(
        groups.iter().map(|it| Timeline::new(RequestKind::Commit, OFFSETS.0, member::partition_of(it, OFFSETS.1))),
    );
    let mut loads =
        (0..PARTITIONS as usize).map(|n| Load::new(WORKLOAD, n, &mut connection)).collect::<Result<Vec<_>>>()?;
    let seeds: Vec<u64> = loads.iter().map(|_| rng.next_u64()).collect();
    let mut cluster = UnderLoad {
        nodes,
        run: &run,
        timelines: &timelines,
        progress: loads.iter().map(Load::progress).collect(),
        disk,
        disks,
        figures: Figures::default(),
        topics: TOPICS.to_vec(),
        rng: Dice::new(rng.next_u64()),
    };
    let (result, consumed) = std::thread::scope(|scope| {
        let (run, count) = (&run, loads.len());
        let timeline = |kind: usize, n: usize| timelines.get(kind * count + n);
        let mut producers = Vec::new();
        for (n, (load, seed)) in loads.iter_mut().zip(seeds).enumerate() {
            let Some(timeline) = timeline(0, n) else { continue };
            producers.push(scope.spawn(move || producer::run(run, load, timeline, Dice::new(seed))));
        }
        let mut consumers = Vec::new();
        for (n, partition) in (0..PARTITIONS).enumerate() {
            let Some(timeline) = timeline(1, n) else { continue };
            consumers.push(scope.spawn(move || consumer::run(run, partition, timeline)));
        }
        for (n, member) in members.iter_mut().enumerate() {
            let Some(timeline) = timeline(2, n) else { continue };
            scope.spawn(move || member.run(run, n, timeline));
        }
        let result = inject(&mut cluster);
        run.no_more_records();
        let drain = Stopwatch::start();
        while result.is_ok() && producers.iter().any(|it| !it.is_finished()) && drain.left_of(TIMEOUT).is_some() {
            pause::short();
        }
        run.end();
        let consumed = consumers.into_iter().map(|it| it.join().unwrap_or_default()).collect::<Vec<_>>();
        (result, consumed)
    });
    result?;
    run.no_fault()?;
    cluster.verify(&loads, &members, &consumed)
}

impl UnderLoad<'_> {
    fn rounds(&mut self, plan: &Plan) -> Result<()> {
        self.wait_in_sync().context("before the first round")?;
        for (round, act) in (1..=plan.rounds).zip(Act::TURNS.into_iter().cycle()) {
            let summary = match plan.act.unwrap_or(act) {
                Act::Pause => self.pause_round(),
                Act::Two => self.two_round(),
                Act::Cut => self.cut_round(),
                Act::Full => self.full_round(),
                Act::Power => self.power_round(),
                Act::Blackout => self.blackout_round(),
                act => self.kill_round(act),
            };
            let summary = summary.with_context(|| format!("round {round}"))?;
            say(&format!("round {round}: {summary}"));
        }
        if let Some(limit) = plan.max_failover {
            let median = self.figures.median(kill::FAILOVER).context("--max-failover-ms needs rounds with a kill")?;
            ensure!(median <= limit, "after a kill, clients waited {median:?} in the median; the limit is {limit:?}");
        }
        Ok(())
    }

    /// Connects to any running node except `excluded_id`. Pass 0 to allow all nodes. A node that is starting refuses
    /// connections, so this waits until one accepts.
    fn connect_except(&self, excluded_id: i32) -> Result<Connection> {
        let ids: Vec<i32> = self.nodes.ids().into_iter().filter(|id| *id != excluded_id).collect();
        let since = Stopwatch::start();
        for &id in ids.iter().cycle().take_while(|_| since.left_of(TIMEOUT).is_some()) {
            let server = self.nodes.server(id)?;
            if self.nodes.process(id).is_ok()
                && let Ok(connection) = Connection::open_with_timeout(&server.node.address(), Duration::from_secs(5))
            {
                return Ok(connection);
            }
            if ids.last() == Some(&id) {
                pause::short();
            }
        }
        anyhow::bail!("no node other than node {excluded_id} accepts a connection")
    }

    /// Polls the metadata until `holds` returns true, and returns that metadata. Never asks node `excluded_id`.
    fn wait_until(&self, what: &str, excluded_id: i32, holds: impl Fn(&Partitions) -> bool) -> Result<Partitions> {
        let mut connection = None;
        let fetch = || -> Result<Partitions> {
            self.run.no_fault()?;
            let mut open = match connection.take() {
                Some(open) => open,
                None => self.connect_except(excluded_id)?,
            };
            let found = state::partitions(&mut open).map_err(not_yet)?;
            connection = Some(open);
            Ok(found)
        };
        state::wait_until(TIMEOUT, what, fetch, holds).or_else(|error| {
            self.nodes.check_health().with_context(|| format!("{error:#}"))?;
            Err(error)
        })
    }

    /// Waits until all replicas are in sync and every client gets responses.
    fn wait_in_sync(&self) -> Result<Partitions> {
        let found = self.wait_until("all replicas are in sync", 0, |all| {
            all.len() >= (PARTITIONS + OFFSETS.1) as usize && all.values().all(|it| it.in_sync.len() == 3)
        })?;
        self.wait_for_responses(self.run.now(), "all replicas are in sync")?;
        Ok(found)
    }

    /// Waits until every client has a response to a request sent after `at`. Returns, for each client, the time
    /// from `at` to the first such response.
    fn wait_for_responses(&self, at: Duration, when: &str) -> Result<Vec<Duration>> {
        let since = Stopwatch::start();
        loop {
            self.run.no_fault()?;
            let took: Vec<Option<Duration>> =
                self.timelines.iter().map(|timeline| timeline.first_response(at)).collect();
            if let Some(all) = took.iter().copied().collect() {
                return Ok(all);
            }
            if since.left_of(TIMEOUT).is_none() {
                let (timeline, _) =
                    self.timelines.iter().zip(took).find(|(_, took)| took.is_none()).context("no client is waiting")?;
                let (what, topic, partition) = (timeline.kind.text(), timeline.topic, timeline.partition);
                self.nodes.check_health()?;
                let state = self.connect_except(0).and_then(|mut it| state::partitions(&mut it));
                let state = state.map(|all| all.get(&(topic.to_owned(), partition)).cloned());
                anyhow::bail!(
                    "no {what} request for {topic}-{partition} succeeded within {TIMEOUT:?} after {when}: {state:?}"
                );
            }
            pause::short();
        }
    }

    /// Verifies all acknowledged records: as read from the leaders, as read by each consumer, and in the log
    /// directories of all nodes.
    fn verify(mut self, loads: &[Load], members: &[Member], consumed: &[Vec<u32>]) -> Result<String> {
        for load in loads {
            ensure!(
                load.unacknowledged() == 0,
                "producer {} has {} unacknowledged records",
                load.number,
                load.unacknowledged()
            );
        }
        let placed =
            self.wait_until("all replicas are in sync", 0, |all| all.values().all(|it| it.in_sync.len() == 3))?;
        let mut total = 0;
        for (load, consumed) in loads.iter().zip(consumed) {
            let leader = MetadataClient::new(self.run, 0).leader(TOPIC, load.partition)?;
            let found = verify::read(&mut Connection::open(&leader)?, TOPIC, load.partition)?;
            verify::verify_partition(&found, &[load]).with_context(|| format!("{TOPIC}-{}", load.partition))?;
            let checksums: Vec<u32> = found.iter().map(|(_, value)| crc32c::crc32c(value)).collect();
            let same = checksums.iter().zip(consumed).take_while(|(a, b)| a == b).count();
            ensure!(
                checksums.len() == consumed.len() && same == consumed.len(),
                "{TOPIC}-{}: a consumer has read {} records and the log has {}; the first {same} match",
                load.partition,
                consumed.len(),
                checksums.len()
            );
            total += load.acknowledged();
            ensure!(
                found.len() as u64 == load.acknowledged(),
                "{} records in the log, but a different number was acknowledged",
                found.len()
            );
        }
        let mut commits = 0;
        for member in members {
            let address = MetadataClient::new(self.run, 0).coordinator(&member.group)?;
            let mut connection = Connection::open(&address)?;
            admin::wait_for_coordinator(&mut connection, &member.group)?;
            let fault = member.check_committed(&mut connection)?;
            ensure!(fault.is_none(), "group {}: {}", member.group, fault.unwrap_or_default());
            commits += member.acknowledged();
        }
        let joins: u64 = members.iter().map(|member| member.joins).sum();
        self.nodes.check_health()?;
        for id in self.nodes.ids() {
            self.nodes.kill(id)?;
        }
        let has_replica = |id, topic: &str, index| {
            placed.get(&(topic.to_owned(), index)).is_none_or(|partition| partition.replicas.contains(&id))
        };
        let batches = replicas::compare_where(&self.nodes, &self.topics, has_replica)?;
        Ok(format!(
            "{total} records acknowledged, none lost, duplicated or moved; {} members committed {commits} times \
             and joined {joins} times; {batches} batches are the same on all nodes",
            members.len()
        ))
    }
}
