//! Lists and expires a log's producers, and checks their transactions.

use model::{Offset, ProducerIdAndEpoch, Sequence, Timestamp, TransactionCheck, VerificationGuard};
use replication::producers::{ActiveProducer, ProducerError, Producers};

use super::{Log, Writer};

impl Log {
    /// Returns all active producers, for DescribeProducers (KIP-664).
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.producers.lock().active().collect()
    }

    /// Returns what a replica that begins at `offset` should know of the producers.
    pub fn producers_below(&self, offset: Offset) -> Producers {
        self.producers.lock().below(offset)
    }

    /// As [`Log::producers_below`], for another broker; `None` if this replica cannot be sure.
    ///
    /// An uncommitted batch may be in no other log. Whoever learned of it would drop its retry as a duplicate.
    pub fn sure_producers_below(&self, offset: Offset) -> Option<Producers> {
        let committed = self.high_watermark();
        let is_complete = self.producers_doubted_from().is_none_or(|from| from >= offset);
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
        self.producers.lock().expire(now, expiration)
    }

    /// Writes a snapshot of the producer state, which has reached `end`.
    pub(super) fn snapshot_producers(&self, writer: &mut Writer, end: Offset) -> std::io::Result<()> {
        self.producers.lock().set_end_offset(end);
        writer.snapshots.take_with(&self.partition_dir, end, || self.producers.lock().to_snapshot())
    }
}
