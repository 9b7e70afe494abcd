//! Collects from all brokers the rates at which clients write and read. Replication is not included.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use planning::loads::is_hot;
use serde::Serialize;
use sorting::Collect as _;
use wire::own_fields::{self, ClientBytes, ReplicaRates, TrafficQuery, TrafficReport};

use crate::frame::error::ToolError;
use crate::frame::units::format_size;

/// A rate must have been measured for this long before a plan may rely on it.
pub const MATURE_MS: i64 = 60_000;

/// The number of producers that are listed, and of consumers.
const MAX_CLIENTS: usize = 10;

/// Why a broker has ignored one of Ottla's own queries.
pub const NOT_MEASURED: &str = "it runs Apache Kafka or an earlier release of Ottla";

/// The partitions and clients to report.
#[derive(Clone, Copy, Debug)]
pub enum TrafficScope<'a> {
    /// Those of all topics.
    All,
    /// Those of one topic.
    Topic(&'a str),
    /// None: only the brokers' totals.
    Totals,
}

/// The traffic of a cluster. A partition or broker that is absent has unknown traffic.
#[derive(Debug, Default)]
pub struct Traffic {
    /// The partitions that the user may describe and whose leaders have reported, idle ones too.
    pub partitions: BTreeMap<(String, i32), PartitionTraffic>,
    /// The sums over all replicas of each broker. Needs Describe on the cluster.
    pub brokers: BTreeMap<i32, Rates>,
    /// The running brokers that have not reported, each with the reason.
    pub unknown: BTreeMap<i32, String>,
    /// The busiest first. Needs Describe on the cluster.
    pub producers: Vec<BusyProducer>,
    /// The busiest first. Needs Describe on the cluster.
    pub consumers: Vec<BusyConsumer>,
}

/// Bytes per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rates {
    /// From producers.
    pub bytes_in: i64,
    /// To consumers.
    pub bytes_out: i64,
}

/// The traffic of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionTraffic {
    /// The broker that has reported as its leader.
    pub leader: i32,
    /// The traffic that moves with the leadership.
    pub on_leader: Rates,
    /// The bytes per second that consumers read from the replica in their own rack (KIP-392), by broker. A change
    /// of the leader does not move these reads. So `on_leader` leaves them out, even if the leader serves them.
    pub by_rack: BTreeMap<i32, i64>,
    /// The bytes per second that consumers read from each follower because they still take it for the leader.
    pub on_former_leaders: BTreeMap<i32, i64>,
    /// The bytes per second from producers in the last 15 seconds.
    pub recent_bytes_in: i64,
    /// The shortest of the times over which these rates are averaged.
    pub measured_ms: i64,
}

/// One of the clients that write the most.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BusyProducer {
    /// The `client.id`.
    pub client_id: String,
    /// The address.
    pub host: String,
    /// The principal.
    pub principal: String,
    /// The bytes per second that the client writes, summed over the brokers that have reported.
    pub bytes_in_per_second: i64,
    /// Up to three of the topics that the client writes most to.
    pub topics: Vec<String>,
}

/// One of the clients that read the most.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BusyConsumer {
    /// The `client.id`.
    pub client_id: String,
    /// The address.
    pub host: String,
    /// The principal.
    pub principal: String,
    /// What it reads from all brokers that have reported.
    pub bytes_out_per_second: i64,
    /// Up to three topics that it reads much from.
    pub topics: Vec<String>,
}

impl Traffic {
    /// Returns the traffic as it will be when all consumers have found their leaders. A consumer that sends no leader
    /// epoch gets no error from a former leader, and goes on reading there until it refreshes its metadata.
    pub fn settled(mut self) -> Self {
        for partition in self.partitions.values_mut() {
            for (former, rate) in std::mem::take(&mut partition.on_former_leaders) {
                partition.on_leader.bytes_out += rate;
                self.brokers.entry(former).and_modify(|broker| broker.bytes_out -= rate);
                self.brokers.entry(partition.leader).and_modify(|broker| broker.bytes_out += rate);
            }
        }
        self
    }
}

impl Rates {
    /// Returns the sum of both directions.
    pub fn total(self) -> i64 {
        self.bytes_in + self.bytes_out
    }
}

impl PartitionTraffic {
    /// Returns true if the rates were measured for long enough to plan by.
    pub fn is_mature(&self) -> bool {
        self.measured_ms >= MATURE_MS
    }

    /// Returns the sums over all replicas.
    pub fn rates(&self) -> Rates {
        let other_reads: i64 = self.by_rack.values().chain(self.on_former_leaders.values()).sum();
        Rates { bytes_out: self.on_leader.bytes_out + other_reads, ..self.on_leader }
    }

    /// Returns all that the current leader serves, including the reads in its own rack.
    pub fn served_by_leader(&self) -> Rates {
        let in_rack = self.by_rack.get(&self.leader).copied().unwrap_or_default();
        Rates { bytes_out: self.on_leader.bytes_out + in_rack, ..self.on_leader }
    }

    /// Combines the reports of a partition's replicas, each with its broker; `None` if no leader is among them.
    fn of(replicas: &[(i32, ReplicaRates)]) -> Option<Self> {
        // While the leadership moves, two brokers may claim it. The new leader has measured for less time.
        let (leader, led) = replicas.iter().filter(|(_, it)| it.is_leader).min_by_key(|(_, it)| it.measured_ms)?;
        let followers = replicas.iter().filter(|(_, it)| !it.is_leader);
        let mut by_rack = followers.clone().map(|(id, it)| (*id, it.bytes_out_by_rack)).collect_map();
        by_rack.insert(*leader, led.bytes_out_by_rack);
        by_rack.retain(|_, rate| *rate > 0);
        Some(Self {
            leader: *leader,
            on_leader: Rates { bytes_in: led.bytes_in, bytes_out: led.bytes_out - led.bytes_out_by_rack },
            by_rack,
            on_former_leaders: followers.map(|(id, it)| (*id, it.bytes_out - it.bytes_out_by_rack)).collect_map(),
            recent_bytes_in: led.recent_bytes_in,
            measured_ms: replicas.iter().map(|(_, it)| it.measured_ms).min()?,
        })
    }
}

/// Takes the rates of all brokers. Returns the hot brokers, each with its rate as a multiple of the mean.
pub fn hot_brokers(rates: &BTreeMap<i32, i64>) -> BTreeMap<i32, f64> {
    let mean = rates.values().sum::<i64>() / rates.len().max(1) as i64;
    let hot = rates.iter().filter(|(_, rate)| is_hot(**rate, mean));
    hot.map(|(id, rate)| (*id, *rate as f64 / mean as f64)).collect_map()
}

/// Formats a rate, such as `1.5 MiB/s`.
pub fn format_rate(bytes_per_second: i64) -> String {
    format_size(bytes_per_second) + "/s"
}

/// Asks all running brokers for their traffic.
///
/// # Errors
/// The brokers cannot be listed. One that does not report is no error: see [`Traffic::unknown`].
pub async fn read(cluster: &mut Cluster, scope: TrafficScope<'_>) -> Result<Traffic, ToolError> {
    let mut query = TrafficQuery::default();
    match scope {
        TrafficScope::All => query.has_all_topics = true,
        TrafficScope::Topic(name) => query.topic = name.to_owned(),
        TrafficScope::Totals => {}
    }
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&query));
    let ids = cluster.broker_ids().await?;
    let mut reports = Vec::new();
    let mut unknown = BTreeMap::new();
    for (id, response) in cluster.call_each(ids, &request, |response| response.error_code).await {
        match response.map(|response| own_fields::get(&response.unknown_tagged_fields)) {
            Ok(Some(report)) => reports.push((id, report)),
            Ok(None) => {
                unknown.insert(id, NOT_MEASURED.to_owned());
            }
            Err(error) => {
                unknown.insert(id, error.to_string());
            }
        }
    }
    Ok(Traffic { unknown, ..combine(reports) })
}

fn combine(reports: Vec<(i32, TrafficReport)>) -> Traffic {
    let mut traffic = Traffic::default();
    let mut replicas = BTreeMap::<_, Vec<_>>::new();
    let mut producers = Vec::new();
    let mut consumers = Vec::new();
    for (id, report) in reports {
        if report.has_totals {
            traffic.brokers.insert(id, Rates { bytes_in: report.bytes_in, bytes_out: report.bytes_out });
        }
        producers.extend(report.producers);
        consumers.extend(report.consumers);
        for topic in report.topics {
            for replica in topic.replicas {
                replicas.entry((topic.name.clone(), replica.partition)).or_default().push((id, replica));
            }
        }
    }
    for (key, replicas) in replicas {
        if let Some(partition) = PartitionTraffic::of(&replicas) {
            traffic.partitions.insert(key, partition);
        }
    }
    for producer in ClientBytes::busiest(producers, MAX_CLIENTS) {
        let bytes_in_per_second = producer.per_second();
        let ClientBytes { client_id, host, principal, topics, .. } = producer;
        traffic.producers.push(BusyProducer { client_id, host, principal, bytes_in_per_second, topics });
    }
    for consumer in ClientBytes::busiest(consumers, MAX_CLIENTS) {
        let bytes_out_per_second = consumer.per_second();
        let ClientBytes { client_id, host, principal, topics, .. } = consumer;
        traffic.consumers.push(BusyConsumer { client_id, host, principal, bytes_out_per_second, topics });
    }
    traffic
}

#[cfg(test)]
mod tests {
    use client::mock::{encode, mock};
    use kafka_protocol::messages::DescribeClusterResponse;
    use wire::own_fields::TopicRates;

    use super::*;

    #[test]
    fn a_partition_has_the_rates_of_its_newest_leader_and_of_its_followers() {
        let report = |partition, is_leader, bytes_out, measured_ms| {
            let replica = ReplicaRates { partition, is_leader, bytes_out, measured_ms, ..Default::default() };
            let topic = TopicRates { name: "orders".into(), replicas: vec![replica], ..Default::default() };
            TrafficReport { topics: vec![topic], ..Default::default() }
        };
        let traffic = combine(vec![
            (1, report(0, false, 1, 500)),
            (2, report(0, true, 20, 70_000)),
            (3, report(0, true, 300, 180_000)),
            (4, report(1, false, 4_000, 180_000)),
        ]);
        let found = traffic.partitions.values().map(|it| (it.leader, it.rates().bytes_out, it.is_mature()));
        assert_eq!(Vec::from_iter(found), [(2, 21, false)]);
    }

    #[test]
    fn only_consumers_without_a_rack_are_expected_to_follow_the_leader() {
        let report = |is_leader, bytes_out, bytes_out_by_rack| {
            let replica = ReplicaRates { is_leader, bytes_out, bytes_out_by_rack, ..Default::default() };
            let topic = TopicRates { name: "orders".into(), replicas: vec![replica], ..Default::default() };
            TrafficReport { has_totals: true, bytes_out, topics: vec![topic], ..Default::default() }
        };
        let traffic = combine(vec![(1, report(false, 21, 1)), (2, report(true, 300, 200))]).settled();
        assert_eq!([traffic.brokers[&1].bytes_out, traffic.brokers[&2].bytes_out], [1, 320]);
        let partition = traffic.partitions.values().next().unwrap();
        assert_eq!([partition.on_leader.bytes_out, partition.rates().bytes_out], [120, 321]);
        assert_eq!(partition.by_rack, [(1, 1), (2, 200)].into());
    }

    #[test]
    fn a_producer_does_not_count_twice_after_its_leader_has_moved() {
        let report = |bytes, measured_ms| {
            let other =
                |bytes: i64| ClientBytes { client_id: bytes.to_string(), bytes, measured_ms, ..Default::default() };
            let mut producers = Vec::from_iter((1..20).map(other));
            producers.push(ClientBytes { client_id: "shop".into(), ..other(bytes) });
            TrafficReport { producers, ..Default::default() }
        };
        let producers = combine(vec![(1, report(150_000, 180_000)), (2, report(30_000, 30_000))]).producers;
        assert_eq!((producers.len(), &*producers[0].client_id, producers[0].bytes_in_per_second), (10, "shop", 1_000));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_broker_that_ignores_the_query_is_unknown() {
        let cluster = mock(&[1], |_, version| encode(&DescribeClusterResponse::default(), version)).await;
        let report = crate::queries::run(cluster, &["cluster", "traffic", "--top=1"].map(str::to_owned)).await.unwrap();
        assert!(report.text().contains("unknown") && !report.text().contains("0 B/s"), "{}", report.text());
        assert_eq!(report.json()["brokers"][0]["bytes_in_per_second"], serde_json::Value::Null);
        assert_eq!((report.missing()[0].reason.as_str(), report.exit_code()), (NOT_MEASURED, 1));
    }
}
