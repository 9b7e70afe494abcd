//! Deletes the remote segments of topics that no longer exist.
//!
//! `__remote_log_metadata` lists those segments, so none is left behind even if the partition's leader was down when
//! the topic was deleted. The job falls to the leader of the metadata partition that lists them. That leader may be an
//! Apache Kafka broker, which does not do this job, so the other brokers step in when they see no progress. It does no
//! harm if several brokers delete the same segment.
//!
//! A topic may also be missing because the cluster's metadata was restored from an older backup. So a broker that has
//! never seen the topic logs a warning, and waits for a day before it deletes the segments.

use std::collections::BTreeMap;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use host::troubles::Trouble;
use model::{PartitionIndex, TopicId};
use telemetry::RemoteMetrics;
use tracing::warn;

use super::error::TierError;
use super::tier::Tier;
use super::{counter, deletion};

/// The rounds without progress after which any broker deletes.
const PATIENCE: u32 = 3;
/// For how long a broker keeps the segments of a topic that it has never known.
const UNKNOWN_KEPT: Duration = Duration::from_secs(24 * 3_600);

/// For each topic, the time from which its segments may be deleted if the topic is gone.
#[derive(Default)]
pub(super) struct Deadlines(Mutex<BTreeMap<TopicId, Instant>>);

impl Deadlines {
    /// Records that these topics exist now. If one of them disappears, its segments may be deleted at once.
    pub fn note_existing(&self, topics: impl Iterator<Item = TopicId>) {
        let now = monotonic();
        self.0.lock().extend(topics.map(|topic| (topic, now)));
    }

    fn has_passed(&self, topic: TopicId, name: &str) -> bool {
        let unknown = || {
            warn!(topic = name, topic_id = %topic, "the store has segments of an unknown topic; deleting them in a day");
            monotonic().plus(UNKNOWN_KEPT)
        };
        *self.0.lock().entry(topic).or_insert_with(unknown) <= monotonic()
    }

    fn forget_old(&self) {
        self.0.lock().retain(|_, deadline| monotonic() < deadline.plus(UNKNOWN_KEPT));
    }
}

pub(super) async fn run(tier: &Tier, deadlines: &Deadlines) {
    // Tracks whether the deletion makes progress. For each partition of a deleted topic, it holds how many remote
    // segments were left in the last round, and for how many rounds that number has not changed.
    let mut seen: BTreeMap<(TopicId, PartitionIndex), (usize, u32)> = BTreeMap::new();
    loop {
        host::task::sleep(tier.interval()).await;
        deadlines.forget_old();
        forget_emptied(tier).await;
        let before = std::mem::take(&mut seen);
        if counter::forbids_deletion(tier) {
            continue;
        }
        for (topic, index, metadata_leader) in tier.topic.all() {
            let Some(segments) = tier.topic.segments(topic, index).ok().filter(|_| is_gone(tier, topic)) else {
                continue;
            };
            let Some(first) = segments.all().next() else { continue };
            if !deadlines.has_passed(topic, first.id.partition.topic.as_str()) {
                continue;
            }
            let left = segments.all().len();
            let rounds = before.get(&(topic, index)).filter(|it| it.0 == left).map_or(0, |it| it.1.saturating_add(1));
            seen.insert((topic, index), (left, rounds));
            if (metadata_leader == tier.metadata.id() || rounds >= PATIENCE)
                && let Err(error) = delete_all(tier, topic, index).await
            {
                Trouble::Cleanup.recurs(
                    format_args!("the remote segments of {}", first.id.partition),
                    &error,
                    tier.interval(),
                );
                if rounds == 0 || rounds.is_power_of_two() {
                    warn!(topic_id = %topic, partition = %index, %error, "a deleted topic still has remote segments");
                }
            }
        }
    }
}

/// Frees the memory of the deleted topics' partitions whose remote segments are all gone.
async fn forget_emptied(tier: &Tier) {
    let mut deleted = tier.topic.emptied_topics();
    deleted.retain(|topic| is_gone(tier, *topic));
    // A topic may only seem deleted because this broker is behind the cluster's metadata, so catch up and look again.
    // If catching up fails, the next round tries again.
    if deleted.is_empty() || tier.link.catch_up().await.is_err() {
        return;
    }
    deleted.retain(|topic| is_gone(tier, *topic));
    tier.topic.forget_emptied(&deleted);
}

async fn delete_all(tier: &Tier, topic: TopicId, index: PartitionIndex) -> Result<(), TierError> {
    let segments = tier.topic.current_segments(topic, index).await?;
    // Catch up with the cluster's metadata, in case the topic is just too new for this broker to know. The topic was
    // created before the segments that we have just read, so if it is still missing afterwards, it has been deleted.
    tier.link.catch_up().await?;
    if is_gone(tier, topic) {
        let all = deletion::due(tier, &segments, segments.all().cloned());
        for batch in all.chunks(deletion::BATCH) {
            let _slot = deletion::slot(tier).await;
            deletion::delete(tier, batch, &RemoteMetrics::default()).await?;
        }
    }
    Ok(())
}

fn is_gone(tier: &Tier, topic: TopicId) -> bool {
    tier.metadata.with_image(|image| image.topic_by_id(topic).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_segments_of_a_topic_that_was_never_known_stay_for_a_day() {
        let (deadlines, topics) = (Deadlines::default(), [1, 2].map(|byte| TopicId::from_bytes([byte; 16])));
        deadlines.note_existing(topics.into_iter().take(1));
        assert_eq!(topics.map(|topic| deadlines.has_passed(topic, "t")), [true, false]);
        host::task::sleep(UNKNOWN_KEPT).await;
        deadlines.forget_old();
        assert!(deadlines.has_passed(topics[1], "t"));
    }
}
