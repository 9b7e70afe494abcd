//! Starts a follower's log over when the records that it needs next are only in remote storage (`TierStateMachine`).
//! This module calls that a *restart* of the follower.
//!
//! Each restart is a task with its own connection to the leader, so that a slow store delays no other partition.
//! Meanwhile the follower backs off, as after any error. Each further OFFSET_MOVED_TO_TIERED_STORAGE starts a new
//! attempt, unless one is still running.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::task::JoinSet;
use host::troubles::Trouble;
use model::{LeaderEpoch, Offset};
use replication::follower::TopicIdPartition;
use storage::log::Beginning;
use tokio::sync::Semaphore;

use super::fetcher_task::{connect, leader_offset};
use super::{LeaderFetcher, LocalReplicas};
use crate::partition::Partition;
use crate::read::remote::{LeaderTiers, RemoteReadError};
use crate::special_timestamps::{EARLIEST, EARLIEST_LOCAL, LATEST_TIERED};

/// The number of restarts of one fetcher that run at once.
const AT_ONCE: usize = 8;
/// The pause after a failed restart.
const BACKOFF: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
enum RestartError {
    #[error("the topic is not tiered on this broker: see remote.log.storage.system.enable")]
    NotTiered,
    #[error("the leader does not know its remote segments yet")]
    LeaderNotReady,
    #[error(transparent)]
    Leader(#[from] std::io::Error),
    #[error(transparent)]
    Remote(#[from] RemoteReadError),
}

/// The restarts of one fetcher. They end when it is dropped.
pub struct Restarts {
    tasks: JoinSet<()>,
    /// Tracks the partitions whose log a task is starting over from remote storage. Each such task holds a clone of the
    /// `Arc` in this map, so a reference count above 1 means that the task is still running.
    running: BTreeMap<TopicIdPartition, Arc<()>>,
    permits: Arc<Semaphore>,
}

impl Restarts {
    pub fn new() -> Self {
        Self { tasks: JoinSet::new(), running: BTreeMap::new(), permits: Arc::new(Semaphore::new(AT_ONCE)) }
    }

    /// Begins to restart a partition, unless that is under way.
    pub fn begin(
        &mut self,
        local: &Arc<LocalReplicas>,
        leader: &Arc<LeaderFetcher>,
        key: TopicIdPartition,
        epoch: LeaderEpoch,
    ) {
        if self.tasks.try_join_next().is_some() {
            while self.tasks.try_join_next().is_some() {}
            self.running.retain(|_, token| Arc::strong_count(token) > 1);
        }
        let Some(partition) = local.partitions.get(key.0, key.1) else { return };
        let token = self.running.entry(key).or_default();
        if Arc::strong_count(token) > 1 {
            return;
        }
        let (token, permits, local, leader) = (token.clone(), self.permits.clone(), local.clone(), leader.clone());
        self.tasks.spawn(async move {
            let (_token, permit) = (token, permits.acquire().await);
            let state = leader.download_state(&local, &partition, epoch).await;
            drop(permit);
            match state {
                Ok(None) => {}
                Ok(Some(state)) => {
                    let _turn = partition.log().disk().writes.take().await;
                    leader.restart(&local, &partition, epoch, state);
                }
                Err(error) => {
                    tracing::warn!(
                        partition = %partition.id, leader = %leader.node, %error,
                        "this replica needs records that are in remote storage, and cannot start from there; retrying"
                    );
                    Trouble::Follower.recurs(&partition.id, &error, BACKOFF);
                    host::task::sleep(BACKOFF).await;
                }
            }
        });
    }
}

impl LeaderFetcher {
    /// Downloads the state with which the follower's log starts over. Returns `None` if the next fetch can succeed
    /// without remote storage.
    async fn download_state(
        &self,
        local: &LocalReplicas,
        partition: &Partition,
        epoch: LeaderEpoch,
    ) -> Result<Option<Beginning>, RestartError> {
        if !partition.log().is_tiered() {
            return Err(RestartError::NotTiered);
        }
        let connection = &mut connect(local, self).await?;
        let (_, start) = leader_offset(local, connection, partition, epoch, EARLIEST).await?;
        let (_, local_start) = leader_offset(local, connection, partition, epoch, EARLIEST_LOCAL).await?;
        if local_start <= start.max(partition.log().end_offset()) {
            return Ok(None);
        }
        let last_tiered = leader_offset(local, connection, partition, epoch, LATEST_TIERED).await?;
        if last_tiered.1 < Offset(0) {
            return Err(RestartError::LeaderNotReady);
        }
        let from_last_tiered =
            local.metadata.config().remote.follower_fetch_last_tiered_offset && partition.log().size() == 0;
        let leader = LeaderTiers { start, local_start, last_tiered };
        Ok(Some(local.remote_reads.aux_state(partition, leader, from_last_tiered).await?))
    }

    fn restart(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch, state: Beginning) {
        let key = (partition.topic_id, partition.id.partition);
        let _fetching = partition.fetching.lock();
        let end = state.base();
        let last_epoch = state.last_epoch();
        let is_fetched = self.fetcher.lock().follower(key).is_some_and(|follower| follower.leader_epoch() == epoch);
        if !is_fetched || partition.log().end_offset() >= end {
            return;
        }
        if let Err(error) = partition.reset(epoch, state, host::clock::now()) {
            return self.failed(local, partition, epoch, &error);
        }
        let start = partition.log().start_offset();
        tracing::info!(partition = %partition.id, leader = %self.node, %start, local_start = %end, "log restarted from remote storage");
        self.update(partition, epoch, |follower| follower.truncated(end, last_epoch));
        self.changed.notify_one();
    }
}
