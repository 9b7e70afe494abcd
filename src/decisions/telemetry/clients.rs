//! Client telemetry (KIP-714, `ClientMetricsManager`): clients push their metrics to a broker, which reports them
//! alongside the broker metrics. Unlike in Apache Kafka, this needs no metrics reporter plug-in.
//!
//! 1. [`ClientTelemetry::set_subscriptions`] sets which metrics clients push, and how often.
//! 2. [`ClientTelemetry::subscription`] responds to GetTelemetrySubscriptions, and [`ClientTelemetry::push`] to
//!    PushTelemetry.
//! 3. [`ClientTelemetry::write`] reports the metrics of the clients.

mod payload;
mod subscription;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use model::{ErrorCode, Timestamp, Uuid, cut};
use parking_lot::Mutex;
use sorting::Collect as _;

use crate::{Kind, Page, metrics};
use payload::{DataPoint, Decoded, Series};
pub use subscription::{ClientInfo, Subscription};

/// The maximum number of clients. At the limit, a new client replaces the least recently seen one
/// (`ClientMetricsManager.CACHE_MAX_SIZE`).
const MAX_CLIENTS: usize = 16_384;
/// The maximum number of series per client. Additional series are dropped. Java's consumer pushes seven series for
/// each of its partitions.
const MAX_SERIES: usize = 2_000;
/// The maximum number of series across all clients. Additional series are dropped.
const MAX_TOTAL_SERIES: usize = 100_000;
/// The maximum length in bytes of a client id, software name or version, metric name, or label. Longer strings are
/// truncated.
const MAX_TEXT: usize = 200;
/// An idle client expires after three push intervals or this many milliseconds, whichever is longer. A client that
/// has shut down expires after this time, which lets Prometheus scrape its last push.
const MIN_EXPIRY_MS: i64 = 60_000;
/// The push interval of clients without a subscription, in milliseconds. Longer intervals in subscriptions are capped
/// at this value.
pub const DEFAULT_INTERVAL_MS: i32 = 300_000;
/// The metric prefix that stands for all metrics.
const ALL: &str = "*";

/// The telemetry of the clients that push to this broker.
#[derive(Debug, Default)]
pub struct ClientTelemetry(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    subscriptions: Vec<Subscription>,
    clients: BTreeMap<Uuid, Client>,
}

/// A client instance (`ClientMetricsInstance`).
#[derive(Debug)]
struct Client {
    info: ClientInfo,
    subscription: ClientSubscription,
    last_seen: Timestamp,
    last_get: Option<Timestamp>,
    last_push: Option<Timestamp>,
    is_terminating: bool,
    last_error: ErrorCode,
    pushed: Pushed,
}

/// The metrics of a client's latest push.
#[derive(Debug, Default)]
struct Pushed {
    time: Timestamp,
    series: BTreeMap<Series, f64>,
    /// The number of series that exceeded a limit.
    dropped: usize,
}

/// A client with the metrics that it has pushed.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientReport {
    /// The id of the client instance.
    pub id: Uuid,
    /// The client's `client.id`, software and address.
    pub info: ClientInfo,
    /// The time since its last request, in milliseconds.
    pub silent_ms: i64,
    /// Its metrics, sorted by name.
    pub metrics: Vec<ClientMetric>,
    /// The number of series in its latest push that are not in `metrics`, because they exceed a limit.
    pub dropped: usize,
}

/// A metric of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientMetric {
    /// The name in Prometheus, such as `org_apache_kafka_producer_request_latency_avg`.
    pub name: String,
    /// The labels.
    pub labels: Vec<(String, String)>,
    /// The value.
    pub value: f64,
}

/// A client instance id, the client, one of its series, and the value of that series.
type ClientValue<'a> = (Uuid, &'a Client, &'a Series, f64);

/// The metrics that a client is to push, and how often.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSubscription {
    /// The id of this subscription, which the client repeats with each push.
    pub id: i32,
    /// The name prefixes of the metrics to push; a single `*` means all metrics.
    pub metrics: BTreeSet<String>,
    /// The time between two pushes, in milliseconds.
    pub interval_ms: i32,
}

/// A PushTelemetry request.
#[derive(Clone, Copy, Debug)]
pub struct Push<'a> {
    /// [`ClientSubscription::id`].
    pub subscription_id: i32,
    /// True for the last push before the client shuts down.
    pub is_terminating: bool,
    /// The id of the compression codec, as in record batches.
    pub compression: i8,
    /// The metrics: OTLP's `MetricsData`.
    pub metrics: &'a [u8],
    /// `telemetry.max.bytes`.
    pub max_bytes: usize,
}

impl ClientTelemetry {
    /// Replaces the subscriptions. A client whose subscription has changed may request the new one at once, without
    /// waiting for the end of its push interval.
    pub fn set_subscriptions(&self, subscriptions: Vec<Subscription>) {
        let mut state = self.0.lock();
        if state.subscriptions == subscriptions {
            return;
        }
        state.subscriptions = subscriptions;
        let State { subscriptions, clients } = &mut *state;
        for (id, client) in clients {
            let subscription = ClientSubscription::of(*id, &client.info, subscriptions);
            if subscription != client.subscription {
                // A client without a subscription stops pushing, so its last values would never be replaced.
                let goes_on_pushing = !subscription.metrics.is_empty();
                let pushed = if goes_on_pushing { std::mem::take(&mut client.pushed) } else { Pushed::default() };
                *client = Client { pushed, ..Client::new(client.info.clone(), subscription, client.last_seen) };
            }
        }
    }

    /// Returns a client's subscription (GetTelemetrySubscriptions). `id` identifies the client instance.
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED if the client asks again before its push interval is over.
    pub fn subscription(&self, id: Uuid, info: ClientInfo, now: Timestamp) -> Result<ClientSubscription, ErrorCode> {
        let mut state = self.0.lock();
        let client = state.client(id, info, now);
        let last = client.last_get.max(client.last_push);
        let is_due = last.is_none_or(|last| now.ms_since(last) >= client.subscription.interval_ms.into());
        let retriable_errors = [ErrorCode::UnknownSubscriptionId, ErrorCode::UnsupportedCompressionType];
        if is_due {
            client.last_get = Some(now);
        } else if !retriable_errors.contains(&client.last_error) {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        client.last_error = ErrorCode::None;
        Ok(client.subscription.clone())
    }

    /// Validates and stores the metrics that a client has pushed (PushTelemetry).
    ///
    /// # Errors
    /// INVALID_REQUEST, THROTTLING_QUOTA_EXCEEDED, UNKNOWN_SUBSCRIPTION_ID, UNSUPPORTED_COMPRESSION_TYPE,
    /// TELEMETRY_TOO_LARGE, and INVALID_RECORD for metrics that cannot be decoded.
    pub fn push(&self, id: Uuid, info: ClientInfo, push: Push<'_>, now: Timestamp) -> Result<(), ErrorCode> {
        if [Uuid::ZERO, Uuid::METADATA_TOPIC].contains(&id) {
            return Err(ErrorCode::InvalidRequest);
        }
        let checked = {
            let mut state = self.0.lock();
            let client = state.client(id, info, now);
            let checked = client.check(push, now);
            client.is_terminating = push.is_terminating;
            client.last_error = checked.err().unwrap_or(ErrorCode::None);
            checked
        };
        checked?;
        // Decode without holding the lock.
        let decoded = payload::decode(push).ok_or(ErrorCode::InvalidRecord);
        let mut state = self.0.lock();
        let room = state.room(id, now);
        let Some(client) = state.clients.get_mut(&id) else { return Ok(()) };
        match decoded {
            Ok(decoded) => client.pushed.replace(decoded, room, now),
            Err(error) => {
                client.last_error = error;
                return Err(error);
            }
        }
        Ok(())
    }

    /// Evicts expired clients, and returns the remaining clients with their metrics.
    pub fn reports(&self, now: Timestamp) -> Vec<ClientReport> {
        let mut state = self.0.lock();
        state.expire(now);
        let metric = |(series, value): (&Series, &f64)| ClientMetric {
            name: series.name.clone(),
            labels: series.labels.clone(),
            value: *value,
        };
        let report = |(id, client): (&Uuid, &Client)| ClientReport {
            id: *id,
            info: client.info.clone(),
            silent_ms: now.ms_since(client.last_seen),
            metrics: client.pushed.series.iter().map(metric).collect(),
            dropped: client.pushed.dropped,
        };
        state.clients.iter().map(report).collect()
    }

    /// Writes the metrics of all unexpired clients. Metric names follow the rules of OpenTelemetry:
    /// `org.apache.kafka.producer.x` becomes `org_apache_kafka_producer_x`.
    pub fn write(&self, page: &mut Page, now: Timestamp) {
        let mut state = self.0.lock();
        state.expire(now);
        let dropped: usize = state.clients.values().map(|client| client.pushed.dropped).sum();
        page.value(&metrics::CLIENT_SERIES_DROPPED, dropped as f64);
        // Prometheus allows only one type per metric name. If clients disagree about the type, use the first type
        // found.
        let mut by_name: BTreeMap<&str, (Kind, Vec<ClientValue<'_>>)> = BTreeMap::new();
        for (id, client) in &state.clients {
            for (series, value) in &client.pushed.series {
                let (_, values) = by_name.entry(&series.name).or_insert((series.kind, Vec::new()));
                values.push((*id, client, series, *value));
            }
        }
        for (name, (kind, values)) in by_name {
            let mut family = page.client_family(name, kind);
            for (id, client, series, value) in values {
                let id = id.to_string();
                let own = [("client_id", client.info.client_id.as_str()), ("client_instance_id", &id)];
                let labels = series.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                family.add(&own.into_iter().chain(labels).collect::<Vec<_>>(), value);
            }
        }
    }
}

impl State {
    /// Forgets the clients that have gone silent. If a client still sends requests, but has not pushed successfully
    /// within its expiry time, forgets only its metrics.
    fn expire(&mut self, now: Timestamp) {
        self.clients.retain(|_, client| now.ms_since(client.last_seen) <= client.expiry_ms());
        for client in self.clients.values_mut() {
            if now.ms_since(client.pushed.time) > client.expiry_ms() {
                client.pushed = Pushed::default();
            }
        }
    }

    /// Returns the number of series that the other clients leave for the client `id`. Near the limit, evicts expired
    /// clients first.
    fn room(&mut self, id: Uuid, now: Timestamp) -> usize {
        if self.series_of_others(id) + MAX_SERIES > MAX_TOTAL_SERIES {
            self.expire(now);
        }
        MAX_TOTAL_SERIES.saturating_sub(self.series_of_others(id))
    }

    fn series_of_others(&self, id: Uuid) -> usize {
        let others = self.clients.iter().filter(|(other, _)| **other != id);
        others.map(|(_, client)| client.pushed.series.len()).sum()
    }

    /// Returns the client with this id. Adds it if it is new.
    fn client(&mut self, id: Uuid, mut info: ClientInfo, now: Timestamp) -> &mut Client {
        if !self.clients.contains_key(&id) && self.clients.len() >= MAX_CLIENTS {
            let least_recent = self.clients.iter().min_by_key(|(_, client)| client.last_seen).map(|(id, _)| *id);
            least_recent.map(|id| self.clients.remove(&id));
        }
        let subscriptions = &self.subscriptions;
        let client = self.clients.entry(id).or_insert_with(|| {
            for text in [&mut info.client_id, &mut info.software_name, &mut info.software_version] {
                *text = cut(text, MAX_TEXT).to_owned();
            }
            let subscription = ClientSubscription::of(id, &info, subscriptions);
            Client::new(info, subscription, now)
        });
        client.last_seen = now;
        client
    }
}

impl Client {
    fn new(info: ClientInfo, subscription: ClientSubscription, now: Timestamp) -> Self {
        Self {
            info,
            subscription,
            last_seen: now,
            last_get: None,
            last_push: None,
            is_terminating: false,
            last_error: ErrorCode::None,
            pushed: Pushed::default(),
        }
    }

    /// Validates a push, and updates `last_push` if the push is due (`ClientMetricsManager.validatePushRequest`).
    fn check(&mut self, push: Push<'_>, now: Timestamp) -> Result<(), ErrorCode> {
        if self.is_terminating {
            return Err(ErrorCode::InvalidRequest);
        }
        // The first push after GetTelemetrySubscriptions is never too early: clients send it after a random delay.
        let interval_ms = i64::from(self.subscription.interval_ms);
        let is_due =
            self.last_get > self.last_push || self.last_push.is_none_or(|last| now.ms_since(last) >= interval_ms);
        if is_due {
            self.last_push = Some(now);
        } else if !push.is_terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        if push.subscription_id != self.subscription.id {
            return Err(ErrorCode::UnknownSubscriptionId);
        }
        if payload::codec(push.compression).is_none() {
            return Err(ErrorCode::UnsupportedCompressionType);
        }
        if push.metrics.len() > push.max_bytes { Err(ErrorCode::TelemetryTooLarge) } else { Ok(()) }
    }

    /// Returns how long this client, and the metrics of its latest push, are kept.
    fn expiry_ms(&self) -> i64 {
        if self.is_terminating {
            return MIN_EXPIRY_MS;
        }
        (i64::from(self.subscription.interval_ms) * 3).max(MIN_EXPIRY_MS)
    }
}

impl Pushed {
    /// Replaces the metrics with those of the next push, and keeps at most `room` series. A series that the push lacks
    /// is removed: for example, the lag of a partition that is no longer assigned to the consumer. A value that is sent
    /// as a delta is added to the previous value.
    fn replace(&mut self, decoded: Decoded, room: usize, now: Timestamp) {
        let before = std::mem::take(&mut self.series);
        self.time = now;
        self.dropped = decoded.dropped;
        for DataPoint { series, mut value, is_increment } in decoded.points {
            if self.series.len() >= room {
                self.dropped += 1;
                continue;
            }
            if is_increment {
                value += self.series.get(&series).or(before.get(&series)).copied().unwrap_or_default();
            }
            self.series.insert(series, value);
        }
    }
}

impl ClientSubscription {
    /// Combines the subscriptions that match a client.
    fn of(id: Uuid, info: &ClientInfo, subscriptions: &[Subscription]) -> Self {
        let matching = || subscriptions.iter().filter(|subscription| subscription.matches(id, info));
        let mut metrics: BTreeSet<String> = matching().flat_map(|it| it.metrics.iter().cloned()).collect_set();
        if metrics.contains(ALL) {
            metrics = [ALL.to_owned()].collect_set();
        }
        let interval_ms = matching().map(|it| it.interval_ms).min().unwrap_or(DEFAULT_INTERVAL_MS);
        let interval_ms = interval_ms.min(DEFAULT_INTERVAL_MS);
        let text = format!("{metrics:?}{interval_ms}{id}");
        Self { id: crc32c::crc32c(text.as_bytes()).cast_signed(), metrics, interval_ms }
    }
}
