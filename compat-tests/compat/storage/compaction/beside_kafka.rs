//! A tombstone stays on Ottla for as long as a replica on Apache Kafka has it, and then goes.

use anyhow::{Result, ensure};

use super::files::{batches, compacted_upto};
use crate::compat::harness::Harness;
use crate::kit::jars::Release;
use crate::kit::{Cluster, Kind, stopwatch, topology};
use crate::raw::leader::{self, Leader};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::wait::{eventually, ready_if};

const TOPIC: &str = "table";
const OTTLA: i32 = 1;
const KAFKA: i32 = 2;
const DELETED: &[u8] = b"deleted";

pub fn tombstones(harness: &Harness, name: &str) -> Result<String> {
    let kinds = [Kind::Ottla, Kind::Kafka];
    let mut nodes = topology::under(Kind::Ottla, &kinds, Release::Judge, &harness.folder(name)?, false)?;
    nodes.configure(&[OTTLA, KAFKA], &[("log.cleaner.backoff.ms", "100".to_owned())])?;
    nodes.configure(&[KAFKA], &[("log.cleaner.enable", "false".to_owned())])?;
    nodes.start_nodes(&[OTTLA, KAFKA])?;
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
        ("min.insync.replicas", "1"),
        ("segment.ms", "100"),
    ];
    let leader = &mut Leader::create(&nodes.address_list(), TOPIC, &[OTTLA, KAFKA], &configs)?;
    write(leader, DELETED, Some(b"value"))?;
    write(leader, DELETED, None)?;
    // Two compactions would remove it.
    for _ in 0..4 {
        let end = write(leader, b"hot", Some(b"value"))?;
        update_until(leader, || ready_if!(compacted_upto(&nodes.server(OTTLA)?.node, TOPIC)? > end, "it is dirty"))?;
    }
    let kept = eventually("the logs are read", || Ok([records(&nodes, OTTLA)?, records(&nodes, KAFKA)?]))?;
    ensure!(kept == [1, 2], "Ottla should have the tombstone, and Kafka the value too, but they have {kept:?} records");

    nodes.stop(KAFKA)?;
    nodes.configure(&[KAFKA], &[("log.cleaner.enable", "true".to_owned())])?;
    nodes.start_nodes(&[KAFKA])?;
    leader.wait_for_isr(&[OTTLA, KAFKA])?;
    update_until(leader, || {
        let kept = [records(&nodes, OTTLA)?, records(&nodes, KAFKA)?];
        ready_if!(kept == [0, 0], "Ottla and Kafka have {kept:?} records of the key")
    })?;
    Ok("the tombstone outlasted four compactions, and went after Kafka's".to_owned())
}

fn write(leader: &mut Leader, key: &[u8], value: Option<&[u8]>) -> Result<i64> {
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    let record = NewRecord { timestamp, key: key.to_vec(), value: value.map(<[u8]>::to_vec) };
    let batch = encode_batch(&[record], BatchOptions { codec: Codec::None, producer: None, is_transactional: false })?;
    leader.call("a record is written", |connection, topic| leader::produce(connection, topic, &batch))
}

/// Keeps the cleaners busy until `is_done` succeeds.
fn update_until(leader: &mut Leader, is_done: impl Fn() -> Result<()>) -> Result<()> {
    eventually("the log is compacted", || {
        write(leader, b"hot", Some(b"value"))?;
        is_done()
    })
}

/// Returns the number of a replica's records with the deleted key.
fn records(nodes: &Cluster, id: i32) -> Result<usize> {
    let batches = batches(&nodes.server(id)?.node, TOPIC)?;
    Ok(batches.iter().flat_map(|batch| &batch.records).filter(|record| record.key.as_deref() == Some(DELETED)).count())
}
