//! The quotas of one type, such as `producer_byte_rate`, and the clients' measured rates (`ClientQuotaManager`).

use model::Timestamp;
use rpds::RedBlackTreeMapSync;

use crate::sensors::Sensors;
use crate::{Client, EntityPart, MetricTags, Rate, Window, find_quota};

/// The quotas of one type, keyed by quota entity: first by user, then by client id. Clones are cheap and
/// share their entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Limits(ByName<ByName<f64>>);

/// Values keyed by one part of a quota entity: the user or the client id.
#[derive(Clone, Debug, PartialEq)]
struct ByName<T> {
    absent: Option<Box<T>>,
    default: Option<Box<T>>,
    named: RedBlackTreeMapSync<String, T>,
}

impl<T> Default for ByName<T> {
    fn default() -> Self {
        Self { absent: None, default: None, named: RedBlackTreeMapSync::new_sync() }
    }
}

impl<T> ByName<T> {
    fn get(&self, part: EntityPart<'_>) -> Option<&T> {
        match part {
            EntityPart::Absent => self.absent.as_deref(),
            EntityPart::Default => self.default.as_deref(),
            EntityPart::Name(name) => self.named.get(name),
        }
    }

    /// Sets a value, or removes it if `value` is `None`.
    fn set(&mut self, part: EntityPart<'_>, value: Option<T>) {
        match (part, value) {
            (EntityPart::Absent, value) => self.absent = value.map(Box::new),
            (EntityPart::Default, value) => self.default = value.map(Box::new),
            (EntityPart::Name(name), Some(value)) => self.named.insert_mut(name.to_owned(), value),
            (EntityPart::Name(name), None) => drop(self.named.remove_mut(name)),
        }
    }

    fn is_empty(&self) -> bool {
        self.absent.is_none() && self.default.is_none() && self.named.is_empty()
    }
}

impl Limits {
    /// Sets the quota of the entity with this user and this client id.
    pub fn set(&mut self, user: EntityPart<'_>, client_id: EntityPart<'_>, quota: f64) {
        self.update(user, client_id, Some(quota));
    }

    /// Like [`Limits::set`], but removes the entity's quota if `quota` is `None`.
    pub fn update(&mut self, user: EntityPart<'_>, client_id: EntityPart<'_>, quota: Option<f64>) {
        let mut of_user = self.0.get(user).cloned().unwrap_or_default();
        of_user.set(client_id, quota);
        self.0.set(user, (!of_user.is_empty()).then_some(of_user));
    }

    /// Returns true if there is no quota.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the quota of a client, if it has one.
    pub fn of<'a>(&self, client: Client<'a>) -> Option<ClientQuota<'a>> {
        let (tags, limit) = find_quota(client, |user, client_id| self.0.get(user)?.get(client_id).copied())?;
        Some(ClientQuota { tags, limit, user: client.user })
    }
}

/// The quota that applies to one client.
#[derive(Debug)]
pub struct ClientQuota<'a> {
    /// The sensor that measures the client.
    pub tags: MetricTags,
    limit: f64,
    user: &'a str,
}

impl ClientQuota<'_> {
    /// Returns the largest value that an idle client can record at once without being throttled.
    pub fn max_in(&self, window: Window) -> f64 {
        self.limit * window.complete_seconds()
    }
}

/// The measured rates of clients.
#[derive(Debug)]
pub struct ClientRates {
    window: Window,
    rates: Sensors<Sensor>,
}

#[derive(Debug, Default)]
struct Sensor {
    usage: Rate,
    throttles: Rate,
    throttle_ms: Rate,
}

/// What a client has used of its quota lately.
#[derive(Debug)]
pub struct ClientUsage {
    /// The client.
    pub tags: MetricTags,
    /// Its rate, in the unit of the quota.
    pub rate: f64,
    /// The mean of its throttle times; 0 if it had none.
    pub throttle_ms: f64,
}

impl ClientRates {
    /// Creates one of `shards` instances, which share the limit on sensors equally.
    pub fn one_of(shards: usize, window: Window) -> Self {
        Self { window, rates: Sensors::one_of(shards) }
    }

    /// Adds `usage`, if there is any, to the client's rate. Returns the throttle time in milliseconds.
    pub fn record(&mut self, quota: ClientQuota<'_>, usage: Option<f64>, now: Timestamp) -> i64 {
        let window = self.window;
        let is_idle = |sensor: &mut Sensor| sensor.usage.is_new(window, now);
        let sensor = self.rates.get(quota.tags, quota.user, now, Sensor::default, is_idle);
        if let Some(value) = usage {
            sensor.usage.record(value, window, now);
        }
        let throttle_ms = sensor.usage.throttle_ms(quota.limit, window, now);
        if throttle_ms > 0 && usage > Some(0.0) {
            sensor.throttles.record(1.0, window, now);
            sensor.throttle_ms.record(throttle_ms as f64, window, now);
        }
        throttle_ms
    }

    /// Returns the usage of all clients that have a sensor.
    pub fn usage(&mut self, now: Timestamp) -> Vec<ClientUsage> {
        let window = self.window;
        let mut all = Vec::new();
        for (tags, sensor) in self.rates.iter_mut() {
            let throttles = sensor.throttles.measure(window, now);
            let throttle_ms = if throttles > 0.0 { sensor.throttle_ms.measure(window, now) / throttles } else { 0.0 };
            all.push(ClientUsage { tags: tags.clone(), rate: sensor.usage.measure(window, now), throttle_ms });
        }
        all
    }
}

/// The quotas of one type, and the clients' measured rates.
#[derive(Debug)]
pub struct ClientQuotas {
    limits: Limits,
    rates: ClientRates,
}

impl ClientQuotas {
    /// Creates an instance with no quotas set.
    pub fn new(window: Window) -> Self {
        Self { limits: Limits::default(), rates: ClientRates::one_of(1, window) }
    }

    /// Replaces the quotas and keeps the measured rates.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Records usage, such as bytes produced, in the client's rate. Returns the throttle time in milliseconds: 0 if the
    /// client is within its quota or has no quota.
    pub fn record(&mut self, client: Client<'_>, value: f64, now: Timestamp) -> i64 {
        self.limits.of(client).map_or(0, |quota| self.rates.record(quota, Some(value), now))
    }

    /// Returns the throttle time as [`ClientQuotas::record`] does, without adding a value.
    pub fn throttle_ms(&mut self, client: Client<'_>, now: Timestamp) -> i64 {
        self.limits.of(client).map_or(0, |quota| self.rates.record(quota, None, now))
    }

    #[cfg(test)]
    pub(crate) fn sensors(&self) -> usize {
        self.rates.rates.len()
    }
}
