//! The metrics of requests and connections (`RequestMetrics`, `SocketServer`).

use net::ConnectionCounts;
use telemetry::{Page, RequestMetrics, metrics};
use wire::ApiKey;

use super::BrokerSources;

/// Values of the `BrokerState` metric. The startup states are omitted, because metrics are served only once the broker
/// is running.
const RUNNING: f64 = 3.0;
const SHUTTING_DOWN: f64 = 6.0;

/// Writes the metrics. If `starts_interval` is true, also starts a new time window for the quantiles.
pub fn write(page: &mut Page, broker: &BrokerSources, connections: &ConnectionCounts, starts_interval: bool) {
    let requests = broker.metrics.requests.collect(starts_interval);
    let mut family = page.family(&metrics::REQUESTS);
    for (slot, times) in &requests {
        family.add(&[("request", &name(*slot))], times[0].count as f64);
    }
    let time_metrics = [
        &metrics::REQUEST_QUEUE_TIME_MS,
        &metrics::LOCAL_TIME_MS,
        &metrics::REMOTE_TIME_MS,
        &metrics::RESPONSE_QUEUE_TIME_MS,
        &metrics::RESPONSE_SEND_TIME_MS,
        &metrics::TOTAL_TIME_MS,
    ];
    for (at, metric) in time_metrics.into_iter().enumerate() {
        let mut family = page.family(metric);
        requests.iter().for_each(|(slot, times)| family.add_summary(&[("request", &name(*slot))], &times[at]));
    }
    broker.metrics.errors.write(page);
    broker.metrics.connections.write(page);
    broker.metrics.connected.write(page);
    let sessions = &broker.fetch_sessions;
    page.value(&metrics::FETCH_SESSIONS, sessions.len() as f64);
    page.value(&metrics::FETCH_SESSION_PARTITIONS, sessions.partitions() as f64);
    page.value(&metrics::FETCH_SESSION_EVICTIONS, sessions.evictions() as f64);
    write_broker(page, broker);
    let mut family = page.family(&metrics::CONNECTION_COUNT);
    for (listener, count) in connections.by_listener() {
        family.add(&[("listener", &listener)], f64::from(count));
    }
}

fn write_broker(page: &mut Page, broker: &BrokerSources) {
    let (id, published) = (broker.replicas.metadata.id(), broker.replicas.metadata.published());
    let unfenced = published.image.brokers.values().filter(|broker| !broker.fenced).count();
    page.value(&metrics::BROKERS, unfenced as f64);
    let state = if broker.lifecycle.is_running() { RUNNING } else { SHUTTING_DOWN };
    page.value(&metrics::BROKER_STATE, state);
    // Report the first listener's address: it is usually the one that clients use.
    if let Some(endpoint) = published.image.brokers.get(&id).and_then(|broker| broker.end_points.first()) {
        let address = format!("{}:{}", endpoint.host, endpoint.port);
        page.family(&metrics::BROKER_INFO).add(&[("id", &id.to_string()), ("address", &address)], 1.0);
    }
}

/// Returns the value of the `request` label.
fn name(slot: usize) -> String {
    match i16::try_from(slot).ok().and_then(|key| ApiKey::try_from(key).ok()) {
        _ if slot == RequestMetrics::FETCH => "Fetch".to_owned(),
        _ if slot == RequestMetrics::FETCH_FOLLOWER => "FetchFollower".to_owned(),
        Some(ApiKey::Fetch) => "FetchConsumer".to_owned(),
        Some(api) => format!("{api:?}"),
        None => slot.to_string(),
    }
}
