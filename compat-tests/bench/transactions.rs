//! Throughput of transactions, and the latency of their commits.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hdrhistogram::Histogram;

use super::contender::Running;
use crate::kit::{Stopwatch, stopwatch};
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::{Transactional, Versions, produced};
use crate::raw::{Connection, admin};

/// The API versions that the newest clients use (KIP-890).
const VERSIONS: Versions = Versions::TWO;
/// Retriable error codes: the coordinator is loading or unavailable, or the previous transaction is not complete.
const RETRIED: [i16; 4] = [14, 15, 16, 51];
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };
/// Size of a record's value, in bytes.
const SIZE: usize = 100;

/// Results of all producers.
#[derive(Debug)]
pub struct Measurement {
    /// Time from EndTxn to its response, in microseconds.
    pub commit: Histogram<u64>,
    pub per_second: f64,
    /// Broker CPU time per transaction, in microseconds.
    pub cpu_us: f64,
}

/// Runs producers that write and commit one transaction after the other. Each producer has its own partition.
///
/// # Errors
/// A response has an error code, or does not arrive in time.
pub fn measure(
    broker: &Running,
    topic: &str,
    producers: i32,
    records: usize,
    duration: Duration,
) -> Result<Measurement> {
    let (address, before, watch) = (broker.address(), broker.process.cpu()?, Stopwatch::start());
    let histograms = std::thread::scope(|scope| {
        let start = |partition| {
            let address = &address;
            scope.spawn(move || produce(address, topic, partition, records, duration))
        };
        let all: Vec<_> = (0..producers).map(start).collect();
        let joined = all.into_iter().map(|it| it.join().unwrap_or_else(|_| anyhow::bail!("a producer panicked")));
        joined.collect::<Result<Vec<_>>>()
    })?;
    let (took, cpu) = (watch.elapsed(), broker.process.cpu()? - before);
    let mut commit = Histogram::new(3)?;
    histograms.iter().try_for_each(|one| commit.add(one))?;
    let count = commit.len().max(1) as f64;
    Ok(Measurement { per_second: count / took.as_secs_f64(), cpu_us: cpu.as_secs_f64() * 1e6 / count, commit })
}

fn produce(address: &str, topic: &str, partition: i32, records: usize, duration: Duration) -> Result<Histogram<u64>> {
    let mut connection = Connection::open(address)?;
    let id = format!("{topic}-{partition}-{records}");
    admin::wait_for_transaction_coordinator(&mut connection, &id)?;
    let initialized = retry(|| {
        let response = connection.call(VERSIONS.init, &Transactional::init(&id, 60_000))?;
        Ok((response.error_code, response))
    })?;
    let mut producer = Transactional::new(&id, initialized.producer_id.0, initialized.producer_epoch);
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    let record = NewRecord { timestamp, key: Vec::new(), value: Some(vec![7; SIZE]) };
    let batch = vec![record; records];
    let (watch, mut commits) = (Stopwatch::start(), Histogram::new(3)?);
    while watch.left_of(duration).is_some() {
        let request = producer.produce(topic, partition, &batch, OPTIONS)?;
        retry(|| Ok((produced(&connection.call(VERSIONS.produce, &request)?).0, ())))?;
        let sent_at = watch.elapsed();
        let ended = retry(|| {
            let response = connection.call(VERSIONS.end, &producer.end(true))?;
            Ok((response.error_code, response))
        })?;
        commits.record(u64::try_from((watch.elapsed() - sent_at).as_micros()).context("the latency overflows u64")?)?;
        producer.renew(ended.producer_id.0, ended.producer_epoch);
    }
    Ok(commits)
}

/// Retries a request without backoff while its error is retriable.
fn retry<T>(mut send: impl FnMut() -> Result<(i16, T)>) -> Result<T> {
    loop {
        let (code, response) = send()?;
        if code == 0 {
            return Ok(response);
        }
        ensure!(RETRIED.contains(&code), "a transactional request returned error {code}");
    }
}
