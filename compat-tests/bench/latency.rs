//! Open-loop latency: records are sent at fixed times, independent of earlier responses. Latency is measured from when
//! a record was due to be sent, even if it was sent late.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hdrhistogram::Histogram;

use super::throughput::filled;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, frames};

/// The time at the start of a measurement that does not count, because its connection is new.
pub const LEAD_IN_MS: u64 = 1000;

/// A produce workload: `rate` records per second, 1 KiB each, sent to one partition with acks=all.
#[derive(Clone, Copy, Debug)]
pub struct Pace<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub rate: u64,
    /// Time between two requests.
    pub linger_ms: u64,
}

/// The pace at which one node is measured. It needs a topic.
pub const BRISK: Pace<'static> = Pace { topic: "", partition: 0, rate: 20_000, linger_ms: 1 };

/// Returns a quantile of latencies in microseconds as milliseconds.
pub fn millis(histogram: &Histogram<u64>, quantile: f64) -> f64 {
    histogram.value_at_quantile(quantile) as f64 / 1000.0
}

/// Returns the latencies in microseconds.
///
/// # Errors
/// A response has an error code, or does not come.
pub fn measure(address: &str, pace: Pace<'_>, seconds: u64) -> Result<Histogram<u64>> {
    let Pace { topic, partition, rate, linger_ms } = pace;
    let records_per_request = (rate * linger_ms).div_ceil(1000);
    let lead_in_ticks = LEAD_IN_MS / linger_ms;
    let ticks = lead_in_ticks + seconds * 1000 / linger_ms;
    let batch = filled(usize::try_from(records_per_request)?)?;
    let mut frame = frames::produce(topic, -1, &[(partition, &batch)])?;
    let mut sender = Connection::open(address)?;
    let mut receiver = sender.try_clone()?;
    let watch = Stopwatch::start();
    let due = |tick: u64| Duration::from_millis(tick * linger_ms + 10);
    let histogram = std::thread::scope(|scope| {
        let receiving = scope.spawn(move || -> Result<Histogram<u64>> {
            let mut histogram = Histogram::new(3)?;
            let mut buffer = Vec::new();
            for tick in 0..ticks {
                receiver.receive_into(&mut buffer).with_context(|| format!("reading response {tick} of {ticks}"))?;
                let latency = watch.elapsed().saturating_sub(due(tick));
                let (correlation_id, partitions) = frames::decode_produce(bytes::Bytes::copy_from_slice(&buffer))?;
                ensure!(u64::try_from(correlation_id)? == tick, "the Produce responses arrived out of order");
                ensure!(partitions.iter().all(|(_, code, _)| *code == 0), "Produce returned an error: {partitions:?}");
                if tick >= lead_in_ticks {
                    histogram.record_n(u64::try_from(latency.as_micros())?, records_per_request)?;
                }
            }
            Ok(histogram)
        });
        for tick in 0..ticks {
            pause::until(watch, due(tick));
            if sender.send(&mut frame).is_err() {
                break;
            }
        }
        receiving.join().unwrap_or_else(|_| anyhow::bail!("the receiver panicked"))
    })?;
    Ok(histogram)
}
