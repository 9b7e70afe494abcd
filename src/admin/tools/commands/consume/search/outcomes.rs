//! Finds out which records belong to aborted transactions. Brokers report that only to `read_committed` fetches.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::consumer::{ConsumedRecord, Fetched};
use client::leaders;
use client::protocol::topic_name;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use model::batch::Batches;
use model::{TopicName, TopicPartition};

use super::FoundRecord;
use crate::frame::error::ToolError;

/// The fetch size per partition. The first batch may exceed it.
const PARTITION_BYTES: i32 = 64 << 10;

/// Whether consumers with `isolation.level=read_committed` get a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// The leader did not say.
    #[default]
    Unknown,
    /// They get it: the record is not in a transaction, or its transaction is committed.
    Committed,
    /// They never get it: its transaction was aborted.
    Aborted,
    /// They do not get it yet: the record is part of an open transaction, or comes after one.
    Pending,
}

/// Finds out whether each record is committed, aborted or still pending, by fetching its batch again with
/// `read_committed`. Stores the answer in the record's `outcome`.
///
/// # Errors
/// The metadata cannot be read, or records are corrupt.
pub async fn mark(cluster: &mut Cluster, topic: &TopicName, records: &mut [FoundRecord]) -> Result<(), ToolError> {
    if records.is_empty() {
        return Ok(());
    }
    let id = leaders::topics(cluster, &[topic.to_string()]).await?.pop().unwrap_or_default().topic_id;
    let unknown = |records: &[FoundRecord]| records.iter().filter(|it| it.outcome == Outcome::Unknown).count();
    loop {
        let mut firsts = BTreeMap::<i32, i64>::new();
        for record in records.iter().filter(|record| record.outcome == Outcome::Unknown) {
            let first = firsts.entry(record.partition).or_insert(record.offset);
            *first = record.offset.min(*first);
        }
        let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
            let partitions = topics.into_values().flatten().map(|index| {
                let partition =
                    FetchPartition::default().with_partition(index).with_partition_max_bytes(PARTITION_BYTES);
                partition.with_fetch_offset(firsts.get(&index).copied().unwrap_or_default())
            });
            let fetched = FetchTopic::default().with_topic(topic_name(topic)).with_topic_id(id);
            let request = FetchRequest::default().with_replica_id((-1).into()).with_session_epoch(-1);
            request.with_isolation_level(1).with_topics(vec![fetched.with_partitions(partitions.collect())])
        };
        let results = |response: FetchResponse| {
            let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
            partitions
                .map(|data| (TopicPartition::new(topic.clone(), data.partition_index), data.error_code, data))
                .collect()
        };
        let partitions: Vec<_> = firsts.keys().map(|index| TopicPartition::new(topic.clone(), *index)).collect();
        let before = unknown(records);
        for (partition, data) in leaders::call_leaders(cluster, partitions, request, results).await? {
            if let Ok(data) = data {
                mark_fetched(partition, data, records)?;
            }
        }
        if [0, before].contains(&unknown(records)) {
            return Ok(());
        }
    }
}

/// Sets the outcomes that a fetch from the first unknown record of a partition has revealed.
fn mark_fetched(partition: TopicPartition, data: PartitionData, records: &mut [FoundRecord]) -> Result<(), ToolError> {
    let (index, batches) = (partition.partition.0, data.records.unwrap_or_default());
    let end = Batches::new(&batches).map_while(Result::ok).last().map_or(0, |batch| batch.next_offset().0);
    let aborted = data.aborted_transactions.unwrap_or_default();
    // Without aborted transactions, the batches need not be decompressed.
    let has_aborted = !aborted.is_empty();
    let mut delivered = BTreeSet::new();
    if has_aborted {
        let fetched = Fetched { partition, range: 0..end, records: batches, aborted };
        fetched.visit(&mut |record: ConsumedRecord<'_>| _ = delivered.insert(record.offset))?;
    }
    for record in records.iter_mut().filter(|it| it.partition == index && it.outcome == Outcome::Unknown) {
        record.outcome = match record.offset {
            offset if offset >= data.last_stable_offset => Outcome::Pending,
            // Only a transaction can be aborted. So one fetch settles a partition without transactions, however far
            // apart its records are.
            _ if !record.is_transactional => Outcome::Committed,
            offset if offset >= end => Outcome::Unknown,
            offset if has_aborted && !delivered.contains(&offset) => Outcome::Aborted,
            _ => Outcome::Committed,
        };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_records_of_transactions_must_be_fetched_again() {
        let record = |offset, is_transactional| FoundRecord { offset, is_transactional, ..FoundRecord::default() };
        let mut records = [record(500, false), record(600, true), record(700, false)];
        let without_batches = PartitionData::default().with_last_stable_offset(700);
        mark_fetched(TopicPartition::new("t", 0), without_batches, &mut records).unwrap();
        assert_eq!(records.map(|record| record.outcome), [Outcome::Committed, Outcome::Unknown, Outcome::Pending]);
    }
}
