//! Starts the tasks of tiered storage, and keeps this broker's view of the remote segments current.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use host::task::{JoinSet, StopSignal, restart_on_panic, sleep};
use replication::follower::TopicIdPartition;

use super::deleted_topics::Deadlines;
use super::tier::Tier;
use super::{counter, deleted_topics, identity, leader_task, local_retention, mark_renewal, reclaim, trim};

/// How often new metadata is read and new leaderships are noticed, unless the task interval is shorter.
const TICK: Duration = Duration::from_secs(1);

/// Runs the tasks of tiered storage until `stop`. It is safe to interrupt an upload or a deletion, because the metadata
/// already records it as started. A later leader completes the deletion, or removes the unfinished upload when its
/// retention ends.
pub(super) async fn run(tier: Arc<Tier>, stop: StopSignal) {
    let deadlines = Deadlines::default();
    tokio::select! {
        biased;
        () = stop.wait() => {}
        () = follow_metadata(&tier) => {}
        () = follow_partitions(&tier, &deadlines) => {}
        () = deleted_topics::run(&tier, &deadlines) => {}
        () = reclaim::run(&tier) => {}
        () = identity::watch(&tier) => {}
        () = counter::run(&tier) => {}
        () = mark_renewal::run(&tier.store, || tier.topic.claim()) => {}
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

/// Keeps up to three tasks running for each tiered partition. One uploads and expires segments, if this broker leads.
/// One looks in the store for remote segments that this broker has not seen there yet. One applies local retention when
/// that is due.
async fn follow_partitions(tier: &Arc<Tier>, deadlines: &Deadlines) {
    let mut leading = PartitionTasks::new();
    let mut trimming = PartitionTasks::new();
    let mut expiring = PartitionTasks::new();
    loop {
        tier.metadata.with_image(|image| deadlines.note_existing(image.topics().map(|topic| topic.id)));
        leading.forget_ended();
        trimming.forget_ended();
        expiring.forget_ended();
        for partition in tier.partitions.all() {
            let (key, log) = ((partition.topic_id, partition.id.partition), partition.log());
            let segments = tier.topic.segments(key.0, key.1).ok();
            if segments.as_ref().is_some_and(|segments| trim::advance(&partition, segments).is_some()) {
                let tier = tier.clone();
                trimming.ensure(key, move || trim::run(tier.clone(), key));
            }
            if !expiring.running.contains(&key)
                && let Some(expired) = log.take_local_expiry()
            {
                let tier = tier.clone();
                expiring.ensure(key, move || local_retention::run(tier.clone(), key, expired));
            }
            let has_tier = log.is_tiered() || segments.is_some_and(|it| !it.is_empty());
            if has_tier && partition.is_leader() {
                let tier = tier.clone();
                leading.ensure(key, move || leader_task::run(tier.clone(), partition.clone()));
            }
            host::task::consume_budget().await;
        }
        tier.statuses.prune(|topic, index| leading.running.contains(&(topic, index)));
        sleep(TICK.min(tier.interval())).await;
    }
}

/// At most one task for each partition.
struct PartitionTasks {
    tasks: JoinSet<TopicIdPartition>,
    running: BTreeSet<TopicIdPartition>,
}

impl PartitionTasks {
    fn new() -> Self {
        Self { tasks: JoinSet::new(), running: BTreeSet::new() }
    }

    fn forget_ended(&mut self) {
        while let Some(Ok(key)) = self.tasks.try_join_next() {
            self.running.remove(&key);
        }
    }

    fn ensure<F>(&mut self, key: TopicIdPartition, task: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if self.running.insert(key) {
            self.tasks.spawn(async move {
                restart_on_panic("tiered partition", task).await;
                key
            });
        }
    }
}
