//! The sensors of all clients with a quota. Their number is bounded.

use std::collections::BTreeMap;

use model::Timestamp;

use crate::MetricTags;

/// The maximum number of sensors per quota type: about 10 MB.
pub const MAX_SENSORS: usize = 20_000;
/// Idle sensors are not evicted until there are this many sensors.
const MIN_SENSORS: usize = 1_000;
/// The minimum interval between sweeps for idle sensors once [`MAX_SENSORS`] is reached.
const SWEEP_MS: i64 = 1_000;

/// Sensors by their tags.
#[derive(Debug)]
pub(crate) struct Sensors<S> {
    sensors: BTreeMap<MetricTags, S>,
    /// The sensor count that triggers the next sweep for idle sensors.
    sweep_at: usize,
    swept: Option<Timestamp>,
}

impl<S> Default for Sensors<S> {
    fn default() -> Self {
        Self { sensors: BTreeMap::new(), sweep_at: MIN_SENSORS, swept: None }
    }
}

impl<S> Sensors<S> {
    /// Returns the sensor with these tags, creating it if needed; `None` if there is no room for it. `is_new` returns
    /// true for idle sensors, which can be evicted without losing state.
    pub(crate) fn get(
        &mut self,
        tags: MetricTags,
        now: Timestamp,
        new: impl FnOnce() -> S,
        is_new: impl Fn(&mut S) -> bool,
    ) -> Option<&mut S> {
        if self.sensors.len() >= self.sweep_at && !self.sensors.contains_key(&tags) {
            if self.sensors.len() >= MAX_SENSORS && self.swept.is_some_and(|swept| now.ms_since(swept) < SWEEP_MS) {
                return None;
            }
            self.sensors.retain(|_, sensor| !is_new(sensor));
            // Sweep again when the count has doubled: amortized O(1) per insertion.
            self.sweep_at = (self.sensors.len() * 2).clamp(MIN_SENSORS, MAX_SENSORS);
            self.swept = Some(now);
            if self.sensors.len() >= MAX_SENSORS {
                return None;
            }
        }
        Some(self.sensors.entry(tags).or_insert_with(new))
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.sensors.len()
    }
}
