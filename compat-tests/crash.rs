//! `cargo x crash`: repeatedly kills a broker under load with SIGKILL. No acknowledged record may be lost, duplicated,
//! or moved to a different offset.

pub mod compaction;
mod dump;
mod java;
pub mod keyed;
pub mod load;
mod moves;
pub mod node_failures;
pub mod power;
mod recovery;
mod torn;
mod verify;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::options::Crash;
use checks::{Skipped, Tally};
use seed::Dice;

use crate::bench::contender::{Contender, Running, Site};
use crate::kit::{Scratch, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin};
use load::Load;

/// The total number of producers: two per partition, so that their batches interleave.
const PRODUCERS: usize = 4;
const PARTITIONS: i32 = 2;
const TOPIC: &str = "raw";
/// Small segments, so that the log rolls often.
const SEGMENT: &str = "1048576";

/// Runs rounds of load, SIGKILL, restart and verification. Returns false if the test failed.
///
/// # Errors
/// The scratch directory cannot be made.
pub fn crash(options: &Crash) -> Result<bool> {
    let power = options.power || options.act.as_deref().is_some_and(|act| ["power", "blackout"].contains(&act));
    let mounts = if power { power::mounts::enter() } else { Ok(()) };
    let scratch = Scratch::new("crash")?;
    say(&format!("{} in {}, seed {}", options.against.name(), scratch.path().display(), seed::get()));
    let mut rng = Dice::seeded();
    let can_run = mounts.and_then(|()| if power { power::test_file_systems(scratch.path(), &mut rng) } else { Ok(()) });
    let result = can_run
        .map_err(|why| Skipped(format!("power cuts cannot be simulated here: {why:#}")).into())
        .and_then(|()| run(options, power, scratch.path(), &mut rng));
    let tally = match result {
        Ok(()) => Tally::one(true),
        Err(error) if error.is::<Skipped>() => {
            say(&format!("skipped: {error:#}"));
            Tally { skipped: 1, ..Tally::default() }
        }
        Err(error) => {
            say(&format!("{error:#}\nOTTLA_SEED={} repeats the random choices", seed::get()));
            Tally::one(false)
        }
    };
    if options.keep || !tally.is_green() {
        scratch.keep();
        say(&format!("the directory is kept: {}", scratch.path().display()));
    }
    say(&tally.to_string());
    Ok(tally.is_green())
}

fn run(options: &Crash, power: bool, dir: &Path, rng: &mut Dice) -> Result<()> {
    let (full_rounds, quick_rounds) = match (power, options.cluster) {
        (true, false) => (200, 20),
        (true, true) => (50, 4),
        (false, true) if options.transactions => (12, 3),
        (false, true) => (6, 6),
        (false, false) => (50, 6),
    };
    let rounds = options.rounds.unwrap_or(if options.quick { quick_rounds } else { full_rounds });
    let (contender, with_java) = (Contender::from(options.against), !options.no_java);
    match (power, options.cluster) {
        (true, true) => node_failures::run_power_cuts(&plan(options, rounds)?, dir, rng)?,
        (true, false) => power::run_all(contender, dir, rounds, options.act.as_deref(), rng)?,
        (false, true) => node_failures::run_all(&plan(options, rounds)?, dir, rng)?,
        _ if options.compaction => compaction::run_rounds(contender, dir, rounds, rng, with_java)?,
        _ => run_rounds(contender, dir, rounds, rng, RoundOptions { with_java, moves: options.moves })?,
    }
    let measures_recovery = !(options.quick || power || options.cluster || options.compaction || options.moves);
    match options.gib.unwrap_or(u64::from(measures_recovery)) {
        0 => Ok(()),
        gib => recovery::measure(contender, dir, gib).map(|line| say(&line)),
    }
}

fn plan(options: &Crash, rounds: u64) -> Result<node_failures::Plan> {
    let mut keys = Vec::new();
    // Transactions get a short session timeout, because they repeatedly have to wait for a failed node to be fenced.
    if let Some(session) = options.session.or(options.transactions.then_some(3_000)) {
        keys.push(("broker.session.timeout.ms".to_owned(), session.to_string()));
        keys.push(("broker.heartbeat.interval.ms".to_owned(), (session / 5).max(1).to_string()));
    }
    Ok(node_failures::Plan {
        kind: options.against,
        rounds,
        act: options.act.as_deref().map(node_failures::Act::read).transpose()?,
        transactions: options.transactions,
        max_failover: options.max_failover_ms.map(Duration::from_millis),
        keys,
    })
}

/// Optional extra load: Kafka's VerifiableProducer, and replica moves between log directories.
#[derive(Clone, Copy, Debug)]
struct RoundOptions {
    with_java: bool,
    moves: bool,
}

fn run_rounds(
    contender: Contender,
    dir: &Path,
    rounds: u64,
    rng: &mut Dice,
    round_options: RoundOptions,
) -> Result<()> {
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
        say(&dump::all(dir, &[], round_options.with_java)?);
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
            scope.spawn(move || load.run(address, Dice::new(*seed), stop));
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
