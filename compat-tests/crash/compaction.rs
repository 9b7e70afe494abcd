//! Kills the broker during compaction. The last value of each key must survive, and the restart must remove the files
//! that the interrupted compaction left behind.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::keyed::{self, PARTITIONS, TOPIC};
use super::load::Load;
use super::{PRODUCERS, dump, load_faults, no_panic, run_loads, say};
use crate::bench::contender::{Contender, Running, Site};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin, reader};
use crate::wait::{self, ready_if};

/// The topic configuration. Segments are small and also roll after one second, so that compaction merges many of them.
pub const CONFIGS: &[(&str, &str)] = &[
    ("cleanup.policy", "compact"),
    ("segment.bytes", "1048576"),
    ("segment.ms", "1000"),
    ("min.cleanable.dirty.ratio", "0.01"),
    ("delete.retention.ms", "500"),
];
/// Broker configuration that keeps the log cleaner busy.
pub const BROKER: &[(&str, &str)] =
    &[("log.cleaner.backoff.ms", "20"), ("log.cleaner.threads", "2"), ("log.segment.delete.delay.ms", "1000")];

/// Suffixes of the temporary files of a compaction.
const UNFINISHED: [&str; 3] = [".swap", ".cleaned", ".deleted"];
/// Time limit for a compaction to finish and for its old segments to be deleted.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Stage of compaction at which the broker is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Aim {
    Anything,
    /// The cleaned copy is being written.
    Cleaned,
    /// Segments are being replaced.
    Swap,
}

/// Runs rounds of load, SIGKILL, restart and verification.
///
/// # Errors
/// A key's last value is lost or outdated, a record has moved, or files of an unfinished compaction remain.
pub fn run_rounds(contender: Contender, dir: &Path, rounds: u64, rng: &mut Dice, with_java: bool) -> Result<()> {
    let site = Site::new(contender, dir, BROKER)?;
    let log_dir = site.log_dir().context("no log directory")?;
    let folders: Vec<PathBuf> = (0..PARTITIONS).map(|n| log_dir.join(format!("{TOPIC}-{n}"))).collect();
    let mut running = site.start()?;
    let mut connection = Connection::open(&site.address())?;
    admin::create_with(&mut connection, TOPIC, PARTITIONS, CONFIGS)?;
    let mut loads = (0..PRODUCERS).map(|n| Load::new(keyed::KEYED, n, &mut connection)).collect::<Result<Vec<_>>>()?;
    let mut kills_by_stage: BTreeMap<&str, u64> = BTreeMap::new();
    for round in 1..=rounds {
        let aim = match round % 4 {
            0 => Aim::Anything,
            2 => Aim::Cleaned,
            _ => Aim::Swap,
        };
        let delay = Duration::from_millis(100 + rng.below(700));
        let seeds: Vec<u64> = loads.iter().map(|_| rng.next_u64()).collect();
        load_and_kill(running, &mut loads, &seeds, delay, aim, &folders)?;
        let leftovers = unfinished(&folders)?;
        let killed_at = stage(&leftovers);
        *kills_by_stage.entry(killed_at).or_default() += 1;
        if round % 5 == 0 {
            // Kill the broker a second time, during its recovery.
            let recovering = site.spawn()?;
            recovering.wait(Duration::from_millis(rng.below(100)));
            recovering.kill();
        }
        running = site.start().with_context(|| format!("round {round}"))?;
        let mut connection = Connection::open(&site.address())?;
        admin::wait_served(&mut connection, TOPIC, PARTITIONS)?;
        let not_removed: Vec<_> = unfinished(&folders)?.into_iter().filter(|file| leftovers.contains(file)).collect();
        ensure!(not_removed.is_empty(), "round {round}: the restart did not remove {not_removed:?}");
        let records = verify(&mut connection, &loads).with_context(|| format!("after round {round}, {killed_at}"))?;
        let acknowledged: u64 = loads.iter().map(Load::acknowledged).sum();
        say(&format!(
            "round {round}: {acknowledged} acknowledged, {records} in the log; stage at the kill: {killed_at}"
        ));
        if round % 10 == 0 {
            // The records are so old that their producers expire at the next start, after which a retry is a new batch.
            run_calm_round(&running, &mut loads, &folders)?;
            running.stop()?;
            say(&dump::all(&log_dir, &[(TOPIC, PARTITIONS)], with_java)?);
            running = site.start()?;
            admin::wait_served(&mut Connection::open(&site.address())?, TOPIC, PARTITIONS)?;
        }
    }
    run_calm_round(&running, &mut loads, &folders)?;
    no_panic(&site)?;
    running.stop()?;
    say(&dump::all(&log_dir, &[(TOPIC, PARTITIONS)], with_java)?);
    say(&format!("{rounds} rounds; kills by compaction stage: {kills_by_stage:?}"));
    Ok(())
}

/// Runs a round without a kill, in which the producers resend their unacknowledged batches. Afterwards each key
/// must have its last value, and no temporary compaction files may remain.
fn run_calm_round(running: &Running, loads: &mut [Load], folders: &[PathBuf]) -> Result<()> {
    let stop = AtomicBool::new(false);
    run_loads(loads, &running.address(), &[1; PRODUCERS], &stop, |stop| {
        pause::until(Stopwatch::start(), Duration::from_millis(500));
        stop.store(true, Ordering::Relaxed);
    });
    ensure!(
        loads.iter().all(|load| load.unacknowledged() == 0),
        "some batches were never acknowledged: {:?}",
        load_faults(loads)
    );
    wait::until(TIMEOUT, || {
        let leftovers = unfinished(folders)?;
        ready_if!(leftovers.is_empty(), "compaction left these files behind: {leftovers:?}")
    })?;
    verify(&mut Connection::open(&running.address())?, loads)?;
    Ok(())
}

fn verify(connection: &mut Connection, loads: &[Load]) -> Result<usize> {
    let mut records = 0;
    for partition in 0..PARTITIONS {
        let batches = reader::fetch_all(connection, TOPIC, partition, 0, 1 << 20)?;
        let partition_loads: Vec<&Load> = loads.iter().filter(|load| load.partition == partition).collect();
        keyed::verify(&batches, &partition_loads).with_context(|| format!("{TOPIC}-{partition}"))?;
        records += batches.iter().map(|batch| batch.records.len()).sum::<usize>();
    }
    Ok(records)
}

/// Kills the broker under load, once `delay` has passed and a file shows that compaction has reached the stage
/// `aim`. Waits at most two seconds for such a file.
fn load_and_kill(
    running: Running,
    loads: &mut [Load],
    seeds: &[u64],
    delay: Duration,
    aim: Aim,
    folders: &[PathBuf],
) -> Result<()> {
    let (address, stop, watch) = (running.address(), AtomicBool::new(false), Stopwatch::start());
    run_loads(loads, &address, seeds, &stop, |stop| {
        pause::until(watch, delay);
        let wanted = match aim {
            Aim::Anything => None,
            Aim::Cleaned => Some(".cleaned"),
            Aim::Swap => Some(".swap"),
        };
        // Poll without sleeping: a `.swap` file exists so briefly that even the shortest sleep could miss it.
        while wanted.is_some_and(|suffix| !has_file(folders, suffix))
            && watch.left_of(delay + Duration::from_secs(2)).is_some()
        {
            std::hint::spin_loop();
        }
        running.kill();
        stop.store(true, Ordering::Relaxed);
    });
    let faults = load_faults(loads);
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    Ok(())
}

fn has_file(folders: &[PathBuf], suffix: &str) -> bool {
    let entries = folders.iter().filter_map(|folder| std::fs::read_dir(folder).ok()).flatten().flatten();
    entries.into_iter().any(|file| is_of_segment(&file.file_name().to_string_lossy(), suffix))
}

/// Ottla's own files, such as `ottla-gaps.deleted`, belong to no segment, and stay.
fn is_of_segment(name: &str, suffix: &str) -> bool {
    name.ends_with(suffix) && !name.starts_with("ottla-")
}

/// Returns the files with an [`UNFINISHED`] suffix. Includes their inode numbers, because a later compaction may reuse
/// a name.
fn unfinished(folders: &[PathBuf]) -> Result<Vec<(PathBuf, u64)>> {
    let mut found = Vec::new();
    for folder in folders {
        for file in std::fs::read_dir(folder)? {
            let file = file?;
            let name = file.file_name().to_string_lossy().into_owned();
            // Skip a file whose metadata cannot be read: the broker may have deleted it meanwhile.
            if UNFINISHED.iter().any(|suffix| is_of_segment(&name, suffix))
                && let Ok(metadata) = file.metadata()
            {
                found.push((file.path(), metadata.ino()));
            }
        }
    }
    Ok(found)
}

/// Names the interrupted stage of compaction: the first suffix in [`UNFINISHED`] that one of these files has.
fn stage(leftovers: &[(PathBuf, u64)]) -> &'static str {
    let with = |suffix: &str| leftovers.iter().any(|(path, _)| path.to_string_lossy().ends_with(suffix));
    UNFINISHED.into_iter().find(|suffix| with(suffix)).unwrap_or("nothing unfinished")
}
