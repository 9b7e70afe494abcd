//! Server-side assignors (KIP-848). An assignor computes a new target assignment from the members' subscriptions and
//! the current target assignment.
//!
//! Apache Kafka iterates over members in the order of a Java hash map. Here the order is that of the member ids, so the
//! result is deterministic.

mod heterogeneous;
mod homogeneous;
mod range;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::TopicId;

use super::partitions::Partitions;

/// A server-side assignor, which members select by name (`group.consumer.assignors`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Spreads partitions evenly over the members, with as few moves as possible (`UniformAssignor`).
    Uniform,
    /// Gives each member one contiguous range of partitions of each topic that it subscribes to (`RangeAssignor`).
    Range,
}

/// The input of an assignor (`GroupSpec`).
#[derive(Clone, Debug)]
pub struct GroupSpec {
    /// The members, by member id.
    pub members: BTreeMap<Arc<str>, Subscriber>,
    /// True if all members subscribe to the same topics.
    pub homogeneous: bool,
    /// The number of partitions of each subscribed topic.
    pub counts: BTreeMap<TopicId, i32>,
}

/// A member in the input of an assignor.
#[derive(Clone, Debug, Default)]
pub struct Subscriber {
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The existing topics that the member subscribes to.
    pub topics: Arc<BTreeSet<TopicId>>,
    /// Its current target assignment.
    pub current: Arc<Partitions>,
}

/// The assigned partitions of each member. Members without partitions may be left out.
pub type GroupAssignment = BTreeMap<Arc<str>, Arc<Partitions>>;

impl Assignor {
    /// Apache Kafka's assignors, in the default order of preference.
    pub const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// The name in configurations and requests.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Returns the assignor with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    /// Returns the assignor that a configuration refers to, by name or by Apache Kafka's class name.
    pub fn configured(name: &str) -> Option<Self> {
        match name.strip_prefix("org.apache.kafka.coordinator.group.assignor.") {
            Some("UniformAssignor") => Some(Self::Uniform),
            Some("RangeAssignor") => Some(Self::Range),
            Some(_) => None,
            None => Self::named(name),
        }
    }

    /// Assigns all partitions of all topics to the members that subscribe to them.
    pub fn assign(self, spec: &GroupSpec) -> GroupAssignment {
        match self {
            Self::Range => range::assign(spec),
            Self::Uniform if spec.homogeneous => homogeneous::assign(spec),
            Self::Uniform => heterogeneous::assign(spec),
        }
    }
}

impl GroupSpec {
    fn count(&self, topic: TopicId) -> i32 {
        self.counts.get(&topic).copied().unwrap_or(0).max(0)
    }
}
