//! Latency at 20,000 records per second, while the broker does other work that needs the disk.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};

use super::contender::{Contender, Running, Site};
use super::latency::{self, Pace};
use super::rows::{A_QUARTER, Plan};
use super::sheet::{Sheet, Unit};
use super::{compaction, throughput};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::record::Codec;
use crate::raw::{Connection, admin};

/// The topic whose latency is measured.
const TOPIC: &str = "calm";
/// The size of the writes that are synced one after the other.
const WRITTEN_BACK: u64 = 128 << 20;

/// Measures all contenders in turn, each on one node for all rounds.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let mut running = Vec::new();
    for contender in contenders {
        let configs = [("log.cleaner.backoff.ms", "100"), ("log.segment.delete.delay.ms", "0")];
        let it = Site::new(*contender, dir, &configs)?.start()?;
        let mut connection = Connection::open(&it.address())?;
        [TOPIC, "cold"].into_iter().try_for_each(|topic| admin::create(&mut connection, topic, 1))?;
        throughput::produce(&it.address(), "cold", 1, plan.mib << 20)?;
        latency::measure(&it.address(), PACE, 2)?;
        running.push(it);
    }
    for round in 0..plan.rounds {
        for it in &running {
            one(it, plan, round, sheet).with_context(|| it.site.name.text())?;
        }
        running.rotate_left(1);
    }
    drop(running);
    Ok(std::fs::remove_dir_all(dir)?)
}

const PACE: Pace<'static> = Pace { topic: TOPIC, partition: 0, rate: 20_000, linger_ms: 1 };

fn one(it: &Running, plan: &Plan, round: u64, sheet: &mut Sheet) -> Result<()> {
    let (address, log_dir) = (it.address(), it.site.log_dir().context("the broker has no log directory")?);
    let mut measure = |what: &str, work: &(dyn Fn(&AtomicBool) -> Result<()> + Sync)| {
        rustix::fs::sync();
        let histogram = during(work, || latency::measure(&address, PACE, plan.seconds))?;
        for (name, quantile) in [("p99", 0.99), ("p99.9", 0.999)] {
            let millis = histogram.value_at_quantile(quantile) as f64 / 1000.0;
            sheet.add(&format!("{name} beside {what}"), Unit::Milliseconds, A_QUARTER, it.site.name, millis);
        }
        anyhow::Ok(())
    };
    measure("a cold reader", &|is_over| {
        while !is_over.load(Relaxed) {
            forget_cached(&log_dir.join("cold-0"))?;
            throughput::consume(&address, "cold", 1, plan.mib << 20)?;
        }
        Ok(())
    })?;
    let (written, compacted) = (format!("written-{round}"), format!("compacted-{round}"));
    let mut connection = Connection::open(&address)?;
    admin::create(&mut connection, &written, 1)?;
    measure("heavy write-back", &|is_over| {
        while !is_over.load(Relaxed) {
            throughput::produce(&address, &written, 1, WRITTEN_BACK)?;
            rustix::fs::sync();
        }
        Ok(())
    })?;
    compaction::fill(&mut connection, &compacted, plan.keys, Codec::None)?;
    measure("compaction", &|_| {
        admin::alter(&mut Connection::open(&address)?, &compacted, &[("min.cleanable.dirty.ratio", "0")])
    })?;
    [written, compacted].iter().try_for_each(|topic| admin::delete(&mut connection, topic))
}

/// Calls `measure`, and `work` on another thread from the end of its warm-up on. `work` gets a flag that tells it to end.
///
/// # Errors
/// Either fails.
pub fn during<T>(work: &(dyn Fn(&AtomicBool) -> Result<()> + Sync), measure: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let working = scope.spawn(|| {
            pause::until(Stopwatch::start(), Duration::from_millis(latency::WARM_UP_MS));
            work(&is_over)
        });
        let measured = measure();
        is_over.store(true, Relaxed);
        working.join().map_err(|_| anyhow!("the other work panicked"))?.and(measured)
    })
}

/// Drops the synced files of a partition from the page cache.
fn forget_cached(folder: &Path) -> Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let file = File::open(entry?.path())?;
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        drop(file);
    }
    Ok(())
}
