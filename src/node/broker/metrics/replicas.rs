//! The metrics of topics, partitions and logs on this broker (`ReplicaManager`, `Partition`, `UnifiedLog`).

use std::sync::Arc;

use metadata::Image;
use model::{NodeId, PartitionIndex};
use replicas::{Partition, ReplicaManager};
use sorting::Order as _;
use storage::log::Log;
use telemetry::{Counter, Metric, Page, TopicMetrics, metrics};

/// The metrics of a topic's traffic, in the order of [`TopicMetrics::counters`].
const TRAFFIC: [&Metric; 8] = [
    &metrics::MESSAGES_IN,
    &metrics::BYTES_IN,
    &metrics::BYTES_OUT,
    &metrics::PRODUCE_REQUESTS,
    &metrics::FAILED_PRODUCE_REQUESTS,
    &metrics::FETCH_REQUESTS,
    &metrics::FAILED_FETCH_REQUESTS,
    &metrics::BYTES_REJECTED,
];

/// A partition that this broker leads.
struct LedPartition {
    partition: Arc<Partition>,
    /// The partition index, formatted as a label value.
    index: String,
    leader: NodeId,
    replicas: i64,
    in_sync: i64,
    /// `min.insync.replicas`, capped at the number of replicas. The newcomers of a reassignment do not count towards
    /// that number.
    min_in_sync: i64,
    is_led_by_preferred: bool,
    is_reassigned: bool,
}

/// Writes the metrics.
pub fn write(page: &mut Page, replicas: &ReplicaManager) {
    let (topics, sums) = replicas.metrics.topics.collect();
    let counter = |metrics: &TopicMetrics, index: usize| metrics.counters()[index].get() as f64;
    for (index, metric) in TRAFFIC.into_iter().enumerate() {
        let mut family = page.topic_family(metric, counter(&sums, index));
        topics.iter().for_each(|(topic, metrics)| family.add(&[("topic", topic)], counter(metrics, index)));
    }
    let counters: [(&Metric, &Counter); 8] = [
        (&metrics::REPLICATION_BYTES_IN, &replicas.metrics.topics.replication_bytes_in),
        (&metrics::REPLICATION_BYTES_OUT, &replicas.metrics.topics.replication_bytes_out),
        (&metrics::ISR_SHRINKS, &replicas.metrics.isr_shrinks),
        (&metrics::ISR_EXPANDS, &replicas.metrics.isr_expands),
        (&metrics::TRUNCATED_OFFSETS, &replicas.metrics.truncated_offsets),
        (&metrics::REPAIRS, &replicas.metrics.repairs),
        (&metrics::REPAIRED_BYTES, &replicas.metrics.repaired_bytes),
        (&metrics::SCRUBBED_BYTES, &replicas.metrics.scrubbed_bytes),
    ];
    counters.into_iter().for_each(|(metric, counter)| page.value(metric, counter.get() as f64));
    let (damaged, lost) = replicas.healing.damaged_replicas_and_lost_offsets();
    page.value(&metrics::DAMAGED_REPLICAS, damaged as f64);
    page.value(&metrics::LOST_OFFSETS, lost as f64);
    write_dropped(page, replicas.healing.dropped_records());

    let hosted = replicas.partitions.all();
    let published = replicas.metadata.published();
    let led: Vec<LedPartition> =
        hosted.iter().filter_map(|it| led(&published.image, replicas.metadata.id(), it)).collect();
    let count = |matches: fn(&LedPartition) -> bool| led.iter().filter(|it| matches(it)).count() as f64;
    let offline = hosted.iter().filter(|partition| partition.log().is_offline()).count();
    let now = host::clock::now();
    let max_transaction_ms = i64::from(replicas.metadata.config().transactions.max_timeout_ms);
    let late = led.iter().filter(|it| it.partition.log().has_late_transaction(now, max_transaction_ms)).count();
    page.value(&metrics::PARTITION_COUNT, hosted.len() as f64);
    page.value(&metrics::LEADER_COUNT, led.len() as f64);
    page.value(&metrics::UNDER_REPLICATED_PARTITIONS, count(LedPartition::is_under_replicated));
    page.value(&metrics::UNDER_MIN_ISR_PARTITION_COUNT, count(LedPartition::is_under_min_isr));
    page.value(&metrics::AT_MIN_ISR_PARTITION_COUNT, count(LedPartition::is_at_min_isr));
    page.value(&metrics::REASSIGNING_PARTITIONS, count(|it| it.is_reassigned));
    page.value(&metrics::OFFLINE_REPLICA_COUNT, offline as f64);
    page.value(&metrics::LATE_TRANSACTIONS, late as f64);

    write_led(page, replicas, &led);
    write_logs(page, &hosted);
}

/// Writes the metrics of each partition that this broker leads, under both Kafka's and `kafka_exporter`'s names.
fn write_led(page: &mut Page, replicas: &ReplicaManager, led: &[LedPartition]) {
    type Value = fn(&LedPartition) -> i64;
    let values: [(&Metric, Value); 13] = [
        (&metrics::PARTITION_UNDER_REPLICATED, |it| it.is_under_replicated().into()),
        (&metrics::PARTITION_UNDER_MIN_ISR, |it| it.is_under_min_isr().into()),
        (&metrics::PARTITION_AT_MIN_ISR, |it| it.is_at_min_isr().into()),
        (&metrics::PARTITION_IN_SYNC_REPLICAS, |it| it.in_sync),
        (&metrics::PARTITION_REPLICAS, |it| it.replicas),
        (&metrics::PARTITION_LAST_STABLE_OFFSET_LAG, |it| {
            let log = it.partition.log();
            (log.high_watermark().0 - log.last_stable_offset().0).max(0)
        }),
        (&metrics::TOPIC_CURRENT_OFFSET, |it| it.partition.log().high_watermark().0),
        (&metrics::TOPIC_OLDEST_OFFSET, |it| it.partition.log().start_offset().0),
        (&metrics::TOPIC_LEADER, |it| it.leader.0.into()),
        (&metrics::TOPIC_REPLICAS, |it| it.replicas),
        (&metrics::TOPIC_IN_SYNC_REPLICA, |it| it.in_sync),
        (&metrics::TOPIC_LEADER_IS_PREFERRED, |it| it.is_led_by_preferred.into()),
        (&metrics::TOPIC_UNDER_REPLICATED, |it| it.is_under_replicated().into()),
    ];
    for (metric, value) in values {
        let mut family = page.family(metric);
        led.iter().for_each(|it| family.add(&labels(&it.partition, &it.index), value(it) as f64));
    }
    let published = replicas.metadata.published();
    let mut family = page.family(&metrics::TOPIC_PARTITIONS);
    for it in led.iter().filter(|it| it.partition.id.partition == PartitionIndex(0)) {
        let topic = &it.partition.id.topic;
        family.add(&[("topic", topic)], published.image.topic(topic).map_or(0, |topic| topic.partitions.size()) as f64);
    }
}

/// Writes the metrics of each log.
fn write_logs(page: &mut Page, hosted: &[Arc<Partition>]) {
    type Value = fn(&Log) -> f64;
    let values: [(&Metric, Value); 4] = [
        (&metrics::LOG_SIZE, |log| log.size() as f64),
        (&metrics::LOG_SEGMENTS, |log| log.segment_count() as f64),
        (&metrics::LOG_START_OFFSET, |log| log.start_offset().0 as f64),
        (&metrics::LOG_END_OFFSET, |log| log.end_offset().0 as f64),
    ];
    for (metric, value) in values {
        let mut family = page.family(metric);
        for partition in hosted {
            let index = partition.id.partition.to_string();
            family.add(&labels(partition, &index), value(&partition.log()));
        }
    }
}

fn labels<'a>(partition: &'a Partition, index: &'a str) -> [(&'static str, &'a str); 2] {
    [("topic", &partition.id.topic), ("partition", index)]
}

fn write_dropped(page: &mut Page, mut dropped: wire::own_fields::DroppedRecords) {
    /// The maximum number of series. A limit is needed because a power cut may shorten every log at once.
    const MAX_SERIES: usize = 100;
    dropped.stretches.order_by_key(|stretch| std::cmp::Reverse(stretch.timestamp));
    let mut family = page.family(&metrics::RECORDS_DROPPED);
    for stretch in dropped.stretches.iter().take(MAX_SERIES) {
        let partition = stretch.partition.to_string();
        let last = if stretch.last < stretch.first { "unknown".to_owned() } else { stretch.last.to_string() };
        let offsets = format!("{}-{last}", stretch.first);
        let labels = [("topic", stretch.topic.as_str()), ("partition", &partition), ("offsets", &offsets)];
        family.add(&labels, (stretch.timestamp.0 / 1000) as f64);
    }
}

/// Returns the state of a partition; `None` if this broker does not lead it.
fn led(image: &Image, node: NodeId, partition: &Arc<Partition>) -> Option<LedPartition> {
    let registration = image.topic_by_id(partition.topic_id)?.partitions.get(&partition.id.partition)?;
    let replicas = registration.replicas.len();
    // Do not count replicas that are being added, so that a reassignment does not make a partition under-replicated
    // (`OngoingReassignmentState.replicationFactor`).
    let adding = registration.adding_replicas.len();
    (registration.leader == node).then(|| LedPartition {
        index: partition.id.partition.to_string(),
        leader: node,
        replicas: replicas.saturating_sub(adding) as i64,
        in_sync: registration.isr.len() as i64,
        min_in_sync: partition.min_insync_replicas().min(registration.established_replicas()) as i64,
        is_led_by_preferred: registration.replicas.first() == Some(&node),
        is_reassigned: !registration.adding_replicas.is_empty() || !registration.removing_replicas.is_empty(),
        partition: partition.clone(),
    })
}

impl LedPartition {
    fn is_under_replicated(&self) -> bool {
        self.in_sync < self.replicas
    }

    fn is_under_min_isr(&self) -> bool {
        self.in_sync < self.min_in_sync
    }

    fn is_at_min_isr(&self) -> bool {
        self.in_sync == self.min_in_sync
    }
}
