//! Apache Kafka does its background work on a directory that Ottla wrote. To open one, it reads much less of each batch.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};

use super::files::{batches, check_kafkas_log, compacted_upto, segment_paths};
use crate::compat::harness::Harness;
use crate::kit::broker::Node;
use crate::kit::{Broker, Kind, Layout, programs, stopwatch};
use crate::raw::batch::update_crc;
use crate::raw::leader::{self, EARLIEST};
use crate::raw::record::{BatchOptions, Codec, NewRecord, StoredBatch, encode_batch};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{Connection, admin, share, split_batches};
use crate::wait::{self, eventually, ready_if};

const OFFSETS: &str = "__consumer_offsets";
const TRANSACTIONS: &str = "__transaction_state";
const SHARE_STATE: &str = "__share_group_state";
const SCHEMAS: &str = "_schemas";
const TABLE: &str = "table";
const EVENTS: &str = "events";
const PLAIN: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;

fn layout() -> Layout {
    Layout::default()
        .with("offsets.topic.num.partitions", "1")
        .with("transaction.state.log.num.partitions", "1")
        .with("share.coordinator.state.topic.num.partitions", "1")
        .with("log.cleaner.backoff.ms", "200")
        // Kafka logs an error if its first check of retention overlaps with the start of its cleaner.
        .with("log.initial.task.delay.ms", "5000")
        .with("log.retention.check.interval.ms", "500")
}

/// Has Kafka compact each compacted topic that Ottla wrote, and expire the segments of another.
pub fn all_work(harness: &Harness, name: &str) -> Result<String> {
    let layout = layout().with("ottla.schema.registry.listener", "127.0.0.1:0");
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout)?;
    fill(&broker)?;
    let register = ["schema", "register", "counts", "-", "--type", "avro", "-b", &broker.address()];
    for schema in [r#""int""#, r#""long""#] {
        eventually("a schema is registered", || programs::ottla(&register, schema.as_bytes())?.ok())?;
    }
    let broker = compact_on_kafka(&broker.stop()?, &[OFFSETS, TRANSACTIONS, TABLE, SCHEMAS])?;

    let connection = &mut Connection::open(&broker.address())?;
    let end = admin::end_offsets(connection, EVENTS, 1)?.pop().flatten().context("no end offset")?;
    admin::alter(connection, EVENTS, &[("retention.ms", "1")])?;
    eventually("Kafka has expired the segments", || {
        let start = leader::list_offset(connection, EVENTS, EARLIEST)?;
        ready_if!(start >= end, "the log starts at {start}")
    })?;
    check_kafkas_log(broker.node())?;
    Ok("Kafka has compacted four topics and expired one, without an error".to_owned())
}

/// Takes the step of CHANGELOG.md for the offset commits of Ottla 0.4.0 and earlier, and has Kafka compact them.
pub fn after_correction(harness: &Harness, name: &str) -> Result<String> {
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout())?;
    fill(&broker)?;
    let node = broker.stop()?;
    remove_sequences(&node)?;
    let count_wrong = || anyhow::Ok(batches(&node, OFFSETS)?.iter().filter(|batch| lacks_sequence(batch)).count());
    let wrong = count_wrong()?;
    ensure!(wrong > 0, "no batch is as an earlier release wrote it");

    let broker = node.start(Kind::Ottla)?;
    let set = ["config", "set", "--topic", OFFSETS, "max.compaction.lag.ms=1000", "-b", &broker.address()];
    eventually("the config is set", || programs::ottla(&set, b"")?.ok())?;
    eventually("the batches are corrected", || ready_if!(count_wrong()? == 0, "some have no sequence"))?;
    compact_on_kafka(&broker.stop()?, &[OFFSETS])?;
    Ok(format!("Ottla has corrected {wrong} batches, and Kafka has compacted them"))
}

/// Compares the headers of the batches that the coordinators write for the same requests.
pub fn same_headers(harness: &Harness, name: &str) -> Result<String> {
    let mut found = Vec::new();
    for kind in [Kind::Kafka, Kind::Ottla] {
        let broker = Broker::start(kind, &harness.folder(name)?.join(kind.name()), layout())?;
        fill(&broker)?;
        share::initialize(&mut Connection::open(&broker.address())?, "workers", EVENTS)?;
        let node = broker.stop()?;
        let mut headers = BTreeSet::new();
        for topic in [OFFSETS, TRANSACTIONS, SHARE_STATE, TABLE] {
            headers.extend(batches(&node, topic)?.iter().map(|batch| format!("{topic}: {}", header(batch))));
        }
        found.push(headers);
    }
    let [kafka, ottla] = &found[..] else { anyhow::bail!("two brokers should have run") };
    ensure!(kafka == ottla, "Kafka writes {kafka:#?}, but Ottla {ottla:#?}");
    Ok(format!("{} kinds of header are the same", kafka.len()))
}

/// Describes each field of a header, with those that differ from run to run relative to the records.
fn header(batch: &StoredBatch) -> String {
    let timestamps = || batch.records.iter().map(|record| record.timestamp);
    format!(
        "leader epoch {}, attributes {:#x}, has a producer {}, producer epoch {}, sequence {}, \
         offsets fit {}, base timestamp fits {}, largest timestamp fits {}",
        batch.leader_epoch,
        batch.attributes,
        batch.producer.id >= 0,
        batch.producer.epoch,
        batch.producer.sequence,
        usize::try_from(batch.last_delta + 1) == Ok(batch.records.len()),
        timestamps().next() == Some(batch.base_timestamp),
        timestamps().max() == Some(batch.max_timestamp),
    )
}

/// Creates the topics, and writes transactions of which compaction keeps a part, all, or nothing.
fn fill(broker: &Broker) -> Result<()> {
    let connection = &mut Connection::open(&broker.address())?;
    admin::create_with(connection, TABLE, 1, &[("cleanup.policy", "compact")])?;
    admin::create(connection, EVENTS, 3)?;
    transact(connection, &["a", "b", "c"], true)?;
    transact(connection, &["a", "b"], false)?;
    transact(connection, &["a"], true)
}

/// Writes the keys to both topics, and commits the offsets of as many partitions.
fn transact(connection: &mut Connection, keys: &[&str], commits: bool) -> Result<()> {
    let records = keys.iter().map(|key| new_record(key)).collect::<Result<Vec<_>>>()?;
    for topic in [TABLE, EVENTS] {
        let mut producer = TransactionalProducer::new(connection, topic)?;
        producer.write(connection, topic, &records, BatchOptions { is_transactional: true, ..PLAIN })?;
        producer.commit_offsets(connection, topic, (EVENTS, i32::try_from(keys.len())?), 1)?;
        producer.end(connection, commits)?;
    }
    Ok(())
}

fn new_record(key: &str) -> Result<NewRecord> {
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    Ok(NewRecord { timestamp, key: key.as_bytes().to_vec(), value: Some(b"value".to_vec()) })
}

/// Starts Kafka, and writes on until it has compacted all that the topics have now. That removes parts of batches.
fn compact_on_kafka(node: &Node, topics: &[&str]) -> Result<Broker> {
    let mut ends = Vec::new();
    for topic in topics {
        let last = batches(node, topic)?.pop().context("no batch")?;
        ends.push((*topic, last.base + i64::from(last.last_delta) + 1));
    }
    let broker = node.start(Kind::Kafka)?;
    let connection = &mut Connection::open(&broker.address())?;
    admin::wait_served(connection, TABLE, 1)?;
    // This supersedes one of two offsets that have outlived any compaction by Ottla.
    transact(connection, &["a", "b"], true)?;
    admin::alter_all(connection, topics, &[("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")])?;
    let superseding_end = admin::end_offsets(connection, OFFSETS, 1)?.pop().flatten().context("no end offset")?;
    ends.push((OFFSETS, superseding_end));
    wait::until(wait::TIMEOUT, || {
        transact(connection, &["a"], true)?;
        if topics.contains(&SCHEMAS) {
            leader::produce(connection, SCHEMAS, &encode_batch(&[new_record("roll")?], PLAIN)?)?;
        }
        check_kafkas_log(node)?;
        for (topic, end) in &ends {
            ready_if!(compacted_upto(node, topic)? >= *end, "Kafka has not compacted {topic} up to {end}")?;
        }
        Ok(())
    })?;
    Ok(broker)
}

fn lacks_sequence(batch: &StoredBatch) -> bool {
    batch.attributes & (TRANSACTIONAL | CONTROL) == TRANSACTIONAL && batch.producer.sequence == -1
}

/// Makes the batches of `__consumer_offsets` what Ottla 0.4.0 would have written.
fn remove_sequences(node: &Node) -> Result<()> {
    const BASE_SEQUENCE: std::ops::Range<usize> = 53..57;
    for path in segment_paths(node, OFFSETS)? {
        let mut changed = Vec::new();
        for batch in split_batches(&std::fs::read(&path)?) {
            let mut bytes = batch.bytes.to_vec();
            bytes.get_mut(BASE_SEQUENCE).context("a short batch")?.fill(0xff);
            update_crc(&mut bytes);
            changed.extend(bytes);
        }
        std::fs::write(path, changed)?;
    }
    Ok(())
}
