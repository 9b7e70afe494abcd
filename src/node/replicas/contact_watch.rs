//! Checks periodically whether this broker is still in contact with the voters (the controllers) and with its
//! followers. The check measures time by counting its own runs, so that a pause of this broker is not mistaken for
//! silence of the other nodes.
//!
//! | do the voters answer? | do the followers fetch? | what the leader does |
//! |---|---|---|
//! | yes | yes | It acknowledges acks=1 writes without waiting for the followers (`replication::lease`). |
//! | no | yes | It acknowledges writes only once the ISR has the records. |
//! | no | an in-sync follower does not | It refuses new acks=1 and acks=all writes to that follower's partitions, which are called *cut off* (`cut_off.rs`). |
//! | no | no follower does | It also fails the writes that are waiting, and sends its clients away. The broker is called *alone*. |
//! | yes | some have told the voters that they cannot | It removes those followers from the ISR, or hands over its leadership (`followers.rs`). |

mod cut_off;
mod followers;
mod slow;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::NodeId;
use wire::own_fields::Complaint;

use self::cut_off::CutOff;
use self::followers::LostFollowers;
use self::slow::SlowFollowers;
use crate::manager::ReplicaManager;
use crate::partition::Partition;

/// The time between two checks.
const CHECK_MS: i64 = 500;
/// How much later than `replica.fetch.wait.max.ms` a follower's next fetch may come.
const LATE_MS: i64 = 1_500;

/// Acts on the [`Contacts`](crate::contacts::Contacts).
#[derive(Default)]
pub struct ContactWatch {
    fetches: Fetches,
    cut_off: CutOff,
    lost: LostFollowers,
    slow: SlowFollowers,
}

/// The brokers that have recently fetched from this broker. The value is a countdown in milliseconds: a broker that
/// does not fetch again within that time counts as silent.
#[derive(Default)]
struct Fetches(BTreeMap<NodeId, i64>);

impl Fetches {
    fn is_silent(&self, follower: NodeId) -> bool {
        !self.0.contains_key(&follower)
    }

    fn are_all_silent(&self) -> bool {
        self.0.is_empty()
    }
}

impl ContactWatch {
    /// Call it twice a second. Returns the partitions that this broker should hand over.
    pub fn check(&mut self, replicas: &ReplicaManager) -> Vec<Arc<Partition>> {
        let contacts = replicas.contacts();
        let lost_leaders = replicas.fetchers.lost_leaders();
        let has_stalled_disk = replicas.logs.dirs().any(|dir| dir.is_online() && dir.disk().is_stalled());
        *contacts.own.lock() = Complaint { lost_leaders, has_stalled_disk, ..Default::default() };
        let lag_max_ms = replicas.metadata.config().replication.lag_time_max_ms;
        contacts.lease.lock().expire_claims(host::clock::uptime(), lag_max_ms);

        let patience_ms = i64::from(replicas.metadata.config().replication.fetch_wait_max_ms) + LATE_MS;
        self.fetches.0.retain(|_, left_ms| {
            *left_ms -= CHECK_MS;
            *left_ms > 0
        });
        let fetched = std::mem::take(&mut *contacts.fetched.lock());
        self.fetches.0.extend(fetched.into_iter().map(|follower| (follower, patience_ms)));

        self.cut_off.check(replicas, &self.fetches, patience_ms);
        self.slow.check(replicas, patience_ms);
        self.lost.check(replicas, &self.fetches)
    }
}
