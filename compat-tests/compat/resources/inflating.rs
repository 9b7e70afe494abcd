//! 500 connections send batches that inflate a thousandfold, half of them to a topic with schemas. The broker's memory
//! must stay bounded, and small writes to the same partitions must not queue behind those batches.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::{Broker, Kind, Layout, programs, stopwatch};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin, frames};
use crate::wait::{self, ready_if};

const CONNECTIONS: usize = 500;
const TOPICS: [&str; 2] = ["plain", "typed"];
const SMALL_WRITES: usize = 40;
/// A few batches have records of this size, which is just within the limit. The others have [`USUAL_MIB`].
const LARGEST_MIB: usize = 90;
const USUAL_MIB: usize = 4;
/// The allowed growth of the broker's peak memory. It is less than one of the largest batches.
const MAX_GROWTH_MIB: u64 = 80;
const TIMEOUT: Duration = Duration::from_secs(600);

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("inflating batches", run).tier(Tier::All).needs(&[])]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    crate::kit::process::raise_open_files()?;
    let layout = Layout::default().with("ottla.schema.registry.listener", "127.0.0.1:0");
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout)?;
    let address = broker.address();
    let mut connection = Connection::open_with_timeout(&address, TIMEOUT)?;
    admin::create(&mut connection, "plain", 1)?;
    admin::create_with(&mut connection, "typed", 1, &[("confluent.value.schema.validation", "true")])?;
    programs::ottla(&["schema", "register", "typed-value", "-", "--type=avro", "-b", &address], b"\"bytes\"")?.ok()?;
    let small = requests(Codec::Gzip, 2000)?;
    for frame in &small {
        wait::eventually("a small write is accepted", || accepted(connection.exchange(frame.clone())?))?;
    }
    let mut senders = senders(&address)?;
    let (_, peak_before) = broker.process().resident_kib()?;

    let answered = AtomicUsize::new(0);
    let is_over = AtomicBool::new(false);
    let overtaking = std::thread::scope(|scope| {
        let flooding = scope.spawn(|| flood(&mut senders, &answered, &is_over));
        let is_flooded = || flooding.is_finished() || answered.load(Relaxed) >= CONNECTIONS;
        let counted = wait::until(TIMEOUT, || ready_if!(is_flooded(), "not every connection has had an answer"))
            .and_then(|()| answers_during_small_writes(&mut connection, &small, &answered));
        is_over.store(true, Relaxed);
        flooding.join().map_err(|_| anyhow!("the flood panicked"))??;
        counted
    })?;
    // A small write that had queued behind the large batches would have seen nearly all of them answered first.
    ensure!(overtaking < CONNECTIONS / 4, "a small write waited for {overtaking} large batches, on average");
    let growth_mib = (broker.process().resident_kib()?.1 - peak_before) >> 10;
    let allowed_mib = MAX_GROWTH_MIB + decoders_mib()?;
    ensure!(growth_mib <= allowed_mib, "the peak memory grew by {growth_mib} MiB; the limit is {allowed_mib}");
    Ok(format!("the peak memory grew by {growth_mib} MiB; a small write took as long as {overtaking} large batches"))
}

/// Returns the memory of the decoders that a larger machine runs in addition.
fn decoders_mib() -> Result<u64> {
    Ok(6 * std::thread::available_parallelism()?.get().saturating_sub(2) as u64)
}

/// Returns a request for each topic, with one record whose value is a schema id and then zeros.
fn requests(codec: Codec, value_bytes: usize) -> Result<Vec<Vec<u8>>> {
    let mut value = vec![0; value_bytes];
    value[4] = 1;
    let record = NewRecord { timestamp: i64::try_from(stopwatch::now_ms())?, key: Vec::new(), value: Some(value) };
    let batch = encode_batch(&[record], BatchOptions { codec, producer: None, is_transactional: false })?;
    TOPICS.iter().map(|topic| frames::produce(topic, 1, &[(0, &batch)])).collect()
}

/// Returns the connections of the flood, each with its request.
fn senders(address: &str) -> Result<Vec<(Connection, Vec<u8>)>> {
    let mut usual = Vec::new();
    let mut largest = Vec::new();
    for codec in [Codec::Gzip, Codec::Zstd] {
        usual.extend(requests(codec, USUAL_MIB << 20)?);
        largest.extend(requests(codec, LARGEST_MIB << 20)?);
    }
    let frames = largest.iter().chain(usual.iter().cycle()).take(CONNECTIONS);
    frames.map(|frame| Ok((Connection::open_with_timeout(address, TIMEOUT)?, frame.clone()))).collect()
}

/// Keeps one request in flight on each connection, and counts the answers.
fn flood(senders: &mut [(Connection, Vec<u8>)], answered: &AtomicUsize, is_over: &AtomicBool) -> Result<()> {
    for (connection, frame) in senders.iter_mut() {
        connection.send(frame)?;
    }
    while !is_over.load(Relaxed) {
        for (connection, frame) in senders.iter_mut() {
            accepted(connection.receive()?)?;
            answered.fetch_add(1, Relaxed);
            connection.send(frame)?;
        }
    }
    Ok(())
}

/// Returns the average number of large batches that are answered while one small write waits.
fn answers_during_small_writes(
    connection: &mut Connection,
    small: &[Vec<u8>],
    answered: &AtomicUsize,
) -> Result<usize> {
    let before = answered.load(Relaxed);
    for frame in small.iter().cycle().take(SMALL_WRITES) {
        accepted(connection.exchange(frame.clone())?)?;
    }
    Ok((answered.load(Relaxed) - before) / SMALL_WRITES)
}

fn accepted(response: bytes::Bytes) -> Result<()> {
    let (_, parts) = frames::decode_produce(response)?;
    ensure!(matches!(parts[..], [(_, 0, _)]), "a batch was refused: {parts:?}");
    Ok(())
}
