//! Gives a broker new metadata while the disk of its metadata log is slow.
//!
//! A voter or an observer publishes a record only after it has stored it. A broker that waited for a slow disk would
//! stay unfenced, but would miss every election of partition leaders. It would not serve the partitions that it has
//! been given, and would still acknowledge records for the partitions that it has lost.
//!
//! So while the disk is slow, this module fetches the committed records a second time, and replays them in memory. A
//! crash loses those records. That does no harm, because a restarted broker catches up with the quorum before it opens
//! its logs.

pub(crate) mod replay;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use host::task::{self, compiled_once};
use host::troubles::Trouble;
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

/// The maximum number of bytes to ask for in one fetch.
const MAX_BYTES: usize = 1024 * 1024;
/// The pause after a fetch that has failed, or that has returned only uncommitted records.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause once fetches have failed for some seconds.
const LONG_PAUSE: Duration = Duration::from_millis(500);

/// What the lookahead's own fetches show about the active controller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    /// The fetches show nothing, or the lookahead is not fetching.
    Unknown,
    Answering(NodeId, LeaderEpoch),
    /// The fetches have failed for some seconds. The broker should stop its heartbeats, so that it gets fenced.
    Lost,
}

/// The newest committed metadata that a node can get, whether it has stored it or not.
pub struct Lookahead {
    publisher: Arc<ImagePublisher>,
    /// The status of the voter or the observer.
    stored: watch::Receiver<Status>,
    contact: watch::Sender<Contact>,
    status: watch::Sender<Status>,
}

impl Lookahead {
    pub(crate) fn new(publisher: Arc<ImagePublisher>, stored: watch::Receiver<Status>) -> Self {
        let status = watch::Sender::new(stored.borrow().clone());
        Self { publisher, stored, contact: watch::Sender::new(Contact::Unknown), status }
    }

    /// Returns two receivers. One watches the newest image. The other watches the status, which names the newest known
    /// leader.
    pub fn watch(&self) -> (watch::Receiver<AppliedImage>, watch::Receiver<Status>) {
        (self.publisher.watch_newest(), self.status.subscribe())
    }

    /// Keeps the newest image and the status up to date. `source` is used only while the disk is slow, and must not be
    /// the source that an observer uses.
    #[compiled_once]
    pub async fn run(&self, source: &dyn MetadataSource, static_voters: usize) -> Infallible {
        tokio::select! {
            biased;
            never = self.pass_on_status() => never,
            never = self.follow(source, static_voters) => never,
        }
    }

    async fn pass_on_status(&self) -> Infallible {
        let (mut stored, mut contact) = (self.stored.clone(), self.contact.subscribe());
        loop {
            let mut status = stored.borrow_and_update().clone();
            match *contact.borrow_and_update() {
                // If this node knows no leader, believe the leader that the fetch responses name, even if this node's
                // own epoch is higher. A higher epoch does not prove that the leader was replaced: this node may have
                // raised it as a candidate, and its slow disk may still be writing its vote.
                Contact::Answering(leader, epoch) if status.leader.is_none() || epoch > status.epoch => {
                    status = Status { leader: Some(leader), epoch, active: false, ..status };
                }
                Contact::Lost if !status.active => status.leader = None,
                Contact::Unknown | Contact::Answering(..) | Contact::Lost => {}
            }
            self.status.send_if_modified(|before| std::mem::replace(before, status.clone()) != status);
            tokio::select! {
                biased;
                Ok(()) = stored.changed() => {}
                _ = contact.changed() => {}
            }
        }
    }

    async fn follow(&self, source: &dyn MetadataSource, static_voters: usize) -> Infallible {
        // Wait until this node has caught up. Before that, its log has not been compared with the leader's log.
        let _ = self.stored.clone().wait_for(|status| status.caught_up).await;
        loop {
            disk::until_slow().await;
            let voters = self.newest().replay.kraft_state.dynamic_voters().map_or(static_voters, <[_]>::len);
            if voters <= 1 && self.stored.borrow().active {
                // This node is the only voter, so no other node has records to fetch.
                task::sleep(LONG_PAUSE).await;
                continue;
            }
            self.follow_while_slow(source).await;
            self.set_contact(Contact::Unknown);
        }
    }

    async fn follow_while_slow(&self, source: &dyn MetadataSource) {
        let (mut is_compared, mut failures, mut wait) = (false, LastingWait::default(), LastingWait::default());
        let mut slow = None;
        while disk::is_slow() || self.publisher.is_ahead() {
            Trouble::Disk.keep(&mut slow, "the metadata log", "its writes are slow");
            if self.publisher.is_ahead() && wait.should_report("") {
                tracing::warn!("the disk of the metadata log is slow; the broker gets new metadata without storing it");
            }
            let fetched = async {
                if !is_compared {
                    self.compare(source).await?;
                }
                self.advance(source).await
            };
            let fetched = fetched.await;
            is_compared = fetched.is_ok();
            let Err(reason) = fetched else {
                failures = LastingWait::default();
                continue;
            };
            if failures.should_report(&reason.to_string()) {
                tracing::warn!(%reason, "the disk of the metadata log is slow, and fetching metadata fails");
                self.set_contact(Contact::Lost);
            }
            let is_lost = *self.contact.borrow() == Contact::Lost;
            task::sleep(if is_lost { LONG_PAUSE } else { PAUSE }).await;
        }
        if wait.end() {
            tracing::info!("the metadata log has caught up");
        }
    }

    fn newest(&self) -> AppliedImage {
        self.publisher.watch_newest().borrow().clone()
    }

    fn set_contact(&self, contact: Contact) {
        self.contact.send_if_modified(|before| std::mem::replace(before, contact) != contact);
    }

    /// Fetches the last batch of the newest image again, to check that the active controller still has that batch.
    /// Controllers that have lost their disks may have a different log by now.
    async fn compare(&self, source: &dyn MetadataSource) -> anyhow::Result<()> {
        let newest = self.newest();
        source.set_voters(newest.replay.kraft_state.dynamic_voters().unwrap_or_default());
        let response = source.fetch(newest.end.plus(-1), newest.epoch, 1).await?;
        match response.fetch.fetched {
            Fetched::Snapshot(_) => Ok(()),
            Fetched::Batches(bytes) if replay::begin_with_last_batch(&bytes, &newest)? => Ok(()),
            Fetched::Batches(_) | Fetched::Diverging { .. } => Err(self.diverged(&newest, response.epoch)),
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
            Fetched::Snapshot(_) | Fetched::Diverging { .. } => return Err(self.diverged(&newest, epoch)),
        };
        next.into_iter().for_each(|next| self.publisher.publish_ahead(next));
        self.set_contact(response.leader.map_or(Contact::Unknown, |leader| Contact::Answering(leader, epoch)));
        Ok(())
    }

    /// Handles the discovery that the active controller lacks records that this broker has already applied. Returns the
    /// error that describes this.
    ///
    /// Stops the node if the quorum has lost those records, and this node has them only in memory. The node's voter or
    /// observer never stored them, so it cannot notice the loss. It would go on to publish an image without the lost
    /// topics, and the broker would delete their logs.
    fn diverged(&self, newest: &AppliedImage, leader_epoch: LeaderEpoch) -> anyhow::Error {
        let error = anyhow::anyhow!(
            "the active controller lacks committed metadata below offset {}, which this broker has applied",
            newest.end
        );
        // Keep running in two cases, because they do not prove that records were lost. First, a responder with a lower
        // epoch than the image's is a deposed leader, which may lack committed records. Second, if this node has the
        // whole image on disk, it may simply be a voter that stored a record before the leader did.
        if leader_epoch >= newest.epoch && self.publisher.is_ahead() {
            self.publisher.fail(&error.to_string());
        }
        error
    }
}

pub(crate) async fn download(source: &dyn MetadataSource, id: SnapshotId) -> anyhow::Result<Vec<u8>> {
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
