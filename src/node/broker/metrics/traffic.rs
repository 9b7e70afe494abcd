//! Reports the traffic of this broker's clients, for `ottla cluster traffic`, balancing and the console.

use model::Timestamp;
use model::acl::{AclOperation, ResourceType};
use replicas::ReplicaManager;
use requests::Authorization;
use wire::own_fields::{ClientBytes, ReplicaRates, TopicRates, TrafficQuery, TrafficReport};

/// The maximum number of producers in a broker's traffic report, and of consumers. It is far more than a tool shows,
/// because the tool adds up the reports of all brokers first. A client that ranks low on each broker may still rank high
/// in total.
const MAX_CLIENTS: usize = 100;

/// Answers a query, as far as the client's rights allow.
pub fn report(replicas: &ReplicaManager, query: &TrafficQuery, rights: &Authorization) -> TrafficReport {
    let now = host::clock::uptime();
    let has_totals = rights.cluster_or_resource(AclOperation::Describe);
    let mut report = TrafficReport { has_totals, ..TrafficReport::default() };
    let mut writes = Vec::new();
    let mut reads = Vec::new();
    for partitions in replicas.partitions.all().chunk_by(|a, b| a.topic_id == b.topic_id) {
        let mut topic = TopicRates { name: partitions[0].id.topic.to_string(), ..TopicRates::default() };
        let is_wanted = query.has_all_topics || query.topic == topic.name;
        let is_listed = is_wanted && rights.lists(AclOperation::Describe, ResourceType::Topic, &topic.name);
        for partition in partitions {
            let rates = partition.traffic.rates(now);
            if has_totals {
                report.bytes_in += rates.bytes_in;
                report.bytes_out += rates.bytes_out;
            }
            let is_leader = partition.is_leader();
            if is_listed && (is_leader || rates.bytes_out > 0) {
                topic.replicas.push(ReplicaRates {
                    partition: partition.id.partition.0,
                    is_leader,
                    bytes_in: rates.bytes_in,
                    bytes_out: rates.bytes_out,
                    bytes_out_by_rack: rates.bytes_out_by_rack,
                    measured_ms: rates.measured_ms,
                    recent_bytes_in: rates.recent_bytes_in,
                    ..ReplicaRates::default()
                });
            }
        }
        // A query for all topics counts every topic in the clients' totals, even topics that the client may not
        // describe. But if a query names a topic that the client may not describe, report no clients for it. They
        // would reveal that the topic exists.
        if has_totals && (query.has_all_topics || is_listed) {
            let name = is_listed.then_some(topic.name.as_str());
            let metrics = &partitions[0].metrics;
            writes.extend(metrics.producers.list(now).into_iter().filter_map(|client| bytes_of(client, name, now)));
            reads.extend(metrics.consumers.list(now).into_iter().filter_map(|client| bytes_of(client, name, now)));
        }
        if !topic.replicas.is_empty() {
            report.topics.push(topic);
        }
    }
    report.producers = ClientBytes::busiest(writes, MAX_CLIENTS);
    report.consumers = ClientBytes::busiest(reads, MAX_CLIENTS);
    report
}

/// Returns what a client has written to one topic, or has read from it, in the last minutes, if anything.
fn bytes_of(client: telemetry::TopicClient, topic: Option<&str>, now: Timestamp) -> Option<ClientBytes> {
    let counted = client.traffic(now);
    if counted.bytes == 0 {
        return None;
    }
    Some(ClientBytes {
        principal: client.principal.to_string(),
        client_id: client.client_id,
        host: wire::java_address(client.address),
        bytes: counted.bytes,
        measured_ms: counted.measured_ms,
        topics: Vec::from_iter(topic.map(str::to_owned)),
        ..ClientBytes::default()
    })
}
