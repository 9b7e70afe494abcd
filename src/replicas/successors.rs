//! The leaders that have succeeded this broker, as other brokers report them ahead of this one's metadata.
//!
//! They are written into each image before it is applied. So the replicas, the coordinators and every response send
//! clients on, just as if the metadata had arrived.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use metadata::Image;
use model::{LeaderEpoch, NodeId};
use replication::follower::TopicIdPartition;

/// The successors that the metadata may not have overtaken yet.
#[derive(Default)]
pub struct Successors(Mutex<BTreeMap<TopicIdPartition, (NodeId, LeaderEpoch)>>);

impl Successors {
    pub(crate) fn insert(&self, partition: TopicIdPartition, successor: (NodeId, LeaderEpoch)) {
        let mut successors = self.0.lock();
        // A follower that lags may name an earlier one.
        if successors.get(&partition).is_none_or(|(_, known)| *known < successor.1) {
            successors.insert(partition, successor);
        }
    }

    /// Returns `image` with each successor that is newer than its leader.
    pub fn written_into(&self, mut image: Arc<Image>) -> Arc<Image> {
        self.0.lock().retain(|&(topic, index), &mut (leader, epoch)| {
            let registered = image.topic_by_id(topic).and_then(|topic| topic.partitions.get(&index));
            let Some(known) = registered.map(|registered| registered.leader_epoch) else { return false };
            if known < epoch {
                Arc::make_mut(&mut image).anticipate_leader(topic, index, leader, epoch);
            }
            // An equal epoch may be the one that was written here before.
            known <= epoch
        });
        image
    }
}
