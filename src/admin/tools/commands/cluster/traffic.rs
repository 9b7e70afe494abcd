//! `ottla cluster traffic`: the busiest brokers, partitions, producers and consumers.

use std::cmp::Reverse;

use client::cluster::Cluster;
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::queries::partition::state;
use crate::queries::traffic::{self, BusyConsumer, BusyProducer, Rates, Traffic, TrafficScope, format_rate};

/// The options of `ottla cluster traffic`.
#[derive(Debug, clap::Args)]
pub struct TrafficArgs {
    /// Lists only the partitions and clients of this topic. The brokers' rates still cover all topics.
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// The number of partitions to list.
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    top: usize,
}

/// The output of `ottla cluster traffic`. Each list has the busiest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterTraffic {
    /// The running brokers. Their rates are reported only to a user with Describe on the cluster.
    brokers: Vec<BusyBroker>,
    /// The busiest partitions. Idle partitions are not listed.
    partitions: Vec<BusyPartition>,
    /// The busiest producers, at most ten. They are reported only to a user with Describe on the cluster.
    producers: Vec<BusyProducer>,
    /// At most ten. They need Describe on the cluster.
    consumers: Vec<BusyConsumer>,
}

/// The traffic between a broker and its clients.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct BusyBroker {
    id: i32,
    /// The bytes per second that the broker receives from clients; null if unknown.
    bytes_in_per_second: Option<i64>,
    /// The bytes per second that the broker sends to clients; null if unknown.
    bytes_out_per_second: Option<i64>,
}

/// The traffic between a partition and its clients.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct BusyPartition {
    topic: String,
    partition: i32,
    leader: i32,
    bytes_in_per_second: i64,
    /// The bytes per second that consumers read, from the leader and from followers.
    bytes_out_per_second: i64,
    /// The time over which the rates are averaged.
    measured_ms: i64,
}

pub async fn run(cluster: &mut Cluster, args: &TrafficArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut scope = TrafficScope::All;
    if let Some(topic) = &args.topic {
        // Fail if the topic is misspelt or hidden from the client. Otherwise it would look idle.
        state::read_metadata(cluster, Some(std::slice::from_ref(topic))).await?;
        scope = TrafficScope::Topic(topic);
    }
    let traffic = traffic::read(cluster, scope).await?;
    for (id, reason) in &traffic.unknown {
        cluster.missing().add_entries(format!("the traffic of broker {id}"), reason);
    }
    if traffic.brokers.is_empty() && traffic.unknown.is_empty() {
        cluster.missing().add_detail("the brokers and clients", &"they need Describe on the cluster");
    }
    let mut sections = Vec::new();
    let brokers = brokers(&traffic);
    if !brokers.is_empty() {
        sections.push(broker_table(&brokers, &traffic).to_string());
    }
    let partitions = partitions(&traffic, args.top);
    sections.push(partition_table(&partitions).to_string());
    if !traffic.producers.is_empty() {
        sections.push(producer_table(&traffic.producers).to_string());
    }
    if !traffic.consumers.is_empty() {
        sections.push(consumer_table(&traffic.consumers).to_string());
    }
    let Traffic { producers, consumers, .. } = traffic;
    Ok(Report::new(sections.join("\n"), &ClusterTraffic { brokers, partitions, producers, consumers }))
}

fn brokers(traffic: &Traffic) -> Vec<BusyBroker> {
    let ids = traffic.brokers.keys().chain(traffic.unknown.keys());
    let mut all = Vec::from_iter(ids.map(|id| (*id, traffic.brokers.get(id).copied())));
    all.order_by_key(|(_, rates)| Reverse(rates.map(Rates::total)));
    Vec::from_iter(all.into_iter().map(|(id, rates)| BusyBroker {
        id,
        bytes_in_per_second: rates.map(|it| it.bytes_in),
        bytes_out_per_second: rates.map(|it| it.bytes_out),
    }))
}

fn partitions(traffic: &Traffic, count: usize) -> Vec<BusyPartition> {
    let mut busy = Vec::from_iter(traffic.partitions.iter().filter(|(_, it)| it.rates().total() > 0));
    busy.order_by_cached_key(|(_, it)| Reverse(it.rates().total()));
    Vec::from_iter(busy.into_iter().take(count).map(|((topic, partition), it)| BusyPartition {
        topic: topic.clone(),
        partition: *partition,
        leader: it.leader,
        bytes_in_per_second: it.rates().bytes_in,
        bytes_out_per_second: it.rates().bytes_out,
        measured_ms: it.measured_ms,
    }))
}

fn broker_table(brokers: &[BusyBroker], traffic: &Traffic) -> Table {
    let total: i64 = traffic.brokers.values().map(|rates| rates.total()).sum();
    let has_shares = total > 0 && traffic.unknown.is_empty();
    let rate = |rate: Option<i64>| rate.map_or_else(|| "unknown".to_owned(), format_rate);
    let mut table = Table::new(["BROKER", "IN", "OUT", "SHARE"]);
    for broker in brokers {
        let share = match traffic.brokers.get(&broker.id) {
            Some(rates) if has_shares => format!("{:.0}%", 100.0 * rates.total() as f64 / total as f64),
            _ => String::new(),
        };
        table.row([broker.id.to_string(), rate(broker.bytes_in_per_second), rate(broker.bytes_out_per_second), share]);
    }
    table
}

fn partition_table(partitions: &[BusyPartition]) -> Table {
    let mut table = Table::new(["TOPIC", "PARTITION", "LEADER", "IN", "OUT", "MEASURED"]);
    for it in partitions {
        table.row([
            it.topic.clone(),
            it.partition.to_string(),
            it.leader.to_string(),
            format_rate(it.bytes_in_per_second),
            format_rate(it.bytes_out_per_second),
            format!("{}s", it.measured_ms / 1_000),
        ]);
    }
    table
}

fn producer_table(producers: &[BusyProducer]) -> Table {
    let mut table = Table::new(["PRODUCER", "HOST", "PRINCIPAL", "IN", "TOPICS"]);
    for it in producers {
        let rate = format_rate(it.bytes_in_per_second);
        table.row([it.client_id.clone(), it.host.clone(), it.principal.clone(), rate, it.topics.join(",")]);
    }
    table
}

fn consumer_table(consumers: &[BusyConsumer]) -> Table {
    let mut table = Table::new(["CONSUMER", "HOST", "PRINCIPAL", "OUT", "TOPICS"]);
    for it in consumers {
        let rate = format_rate(it.bytes_out_per_second);
        table.row([it.client_id.clone(), it.host.clone(), it.principal.clone(), rate, it.topics.join(",")]);
    }
    table
}
