//! Finds the partitions that are *cut off*: their leader has lost contact with both the voters and an in-sync follower.
//! That follower may have become the new leader.
//!
//! The leader of such a partition cannot acknowledge new writes, so it refuses those with acks=1 or acks=all instead of
//! letting them wait. A producer uses one connection for all its partitions on a broker, and gets its responses in
//! order, so a waiting write would hold up the writes to other partitions too.
//!
//! Reads continue. To the last surviving broker of a cluster, the loss of all other nodes looks the same as being cut
//! off, and that broker should still serve its records.

use std::sync::atomic::Ordering::Relaxed;

use super::{CHECK_MS, Fetches};
use crate::manager::ReplicaManager;

/// How long this broker must have been without a lease before a partition can count as cut off. The lease is the
/// voters' promise not to replace this broker early. After a shorter lapse, the next ping may still renew it.
const LAPSE_MS: i64 = 1_500;

#[derive(Default)]
pub(super) struct CutOff {
    lapsed_ms: i64,
    /// For how long the lease has been lapsed while some broker was still fetching from this broker.
    fetched_ms: i64,
}

impl CutOff {
    /// A follower is silent when it has not fetched for `patience_ms`.
    pub(super) fn check(&mut self, replicas: &ReplicaManager, fetches: &Fetches, patience_ms: i64) {
        let contacts = replicas.contacts();
        let has_lapsed = contacts.lease.lock().has_lapsed(host::clock::uptime());
        self.lapsed_ms = if has_lapsed { self.lapsed_ms + CHECK_MS } else { 0 };
        self.fetched_ms = if has_lapsed && !fetches.are_all_silent() { self.fetched_ms + CHECK_MS } else { 0 };
        let had_partitions = contacts.has_cut_off_partitions();
        if self.lapsed_ms < LAPSE_MS && !had_partitions {
            return;
        }
        // Find out whether any broker still fetches from this one. A follower counts as fetching for `patience_ms`
        // after its last fetch, even if all links have been cut since. So there is proof of a new fetch only once some
        // follower has counted as fetching for longer than that.
        let serves_others = self.fetched_ms > patience_ms;
        let session_ms = i64::from(replicas.metadata.config().kraft.broker_session_timeout_ms);
        let mut cut_off = Vec::new();
        for partition in replicas.partitions.all() {
            let followers = partition.in_sync_followers();
            let misses_follower = followers.iter().any(|follower| fetches.is_silent(follower.id));
            // `is_kept` means that the controller will not elect another leader for this partition before this broker's
            // session expires. Until then the links may recover, so let the partition's writes wait. But do not wait
            // that long if other brokers still fetch from this one: the waiting writes would hold up writes to
            // partitions that work.
            let is_kept = !model::may_leave_isr_early(followers.len(), partition.min_insync_replicas())
                || contacts.lease.lock().keeps(partition.topic_id);
            let limit_ms = if is_kept && !serves_others { session_ms.max(LAPSE_MS) } else { LAPSE_MS };
            let is_cut_off = misses_follower && self.lapsed_ms >= limit_ms;
            partition.set_cut_off(is_cut_off);
            if is_cut_off {
                cut_off.push(partition);
            }
        }
        match (had_partitions, cut_off.len()) {
            (false, count @ 1..) => {
                contacts.set_cut_off_since(Some(host::clock::uptime()));
                tracing::warn!(
                    partitions = count,
                    "this broker hears neither the controllers nor an in-sync follower; it refuses writes there"
                );
            }
            (true, 0) => {
                contacts.set_cut_off_since(None);
                tracing::info!("this broker is no longer cut off");
            }
            _ => {}
        }
        let is_alone = !cut_off.is_empty() && fetches.are_all_silent();
        let was_alone = contacts.is_alone.swap(is_alone, Relaxed);
        if is_alone && !was_alone {
            // The writes that wait for the followers fail now.
            cut_off.iter().for_each(|partition| partition.wake());
        }
    }
}
