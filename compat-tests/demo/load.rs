//! A producer with one record in flight, and a consumer that checks that each record arrives once and in order.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};

use super::TIMEOUT;
use super::view::View;
use crate::kit::{Stopwatch, stopwatch};
use crate::pause;
use crate::raw::{Connection, Producer, admin, batch, frames, records};
use crate::wait::{self, ready_if};

/// A running producer and consumer. Call [`Load::start`], then [`Load::resumed`] after each node failure, and
/// [`Load::finish`] at the end.
pub struct Load {
    shared: Arc<Shared>,
    producer: JoinHandle<Result<()>>,
    consumer: JoinHandle<Result<u64>>,
}

struct Shared {
    view: Arc<View>,
    topic: &'static str,
    clock: Stopwatch,
    acknowledged: Mutex<Vec<Acknowledged>>,
    /// Set to stop the producer.
    stop: AtomicBool,
    /// Number of records after which the consumer stops; `u64::MAX` while the producer runs.
    total: AtomicU64,
    /// Log end offset of the partition before the load.
    start: i64,
}

/// Times of a record's first send and of its acknowledgement.
#[derive(Clone, Copy)]
struct Acknowledged {
    sent: Duration,
    at: Duration,
}

/// Effect of a node failure on the producer.
pub struct Resumed {
    /// Time from when the node was killed until the slowest record was acknowledged.
    pub after: Duration,
    /// The longest time that a record waited for its acknowledgement.
    pub longest: Duration,
}

/// Totals of a finished load.
pub struct Totals {
    pub acknowledged: u64,
    pub consumed: u64,
}

impl Load {
    /// # Errors
    /// The topic has no leader.
    pub fn start(view: Arc<View>, topic: &'static str) -> Result<Self> {
        let mut connection = view.connect(view.state(topic)?.leader)?;
        admin::wait_served(&mut connection, topic, 1)?;
        let start =
            admin::end_offsets(&mut connection, topic, 1)?.first().copied().flatten().context("no end offset")?;
        let producer = admin::producer_id(&mut connection)?;
        let shared = Arc::new(Shared {
            view,
            topic,
            clock: Stopwatch::start(),
            acknowledged: Mutex::default(),
            stop: AtomicBool::new(false),
            total: AtomicU64::new(u64::MAX),
            start,
        });
        let (producing, consuming) = (shared.clone(), shared.clone());
        Ok(Self {
            shared,
            producer: std::thread::spawn(move || producing.produce(producer)),
            consumer: std::thread::spawn(move || consuming.consume()),
        })
    }

    pub fn view(&self) -> &View {
        &self.shared.view
    }

    /// Returns the time since the load started.
    pub fn now(&self) -> Duration {
        self.shared.clock.elapsed()
    }

    /// Returns the number of acknowledged records.
    ///
    /// # Errors
    /// The producer or the consumer has failed.
    pub fn acknowledged(&self) -> Result<usize> {
        ensure!(!self.producer.is_finished(), "the producer has failed");
        ensure!(!self.consumer.is_finished(), "the consumer has failed");
        Ok(self.shared.acknowledged().len())
    }

    /// Returns the median and the 99th percentile of the latency, in microseconds.
    ///
    /// # Errors
    /// No record was acknowledged.
    pub fn latencies(&self) -> Result<(u128, u128)> {
        let acknowledged = self.shared.acknowledged();
        let mut took: Vec<u128> = acknowledged.iter().map(|one| one.latency().as_micros()).collect();
        took.sort_unstable();
        let at = |percent: usize| took.get(took.len() * percent / 100).copied().context("nothing was acknowledged");
        Ok((at(50)?, at(99)?))
    }

    /// Waits until a new record has been sent and acknowledged. Returns the timings of the slowest record among those
    /// acknowledged after `killed`. `killed` is the value of [`Load::now`] when the node was killed.
    ///
    /// # Errors
    /// No record is acknowledged within the time limit.
    pub fn resumed(&self, killed: Duration) -> Result<Resumed> {
        let called_at = self.now();
        wait::until(TIMEOUT, || {
            self.acknowledged()?;
            let acknowledged = self.shared.acknowledged();
            ready_if!(acknowledged.last().is_some_and(|last| last.sent > called_at), "no new record is acknowledged")?;
            let later = acknowledged.iter().filter(|one| one.at > killed);
            let slowest = later.max_by_key(|one| one.latency()).context("nothing was acknowledged")?;
            Ok(Resumed { after: slowest.at.saturating_sub(killed), longest: slowest.latency() })
        })
    }

    /// Stops the producer, and waits until the consumer has read every acknowledged record.
    ///
    /// # Errors
    /// A record was lost, duplicated or reordered.
    pub fn finish(self) -> Result<Totals> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let panicked = |_| anyhow!("the producer or consumer thread panicked");
        let produced = self.producer.join().map_err(panicked)?;
        let acknowledged = self.shared.acknowledged().len() as u64;
        self.shared.total.store(acknowledged, Ordering::Relaxed);
        let consumed = self.consumer.join().map_err(panicked)?;
        produced?;
        Ok(Totals { acknowledged, consumed: consumed? })
    }
}

impl Acknowledged {
    fn latency(&self) -> Duration {
        self.at.saturating_sub(self.sent)
    }
}

impl Shared {
    fn acknowledged(&self) -> MutexGuard<'_, Vec<Acknowledged>> {
        self.acknowledged.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    fn connect(&self) -> Result<Connection> {
        self.view.connect(self.view.state(self.topic)?.leader)
    }

    /// Produces one record after the other. A record is sent again with the same sequence number until it is
    /// acknowledged.
    fn produce(&self, (id, epoch): (i64, i16)) -> Result<()> {
        let mut connection = None;
        for number in 0u64.. {
            if self.stop.load(Ordering::Relaxed) {
                break;
            }
            let sequence = i32::try_from(number & u64::from(i32::MAX.unsigned_abs()))?;
            let value = number.to_be_bytes();
            let timestamp = i64::try_from(stopwatch::now_ms())?;
            let record_batch = batch([&value[..]], Some(Producer { id, epoch, sequence }), timestamp)?;
            let frame = frames::produce(self.topic, -1, &[(0, &record_batch)])?;
            let sent = self.clock.elapsed();
            wait::retry(TIMEOUT, || self.try_produce(&mut connection, &frame).inspect_err(|_| connection = None))
                .context("producing")?;
            self.acknowledged().push(Acknowledged { sent, at: self.clock.elapsed() });
        }
        Ok(())
    }

    fn try_produce(&self, connection: &mut Option<Connection>, frame: &[u8]) -> Result<()> {
        let connection = match connection {
            Some(connection) => connection,
            None => connection.insert(self.connect()?),
        };
        let (_, parts) = frames::decode_produce(connection.exchange(frame.to_vec())?)?;
        match parts.first() {
            Some((_, 0, _)) => Ok(()),
            other => bail!("Produce failed with the partition result {other:?}"),
        }
    }

    /// Consumes until every acknowledged record is read. Returns the number of records read.
    fn consume(&self) -> Result<u64> {
        let (mut connection, mut consumed) = (None, 0u64);
        let mut since_progress = Stopwatch::start();
        loop {
            let total = self.total.load(Ordering::Relaxed);
            if consumed >= total {
                ensure!(consumed == total, "{consumed} records were consumed, but only {total} were acknowledged");
                return Ok(consumed);
            }
            match self.try_consume(&mut connection, self.start + i64::try_from(consumed)?) {
                Ok(values) => {
                    for value in values {
                        let number = value.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
                        ensure!(
                            number == Some(consumed),
                            "record {number:?} was consumed instead of record {consumed}"
                        );
                        consumed += 1;
                        since_progress = Stopwatch::start();
                    }
                }
                Err(error) => {
                    connection = None;
                    pause::short();
                    if since_progress.left_of(TIMEOUT).is_none() {
                        return Err(error.context(format!("consuming record {consumed}")));
                    }
                }
            }
            ensure!(since_progress.left_of(TIMEOUT * 2).is_some(), "timed out waiting to consume record {consumed}");
        }
    }

    fn try_consume(&self, connection: &mut Option<Connection>, from: i64) -> Result<Vec<Vec<u8>>> {
        let connection = match connection {
            Some(connection) => connection,
            None => connection.insert(self.connect()?),
        };
        let frame = frames::fetch(self.topic, &[(0, from)], 1 << 20, 250)?;
        let (_, _, bytes) =
            frames::decode_fetch(connection.exchange(frame)?)?.pop().context("no partition returned")?;
        let complete_len = crate::raw::split_batches(&bytes).map(|batch| batch.bytes.len()).sum();
        let values = records(bytes.get(..complete_len).unwrap_or_default())?;
        Ok(values.into_iter().filter(|(offset, _)| *offset >= from).map(|(_, value)| value).collect())
    }
}
