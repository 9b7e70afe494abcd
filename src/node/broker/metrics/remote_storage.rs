//! The metrics of tiered topics on this broker (`RemoteStorageMetrics`). Other topics have no series of their own.

use std::collections::BTreeMap;

use replicas::ReplicaManager;
use replicas::remote::RemoteStatus;
use telemetry::{Metric, Page, TopicMetrics, metrics};

/// The metrics of a topic's traffic with the store, in the order of [`telemetry::RemoteMetrics::counters`].
const TRAFFIC: [&Metric; 10] = [
    &metrics::REMOTE_COPY_REQUESTS,
    &metrics::REMOTE_COPY_ERRORS,
    &metrics::REMOTE_COPY_BYTES,
    &metrics::REMOTE_FETCH_REQUESTS,
    &metrics::REMOTE_FETCH_ERRORS,
    &metrics::REMOTE_FETCH_BYTES,
    &metrics::REMOTE_DELETE_REQUESTS,
    &metrics::REMOTE_DELETE_ERRORS,
    &metrics::BUILD_AUX_STATE_REQUESTS,
    &metrics::BUILD_AUX_STATE_ERRORS,
];

/// Writes the metrics.
pub fn write(page: &mut Page, replicas: &ReplicaManager) {
    let hosted = replicas.partitions.all();
    // Each tiered topic, with the states of the partitions that this broker leads.
    let mut tiered: BTreeMap<&str, Vec<RemoteStatus>> = BTreeMap::new();
    for partition in hosted.iter().filter(|partition| partition.log().is_tiered()) {
        tiered.entry(partition.id.topic.as_str()).or_default().extend(replicas.remote.status(partition));
    }

    let (mut topics, sums) = replicas.metrics.topics.collect();
    topics.retain(|(topic, _)| tiered.contains_key(topic.as_str()));
    let counter = |metrics: &TopicMetrics, index: usize| metrics.remote.counters()[index].get() as f64;
    for (index, metric) in TRAFFIC.into_iter().enumerate() {
        let mut family = page.topic_family(metric, counter(&sums, index));
        topics.iter().for_each(|(topic, metrics)| family.add(&[("topic", topic)], counter(metrics, index)));
    }

    type Value = fn(&RemoteStatus) -> u64;
    let gauges: [(&Metric, Value); 6] = [
        (&metrics::REMOTE_COPY_LAG_BYTES, |it| it.copy_lag_bytes),
        (&metrics::REMOTE_COPY_LAG_SEGMENTS, |it| it.copy_lag_segments),
        (&metrics::REMOTE_DELETE_LAG_BYTES, |it| it.delete_lag_bytes),
        (&metrics::REMOTE_DELETE_LAG_SEGMENTS, |it| it.delete_lag_segments),
        (&metrics::REMOTE_LOG_SIZE_BYTES, |it| it.size_bytes),
        (&metrics::REMOTE_LOG_METADATA_COUNT, |it| it.segments),
    ];
    for (metric, value) in gauges {
        let sum = |led: &Vec<RemoteStatus>| led.iter().map(value).sum::<u64>();
        let mut family = page.topic_family(metric, tiered.values().map(sum).sum::<u64>() as f64);
        tiered.iter().for_each(|(topic, led)| family.add(&[("topic", *topic)], sum(led) as f64));
    }
}
