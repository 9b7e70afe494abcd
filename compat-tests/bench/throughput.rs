//! Maximum throughput of a broker. Produce requests are pre-encoded and five are in flight, so that the client is not
//! the bottleneck.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use seed::Dice;

use crate::kit::{Stopwatch, stopwatch};
use crate::pause;
use crate::raw::{Connection, batch, frames, split_batches};

/// Size of a record's value.
pub const RECORD: usize = 1024;
/// Default of the Java producer's `max.in.flight.requests.per.connection`.
const IN_FLIGHT: usize = 5;
/// Default of the Java consumer's `max.partition.fetch.bytes`.
const PARTITION_MAX: i32 = 1 << 20;

/// Returns a batch of `records` records with pseudo-random values.
///
/// # Errors
/// The batch is too long.
pub fn filled(records: usize) -> Result<Vec<u8>> {
    let mut dice = Dice::new(0);
    let mut value = || {
        let mut value = Vec::with_capacity(RECORD);
        while value.len() < RECORD {
            value.extend((dice.next_u64() >> 16).to_le_bytes());
        }
        value
    };
    let values: Vec<Vec<u8>> = (0..records).map(|_| value()).collect();
    batch(values.iter().map(Vec::as_slice), None, i64::try_from(stopwatch::now_ms())?)
}

/// Produces at least `bytes` bytes with acks=all, spread over a topic's partitions. Returns the duration and the number
/// of bytes produced.
///
/// # Errors
/// A response has an error code, or does not come.
pub fn produce(address: &str, topic: &str, partitions: i32, bytes: u64) -> Result<(Duration, u64)> {
    produce_into(address, topic, &(0..partitions).collect::<Vec<_>>(), bytes)
}

/// Like [`produce`], but only for `partitions`. The node at `address` must lead all of them.
///
/// # Errors
/// The same as for [`produce`].
pub fn produce_into(address: &str, topic: &str, partitions: &[i32], bytes: u64) -> Result<(Duration, u64)> {
    let records = if partitions.len() == 1 { 512 } else { 64 };
    let batch = filled(records)?;
    let payload = (batch.len() * partitions.len()) as u64;
    let requests = bytes.div_ceil(payload);
    let took = repeat(&mut Connection::open(address)?, topic, partitions, &batch, requests)?;
    Ok((took, requests * payload))
}

/// Sends requests that each have `batch` for all `partitions`, and returns the duration.
///
/// # Errors
/// The same as for [`produce`].
pub fn repeat(
    connection: &mut Connection,
    topic: &str,
    partitions: &[i32],
    batch: &[u8],
    requests: u64,
) -> Result<Duration> {
    let parts: Vec<(i32, &[u8])> = partitions.iter().map(|n| (*n, batch)).collect();
    let mut frame = frames::produce(topic, -1, &parts)?;
    let mut in_flight = VecDeque::new();
    let mut sent = 0;
    let watch = Stopwatch::start();
    loop {
        while sent < requests && in_flight.len() < IN_FLIGHT {
            in_flight.push_back(connection.send(&mut frame)?);
            sent += 1;
        }
        let Some(expected) = in_flight.pop_front() else { return Ok(watch.elapsed()) };
        let (id, parts) = frames::decode_produce(connection.receive()?)?;
        ensure!(id == expected, "responses arrived out of order");
        for (partition, code, _) in parts {
            ensure!(code == 0, "Produce returned error {code} for partition {partition}");
        }
    }
}

/// Consumes at least `bytes` bytes from offset 0, one request at a time. Returns the duration and the bytes consumed.
///
/// # Errors
/// A response has an error code, or offsets have a gap.
pub fn consume(address: &str, topic: &str, partitions: i32, bytes: u64) -> Result<(Duration, u64)> {
    consume_from(address, topic, &(0..partitions).collect::<Vec<_>>(), bytes)
}

/// Like [`consume`], but only for `partitions`. The node at `address` must lead all of them.
///
/// # Errors
/// The same as for [`consume`].
pub fn consume_from(address: &str, topic: &str, partitions: &[i32], bytes: u64) -> Result<(Duration, u64)> {
    consume_over(&mut Connection::open(address)?, topic, partitions, bytes, None)
}

/// Like [`consume_from`], on a given connection. `bytes_per_second` limits the average rate.
///
/// # Errors
/// The same as for [`consume`].
pub fn consume_over(
    connection: &mut Connection,
    topic: &str,
    partitions: &[i32],
    bytes: u64,
    bytes_per_second: Option<f64>,
) -> Result<(Duration, u64)> {
    let mut next: Vec<(i32, i64)> = partitions.iter().map(|n| (*n, 0)).collect();
    let (mut total, mut buffer) = (0, Vec::new());
    let watch = Stopwatch::start();
    while total < bytes {
        connection.send(&mut frames::fetch(topic, &next, PARTITION_MAX, 500)?)?;
        connection.receive_into(&mut buffer)?;
        let response = Bytes::from(std::mem::take(&mut buffer));
        let before = total;
        for (partition, _, records) in frames::decode_fetch(response.clone())? {
            let slot = next.iter_mut().find(|(it, _)| *it == partition).context("Fetch returned an extra partition")?;
            for batch in split_batches(&records) {
                ensure!(batch.base == slot.1, "partition {partition}: offset {} instead of {}", batch.base, slot.1);
                slot.1 += batch.offsets;
                total += batch.bytes.len() as u64;
            }
        }
        ensure!(total > before, "no records at {next:?} after {total} of {bytes} bytes");
        // Nothing else refers to the response any more, so reuse its buffer for the next one.
        buffer = response.try_into_mut().map(Vec::from).unwrap_or_default();
        if let Some(rate) = bytes_per_second {
            pause::until(watch, Duration::from_secs_f64(total as f64 / rate));
        }
    }
    Ok((watch.elapsed(), total))
}
