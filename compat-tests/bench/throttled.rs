//! Latency of a quiet (low-traffic) client while another client is constantly throttled for exceeding its quota.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, anyhow};

use super::contender::Running;
use super::latency::{self, Pace};
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::{Aim, NOT_MORE, Sheet, Unit};
use crate::raw::quotas::{produce, set_quotas};
use crate::raw::{Connection, admin};

const NOISY: &str = "noisy";
const TOPIC: &str = "throttled";
const TITLE: &str = "quiet client beside a throttled one, p99";

/// # Errors
/// A client gets an error.
pub fn quiet_client(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let contender = node.site.name;
    let mut connection = Connection::open(&node.address())?;
    admin::create(&mut connection, TOPIC, 2)?;
    set_quotas(&mut connection, NOISY)?;
    settling::measure(plan, plan.short_window(), contender, sheet, |sheet| {
        let meter = Meter::start([&node.process])?;
        let (alone, beside) = measure(&node.address(), TOPIC, plan.short_seconds().div_ceil(2))?;
        sheet.add(TITLE, Unit::Milliseconds, NOT_MORE, contender, beside);
        let title = format!("{TITLE}, relative to running alone");
        sheet.add(&title, Unit::Times, Aim::Under(2.0), contender, beside / alone);
        meter.read(1.0)
    })?;
    node.delete_topic(TOPIC)
}

/// Measures the quiet client twice: first alone, then alongside the throttled client. Returns the 99th percentile
/// latency of each run, in milliseconds. The topic needs two partitions.
fn measure(address: &str, topic: &str, seconds: u64) -> Result<(f64, f64)> {
    let pace = Pace { topic, partition: 0, rate: 200, linger_ms: 5 };
    let p99 = || anyhow::Ok(latency::millis(&latency::measure(address, pace, seconds)?, 0.99));
    let alone = p99()?;
    let stop = AtomicBool::new(false);
    let (with_noisy, noisy) = std::thread::scope(|scope| {
        let noisy = scope
            .spawn(|| produce(&mut Connection::open(address)?, NOISY, (topic, 1), |_| !stop.load(Ordering::Relaxed)));
        let with_noisy = p99();
        stop.store(true, Ordering::Relaxed);
        (with_noisy, noisy.join())
    });
    noisy.map_err(|_| anyhow!("the noisy client panicked"))??;
    Ok((alone, with_noisy?))
}
