//! The name of a share partition (`SharePartitionKey`).

use std::fmt;
use std::sync::Arc;

use machine::Scope;
use model::{PartitionIndex, TopicId};
use twox_hash::XxHash3_64;

/// A topic partition as one share group consumes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SharePartitionKey {
    /// The group id.
    pub group: Arc<str>,
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
}

/// The key of FindCoordinator, `group:topic id:partition`. Its hash selects the partition of `__share_group_state`.
impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.topic_id, self.partition)
    }
}

impl SharePartitionKey {
    /// Parses the key of FindCoordinator. The group id may contain colons.
    pub fn parse(text: &str) -> Option<Self> {
        let (rest, partition) = text.rsplit_once(':')?;
        let (group, topic_id) = rest.rsplit_once(':').filter(|(group, _)| !group.trim().is_empty())?;
        let partition = PartitionIndex(partition.parse().ok()?);
        Some(Self { group: group.into(), topic_id: topic_id.parse().ok()?, partition })
    }

    pub(crate) fn scope(&self) -> Scope {
        let (high, low) = self.topic_id.0.as_u64_pair();
        let seed = (high ^ low).wrapping_add(self.partition.0 as u64);
        Scope::Part(XxHash3_64::oneshot_with_seed(seed, self.group.as_bytes()))
    }
}
