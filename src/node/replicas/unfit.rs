//! Leaders that cannot do their work with their own copy of the log. `handovers.rs` hands their partitions over.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use metadata::Image;
use model::{LeaderEpoch, NodeId, PartitionIndex, TopicId};

use crate::partition::Partition;

/// The minimum time between two handovers of the leadership by the same replica. If all replicas of a partition are
/// damaged, each new leader hands over too, so without this pause the leadership would move constantly. The
/// pause [ends early](UnfitLeaders::end_needless_pauses) if the leadership comes back for another reason.
const PAUSE_MS: u64 = 30_000;

/// The leaders on this broker that want a successor.
#[derive(Default)]
pub struct UnfitLeaders(Mutex<BTreeMap<(TopicId, PartitionIndex), Unfit>>);

struct Unfit {
    partition: Weak<Partition>,
    epoch: LeaderEpoch,
    not_before: Instant,
}

impl UnfitLeaders {
    /// Asks for this replica's leadership in `epoch` to be handed to another broker, as soon as enough replicas are in
    /// sync. This replica then becomes a follower.
    pub fn ask_for_successor(&self, partition: &Arc<Partition>, epoch: LeaderEpoch) {
        let (mut all, key) = (self.0.lock(), (partition.topic_id, partition.id.partition));
        let not_before = all.get(&key).map_or_else(monotonic, |earlier| earlier.not_before);
        all.insert(key, Unfit { partition: Arc::downgrade(partition), epoch, not_before });
    }

    /// Ends the pause of each replica that has got its leadership back, between the images `before` and `after`, from a
    /// leader that did not hand it over. A preferred election does that, and so does the restart of that leader. The
    /// leadership is not going round in circles then, so the replica on broker `me` may hand over again at once.
    pub(crate) fn end_needless_pauses(&self, me: NodeId, before: &Image, after: &Image) {
        for ((topic, index), unfit) in self.0.lock().iter_mut() {
            let [old, new] = [before, after].map(|image| image.topic_by_id(*topic)?.partitions.get(index));
            let (Some(old), Some(new)) = (old, new) else { continue };
            let has_taken_over = new.leader == me && old.leader != me && old.leader != NodeId::NONE;
            // A leader that hands over leaves the ISR, while its broker keeps running.
            let was_handed_over = !new.isr.contains(&old.leader) && after.is_active(old.leader);
            if has_taken_over && !was_handed_over {
                unfit.not_before = monotonic();
            }
        }
    }

    /// Returns the leaders whose handover is due, and for which `can_begin` returns true. Starts the pause of each.
    pub(crate) fn take_due(&self, can_begin: impl Fn(&Arc<Partition>) -> bool) -> Vec<Arc<Partition>> {
        let (now, mut due) = (monotonic(), Vec::new());
        self.0.lock().retain(|_, unfit| {
            if now < unfit.not_before {
                return true;
            }
            let partition = unfit.partition.upgrade();
            let Some(leader) = partition.filter(|it| it.leader_epoch() == unfit.epoch) else { return false };
            if can_begin(&leader) {
                unfit.not_before = now.plus_ms(PAUSE_MS);
                due.push(leader);
            }
            true
        });
        due
    }
}
