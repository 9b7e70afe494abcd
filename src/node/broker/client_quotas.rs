//! Client quotas of this broker (`QuotaFactory`, `ClientQuotaManager`, `ClientRequestQuotaManager`; KIP-219). They
//! limit the byte rates of producers and consumers, and the time spent on requests.
//!
//! If no client has a quota, a request costs a few atomic reads here.
//!
//! As in Kafka, `request_percentage` is a percentage of one thread's time. Ottla has no request threads, so it measures
//! the time spent polling a request's futures. This covers decoding, handling and encoding. It excludes sending the
//! response, and waiting for records, replicas or the controller. A request's time is recorded once it has been
//! handled, and that of a delayed response when it completes.

mod request_time;
mod usage;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use arc_swap::ArcSwap;
use config::NodeConfig;
use host::sync::Sharded;
use metadata::{Image, Map, QuotaEntity};
use parking_lot::Mutex;
use quotas::{Client, ClientRates, EntityPart, Limits, Window};
use wire::{ApiKey, Context, ThrottleTime};

pub use request_time::RequestTimer;

/// The clients' measured rates are split into this many shards, each with its own lock. Two clients compete for a lock
/// only if their rates are in the same shard.
const SHARDS: usize = 16;

/// Quotas of one type.
struct Quotas {
    is_enabled: AtomicBool,
    limits: ArcSwap<Limits>,
    window: Window,
    rates: Sharded<Mutex<ClientRates>>,
}

impl Quotas {
    fn new(window: Window) -> Self {
        let rates = Sharded::new(SHARDS, || Mutex::new(ClientRates::one_of(SHARDS, window)));
        Self { is_enabled: AtomicBool::new(false), limits: ArcSwap::default(), window, rates }
    }

    /// Loads the quotas of the `changed` entities from the metadata; `key` names the type, such as
    /// `producer_byte_rate`.
    fn update(&self, image: &Image, changed: &BTreeSet<QuotaEntity>, key: &str) {
        let mut limits = Limits::clone(&self.limits.load());
        for entity in changed {
            let part = |kind: &str| match entity.get(kind) {
                None => EntityPart::Absent,
                Some(None) => EntityPart::Default,
                Some(Some(name)) => EntityPart::Name(name),
            };
            let quota = image.client_quotas.get(entity).and_then(|quotas| quotas.get(key));
            limits.update(part("user"), part("client-id"), quota.copied());
        }
        self.is_enabled.store(!limits.is_empty(), Relaxed);
        self.limits.store(Arc::new(limits));
    }

    fn is_enabled(&self) -> bool {
        self.is_enabled.load(Relaxed)
    }

    /// Adds a value to the client's rate, and returns the throttle time.
    fn record(&self, context: &Context, value: f64) -> Duration {
        self.throttle_time_after(context, Some(value))
    }

    fn throttle_time(&self, context: &Context) -> Duration {
        self.throttle_time_after(context, None)
    }

    fn throttle_time_after(&self, context: &Context, usage: Option<f64>) -> Duration {
        if !self.is_enabled() {
            return Duration::ZERO;
        }
        let Some(quota) = self.limits.load().of(client(context)) else { return Duration::ZERO };
        let mut rates = self.rates.of(&quota.tags).lock();
        to_duration(rates.record(quota, usage, host::clock::uptime()))
    }
}

/// The client quotas of a broker.
pub struct QuotaManagers {
    /// `producer_byte_rate`.
    produce: Quotas,
    /// `consumer_byte_rate`.
    fetch: Quotas,
    /// `request_percentage`.
    request: Quotas,
    /// The metadata's quotas as of the last update. The lock is held during an update.
    applied: Mutex<Map<QuotaEntity, Map<String, f64>>>,
    /// Number of changes to the quotas.
    version: AtomicU64,
    /// Maximum throttle time for `request_percentage`.
    max_request_throttle: Duration,
}

impl QuotaManagers {
    /// Creates the quota managers with the quotas in `image`.
    pub fn new(config: &NodeConfig, image: &Image) -> Arc<Self> {
        let window = Window::new(config.quotas.window_num, config.quotas.window_size_seconds);
        let max_request_throttle = to_duration(window.sample_ms());
        let (produce, fetch, request) = (Quotas::new(window), Quotas::new(window), Quotas::new(window));
        let (applied, version) = (Mutex::default(), AtomicU64::new(0));
        let managers = Self { produce, fetch, request, applied, version, max_request_throttle };
        managers.update(image);
        Arc::new(managers)
    }

    /// Applies the quotas in `image`. The rates measured so far are kept.
    pub fn update(&self, image: &Image) {
        let mut applied = self.applied.lock();
        let changed = image.client_quotas.changed_since(&applied);
        self.produce.update(image, &changed, "producer_byte_rate");
        self.fetch.update(image, &changed, "consumer_byte_rate");
        self.request.update(image, &changed, "request_percentage");
        *applied = image.client_quotas.clone();
        self.version.fetch_add(1, Release);
    }

    /// Returns a version number that changes whenever the quotas do.
    pub fn version(&self) -> u64 {
        self.version.load(Acquire)
    }

    /// Returns a function that computes the client's throttle time for this request. The `size` of a Produce request is
    /// charged to the quota right here, and not when the response is sent. Returns `None` if the request is exempt, or
    /// if no client has a quota that could apply to it. Fetch requests are throttled by [`QuotaManagers::record_fetch`]
    /// instead.
    pub fn throttle_time(self: &Arc<Self>, context: &Context, size: usize) -> Option<ThrottleTime> {
        let is_produce = context.key() == ApiKey::Produce;
        if !(self.request.is_enabled() || is_produce && self.produce.is_enabled())
            || context.key() == ApiKey::Fetch
            || is_of_broker(context)
        {
            return None;
        }
        let bytes_delay = if is_produce { self.produce.record(context, size as f64) } else { Duration::ZERO };
        let (managers, context) = (self.clone(), context.clone());
        Some(Box::new(move |expects_response| {
            // acks=0 is exempt from the request quota, as in Kafka: it has no response to carry the throttle time.
            let request_delay = if expects_response { managers.request_throttle(&context) } else { Duration::ZERO };
            bytes_delay.max(request_delay)
        }))
    }

    /// Returns true if any client has a quota.
    pub fn are_enabled(&self) -> bool {
        self.produce.is_enabled() || self.fetch.is_enabled() || self.request.is_enabled()
    }

    /// Returns true if the pending response to a request may throttle its client. The connection's next request must
    /// then wait for that response, as every request does in Kafka. Otherwise a burst of pipelined requests would get
    /// through before the connection is muted.
    pub fn expects_throttle(&self, context: &Context) -> bool {
        let may_exceed_byte_rate = match context.key() {
            ApiKey::Produce => !self.produce.throttle_time(context).is_zero(),
            // The response's size is not known yet, and its records are sent even if they exceed the quota.
            ApiKey::ShareFetch => self.max_fetch_bytes(context) < i32::MAX,
            _ => false,
        };
        may_exceed_byte_rate || !is_of_broker(context) && !self.request_throttle(context).is_zero()
    }

    /// Charges a fetch response to the consumer's quota. If the consumer must be throttled, undoes the charge and
    /// returns the throttle time. In that case the caller must not send the records.
    pub fn record_fetch(&self, context: &Context, bytes: usize) -> Option<Duration> {
        let bytes_delay = self.fetch.record(context, bytes as f64);
        let time = bytes_delay.max(self.request_throttle(context));
        if time.is_zero() {
            return None;
        }
        self.fetch.record(context, -(bytes as f64));
        Some(time)
    }

    /// Charges a ShareFetch response to the consumer's quota, and returns the throttle time. Unlike in a Fetch
    /// response, the records are sent even if the consumer is throttled. They are already locked for this consumer, so
    /// if they were held back, nobody could receive them until the locks expire.
    pub fn record_share_fetch(&self, context: &Context, bytes: usize) -> Duration {
        self.fetch.record(context, bytes as f64)
    }

    /// Returns the size of the largest single response that stays within the consumer's quota. A larger response would
    /// be throttled on every attempt, and the consumer would never progress.
    pub fn max_fetch_bytes(&self, context: &Context) -> i32 {
        if !self.fetch.is_enabled() {
            return i32::MAX;
        }
        let quota = self.fetch.limits.load().of(client(context));
        quota.map_or(i32::MAX, |quota| quota.max_in(self.fetch.window) as i32)
    }

    fn request_throttle(&self, context: &Context) -> Duration {
        self.request.throttle_time(context).min(self.max_request_throttle)
    }
}

/// Returns true for requests that only brokers send. These requests are exempt from quotas.
fn is_of_broker(context: &Context) -> bool {
    match context.key() {
        ApiKey::WriteTxnMarkers => true,
        ApiKey::AddPartitionsToTxn => context.has_many_transactions(),
        _ => false,
    }
}

fn client(context: &Context) -> Client<'_> {
    Client { user: &context.session().principal.name, client_id: context.client_id() }
}

fn to_duration(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use metadata::records::{ClientQuotaRecord, EntityData};

    use super::*;

    #[test]
    fn quotas_are_changed_and_removed_one_by_one() {
        let config = NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let mut image = Image::default();
        let managers = QuotaManagers::new(&config, &image);
        // Sets or removes a quota of alice, and returns the quotas of her clients `a` and `b`.
        let mut change = |client_id: Option<&str>, key: &str, value: Option<f64>| {
            let part = |kind: &str, name: &str| EntityData {
                entity_type: kind.to_owned(),
                entity_name: Some(name.to_owned()),
                ..Default::default()
            };
            let mut entity = vec![part("user", "alice")];
            entity.extend(client_id.map(|id| part("client-id", id)));
            let (key, remove, value) = (key.to_owned(), value.is_none(), value.unwrap_or_default());
            image.replay(&ClientQuotaRecord { entity, key, value, remove, ..Default::default() }.into());
            managers.update(&image);
            let limits = managers.produce.limits.load();
            let quota_of = |client_id| limits.of(Client { user: "alice", client_id });
            ["a", "b"].map(|client_id| quota_of(client_id).map(|quota| quota.max_in(Window::new(2, 1))))
        };
        assert_eq!(change(None, "producer_byte_rate", Some(1.0)), [Some(1.0), Some(1.0)]);
        assert_eq!(change(Some("a"), "producer_byte_rate", Some(2.0)), [Some(2.0), Some(1.0)]);
        assert_eq!(change(None, "consumer_byte_rate", Some(3.0)), [Some(2.0), Some(1.0)]);
        assert_eq!(change(None, "producer_byte_rate", None), [Some(2.0), None]);
        assert_eq!(change(Some("a"), "producer_byte_rate", None), [None, None]);
        assert!(!managers.produce.is_enabled() && managers.fetch.is_enabled());
    }
}
