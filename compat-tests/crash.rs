//! `cargo x crash`: repeatedly kills a broker under load with SIGKILL. No acknowledged record may be lost, duplicated,
//! or moved to a different offset.

pub mod cluster;
pub mod compaction;
mod dump;
mod java;
pub mod keyed;
pub mod load;
mod moves;
mod power;
mod recovery;
mod torn;
mod verify;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::bench::contender::{Contender, Running, Site};
use crate::kit::broker::Kind;
use crate::kit::{Scratch, Stopwatch, stopwatch};
use crate::options::Options;
use crate::pause;
use crate::raw::{Connection, admin};
use crate::rng::Rng;
use load::Load;

/// The total number of producers: two per partition, so that their batches interleave.
const PRODUCERS: usize = 4;
const PARTITIONS: i32 = 2;
const TOPIC: &str = "raw";
/// Small segments, so that the log rolls often.
const SEGMENT: &str = "1048576";

/// Runs rounds of load, SIGKILL, restart and verification. Returns false if the test failed.
///
/// `--rounds N` sets the number of rounds (default 50), and `--seed N` the random seed. After the rounds, the recovery
/// of a large log is timed; `--gib N` sets the log's size (default 1). `--quick` runs 6 rounds and skips the large log.
/// `--against kafka` tests Apache Kafka. `--no-java` runs without Kafka's VerifiableProducer. `--keep` keeps the
/// scratch directory even if the test passes.
///
/// `--compaction` kills the broker during compactions instead, and verifies the last value of each key. `--moves`
/// continually moves replicas between two log directories during the rounds.
///
/// `--cluster` injects failures into a cluster of three nodes (6 rounds).
/// `--act kill|term|pause|torn|two|cut|full|power|blackout` selects one kind of failure; see `cluster::Act`.
/// `--session` sets the broker session timeout in milliseconds.
///
/// `--cluster --transactions` adds transactional producers, and compares what they wrote with what consumers read (12
/// rounds, or 3 with `--quick`).
///
/// `--power` simulates power cuts, in which unsynced writes are lost. It tests a single node (200 rounds), or three
/// nodes with `--cluster` (50 rounds). On a single node, `--act load|stop|again|twice|rest` selects one scenario; see
/// `power::Act`.
///
/// # Errors
/// Invalid arguments, or a missing program.
pub fn crash(args: &[String]) -> Result<bool> {
    let options = Options::read(
        args,
        &["quick", "no-java", "compaction", "moves", "cluster", "power", "transactions", "keep"],
        &["rounds", "seed", "gib", "against", "act", "session"],
    )?;
    let quick = options.has("quick");
    let is_cluster = options.has("cluster");
    let power = options.has("power") || options.value("act").is_some_and(|act| ["power", "blackout"].contains(&act));
    if power && let Err(why) = power::mounts::enter() {
        say(&format!("NOT RUN: power cuts, because disks cannot be mounted here: {why:#}\n0 passed, 0 failed"));
        return Ok(true);
    }
    let (full_rounds, quick_rounds) = match (power, is_cluster) {
        (true, false) => (200, 20),
        (true, true) => (50, 4),
        (false, true) if options.has("transactions") => (12, 3),
        (false, true) => (6, 6),
        (false, false) => (50, 6),
    };
    let rounds = options.number("rounds", if quick { quick_rounds } else { full_rounds })?;
    let seed = options.number("seed", stopwatch::now_ms())?;
    let contender = Contender::read(options.value("against").unwrap_or("ottla"))?;
    let scratch = Scratch::new("crash")?;
    say(&format!("{} in {}, seed {seed}", contender.text(), scratch.path().display()));
    let mut rng = Rng::new(seed);
    if power && let Err(why) = power::test_file_systems(scratch.path(), &mut rng) {
        say(&format!("NOT RUN: power cuts, because they cannot be simulated here: {why:#}\n0 passed, 0 failed"));
        return Ok(true);
    }
    let result = match options.has("compaction") {
        _ if is_cluster && power => {
            cluster::run_power_cuts(&plan(&options, contender, rounds)?, scratch.path(), &mut rng)
        }
        _ if power => power::run_all(contender, scratch.path(), rounds, options.value("act"), &mut rng),
        _ if is_cluster => cluster::run_all(&plan(&options, contender, rounds)?, scratch.path(), &mut rng),
        true => compaction::run_rounds(contender, scratch.path(), rounds, &mut rng),
        false => {
            let round_options = RoundOptions { with_java: !options.has("no-java"), moves: options.has("moves") };
            run_rounds(contender, scratch.path(), rounds, &mut rng, round_options)
        }
    };
    let measures_recovery = !quick && !power && !is_cluster && !options.has("compaction") && !options.has("moves");
    let result = result.and_then(|()| match options.number("gib", u64::from(measures_recovery))? {
        0 => Ok(()),
        gib => recovery::measure(contender, scratch.path(), gib).map(|line| say(&line)),
    });
    if options.has("keep") {
        scratch.keep();
    }
    match result {
        Ok(()) => say("1 passed, 0 failed"),
        Err(error) => {
            scratch.keep();
            say(&format!("-- crash, seed {seed}\n{error:#}\nthe directory is kept: {}", scratch.path().display()));
            say("0 passed, 1 failed");
            return Ok(false);
        }
    }
    Ok(true)
}

fn plan(options: &Options, contender: Contender, rounds: u64) -> Result<cluster::Plan> {
    let kind = match contender {
        Contender::Ottla => Kind::Ottla,
        Contender::Kafka => Kind::Kafka,
        Contender::Floor | Contender::Metrics | Contender::Baseline => {
            bail!("--cluster runs only against ottla or kafka")
        }
    };
    let mut configs = Vec::new();
    let transactions = options.has("transactions");
    if transactions || options.value("session").is_some() {
        // Default to a short session timeout, because transactions repeatedly have to wait for a failed node to be
        // fenced.
        let session = options.number("session", 3_000)?;
        configs.push(("broker.session.timeout.ms".to_owned(), session.to_string()));
        configs.push(("broker.heartbeat.interval.ms".to_owned(), (session / 5).max(1).to_string()));
    }
    let act = options.value("act").map(cluster::Act::read).transpose()?;
    Ok(cluster::Plan { kind, rounds, act, transactions, keys: configs })
}

/// Optional extra load: Kafka's VerifiableProducer, and replica moves between log directories.
#[derive(Clone, Copy, Debug)]
struct RoundOptions {
    with_java: bool,
    moves: bool,
}

fn run_rounds(contender: Contender, dir: &Path, rounds: u64, rng: &mut Rng, round_options: RoundOptions) -> Result<()> {
    let dirs = if round_options.moves { 2 } else { 1 };
    let site = Site::with_dirs(contender, dir, dirs, &[("log.segment.bytes", SEGMENT)])?;
    let mut running = site.start()?;
    let mut connection = Connection::open(&site.address())?;
    admin::create(&mut connection, TOPIC, PARTITIONS)?;
    admin::create(&mut connection, java::TOPIC, 1)?;
    let mut loads = (0..PRODUCERS).map(|n| Load::new(load::RAW, n, &mut connection)).collect::<Result<Vec<_>>>()?;
    let java = if round_options.with_java { Some(java::Producer::start(&site.address(), dir)?) } else { None };
    let (mut restart_times, mut moves) =
        (Vec::new(), moves::Moves::new(round_options.moves.then(|| site.log_dirs()), rng));
    for round in 1..=rounds {
        let seeds: Vec<u64> = loads.iter().map(|_| rng.next_u64()).collect();
        load_and_kill(running, &mut loads, &seeds, Duration::from_millis(100 + rng.below(1400)), &mut moves)?;
        let mut remark = String::new();
        if round % 3 == 0 {
            let partition = format!("{TOPIC}-{}", rng.below(2));
            // Simulate a torn write. Skip this if the partition's directory is missing, as it can be after a
            // half-finished move.
            let partition_dir = site
                .log_dirs()
                .into_iter()
                .map(|dir| dir.join(&partition))
                .find(|partition_dir| partition_dir.is_dir());
            if let Some(partition_dir) = partition_dir {
                remark = format!("; appended {} to the log of {partition}", torn::tail(&partition_dir, rng)?);
            }
        }
        if round % 5 == 0 {
            // Kill the broker a second time, during recovery.
            let recovering = site.spawn()?;
            recovering.wait(Duration::from_millis(rng.below(300)));
            recovering.kill();
        }
        running = site.start().with_context(|| format!("round {round}"))?;
        let mut connection = Connection::open(&site.address())?;
        admin::wait_served(&mut connection, TOPIC, PARTITIONS)?;
        let restart_time = running.process.started().elapsed();
        let found = verify::verify_all(&mut connection, &loads).with_context(|| format!("after round {round}"))?;
        let acknowledged: u64 = loads.iter().map(Load::acknowledged).sum();
        let unacknowledged: u64 = loads.iter().map(Load::unacknowledged).sum();
        say(&format!(
            "round {round}: {acknowledged} acknowledged, {found} found, {unacknowledged} unacknowledged; available after {} ms{remark}",
            restart_time.as_millis()
        ));
        restart_times.push(restart_time);
    }
    // Run a last round without a kill, so that unacknowledged batches are resent. Every record must then be in the log.
    let stop = AtomicBool::new(false);
    run_loads(&mut loads, &site.address(), &[1; PRODUCERS], &stop, |stop| {
        pause::until(Stopwatch::start(), Duration::from_millis(500));
        stop.store(true, Ordering::Relaxed);
    });
    let mut connection = Connection::open(&site.address())?;
    ensure!(
        loads.iter().all(|load| load.unacknowledged() == 0),
        "some batches were never acknowledged: {:?}",
        load_faults(&loads)
    );
    let found = verify::verify_all(&mut connection, &loads)?;
    ensure!(
        found == loads.iter().map(Load::acknowledged).sum::<u64>(),
        "{found} records in the log, but a different number was acknowledged"
    );
    if let Some(java) = java {
        say(&java.finish(&mut connection)?);
    }
    no_panic(&site)?;
    running.stop()?;
    for dir in site.log_dirs().iter().filter(|dir| moves::has_logs(dir)) {
        say(&dump::all(dir, &[])?);
    }
    if round_options.moves {
        say(&moves.summary());
    }
    restart_times.sort();
    let median = restart_times.get(restart_times.len() / 2).copied().unwrap_or_default();
    say(&format!("ran {rounds} rounds; the median restart took {} ms", median.as_millis()));
    Ok(())
}

fn load_and_kill(
    running: Running,
    loads: &mut [Load],
    seeds: &[u64],
    after: Duration,
    moves: &mut moves::Moves,
) -> Result<()> {
    let (address, stop) = (running.address(), AtomicBool::new(false));
    let watch = Stopwatch::start();
    run_loads(loads, &address, seeds, &stop, |stop| {
        moves.until(&address, watch, after);
        running.kill();
        stop.store(true, Ordering::Relaxed);
    });
    let faults = load_faults(loads);
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    Ok(())
}

pub fn load_faults(loads: &[Load]) -> Vec<String> {
    loads.iter().filter_map(|load| load.fault.clone()).collect()
}

/// Runs all producers until `end` sets the stop flag.
pub fn run_loads(loads: &mut [Load], address: &str, seeds: &[u64], stop: &AtomicBool, end: impl FnOnce(&AtomicBool)) {
    std::thread::scope(|scope| {
        for (load, seed) in loads.iter_mut().zip(seeds) {
            scope.spawn(move || load.run(address, Rng::new(*seed), stop));
        }
        end(stop);
    });
}

fn no_panic(site: &Site) -> Result<()> {
    let log = site.log();
    let panic = log.lines().find(|line| line.contains("panicked at"));
    ensure!(panic.is_none(), "the broker panicked: {}", panic.unwrap_or_default());
    Ok(())
}

#[expect(clippy::print_stdout, reason = "progress is printed to the terminal")]
fn say(text: &str) {
    println!("{text}");
}
