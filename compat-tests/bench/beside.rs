//! Latency at 20,000 records per second, while the broker does other work that needs the disk.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};

use super::contender::Running;
use super::latency::{self, BRISK, Pace};
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::{A_QUARTER, Aim, GIB, Sheet, Unit};
use super::throughput;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};

const COLD: &str = "cold";
/// The rate of the reader. Without a limit, the faster broker would load the disk more, and so delay its own writes.
const COLD_BYTES_PER_SECOND: f64 = 100e6;
/// The size of the writes that are synced one after the other.
const WRITTEN_BACK: u64 = 128 << 20;
/// The average rate of those writes, which both brokers can keep up. As for the reader, the faster broker would
/// otherwise load the disk more.
const FLOOD_BYTES_PER_SECOND: f64 = 250e6;
/// The least length of a round beside the flood. One stall delays all the requests that are due in it, so in a round of
/// two seconds, a single stall of over 20 ms would decide the 99th percentile.
const FLOOD_SECONDS: u64 = 10;

/// # Errors
/// The broker fails.
pub fn cold_reader(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let address = node.address();
    let cold_folder = node.site.log_dir().context("the broker has no log directory")?.join(format!("{COLD}-0"));
    let mut connection = Connection::open(&address)?;
    let mut topics = (0..).map(|number| format!("reader-{number}"));
    let cold_bytes = plan.bytes / 4;
    admin::create(&mut connection, COLD, 1)?;
    throughput::produce(&address, COLD, 1, cold_bytes)?;
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        round(node, plan.short_seconds(), &topics.next().unwrap_or_default(), "a cold reader", sheet, &|_| {
            forget_cached(&cold_folder)?;
            let mut reader = Connection::open(&address)?;
            Ok(throughput::consume_over(&mut reader, COLD, &[0], cold_bytes, Some(COLD_BYTES_PER_SECOND))?.1)
        })
    })?;
    node.delete_topic(COLD)
}

/// # Errors
/// The broker fails.
pub fn flood(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let address = node.address();
    let mut topics = (0..).map(|number| format!("flood-{number}"));
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let mut seconds = plan.short_seconds();
        if sheet.is_warmed_up() && !plan.is_quick {
            seconds = seconds.max(FLOOD_SECONDS);
        }
        round(node, seconds, &topics.next().unwrap_or_default(), "heavy write-back", sheet, &|topic| {
            let watch = Stopwatch::start();
            let (_, bytes) = throughput::produce_into(&address, topic, &[1], WRITTEN_BACK)?;
            rustix::fs::sync();
            pause::until(watch, Duration::from_secs_f64(bytes as f64 / FLOOD_BYTES_PER_SECOND));
            Ok(bytes)
        })
    })
}

/// Measures the writes to partition 0 of a new topic, while another thread repeats `work`. That gets the topic, whose
/// partition 1 it may use, and returns the bytes that it has moved.
fn round(
    node: &Running,
    seconds: u64,
    topic: &str,
    what: &str,
    sheet: &mut Sheet,
    work: &(dyn Fn(&str) -> Result<u64> + Sync),
) -> Result<Usage> {
    let mut connection = Connection::open(&node.address())?;
    admin::create(&mut connection, topic, 2)?;
    rustix::fs::sync();
    let meter = Meter::start([&node.process])?;
    let is_over = AtomicBool::new(false);
    let (histogram, moved) = std::thread::scope(|scope| {
        let working = scope.spawn(|| {
            pause::until(Stopwatch::start(), Duration::from_millis(latency::LEAD_IN_MS));
            let watch = Stopwatch::start();
            let mut bytes = 0;
            while !is_over.load(Relaxed) {
                bytes += work(topic)?;
            }
            anyhow::Ok((bytes, watch.elapsed()))
        });
        let histogram = latency::measure(&node.address(), Pace { topic, ..BRISK }, seconds);
        is_over.store(true, Relaxed);
        (histogram, working.join())
    });
    let histogram = histogram?;
    let (moved, took) = moved.map_err(|_| anyhow!("the other work panicked"))??;
    let usage = meter.read(moved as f64 / GIB)?;
    for (name, quantile) in [("p99", 0.99), ("p99.9", 0.999)] {
        let millis = latency::millis(&histogram, quantile);
        sheet.add(&format!("{name} beside {what}"), Unit::Milliseconds, A_QUARTER, node.site.name, millis);
    }
    let rate = moved as f64 / 1e6 / took.as_secs_f64();
    sheet.add(&format!("rate of {what}"), Unit::MegabytesPerSecond, Aim::None, node.site.name, rate);
    node.delete_topic(topic)?;
    Ok(usage)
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
