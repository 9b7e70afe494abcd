//! Records what this broker hears from the other nodes: the voters' answers to its pings, and its followers' fetches.
//! `contact_watch.rs` uses these records to detect broken links.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

use host::sync::Mutex;
use model::{NodeId, Timestamp};
use replication::lease::Lease;
use wire::own_fields::{Complaint, Ping};

/// What this broker has heard, and what it has to say in its pings.
#[derive(Default)]
pub struct Contacts {
    /// The topics that this broker has claimed for `acks=1` writes, and the leases that the voters have granted.
    pub lease: Mutex<Lease>,
    /// The followers that have fetched since the last check.
    pub(crate) fetched: Mutex<BTreeSet<NodeId>>,
    /// The followers' reports that they cannot fetch, which the voters have passed on since the last check.
    pub(crate) complaints: Mutex<BTreeMap<NodeId, Complaint>>,
    /// The problems that this broker reports in its own pings: unreachable leaders, and a stalled disk.
    pub(crate) own: Mutex<Complaint>,
    pub(crate) is_alone: AtomicBool,
    /// The uptime at which this broker began to have *cut-off* partitions, or 0 if it has none. A partition is cut off
    /// if its leader has lost contact with both the voters and an in-sync follower. Each fetch reads this value, so it
    /// is an atomic and needs no lock.
    cut_off_since: AtomicI64,
}

impl Contacts {
    /// Returns the next ping, without the id and the epoch of its sender.
    pub fn ping(&self) -> Ping {
        let (claims, claims_version) = self.lease.lock().claims();
        let Complaint { lost_leaders, has_stalled_disk, .. } = self.own.lock().clone();
        Ping { claims, claims_version, lost_leaders, has_stalled_disk, ..Default::default() }
    }

    /// Takes the complaints in a voter's response.
    pub fn note_complaints(&self, complaints: &[Complaint]) {
        for complaint in complaints {
            self.complaints.lock().insert(complaint.broker_id, complaint.clone());
        }
    }

    /// Notes a fetch request of a follower.
    pub fn note_fetch(&self, follower: NodeId) {
        self.fetched.lock().insert(follower);
    }

    /// Returns the uptime since which some partition [is cut off](crate::Partition::is_cut_off); `None` if none is.
    pub fn cut_off_since(&self) -> Option<Timestamp> {
        let since = self.cut_off_since.load(Relaxed);
        (since != 0).then_some(Timestamp(since))
    }

    pub(crate) fn set_cut_off_since(&self, since: Option<Timestamp>) {
        self.cut_off_since.store(since.map_or(0, |since| since.0), Relaxed);
    }

    /// Returns true if any partition is cut off.
    pub fn has_cut_off_partitions(&self) -> bool {
        self.cut_off_since().is_some()
    }

    /// Returns true if any partition [is cut off](crate::Partition::is_cut_off), and no broker fetches from this one.
    pub fn is_alone(&self) -> bool {
        self.is_alone.load(Relaxed)
    }
}
