//! The throughput and the latency of one node, with clients that cost next to nothing.

use std::time::Duration;

use anyhow::Result;

use super::contender::{Contender, Running};
use super::latency::{self, BRISK, Pace};
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::{A_QUARTER, A_TENTH, Aim, GIB, NOT_MORE, NOT_WORSE, Sheet, Unit};
use super::throughput;
use crate::kit::process::used_cpu;
use crate::raw::{Connection, admin};

pub const PARTITIONS: i32 = 12;
const READ: &str = "load-read";

/// # Errors
/// The broker fails.
pub fn throughput(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let address = node.address();
    let mut topics = (0..).map(|number| format!("load-{number}"));
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let topic = topics.next().unwrap_or_default();
        admin::create(&mut Connection::open(&address)?, &topic, PARTITIONS)?;
        let produce = || throughput::produce(&address, &topic, PARTITIONS, plan.bytes);
        let usage = transfer(node, "produce, 12 partitions", sheet, produce)?;
        node.delete_topic(&topic)?;
        Ok(usage)
    })?;
    admin::create(&mut Connection::open(&address)?, READ, PARTITIONS)?;
    let (_, bytes) = throughput::produce(&address, READ, PARTITIONS, plan.bytes)?;
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let consume = || throughput::consume(&address, READ, PARTITIONS, bytes);
        let usage = transfer(node, "consume, 12 partitions", sheet, consume)?;
        sheet.add("memory after load", Unit::Mib, A_TENTH, node.site.name, node.resident_mib()?);
        Ok(usage)
    })?;
    node.delete_topic(READ)
}

/// Adds the rate and the CPU of `work`, which returns its duration and its bytes.
///
/// # Errors
/// `work` fails.
pub fn transfer(
    node: &Running,
    title: &str,
    sheet: &mut Sheet,
    work: impl FnOnce() -> Result<(Duration, u64)>,
) -> Result<Usage> {
    rustix::fs::sync();
    let meter = Meter::start([&node.process])?;
    let machine_before = used_cpu()?;
    let (took, bytes) = work()?;
    // The write-back counts, whichever thread does it.
    rustix::fs::sync();
    let usage = meter.read(bytes as f64 / GIB)?;
    let machine = (used_cpu()? - machine_before).as_secs_f64() / usage.work;
    let contender = node.site.name;
    sheet.add(title, Unit::MegabytesPerSecond, NOT_WORSE, contender, bytes as f64 / 1e6 / took.as_secs_f64());
    sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, NOT_MORE, contender, usage.cost());
    sheet.add(&format!("{title}, CPU of the machine"), Unit::CpuSecondsPerGib, NOT_MORE, contender, machine);
    Ok(usage)
}

/// Adds the rate of the work in `usage`, for a second and for a second of the broker's CPU.
pub fn add_rates(title: &str, usage: &Usage, contender: Contender, sheet: &mut Sheet) {
    sheet.add(title, Unit::PerSecond, NOT_WORSE, contender, usage.rate());
    sheet.add(&format!("{title} for each second of CPU"), Unit::PerCpuSecond, NOT_WORSE, contender, 1.0 / usage.cost());
}

/// # Errors
/// The broker fails.
pub fn latency(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let pace = Pace { topic: "latency", ..BRISK };
    admin::create(&mut Connection::open(&node.address())?, pace.topic, 1)?;
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        rustix::fs::sync();
        let meter = Meter::start([&node.process])?;
        let histogram = latency::measure(&node.address(), pace, plan.short_seconds())?;
        let millis = |quantile| latency::millis(&histogram, quantile);
        let mut add = |name: &str, unit, aim, sample| {
            sheet.add(&format!("{name} at {} rec/s", pace.rate), unit, aim, node.site.name, sample);
        };
        add("p50", Unit::Milliseconds, NOT_MORE, millis(0.5));
        add("p99", Unit::Milliseconds, A_QUARTER, millis(0.99));
        add("p99.9", Unit::Milliseconds, A_QUARTER, millis(0.999));
        add("p99.9 relative to p99", Unit::Times, Aim::Under(3.0), millis(0.999) / millis(0.99));
        meter.read(1.0)
    })?;
    node.delete_topic(pace.topic)
}
