//! What a leader does about its [contact](crate::contacts) with the voters and its followers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

use model::{NodeId, Offset};
use replication::leader::{Eviction, IsrChange};

use super::{Partition, Role};

/// How long appends may use the cached `leased_until` before one of them claims the topic again. A claim tells the
/// voters that the topic gets acks=1 writes, and expires unless it is renewed.
const RENEWAL_MS: i64 = 1_000;

pub(super) struct Contact {
    /// An uptime until which this broker may acknowledge acks=1 writes without waiting for its followers, because the
    /// voters have promised not to replace it early (its lease). The lease may last longer. The value is cached here so
    /// that most appends need no broker-wide lock.
    leased_until: AtomicI64,
    is_cut_off: AtomicBool,
}

impl Default for Contact {
    fn default() -> Self {
        Self { leased_until: i64::MIN.into(), is_cut_off: false.into() }
    }
}

/// How far a follower in the ISR has fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InSyncFollower {
    pub id: NodeId,
    pub end: Offset,
    /// True if it holds the high watermark back.
    pub is_behind: bool,
}

impl Partition {
    /// Claims the topic, and returns true if this broker has its lease.
    pub(super) fn has_lease(&self) -> bool {
        let now = host::clock::uptime();
        if now.0 < self.contact.leased_until.load(Relaxed) {
            return true;
        }
        let until = self.brokers.contacts.lease.lock().claim(self.topic_id, now).min(now.plus_ms(RENEWAL_MS));
        self.contact.leased_until.store(until.0, Relaxed);
        now < until
    }

    /// Returns true if this broker is the leader as far as it knows, but has lost contact with both the voters and an
    /// in-sync follower.
    pub fn is_cut_off(&self) -> bool {
        self.contact.is_cut_off.load(Relaxed)
    }

    /// Returns true if the partition is cut off, and no broker fetches anything from this one.
    pub(super) fn sends_clients_away(&self) -> bool {
        self.is_cut_off() && self.brokers.contacts.is_alone()
    }

    pub(crate) fn set_cut_off(&self, is_cut_off: bool) {
        if self.contact.is_cut_off.swap(is_cut_off, Relaxed) != is_cut_off {
            self.wake();
        }
    }

    /// Returns the followers in the ISR; empty if this broker is not the leader.
    pub(crate) fn in_sync_followers(&self) -> Vec<InSyncFollower> {
        let Role::Leader { leader, .. } = &*self.role.read() else { return Vec::new() };
        let leader = leader.lock();
        let follower = |id: &NodeId| {
            let end = leader.end_of(*id)?;
            Some(InSyncFollower { id: *id, end, is_behind: end.max(leader.high_watermark()) < leader.end() })
        };
        leader.isr().iter().filter_map(follower).collect()
    }

    /// See [`Leader::evict`](replication::leader::Leader::evict).
    pub(crate) fn evict(self: &Arc<Self>, followers: &[NodeId], cause: Eviction) -> Option<IsrChange> {
        self.decide(|leader, _| Ok(leader.evict(followers, cause, &*self.brokers)))?.ok()?
    }
}
