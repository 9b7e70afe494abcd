//! Starts the tasks of tiered storage, and keeps this broker's view of the remote segments current.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use host::task::{JoinSet, StopSignal, restart_on_panic, sleep};

use super::tier::{Tier, update_highest_offset};
use super::{deleted_topics, leader_task};

/// How often new metadata is read and new leaderships are noticed, unless the task interval is shorter.
const TICK: Duration = Duration::from_secs(1);

/// Runs until `stop`. An upload or deletion that is cut off is recorded as started, so a later leader cleans up.
pub(super) async fn run(tier: Arc<Tier>, stop: StopSignal) {
    tokio::select! {
        biased;
        () = stop.wait() => {}
        () = follow_metadata(&tier) => {}
        () = follow_partitions(&tier) => {}
        () = deleted_topics::run(&tier) => {}
    }
}

/// Polls each leader in a task of its own, so that one that does not answer delays no other.
async fn follow_metadata(tier: &Arc<Tier>) {
    let (mut tasks, mut polled) = (JoinSet::new(), BTreeSet::new());
    loop {
        tier.topic.ensure_exists().await;
        while let Some(ended) = tasks.try_join_next() {
            match ended {
                Ok(leader) => drop(polled.remove(&leader)),
                Err(_) => polled.clear(),
            }
        }
        for (leader, sources) in tier.topic.sources() {
            if polled.insert(leader) {
                let tier = tier.clone();
                tasks.spawn(async move {
                    tier.topic.poll(&sources).await;
                    leader
                });
            }
        }
        sleep(TICK.min(tier.interval())).await;
    }
}

/// Updates each log's highest remote offset (`RLMFollowerTask`), and keeps one task for each led partition.
async fn follow_partitions(tier: &Arc<Tier>) {
    let (mut tasks, mut running) = (JoinSet::new(), BTreeSet::new());
    loop {
        while let Some(Ok(key)) = tasks.try_join_next() {
            running.remove(&key);
        }
        for partition in tier.partitions.all() {
            let (key, log) = ((partition.topic_id, partition.id.partition), partition.log());
            let segments = tier.topic.segments(key.0, key.1).ok();
            if let Some(segments) = segments.as_ref().filter(|_| log.is_tiered()) {
                update_highest_offset(&log, segments);
            }
            let has_tier = log.is_tiered() || segments.is_some_and(|it| !it.is_empty());
            if has_tier && partition.is_leader() && running.insert(key) {
                let tier = tier.clone();
                tasks.spawn(async move {
                    let lead = move || leader_task::run(tier.clone(), partition.clone());
                    restart_on_panic("tiered partition", lead).await;
                    key
                });
            }
            host::task::consume_budget().await;
        }
        tier.statuses.prune(|topic, index| running.contains(&(topic, index)));
        sleep(TICK.min(tier.interval())).await;
    }
}
