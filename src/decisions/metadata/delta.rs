//! Changes between two metadata images (`MetadataDelta`).

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, PartitionIndex, TopicId};

use crate::{ConfigResource, Image};

/// Lists which parts of the metadata differ between two images. It holds no values: look them up in the images.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delta {
    /// True if the level of a feature changed.
    pub features: bool,
    /// Brokers that were registered, changed or unregistered.
    pub brokers: BTreeSet<NodeId>,
    /// Controllers that were registered, changed or removed.
    pub controllers: BTreeSet<NodeId>,
    /// Created, changed and deleted topics, with their changed partitions. For a created or deleted topic, all
    /// partitions are listed.
    pub topics: BTreeMap<TopicId, BTreeSet<PartitionIndex>>,
    /// Resources whose configuration changed.
    pub configs: BTreeSet<ConfigResource>,
    /// True if a client quota changed.
    pub client_quotas: bool,
    /// True if a block of producer ids was allocated.
    pub producer_ids: bool,
    /// True if an ACL changed.
    pub acls: bool,
    /// True if a SCRAM credential or delegation token changed.
    pub credentials: bool,
}

impl Delta {
    /// Returns true if nothing changed.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Compares two images. If `new` was made from `old` by replaying records, the cost is proportional to what those
    /// records changed, not to the size of the images.
    pub fn between(old: &Image, new: &Image) -> Self {
        let mut topics = BTreeMap::new();
        for id in new.topics_changed_since(old) {
            let partitions_in = |image: &Image| image.topic_by_id(id).map(|topic| topic.partitions.clone());
            let before = partitions_in(old).unwrap_or_default();
            let after = partitions_in(new).unwrap_or_default();
            topics.insert(id, after.changed_since(&before));
        }
        Self {
            features: old.features != new.features,
            brokers: new.brokers.changed_since(&old.brokers),
            controllers: new.controllers.changed_since(&old.controllers),
            topics,
            configs: new.configs.changed_since(&old.configs),
            client_quotas: old.client_quotas != new.client_quotas,
            producer_ids: old.next_producer_id != new.next_producer_id,
            acls: old.acls != new.acls,
            credentials: old.scram != new.scram || old.delegation_tokens != new.delegation_tokens,
        }
    }
}
