//! Remembers that a copy has *diverged*: its source has lost some of its records, or has others at their offsets.
//!
//! Such a copy may hold the only records that are left, and the evidence does not last. Once the source's log start
//! offset has passed the end of the copy, the copy looks as if it had merely fallen behind, and a skip would empty it.
//! So the leader has the controller store a mark, which outlasts restarts and changes of the leader. Until the mark is
//! stored, and if the controller is too old to store it, the leader's memory takes its place.

use mirroring::{Change, Leadership, Mark, Misfit};
use replicas::Partition;

use super::removals::leadership;
use super::{Route, Task};
use crate::Mirror;
use crate::source::Obstacle;

impl Mirror {
    /// Returns true if a copy has diverged from its source. A copy without records never counts as diverged, because it
    /// has nothing to lose, and nothing that a comparison could find equal.
    pub(crate) fn has_diverged(&self, partition: &Partition) -> bool {
        let log = partition.log();
        let has_records = log.start_offset() < log.end_offset();
        let is_noted = self.notes.partitions.lock().get(&partition.key()).is_some_and(|note| note.has_diverged);
        has_records && (is_noted || self.is_marked_as_diverged(partition))
    }

    fn is_marked_as_diverged(&self, partition: &Partition) -> bool {
        self.all.metadata.with_image(|image| Mark::Diverged.of(image, &partition.id)).is_some()
    }
}

impl Task {
    /// Stores the marks of the partitions that have just diverged. If that fails, it is tried again when they have
    /// rested and failed once more.
    pub(super) async fn store_divergences(&mut self) {
        let mirror = &self.job.mirror;
        let mut ends = Vec::new();
        for Route { partition, epoch, .. } in std::mem::take(&mut self.diverged) {
            if mirror.has_diverged(&partition) && !mirror.is_marked_as_diverged(&partition) {
                ends.push((leadership(&partition, epoch), Some(partition.log().end_offset().0)));
            }
        }
        change_marks(mirror, ends).await;
    }

    /// Removes the marks of these partitions, which fit their source. A partition whose mark remains stays failed.
    pub(super) async fn end_divergences(&mut self, mut routes: Vec<Route>) {
        routes.retain(|route| self.job.mirror.is_marked_as_diverged(&route.partition));
        let ends = routes.iter().map(|route| (leadership(&route.partition, route.epoch), None)).collect();
        change_marks(&self.job.mirror, ends).await;
        for Route { partition, .. } in routes {
            if self.job.mirror.is_marked_as_diverged(&partition) {
                self.rest(partition.key(), &Obstacle::Lasting(Misfit::Diverged));
            } else {
                tracing::info!(partition = %partition.id, "the copy fits its source again, and the mirror goes on");
            }
        }
    }
}

async fn change_marks(mirror: &Mirror, ends: Vec<(Leadership, Option<i64>)>) {
    if ends.is_empty() {
        return;
    }
    if let Err(error) = mirror.all.change(Change::Diverged { mirror: mirror.name.clone(), ends }).await {
        tracing::warn!(mirror = mirror.name, %error, "the controller cannot store which copies have diverged");
    }
}
