//! Records the pings that one controller has received from the brokers.
//!
//! A ping carries the broker's *claims*: the topics that get acks=1 writes on that broker. If the broker's pings stop,
//! it stays the leader of those topics until its session expires (`replication::lease`). The list of claims has a
//! version number.
//!
//! When the pings stop, this controller reports that to the active controller on request, along with the claims that it
//! knows. If the broker then returns with new claims, the active controller may still act on the old report, which
//! lacks them. So this controller *honours* (confirms) a new version only once its older reports have expired.

use std::collections::BTreeMap;
use std::sync::Weak;

use model::{BrokerEpoch, NodeId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::Session;
use wire::own_fields::{Complaint, MissedPings, Ping};

/// A broker is reported as silent once it has not pinged for this long. The value is above the interval of the pings,
/// and below any value of `ottla.broker.silence.timeout.ms`.
const REPORTED_MS: i64 = 500;
/// How long the active controller may act on this voter's report that a broker's pings have stopped. The report lists
/// the topics that get acks=1 writes on the broker, so that the broker stays their leader. A topic that the broker
/// announces later is missing from the report, so this voter does not confirm such a topic until this time is over.
const REPORT_LIFE_MS: i64 = 9_000;

/// Tracks how long each broker that has pinged this controller has been silent. Brokers of Apache Kafka and of earlier
/// releases never ping, so they are never reported as silent.
#[derive(Default)]
pub(crate) struct PingLog {
    brokers: Mutex<BTreeMap<NodeId, Heard>>,
    pinged: Notify,
}

#[derive(Default)]
struct Heard {
    ping: Ping,
    /// The connection of the last ping.
    connection: Weak<Session>,
    silent_ms: i64,
    /// True if this controller itself seemed to be cut off from the network while the broker's pings were missing. The
    /// missing pings then do not count against the broker, which may need seconds to connect again.
    is_excused: bool,
    /// The newest version of the broker's claims that this controller honours.
    honoured: i64,
    /// How much longer a report of the broker's silence may be acted on.
    reported_for_ms: i64,
}

impl Heard {
    fn is_missed(&self) -> bool {
        self.silent_ms >= REPORTED_MS
    }
}

impl PingLog {
    /// Records a ping. Returns the newest version of the broker's claims that this controller honours.
    pub(crate) fn on_ping(&self, ping: Ping, connection: Weak<Session>) -> i64 {
        let mut brokers = self.brokers.lock();
        let heard = brokers.entry(ping.broker_id).or_default();
        if heard.ping.broker_epoch != ping.broker_epoch {
            *heard = Heard::default();
        }
        // Keep the newer claims, because an older ping may arrive late on a connection that the broker has abandoned.
        if ping.claims_version >= heard.ping.claims_version {
            heard.ping = ping;
        }
        heard.connection = connection;
        heard.silent_ms = 0;
        heard.is_excused = false;
        if heard.reported_for_ms == 0 {
            heard.honoured = heard.ping.claims_version;
        }
        self.pinged.notify_waiters();
        heard.honoured
    }

    /// Returns true if this incarnation of the broker is still pinging, and the connection of its pings is open. In
    /// that case the broker's process is running.
    pub(crate) fn hears(&self, broker: NodeId, epoch: BrokerEpoch) -> bool {
        let brokers = self.brokers.lock();
        let Some(heard) = brokers.get(&broker) else { return false };
        heard.ping.broker_epoch == epoch && !heard.is_missed() && heard.connection.strong_count() > 0
    }

    /// Waits until there is a broker to listen for.
    pub(crate) async fn until_pinged(&self) {
        let has_brokers = || if self.brokers.lock().is_empty() { None } else { Some(()) };
        host::task::wait_for(&self.pinged, has_brokers).await;
    }

    /// Adds `ms`, a time during which this controller has listened for pings, to each broker's silence. Forgets the
    /// brokers that have been silent for `limit_ms`.
    pub(crate) fn on_listened(&self, ms: i64, limit_ms: i64, is_active: &dyn Fn(NodeId) -> bool) {
        let mut brokers = self.brokers.lock();
        let mut active = 0;
        let mut missed = 0;
        brokers.retain(|id, heard| {
            heard.silent_ms += ms;
            heard.reported_for_ms =
                if heard.is_missed() { REPORT_LIFE_MS } else { (heard.reported_for_ms - ms).max(0) };
            if is_active(*id) {
                active += 1;
                missed += usize::from(heard.is_missed());
            }
            heard.silent_ms < limit_ms
        });
        // If the pings of most active brokers are missing, this controller is probably the one that is cut off, so do
        // not count the silence against those brokers. Require at least two silent brokers: if only one broker pings
        // this controller, its silence does not show which side is cut off.
        if missed > 1 && missed > active / 2 {
            for heard in brokers.values_mut() {
                heard.is_excused |= heard.is_missed();
            }
        }
    }

    /// Returns the brokers whose pings have stopped. An excused silence is reported with a length of 0.
    pub(crate) fn missed(&self) -> Vec<MissedPings> {
        let report = |heard: &Heard| MissedPings {
            broker_id: heard.ping.broker_id,
            broker_epoch: heard.ping.broker_epoch,
            silent_ms: if heard.is_excused { 0 } else { heard.silent_ms },
            claims: heard.ping.claims.clone(),
            ..Default::default()
        };
        self.brokers.lock().values().filter(|heard| heard.is_missed()).map(report).collect()
    }

    /// Returns the replication problems that brokers have reported in their pings, and that the partition leader
    /// `leader` should know of. A broker is listed if it has lost contact with `leader`, or if its disk has stalled.
    /// Brokers that have stopped pinging are left out.
    pub(crate) fn complaints_for(&self, leader: NodeId) -> Vec<Complaint> {
        let mut complaints = Vec::new();
        for Heard { ping, .. } in self.brokers.lock().values().filter(|heard| !heard.is_missed()) {
            if ping.has_stalled_disk || ping.lost_leaders.contains(&leader) {
                let Ping { broker_id, has_stalled_disk, .. } = *ping;
                complaints.push(Complaint {
                    broker_id,
                    lost_leaders: ping.lost_leaders.clone(),
                    has_stalled_disk,
                    ..Default::default()
                });
            }
        }
        complaints
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ping(ping_log: &PingLog, broker: i32, claims_version: i64) -> i64 {
        ping_log.on_ping(Ping { broker_id: NodeId(broker), claims_version, ..Default::default() }, Weak::new())
    }

    fn listen(ping_log: &PingLog, ms: i64, heard: &[i32]) {
        for _ in 0..ms / 100 {
            ping_log.on_listened(100, 60_000, &|_| true);
            heard.iter().for_each(|broker| _ = ping(ping_log, *broker, 0));
        }
    }

    #[test]
    fn a_silence_that_begins_with_that_of_most_brokers_does_not_count() {
        let ping_log = PingLog::default();
        for (ms, heard, silences) in [
            (100, &[1][..], &[][..]),
            (2_000, &[], &[2_000]),
            (100, &[1, 2, 3], &[]),
            (3_000, &[], &[0, 0, 0]),
            (3_000, &[1, 2], &[0]),
            (100, &[1, 2, 3], &[]),
            (2_000, &[1, 2], &[2_000]),
        ] {
            listen(&ping_log, ms, heard);
            assert_eq!(Vec::from_iter(ping_log.missed().iter().map(|it| it.silent_ms)), silences);
        }
    }

    #[test]
    fn a_new_claim_is_not_honoured_while_a_report_without_it_may_be_acted_on() {
        let ping_log = PingLog::default();
        assert_eq!((ping(&ping_log, 1, 2), ping(&ping_log, 1, 1)), (2, 2));
        listen(&ping_log, 600, &[2, 3]);
        assert_eq!(ping(&ping_log, 1, 3), 2);
        listen(&ping_log, REPORT_LIFE_MS, &[1, 2, 3]);
        assert_eq!(ping(&ping_log, 1, 3), 3);
    }
}
