//! Reads one record of each of many partitions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use client::cluster::Cluster;
use client::consumer::{ConsumedRecord, Fetcher, Progress};
use client::leaders;
use model::TopicPartition;
use model::acl::AclOperation;
use sorting::Collect as _;

use crate::queries::rights;

/// The fetch size per partition. It equals the producer's default `batch.size`.
const FIRST_RECORD_BYTES: i32 = 16 << 10;

/// The facts about a record that commands need.
pub struct Sample {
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
        let mut fetcher = Fetcher::new(cluster, starts, Some(ends), false)
            .with_max_partition_bytes(FIRST_RECORD_BYTES)
            .scanning()
            .hurried();
        loop {
            let visit = |found: ConsumedRecord<'_>| {
                let sample = Sample { has_key: found.record.key.is_some() };
                samples.entry(TopicPartition::new(found.topic, found.partition)).or_insert(sample);
            };
            let Ok(Progress::Continues) = fetcher.next(visit).await else { break };
            fetcher.retain(|partition| !samples.contains_key(partition));
        }
    };
    let _ = host::task::timeout(timeout, read).await;
    samples
}
