//! What the directories of three nodes hold since format 7: a compacted topic with epoch headers.
//!
//! If compaction removes all records of the batch that begins a leader epoch, the batch's header stays. Replicas need
//! these headers, but several consumers stall at them. The release sent them to consumers, and later builds must not.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};

use super::contents::{self, FUTURE, PLAIN};
use crate::kit::Cluster;
use crate::kit::segments::segments;
use crate::raw::leader::{self, Leader};
use crate::raw::record::{self, NewRecord, StoredBatch, encode_batch};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const TOPIC: &str = "emptied";
/// The offsets of the epoch headers. Each batch has one offset.
const HEADERS: [i64; 3] = [1, 2, 3];
/// The offset of the record that supersedes those of the headers.
const LATEST: i64 = 4;
/// The offset of the only record in the active segment.
const LAST: i64 = 5;

/// Updates one key under each of three new leaders, and waits until each replica has compacted the updates away.
pub fn fill(cluster: &Cluster) -> Result<()> {
    let ids = cluster.ids();
    let any_time = i64::MAX.to_string();
    let configs =
        [("cleanup.policy", "compact"), ("segment.ms", "2500"), ("message.timestamp.after.max.ms", &any_time)];
    let mut leader = Leader::create(&cluster.address_list(), TOPIC, &ids, &configs)?;
    leader.wait_for_isr(&ids)?;
    write(&mut leader, "cold", FUTURE)?;
    // The first node leads at the beginning, and again at the end.
    for id in ids.iter().rev() {
        leader.move_to(*id)?;
        write(&mut leader, "hot", FUTURE)?;
    }
    write(&mut leader, "hot", FUTURE)?;
    // This record is later than `segment.ms`, so it begins a segment.
    write(&mut leader, "last", FUTURE + 3_000)?;
    eventually("each replica has the epoch headers", || check_files(cluster))
}

fn write(leader: &mut Leader, key: &str, timestamp: i64) -> Result<()> {
    let record = NewRecord { timestamp, key: key.into(), value: Some(b"v".to_vec()) };
    let batch = encode_batch(&[record], PLAIN)?;
    leader.call("a record is written", |connection, topic| leader::produce(connection, topic, &batch))?;
    Ok(())
}

/// Returns the batches that have records, and the end of each leader epoch.
pub fn describe(cluster: &Cluster) -> Result<Vec<String>> {
    let connection = &mut contents::leader(cluster, TOPIC)?;
    let mut lines = Vec::new();
    for offset in [0, LATEST, LAST] {
        let batch = first_batch(connection, offset)?;
        lines.push(format!("{TOPIC} at {offset}: {batch:?}"));
    }
    let last_epoch = first_batch(connection, LAST)?.leader_epoch;
    for epoch in 0..=last_epoch {
        lines.push(format!("{TOPIC} epoch {epoch} ends at {}", end_of_epoch(connection, epoch)?));
    }
    Ok(lines)
}

/// Checks that a consumer which fetches at a header gets the next record, and that each replica still has the headers.
pub fn check_hidden(cluster: &Cluster) -> Result<()> {
    for offset in HEADERS {
        let batch = eventually("the topic is served", || first_batch(&mut contents::leader(cluster, TOPIC)?, offset))?;
        ensure!(batch.base == LATEST, "a fetch at offset {offset} begins with {batch:?}");
    }
    check_files(cluster)
}

fn first_batch(connection: &mut Connection, offset: i64) -> Result<StoredBatch> {
    let partition = leader::fetch(connection, TOPIC, offset, false)?;
    let batches = record::read(&partition.records.unwrap_or_default())?;
    batches.into_iter().next().with_context(|| format!("a fetch at offset {offset} returns no batch"))
}

fn end_of_epoch(connection: &mut Connection, epoch: i32) -> Result<i64> {
    let partition = OffsetForLeaderPartition::default().with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default().with_topic(admin::name(TOPIC)).with_partitions(vec![partition]);
    let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
    let response = contents::succeed(connection, 2, &request)?;
    let topic = response.topics.first().context("the response has no topic")?;
    let partition = topic.partitions.first().context("the response has no partition")?;
    Ok(partition.end_offset)
}

fn check_files(cluster: &Cluster) -> Result<()> {
    for id in cluster.ids() {
        let partition = cluster.log_dir(id)?.join(format!("{TOPIC}-0"));
        let empty = offsets_of_empty_batches(&partition)?;
        ensure!(empty == HEADERS, "node {id} has empty batches at {empty:?}");
    }
    Ok(())
}

fn offsets_of_empty_batches(partition: &Path) -> Result<Vec<i64>> {
    let mut offsets = Vec::new();
    for file in segments(partition)?.values() {
        for batch in record::read(&std::fs::read(file)?)? {
            if batch.records.is_empty() {
                offsets.push(batch.base);
            }
        }
    }
    Ok(offsets)
}
