//! Remembers that a copy has *diverged*: its source has lost some of its records, or has others at their offsets.
//!
//! Such a copy may hold the only records that are left, and the evidence does not last. Once the source's log start
//! offset has passed the end of the copy, the copy looks as if it had merely fallen behind, and a skip would empty it.
//! So the leader has the controller store a mark, which outlasts restarts and changes of the leader. Until the mark is
//! stored, and if the controller is too old to store it, the leader's memory takes its place.

use host::clock::monotonic;
use mirroring::{Change, Leadership, Mark, Misfit};
use model::Offset;
use replicas::Partition;

use super::removals::leadership;
use super::{Key, Route, Task};
use crate::source::Obstacle;
use crate::{Mirror, Result};

/// How long a broker of the source may lead in an outdated epoch before we assume that the source was restored to an
/// older state. The broker may instead be cut off from its cluster. But by default its controller then fences it after
/// nine seconds, and from then on we can detect that it is cut off.
const MAX_OUTDATED_MS: u64 = 10_000;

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
        self.diverged_end(partition).is_some()
    }

    /// Returns the offset in a copy's mark, which is where the copy ended when it diverged.
    pub(super) fn diverged_end(&self, partition: &Partition) -> Option<Offset> {
        self.all.metadata.with_image(|image| Mark::Diverged.of(image, &partition.id)).map(Offset)
    }
}

impl Task {
    /// Handles partitions that the source's broker leads in an older epoch than the copy has, without showing the
    /// copy's last records. Either that broker was deposed and does not know it, or the source was restored to that
    /// epoch. The partitions fail only if this lasts, and nothing in all that time suggests that the broker is cut off
    /// from its cluster.
    pub(super) async fn judge_outdated_leader(&mut self, keys: Vec<Key>) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        // Read the clock before checking whether the source's broker is cut off from its cluster. That check can be
        // slow, and the network may recover meanwhile.
        let seen_at = monotonic();
        let verdict = self.explain_shorter_log().await?;
        if matches!(verdict, Obstacle::Passing(_)) {
            self.outdated_since.clear();
            return Ok(());
        }
        for key in keys {
            let since = *self.outdated_since.entry(key).or_insert_with(monotonic);
            if seen_at >= since.plus_ms(MAX_OUTDATED_MS) {
                self.rest(key, &verdict);
            }
        }
        Ok(())
    }

    /// Has the controller record which partitions have just diverged from the source. If that fails, it is tried again
    /// when a later fetch finds the divergence once more.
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
