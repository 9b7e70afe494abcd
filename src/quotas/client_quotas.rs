//! The quotas of one type, such as `producer_byte_rate`, and the clients' measured rates (`ClientQuotaManager`).

use std::collections::BTreeMap;

use model::Timestamp;

use crate::sensors::Sensors;
use crate::{Client, EntityPart, Rate, Window, find_quota};

/// The quotas of one type, keyed by quota entity: first by user, then by client id.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Limits(ByName<ByName<f64>>);

/// Values keyed by one part of a quota entity: the user or the client id.
#[derive(Clone, Debug, PartialEq)]
struct ByName<T> {
    absent: Option<Box<T>>,
    default: Option<Box<T>>,
    named: BTreeMap<String, T>,
}

impl<T> Default for ByName<T> {
    fn default() -> Self {
        Self { absent: None, default: None, named: BTreeMap::new() }
    }
}

impl<T: Default> ByName<T> {
    fn get(&self, part: EntityPart<'_>) -> Option<&T> {
        match part {
            EntityPart::Absent => self.absent.as_deref(),
            EntityPart::Default => self.default.as_deref(),
            EntityPart::Name(name) => self.named.get(name),
        }
    }

    fn entry(&mut self, part: EntityPart<'_>) -> &mut T {
        match part {
            EntityPart::Absent => self.absent.get_or_insert_default(),
            EntityPart::Default => self.default.get_or_insert_default(),
            EntityPart::Name(name) => self.named.entry(name.to_owned()).or_default(),
        }
    }
}

impl Limits {
    /// Sets the quota of the entity with this user and this client id.
    pub fn set(&mut self, user: EntityPart<'_>, client_id: EntityPart<'_>, quota: f64) {
        *self.0.entry(user).entry(client_id) = quota;
    }

    /// Returns true if there is no quota.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn get(&self, user: EntityPart<'_>, client_id: EntityPart<'_>) -> Option<f64> {
        self.0.get(user)?.get(client_id).copied()
    }
}

/// The quotas of one type, and the clients' measured rates.
#[derive(Debug)]
pub struct ClientQuotas {
    limits: Limits,
    window: Window,
    rates: Sensors<Rate>,
}

impl ClientQuotas {
    /// Creates an instance with no quotas set.
    pub fn new(window: Window) -> Self {
        Self { limits: Limits::default(), window, rates: Sensors::default() }
    }

    /// Replaces the quotas and keeps the measured rates.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Records usage, such as bytes produced, in the client's rate. Returns the throttle time in milliseconds: 0 if the
    /// client is within its quota or has no quota.
    pub fn record(&mut self, client: Client<'_>, value: f64, now: Timestamp) -> i64 {
        let window = self.window;
        self.with_rate(client, now, |rate, quota| {
            rate.record(value, window, now);
            rate.throttle_ms(quota, window, now)
        })
    }

    /// Returns the throttle time as [`ClientQuotas::record`] does, without adding a value.
    pub fn throttle_ms(&mut self, client: Client<'_>, now: Timestamp) -> i64 {
        let window = self.window;
        self.with_rate(client, now, |rate, quota| rate.throttle_ms(quota, window, now))
    }

    /// Returns the largest value that an idle client can record at once without being throttled; `None` if the client
    /// has no quota.
    pub fn max_in_window(&self, client: Client<'_>) -> Option<f64> {
        let (_, quota) = find_quota(client, |user, client_id| self.limits.get(user, client_id))?;
        Some(quota * self.window.complete_seconds())
    }

    fn with_rate(&mut self, client: Client<'_>, now: Timestamp, work: impl FnOnce(&mut Rate, f64) -> i64) -> i64 {
        let quota = find_quota(client, |user, client_id| self.limits.get(user, client_id));
        let Some((tags, quota)) = quota else { return 0 };
        let window = self.window;
        let rate = self.rates.get(tags, client.user, now, Rate::default, |rate| rate.is_new(window, now));
        rate.map_or(0, |rate| work(rate, quota))
    }

    #[cfg(test)]
    pub(crate) fn sensors(&self) -> usize {
        self.rates.len()
    }
}
