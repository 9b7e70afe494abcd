//! Deletes the remote segments of topics that no longer exist.
//!
//! The metadata says which they are, so nothing is left over if the partition's leader was down at the time. The leader
//! of the metadata partition goes first. It may be an Apache Kafka broker, which does not do this, so the other brokers
//! step in when they see no progress. It does no harm if several delete the same segment.

use std::collections::BTreeMap;

use model::{PartitionIndex, TopicId};
use telemetry::RemoteMetrics;
use tracing::warn;

use super::deletion;
use super::error::TierError;
use super::tier::Tier;

/// The rounds without progress after which any broker deletes.
const PATIENCE: u32 = 3;

pub(super) async fn run(tier: &Tier) {
    // For each partition, the segments that were left in the last round, and for how many rounds that has been so.
    let mut seen: BTreeMap<(TopicId, PartitionIndex), (usize, u32)> = BTreeMap::new();
    loop {
        host::task::sleep(tier.interval()).await;
        let before = std::mem::take(&mut seen);
        for (topic, index, metadata_leader) in tier.topic.all() {
            let Some(segments) = tier.topic.segments(topic, index).ok().filter(|_| is_gone(tier, topic)) else {
                continue;
            };
            let left = segments.all().len();
            let rounds = before.get(&(topic, index)).filter(|it| it.0 == left).map_or(0, |it| it.1.saturating_add(1));
            seen.insert((topic, index), (left, rounds));
            if (metadata_leader == tier.metadata.id() || rounds >= PATIENCE)
                && let Err(error) = delete_all(tier, topic, index).await
                && (rounds == 0 || rounds.is_power_of_two())
            {
                warn!(topic_id = %topic, partition = %index, %error, "a deleted topic still has remote segments");
            }
        }
    }
}

async fn delete_all(tier: &Tier, topic: TopicId, index: PartitionIndex) -> Result<(), TierError> {
    let segments = tier.topic.current_segments(topic, index).await?;
    // The topic existed before its segments did. So if current metadata lacks it, it is deleted, and not just new.
    tier.link.catch_up().await?;
    if is_gone(tier, topic) {
        let all = deletion::due(tier, &segments, segments.all().cloned());
        for batch in all.chunks(deletion::BATCH) {
            deletion::delete(tier, batch, &RemoteMetrics::default()).await?;
        }
    }
    Ok(())
}

fn is_gone(tier: &Tier, topic: TopicId) -> bool {
    tier.metadata.with_image(|image| image.topic_by_id(topic).is_none())
}
