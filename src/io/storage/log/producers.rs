//! Lists and expires a log's producers, and checks their transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use host::sync::{Mutex, MutexGuard};
use model::{Offset, ProducerId, ProducerIdAndEpoch, Sequence, Timestamp, TransactionCheck, VerificationGuard};
use replication::producers::{ActiveProducer, ProducerError, Producers};

use super::{Log, Writer};
use crate::producer_budget::ProducerBudget;

/// The producer state of a log. It is changed under the log's writer lock. Only the update after an advance of the high
/// watermark goes without that lock, because it must not wait for a write.
#[derive(Debug)]
pub(super) struct ProducerState {
    state: Mutex<Producers>,
    first_unstable: AtomicI64,
    /// The number of producers that `budget` counts for this log.
    held: AtomicUsize,
    budget: Arc<ProducerBudget>,
}

impl Drop for ProducerState {
    fn drop(&mut self) {
        self.budget.recount(self.held(), 0);
    }
}

impl ProducerState {
    pub(super) fn new(mut producers: Producers, budget: Arc<ProducerBudget>) -> Self {
        budget.fit(&mut producers, 0);
        budget.recount(0, producers.held());
        let first_unstable = first_unstable_of(&producers).into();
        Self { first_unstable, held: producers.held().into(), state: Mutex::new(producers), budget }
    }

    pub(super) fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Tells the budget if the number of producers has changed. The caller holds the lock of `producers`.
    pub(super) fn recount(&self, producers: &Producers) {
        if producers.held() != self.held() {
            self.budget.recount(self.held.swap(producers.held(), Ordering::Relaxed), producers.held());
        }
    }

    /// Locks the state for a query or a minor change. The change must not open or end a transaction. If it may change
    /// the number of producers, the caller must call `recount` before it releases the lock.
    pub(super) fn lock(&self) -> MutexGuard<'_, Producers> {
        self.state.lock()
    }

    /// Changes the state, and publishes its first unstable offset.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Producers) -> T) -> T {
        let mut producers = self.state.lock();
        let result = change(&mut producers);
        self.first_unstable.store(first_unstable_of(&producers), Ordering::Release);
        self.recount(&producers);
        result
    }

    /// Replaces the producer state, and calls `publish` under the same lock. `publish` must show the matching records
    /// to readers, and return the new high watermark. During the switch, the last stable offset stays at or below the
    /// start of every transaction that is open in either the old or the new state.
    pub(super) fn replace_during(&self, mut new: Producers, publish: impl FnOnce() -> Offset) {
        self.budget.fit(&mut new, self.held());
        self.change(|producers| {
            self.first_unstable.fetch_min(first_unstable_of(&new), Ordering::AcqRel);
            new.on_high_watermark(publish());
            *producers = new;
        });
    }

    /// The first offset of the oldest transaction that is open or whose marker is not replicated yet; `i64::MAX` if
    /// there is none. Takes no lock.
    pub(super) fn first_unstable(&self) -> i64 {
        self.first_unstable.load(Ordering::Acquire)
    }
}

fn first_unstable_of(producers: &Producers) -> i64 {
    producers.first_unstable_offset().map_or(i64::MAX, |offset| offset.0)
}

impl Log {
    /// Returns all active producers, for DescribeProducers (KIP-664).
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.producers.lock().active().collect()
    }

    /// Returns the producer state for a replica whose log begins at `offset`.
    pub fn producers_below(&self, offset: Offset) -> Producers {
        self.producers.lock().below(offset)
    }

    /// Like [`Log::producers_below`], for sending to another broker. Returns `None` if the state may be incomplete, or
    /// includes an uncommitted batch.
    ///
    /// An uncommitted batch may exist only in this log. If the other broker had that batch in its producer state, it
    /// would discard the producer's retry as a duplicate, although it lacks the records.
    pub fn sure_producers_below(&self, offset: Offset) -> Option<Producers> {
        let committed = self.high_watermark();
        let is_complete = self.repair().producers_invalid_from().is_none_or(|from| from >= offset);
        is_complete.then(|| self.producers_below(offset)).filter(|it| it.last_offsets().all(|last| last < committed))
    }

    /// Starts the verification of a producer's transaction (KIP-890), unless the transaction is already open in this
    /// log: see [`Producers::start_verification`](replication::producers::Producers::start_verification).
    ///
    /// `adds_partition` is true if the leader adds the partition to the transaction (transaction version 2).
    ///
    /// # Errors
    /// The producer is fenced.
    pub fn start_verification(
        &self,
        producer: ProducerIdAndEpoch,
        sequence: Sequence,
        adds_partition: bool,
        now: Timestamp,
    ) -> Result<TransactionCheck, ProducerError> {
        let guard = VerificationGuard(u64::from_ne_bytes(host::random::bytes()));
        let _writer = self.writer.lock();
        self.producers.lock().start_verification(producer, sequence, adds_partition, guard, now)
    }

    /// Returns true if the oldest open transaction has had no append for `max_transaction_ms` plus five minutes.
    pub fn has_late_transaction(&self, now: Timestamp, max_transaction_ms: i64) -> bool {
        self.producers.lock().has_late_transaction(now, max_transaction_ms)
    }

    /// Expires producers that have been idle for `producer.id.expiration.ms`. Returns how many expired.
    pub fn expire_producers(&self, now: Timestamp) -> usize {
        let expiration = self.config.load().producer_expiration_ms;
        let _writer = self.writer.lock();
        self.producers.change(|producers| producers.expire(now, expiration))
    }

    /// Returns true if the log has the state of a producer.
    pub fn knows_producer(&self, id: ProducerId) -> bool {
        self.producers.lock().knows(id)
    }

    /// Records the current time, so that later calls can tell which producers are idle. If `forgets` is true, also
    /// removes the producers that have been idle for `idle_ms`, and returns their number. Does nothing while the disk
    /// is slow.
    pub fn age_producers(&self, idle_ms: i64, forgets: bool) -> usize {
        if self.producers.held() == 0 || self.disk.is_slow() {
            return 0;
        }
        let _writer = self.writer.lock();
        let uptime = host::clock::uptime();
        self.producers.change(|producers| {
            let before = producers.held();
            producers.note_time(uptime, idle_ms);
            if forgets {
                producers.forget_idle(uptime, host::clock::now(), idle_ms);
            }
            before - producers.held()
        })
    }

    /// Writes a snapshot of the producer state, which has reached `end`.
    pub(super) fn snapshot_producers(&self, writer: &mut Writer, end: Offset) -> std::io::Result<()> {
        self.producers.lock().set_end_offset(end);
        writer.snapshots.take_with(&self.partition_dir, end, || self.producers.lock().to_snapshot())
    }
}
