//! The fetch loop of an observer: fetches batches or snapshot chunks, applies them, and backs off after failures.

use std::io;
use std::sync::Arc;

use host::clock::{self, Instant};
use host::troubles::Trouble;
use host::{random, task};
use model::Offset;
use tokio::sync::{oneshot, watch};

use super::error::{ApplyError, BadResponse, ObserverFailure};
use super::replica::{BatchIdentity, LogReplica};
use super::{MetadataFetchResponse, MetadataSource, ObserverConfig};
use crate::fetch::{Fetched, SnapshotChunk};
use crate::files::control::Voter;
use crate::files::disk;
use crate::files::position::OffsetAndEpoch;
use crate::files::snapshot::SnapshotId;
use crate::lasting_wait::LastingWait;
use crate::state::cleaner::{self, HOUSEKEEPING_MS};
use crate::state::snapshot_download::SnapshotDownload;
use crate::status::Status;

/// Backoff after failures: initial and maximum.
const BACKOFF_MS: (u64, u64) = (50, 1_000);

/// The state of the fetch loop.
pub(super) struct Fetcher {
    source: Arc<dyn MetadataSource>,
    replica: Arc<LogReplica>,
    status: Arc<watch::Sender<Status>>,
    fetch_max_bytes: usize,
    snapshot_max_bytes: usize,
    /// The snapshot that is being fetched. An interrupted download resumes where it stopped.
    incoming: Option<Incoming>,
    /// The latest backoff in milliseconds; `None` while fetches succeed.
    failing: Option<u64>,
    /// The backoff before the next request, in milliseconds. Set only if the previous request failed.
    wait: Option<u64>,
    failures: LastingWait,
    /// The last batch of the local log, if it must be fetched again and compared with the controller's version. It is
    /// set at startup and after a lost connection, because the controllers may have a different log by then.
    unconfirmed: Option<BatchIdentity>,
    next_housekeeping: Instant,
}

struct Incoming {
    id: SnapshotId,
    download: SnapshotDownload,
    /// The snapshot's size in bytes, once known.
    size: Option<u64>,
    /// True if the next request should fetch a chunk of the snapshot. It is reset after a failure, so that a regular
    /// fetch first checks whether the snapshot is still needed.
    wanted: bool,
}

/// The next request.
#[derive(Clone, Copy)]
enum Request {
    Fetch(OffsetAndEpoch),
    FetchSnapshot(SnapshotId, u64),
}

enum Response {
    Fetch(MetadataFetchResponse, OffsetAndEpoch),
    FetchSnapshot(SnapshotChunk),
}

impl Fetcher {
    pub(super) fn new(
        config: &ObserverConfig,
        source: Arc<dyn MetadataSource>,
        replica: Arc<LogReplica>,
        status: Arc<watch::Sender<Status>>,
    ) -> Self {
        Self {
            source,
            replica,
            status,
            fetch_max_bytes: config.fetch_max_bytes.max(1),
            snapshot_max_bytes: config.snapshot_max_bytes.max(1),
            incoming: None,
            failing: None,
            wait: None,
            failures: LastingWait::default(),
            unconfirmed: None,
            next_housekeeping: clock::monotonic().plus_ms(HOUSEKEEPING_MS),
        }
    }

    /// Runs until it is stopped. An error is fatal: the observer cannot continue.
    pub(super) async fn run(&mut self, mut stopped: oneshot::Receiver<()>) -> Result<(), ObserverFailure> {
        self.suspect_last_batch().await;
        let replica = self.replica.clone();
        let logged_voters = disk::blocking(move || replica.unapplied_voters()).await?;
        loop {
            self.pass_on_voters(logged_voters.as_ref());
            let source = self.source.clone();
            let mut request = std::pin::pin!(send(&*source, self.next(), self.wait.take(), self.limits()));
            // Check for the stop signal only while waiting for a response, so that it never interrupts a write to disk.
            let response = loop {
                tokio::select! {
                    biased;
                    _ = &mut stopped => return self.finish().await,
                    response = &mut request => break response,
                    () = task::sleep_until(self.next_housekeeping) => self.housekeeping().await?,
                }
            };
            let applied = match response {
                Ok(Response::Fetch(response, requested)) => match self.unconfirmed.take() {
                    Some(own) => self.replica.compare(own, &response),
                    None => self.on_fetch_response(response, requested).await,
                },
                Ok(Response::FetchSnapshot(chunk)) => self.on_snapshot_chunk(chunk).await,
                Err(error) => {
                    self.suspect_last_batch().await;
                    Err(BadResponse::Io(error).into())
                }
            };
            match self.unless_stray(applied).await {
                Ok(()) if self.incoming.is_none() => self.recovered(),
                // Do not reset the backoff until the snapshot download is complete.
                Ok(()) => {}
                Err(ApplyError::BadResponse(reason)) => self.back_off(&reason.to_string()),
                Err(ApplyError::Fatal(reason)) => {
                    // If recording the committed offset fails too, ignore that failure: `reason` is more informative.
                    let replica = self.replica.clone();
                    let _ = disk::blocking(move || replica.record_committed()).await;
                    return Err(reason);
                }
            }
            if cleaner::take_snapshot(self.replica.state_machine(), clock::monotonic()).await?
                || clock::monotonic() >= self.next_housekeeping
            {
                self.housekeeping().await?;
            }
        }
    }

    /// Tells the source who the latest voters are. `logged` is the last VotersRecord that the log had when the node
    /// started. That record is used even before it is applied. The observer cannot apply it until it has found the
    /// leader, and the older voters in the snapshot may all have been replaced.
    fn pass_on_voters(&self, logged: Option<&(Offset, Vec<Voter>)>) {
        let state_machine = self.replica.state_machine().lock();
        match logged {
            Some((offset, voters)) if *offset >= state_machine.mark().position.end => self.source.set_voters(voters),
            _ => self.source.set_voters(state_machine.dynamic_voters()),
        }
    }

    /// Switches to other controllers if the response may have come from a *stray*: a controller of a second cluster
    /// with the same id. A stray must not be able to stop this node, or to keep it from finding the real leader.
    async fn unless_stray(&mut self, applied: Result<(), ApplyError>) -> Result<(), ApplyError> {
        match applied {
            Err(ApplyError::Fatal(failure @ ObserverFailure::Diverged { .. })) => {
                self.status.send_if_modified(|status| status.leader.take().is_some());
                if self.source.confirm_leader().await.unwrap_or(false) {
                    return Err(failure.into());
                }
                self.source.seek_other_leader();
                self.suspect_last_batch().await;
                Err(BadResponse::Unconfirmed(Box::new(failure)).into())
            }
            Err(ApplyError::BadResponse(BadResponse::StaleEpoch { .. })) => {
                self.source.seek_other_leader();
                applied
            }
            _ => applied,
        }
    }

    async fn suspect_last_batch(&mut self) {
        let replica = self.replica.clone();
        self.unconfirmed = disk::blocking(move || replica.last_batch()).await.ok().flatten();
    }

    fn next(&self) -> Request {
        match &self.incoming {
            Some(incoming) if incoming.wanted => Request::FetchSnapshot(incoming.id, incoming.download.received()),
            _ => Request::Fetch(self.unconfirmed.map_or_else(|| self.replica.log_end(), |own| own.start)),
        }
    }

    fn limits(&self) -> (usize, usize) {
        (self.fetch_max_bytes, self.snapshot_max_bytes)
    }

    async fn on_fetch_response(
        &mut self,
        response: MetadataFetchResponse,
        requested: OffsetAndEpoch,
    ) -> Result<(), ApplyError> {
        let (leader, epoch) = (response.leader, response.epoch);
        let known = self.status.borrow().epoch;
        if epoch < known {
            return Err(BadResponse::StaleEpoch { epoch, known }.into());
        }
        // Do not take over the epoch of a controller whose log diverges.
        if !matches!(response.fetch.fetched, Fetched::Batches(_)) {
            let (replica, fetched) = (self.replica.clone(), response.fetch.fetched.clone());
            blocking(move || replica.check(&fetched)).await?;
        }
        self.status.send_if_modified(|status| {
            let changed = status.leader != leader || status.epoch != epoch;
            (status.leader, status.epoch) = (leader, epoch);
            changed
        });
        let replica = self.replica.clone();
        let (high_watermark, has_batches) =
            (response.fetch.high_watermark, matches!(response.fetch.fetched, Fetched::Batches(_)));
        let needed_snapshot = blocking(move || replica.apply(response, requested)).await?;
        self.status.send_if_modified(|status| {
            let catches_up = !status.caught_up && has_batches && high_watermark.0 > 0 && status.end >= high_watermark;
            status.caught_up |= catches_up;
            catches_up
        });
        let Some(id) = needed_snapshot else {
            self.incoming = None;
            return Ok(());
        };
        match &mut self.incoming {
            Some(incoming) if incoming.id == id => incoming.wanted = true,
            _ => {
                let replica = self.replica.clone();
                let download = blocking(move || replica.begin(id).map_err(failure)).await?;
                self.incoming = Some(Incoming { id, download, size: None, wanted: true });
            }
        }
        Ok(())
    }

    async fn on_snapshot_chunk(&mut self, chunk: SnapshotChunk) -> Result<(), ApplyError> {
        let Some(mut incoming) = self.incoming.take() else { return Ok(()) };
        let received = incoming.download.received().saturating_add(chunk.bytes.len() as u64);
        let is_size_consistent = incoming.size.is_none_or(|size| size == chunk.size) && received <= chunk.size;
        if !is_size_consistent || chunk.bytes.is_empty() || chunk.bytes.len() > self.snapshot_max_bytes {
            // Earlier chunks may be corrupt too. Return without putting `incoming` back, so the download starts over.
            let (id, at) = (incoming.id, incoming.download.received());
            return Err(BadResponse::Chunk { id, at, len: chunk.bytes.len(), size: chunk.size }.into());
        }
        incoming.size = Some(chunk.size);
        incoming.download.append(chunk.bytes).await.map_err(failure)?;
        if received < chunk.size {
            self.incoming = Some(incoming);
            return Ok(());
        }
        let replica = self.replica.clone();
        blocking(move || replica.install(incoming.download)).await
    }

    /// Starts or doubles the backoff after a failed fetch. The first failure in a series is logged at once. If the
    /// failures continue for some seconds, each further reason is logged once, up to eight reasons in all.
    fn back_off(&mut self, reason: &str) {
        if let Some(incoming) = &mut self.incoming {
            incoming.wanted = false;
        }
        Trouble::Controller.recurs("metadata", reason, std::time::Duration::from_secs(2));
        if self.failures.should_report_at_once(reason) {
            tracing::warn!(reason, "fetching metadata failed; retrying");
        }
        let wait = self.failing.map_or(BACKOFF_MS.0, |before| before.saturating_mul(2).min(BACKOFF_MS.1));
        (self.failing, self.wait) = (Some(wait), Some(wait));
        if wait == BACKOFF_MS.1 {
            self.status.send_if_modified(|status| status.leader.take().is_some());
        }
    }

    fn recovered(&mut self) {
        self.failing = None;
        if self.failures.end() {
            tracing::info!("fetching metadata works again");
        }
    }

    async fn housekeeping(&mut self) -> Result<(), ObserverFailure> {
        self.next_housekeeping = clock::monotonic().plus_ms(HOUSEKEEPING_MS);
        let replica = self.replica.clone();
        disk::blocking(move || replica.flush_and_clean()).await?
    }

    async fn finish(&mut self) -> Result<(), ObserverFailure> {
        let replica = self.replica.clone();
        disk::blocking(move || replica.close()).await?
    }
}

/// Sends a request. If the previous request failed, waits for the backoff first.
async fn send(
    source: &dyn MetadataSource,
    request: Request,
    wait: Option<u64>,
    limits: (usize, usize),
) -> io::Result<Response> {
    if let Some(wait) = wait {
        // Add jitter (50 to 100% of the backoff), so that brokers that lost the same controller do not retry together.
        let wait = wait / 2 + random::below(wait / 2 + 1);
        task::sleep_until(clock::monotonic().plus_ms(wait)).await;
    }
    match request {
        Request::Fetch(at) => Ok(Response::Fetch(source.fetch(at.end, at.epoch, limits.0).await?, at)),
        Request::FetchSnapshot(id, position) => {
            Ok(Response::FetchSnapshot(source.snapshot(id, position, limits.1).await?))
        }
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApplyError> + Send + 'static,
) -> Result<T, ApplyError> {
    disk::blocking(work).await.map_err(ObserverFailure::Task)?
}

fn failure(error: io::Error) -> ApplyError {
    ApplyError::Fatal(error.into())
}
