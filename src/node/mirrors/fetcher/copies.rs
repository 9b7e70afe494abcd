//! Shows a fetcher's machine the logs and the metadata of its copies.

use std::collections::BTreeMap;
use std::ops::Range;

use mirroring::fetcher::{Copies, DeleteRisk, Key, Prerequisite};
use mirroring::{Backlog, DELETE_RETENTION, Mark, Tag, protecting_rule, skipped_to};
use model::{LeaderEpoch, Offset};
use replicas::Partition;

use super::Route;
use crate::Mirror;

impl Mirror {
    /// Returns true if a copy has diverged from its source. A copy without records never counts as diverged, because it
    /// has nothing to lose, and nothing that a comparison could find equal. Until the mark is stored, the leader's
    /// memory takes its place.
    pub(crate) fn has_diverged(&self, partition: &Partition) -> bool {
        let log = partition.log();
        let has_records = log.start_offset() < log.end_offset();
        let is_noted = self.notes.partitions.lock().get(&partition.key()).is_some_and(|note| note.has_diverged);
        has_records && (is_noted || self.diverged_mark(partition).is_some())
    }

    /// Returns the offset in a copy's mark, which is where the copy ended when it diverged.
    pub(super) fn diverged_mark(&self, partition: &Partition) -> Option<Offset> {
        self.all.metadata.with_image(|image| Mark::Diverged.of(image, &partition.id)).map(Offset)
    }

    pub(super) fn has_stored(&self, partition: &Partition, prerequisite: Prerequisite) -> bool {
        let id = &partition.id;
        self.all.metadata.with_image(|image| match prerequisite {
            Prerequisite::Skip { to, .. } => skipped_to(image, id) >= to,
            Prerequisite::Comparison { below, .. } => Mark::MayLackTombstones.of(image, id) >= Some(below.0),
            Prerequisite::MissedDeletes => Tag::of(image, &id.topic).is_some_and(|tag| tag.may_lack_deletes),
        })
    }
}

pub struct Assigned<'a> {
    pub mirror: &'a Mirror,
    pub routes: &'a BTreeMap<Key, Route>,
}

impl Assigned<'_> {
    fn partition(&self, key: Key) -> &Partition {
        &self.routes[&key].partition
    }
}

impl Copies for Assigned<'_> {
    fn offsets(&self, key: Key) -> Range<Offset> {
        let log = self.partition(key).log();
        log.start_offset()..log.end_offset()
    }

    fn high_watermark(&self, key: Key) -> Offset {
        self.partition(key).log().high_watermark()
    }

    fn epoch_at(&self, key: Key, offset: Offset) -> Option<LeaderEpoch> {
        self.partition(key).log().epoch_at(offset)
    }

    fn end_of_epoch(&self, key: Key, epoch: LeaderEpoch) -> Offset {
        self.partition(key).log().end_offset_for_epoch(epoch).1
    }

    fn is_compacted(&self, key: Key) -> bool {
        self.partition(key).log().config().compact
    }

    fn has_diverged(&self, key: Key) -> bool {
        self.mirror.has_diverged(self.partition(key))
    }

    fn diverged_mark(&self, key: Key) -> Option<Offset> {
        self.mirror.diverged_mark(self.partition(key))
    }

    fn protecting_rule(&self, key: Key) -> Option<String> {
        self.mirror.all.metadata.with_image(|image| protecting_rule(image, &self.partition(key).id.topic))
    }

    fn delete_risk(&self, key: Key) -> DeleteRisk {
        let (topic, log) = (&self.partition(key).id.topic, self.partition(key).log());
        let is_accepted = self.mirror.definition.settings.skips_deleted;
        let published = self.mirror.all.metadata.published();
        let Some(tag) = Tag::of(&published.image, topic) else {
            return DeleteRisk { is_overtaken: true, is_second_hand: true, is_accepted };
        };
        let lag_ms = self.mirror.notes.with(key, |note| note.was_complete.then(|| note.lag_ms()));
        let backlog = Backlog { since: tag.since, horizon: tag.horizon, lag_ms, latest: log.latest_timestamp() };
        // Read `delete.retention.ms` from the same metadata image as the horizon (the time before which tombstones may
        // have expired under an earlier value). The log's own config may already have a higher value, whose horizon is
        // not published yet.
        let own_ms = published.image.topic_config(topic, DELETE_RETENTION).and_then(|ms| ms.parse().ok());
        let retention_ms = own_ms.unwrap_or(log.config().delete_retention_ms);
        let is_overtaken = backlog.is_overtaken(retention_ms, host::clock::now());
        DeleteRisk { is_overtaken, is_second_hand: tag.is_second_hand, is_accepted }
    }

    fn has_stored(&self, key: Key, prerequisite: Prerequisite) -> bool {
        self.mirror.has_stored(self.partition(key), prerequisite)
    }
}
