//! Samples the traffic, lag and disk use of the whole cluster for the console's charts.
//!
//! A node with a console asks all brokers for their counters, in an Ottla-specific tagged field of DescribeCluster.
//! Other brokers need no console, and do no work unless they are asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{Address, Pool};
use host::task::{JoinSet, Worker};
use kafka_protocol::messages::DescribeClusterRequest;
use model::{PartitionIndex, TopicName, own_tags};
use parking_lot::Mutex;
use replicas::{MetadataCache, ReplicaManager};
use sorting::Collect as _;
use telemetry::activity::{Activity, BrokerSample, GroupSample, INTERVAL_MS, Requests, Sample, TopicSample};
use wire::ApiKey;
use wire::own_fields::{self, OwnField};

use super::{BrokerMetrics, BrokerSources, groups};
use crate::groups::GroupCoordinators;

/// The time that a broker has to report.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of committed offsets in a report. Groups that do not fit are left out.
const MAX_OFFSETS: usize = 100_000;
/// Groups with longer names are left out, so that clients cannot inflate reports.
const MAX_NAME_BYTES: usize = 255;

wire::schema! {
    /// The counters of a broker, and the committed offsets of the groups that it coordinates.
    message BrokerReport versions 0-0, flexible 0+ {
        /// The topics with replicas on the broker.
        topics: Vec<TopicReport>, 0+;
        /// The groups with committed offsets.
        groups: Vec<GroupReport>, 0+;
        /// The number of timed Produce requests.
        produce_count: i64, 0+;
        /// The sum of their latencies.
        produce_micros: i64, 0+;
        /// The number of timed OffsetCommit requests.
        commit_count: i64, 0+;
        /// The sum of their latencies.
        commit_micros: i64, 0+;
    }

    /// A topic on one broker.
    struct TopicReport {
        /// The name.
        name: String, 0+;
        /// Record bytes received from clients.
        bytes_in: i64, 0+;
        /// Record bytes sent to clients.
        bytes_out: i64, 0+;
        /// Records received from clients.
        records_in: i64, 0+;
        /// The size of the replicas.
        log_bytes: i64, 0+;
    }

    /// A group.
    struct GroupReport {
        /// The name.
        name: String, 0+;
        /// The topics with committed offsets.
        topics: Vec<CommittedTopic>, 0+;
    }

    /// The committed offsets of a group in a topic.
    struct CommittedTopic {
        /// The name.
        name: String, 0+;
        /// The partition numbers.
        partitions: Vec<i32>, 0+;
        /// The offsets, in the order of `partitions`.
        offsets: Vec<i64>, 0+;
    }
}

impl OwnField for BrokerReport {
    const TAG: i32 = own_tags::BROKER_REPORT;
}

impl BrokerReport {
    /// Reads the state of this broker.
    pub async fn of(replicas: &ReplicaManager, coordinators: &GroupCoordinators, metrics: &BrokerMetrics) -> Self {
        let mut sizes = BTreeMap::<TopicName, i64>::new();
        for partition in replicas.partitions.all() {
            *sizes.entry(partition.id.topic.clone()).or_default() += partition.log().size() as i64;
        }
        let topics = replicas.metrics.topics.collect().0.into_iter().map(|(name, counters)| TopicReport {
            bytes_in: counters.bytes_in.get() as i64,
            bytes_out: counters.bytes_out.get() as i64,
            records_in: counters.messages_in.get() as i64,
            log_bytes: sizes.get(&TopicName::from(name.as_str())).copied().unwrap_or_default(),
            name,
            ..TopicReport::default()
        });
        let topics = topics.collect();
        let requests = metrics.requests.collect(false);
        let total = |api: ApiKey| {
            let found = requests.iter().find(|(slot, _)| *slot == api as usize);
            found.map_or((0, 0), |(_, [.., total])| (total.count as i64, (total.sum_ms * 1_000.0) as i64))
        };
        let ((produce_count, produce_micros), (commit_count, commit_micros)) =
            (total(ApiKey::Produce), total(ApiKey::OffsetCommit));
        let groups = group_reports(&replicas.metadata, coordinators).await;
        Self { topics, groups, produce_count, produce_micros, commit_count, commit_micros, ..Self::default() }
    }

    fn counters(&self) -> BrokerSample {
        let topic = |TopicReport { name, bytes_in, bytes_out, records_in, log_bytes, .. }| {
            (name, TopicSample { bytes_in, bytes_out, records_in, log_bytes })
        };
        BrokerSample {
            topics: self.topics.iter().cloned().map(topic).collect_map(),
            produce: Requests { count: self.produce_count, micros: self.produce_micros },
            commit: Requests { count: self.commit_count, micros: self.commit_micros },
        }
    }
}

async fn group_reports(metadata: &MetadataCache, coordinators: &GroupCoordinators) -> Vec<GroupReport> {
    let (mut reports, mut room) = (Vec::new(), MAX_OFFSETS);
    let (groups, _) = groups::groups(metadata, coordinators).await;
    for group in groups {
        let count: usize = group.topics.iter().map(|topic| topic.committed.len()).sum();
        if count == 0 || count > room || group.name.len() > MAX_NAME_BYTES {
            continue;
        }
        room -= count;
        let topics = group.topics.iter().map(|topic| {
            let committed = topic.committed.iter().filter(|(_, offset)| offset.0 >= 0);
            let (partitions, offsets) = committed.map(|(index, offset)| (index.0, offset.0)).unzip();
            CommittedTopic { name: topic.name.to_string(), partitions, offsets, ..CommittedTopic::default() }
        });
        reports.push(GroupReport { topics: topics.collect(), name: group.name, ..GroupReport::default() });
    }
    reports
}

impl GroupReport {
    fn offsets(&self) -> impl Iterator<Item = ((TopicName, PartitionIndex), i64)> {
        self.topics.iter().flat_map(|topic| {
            let name = TopicName::from(topic.name.as_str());
            let keys = topic.partitions.iter().map(move |index| (name.clone(), PartitionIndex(*index)));
            keys.zip(topic.offsets.iter().copied())
        })
    }
}

/// Starts the task that samples the cluster into `activity`.
pub fn start(broker: Arc<BrokerSources>, activity: Arc<Mutex<Activity>>) -> Worker {
    Worker::restarted("activity", move |stop| {
        let (broker, activity) = (broker.clone(), activity.clone());
        async move {
            let pool = Arc::new(broker.connector.pool("activity"));
            loop {
                let started = host::clock::monotonic();
                let sample = sample(&broker, &pool).await;
                activity.lock().record(sample);
                // Even after a slow sample, sleep for at least half an interval.
                let rest = INTERVAL_MS.saturating_sub(started.elapsed_ms()).max(INTERVAL_MS / 2);
                if !stop.sleep(Duration::from_millis(rest)).await {
                    return;
                }
            }
        }
    })
}

/// Asks all unfenced brokers at once.
async fn sample(own: &BrokerSources, pool: &Arc<Pool>) -> Sample {
    let metadata = &own.replicas.metadata;
    let mut sample = Sample { time: host::clock::now(), uptime: host::clock::uptime(), ..Sample::default() };
    let mut calls = JoinSet::new();
    let published = metadata.published();
    for (id, _) in published.image.brokers.iter().filter(|(id, broker)| !broker.fenced && **id != metadata.id()) {
        sample.silent.push(id.0);
        let Some((host, port)) = metadata.address_of(*id, &metadata.config().listeners.inter_broker) else { continue };
        let (address, pool) = (Address { node: *id, host, port }, pool.clone());
        let fields = own_fields::request::<BrokerReport>();
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(fields);
        calls.spawn(async move {
            let response = pool.call(&address, &request, TIMEOUT).await.ok()?;
            Some((address.node.0, own_fields::get::<BrokerReport>(&response.unknown_tagged_fields)?))
        });
    }
    let mut reports = vec![(metadata.id().0, BrokerReport::of(&own.replicas, &own.groups, &own.metrics).await)];
    while let Some(result) = calls.join_next().await {
        reports.extend(result.ok().flatten());
    }
    sample.brokers = reports.iter().map(|(id, report)| (*id, report.counters())).collect_map();
    sample.silent.retain(|id| !sample.brokers.contains_key(id));

    let groups = || reports.iter().flat_map(|(_, report)| &report.groups);
    let partitions = groups().flat_map(GroupReport::offsets).map(|(partition, _)| partition).collect_set();
    let ends = groups::end_offsets(&own.replicas, pool, partitions, groups::TIMEOUT).await;
    for group in groups() {
        let mut progress = GroupSample { lag: Some(0), ..GroupSample::default() };
        for (partition, offset) in group.offsets() {
            let lag = ends.get(&partition).map(|end| end.0.saturating_sub(offset).max(0));
            progress.lag = progress.lag.zip(lag).map(|(sum, lag)| sum.saturating_add(lag));
            progress.committed = progress.committed.saturating_add(offset);
            progress.partitions += 1;
        }
        sample.groups.insert(group.name.clone(), progress);
    }
    sample
}
