//! `cargo x hostile --costly`: sends valid but expensive requests, alongside well-behaved ("honest") clients that must
//! get prompt responses.

mod client;
mod fill;
mod groups;
mod kinds;
mod members;
mod nodes;
mod waiting;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use checks::options::Hostile;

use super::honest::{self, HonestClient};
use super::say;
use crate::bench::contender::Contender;
use crate::crash::node_failures::state;
use crate::kit::broker::api_versions;
use crate::kit::process;
use crate::kit::{Broker, Check, Report, Scratch, Stopwatch};
use crate::pause;
use crate::raw::{admin, frames};
use client::Responses;
use fill::TOPIC;
use kinds::{Burst, Kind};
use members::Subscriptions;
use nodes::{LeaderState, Nodes};

/// The test kills an Ottla broker if its resident memory exceeds this limit, so that the machine does not run out of
/// memory.
const KILL_ABOVE_KIB: u64 = 3 << 20;
/// How long a broker may keep working on requests after the attacking clients have disconnected.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// If other processes use more than this share of the machine's CPU time, the latency limit for honest clients is
/// raised.
const OTHERS_SHARE: f64 = 0.1;
/// Scales the latency limit on a busy machine: the limit is multiplied by `1 + LOAD_FACTOR * share`, where `share` is
/// the fraction of CPU time that other processes used.
const LOAD_FACTOR: f64 = 40.0;
/// A latency below this value may be due to a brief stall of the test machine, so a measurement that is too slow is
/// retried once. At or above this value, there is no retry.
const MAX_STALL: Duration = Duration::from_secs(1);
/// Log fragments that indicate a crash of a Rust or Java program.
const FATAL: [&str; 3] = ["panicked at", "memory allocation", "OutOfMemoryError"];
/// Number of concurrent attacking clients. Kept low to leave CPU time for the honest clients, even on a machine with
/// two CPUs.
const CLIENTS: usize = 2;
const CREATION: &str = "20,000 unknown topics, to be created";
const WAITING: &str = "512 waiting fetches of 1,000 partitions";
/// Consumer groups with many members.
const GROUPS: [(&str, usize, Subscriptions); 2] = [
    ("5,000 members in one group", 5000, Subscriptions::OneTopic),
    ("3,000 members with a costly expression each", 3000, Subscriptions::Expressions),
];

/// Limits for honest clients and for brokers.
#[derive(Clone, Copy, Debug)]
struct Limits {
    contender: Contender,
    /// Latency limit for an honest client.
    longest: Duration,
    /// Limit for a broker's resident memory.
    most_mib: u64,
    /// Time limit for the requests of one kind.
    limit: Duration,
}

/// Sends each kind of expensive request to one node, and then to a cluster of three. Returns true if all checks
/// passed.
///
/// # Errors
/// Invalid arguments, or a missing program.
pub fn costly(options: &Hostile) -> Result<bool> {
    let limits = Limits {
        contender: options.against.into(),
        longest: Duration::from_millis(options.max_ms.unwrap_or(100)),
        most_mib: options.mib.unwrap_or(512),
        limit: Duration::from_secs(options.seconds.unwrap_or(2)),
    };
    let counts = match options.nodes {
        None => vec![1, 3],
        Some(count @ (1 | 3)) => vec![count],
        Some(other) => bail!("--nodes must be 1 or 3, not {other}"),
    };
    let report = Report::default();
    let scratch = Scratch::new("costly")?;
    for count in counts {
        let dir = scratch.path().join(count.to_string());
        run_checks(&dir, count, limits, options, &report).with_context(|| format!("{count} nodes"))?;
    }
    if !report.is_green() {
        scratch.keep();
        say(&format!("the directory is kept: {}", scratch.path().display()));
    }
    Ok(report.conclude().is_green())
}

fn run_checks(dir: &Path, count: usize, limits: Limits, options: &Hostile, report: &Report) -> Result<()> {
    let nodes = Nodes::start(limits.contender, dir, count)?;
    groups::prepare(&nodes)?;
    let first = nodes.cluster.running().next().context("no node is running")?;
    let id = first.id();
    let advertised = api_versions(first.address().parse()?)?;
    let prefix = options.kind.as_deref().unwrap_or_default();
    let wanted = |name: &str| name.starts_with(prefix);
    let is_quick = options.quick && prefix.is_empty();
    let mut kinds = kinds::all(&advertised, id)?;
    kinds.retain(|kind| kind.by_hand || !is_quick);
    if count == 1 || !is_quick {
        kinds.extend(kinds::with_long_strings(&advertised, is_quick)?);
    }
    kinds.retain(|kind| wanted(&kind.name));
    let creation = kinds::creation(&advertised)?;
    let size = if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") };
    let test = Mutex::new(CostlyTest { nodes, limits });
    let lock = || test.lock().unwrap_or_else(PoisonError::into_inner);

    let mut checks = vec![Check::new(format!("{size}: {WAITING}"), || lock().run_waiting())];
    checks.retain(|_| wanted(WAITING));
    for (name, members, subscriptions) in GROUPS.into_iter().filter(|(name, ..)| wanted(name)) {
        checks.push(Check::new(format!("{size}: {name}"), move || lock().large_group(name, members, subscriptions)));
    }
    for kind in &kinds {
        checks.push(Check::new(format!("{size}: {}", kind.name), || lock().run_kind(kind)));
    }
    ensure!(!checks.is_empty() || wanted(CREATION), "no kind of request has a name that starts with `{prefix}`");
    checks.push(Check::new(format!("{size}: afterwards no record is lost and a topic can be created"), || {
        lock().afterwards()
    }));
    // Run this check near the end. The broker should refuse to create the 20,000 topics, but if it creates them, they
    // slow down later checks.
    if wanted(CREATION) {
        checks.push(Check::new(format!("{size}: {CREATION}"), || lock().create_topics(&creation)));
    }
    checks.push(Check::new(format!("{size}: no panic"), || lock().no_panic()));
    report.run(&checks, 1);
    Ok(())
}

struct CostlyTest {
    nodes: Nodes,
    limits: Limits,
}

/// Measurements of honest clients and brokers.
struct Measured {
    /// Highest latency of any honest client.
    longest: Duration,
    /// Highest resident memory of any broker during the attack.
    most_kib: u64,
    /// Highest resident memory of any broker after the attack.
    kept_kib: u64,
    /// Share of the machine's CPU time used by processes other than the brokers and this one.
    others: f64,
}

impl CostlyTest {
    /// Sends the requests of one kind. If the check fails, the brokers are killed, and the next check restarts them.
    fn run_kind(&mut self, kind: &Kind) -> Result<String> {
        let result = self.send(kind);
        if result.is_err() {
            self.nodes.cluster.running().for_each(|it| it.process().kill());
        }
        result
    }

    fn send(&mut self, kind: &Kind) -> Result<String> {
        self.restart_stopped()?;
        let bursts = kind.bursts(self.nodes.leaders(TOPIC)?.0)?;
        let (measured, responses) = self.retry_once(|test| test.bursts(&bursts, kind.by_hand))?;
        let (done, rejected) = (responses.bursts, responses.rejected);
        let total = CLIENTS * bursts.len() * if kind.by_hand { self.nodes.cluster.running().count() } else { 1 };
        let kib = responses.bytes >> 10;
        self.check_limits(&measured, &format!("{done} of {total} bursts finished, {rejected} rejected; read {kib} KiB"))
    }

    /// Restarts brokers that died during the previous check, and waits until all replicas are in sync.
    fn restart_stopped(&mut self) -> Result<()> {
        if self.nodes.cluster.restart_stopped()? {
            self.nodes.wait_in_sync(TOPIC)?;
        }
        self.nodes.wait_in_sync(honest::TOPIC)
    }

    /// Makes each attacking client send all bursts (groups of frames that are sent at once). A burst goes to every
    /// broker if `to_all` is set, and otherwise to one broker, chosen round-robin.
    fn bursts(&mut self, bursts: &[Burst], to_all: bool) -> Result<(Measured, Responses)> {
        let sum = Mutex::new(Responses::default());
        let limit = self.limits.limit;
        let measured = self.with_honest_clients(|addresses| {
            std::thread::scope(|scope| {
                for n in 0..CLIENTS {
                    let sum = &sum;
                    let requests = bursts.iter().enumerate().flat_map(move |(at, burst)| {
                        let all = addresses.iter().cycle().skip(n + at);
                        all.take(if to_all { addresses.len() } else { 1 }).map(move |address| (address.as_str(), burst))
                    });
                    scope.spawn(move || {
                        let one = client::run(requests, limit);
                        let mut sum = sum.lock().unwrap_or_else(PoisonError::into_inner);
                        sum.bursts += one.bursts;
                        sum.rejected += one.rejected;
                        sum.bytes += one.bytes;
                    });
                }
            });
            Ok(())
        })?;
        Ok((measured, sum.into_inner().unwrap_or_else(PoisonError::into_inner)))
    }

    /// Runs `attack` while an honest client uses each broker. The honest clients keep running until the
    /// brokers are idle again.
    fn with_honest_clients(&mut self, attack: impl FnOnce(&[String]) -> Result<()> + Send) -> Result<Measured> {
        self.restart_stopped()?;
        let before = self.nodes.leaders(honest::TOPIC)?.1;
        let mut clients = Vec::new();
        for (partition, led) in &before {
            let leader = self.nodes.cluster.broker(led.leader)?;
            clients.push((leader.address(), HonestClient::of(*partition, &leader.address())?));
        }
        let addresses: Vec<String> = self.nodes.cluster.running().map(Broker::address).collect();
        for it in self.nodes.cluster.running() {
            // Reset the kernel's record of peak resident memory, so that earlier checks do not count.
            std::fs::write(format!("/proc/{}/clear_refs", it.process().pid()), "5")?;
        }
        let (watch, used) = (Stopwatch::start(), self.used_by_others()?);
        let stop = AtomicBool::new(false);
        let (attack_result, most_kib, is_idle) = std::thread::scope(|scope| {
            for (address, client) in &mut clients {
                let stop = &stop;
                scope.spawn(move || client.run(address, stop));
            }
            pause::until(Stopwatch::start(), Duration::from_millis(50));
            let attack_thread = scope.spawn(|| attack(&addresses));
            let mut most_kib = 0;
            while !attack_thread.is_finished() {
                most_kib = most_kib.max(self.resident());
                pause::short();
            }
            let is_idle = self.wait_idle();
            most_kib = most_kib.max(self.resident());
            if !is_idle {
                self.nodes.cluster.running().for_each(|it| it.process().kill());
            }
            stop.store(true, Ordering::Relaxed);
            (attack_thread.join().unwrap_or_else(|_| bail!("a client panicked")), most_kib, is_idle)
        });
        let mib = most_kib >> 10;
        ensure!(is_idle, "the brokers are still busy {} s after the attack and used {mib} MiB", IDLE_TIMEOUT.as_secs());
        ensure!(most_kib <= KILL_ABOVE_KIB, "a broker used {mib} MiB and was killed");
        for it in self.nodes.cluster.running() {
            let id = it.id();
            let ended = it.process().wait(Duration::ZERO);
            let log = it.node().log_text(it.kind());
            let why = log.lines().rfind(|line| FATAL.iter().any(|word| line.contains(word))).unwrap_or_default();
            ensure!(ended.is_none(), "broker {id} ended with {ended:?}: {why}");
        }
        attack_result?;
        let mut longest = Duration::ZERO;
        for (_, client) in &clients {
            longest = longest.max(client.longest()?);
        }
        self.no_broker_was_fenced(&before)?;
        let kept = self.nodes.cluster.running().filter_map(|it| Some(it.process().resident_kib().ok()?.0));
        let used = self.used_by_others()?.saturating_sub(used).as_secs_f64();
        let others = used / watch.elapsed().as_secs_f64() / std::thread::available_parallelism()?.get() as f64;
        Ok(Measured { longest, most_kib, kept_kib: kept.max().unwrap_or_default(), others })
    }

    fn used_by_others(&self) -> Result<Duration> {
        let brokers = self.nodes.cluster.running().map(|it| it.process().cpu()).sum::<Result<Duration>>()?;
        Ok(process::machine_cpu()?.saturating_sub(brokers + process::cpu(std::process::id())?))
    }

    /// Reads the peak resident memory of each broker, and returns the highest value, in KiB. Kills an Ottla broker that
    /// exceeds [`KILL_ABOVE_KIB`].
    fn resident(&self) -> u64 {
        let mut most = 0;
        for it in self.nodes.cluster.running() {
            let peak = it.process().resident_kib().map_or(0, |(_, peak)| peak);
            if peak > KILL_ABOVE_KIB && self.limits.contender == Contender::Ottla {
                it.process().kill();
            }
            most = most.max(peak);
        }
        most
    }

    /// Waits until the brokers have finished the requests of disconnected clients. Returns false on timeout.
    fn wait_idle(&self) -> bool {
        let cpu = || self.nodes.cluster.running().map(|it| it.process().cpu().unwrap_or_default()).collect::<Vec<_>>();
        let since = Stopwatch::start();
        while since.left_of(IDLE_TIMEOUT).is_some() {
            let (before, watch) = (cpu(), Stopwatch::start());
            pause::until(watch, Duration::from_millis(100));
            // A broker counts as idle below 40% of one CPU. The honest clients alone cause less load than that.
            let idle_threshold = watch.elapsed() * 2 / 5;
            if cpu().iter().zip(before).all(|(now, before)| now.saturating_sub(before) < idle_threshold) {
                return true;
            }
        }
        false
    }

    /// Verifies that no broker was fenced, by checking that the leaders and leader epochs are unchanged. A fenced
    /// broker would have lost its leaderships.
    fn no_broker_was_fenced(&self, before: &BTreeMap<i32, LeaderState>) -> Result<()> {
        let now = self.nodes.leaders(honest::TOPIC)?.1;
        for (partition, was) in before {
            let is = now.get(partition).context("a partition is gone")?;
            ensure!((is.leader, is.epoch) == (was.leader, was.epoch), "broker {} was fenced: {is:?}", was.leader);
        }
        Ok(())
    }

    fn check_limits(&self, measured: &Measured, remark: &str) -> Result<String> {
        let (longest, mib, kept) = (measured.longest, measured.most_kib >> 10, measured.kept_kib >> 10);
        let mut figures = format!(
            "honest clients waited up to {} ms; memory peaked at {mib} MiB and ended at {kept} MiB; {remark}",
            longest.as_millis()
        );
        let mut limit = self.limits.longest;
        if measured.others > OTHERS_SHARE {
            limit = limit.mul_f64(1.0 + LOAD_FACTOR * measured.others);
            figures += &format!("; other processes used {:.0}% of the CPU time", measured.others * 100.0);
        }
        // Apache Kafka's figures are reported, but not checked.
        let is_judged = self.limits.contender == Contender::Ottla;
        ensure!(!is_judged || longest <= limit && mib <= self.limits.most_mib, "{figures}");
        Ok(figures)
    }

    fn run_waiting(&mut self) -> Result<String> {
        let result = self.measure_waiting();
        if result.is_err() {
            self.nodes.cluster.running().for_each(|it| it.process().kill());
        }
        result
    }

    fn measure_waiting(&mut self) -> Result<String> {
        self.restart_stopped()?;
        let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        for (partition, led) in self.nodes.leaders(TOPIC)?.1 {
            by_leader.entry(led.leader).or_default().push(partition);
        }
        let frames = by_leader.values().map(|it| frames::fetch_endless(TOPIC, it)).collect::<Result<Vec<_>>>()?;
        let idle: Vec<i32> = by_leader.values().filter_map(|led| led.last().copied()).collect();
        let (measured, per_second) = self.retry_once(|test| {
            let mut per_second = 0.0;
            let measured = test
                .with_honest_clients(|addresses| waiting::run(addresses, &frames, &idle).map(|it| per_second = it))?;
            Ok((measured, per_second))
        })?;
        self.check_limits(&measured, &format!("an idle consumer gets {per_second:.0} responses a second"))
    }

    /// Runs a large consumer group alongside honest clients.
    fn large_group(&mut self, name: &str, count: usize, subscriptions: Subscriptions) -> Result<String> {
        let group = name.replace([' ', ','], "-");
        let mut took = Duration::ZERO;
        let measured =
            self.with_honest_clients(|all| members::join(&all[0], &group, count, subscriptions).map(|it| took = it))?;
        self.check_limits(&measured, &format!("the members joined in {:.1} s", took.as_secs_f64()))
    }

    /// Runs `measure`, and repeats it once if an honest client exceeded the latency limit but stayed below
    /// [`MAX_STALL`]. The test machine may have stalled, and is unlikely to do so twice.
    fn retry_once<T>(&mut self, measure: impl Fn(&mut Self) -> Result<(Measured, T)>) -> Result<(Measured, T)> {
        let first = measure(self)?;
        let may_be_stall = first.0.longest > self.limits.longest && first.0.longest < MAX_STALL;
        if may_be_stall { measure(self) } else { Ok(first) }
    }

    /// Tries to auto-create too many topics at once, and verifies that they are not created. As in Apache Kafka, the
    /// controller rejects the whole operation if it needs more than 10,000 metadata records.
    fn create_topics(&mut self, kind: &Kind) -> Result<String> {
        let result = self.run_kind(kind);
        let known =
            admin::existing_topics(&mut self.nodes.cluster.any()?, &["no-such-aaaa", "no-such-aaab", "no-such-eaaa"])?;
        ensure!(known == 0, "topics were created, although the request exceeds the limit of 10,000 metadata records");
        result
    }

    fn afterwards(&mut self) -> Result<String> {
        self.restart_stopped()?;
        let mut records = 0;
        for (partition, led) in self.nodes.leaders(honest::TOPIC)?.1 {
            let leader = self.nodes.cluster.broker(led.leader)?;
            records += HonestClient::of(partition, &leader.address())?.read_all(&leader.address())?;
        }
        state::create(&mut self.nodes.cluster.any()?, "afterwards", 3)?;
        self.nodes.wait_in_sync("afterwards")?;
        let resident = |it: &Broker| Ok(it.process().resident_kib()?.0 >> 10);
        let resident = self.nodes.cluster.running().map(resident).collect::<Result<Vec<u64>>>()?;
        Ok(format!("read back {records} records; the brokers still use {resident:?} MiB"))
    }

    fn no_panic(&self) -> Result<String> {
        for it in self.nodes.cluster.running() {
            let id = it.id();
            let log = it.node().log_text(it.kind());
            let panic = log.lines().find(|line| FATAL.iter().any(|word| line.contains(word)));
            ensure!(panic.is_none(), "broker {id}: {}", panic.unwrap_or_default());
        }
        Ok(String::new())
    }
}
