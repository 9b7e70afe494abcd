//! An idempotent producer that remembers its acknowledgements across crashes of the broker, and sends unacknowledged
//! batches again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use anyhow::{Context, Result};
use seed::Dice;

use super::{PARTITIONS, TOPIC};
use crate::kit::stopwatch;
use crate::pause;
use crate::raw::{Connection, Producer, admin, batch, frames};

/// Describes what the producers write, and to which topic.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub topic: &'static str,
    pub partitions: i32,
    /// Highest number of records in a batch.
    pub max_batch: u64,
    /// Makes a batch. Arguments are the producer's number, the first record's number, the record count, the
    /// producer state, and a random number generator.
    pub make: fn(usize, u64, u64, Producer, &mut Dice) -> Result<Vec<u8>>,
}

/// Numbered values without keys. The broker must keep all of them.
pub const RAW: Workload = Workload { topic: TOPIC, partitions: PARTITIONS, max_batch: 20, make: raw };

/// Maximum number of batches in flight. A broker detects duplicates only among a producer's last five batches.
pub const IN_FLIGHT: usize = 5;

/// An unacknowledged batch. Every retry sends the same bytes.
#[derive(Debug)]
struct Pending {
    first: u64,
    count: u64,
    batch: Vec<u8>,
}

/// One producer; its records are numbered 0, 1, 2, ... without a gap.
///
/// Call [`Load::run`] against a running broker until the broker is killed, and again after its restart:
/// unacknowledged batches are sent first, in their order. Then compare the log with [`Load::acks`].
#[derive(Debug)]
pub struct Load {
    workload: Workload,
    pub number: usize,
    pub partition: i32,
    id: (i64, i16),
    next: u64,
    pending: VecDeque<Pending>,
    /// First record number, number of records, and base offset of each acknowledged batch.
    acks: Vec<(u64, u64, i64)>,
    /// Number of acknowledged records, for other threads.
    progress: Arc<AtomicU64>,
    /// Description of an unexpected error response, which fails the test.
    pub fault: Option<String>,
}

impl Load {
    /// Creates a producer with a new producer id.
    ///
    /// # Errors
    /// No producer id is assigned.
    pub fn new(workload: Workload, number: usize, connection: &mut Connection) -> Result<Self> {
        let partition = i32::try_from(number)? % workload.partitions;
        let id = admin::producer_id(connection)?;
        Ok(Self {
            workload,
            number,
            partition,
            id,
            next: 0,
            pending: VecDeque::new(),
            acks: Vec::new(),
            progress: Arc::default(),
            fault: None,
        })
    }

    /// Returns a producer that has already sent `sent` records and received the acknowledgements `acks`.
    #[cfg(test)]
    pub fn remembered(workload: Workload, number: usize, sent: u64, acks: Vec<(u64, u64, i64)>) -> Self {
        Self {
            workload,
            number,
            partition: 0,
            id: (0, 0),
            next: sent,
            pending: VecDeque::new(),
            acks,
            progress: Arc::default(),
            fault: None,
        }
    }

    /// Returns the number of acknowledged records. Acknowledgements come in order, so these are the oldest records.
    pub fn acknowledged(&self) -> u64 {
        self.acks.last().map_or(0, |(first, count, _)| first + count)
    }

    /// Returns [`Load::acknowledged`] as a counter that other threads can read during a run.
    pub fn progress(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.progress)
    }

    pub fn unacknowledged(&self) -> u64 {
        self.next - self.acknowledged()
    }

    /// Returns the number of records that were ever sent.
    pub fn sent(&self) -> u64 {
        self.next
    }

    /// Returns the first record number, the number of records, and the base offset of each acknowledged batch.
    pub fn acks(&self) -> &[(u64, u64, i64)] {
        &self.acks
    }

    /// Produces until `stop` is set or the connection breaks. Unacknowledged batches are sent first, in their order.
    pub fn run(&mut self, address: &str, rng: Dice, stop: &AtomicBool) {
        // Ignore the result: the connection breaks whenever the broker is killed. Error responses are kept in `fault`.
        let _ = self.produce(address, rng, stop);
    }

    fn produce(&mut self, address: &str, mut rng: Dice, stop: &AtomicBool) -> Result<()> {
        let mut connection = Connection::open(address)?;
        let (mut in_flight, mut is_first_response) = (0, true);
        loop {
            while in_flight < IN_FLIGHT {
                if in_flight == self.pending.len() && stop.load(Ordering::Relaxed) {
                    break;
                }
                let (topic, partition) = (self.workload.topic, self.partition);
                let batch = self.batch(in_flight, &mut rng)?;
                connection.send(&mut frames::produce(topic, -1, &[(partition, batch)])?)?;
                in_flight += 1;
            }
            if in_flight == 0 {
                return Ok(());
            }
            let (_, parts) = frames::decode_produce(connection.receive()?)?;
            let (_, code, offset) = parts.first().copied().context("the response has no partition")?;
            // NOT_ENOUGH_REPLICAS: a producer that has expired during a restart must retry once.
            if std::mem::take(&mut is_first_response) && code == 19 {
                for _ in 1..std::mem::take(&mut in_flight) {
                    connection.receive()?;
                }
                continue;
            }
            if code != 0 {
                self.fault = Some(format!("producer {} got error {code}", self.number));
                return Ok(());
            }
            self.acknowledge(offset)?;
            in_flight -= 1;
            // Pause now and then to keep the log small: the test reads all of it again after each crash.
            if rng.below(8) == 0 {
                pause::short();
            }
        }
    }

    /// Returns the number of unacknowledged batches.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Returns the unacknowledged batch with this index, counted from the oldest. Creates a new batch if `index` equals
    /// [`Load::pending`].
    ///
    /// # Errors
    /// The batch cannot be made.
    pub fn batch(&mut self, index: usize, rng: &mut Dice) -> Result<&[u8]> {
        if index == self.pending.len() {
            self.make(rng)?;
        }
        Ok(&self.pending.get(index).context("no pending batch has this index")?.batch)
    }

    /// Marks the oldest unacknowledged batch as acknowledged at this offset.
    ///
    /// # Errors
    /// No batch is pending.
    pub fn acknowledge(&mut self, offset: i64) -> Result<()> {
        let done = self.pending.pop_front().context("got an acknowledgement, but no batch is pending")?;
        self.acks.push((done.first, done.count, offset));
        self.progress.store(self.acknowledged(), Ordering::Release);
        Ok(())
    }

    pub fn topic(&self) -> &'static str {
        self.workload.topic
    }

    /// Forgets acknowledgements at and above `end`, the log end offset after a power cut, so that losing these records
    /// does not fail the test.
    pub fn forget_from(&mut self, end: i64) {
        self.acks.retain(|(_, _, base)| *base < end);
    }

    /// Resets this producer after a power cut: it discards its pending batches, and continues after its last surviving
    /// record. `offsets` lists the offsets of all its surviving records.
    pub fn resume_after(&mut self, offsets: &[i64]) {
        for offset in offsets.iter().skip(usize::try_from(self.acknowledged()).unwrap_or(usize::MAX)) {
            self.acks.push((self.acknowledged(), 1, *offset));
        }
        self.next = self.acknowledged();
        self.pending.clear();
        self.progress.store(self.next, Ordering::Release);
    }

    fn make(&mut self, rng: &mut Dice) -> Result<()> {
        let (first, count) = (self.next, 1 + rng.below(self.workload.max_batch));
        let producer = Producer { id: self.id.0, epoch: self.id.1, sequence: i32::try_from(first)? };
        let batch = (self.workload.make)(self.number, first, count, producer, rng)?;
        self.next += count;
        self.pending.push_back(Pending { first, count, batch });
        Ok(())
    }
}

pub fn raw(number: usize, first: u64, count: u64, producer: Producer, rng: &mut Dice) -> Result<Vec<u8>> {
    let values: Vec<Vec<u8>> = (first..first + count)
        .map(|n| {
            let mut value = format!("{number}:{n}:").into_bytes();
            value.extend(rng.bytes(value_len(n)));
            value
        })
        .collect();
    batch(values.iter().map(Vec::as_slice), Some(producer), i64::try_from(stopwatch::now_ms())?)
}

/// Returns the length of a value's random part: mostly 40 bytes, sometimes 1,000.
fn value_len(n: u64) -> usize {
    if n.is_multiple_of(16) { 1000 } else { 40 }
}
