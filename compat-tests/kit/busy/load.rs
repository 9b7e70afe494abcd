//! The writers of the busy cluster. Each has one request in flight, and repeats it until it is acknowledged.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use super::client::{Client, To, accepted};
use super::contents::*;
use super::{Progress, members};
use crate::kit::{Stopwatch, stopwatch};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::transaction::{Transactional, Versions, produced};
use crate::raw::{Producer, admin, frames};

/// The number of records that a growing topic gets in a round.
pub const BATCH: i64 = 5;
/// The size of the batches that fill the topics at the start. Such a batch fits into the smallest segment.
const FIRST_BATCH: i64 = 50;
/// The shortest time for a round of a writer. It keeps the load light enough for unoptimized nodes.
const ROUND: Duration = Duration::from_millis(400);
const HOUR_MS: i32 = 3_600_000;
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };

/// What the writers share with the test.
#[derive(Default)]
pub struct Shared {
    progress: Mutex<Progress>,
    is_over: AtomicBool,
}

impl Shared {
    pub fn progress(&self) -> Progress {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.progress.lock().unwrap_or_else(PoisonError::into_inner));
    }

    fn note_end(&self, topic: &'static str, partition: i32, end: i64) {
        self.update(|progress| {
            progress.ends.insert((topic, partition), end);
        });
    }

    /// Calls `round` with the numbers from 0 on, until the test is over.
    fn repeat(&self, mut round: impl FnMut(i64) -> Result<()>) -> Result<()> {
        let mut number = 0;
        while !self.is_over.load(Ordering::Acquire) {
            let since = Stopwatch::start();
            round(number)?;
            number += 1;
            pause::until(since, ROUND);
        }
        Ok(())
    }
}

pub struct Load {
    shared: Arc<Shared>,
    writers: Vec<JoinHandle<Result<()>>>,
}

impl Load {
    /// Fills the topics, opens the long transaction, and starts the writers.
    pub fn start(addresses: &[String], shared: &Arc<Shared>) -> Result<Self> {
        let mut appender = Appender::new(addresses)?;
        for topic in TOPICS.iter().filter(|topic| ![IMPORTS, REFUNDS].contains(&topic.name)) {
            for partition in 0..topic.partitions {
                appender.append(topic.name, partition, 0..topic.first_end)?;
            }
        }
        fill_refunds(addresses)?;
        let mut transactor = Transactor::new(addresses, TRANSFERS)?;
        let for_ledger = Arc::clone(shared);
        let for_appends = Arc::clone(shared);
        let writers = vec![
            std::thread::spawn(move || for_ledger.repeat(|number| transfer(&mut transactor, &for_ledger, number))),
            std::thread::spawn(move || for_appends.repeat(|number| grow(&mut appender, &for_appends, number))),
        ];
        Ok(Self { shared: Arc::clone(shared), writers })
    }

    /// Lets each writer finish its round, and returns the error of any that has given up.
    pub fn stop(&mut self) -> Result<()> {
        self.shared.is_over.store(true, Ordering::Release);
        for writer in self.writers.drain(..) {
            writer.join().map_err(|_| anyhow!("a writer has panicked"))?.context("a writer has failed")?;
        }
        Ok(())
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Release);
    }
}

pub fn now_ms() -> i64 {
    stopwatch::now_ms().cast_signed()
}

fn fill_refunds(addresses: &[String]) -> Result<()> {
    let mut transactor = Transactor::new(addresses, LONG_TRANSACTION)?;
    for partition in 0..2 {
        Appender::new(addresses)?.append(REFUNDS, partition, 0..LONG_TRANSACTION_OFFSET)?;
        transactor.write(REFUNDS, partition, record_at(LONG_TRANSACTION_OFFSET, now_ms() - i64::from(HOUR_MS)))?;
        Appender::new(addresses)?.append(REFUNDS, partition, LONG_TRANSACTION_OFFSET + 1..110)?;
    }
    Ok(())
}

fn transfer(transactor: &mut Transactor, shared: &Shared, number: i64) -> Result<()> {
    for (partition, amount) in entries_of(number) {
        let key = number.to_string().into_bytes();
        let record = NewRecord { timestamp: now_ms(), key, value: Some(amount.to_string().into_bytes()) };
        let offset = transactor.write(LEDGER, partition, record)?;
        shared.note_end(LEDGER, partition, offset + 1);
        // The coordinator lets a transaction begin only after the markers of the previous one are written.
        shared.update(|progress| progress.settled_transfers = number);
    }
    transactor.end(is_committed(number))
}

fn grow(appender: &mut Appender, shared: &Shared, round: i64) -> Result<()> {
    for topic in TOPICS.iter().filter(|topic| [PRICES, CLICKS].contains(&topic.name)) {
        let start = topic.first_end + round * BATCH;
        let end = start + BATCH;
        appender.append(topic.name, 0, start..end)?;
        shared.note_end(topic.name, 0, end);
        if topic.name == PRICES {
            members::commit(&mut appender.client, MOVING_GROUP, PRICES, &[end])?;
            shared.update(|progress| progress.commit = end);
        }
    }
    Ok(())
}

/// An idempotent producer, which knows the offset that each of its records gets.
struct Appender {
    client: Client,
    id: i64,
    epoch: i16,
    /// The offset of its first record, which is the same in each partition. Its sequence numbers count from there.
    first_offset: Option<i64>,
}

impl Appender {
    fn new(addresses: &[String]) -> Result<Self> {
        let mut client = Client::new(addresses);
        let (id, epoch) = client.call(To::Leader(ORDERS, 0), admin::producer_id)?;
        Ok(Self { client, id, epoch, first_offset: None })
    }

    fn append(&mut self, topic: &'static str, partition: i32, offsets: Range<i64>) -> Result<()> {
        let first_offset = *self.first_offset.get_or_insert(offsets.start);
        for start in offsets.clone().step_by(FIRST_BATCH as usize) {
            let end = offsets.end.min(start + FIRST_BATCH);
            let records = Vec::from_iter((start..end).map(|offset| record_at(offset, now_ms())));
            let producer = Producer { id: self.id, epoch: self.epoch, sequence: i32::try_from(start - first_offset)? };
            let batch = encode_batch(&records, BatchOptions { producer: Some(producer), ..OPTIONS })?;
            let offset = self.client.call(To::Leader(topic, partition), |connection| {
                let response = connection.exchange(frames::produce(topic, -1, &[(partition, &batch)])?)?;
                let (_, code, offset) = frames::decode_produce(response)?.1.pop().context("the response is empty")?;
                accepted("Produce", code)?;
                Ok(offset)
            })?;
            ensure!(offset == start, "{topic}-{partition}: the record {start} was stored at offset {offset}");
        }
        Ok(())
    }
}

/// A transactional producer that writes to one topic.
struct Transactor {
    client: Client,
    id: &'static str,
    state: Transactional,
}

impl Transactor {
    fn new(addresses: &[String], id: &'static str) -> Result<Self> {
        let mut client = Client::new(addresses);
        let state = client.call(To::TransactionCoordinator(id), |connection| {
            let response = connection.call(Versions::TWO.init, &Transactional::init(id, HOUR_MS))?;
            accepted("InitProducerId", response.error_code)?;
            Ok(Transactional::new(id, response.producer_id.0, response.producer_epoch))
        })?;
        Ok(Self { client, id, state })
    }

    /// Writes a record in the current transaction, and returns its offset.
    fn write(&mut self, topic: &'static str, partition: i32, record: NewRecord) -> Result<i64> {
        let request = self.state.produce(topic, partition, &[record], OPTIONS)?;
        let offset = self.client.call(To::Leader(topic, partition), |connection| {
            let (code, offset) = produced(&connection.call(Versions::TWO.produce, &request)?);
            accepted("Produce", code)?;
            Ok(offset)
        })?;
        *self.state.sequences.entry(partition).or_default() += 1;
        Ok(offset)
    }

    fn end(&mut self, commit: bool) -> Result<()> {
        let request = self.state.end(commit);
        let response = self.client.call(To::TransactionCoordinator(self.id), |connection| {
            let response = connection.call(Versions::TWO.end, &request)?;
            accepted("EndTxn", response.error_code)?;
            Ok(response)
        })?;
        self.state.renew(response.producer_id.0, response.producer_epoch);
        Ok(())
    }
}
