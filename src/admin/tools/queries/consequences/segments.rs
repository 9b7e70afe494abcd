//! Estimates how many of the records that a new retention expires stay in the log for now.
//!
//! Brokers delete only whole segments, and no request tells where a segment begins. But only the segment that has the
//! first record that is kept can hold expired records back, and it spans at most `segment.ms` and `segment.bytes`. For
//! example, if a segment spans up to 7 days and the retention is 1 day, records older than 8 days are sure to go.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders;
use model::TopicPartition;
use sorting::Collect as _;

use super::extent::{Cut, Limits, Removed};
use crate::queries::configs::{self, Resource};

const SPAN_MS: &str = "segment.ms";

const SPAN_BYTES: &str = "segment.bytes";

/// Fills in [`Removed::deferred`]. If a limit of the segments cannot be read, it does not lower the estimate.
pub async fn add_deferred(
    cluster: &mut Cluster,
    cuts: &BTreeMap<TopicPartition, Cut>,
    all: &mut BTreeMap<TopicPartition, Removed>,
) {
    let mut partly_expired = BTreeMap::new();
    for (partition, removed) in &*all {
        // If all records have expired, the broker rolls the active segment and deletes it too.
        if let Some(Cut::Retention(limits @ Limits { drops_remote: false, .. })) = cuts.get(partition)
            && removed.is_estimate
        {
            partly_expired.insert(partition.clone(), *limits);
        }
    }
    if partly_expired.is_empty() {
        return;
    }
    let topics = Vec::from_iter(partly_expired.keys().map(|it| Resource::topic(&it.topic)).collect_set());
    let described = configs::describe(cluster, &topics, Some(&[SPAN_MS, SPAN_BYTES])).await.unwrap_or_default();
    let spans = topics.iter().map(|topic| topic.name.as_str()).zip(described).collect_map();
    let span =
        |partition: &TopicPartition, key: &str| spans.get(partition.topic.as_str())?.get(key)?.parse::<i64>().ok();

    let now = host::clock::now().0;
    let mut oldest_held = BTreeMap::new();
    for (partition, limits) in &partly_expired {
        if let (Some(retention_ms), Some(span_ms)) = (limits.ms, span(partition, SPAN_MS)) {
            oldest_held.insert(partition.clone(), now.saturating_sub(retention_ms).saturating_sub(span_ms).max(0));
        }
    }
    let first_held = leaders::list_offsets(cluster, &oldest_held, false).await.unwrap_or_default();
    for partition in partly_expired.keys() {
        let Some(removed) = all.get_mut(partition) else { continue };
        let first_held = first_held.get(partition).and_then(|offset| offset.as_ref().ok().copied());
        removed.deferred = deferred(removed, first_held, span(partition, SPAN_BYTES));
    }
}

/// Returns how many of the removed records one segment can hold back. `first_held` is the first offset that is young
/// enough for that segment.
fn deferred(removed: &Removed, first_held: Option<i64>, segment_bytes: Option<i64>) -> i64 {
    let mut count = removed.records();
    if let Some(offset) = first_held {
        count = count.min((removed.offsets.end - offset).max(0));
    }
    if let (Some(bytes), Some(segment_bytes)) = (removed.bytes, segment_bytes) {
        count = count.min(super::extent::share(removed.records(), segment_bytes, bytes));
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_segment_holds_back_no_more_than_it_can_span() {
        let removed = Removed { offsets: 100..200, bytes: Some(1_000), is_estimate: true, deferred: 0 };
        assert_eq!(deferred(&removed, None, None), 100);
        assert_eq!(deferred(&removed, Some(100), Some(1 << 30)), 100);
        assert_eq!(deferred(&removed, Some(170), Some(1 << 30)), 30);
        assert_eq!(deferred(&removed, Some(170), Some(200)), 20);
        assert_eq!(deferred(&removed, Some(200), None), 0);
    }
}
