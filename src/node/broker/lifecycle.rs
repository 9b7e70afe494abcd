//! Registers this broker with the controller, sends heartbeats, and performs the controlled shutdown
//! (`BrokerLifecycleManager`).
//!
//! 1. [`register`] registers this incarnation of the broker; it starts out fenced.
//! 2. [`HeartbeatSender::start`] sends heartbeats until it is stopped.
//! 3. [`BrokerLifecycle::unfence`] is called when all logs are loaded, and returns once the broker is unfenced.
//! 4. [`BrokerLifecycle::shut_down`] moves partition leadership to other brokers.
//!
//! At any step, the broker's id may go to another process: see [`Replacement`].

mod checks;
mod pings;
pub mod registration;
mod replacement;
mod restarted_peers;
#[cfg(test)]
mod tests;
mod workers;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::bail;
use controller_server::{ControllerChannel, Controllers};
use host::clock::Instant;
use host::task::{Essential, Worker};
use host::troubles::Trouble;
use metadata::{Image, MetadataVersion};
use model::{ErrorCode, Offset};
use quorum::LastingWait;
use replicas::{Contacts, DoubtedReplicas, Healing, MetadataCache, PlannedHandovers};
use storage::manager::LogManager;
use tokio::sync::{Notify, watch};
use tracing::{info, warn};
use wire::broker_heartbeat::BrokerHeartbeatRequest;
use wire::own_fields::{self, AwaitsPeers, BrokerState, Doubts, Rulings};

pub use registration::{BrokerRegistration, register, register_as_unclean};
pub use replacement::Replacement;
pub use restarted_peers::RestartedPeers;

/// The shorter heartbeat interval. It applies after a failed heartbeat, and while the broker is waiting to be
/// unfenced, to shut down or to hand over a leadership.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The heartbeat interval while some other broker has not reached this broker yet.
const AWAIT_PEERS_INTERVAL: Duration = Duration::from_millis(100);
/// How long a controlled shutdown waits for a response from the controller if no other broker depends on this one. At
/// startup, the broker also logs a warning if it has not been unfenced after this time.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(3);
/// How long a controlled shutdown waits for a response from the controller while other brokers depend on this one, as
/// their leader or as an in-sync follower. The time is long enough for a controller to restart.
const NEEDED_FOR: Duration = Duration::from_secs(30);
/// How often a controlled shutdown that gets no responses checks whether the broker is still needed.
const NEED_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Time limit of a controlled shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

/// The state that the broker requests in its heartbeats, and the state in the controller's last response.
pub struct BrokerLifecycle {
    due: Notify,
    ready: AtomicBool,
    stopping: AtomicBool,
    is_reached: AtomicBool,
    is_stuck: AtomicBool,
    response: watch::Sender<Option<HeartbeatResponse>>,
    /// True if a failed log directory could not be reported to the controller within `log.dir.failure.timeout.ms`.
    report_timed_out: watch::Sender<bool>,
    pub replacement: Replacement,
}

/// The broker's state in a BrokerHeartbeat response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatResponse {
    /// The broker is fenced.
    pub fenced: bool,
    /// The broker leads no partition any more and may exit.
    pub should_shut_down: bool,
    /// True if the controller acts on *doubts*, a broker's reports that a replica has lost records. It then removes
    /// such replicas from the ISR. The controllers of Apache Kafka and of earlier Ottla releases ignore these reports.
    pub hears_doubts: bool,
}

impl Default for BrokerLifecycle {
    fn default() -> Self {
        let response = watch::Sender::new(None);
        Self {
            due: Notify::new(),
            ready: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            is_reached: AtomicBool::new(false),
            is_stuck: AtomicBool::new(false),
            response,
            report_timed_out: watch::Sender::new(false),
            replacement: Replacement::default(),
        }
    }
}

impl BrokerLifecycle {
    /// Triggers a heartbeat now, to report a change.
    pub fn wake(&self) {
        self.due.notify_one();
    }

    /// Returns true while the broker wants to serve clients: its logs are loaded, and it is not shutting down.
    pub fn is_running(&self) -> bool {
        self.ready.load(Ordering::Acquire) && !self.stopping.load(Ordering::Acquire)
    }

    /// Returns true once the other brokers have reached this broker, or if the controller does not wait for that.
    pub fn is_reached(&self) -> bool {
        self.is_reached.load(Ordering::Acquire)
    }

    /// Completes with an error message if a failed log directory cannot be reported to the controller in time. The
    /// caller must then stop the node, so that the controller fences it and elects new leaders for its partitions
    /// (KIP-858).
    pub async fn failed(&self) -> String {
        let mut timed_out = self.report_timed_out.subscribe();
        let _ = timed_out.wait_for(|timed_out| *timed_out).await;
        "a failed log directory could not be reported to the controller within log.dir.failure.timeout.ms".to_owned()
    }

    /// Waits for the first response, and returns [`HeartbeatResponse::hears_doubts`].
    pub async fn hears_doubts(&self) -> bool {
        let mut response = self.response.subscribe();
        response.wait_for(Option::is_some).await.is_ok_and(|response| response.is_some_and(|it| it.hears_doubts))
    }

    /// Requests to be unfenced, and returns when the controller agrees. Call it when all logs are loaded.
    pub async fn unfence(&self) {
        self.ready.store(true, Ordering::Release);
        self.wake();
        let mut response = self.response.subscribe();
        let is_unfenced = |response: &Option<HeartbeatResponse>| response.is_some_and(|response| !response.fenced);
        if host::task::timeout(UNRESPONSIVE_AFTER, response.wait_for(is_unfenced)).await.is_err() {
            warn!("the logs are loaded; waiting for the controller to unfence this broker");
            let _ = response.wait_for(is_unfenced).await;
        }
    }

    /// Requests a controlled shutdown, and returns when partition leadership has moved to other brokers. Gives up after
    /// 60 s, or when the controller stops responding.
    ///
    /// `is_needed` says whether other brokers still replicate from this one, or have it in an ISR. If so, we wait
    /// longer for a controller that does not respond. Without a controller no other broker can take over, so it is
    /// better that this broker keeps serving its clients.
    pub async fn shut_down(&self, is_needed: impl Fn() -> bool) {
        self.stopping.store(true, Ordering::Release);
        let mut response = self.response.subscribe();
        response.mark_unchanged();
        self.wake();
        let mut responded_at = host::clock::monotonic();
        let deadline = responded_at.plus(SHUTDOWN_TIMEOUT);
        loop {
            let next = host::task::timeout(NEED_CHECK_INTERVAL, response.changed()).await;
            let now = host::clock::monotonic();
            if matches!(next, Ok(Ok(()))) {
                if response.borrow_and_update().is_some_and(|response| response.should_shut_down) {
                    return;
                }
                responded_at = now;
            }
            let patience = if is_needed() { NEEDED_FOR } else { UNRESPONSIVE_AFTER };
            if now >= responded_at.plus(patience) || now >= deadline {
                warn!("controlled shutdown timed out; leadership of some partitions may not have moved");
                return;
            }
        }
    }

    /// Sends a heartbeat with the state that the broker requests, and records the controller's response. The other
    /// request fields come from `report`. Returns the time until the next heartbeat: `interval`, or `RETRY_INTERVAL`
    /// while the broker is waiting to be unfenced or to shut down.
    async fn heartbeat(
        &self,
        controller: &impl ControllerChannel<BrokerHeartbeatRequest>,
        interval: Duration,
        report: impl FnOnce() -> BrokerHeartbeatRequest + Send,
        obey: impl FnOnce(&Doubts, Rulings) + Send,
        prepare: impl FnOnce(&own_fields::PlannedHandovers) + Send,
    ) -> anyhow::Result<Duration> {
        let ready = self.ready.load(Ordering::Acquire);
        let report = report();
        let request = BrokerHeartbeatRequest {
            want_fence: !ready || self.is_stuck(),
            want_shut_down: self.stopping.load(Ordering::Acquire),
            // Report cordoned directories only once the broker is ready: by then it has applied its configuration.
            cordoned_log_dirs: report.cordoned_log_dirs.filter(|_| ready),
            ..report
        };
        let doubts = own_fields::get_tag::<Doubts>(&request.unknown_tags);
        let response = controller.call(request).await?;
        match ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => {}
            error => bail!("the controller rejected this broker's heartbeat: {}", error.name()),
        }
        if !response.is_fenced && own_fields::get_tag::<AwaitsPeers>(&response.unknown_tags).is_none() {
            self.is_reached.store(true, Ordering::Release);
        }
        let rulings = own_fields::get_tag::<Rulings>(&response.unknown_tags);
        let hears_doubts = rulings.is_some();
        if let Some(doubts) = doubts {
            obey(&doubts, rulings.unwrap_or_default());
        }
        if let Some(handovers) = own_fields::get_tag(&response.unknown_tags) {
            prepare(&handovers);
        }
        let response =
            HeartbeatResponse { fenced: response.is_fenced, should_shut_down: response.should_shut_down, hears_doubts };
        let _ = self.response.send_replace(Some(response));
        let awaits_shutdown = self.stopping.load(Ordering::Acquire) && !response.should_shut_down;
        let awaits_unfencing = self.ready.load(Ordering::Acquire) && response.fenced && !self.is_stuck();
        if awaits_shutdown || awaits_unfencing {
            return Ok(RETRY_INTERVAL);
        }
        let awaits_peers = !response.fenced && !self.is_reached();
        Ok(if awaits_peers { interval.min(AWAIT_PEERS_INTERVAL) } else { interval })
    }
}

/// Sends heartbeats to the active controller, and pings to all controllers.
#[derive(Clone)]
pub struct HeartbeatSender {
    pub lifecycle: Arc<BrokerLifecycle>,
    pub metadata: Arc<MetadataCache>,
    pub controllers: Arc<Controllers>,
    pub logs: Arc<LogManager>,
    pub healing: Arc<Healing>,
    pub doubts: Arc<DoubtedReplicas>,
    pub contacts: Arc<Contacts>,
    pub handovers: Arc<PlannedHandovers>,
    pub peers: Arc<RestartedPeers>,
}

impl HeartbeatSender {
    /// Starts the task on the control plane. The broker must have registered.
    pub async fn start(self, tasks: &Essential) -> Worker {
        let controllers = Arc::new(self.controllers.with_own_connections());
        host::task::on_control_plane(async { Self { controllers, ..self }.spawn(tasks) }).await
    }

    fn spawn(self, tasks: &Essential) -> Worker {
        // Detect new failures by counting the offline directories: a failed directory stays offline until a restart.
        let reported_offline = self.logs.offline_dirs().len();
        let session_ms = self.metadata.config().kraft.broker_session_timeout_ms;
        let pings = Arc::new(pings::Pings { metadata: self.metadata.clone(), contacts: self.contacts.clone() });
        Worker::essential(tasks, "heartbeats", |stop| async move {
            // Stop the heartbeats if another process registers with this broker's id. The metadata publisher also
            // checks for that, but a slow disk may delay its check.
            let is_replaced = |image: &Image| self.lifecycle.replacement.check(&self.metadata, image);
            tokio::select! {
                biased;
                () = stop.wait() => {}
                _ = self.controllers.until_applied(is_replaced) => {}
                () = self.controllers.ping(pings) => {}
                () = self.lifecycle.watch_workers(&self.contacts, session_ms) => {}
                () = self.run(reported_offline) => {}
            }
        })
    }

    /// Returns true if the broker must register again as if it had crashed. That is necessary if one of its replicas
    /// has lost records but is still eligible to lead, and the controller ignores reports of lost records, as Apache
    /// Kafka's does. Registering as after a crash is then the only way to make the replica ineligible.
    pub async fn must_register_as_unclean(&self) -> bool {
        let is_eligible = self.metadata.published().image.has_elr() && !self.doubts.trusted_but_short().is_empty();
        is_eligible && !self.lifecycle.hears_doubts().await
    }

    async fn run(&self, mut reported_offline: usize) {
        let (mut failures, mut failing) = (LastingWait::default(), None);
        let mut unreported_since: Option<Instant> = None;
        loop {
            let (offline, sent_at) = (self.logs.offline_dirs().len(), host::clock::monotonic());
            let interval =
                Duration::from_millis(self.metadata.config().kraft.broker_heartbeat_interval_ms.max(1) as u64);
            let obey = |sent: &Doubts, rulings| self.doubts.obey(sent, rulings);
            let prepare = |handovers: &own_fields::PlannedHandovers| self.handovers.note_response(handovers);
            let heartbeat = self.lifecycle.heartbeat(&*self.controllers, interval, || self.report(), obey, prepare);
            let result = host::task::timeout(interval.max(Duration::from_secs(1)), heartbeat).await;
            let result = result.unwrap_or_else(|_| Err(anyhow::anyhow!("the controller did not respond in time")));
            let delay = match result {
                Ok(delay) => {
                    if failures.end() {
                        info!("the controller accepts heartbeats from this broker again");
                    }
                    (reported_offline, unreported_since, failing) = (offline, None, None);
                    if self.handovers.are_announced() { delay.min(RETRY_INTERVAL) } else { delay }
                }
                Err(error) => {
                    Trouble::Controller.keep(&mut failing, "heartbeats", format_args!("{error:#}"));
                    if failures.should_report_at_once(&error.to_string()) {
                        warn!(%error, "a heartbeat to the controller failed; retrying");
                    }
                    let timeout_ms = self.metadata.config().logs.dir_failure_timeout_ms.unsigned_abs();
                    if offline > reported_offline && unreported_since.get_or_insert(sent_at).elapsed_ms() >= timeout_ms
                    {
                        self.lifecycle.report_timed_out.send_replace(true);
                    }
                    self.controllers.pause().await;
                    RETRY_INTERVAL
                }
            };
            // Send a heartbeat as soon as the active controller changes. The new controller learns each broker's
            // metadata offset from heartbeats, and needs those offsets to complete a controlled shutdown.
            let woken = async {
                tokio::select! {
                    biased;
                    () = self.lifecycle.due.notified() => {}
                    () = self.controllers.new_leader() => {}
                }
            };
            let _ = host::task::timeout(delay, woken).await;
        }
    }

    /// Builds a heartbeat that describes this broker. The caller sets `want_fence` and `want_shut_down`.
    fn report(&self) -> BrokerHeartbeatRequest {
        let published = self.metadata.published();
        // Send `cordoned_log_dirs` only if `metadata.version` guarantees that the controllers understand the field.
        let can_cordon = published.image.metadata_version().is_some_and(MetadataVersion::has_cordoned_directories);
        let state = BrokerState {
            leaderless: self.healing.leaderless(),
            usable_bytes: self.logs.room_for_replicas().map_or(-1, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX)),
            internal_topics: crate::internal_topics::wanted_replicas(&self.metadata.config()),
            lacks_oauth_keys: Trouble::OAuthKeys.is_held(),
            ..Default::default()
        };
        let mut unknown_tags = Default::default();
        own_fields::insert_tag(&mut unknown_tags, &state);
        if let Some(low_on_space) = own_fields::DirectoryShortages::of(self.logs.shortages()) {
            own_fields::insert_tag(&mut unknown_tags, &low_on_space);
        }
        if let Some(doubts) = self.doubts.report() {
            own_fields::insert_tag(&mut unknown_tags, &doubts);
        }
        own_fields::insert_tag(&mut unknown_tags, &self.peers.unreached(&published.image));
        own_fields::insert_tag(&mut unknown_tags, &self.handovers.report());
        BrokerHeartbeatRequest {
            broker_id: self.metadata.id(),
            broker_epoch: self.metadata.epoch(),
            current_metadata_offset: Offset(published.offset),
            offline_log_dirs: self.logs.offline_dirs(),
            cordoned_log_dirs: can_cordon.then(|| self.logs.cordoned_dirs()),
            unknown_tags,
            ..Default::default()
        }
    }
}
