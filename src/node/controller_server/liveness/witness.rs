//! What one controller has heard of the brokers' pings.

use std::collections::BTreeMap;
use std::sync::Weak;

use model::{BrokerEpoch, NodeId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::Session;
use wire::own_fields::{Complaint, MissedPings, Ping};

/// A silence is reported from this length on. It is above the interval of the pings, and below any timeout.
const REPORTED_MS: i64 = 500;
/// A report of a silence may be acted on for this long. It lacks the claims that the broker has made since.
const REPORT_LIFE_MS: i64 = 9_000;

/// The silence of each broker that has pinged this controller. Brokers of Apache Kafka and of earlier releases never do,
/// so nothing is said about them.
#[derive(Default)]
pub(crate) struct Witness {
    brokers: Mutex<BTreeMap<NodeId, Heard>>,
    pinged: Notify,
}

#[derive(Default)]
struct Heard {
    ping: Ping,
    /// The connection of the last ping.
    connection: Weak<Session>,
    silent_ms: i64,
    /// True if this silence has begun while the controller was cut off. The broker may need seconds to connect again.
    is_excused: bool,
    /// The newest version of its claims that no report lacks.
    honoured: i64,
    /// For how long a report of its silence may still be acted on.
    reported_for_ms: i64,
}

impl Heard {
    fn is_missed(&self) -> bool {
        self.silent_ms >= REPORTED_MS
    }
}

impl Witness {
    /// Returns the newest version of the broker's claims that this controller honours.
    pub(crate) fn on_ping(&self, ping: Ping, connection: Weak<Session>) -> i64 {
        let mut brokers = self.brokers.lock();
        let heard = brokers.entry(ping.broker_id).or_default();
        if heard.ping.broker_epoch != ping.broker_epoch {
            *heard = Heard::default();
        }
        // A ping on an abandoned connection may arrive late.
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

    /// Returns true if the pings of this incarnation go on, and their connection is open. Its process runs then.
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

    /// Counts time in which this controller has listened, and forgets the brokers that are silent for `limit_ms`.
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
        // A controller that misses most brokers is the one that is cut off. A single one may be all that ping it.
        if missed > 1 && missed > active / 2 {
            for heard in brokers.values_mut() {
                heard.is_excused |= heard.is_missed();
            }
        }
    }

    /// Returns the brokers whose pings have stopped. An excused silence has the length 0.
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

    /// Returns the complaints that concern a leader, of the brokers that are still heard.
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

    fn ping(witness: &Witness, broker: i32, claims_version: i64) -> i64 {
        witness.on_ping(Ping { broker_id: NodeId(broker), claims_version, ..Default::default() }, Weak::new())
    }

    fn listen(witness: &Witness, ms: i64, heard: &[i32]) {
        for _ in 0..ms / 100 {
            witness.on_listened(100, 60_000, &|_| true);
            heard.iter().for_each(|broker| _ = ping(witness, *broker, 0));
        }
    }

    #[test]
    fn a_silence_that_begins_with_that_of_most_brokers_does_not_count() {
        let witness = Witness::default();
        for (ms, heard, silences) in [
            (100, &[1][..], &[][..]),
            (2_000, &[], &[2_000]),
            (100, &[1, 2, 3], &[]),
            (3_000, &[], &[0, 0, 0]),
            (3_000, &[1, 2], &[0]),
            (100, &[1, 2, 3], &[]),
            (2_000, &[1, 2], &[2_000]),
        ] {
            listen(&witness, ms, heard);
            assert_eq!(Vec::from_iter(witness.missed().iter().map(|it| it.silent_ms)), silences);
        }
    }

    #[test]
    fn a_new_claim_is_not_honoured_while_a_report_without_it_may_be_acted_on() {
        let witness = Witness::default();
        assert_eq!((ping(&witness, 1, 2), ping(&witness, 1, 1)), (2, 2));
        listen(&witness, 600, &[2, 3]);
        assert_eq!(ping(&witness, 1, 3), 2);
        listen(&witness, REPORT_LIFE_MS, &[1, 2, 3]);
        assert_eq!(ping(&witness, 1, 3), 3);
    }
}
