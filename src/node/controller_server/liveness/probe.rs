//! Watches one incarnation of a broker over a dedicated connection, and sends evidence of the broker's death to the
//! controller.
//!
//! `src/decisions/controller/liveness/unreachable.rs` defines what counts as evidence, and why. When the broker closes
//! the connection, the probe reports that and reconnects at once, so that a killed process is detected within
//! milliseconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use controller::{BrokerUnreachable, Event, Evidence};
use metadata::records::RegisterBrokerRecord;
use model::{ClusterId, LeaderEpoch};
use quorum::{AppliedImage, Quorum, Status};

use super::connection::{self, ConnectResult, ConnectionEnd};
use super::ping_log::PingLog;

/// Delays before each reconnect, for a broker that keeps closing connections soon after accepting them. If such a
/// broker is killed, the probe notices that only after the current delay, which is at most the last one here.
const CLOSED_MS: &[u64] = &[0, 20, 50, 100, 250, 500];
/// Delays after refused connections.
const REFUSED_MS: &[u64] = &[20, 50, 100, 250];
/// Delays after inconclusive attempts, such as timeouts, which do not show whether the broker is dead or alive.
const INCONCLUSIVE_MS: &[u64] = &[100, 250, 500, 1_000];
/// The delay after a connection has reached a node that is not the broker.
const WRONG_PEER_DELAY: Duration = Duration::from_secs(1);
/// After a reconnect, a broker that does not respond to ApiVersions within this time is reported as not serving.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);
/// A connection that lasts this long counts as stable, and resets the reconnect backoff.
const STABLE_CONNECTION_MS: u64 = 5_000;

/// History of the broker's connections.
#[derive(Clone, Copy, Default)]
struct ConnectionHistory {
    /// True if the broker closed a connection and then refused a new one. Any process that listens at its address after
    /// that is a new incarnation.
    is_dead: bool,
    /// The quorum epoch in which this node, as the active controller, last reported the broker's death.
    reported_in: Option<LeaderEpoch>,
    /// True if the broker closed the last established connection.
    was_closed: bool,
    /// True if the broker closed the last connection, and every attempt to connect since then has been refused.
    refused_since: bool,
}

/// Retry delays that grow while attempts have the same result.
#[derive(Default)]
struct RetryDelay {
    delays: &'static [u64],
    attempt: usize,
}

impl RetryDelay {
    /// Returns the next delay in `steps`. Starts over if the previous call used different steps.
    fn next_delay(&mut self, steps: &'static [u64]) -> Duration {
        if self.delays != steps {
            *self = Self { delays: steps, attempt: 0 };
        }
        let ms = steps.get(self.attempt).or(steps.last()).copied().unwrap_or(0);
        self.attempt = self.attempt.saturating_add(1);
        Duration::from_millis(ms)
    }
}

/// Watches the broker until the task is aborted.
pub(super) async fn watch(
    quorum: Arc<Quorum>,
    cluster: ClusterId,
    ping_log: Arc<PingLog>,
    broker: Arc<RegisterBrokerRecord>,
) {
    let (mut status, mut images) = (quorum.watch_status(), quorum.watch());
    let is_fenced = |applied: &AppliedImage| applied.image.brokers.get(&broker.broker_id).is_none_or(|it| it.fenced);
    let report = async |evidence| {
        // Skip the report unless this node is the active controller. If this node becomes active later, the loop below
        // reports the evidence that still holds.
        if !quorum.status().active {
            return;
        }
        let event = BrokerUnreachable { broker: broker.broker_id, epoch: broker.broker_epoch, evidence };
        if let Err(error) = quorum.submit(Event::BrokerUnreachable(event)).await {
            tracing::debug!(broker = %broker.broker_id, %error, "reporting an unreachable broker failed");
        }
    };
    let mut history = ConnectionHistory::default();
    let (mut close_backoff, mut other_backoff) = (RetryDelay::default(), RetryDelay::default());
    let mut reconnect_result = None;
    loop {
        let result = match reconnect_result.take() {
            Some(result) => result,
            None => connection::connect(&broker.end_points).await,
        };
        let next_delay = match result {
            ConnectResult::Connection(connection) => {
                let since = host::clock::monotonic();
                let (sends_request, responded) = (connection.sends_request(), AtomicBool::new(false));
                let mut ended = std::pin::pin!(connection.until_end(&cluster, broker.broker_id, &responded));
                let end = loop {
                    let is_new = since.elapsed_ms() < STABLE_CONNECTION_MS;
                    let is_silent = || history.was_closed && sends_request && !responded.load(Ordering::Relaxed);
                    let reported_in = history.reported_in;
                    let is_unreported = |status: &Status| status.active && Some(status.epoch) != reported_in;
                    tokio::select! {
                        biased;
                        end = &mut ended => break end,
                        // Report a broker that accepts the new connection but does not respond. It may have restarted
                        // so quickly that no connection was refused.
                        () = host::task::sleep(RESPONSE_TIMEOUT), if is_new && is_silent() => {
                            if is_silent() {
                                report(Evidence::Disconnected).await;
                                report(Evidence::NotServing).await;
                            }
                        }
                        // The broker died and restarted before this node became the active controller: report it now.
                        true = async { status.wait_for(is_unreported).await.is_ok() }, if is_new && history.is_dead => {
                            history.reported_in = Some(quorum.status().epoch);
                            report(Evidence::Disconnected).await;
                            report(Evidence::ConnectionRefused).await;
                        }
                    }
                };
                if since.elapsed_ms() >= STABLE_CONNECTION_MS {
                    close_backoff = RetryDelay::default();
                }
                other_backoff = RetryDelay::default();
                let is_closed = end == ConnectionEnd::ClosedByBroker;
                history = ConnectionHistory {
                    was_closed: is_closed,
                    refused_since: is_closed,
                    ..ConnectionHistory::default()
                };
                if is_closed {
                    tracing::debug!(broker = %broker.broker_id, "the broker closed a connection");
                    let next_delay = close_backoff.next_delay(CLOSED_MS);
                    if next_delay.is_zero() {
                        // Reconnect without waiting for the report. A killed broker may be listening again within
                        // milliseconds, so a later attempt could miss the refusal that proves it died.
                        let again = connection::connect(&broker.end_points);
                        reconnect_result = Some(tokio::join!(report(Evidence::Disconnected), again).1);
                        continue;
                    }
                    report(Evidence::Disconnected).await;
                    next_delay
                } else if end == ConnectionEnd::WrongPeer {
                    WRONG_PEER_DELAY
                } else {
                    other_backoff.next_delay(INCONCLUSIVE_MS)
                }
            }
            // The broker still pings this controller, so it is running, and the refusal comes from a proxy or a
            // firewall. If the broker had been killed, the connection of its pings would be closed too.
            ConnectResult::Refused if ping_log.hears(broker.broker_id, broker.broker_epoch) => {
                other_backoff.next_delay(REFUSED_MS)
            }
            ConnectResult::Refused => {
                // Report the closed connection again, then the refused one. The controller needs both reports, and
                // forgets them when it receives a heartbeat. A heartbeat that was still in flight may have erased the
                // first report of the closed connection.
                if history.refused_since {
                    // Notify the quorum too. In combined mode the dead process may have been the quorum leader. If so,
                    // this call makes the election start sooner.
                    quorum.suspect(broker.broker_id);
                    report(Evidence::Disconnected).await;
                }
                if history.was_closed {
                    let current = quorum.status();
                    (history.is_dead, history.reported_in) = (true, current.active.then_some(current.epoch));
                    report(Evidence::ConnectionRefused).await;
                }
                other_backoff.next_delay(REFUSED_MS)
            }
            ConnectResult::Inconclusive => {
                history.refused_since = false;
                other_backoff.next_delay(INCONCLUSIVE_MS)
            }
        };
        let epoch = status.borrow_and_update().epoch;
        let was_fenced = is_fenced(&images.borrow_and_update());
        tokio::select! {
            biased;
            () = host::task::sleep(next_delay) => {}
            _ = status.wait_for(|status| status.active && status.epoch != epoch) => {}
            // Retry as soon as the broker is unfenced, because it starts to listen just before that.
            _ = images.wait_for(|applied| !is_fenced(applied)), if was_fenced => {}
        }
    }
}
