//! Registers this broker with the controller, sends heartbeats, and performs the controlled shutdown
//! (`BrokerLifecycleManager`).
//!
//! 1. [`Node::register`] registers this incarnation of the broker; it starts out fenced.
//! 2. [`HeartbeatSender::start`] sends heartbeats until it is stopped.
//! 3. [`BrokerLifecycle::unfence`] is called when all logs are loaded, and returns once the broker is unfenced.
//! 4. [`BrokerLifecycle::shut_down`] moves partition leadership to other brokers.

mod checks;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use controller_server::ControllerChannel;
use host::clock::Instant;
use host::task::JoinHandle;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{AllocateProducerIdsRequest, BrokerId, BrokerRegistrationRequest};
use metadata::MetadataVersion;
use metadata::records::BrokerEndpoint;
use model::{BrokerEpoch, ErrorCode, Offset, Uuid};
use quorum::LastingWait;
use tokio::sync::{Notify, watch};
use tracing::{info, warn};
use wire::broker_heartbeat::BrokerHeartbeatRequest;

use crate::node::Node;
use crate::text::{text, text_or_null};

/// The shorter heartbeat interval. It applies after a failed heartbeat, and while the broker is waiting to be unfenced
/// or to shut down.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait for the controller. The broker abandons a controlled shutdown if it gets no response for this long.
/// It also logs a warning if being unfenced takes this long.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(3);
/// Time limit of a controlled shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

/// The registration of this incarnation of the broker.
pub struct BrokerRegistration {
    /// Endpoints of the broker's advertised listeners.
    pub endpoints: Vec<BrokerEndpoint>,
    /// Ids of the broker's online log directories.
    pub log_dirs: Vec<Uuid>,
    /// Broker epoch of the previous run if it ended with a clean shutdown; otherwise -1.
    pub previous_epoch: BrokerEpoch,
}

/// The state that the broker requests in its heartbeats, and the state in the controller's last response.
pub struct BrokerLifecycle {
    due: Notify,
    ready: AtomicBool,
    stopping: AtomicBool,
    response: watch::Sender<Option<HeartbeatResponse>>,
    /// True if a failed log directory could not be reported to the controller within `log.dir.failure.timeout.ms`.
    report_timed_out: watch::Sender<bool>,
}

/// The broker's state in a BrokerHeartbeat response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatResponse {
    /// The broker is fenced.
    pub fenced: bool,
    /// The broker leads no partition any more and may exit.
    pub should_shut_down: bool,
}

impl Default for BrokerLifecycle {
    fn default() -> Self {
        let response = watch::Sender::new(None);
        Self {
            due: Notify::new(),
            ready: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            response,
            report_timed_out: watch::Sender::new(false),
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

    /// Completes with an error message if a failed log directory cannot be reported to the controller in time. The
    /// caller must then stop the node, so that the controller fences it and elects new leaders for its partitions
    /// (KIP-858).
    pub async fn failed(&self) -> String {
        let mut timed_out = self.report_timed_out.subscribe();
        let _ = timed_out.wait_for(|timed_out| *timed_out).await;
        "a failed log directory could not be reported to the controller within log.dir.failure.timeout.ms".to_owned()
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
    pub async fn shut_down(&self) {
        self.stopping.store(true, Ordering::Release);
        let mut response = self.response.subscribe();
        response.mark_unchanged();
        self.wake();
        let deadline = host::clock::monotonic().plus(SHUTDOWN_TIMEOUT);
        loop {
            let next = host::task::timeout(UNRESPONSIVE_AFTER, response.changed()).await;
            match next {
                Ok(Ok(())) if response.borrow_and_update().is_some_and(|response| response.should_shut_down) => return,
                Ok(Ok(())) if host::clock::monotonic() < deadline => {}
                _ => {
                    warn!("controlled shutdown timed out; leadership of some partitions may not have moved");
                    return;
                }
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
    ) -> anyhow::Result<Duration> {
        let ready = self.ready.load(Ordering::Acquire);
        let report = report();
        let request = BrokerHeartbeatRequest {
            want_fence: !ready,
            want_shut_down: self.stopping.load(Ordering::Acquire),
            // Report cordoned directories only once the broker is ready: by then it has applied its configuration.
            cordoned_log_dirs: report.cordoned_log_dirs.filter(|_| ready),
            ..report
        };
        let response = controller.call(request).await?;
        match ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => {}
            error => bail!("the controller rejected this broker's heartbeat: {}", error.name()),
        }
        let response = HeartbeatResponse { fenced: response.is_fenced, should_shut_down: response.should_shut_down };
        let _ = self.response.send_replace(Some(response));
        let awaits_shutdown = self.stopping.load(Ordering::Acquire) && !response.should_shut_down;
        let awaits_unfencing = self.ready.load(Ordering::Acquire) && response.fenced;
        Ok(if awaits_shutdown || awaits_unfencing { RETRY_INTERVAL } else { interval })
    }
}

/// The task that sends heartbeats to the active controller.
pub struct HeartbeatSender {
    task: JoinHandle<()>,
}

impl HeartbeatSender {
    /// Starts the task. The broker must have registered.
    pub fn start(node: &Arc<Node>) -> Self {
        let weak = Arc::downgrade(node);
        // Detect new failures by counting the offline directories: a failed directory stays offline until a restart.
        let mut reported_offline = node.logs.offline_dirs().len();
        let task = node.tasks.spawn("heartbeats", async move {
            let mut failures = LastingWait::default();
            let mut unreported_since: Option<Instant> = None;
            while let Some(node) = weak.upgrade() {
                let (offline, sent_at) = (node.logs.offline_dirs().len(), host::clock::monotonic());
                let interval = Duration::from_millis(node.config().kraft.broker_heartbeat_interval_ms.max(1) as u64);
                let heartbeat = node.lifecycle.heartbeat(&node.controllers, interval, || node.heartbeat_report());
                let result = host::task::timeout(interval.max(Duration::from_secs(1)), heartbeat).await;
                let result = result.unwrap_or_else(|_| Err(anyhow::anyhow!("the controller did not respond in time")));
                let delay = match result {
                    Ok(delay) => {
                        if failures.end() {
                            info!("the controller accepts heartbeats from this broker again");
                        }
                        (reported_offline, unreported_since) = (offline, None);
                        delay
                    }
                    Err(error) => {
                        if failures.should_report_at_once(&error.to_string()) {
                            warn!(%error, "a heartbeat to the controller failed; retrying");
                        }
                        let timeout_ms = node.config().logs.dir_failure_timeout_ms.unsigned_abs();
                        if offline > reported_offline
                            && unreported_since.get_or_insert(sent_at).elapsed_ms() >= timeout_ms
                        {
                            node.lifecycle.report_timed_out.send_replace(true);
                        }
                        node.controllers.pause().await;
                        RETRY_INTERVAL
                    }
                };
                // Send a heartbeat as soon as the active controller changes. The new controller learns each broker's
                // metadata offset from heartbeats, and needs those offsets to complete a controlled shutdown.
                let woken = async {
                    tokio::select! {
                        biased;
                        () = node.lifecycle.due.notified() => {}
                        () = node.controllers.new_leader() => {}
                    }
                };
                let _ = host::task::timeout(delay, woken).await;
            }
        });
        Self { task }
    }

    /// Stops the task: the controller gets no more heartbeats.
    pub async fn stop(self) {
        self.task.abort();
        // Ignore the error, which only says that the task was cancelled.
        let _ = self.task.await;
    }
}

impl Node {
    /// Builds the BrokerRegistration request with a new incarnation id.
    pub fn registration_request(
        &self,
        cluster_id: &str,
        registration: BrokerRegistration,
    ) -> BrokerRegistrationRequest {
        let features = quorum::SUPPORTED.iter().map(|feature| {
            Feature::default()
                .with_name(text(feature.name))
                .with_min_supported_version(feature.min)
                .with_max_supported_version(feature.max)
        });
        let listeners = registration.endpoints.into_iter().map(|endpoint| {
            Listener::default()
                .with_name(text(endpoint.name))
                .with_host(text(endpoint.host))
                .with_port(endpoint.port)
                .with_security_protocol(endpoint.security_protocol)
        });
        let incarnation: Uuid = host::random::uuid();
        BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(self.id().0))
            .with_cluster_id(text(cluster_id))
            .with_incarnation_id(incarnation.0)
            .with_listeners(listeners.collect())
            .with_features(features.collect())
            .with_rack(text_or_null(self.config().server.rack.clone()))
            .with_log_dirs(registration.log_dirs.into_iter().map(|dir| dir.0).collect())
            .with_previous_broker_epoch(registration.previous_epoch.0)
    }

    /// Registers this incarnation of the broker. On return the published metadata includes the registration, and
    /// therefore all earlier metadata changes.
    ///
    /// # Errors
    /// The controller rejects the broker or has forgotten its topics, or no controller has registered it within
    /// `initial.broker.registration.timeout.ms`.
    pub async fn register(&self, registration: BrokerRegistration) -> anyhow::Result<()> {
        let request = self.registration_request(self.cluster_id(), registration);
        let timeout_ms = self.config().kraft.initial_broker_registration_timeout_ms.max(1);
        let deadline = host::clock::monotonic().plus_ms(timeout_ms.unsigned_abs().into());
        let mut wait = LastingWait::default();
        let epoch = loop {
            let reason = match self.try_to_register(&request).await? {
                Ok(epoch) => break epoch,
                Err(reason) => reason,
            };
            if wait.should_report(&reason) {
                warn!(reason, "this broker is not registered with the controller yet; retrying");
            }
            if host::clock::monotonic() >= deadline {
                bail!("no controller has registered this broker within {timeout_ms} ms: {reason}");
            }
            self.controllers.pause().await;
        };
        self.set_epoch(epoch);
        let id = self.id();
        let registration_applied =
            self.controllers.until_applied(|image| image.brokers.get(&id).is_some_and(|it| it.broker_epoch >= epoch));
        let applied = host::task::timeout_at(deadline, registration_applied)
            .await
            .context("timed out waiting for this broker's registration in the metadata log")?;
        let image = metadata::Image::clone(&applied.image);
        self.publish(crate::node::Published { image, offset: applied.end.0 - 1 });
        // Load the quotas that were set while this broker was not running. The metadata publisher applies only
        // later changes.
        self.quotas.update(&applied.image);
        info!(epoch = epoch.0, "registered with the controller");
        Ok(())
    }

    /// Makes one attempt to register. The inner error is the reason to try again.
    async fn try_to_register(
        &self,
        request: &BrokerRegistrationRequest,
    ) -> anyhow::Result<Result<BrokerEpoch, String>> {
        let image = match self.controllers.current_image() {
            Ok(image) => image,
            Err(error) => return Ok(Err(error.to_string())),
        };
        let (current, id, logs) = (image.clone(), self.id(), self.logs.clone());
        host::task::blocking(move || checks::require_remembered(&current, id, &logs)).await??;
        let response = match self.controllers.call(request.clone()).await {
            Ok(response) => response,
            Err(error) => return Ok(Err(error.to_string())),
        };
        match ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => Ok(Ok(BrokerEpoch(response.broker_epoch))),
            // Both errors are temporary. A duplicate registration ends when this broker's previous incarnation is
            // fenced. NOT_CONTROLLER ends when another controller takes over.
            error @ (ErrorCode::DuplicateBrokerRegistration | ErrorCode::NotController) => {
                Ok(Err(error.name().to_owned()))
            }
            error => bail!(checks::rejection(error, &image)),
        }
    }

    /// Builds a heartbeat that describes this broker. The caller sets `want_fence` and `want_shut_down`.
    fn heartbeat_report(&self) -> BrokerHeartbeatRequest {
        let published = self.published();
        // Send `cordoned_log_dirs` only if `metadata.version` guarantees that the controllers understand the field.
        let can_cordon = published.image.metadata_version().is_some_and(MetadataVersion::has_cordoned_directories);
        BrokerHeartbeatRequest {
            broker_id: self.id(),
            broker_epoch: self.epoch(),
            current_metadata_offset: Offset(published.offset),
            offline_log_dirs: self.logs.offline_dirs(),
            cordoned_log_dirs: can_cordon.then(|| self.logs.cordoned_dirs()),
            ..Default::default()
        }
    }

    /// Allocates a block of producer ids that no other broker uses (AllocateProducerIds).
    pub async fn allocate_producer_ids(&self) -> Result<std::ops::Range<i64>, ErrorCode> {
        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(BrokerId(self.id().0))
            .with_broker_epoch(self.epoch().0);
        let Ok(block) = self.controllers.call(request).await else { return Err(ErrorCode::CoordinatorLoadInProgress) };
        match ErrorCode::from_code(block.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => {
                let first = block.producer_id_start.0;
                Ok(first..first.saturating_add(i64::from(block.producer_id_len)))
            }
            ErrorCode::NotController => Err(ErrorCode::CoordinatorLoadInProgress),
            // The producer would treat the controller's error as fatal, so return a retriable one instead.
            error => {
                warn!(error = error.name(), "the controller refused to allocate producer ids");
                Err(ErrorCode::CoordinatorLoadInProgress)
            }
        }
    }
}
