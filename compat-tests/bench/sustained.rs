//! Producing more than the page cache can hold, as a broker does once it has run for a while. The bench fills the
//! machine's memory, so that a few GiB suffice.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::{Contender, Running, Site};
use super::rows::{A_FIFTH, GIB, NOT_MORE, NOT_WORSE, Plan};
use super::sheet::{Sheet, Unit};
use super::throughput;
use crate::kit::Stopwatch;
use crate::kit::process::used_cpu;
use crate::raw::{Connection, admin};

/// The memory that is left for the page cache.
const CACHE_BYTES: u64 = 1 << 30;
const PARTITIONS: i32 = 12;

/// Measures all contenders in turn, each on one node for all rounds.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let mut running = Vec::new();
    for contender in contenders {
        let it = Site::new(*contender, dir, &[("log.segment.delete.delay.ms", "0")])?.start()?;
        // Kafka's heap has its full size afterwards.
        one(&it, "warm", CACHE_BYTES, 1.0, &mut Sheet::default())?;
        running.push(it);
    }
    let ballast = vec![1u8; usize::try_from(available_memory()?.saturating_sub(CACHE_BYTES))?];
    let bytes = (plan.mib << 22).max(2 * CACHE_BYTES);
    for round in 0..plan.rounds {
        let disk = disk_rate(&dir.join("plain"), bytes / 2)?;
        for it in &running {
            one(it, &format!("sustained-{round}"), bytes, disk, sheet).with_context(|| it.site.name.text())?;
        }
        running.rotate_left(1);
    }
    drop((running, std::hint::black_box(ballast)));
    Ok(std::fs::remove_dir_all(dir)?)
}

/// Produces until all is on the disk, whose own rate is `disk` MB/s.
fn one(it: &Running, topic: &str, bytes: u64, disk: f64, sheet: &mut Sheet) -> Result<()> {
    admin::create(&mut Connection::open(&it.address())?, topic, PARTITIONS)?;
    rustix::fs::sync();
    let (watch, own, machine) = (Stopwatch::start(), it.process.cpu()?, used_cpu()?);
    let bytes = throughput::produce(&it.address(), topic, PARTITIONS, bytes)?.1 as f64;
    rustix::fs::sync();
    let rate = bytes / 1e6 / watch.elapsed().as_secs_f64();
    let per_gib = |cpu: Duration| cpu.as_secs_f64() / (bytes / GIB);
    for (what, unit, aim, sample) in [
        ("", Unit::MegabytesPerSecond, NOT_WORSE, rate),
        (", relative to the disk", Unit::Times, NOT_WORSE, rate / disk),
        (", CPU", Unit::CpuSecondsPerGib, A_FIFTH, per_gib(it.process.cpu()? - own)),
        (", CPU of the machine", Unit::CpuSecondsPerGib, NOT_MORE, per_gib(used_cpu()? - machine)),
    ] {
        sheet.add(&format!("produce with full memory{what}"), unit, aim, it.site.name, sample);
    }
    admin::delete(&mut Connection::open(&it.address())?, topic)
}

/// Returns the MB/s at which one file is written and synced.
fn disk_rate(path: &Path, bytes: u64) -> Result<f64> {
    let block = throughput::filled(4096)?;
    let blocks = bytes / block.len() as u64;
    rustix::fs::sync();
    let (mut file, watch) = (std::fs::File::create(path)?, Stopwatch::start());
    (0..blocks).try_for_each(|_| file.write_all(&block))?;
    file.sync_data()?;
    let rate = (blocks * block.len() as u64) as f64 / 1e6 / watch.elapsed().as_secs_f64();
    std::fs::remove_file(path)?;
    Ok(rate)
}

fn available_memory() -> Result<u64> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let kib = text.lines().find_map(|line| line.strip_prefix("MemAvailable:")).context("no MemAvailable")?;
    Ok(kib.trim().trim_end_matches(" kB").parse::<u64>()? << 10)
}
