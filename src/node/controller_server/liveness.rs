//! Background tasks of a controller. For each broker, a probe task keeps a connection open, to detect the broker's
//! death before its session times out. Periodic tick events make the active controller check for expired sessions. A
//! broker that hangs keeps its connections open, so a probe cannot detect it. The controller notices such a broker
//! because its `pings` stop.

mod connection;
pub(crate) mod ping_log;
pub(crate) mod pings;
mod probe;
mod probes;
pub(crate) mod silence;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;
use std::time::Duration;

use controller::{Event, Reply};
use host::task::{Essential, JoinHandle};
use model::{ClusterId, NodeId};
use ping_log::PingLog;
use probes::Probes;
use quorum::{Quorum, SubmitError};
use tokio::sync::oneshot;

use crate::ControllerNode;

/// The client id of the probes.
pub const LIVENESS_CLIENT_ID: &str = "controller-liveness-monitor";
/// How long to wait before retrying a failed tick.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Watches the brokers and sends the controller's ticks. Dropping it stops its tasks without waiting for them.
pub struct BrokerLivenessMonitor {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl BrokerLivenessMonitor {
    /// Starts the tasks. They send ticks and report dead brokers only while this node is the active controller. A
    /// broker that runs in this process is not probed.
    pub fn start(node: &ControllerNode, quorum: Arc<Quorum>, tasks: &Essential) -> Self {
        Self::with_ping_log(quorum, node.cluster_id.clone(), node.id(), node.ping_log.clone(), tasks)
    }

    fn with_ping_log(
        quorum: Arc<Quorum>,
        cluster: ClusterId,
        node_id: NodeId,
        ping_log: Arc<PingLog>,
        tasks: &Essential,
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        let probes = Probes::new(quorum.clone(), cluster, node_id, ping_log);
        let task = tasks.spawn("liveness of brokers", run(quorum, probes, stopped));
        Self { stop, task }
    }

    /// Stops the tasks. Once this returns, no more events are sent to the controller.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the broker liveness monitor failed");
        }
    }
}

/// Runs the probes and sends the ticks. Standby controllers run probes too, because in combined mode a broker can die
/// together with the active controller. The next active controller then already knows that the broker is dead.
async fn run(quorum: Arc<Quorum>, mut probes: Probes, mut stopped: oneshot::Receiver<()>) {
    tokio::select! {
        biased;
        _ = &mut stopped => {}
        () = tick_while_active(&quorum) => {}
        () = probes.run() => {}
    }
    probes.stop().await;
}

/// Sends ticks whenever this node is the active controller. Returns once the quorum has failed or shut down.
async fn tick_while_active(quorum: &Quorum) {
    let mut status = quorum.watch_status();
    loop {
        let Ok(epoch) = status.wait_for(|status| status.active).await.map(|status| status.epoch) else { return };
        tokio::select! {
            biased;
            over = status.wait_for(|status| !status.active || status.epoch != epoch) => if over.is_err() { return },
            () = send_ticks(quorum) => return,
        }
    }
}

/// Sends the ticks that make the controller check for expired broker sessions. Ticks wait in the same event queue as
/// broker heartbeats. A stalled queue therefore delays the check as well as the heartbeats, and does not cause sessions
/// to expire. Returns once the quorum has failed or shut down.
async fn send_ticks(quorum: &Quorum) {
    loop {
        let pause = match quorum.submit(Event::Tick).await {
            Ok(Reply::Tick { next_tick_ms }) => Duration::from_millis(next_tick_ms.max(0).unsigned_abs()),
            Ok(other) => {
                tracing::error!(reply = ?other, "unexpected reply to a tick");
                RETRY_DELAY
            }
            // Only this tick has failed; the quorum is still running.
            Err(SubmitError::Failed(_)) if quorum.status().failure.is_none() => RETRY_DELAY,
            Err(SubmitError::Failed(_) | SubmitError::ShutDown) => return,
            Err(SubmitError::NoMajority | SubmitError::NotController { .. } | SubmitError::TooLarge) => RETRY_DELAY,
        };
        host::task::sleep_about(pause).await;
    }
}
