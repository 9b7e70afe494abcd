//! Reads one record of each of many partitions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use client::cluster::Cluster;
use client::consumer::{ConsumedRecord, Fetcher, Progress};
use client::leaders;
use host::task::compiled_once;
use model::TopicPartition;
use model::acl::AclOperation;
use sorting::Collect as _;

use crate::queries::group::offsets::PartitionOffset;
use crate::queries::rights;

/// The fetch size per partition. It equals the producer's default `batch.size`.
const FIRST_RECORD_BYTES: i32 = 16 << 10;

/// The facts about a record that commands need.
pub struct Sample {
    pub timestamp: i64,
    pub has_key: bool,
}

/// Returns the first record in each range of offsets. Leaves out the topics that the client may not read. Stops at the
/// timeout or at the first error, and then returns the records that were found so far.
pub async fn first_records(
    mut cluster: Cluster,
    mut ranges: BTreeMap<TopicPartition, Range<i64>>,
    timeout: Duration,
) -> BTreeMap<TopicPartition, Sample> {
    let mut samples = BTreeMap::new();
    ranges.retain(|_, range| !range.is_empty());
    let read = async {
        // A single topic that is refused would end the fetches of all others.
        let topics = Vec::from_iter(leaders::by_topic(ranges.keys()).keys().map(ToString::to_string));
        let Ok(rights) = rights::on_topics(&mut cluster, &topics, AclOperation::Read).await else { return };
        ranges.retain(|partition, _| rights.get(&*partition.topic).is_some_and(Result::is_ok));
        let starts = ranges.iter().map(|(partition, range)| (partition.clone(), range.start)).collect_map();
        let ends = ranges.iter().map(|(partition, range)| (partition.clone(), range.end)).collect_map();
        let mut fetcher =
            Fetcher::new(cluster, starts, Some(ends), false).with_max_partition_bytes(FIRST_RECORD_BYTES).scanning();
        loop {
            let visit = |found: ConsumedRecord<'_>| {
                let sample = Sample { timestamp: found.timestamp, has_key: found.record.key.is_some() };
                samples.entry(TopicPartition::new(found.topic, found.partition)).or_insert(sample);
            };
            let Ok(Progress::Continues) = fetcher.next(visit).await else { break };
            fetcher.retain(|partition| !samples.contains_key(partition));
        }
    };
    let _ = host::task::timeout(timeout, read).await;
    samples
}

/// Returns the timestamp of each partition's first record at or after the committed offset, in milliseconds
/// since the Unix epoch. Omits the partitions that have no such record, or whose record cannot be read within the
/// timeout or with this login.
#[compiled_once]
pub async fn first_unread_timestamps(
    cluster: Cluster,
    offsets: &[PartitionOffset],
    timeout: Duration,
) -> BTreeMap<TopicPartition, i64> {
    let ranges = offsets.iter().filter_map(|offset| {
        Some((
            TopicPartition::new(offset.topic.as_str(), offset.partition),
            offset.committed_offset?..offset.end_offset?,
        ))
    });
    let records = first_records(cluster, ranges.collect_map(), timeout).await;
    let mut timestamps = records.into_iter().map(|(partition, record)| (partition, record.timestamp)).collect_map();
    // Omit partitions whose first unread record has no timestamp (-1).
    timestamps.retain(|_, timestamp| *timestamp >= 0);
    timestamps
}
