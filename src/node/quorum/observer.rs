//! Keeps a copy of the metadata log on a node that is not a controller. The node fetches the log from the active
//! controller with Kafka's protocol, and stores it in the same files as a Kafka broker does (`KafkaRaftClient` as an
//! observer, KIP-595, KIP-630).

pub(crate) mod committed;
mod error;
mod fetcher;
mod open;
mod replica;

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use host::sync::Mutex;
use host::task::{self, compiled_once};
use metadata::Image;
use model::{LeaderEpoch, NodeId, Offset};
use storage::dirs::DirLock;
use tokio::sync::{oneshot, watch};

use crate::error::StartError;
use crate::fetch::{MetadataFetch, SnapshotChunk};
use crate::files::control::Voter;
use crate::files::snapshot::SnapshotId;
use crate::lookahead::Lookahead;
use crate::settings::MetadataLogConfig;
use crate::state::change_history::ChangeHistory;
use crate::state::metadata_state_machine::AppliedImage;
use crate::state::publisher::{ImagePublisher, OnApplied};
use crate::status::Status;
use crate::voter::describe::Description;

use error::ObserverFailure;
use fetcher::Fetcher;
use replica::LogReplica;

/// The future that a [`MetadataSource`] method returns.
pub type SourceFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Fetches metadata from the active controller.
///
/// Every call must eventually complete, with a response or an error. An observer sends one request at a time; dropping
/// the future cancels the request.
pub trait MetadataSource: Send + Sync + 'static {
    /// Fetches batches starting at offset `from`, waiting a while if there are none yet. `last_epoch` is the epoch of
    /// the observer's last record, 0 if it has none.
    ///
    /// The response is limited to about `max_bytes`. The first batch is always complete, even if it is larger, but the
    /// limit may cut off a later batch. The response may include uncommitted batches above the high watermark.
    fn fetch(&self, from: Offset, last_epoch: LeaderEpoch, max_bytes: usize)
    -> SourceFuture<'_, MetadataFetchResponse>;

    /// Fetches up to `max_bytes` of a snapshot, starting at byte `position`.
    fn snapshot(&self, id: SnapshotId, position: u64, max_bytes: usize) -> SourceFuture<'_, SnapshotChunk>;

    /// Passes the voters of the latest VotersRecord to the source. The source needs them, because all of the configured
    /// controllers may have been replaced.
    fn set_voters(&self, _voters: &[Voter]) {}

    /// Asks the other known controllers whether the controller that responded last is their leader. Returns false if
    /// none of them confirms that, or if one names a different leader. The responder may then belong to a second
    /// cluster with the same id. Returns true if no other controller is known.
    fn confirm_leader(&self) -> SourceFuture<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    /// Asks the controller that responded last for the state of the voters.
    fn describe(&self) -> SourceFuture<'_, Description> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    /// Forgets the controller that responded last, and its epoch.
    fn seek_other_leader(&self) {}
}

/// The response to a metadata fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataFetchResponse {
    /// The active controller that responded.
    pub leader: Option<NodeId>,
    /// Its leader epoch.
    pub epoch: LeaderEpoch,
    /// The fetched data. The high watermark is -1 while the leader does not know it.
    pub fetch: MetadataFetch,
}

/// Configuration of an [`Observer`].
#[derive(Clone, Debug)]
pub struct ObserverConfig {
    /// `node.id`.
    pub node_id: NodeId,
    /// `metadata.log.dir`, or else the first of `log.dirs`. It must be formatted.
    pub dir: PathBuf,
    /// The nodes of `controller.quorum.voters`, for the `quorum-state` file; empty if voters are dynamic.
    pub static_voters: Vec<NodeId>,
    /// Configuration of the metadata log.
    pub log: MetadataLogConfig,
    /// Maximum bytes per fetch (`controller.quorum.fetch.max.bytes`, 8 MiB).
    pub fetch_max_bytes: usize,
    /// Maximum bytes per snapshot fetch (`controller.quorum.fetch.snapshot.max.bytes`, 8 MiB).
    pub snapshot_max_bytes: usize,
}

/// A node's copy of the cluster's metadata.
///
/// [`Observer::start`] loads the copy and starts to fetch. [`Observer::watch`] provides the latest image, and
/// [`Observer::watch_status`] provides the leader and the epoch. [`Observer::shutdown`] stops the observer gracefully;
/// dropping the handle also stops it, but does not wait.
pub struct Observer {
    status: watch::Receiver<Status>,
    publisher: Arc<ImagePublisher>,
    history: ChangeHistory,
    stop: Mutex<Option<oneshot::Sender<()>>>,
    task: Mutex<Option<task::JoinHandle<()>>>,
}

impl Observer {
    /// Loads the copy from a formatted directory, and starts to fetch.
    ///
    /// Returns the image of the latest local snapshot. Log records after the snapshot are applied once a fetch returns
    /// a high watermark above them. Pass the directory's lock as `lock` if you already hold it; otherwise this function
    /// acquires it. `on_applied` is called with each new image, in order; it must not block. It is not called with the
    /// image that this function returns.
    pub async fn start(
        config: ObserverConfig,
        lock: Option<DirLock>,
        source: Arc<dyn MetadataSource>,
        on_applied: impl FnMut(&AppliedImage) + Send + 'static,
    ) -> Result<(Self, Arc<Image>), StartError> {
        Self::start_boxed(config, lock, source, Box::new(on_applied)).await
    }

    #[compiled_once]
    async fn start_boxed(
        config: ObserverConfig,
        lock: Option<DirLock>,
        source: Arc<dyn MetadataSource>,
        on_applied: OnApplied,
    ) -> Result<(Self, Arc<Image>), StartError> {
        let opened = task::blocking(move || {
            let lock = match lock {
                Some(lock) => lock,
                None => DirLock::acquire(&config.dir)?,
            };
            let advise = |error: StartError| error.with_advice(&config.dir);
            let opened = open::open(&config, host::clock::now()).map_err(advise)?;
            let committed = committed::read(opened.0.dir()).map_err(|error| advise(error.into()))?;
            Ok::<_, StartError>((config, lock, opened, committed))
        });
        let (config, lock, (state_machine, state), committed) = opened.await.map_err(io::Error::other)??;
        let applied = state_machine.applied();
        let last_epoch = state.as_ref().map_or(LeaderEpoch(0), |state| state.epoch).max(state_machine.log_end().epoch);
        let initial = Status {
            leader: None,
            epoch: last_epoch,
            end: applied.end,
            active: false,
            majority: true,
            caught_up: false,
            failure: None,
        };
        let (status, status_receiver) = watch::channel(initial);
        let status = Arc::new(status);
        let publisher = Arc::new(ImagePublisher::new(applied, status.clone()));
        let history = state_machine.history();
        let state_machine = Arc::new(Mutex::new(state_machine));
        let image = publisher.subscribe(&state_machine, on_applied).image;
        let replica =
            LogReplica::new(state_machine, publisher.clone(), (state, committed), config.static_voters.clone());
        let (stop, stopped) = oneshot::channel();
        let mut fetcher = Fetcher::new(&config, source, Arc::new(replica), status.clone());
        let task = task::spawn(async move {
            let ended = task::catch_future_panic(fetcher.run(stopped)).await;
            if let Err(failure) = ended.unwrap_or_else(|panic| Err(ObserverFailure::Panic(panic))) {
                let reason = failure.to_string();
                tracing::error!(reason, "the observer failed; the metadata is no longer updated");
                status.send_modify(|status| status.failure = Some(reason.into()));
            }
            drop((fetcher, lock));
        });
        let (stop, task) = (Mutex::new(Some(stop)), Mutex::new(Some(task)));
        Ok((Self { status: status_receiver, publisher, history, stop, task }, image))
    }

    /// Returns a receiver that watches the latest image. A slow watcher may miss intermediate images.
    pub fn watch(&self) -> watch::Receiver<AppliedImage> {
        self.publisher.watch()
    }

    /// Returns the metadata for this node's broker.
    pub fn lookahead(&self) -> Lookahead {
        Lookahead::new(self.publisher.clone(), self.status.clone())
    }

    /// Returns the recent changes to partition leaders, ISRs and brokers.
    pub fn history(&self) -> ChangeHistory {
        self.history.clone()
    }

    /// Returns the leader named in the latest fetch response, and the end offset of the applied records.
    /// [`Status::active`] is always false. The leader is `None` before the first response, and after fetches have
    /// failed for a while.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Returns a receiver that watches the status.
    pub fn watch_status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }

    /// Waits until the observer has failed, and returns the reason. Never returns after a clean shutdown.
    pub async fn failed(&self) -> Arc<str> {
        Status::failure_in(self.status.clone()).await
    }

    /// Stops fetching, closes the log, and unlocks the directory.
    #[compiled_once]
    pub async fn shutdown(&self) {
        if let Some(stop) = self.stop.lock().take() {
            let _ = stop.send(());
        }
        let task = self.task.lock().take();
        if let Some(task) = task
            && let Err(error) = task.await
        {
            tracing::error!(%error, "the copy of the metadata log was not closed cleanly");
        }
    }
}
