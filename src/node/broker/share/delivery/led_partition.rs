//! A share partition on its leader: the state that requests and the partition's task share.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use model::{ApiError, ErrorCode, LeaderEpoch};
use parking_lot::Mutex;
use replicas::{Partition, Watchers};
use share::{Acknowledgement, Acquisition, Demand, LogRead, Rules, SharePartition};
use share_state::SharePartitionKey;
use telemetry::Counter;
use tokio::sync::{Notify, oneshot};

use super::{Member, with_message};

/// Tells a request the result of the write that stores its acknowledgements.
pub(super) type Reply = oneshot::Sender<Result<(), ApiError>>;

pub(super) struct LedPartition {
    pub key: SharePartitionKey,
    pub replica: Arc<Partition>,
    pub phase: Mutex<Phase>,
    /// A fetch holds this lock from the time it chooses the offsets to read until it has acquired those records. So no
    /// two fetches read the same batches.
    pub fetch_lock: tokio::sync::Mutex<()>,
    /// The fetches that wait for the load, for released records, or for room among the records in flight.
    pub fetches: Watchers,
    /// Wakes the partition's task.
    pub changed: Notify,
    pub expired_locks: Counter,
    /// The latest leader epoch up to which this broker is known to have been the leader without interruption.
    led_in: AtomicI32,
}

pub(super) enum Phase {
    Loading,
    /// The state is loaded. `replies` are the requests that wait for the next write.
    Active {
        records: SharePartition,
        replies: Vec<Reply>,
    },
    /// The share partition has been unloaded. If there is an error, the waiting fetches get it. Otherwise they load the
    /// share partition again.
    Ended(Option<ErrorCode>),
}

/// The write that makes acknowledgements durable.
pub struct PendingWrite(oneshot::Receiver<Result<(), ApiError>>);

impl PendingWrite {
    /// Waits for the share coordinator.
    pub async fn stored(self) -> Result<(), ApiError> {
        self.0.await.unwrap_or_else(|_| Err(with_message(ErrorCode::NotLeaderOrFollower)))
    }
}

impl LedPartition {
    pub fn new(key: SharePartitionKey, replica: Arc<Partition>) -> Self {
        Self {
            key,
            led_in: AtomicI32::new(replica.leader_epoch().0),
            replica,
            phase: Mutex::new(Phase::Loading),
            fetch_lock: tokio::sync::Mutex::new(()),
            fetches: Watchers::default(),
            changed: Notify::new(),
            expired_locks: Counter::default(),
        }
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.led_in.load(Ordering::Relaxed))
    }

    /// Returns true if this broker has led the partition without interruption since the share partition was loaded. A
    /// broker may skip intermediate states of the metadata. So if the leader epoch has jumped, say from 5 to 7, another
    /// broker may have led the partition in epoch 6, and the result is false.
    pub fn is_still_led(&self) -> bool {
        let epoch = self.replica.leader_epoch().0;
        let before = self.led_in.swap(epoch, Ordering::Relaxed);
        self.replica.is_leader() && epoch.saturating_sub(before) <= 1
    }

    /// Calls `call` if the share partition is active.
    pub fn with_records<T>(&self, call: impl FnOnce(&mut SharePartition) -> T) -> Option<T> {
        match &mut *self.phase.lock() {
            Phase::Active { records, .. } => Some(call(records)),
            Phase::Loading | Phase::Ended(_) => None,
        }
    }

    pub fn has_ended(&self) -> bool {
        matches!(*self.phase.lock(), Phase::Ended(_))
    }

    /// Ends the share partition. Acknowledgements that were not yet sent to the coordinator fail.
    pub fn end(&self, error: Option<ErrorCode>) {
        let mut phase = self.phase.lock();
        if !matches!(*phase, Phase::Ended(_)) {
            *phase = Phase::Ended(error);
        }
        drop(phase);
        self.changed.notify_one();
        self.fetches.wake();
    }

    /// Ends the share partition if it is idle, so that no state is lost.
    pub fn end_if_settled(&self) {
        let mut phase = self.phase.lock();
        if matches!(&*phase, Phase::Active { records, .. } if records.is_settled()) {
            *phase = Phase::Ended(None);
            drop(phase);
            self.end(None);
        }
    }

    pub fn acquire(&self, member: &Member, demand: &Demand, read: &LogRead, rules: &Rules) -> Option<Acquisition> {
        let acquired = self.with_records(|records| {
            let before = records.next_expiry();
            let acquisition = (!member.has_left()).then(|| records.acquire(demand, read, host::clock::uptime(), rules));
            (acquisition, records.next_expiry() != before || records.has_unwritten_changes())
        });
        let (acquisition, concerns_task) = acquired?;
        if concerns_task {
            self.changed.notify_one();
        }
        acquisition
    }

    /// Returns `None` unless the share partition is active.
    pub fn acknowledge(
        &self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        rules: &Rules,
    ) -> Option<Result<Option<PendingWrite>, ApiError>> {
        let mut phase = self.phase.lock();
        let Phase::Active { records, replies } = &mut *phase else { return None };
        let pending = records.acknowledge(member, acknowledgements, host::clock::uptime(), rules).map(|needs_write| {
            needs_write.then(|| {
                let (reply, pending) = oneshot::channel();
                replies.push(reply);
                PendingWrite(pending)
            })
        });
        drop(phase);
        self.changed.notify_one();
        Some(pending)
    }

    /// Releases the records that a member has acquired. Does not release them if `is_back` says that the member has
    /// opened a new session, because they may have been acquired in that new session.
    pub fn release(&self, member: &str, rules: &Rules, is_back: impl FnOnce() -> bool) {
        let released = self.with_records(|records| !is_back() && records.release(member, host::clock::uptime(), rules));
        if released == Some(true) {
            self.fetches.wake();
        }
        // Wake the task in any case: this may have been the group's last session.
        self.changed.notify_one();
    }
}
