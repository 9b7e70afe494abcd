//! The optional cap on the partitions of a cluster (`ottla.max.partitions`).

use metadata::Image;
use model::InternalTopic;

use crate::topics::policy;
use crate::{ApiError, Controller};

/// How many partitions one request may still add.
pub(crate) struct PartitionRoom {
    /// `None` if there is no cap.
    cap: Option<usize>,
    taken: usize,
}

impl Controller {
    pub(crate) fn partition_room(&mut self, image: &Image) -> PartitionRoom {
        let cap = usize::try_from(self.effective_config.node_config(image).guards.max_partitions).ok();
        let taken = if cap.is_some() { image.topics().map(|topic| topic.partitions.size()).sum() } else { 0 };
        PartitionRoom { cap, taken }
    }
}

impl PartitionRoom {
    /// Counts new partitions, or refuses them if they would exceed the cap. The brokers' internal topics are never
    /// refused.
    pub(crate) fn take(&mut self, topic: &str, partitions: usize) -> Result<(), ApiError> {
        if let Some(cap) = self.cap
            && self.taken + partitions > cap
            && InternalTopic::named_or_schemas(topic).is_none()
        {
            return Err(policy(&format!(
                "The cluster has {} partitions, and {partitions} more would exceed ottla.max.partitions={cap}.",
                self.taken
            )));
        }
        self.taken += partitions;
        Ok(())
    }
}
