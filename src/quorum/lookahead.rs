//! Gives a broker new metadata while the disk of its metadata log is slow.
//!
//! A node publishes a record only after it has stored it. A broker that waited for that would stay unfenced and miss
//! every election: it would not serve the partitions that it is given, and would acknowledge records for those that it
//! has lost. So while the disk is slow, the committed records are fetched a second time, and replayed in memory. A crash
//! does no harm, because a broker catches up with the quorum before it opens its logs.

mod replay;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use host::task;
use model::{LeaderEpoch, NodeId};
use tokio::sync::watch;

use crate::fetch::Fetched;
use crate::files::disk;
use crate::files::snapshot::SnapshotId;
use crate::lasting_wait::LastingWait;
use crate::observer::MetadataSource;
use crate::state::metadata_state_machine::AppliedImage;
use crate::state::publisher::ImagePublisher;
use crate::status::Status;

/// The most bytes of one response.
const MAX_BYTES: usize = 1024 * 1024;
/// The pause after a fetch that has failed, or that has returned only uncommitted records.
const PAUSE: Duration = Duration::from_millis(50);

/// The newest committed metadata that a node can get, whether it has stored it or not.
pub struct Lookahead {
    publisher: Arc<ImagePublisher>,
    /// The status of the voter or the observer.
    stored: watch::Receiver<Status>,
    /// The active controller that has answered, while the disk is slow.
    answering: watch::Sender<Option<(NodeId, LeaderEpoch)>>,
    status: watch::Sender<Status>,
}

impl Lookahead {
    pub(crate) fn new(publisher: Arc<ImagePublisher>, stored: watch::Receiver<Status>) -> Self {
        let status = watch::Sender::new(stored.borrow().clone());
        Self { publisher, stored, answering: watch::Sender::new(None), status }
    }

    /// Returns receivers that watch the newest image, and the status with the newest leader.
    pub fn watch(&self) -> (watch::Receiver<AppliedImage>, watch::Receiver<Status>) {
        (self.publisher.watch_newest(), self.status.subscribe())
    }

    /// Keeps both up to date. `source` is used only while the disk is slow, and must not be an observer's own.
    pub async fn run(&self, source: &dyn MetadataSource, static_voters: usize) -> Infallible {
        tokio::select! {
            biased;
            never = self.pass_on_status() => never,
            never = self.follow(source, static_voters) => never,
        }
    }

    async fn pass_on_status(&self) -> Infallible {
        let (mut stored, mut answering) = (self.stored.clone(), self.answering.subscribe());
        loop {
            let mut status = stored.borrow_and_update().clone();
            if let Some((leader, epoch)) = *answering.borrow_and_update()
                && (epoch > status.epoch || epoch == status.epoch && status.leader.is_none())
            {
                status = Status { leader: Some(leader), epoch, active: false, ..status };
            }
            self.status.send_if_modified(|before| std::mem::replace(before, status.clone()) != status);
            tokio::select! {
                biased;
                Ok(()) = stored.changed() => {}
                _ = answering.changed() => {}
            }
        }
    }

    async fn follow(&self, source: &dyn MetadataSource, static_voters: usize) -> Infallible {
        // Until then, the log has not been compared with the leader's.
        let _ = self.stored.clone().wait_for(|status| status.caught_up).await;
        loop {
            disk::until_slow().await;
            let voters = self.newest().replay.kraft_state.dynamic_voters().map_or(static_voters, <[_]>::len);
            if voters <= 1 && self.stored.borrow().active {
                // Nobody else has any records.
                task::sleep(10 * PAUSE).await;
                continue;
            }
            self.follow_while_slow(source).await;
            self.answering.send_replace(None);
        }
    }

    async fn follow_while_slow(&self, source: &dyn MetadataSource) {
        let (mut is_compared, mut failures, mut wait) = (false, LastingWait::default(), LastingWait::default());
        while disk::is_slow() || self.is_ahead() {
            if self.is_ahead() && wait.should_report("") {
                tracing::warn!("the disk of the metadata log is slow; the broker gets new metadata without storing it");
            }
            let fetched = if is_compared { self.advance(source).await } else { self.compare(source).await };
            is_compared = fetched.is_ok();
            match fetched {
                Ok(()) => failures = LastingWait::default(),
                Err(reason) => {
                    if failures.should_report(&reason.to_string()) {
                        tracing::warn!(%reason, "the disk of the metadata log is slow, and fetching metadata fails");
                    }
                    task::sleep(PAUSE).await;
                }
            }
        }
        if wait.end() {
            tracing::info!("the metadata log has caught up");
        }
    }

    fn newest(&self) -> AppliedImage {
        self.publisher.watch_newest().borrow().clone()
    }

    fn is_ahead(&self) -> bool {
        self.newest().end > self.stored.borrow().end
    }

    /// Fetches the last batch again. Controllers that have lost their disks may have another log by now.
    async fn compare(&self, source: &dyn MetadataSource) -> anyhow::Result<()> {
        let newest = self.newest();
        source.set_voters(newest.replay.kraft_state.dynamic_voters().unwrap_or_default());
        let response = source.fetch(newest.end.plus(-1), newest.epoch, 1).await?;
        match response.fetch.fetched {
            Fetched::Batches(bytes) => replay::compare(&newest, &bytes),
            Fetched::Diverging { .. } | Fetched::Snapshot(_) => Ok(()),
        }
    }

    /// Fetches the next records, and publishes those that are committed.
    async fn advance(&self, source: &dyn MetadataSource) -> anyhow::Result<()> {
        let newest = self.newest();
        let response = source.fetch(newest.end, newest.epoch, MAX_BYTES).await?;
        let (epoch, committed) = (response.epoch, response.fetch.high_watermark);
        let next = match response.fetch.fetched {
            Fetched::Batches(bytes) if bytes.is_empty() => None,
            Fetched::Batches(bytes) => {
                let next = task::blocking(move || replay::batches(&newest, &bytes, epoch, committed)).await??;
                if next.is_none() {
                    task::sleep(PAUSE).await;
                }
                next
            }
            Fetched::Snapshot(id) if id.end > newest.end && id.epoch >= newest.epoch => {
                let bytes = download(source, id).await?;
                Some(task::blocking(move || replay::snapshot(id, &bytes)).await??)
            }
            Fetched::Snapshot(_) | Fetched::Diverging { .. } => anyhow::bail!(replay::DIVERGED),
        };
        next.into_iter().for_each(|next| self.publisher.publish_newest(next));
        let answering = response.leader.map(|leader| (leader, epoch));
        self.answering.send_if_modified(|before| std::mem::replace(before, answering) != answering);
        Ok(())
    }
}

async fn download(source: &dyn MetadataSource, id: SnapshotId) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let chunk = source.snapshot(id, bytes.len() as u64, MAX_BYTES).await?;
        ensure!(!chunk.bytes.is_empty(), "the snapshot {} ends early", id.file_name());
        bytes.extend_from_slice(&chunk.bytes);
        if bytes.len() as u64 >= chunk.size {
            return Ok(bytes);
        }
    }
}
