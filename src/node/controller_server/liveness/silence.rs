//! Measures how long each broker has not pinged this controller.
//!
//! When a broker's pings stop reaching the active controller, that controller asks the other voters whether they miss
//! the pings too. If a majority does, it tells its state machine (`controller/liveness/silence.rs`) for how long that
//! majority has missed them.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use controller::{Event, Reply, SilentBroker};
use host::clock::monotonic;
use host::task::{Essential, JoinSet, Worker, sleep_about};
use model::NodeId;
use quorum::Quorum;
use sorting::Order as _;
use tokio::sync::Notify;
use wire::own_fields::{MissedPings, Ping};

use super::pings::Pinger;
use crate::ControllerNode;

const TICK_MS: u64 = 100;

/// The tasks of a controller that watch for silent brokers.
pub struct SilenceMonitor {
    node: Arc<ControllerNode>,
    quorum: Arc<Quorum>,
    pinger: Arc<Pinger>,
    timeout_ms: i64,
    /// Notified at each tick at which this controller is active and some broker has been silent for `timeout_ms`.
    is_overdue: Notify,
}

impl SilenceMonitor {
    /// Starts the task. Returns `None` if there is no silence timeout, so that only `broker.session.timeout.ms`
    /// applies.
    pub fn start(node: Arc<ControllerNode>, quorum: Arc<Quorum>, tasks: &Essential) -> Option<Worker> {
        let timeout_ms = node.config.broker_silence_timeout_ms()?;
        let monitor = Self { pinger: Pinger::new(node.clone()), node, quorum, timeout_ms, is_overdue: Notify::new() };
        Some(Worker::essential(tasks, "silence of brokers", |stop| async move {
            tokio::select! {
                biased;
                () = stop.wait() => {}
                never = monitor.measure() => match never {},
                never = monitor.report() => match never {},
            }
        }))
    }

    async fn measure(&self) -> Infallible {
        let limit_ms = self.timeout_ms.saturating_add(self.node.config.kraft.broker_session_timeout_ms.into());
        loop {
            self.node.ping_log.until_pinged().await;
            let since = monotonic();
            sleep_about(Duration::from_millis(TICK_MS)).await;
            // Count at most two ticks. A late tick means that this node was paused or starved, so pings may have
            // arrived that it has not read yet.
            let listened_ms = since.elapsed_ms().min(2 * TICK_MS);
            let image = self.node.image();
            self.node.ping_log.on_listened(listened_ms as i64, limit_ms, &|broker| image.is_active(broker));
            if self.node.is_active() && self.missed().iter().any(|broker| broker.silent_ms >= self.timeout_ms) {
                self.is_overdue.notify_one();
            }
        }
    }

    /// Returns the active brokers whose pings this controller misses.
    fn missed(&self) -> Vec<MissedPings> {
        let image = self.node.image();
        let mut missed = self.node.ping_log.missed();
        missed.retain(|broker| image.is_active(broker.broker_id));
        missed
    }

    async fn report(&self) -> Infallible {
        loop {
            self.is_overdue.notified().await;
            let Some(silent) = self.ask_other_voters().await else { continue };
            if let Ok(Reply::Healed(notices)) = self.quorum.submit(Event::SilentBrokers(silent)).await {
                notices.iter().for_each(|notice| tracing::warn!("{notice}"));
            }
        }
    }

    /// Asks the other voters which brokers have stopped pinging them. Waits until a majority agrees that some broker
    /// has been silent for the whole timeout, and then returns all brokers whose pings this controller misses. Returns
    /// `None` if no majority agrees.
    async fn ask_other_voters(&self) -> Option<Vec<SilentBroker>> {
        let voters = self.quorum.voter_ids();
        let missed = self.missed();
        let is_worth_asking = |id: &&NodeId| **id != self.node.id() && missed.iter().all(|it| it.broker_id != **id);
        let mut asked = JoinSet::new();
        for voter in voters.iter().filter(is_worth_asking).copied() {
            let pinger = self.pinger.clone();
            asked.spawn(
                async move { pinger.ping(voter, &Ping { broker_id: NodeId::NONE, ..Default::default() }).await },
            );
        }
        let mut answers = Vec::new();
        loop {
            let answer = if answers.len() < confirmations_needed(voters.len()) {
                asked.join_next().await?
            } else {
                // Enough voters for a majority have answered, but they do not confirm the silence yet. They may confirm
                // it when they are asked again at the next tick. So wait only briefly for the remaining voters, which
                // may hang.
                host::task::timeout(Duration::from_millis(2 * TICK_MS), asked.join_next()).await.ok()??
            };
            let Ok(Ok(Some(pong))) = answer else { continue };
            answers.push(pong.missed);
            let silent: Vec<_> = self.missed().iter().map(|own| agreed(own, &answers, voters.len())).collect();
            if silent.iter().any(|broker| broker.silent_ms >= self.timeout_ms) {
                return Some(silent);
            }
        }
    }
}

/// Returns how many other voters must agree: enough to form a majority with this voter, and at least one.
fn confirmations_needed(voters: usize) -> usize {
    (voters / 2).max(1)
}

/// Returns the longest silence on which this controller and enough of the `others` agree.
fn agreed(own: &MissedPings, others: &[Vec<MissedPings>], voters: usize) -> SilentBroker {
    let is_same = |other: &&MissedPings| other.broker_id == own.broker_id && other.broker_epoch == own.broker_epoch;
    let mut silences: Vec<_> = others.iter().flatten().filter(is_same).map(|other| other.silent_ms).collect();
    silences.order_by(|a, b| b.cmp(a));
    let confirmed_ms = silences.get(confirmations_needed(voters) - 1).copied().unwrap_or(0);
    // Merge the lists of the broker's acks=1 topics (its claims) from all voters that have reported. The broker relies
    // on a claim only once a majority of the voters has confirmed it. Any two majorities share a voter, so the merged
    // list includes every such claim.
    let mut claims = own.claims.clone();
    for other in others.iter().flatten().filter(is_same) {
        claims.extend(&other.claims);
    }
    SilentBroker { broker: own.broker_id, epoch: own.broker_epoch, silent_ms: confirmed_ms.min(own.silent_ms), claims }
}

#[cfg(test)]
mod tests {
    use model::BrokerEpoch;

    use super::*;

    #[test]
    fn a_silence_counts_as_far_as_a_majority_and_at_least_two_agree() {
        let missed = |epoch, silent_ms| MissedPings {
            broker_id: NodeId(7),
            broker_epoch: BrokerEpoch(epoch),
            silent_ms,
            ..Default::default()
        };
        let agreed_ms = |others: &[Vec<MissedPings>], voters| agreed(&missed(1, 2_000), others, voters).silent_ms;
        assert_eq!(agreed_ms(&[], 1), 0);
        assert_eq!(agreed_ms(&[vec![], vec![missed(2, 3_000)]], 3), 0);
        assert_eq!(agreed_ms(&[vec![], vec![missed(1, 3_000)]], 3), 2_000);
        assert_eq!(agreed_ms(&[vec![], vec![missed(1, 3_000)]], 5), 0);
        assert_eq!(agreed_ms(&[vec![missed(1, 600)], vec![missed(1, 3_000)], vec![missed(1, 900)]], 5), 900);
    }
}
