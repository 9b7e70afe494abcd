//! Producing more than the page cache can hold, as a broker does once it has run for a while. The bench fills the
//! machine's memory, so that a few GiB suffice.

use anyhow::{Context, Result};

use super::contender::Running;
use super::load::{self, PARTITIONS};
use super::plan::Plan;
use super::settling::{self, Usage};
use super::sheet::Sheet;
use super::throughput;
use crate::kit::Stopwatch;
use crate::raw::{Connection, admin};

/// The memory that is left for the page cache.
const CACHE_BYTES: u64 = 1 << 30;

/// # Errors
/// The broker fails.
pub fn with_full_memory(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    // Kafka's heap has its full size afterwards.
    produce(node, "sustained", CACHE_BYTES, &mut Sheet::default())?;
    let ballast = vec![1u8; usize::try_from(available_memory()?.saturating_sub(CACHE_BYTES))?];
    let bytes = 2 * plan.bytes.max(CACHE_BYTES);
    let mut topics = (0..).map(|number| format!("sustained-{number}"));
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        produce(node, &topics.next().unwrap_or_default(), bytes, sheet)
    })?;
    drop(std::hint::black_box(ballast));
    Ok(())
}

/// Produces until all is on the disk.
fn produce(node: &Running, topic: &str, bytes: u64, sheet: &mut Sheet) -> Result<Usage> {
    admin::create(&mut Connection::open(&node.address())?, topic, PARTITIONS)?;
    let usage = load::transfer(node, "produce with full memory", sheet, || {
        let watch = Stopwatch::start();
        let (_, bytes) = throughput::produce(&node.address(), topic, PARTITIONS, bytes)?;
        rustix::fs::sync();
        Ok((watch.elapsed(), bytes))
    })?;
    node.delete_topic(topic)?;
    Ok(usage)
}

fn available_memory() -> Result<u64> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let kib = text.lines().find_map(|line| line.strip_prefix("MemAvailable:")).context("no MemAvailable")?;
    Ok(kib.trim().trim_end_matches(" kB").parse::<u64>()? << 10)
}
