//! The sensors (rates or token buckets) of all clients with a quota. The number of sensors is bounded.

use std::collections::BTreeMap;

use model::Timestamp;

use crate::MetricTags;
use crate::entity::tag;

/// The soft limit on the number of sensors per quota type. This many sensors take about 10 MB. Beyond the limit, only
/// users with fewer than `RESERVED_PER_USER` sensors get new ones. The hard limit is twice the soft limit.
pub const MAX_SENSORS: usize = 20_000;
/// The number of sensors that a user may have even if others have used up [`MAX_SENSORS`].
const RESERVED_PER_USER: usize = 1_000;
/// Idle sensors are not evicted until there are this many sensors.
const MIN_SENSORS: usize = 1_000;
/// The minimum interval between sweeps for idle sensors once [`MAX_SENSORS`] is reached.
const SWEEP_MS: i64 = 1_000;

/// Sensors by their tags.
#[derive(Debug)]
pub(crate) struct Sensors<S> {
    /// Each sensor, with the user whose request created it.
    sensors: BTreeMap<MetricTags, (S, String)>,
    /// The number of sensors that each user's requests have created.
    by_user: BTreeMap<String, usize>,
    /// The sensor count that triggers the next sweep for idle sensors.
    sweep_at: usize,
    swept: Option<Timestamp>,
    /// The sensor that is shared by all clients of this shard that got none of their own, because the limit was
    /// reached.
    overflow: Option<S>,
    /// The number of instances that share the limits equally.
    shards: usize,
}

impl<S> Default for Sensors<S> {
    fn default() -> Self {
        Self::one_of(1)
    }
}

impl<S> Sensors<S> {
    pub(crate) fn one_of(shards: usize) -> Self {
        let sweep_at = MIN_SENSORS / shards;
        Self { sensors: BTreeMap::new(), by_user: BTreeMap::new(), sweep_at, swept: None, overflow: None, shards }
    }

    /// Returns the sensor with these tags, and creates it if needed. If there is no room for another sensor, returns
    /// this shard's overflow sensor, which all its clients without their own sensor share. `is_idle` returns true for
    /// sensors that can be evicted without losing state.
    pub(crate) fn get(
        &mut self,
        tags: MetricTags,
        user: &str,
        now: Timestamp,
        new: impl FnOnce() -> S,
        is_idle: impl Fn(&mut S) -> bool,
    ) -> &mut S {
        if self.sensors.len() >= self.sweep_at && !self.sensors.contains_key(&tags) {
            let soft_limit = MAX_SENSORS / self.shards;
            if self.sensors.len() < soft_limit || self.swept.is_none_or(|swept| now.ms_since(swept) >= SWEEP_MS) {
                self.sweep(now, is_idle);
            }
            let has_reserve = self.by_user.get(&tag(user)).is_none_or(|count| *count < RESERVED_PER_USER / self.shards);
            let limit = if has_reserve { 2 * soft_limit } else { soft_limit };
            if self.sensors.len() >= limit {
                return self.overflow.get_or_insert_with(new);
            }
        }
        let (sensor, _) = self.sensors.entry(tags).or_insert_with(|| {
            *self.by_user.entry(tag(user)).or_default() += 1;
            (new(), tag(user))
        });
        sensor
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&MetricTags, &mut S)> {
        self.sensors.iter_mut().map(|(tags, (sensor, _))| (tags, sensor))
    }

    /// Evicts the idle sensors.
    fn sweep(&mut self, now: Timestamp, is_idle: impl Fn(&mut S) -> bool) {
        self.sensors.retain(|_, (sensor, _)| !is_idle(sensor));
        self.by_user.clear();
        for (_, user) in self.sensors.values() {
            *self.by_user.entry(user.clone()).or_default() += 1;
        }
        // Sweep again when the count has doubled: amortized O(1) per insertion.
        self.sweep_at = (self.sensors.len() * 2).clamp(MIN_SENSORS / self.shards, MAX_SENSORS / self.shards);
        self.swept = Some(now);
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.sensors.len()
    }
}
