//! Throughput, latency and processor time of offset commits, compared with those of small produce requests.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hdrhistogram::Histogram;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, ResponseHeader};
use kafka_protocol::protocol::Decodable;

use super::contender::Running;
use crate::kit::{Stopwatch, stopwatch};
use crate::raw::{Connection, admin, batch, frames};

/// The newest OffsetCommit version that has topic names and no member epoch.
pub const COMMIT: i16 = 8;
/// Warm-up time, in milliseconds.
const WARM_UP: u64 = 300;
/// Duration of the measurement, in milliseconds.
const MEASURED: u64 = 1000;

/// The request to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Commits one offset for a group that has no members. Each connection has its own group.
    Commit,
    /// Produces one record of this size into one partition, with acks=all. Each connection has its own partition.
    Produce(usize),
}

/// Results of one or more measurements.
#[derive(Debug)]
pub struct Measurement {
    /// Time from sending a request to its response, in microseconds.
    pub latency: Histogram<u64>,
    seconds: f64,
    /// Processor time of the broker for all requests.
    cpu: Duration,
}

impl Measurement {
    /// Returns an empty result.
    ///
    /// # Errors
    /// The histogram cannot be created.
    pub fn new() -> Result<Self> {
        Ok(Self { latency: Histogram::new(3)?, seconds: 0.0, cpu: Duration::ZERO })
    }

    /// Adds the result of another measurement.
    ///
    /// # Errors
    /// The histograms cannot be merged.
    pub fn add(&mut self, measurement: &Self) -> Result<()> {
        self.latency.add(&measurement.latency)?;
        self.seconds += measurement.seconds;
        self.cpu += measurement.cpu;
        Ok(())
    }

    /// Returns the number of responses per second.
    pub fn per_second(&self) -> f64 {
        self.latency.len() as f64 / self.seconds
    }

    /// Returns the broker's mean processor time per request, in microseconds.
    pub fn cpu_us(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e6 / self.latency.len().max(1) as f64
    }
}

/// Returns a frame that commits `offset` for these partitions of a topic.
///
/// # Errors
/// The request cannot be encoded.
pub fn commit(group: &str, topic: &str, partitions: std::ops::Range<i32>, offset: i64) -> Result<Vec<u8>> {
    let partition = |index| {
        let part = OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset);
        part.with_committed_metadata(Some("".into()))
    };
    let topic = OffsetCommitRequestTopic::default().with_name(admin::name(topic));
    let topic = topic.with_partitions(partitions.map(partition).collect());
    let request =
        OffsetCommitRequest::default().with_group_id(admin::group(group)).with_generation_id_or_member_epoch(-1);
    crate::raw::connection::frame(0, COMMIT, &request.with_topics(vec![topic]))
}

/// Verifies the response to a frame built by [`commit`].
///
/// # Errors
/// The response has an error code.
pub fn check_committed(mut response: Bytes) -> Result<()> {
    ResponseHeader::decode(&mut response, 1)?;
    let body = OffsetCommitResponse::decode(&mut response, COMMIT)?;
    let parts = body.topics.iter().flat_map(|topic| &topic.partitions);
    let code = parts.map(|part| part.error_code).find(|code| *code != 0);
    ensure!(code.is_none(), "OffsetCommit returned error {code:?}");
    Ok(())
}

/// Runs `connections` clients that each keep `in_flight` requests outstanding. The topic must have one partition for
/// each client.
///
/// # Errors
/// A response has an error code, or does not come.
pub fn measure(
    broker: &Running,
    topic: &str,
    operation: Operation,
    (connections, in_flight): (usize, usize),
) -> Result<Measurement> {
    let address = broker.address();
    let end = Duration::from_millis(WARM_UP + MEASURED);
    let watch = Stopwatch::start();
    let clients = std::thread::scope(|scope| {
        let spawn_client = |n| {
            let address = &address;
            scope.spawn(move || client(address, topic, operation, (n, in_flight), (watch, end)))
        };
        let clients: Vec<_> = (0..connections).map(spawn_client).collect();
        crate::pause::until(watch, Duration::from_millis(WARM_UP));
        let before = broker.process.cpu()?;
        crate::pause::until(watch, end);
        let cpu = broker.process.cpu()? - before;
        let joined = clients.into_iter().map(|it| it.join().unwrap_or_else(|_| anyhow::bail!("a client panicked")));
        Ok::<_, anyhow::Error>((joined.collect::<Result<Vec<_>>>()?, cpu))
    });
    let (histograms, cpu) = clients?;
    let mut measurement = Measurement { seconds: MEASURED as f64 / 1000.0, cpu, ..Measurement::new()? };
    for histogram in histograms {
        measurement.latency.add(histogram)?;
    }
    Ok(measurement)
}

fn client(
    address: &str,
    topic: &str,
    operation: Operation,
    (number, in_flight): (usize, usize),
    (watch, end): (Stopwatch, Duration),
) -> Result<Histogram<u64>> {
    let mut connection = Connection::open(address)?;
    let partition = i32::try_from(number)?;
    let mut frame = match operation {
        Operation::Commit => commit(&format!("committer-{number}"), topic, partition..partition + 1, 42)?,
        Operation::Produce(size) => {
            let record_batch = batch([vec![7; size].as_slice()], None, i64::try_from(stopwatch::now_ms())?)?;
            frames::produce(topic, -1, &[(partition, &record_batch)])?
        }
    };
    let mut histogram = Histogram::new(3)?;
    let mut sent = VecDeque::with_capacity(in_flight);
    let mut buffer = Vec::new();
    loop {
        while sent.len() < in_flight && watch.left_of(end).is_some() {
            connection.send(&mut frame)?;
            sent.push_back(watch.elapsed());
        }
        let Some(at) = sent.pop_front() else { return Ok(histogram) };
        connection.receive_into(&mut buffer)?;
        let now = watch.elapsed();
        let response = Bytes::from(std::mem::take(&mut buffer));
        match operation {
            Operation::Commit => check_committed(response.clone())?,
            Operation::Produce(_) => {
                let (_, parts) = frames::decode_produce(response.clone())?;
                ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned an error: {parts:?}");
            }
        }
        if now >= Duration::from_millis(WARM_UP) && now <= end {
            histogram.record(u64::try_from((now - at).as_micros()).context("the latency overflows u64")?)?;
        }
        buffer = response.try_into_mut().map(Vec::from).unwrap_or_default();
    }
}
