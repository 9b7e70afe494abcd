//! Decides whether a follower has room for what it has fetched. A replica that a reassignment adds needs room for the
//! leader's whole log: half a copy would only bring a healthy disk near to its marks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use host::sync::Mutex;
use model::TopicPartition;
use storage::space::{NoRoom, Work, Writer};
use tokio::sync::Notify;

use super::{LeaderFetcher, LocalReplicas};
use crate::partition::{Membership, Partition};

/// How long a follower without room waits. It fetches all the same, to learn which records it may delete.
pub(super) const PAUSE: Duration = Duration::from_secs(3);
/// The least time between two requests for the sizes of a leader's logs.
const ASK_INTERVAL: Duration = Duration::from_secs(5);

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
    known: Mutex<BTreeMap<TopicPartition, u64>>,
    wanted: Mutex<BTreeSet<TopicPartition>>,
    on_wanted: Notify,
}

impl LeaderSizes {
    /// Returns what is known now, and has the leader asked.
    fn of(&self, id: &TopicPartition) -> Option<u64> {
        if self.wanted.lock().insert(id.clone()) {
            self.on_wanted.notify_one();
        }
        self.known.lock().get(id).copied()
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
            return Ok(log.disk().volume.check_room(Work::Copy, copied, left.max(bytes as u64))?);
        }
    };
    if partition.has_room_for(writer) { Ok(()) } else { Err(Refusal::DiskFull) }
}

/// Asks the leader for the sizes that [`check`] has wanted. Without an answer, a copy goes on for as long as it has room.
pub(super) async fn ask_for_sizes(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>) {
    loop {
        leader.sizes.on_wanted.notified().await;
        let Some(local) = local.upgrade() else { return };
        let wanted = std::mem::take(&mut *leader.sizes.wanted.lock());
        match local.others.sizes(leader.node, &wanted).await {
            Ok(sizes) => *leader.sizes.known.lock() = sizes,
            Err(error) => {
                tracing::debug!(leader = %leader.node, %error, "the sizes of the leader's logs are not known")
            }
        }
        drop(local);
        host::task::sleep(ASK_INTERVAL).await;
    }
}
