//! Latency of a quiet (low-traffic) client while another client is constantly throttled for exceeding its quota.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, anyhow};

use super::latency::{self, Pace};
use crate::raw::Connection;
use crate::raw::quotas::{produce, set_quotas};

const NOISY: &str = "noisy";

/// Measures the quiet client twice: first alone, then alongside the throttled client. Returns the 99th percentile
/// latency of each run, in milliseconds. The topic needs two partitions.
///
/// # Errors
/// A client gets an error.
pub fn measure(address: &str, topic: &str, seconds: u64) -> Result<(f64, f64)> {
    set_quotas(&mut Connection::open(address)?, NOISY)?;
    let pace = Pace { topic, partition: 0, rate: 200, linger_ms: 5 };
    let p99 = || anyhow::Ok(latency::measure(address, pace, seconds)?.value_at_quantile(0.99) as f64 / 1000.0);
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
