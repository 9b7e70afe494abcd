//! Finds the partitions whose leader has lost both the voters and an in-sync follower, which may have succeeded it.
//!
//! The last survivor of a cluster looks the same from inside, so reads go on.

use std::sync::atomic::Ordering::Relaxed;

use super::{CHECK_MS, Fetches};
use crate::manager::ReplicaManager;

/// A lease that has lapsed for less may be back with the next ping.
const LAPSE_MS: i64 = 1_500;

#[derive(Default)]
pub(super) struct CutOff {
    lapsed_ms: i64,
}

impl CutOff {
    pub(super) fn check(&mut self, replicas: &ReplicaManager, fetches: &Fetches) {
        let contacts = replicas.contacts();
        let has_lapsed = contacts.lease.lock().has_lapsed(host::clock::uptime());
        self.lapsed_ms = if has_lapsed { self.lapsed_ms + CHECK_MS } else { 0 };
        if self.lapsed_ms < LAPSE_MS && !contacts.is_cut_off() {
            return;
        }
        let session_ms = i64::from(replicas.metadata.config().kraft.broker_session_timeout_ms);
        let mut count = 0;
        for partition in replicas.partitions.all() {
            let followers = partition.in_sync_followers();
            let misses_follower = followers.iter().any(|follower| fetches.is_silent(follower.id));
            // Such a partition gets no other leader within the session, so its clients have nowhere to go.
            let is_kept =
                followers.len() < partition.min_insync_replicas() || contacts.lease.lock().keeps(partition.topic_id);
            let limit_ms = if is_kept { session_ms.max(LAPSE_MS) } else { LAPSE_MS };
            let is_cut_off = misses_follower && self.lapsed_ms >= limit_ms;
            partition.set_cut_off(is_cut_off);
            count += usize::from(is_cut_off);
        }
        match (contacts.is_cut_off.swap(count > 0, Relaxed), count) {
            (false, 1..) => tracing::warn!(
                partitions = count,
                "this broker hears neither the controllers nor an in-sync follower; it refuses writes"
            ),
            (true, 0) => tracing::info!("this broker is no longer cut off"),
            _ => {}
        }
    }
}
