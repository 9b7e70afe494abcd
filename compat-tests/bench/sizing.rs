//! The memory that one more connection, producer id, committed offset, segment or replica costs a node. Apache Kafka
//! is left out: the size of its process shows what its garbage collector does.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::commits::{check_committed, commit};
use super::contender::{Contender, Running, Site};
use super::plan::Plan;
use super::sheet::{Aim, Sheet, Unit};
use crate::kit::stopwatch;
use crate::raw::{Connection, Producer, admin, batch, frames, leader};

const TOPIC: &str = "sizing";
/// Number of partitions that each producer writes to.
const PARTITIONS: i32 = 10;
/// Number of offsets that each group commits.
const GROUP_OFFSETS: i32 = 100;
/// With its budget, a node would throttle the producers and expire their ids.
const NO_BUDGET: (&str, &str) = ("ottla.producer.ids.budget", "0");

/// Adds this many items to a node. Returns the connections that must stay open.
type Add = fn(&Running, usize) -> Result<Vec<Connection>>;

/// The name of each item, how many are added, and the aim in bytes.
const ITEMS: [(&str, usize, Add, f64); 5] = [
    ("a connection", 10_000, connections, 8_000.0),
    ("a producer id in one replica", 1_000_000, producer_ids, 500.0),
    ("a committed offset", 1_000_000, committed_offsets, 500.0),
    ("a segment", 20_000, segments, 2_000.0),
    ("a used replica", 2_000, used_replicas, 20_000.0),
];

/// Measures a new node for each item.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for _ in 0..plan.rounds {
        for contender in contenders.iter().copied().filter(|it| *it != Contender::Kafka) {
            for (item, count, add, aim) in ITEMS {
                let node = Site::new(contender, dir, &[NO_BUDGET])?.start()?;
                let bytes = cost(&node, count, add).with_context(|| format!("{}: {item}", contender.text()))?;
                sheet.add(&format!("memory of {item}, among {count}"), Unit::Bytes, Aim::Under(aim), contender, bytes);
                node.kill();
                std::fs::remove_dir_all(dir)?;
            }
        }
    }
    Ok(())
}

fn cost(node: &Running, count: usize, add: Add) -> Result<f64> {
    let mut connection = Connection::open(&node.address())?;
    admin::create_with(&mut connection, TOPIC, PARTITIONS, &[("segment.ms", "1")])?;
    admin::wait_for_all_coordinators(&mut connection)?;
    let (before, _) = node.process.resident_kib()?;
    let _open = add(node, count)?;
    let (after, _) = node.process.resident_kib()?;
    Ok(after.saturating_sub(before) as f64 * 1024.0 / count as f64)
}

fn connections(node: &Running, count: usize) -> Result<Vec<Connection>> {
    let record = batch([&b"x"[..]], None, now()?)?;
    let open = |_| {
        let mut connection = Connection::open(&node.address())?;
        leader::produce(&mut connection, TOPIC, &record)?;
        Ok(connection)
    };
    (0..count).map(open).collect()
}

fn producer_ids(node: &Running, count: usize) -> Result<Vec<Connection>> {
    let mut connection = Connection::open(&node.address())?;
    let timestamp = now()?;
    for id in 0..i64::try_from(count)? / i64::from(PARTITIONS) {
        let producer = Producer { id, epoch: 0, sequence: 0 };
        write_to_all(&mut connection, &batch([&b"x"[..]], Some(producer), timestamp)?)?;
    }
    Ok(Vec::new())
}

fn committed_offsets(node: &Running, count: usize) -> Result<Vec<Connection>> {
    let mut connection = Connection::open(&node.address())?;
    admin::create(&mut connection, "committed", GROUP_OFFSETS)?;
    for number in 0..i64::try_from(count)? / i64::from(GROUP_OFFSETS) {
        let frame = commit(&format!("group-of-offsets-{number}"), "committed", 0..GROUP_OFFSETS, number)?;
        check_committed(connection.exchange(frame)?)?;
    }
    Ok(Vec::new())
}

/// Each batch is later than the last by more than `segment.ms`, so it begins a segment.
fn segments(node: &Running, count: usize) -> Result<Vec<Connection>> {
    let mut connection = Connection::open(&node.address())?;
    let first = now()?;
    for number in 0..i64::try_from(count)? / i64::from(PARTITIONS) {
        write_to_all(&mut connection, &batch([&b"x"[..]], None, first + 10 * number)?)?;
    }
    let folder = node.site.log_dir().context("the node has no log directory")?.join(format!("{TOPIC}-0"));
    let is_segment = |entry: &std::fs::DirEntry| entry.path().extension().is_some_and(|it| it == "log");
    let found = std::fs::read_dir(folder)?.flatten().filter(is_segment).count();
    ensure!(found * PARTITIONS as usize == count, "a partition has {found} segments");
    Ok(Vec::new())
}

/// Each replica gets enough batches for entries in its indexes, from an idempotent producer, and a reader takes each.
fn used_replicas(node: &Running, count: usize) -> Result<Vec<Connection>> {
    const USED: &str = "used";
    let mut connection = Connection::open(&node.address())?;
    let partitions = Vec::from_iter(0..i32::try_from(count)?);
    admin::create(&mut connection, USED, i32::try_from(count)?)?;
    for sequence in 0..300 {
        let batch = batch([&[0; 1_000][..]], Some(Producer { id: 0, epoch: 0, sequence }), now()?)?;
        for some in partitions.chunks(50) {
            let batches = Vec::from_iter(some.iter().map(|partition| (*partition, &batch[..])));
            connection.exchange(frames::produce(USED, -1, &batches)?)?;
            let offsets = Vec::from_iter(some.iter().map(|partition| (*partition, i64::from(sequence))));
            let fetched = frames::decode_fetch(connection.exchange(frames::fetch(USED, &offsets, 1 << 20, 0)?)?)?;
            ensure!(fetched.iter().all(|(.., records)| records.len() == batch.len()), "a batch was not stored");
        }
    }
    Ok(Vec::new())
}

fn write_to_all(connection: &mut Connection, batch: &[u8]) -> Result<()> {
    let batches: Vec<(i32, &[u8])> = (0..PARTITIONS).map(|partition| (partition, batch)).collect();
    let (_, results) = frames::decode_produce(connection.exchange(frames::produce(TOPIC, -1, &batches)?)?)?;
    ensure!(results.iter().all(|(_, code, _)| *code == 0), "Produce returned {results:?}");
    Ok(())
}

fn now() -> Result<i64> {
    Ok(i64::try_from(stopwatch::now_ms())?)
}
