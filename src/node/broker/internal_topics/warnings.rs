//! Finds internal topics with too few replicas for the cluster.
//!
//! These topics are created once, on first use. If a cluster still has the settings of a single broker, they keep a
//! single replica however much the cluster grows. Without this warning, nobody would notice until that broker fails and
//! its groups stop working.

use std::collections::BTreeMap;

use host::clock::{Instant, monotonic};
use metadata::Image;
use model::InternalTopic;
use tracing::{info, warn};

/// The time after which a warning is repeated.
const REPEAT_MS: u64 = 3_600_000;

/// The replicas of an internal topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replicas {
    pub topic: &'static str,
    /// The lowest number of replicas of any partition, not counting replicas that a reassignment is still adding.
    pub present: usize,
    pub expected: usize,
}

impl Replicas {
    /// Returns the replica counts of each internal topic. A topic that does not exist counts as having enough replicas.
    pub fn of_all(image: &Image) -> impl Iterator<Item = Self> {
        InternalTopic::with_schemas().map(|internal| {
            // Fenced brokers count, so that the failure of a broker does not end the warning.
            let (topic, expected) = (internal.name(), internal.expected_replicas(image.brokers.size()));
            let partitions = image.topic(topic).into_iter().flat_map(|it| it.partitions.values());
            let present = partitions.map(|it| it.replicas.len().saturating_sub(it.adding_replicas.len())).min();
            Self { topic, present: present.unwrap_or(expected), expected }
        })
    }

    pub fn missing(&self) -> usize {
        self.expected.saturating_sub(self.present)
    }
}

/// Logs a lack of replicas when it begins or changes, every hour while it lasts, and when it ends.
#[derive(Debug, Default)]
pub struct Warnings(BTreeMap<&'static str, (Replicas, Instant)>);

impl Warnings {
    pub fn update(&mut self, image: &Image) {
        for now in Replicas::of_all(image) {
            let Replicas { topic, present, expected } = now;
            if now.missing() == 0 {
                if self.0.remove(topic).is_some() {
                    info!("the internal topic {topic} has enough replicas");
                }
            } else if self.0.get(topic).is_none_or(|(warned, time)| *warned != now || time.elapsed_ms() >= REPEAT_MS) {
                warn!(
                    "the internal topic {topic} has {present} of the {expected} replicas that this cluster should keep, \
                     so the failure of a broker can stop consumer groups, transactions or tiers, or lose schemas: run \
                     `ottla partition move --topic {topic} --replication-factor {expected}`"
                );
                self.0.insert(topic, (now, monotonic()));
            }
        }
    }
}
