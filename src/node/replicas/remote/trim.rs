//! Lets local retention delete the segments that this broker has seen in the cluster's store (`RLMFollowerTask`).
//!
//! It is not enough that the metadata lists a segment as uploaded. Apache Kafka and earlier releases of Ottla do not
//! check which store they upload to, so a misconfigured broker may have put the segment somewhere else.

use std::sync::Arc;
use std::time::Duration;

use host::troubles::{Held, Trouble};
use model::{LeaderEpoch, Offset};
use remote_storage::{ErrorKind, StoreError};
use replication::follower::TopicIdPartition;
use tiering::{Lineage, RemoteSegments, SegmentMetadata, Sighting};
use tracing::warn;

use super::error::TierError;
use super::tier::Tier;
use super::{identity, stored};
use crate::partition::Partition;

/// The number of partitions whose copies are looked for at once.
const AT_ONCE: i32 = 8;
/// Failures to find uploaded segments in the store are logged only after this many in a row. A few are normal: a
/// follower may look for a segment that the leader has just deleted, before it has read of the deletion.
const QUIET_FAILURES: u32 = 4;

/// What prevents local retention from deleting segments that are recorded as copied.
pub(super) enum Obstacle {
    /// This broker has not yet seen these copies in the store.
    Unseen(Vec<Arc<SegmentMetadata>>),
    /// No remote segment contains the first offset, and the remote segments continue at the second.
    Gap(Offset, Offset),
}

/// Tells a log up to which offset local retention may delete. If the metadata lists uploaded segments beyond that
/// offset, returns the reason why local retention may not delete them yet. A gap between remote segments is returned
/// only on a follower.
pub(super) fn advance(partition: &Partition, segments: &RemoteSegments) -> Option<Obstacle> {
    let log = partition.log();
    if !log.is_tiered() {
        return None;
    }
    let epochs = log.leader_epochs();
    let lineage = Lineage::new(&epochs, log.end_offset());
    let end = segments.seen_end(&lineage, log.local_start_offset());
    let highest = end.plus(-1);
    log.set_highest_remote_offset(epochs.epoch_for_offset(highest).unwrap_or(LeaderEpoch::NONE), highest);
    let unseen = Vec::from_iter(segments.unseen(&lineage, end));
    if !unseen.is_empty() {
        return Some(Obstacle::Unseen(unseen));
    }
    // The remote segments may have a gap: no segment has the offset `end`, but later segments exist. A leader fills the
    // gap by uploading those offsets. A follower reports the gap, once it has seen a later segment in the store.
    let next = segments.next_start(&lineage, end).filter(|_| !partition.is_leader())?;
    (segments.seen_end(&lineage, next) > next).then_some(Obstacle::Gap(end, next))
}

/// Asks the store whether it still has the log's record at `offset`. If so, returns the end of the remote segment that
/// has the record. Call this just before a local segment is deleted, because the store may have lost objects since this
/// broker last saw them, for example in a restore from an older backup. `limit` is the time for each read.
pub(super) async fn look_again(
    tier: &Tier,
    partition: &Partition,
    offset: Offset,
    limit: Option<Duration>,
) -> Result<Option<Offset>, TierError> {
    let log = partition.log();
    let lineage = Lineage::new(&log.leader_epochs(), log.end_offset());
    let found = tier.topic.segments(partition.topic_id, partition.id.partition)?.find(&lineage, offset);
    let Some(remote) = found else { return Ok(None) };
    match tier.store.has_within(&stored(&remote.metadata), limit).await {
        Ok(true) => Ok(Some(remote.last_offset.plus(1))),
        Ok(false) | Err(StoreError { kind: ErrorKind::Corrupt, .. }) => {
            warn!(
                partition = %partition.id, first = %remote.metadata.start_offset, last = %remote.metadata.end_offset,
                "the remote store does not have a segment that was uploaded; the local segment stays"
            );
            tier.topic.set_sighting(&remote.metadata.id, Sighting::Absent(host::clock::uptime()));
            // The store may have lost the partition's other segments too.
            tier.topic.forget_found(partition.topic_id, partition.id.partition);
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

/// Keeps trying to remove a replica's obstacle. Ends when there is no obstacle, or the replica is gone.
pub(super) async fn run(tier: Arc<Tier>, (topic, index): TopicIdPartition) {
    let mut failures = Failures::default();
    while let Some(partition) = tier.partitions.get(topic, index) {
        let Err(error) = clear(&tier, &partition).await else { return };
        failures.add(&partition, error);
        drop(partition);
        host::task::sleep(tier.pause(failures.count)).await;
    }
}

/// The lookups for one replica that have failed in a row. Health reports them until this is dropped.
#[derive(Default)]
pub(super) struct Failures {
    pub count: u32,
    trouble: Option<Held>,
}

impl Failures {
    pub fn add(&mut self, partition: &Partition, error: TierError) {
        self.count += 1;
        if self.count >= QUIET_FAILURES && self.count.is_power_of_two() {
            warn!(partition = %partition.id, %error, "tiered segments must stay on the disk");
        }
        match error {
            // These are reported once for the whole broker.
            TierError::OtherStore(_) | TierError::Unadopted { .. } | TierError::Metadata(_) => self.trouble = None,
            error => Trouble::TierTrim.keep(&mut self.trouble, &partition.id, error),
        }
    }
}

async fn clear(tier: &Tier, partition: &Partition) -> Result<(), TierError> {
    let known = || tier.topic.segments(partition.topic_id, partition.id.partition);
    let _slot = tier.lookups.take(|| AT_ONCE).await;
    let obstacle = advance(partition, &*known()?);
    let unseen = match obstacle {
        None => return Ok(()),
        Some(Obstacle::Gap(end, next)) => return Err(TierError::Gap(end, next)),
        Some(Obstacle::Unseen(unseen)) => unseen,
    };
    identity::check(tier).await?;
    let mut first_absent = None;
    for segment in unseen {
        // Once a segment is missing from the store, local retention cannot delete any later one. So save the lookups
        // for later segments that were already missing the last time.
        if first_absent.is_some() && known()?.absent_at(&segment).is_some() {
            continue;
        }
        if tier.store.has(&stored(&segment)).await? {
            tier.topic.set_sighting(&segment.id, Sighting::Present);
        } else {
            tier.topic.set_sighting(&segment.id, Sighting::Absent(host::clock::uptime()));
            first_absent.get_or_insert(segment);
        }
    }
    let (Some(_), Some(absent)) = (advance(partition, &*known()?), first_absent) else { return Ok(()) };
    Err(TierError::Absent(absent.start_offset, absent.broker, tier.store.location().to_owned()))
}
