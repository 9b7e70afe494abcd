//! A queue of transactions that wait for verification. All of them have the same broker as their coordinator. The
//! transactions are sent in batches, with one request in flight at a time (KIP-890, `AddPartitionsToTxnManager`).

use std::collections::VecDeque;

use model::{ErrorCode, ProducerIdAndEpoch, TopicPartition};

/// Once a request contains this many partitions, no more transactions are added to it.
const MAX_PARTITIONS: usize = 10_000;

/// A transaction to be verified, and the waiter that receives the result.
#[derive(Debug, PartialEq, Eq)]
pub struct UnverifiedTransaction<W> {
    /// The transactional id.
    pub id: String,
    /// The producer.
    pub producer: ProducerIdAndEpoch,
    /// True if the coordinator should add the partitions to the transaction. If false, the coordinator only verifies
    /// that the client has added them.
    pub adds_partitions: bool,
    /// The partitions.
    pub partitions: Vec<TopicPartition>,
    /// The receiver of the result.
    pub waiter: W,
}

/// The queue for one coordinating broker. When [`VerificationQueue::add`] returns true, call
/// [`VerificationQueue::next_request`] and send the returned transactions. Repeat after each response until no
/// transactions are returned.
#[derive(Debug)]
pub struct VerificationQueue<W> {
    waiting: VecDeque<UnverifiedTransaction<W>>,
    is_sending: bool,
}

impl<W> Default for VerificationQueue<W> {
    fn default() -> Self {
        Self { waiting: VecDeque::new(), is_sending: false }
    }
}

impl<W> VerificationQueue<W> {
    /// Adds a transaction. Returns true if the caller has to start sending.
    ///
    /// Each transactional id is queued at most once, which bounds the queue by the number of producers. If the id is
    /// already queued, one of the two transactions is dropped, and `reject` is called with its waiter and an error:
    ///
    /// - If the producer epochs differ, the transaction with the lower epoch gets INVALID_PRODUCER_EPOCH.
    /// - If they are equal, the client has retried, so the queued transaction gets NETWORK_EXCEPTION.
    pub fn add(&mut self, new: UnverifiedTransaction<W>, reject: impl FnOnce(W, ErrorCode)) -> bool {
        match self.waiting.iter_mut().find(|waiting| waiting.id == new.id) {
            None => self.waiting.push_back(new),
            Some(waiting) if new.producer.epoch < waiting.producer.epoch => {
                reject(new.waiter, ErrorCode::InvalidProducerEpoch);
            }
            Some(waiting) => {
                let is_fenced = waiting.producer.epoch < new.producer.epoch;
                let error = if is_fenced { ErrorCode::InvalidProducerEpoch } else { ErrorCode::NetworkException };
                reject(std::mem::replace(waiting, new).waiter, error);
            }
        }
        !std::mem::replace(&mut self.is_sending, true)
    }

    /// Returns the transactions that wait for a request.
    pub fn waiting(&self) -> impl Iterator<Item = &UnverifiedTransaction<W>> {
        self.waiting.iter()
    }

    /// Returns the transactions for the next request; call it once the previous request has completed. If the result is
    /// empty, the caller stops sending.
    pub fn next_request(&mut self) -> Vec<UnverifiedTransaction<W>> {
        let mut partitions = 0;
        let fitting = self.waiting.iter().take_while(|transaction| {
            let has_room = partitions < MAX_PARTITIONS;
            partitions += transaction.partitions.len();
            has_room
        });
        let count = fitting.count();
        self.is_sending = count > 0;
        self.waiting.drain(..count).collect()
    }
}

#[cfg(test)]
mod tests {
    use model::{ProducerEpoch, ProducerId};

    use super::*;

    fn transaction(id: &str, epoch: i16, waiter: u32, partitions: i32) -> UnverifiedTransaction<u32> {
        UnverifiedTransaction {
            id: id.to_owned(),
            producer: ProducerIdAndEpoch { id: ProducerId(1), epoch: ProducerEpoch(epoch) },
            adds_partitions: true,
            partitions: (0..partitions).map(|index| TopicPartition::new("t", index)).collect(),
            waiter,
        }
    }

    /// Adds a transaction, and returns the waiter that was rejected as a result, if any.
    fn add(queue: &mut VerificationQueue<u32>, id: &str, epoch: i16, waiter: u32) -> Option<(u32, ErrorCode)> {
        let mut rejected = None;
        queue.add(transaction(id, epoch, waiter, 1), |waiter, error| rejected = Some((waiter, error)));
        rejected
    }

    fn waiters(sent: &[UnverifiedTransaction<u32>]) -> Vec<u32> {
        sent.iter().map(|transaction| transaction.waiter).collect()
    }

    #[test]
    fn transactions_are_collected_while_a_request_is_in_flight() {
        let mut queue = VerificationQueue::default();
        let unexpected = |_, _| panic!("a transaction was unexpectedly rejected");
        assert!(queue.add(transaction("a", 0, 1, 1), unexpected), "the first caller should be told to start sending");
        assert_eq!(waiters(&queue.next_request()), [1]);
        assert!(!queue.add(transaction("b", 0, 2, 1), unexpected));
        assert!(!queue.add(transaction("a", 0, 3, 1), unexpected));
        assert_eq!(waiters(&queue.next_request()), [2, 3]);
        assert!(queue.next_request().is_empty());
        assert!(queue.add(transaction("b", 0, 4, 1), unexpected), "sending should restart after the queue was drained");
    }

    #[test]
    fn a_transactional_id_is_queued_at_most_once() {
        let mut queue = VerificationQueue::default();
        assert_eq!(add(&mut queue, "a", 3, 1), None);
        assert_eq!(add(&mut queue, "a", 3, 2), Some((1, ErrorCode::NetworkException)), "a retry should evict waiter 1");
        assert_eq!(add(&mut queue, "a", 4, 3), Some((2, ErrorCode::InvalidProducerEpoch)));
        assert_eq!(add(&mut queue, "a", 3, 4), Some((4, ErrorCode::InvalidProducerEpoch)), "epoch 3 should be fenced");
        assert_eq!(waiters(&queue.next_request()), [3]);
    }

    #[test]
    fn requests_have_a_limited_size() {
        let mut queue = VerificationQueue::default();
        for (waiter, id) in (0..).zip(["a", "b", "c"]) {
            queue.add(transaction(id, 0, waiter, 6_000), |_, _| panic!("a transaction was unexpectedly rejected"));
        }
        assert_eq!(waiters(&queue.next_request()), [0, 1]);
        assert_eq!(waiters(&queue.next_request()), [2]);
    }
}
