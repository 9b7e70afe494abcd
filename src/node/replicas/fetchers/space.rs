//! Decides whether a follower's disk has room for the records that it has fetched. A replica that is being added by a
//! reassignment needs room for the leader's whole log. If it had to stop halfway, the partial replica would be useless,
//! and would only have filled up a healthy disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use host::clock::{self, Instant};
use host::sync::Mutex;
use model::TopicPartition;
use storage::space::{NoRoom, Writer};
use tokio::sync::Notify;

use super::{LeaderFetcher, LocalReplicas};
use crate::partition::{Membership, Partition};

/// How long a follower outside the ISR waits before its next fetch if its disk has no room. It keeps fetching although
/// it cannot append, because each response has the leader's log start offset, below which the follower may delete its
/// records.
pub(super) const PAUSE: Duration = Duration::from_secs(3);
/// The least time between two requests for the sizes of a leader's logs.
const ASK_INTERVAL: Duration = Duration::from_millis(100);
/// When a known size is this old, the leader is asked for it again.
const FRESH_MS: u64 = 5_000;
const FORGOTTEN_MS: u64 = 60_000;

/// Why fetched records are not appended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("its disk is full")]
    DiskFull,
    #[error(transparent)]
    NoRoomForReplica(#[from] NoRoom),
}

/// The sizes of one leader's logs, for the replicas that are being added here.
#[derive(Default)]
pub(super) struct LeaderSizes {
    known: Mutex<BTreeMap<TopicPartition, (u64, Instant)>>,
    wanted: Mutex<BTreeSet<TopicPartition>>,
    on_wanted: Notify,
}

impl LeaderSizes {
    /// Returns the last known size of the leader's log. If that size is missing or old, the leader is asked in the
    /// background.
    fn of(&self, id: &TopicPartition) -> Option<u64> {
        let known = self.known.lock().get(id).copied();
        let is_fresh = known.is_some_and(|(_, at)| at.elapsed_ms() < FRESH_MS);
        if !is_fresh && self.wanted.lock().insert(id.clone()) {
            self.on_wanted.notify_one();
        }
        known.map(|(size, _)| size)
    }

    /// Stores the leader's answer. A log that is missing from the answer keeps its last known size.
    fn note(&self, asked: BTreeSet<TopicPartition>, answer: &BTreeMap<TopicPartition, u64>) {
        let mut known = self.known.lock();
        known.retain(|_, (_, at)| at.elapsed_ms() < FORGOTTEN_MS);
        for id in asked {
            let before = known.get(&id).map_or(0, |(size, _)| *size);
            let size = answer.get(&id).copied().unwrap_or(before);
            known.insert(id, (size, clock::monotonic()));
        }
    }
}

/// Checks that a follower may append `bytes`.
pub(super) fn check(partition: &Partition, bytes: usize, sizes: &LeaderSizes) -> Result<(), Refusal> {
    if bytes == 0 {
        return Ok(());
    }
    let writer = match partition.membership() {
        Membership::InSync => Writer::InSyncFollower,
        Membership::Lagging => Writer::Follower,
        Membership::Adding => {
            let log = partition.log();
            let copied = log.size();
            let left = sizes.of(&partition.id).unwrap_or(0).saturating_sub(copied);
            return Ok(log.disk().volume.claim_room(log.dir(), copied, left.max(bytes as u64))?);
        }
    };
    if partition.has_room_for(writer) { Ok(()) } else { Err(Refusal::DiskFull) }
}

/// Asks the leader for the sizes of the logs that [`check`] needs to know. If the leader does not answer, a new replica
/// keeps copying as long as the disk has room for each single response.
pub(super) async fn ask_for_sizes(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>) {
    loop {
        leader.sizes.on_wanted.notified().await;
        let Some(local) = local.upgrade() else { return };
        let wanted = std::mem::take(&mut *leader.sizes.wanted.lock());
        let answer = local.others.sizes(leader.node, &wanted).await;
        if let Err(error) = &answer {
            tracing::debug!(leader = %leader.node, %error, "the sizes of the leader's logs are not known");
        }
        leader.sizes.note(wanted, &answer.unwrap_or_default());
        drop(local);
        host::task::sleep(ASK_INTERVAL).await;
    }
}
