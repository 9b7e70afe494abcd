//! Well-behaved ("honest") clients. During attacks, they must get prompt responses and lose no acknowledged record.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::kit::programs::kcat;
use crate::kit::{Stopwatch, stopwatch};
use crate::pause;
use crate::raw::{Connection, admin, batch, frames, records};

pub const TOPIC: &str = "honest";
pub const KCAT_TOPIC: &str = "honest-kcat";
pub const SECURE_TOPIC: &str = "honest-secure";

/// A client that works in rounds. In each, it produces a record, reads it back and fetches metadata, all on one
/// connection. It reconnects every 50 rounds.
#[derive(Debug, Default)]
pub struct HonestClient {
    partition: i32,
    /// Number of produced records, which is also the next offset.
    rounds: i64,
    durations: Vec<Duration>,
    fault: Option<String>,
}

/// A client that works in rounds. In each, it runs kcat to produce a record and again to read the whole topic.
#[derive(Debug, Default)]
pub struct KcatClient {
    topic: &'static str,
    /// The kcat arguments that configure the connection.
    options: Vec<String>,
    rounds: usize,
    fault: Option<String>,
}

impl HonestClient {
    /// Creates a client for `partition`, which may already have records.
    ///
    /// # Errors
    /// The partition has no leader that responds.
    pub fn of(partition: i32, address: &str) -> Result<Self> {
        let ends = admin::end_offsets(&mut Connection::open(address)?, TOPIC, partition + 1)?;
        let rounds = ends
            .last()
            .copied()
            .flatten()
            .with_context(|| format!("{TOPIC}-{partition} has no leader that responds"))?;
        Ok(Self { partition, rounds, ..Self::default() })
    }

    /// Returns the duration of the longest round.
    ///
    /// # Errors
    /// The client has failed.
    pub fn longest(&self) -> Result<Duration> {
        ensure!(self.fault.is_none(), "an honest client failed {}", self.fault.as_deref().unwrap_or_default());
        self.durations.iter().copied().max().context("an honest client did not get through a single round")
    }

    pub fn run(&mut self, address: &str, stop: &AtomicBool) {
        if let Err(error) = self.run_rounds(address, stop) {
            self.fault = Some(format!("after {} rounds: {error:#}", self.rounds));
        }
    }

    fn run_rounds(&mut self, address: &str, stop: &AtomicBool) -> Result<()> {
        let mut connection = Connection::open(address)?;
        while !stop.load(Ordering::Relaxed) {
            let watch = Stopwatch::start();
            if self.rounds % 50 == 49 {
                connection = Connection::open(address)?;
            }
            self.round(&mut connection)?;
            self.durations.push(watch.elapsed());
            pause::until(watch, Duration::from_millis(10));
        }
        Ok(())
    }

    fn round(&mut self, connection: &mut Connection) -> Result<()> {
        let value = format!("honest {}", self.rounds);
        let batch = batch([value.as_bytes()], None, i64::try_from(stopwatch::now_ms())?)?;
        let (_, results) =
            frames::decode_produce(connection.exchange(frames::produce(TOPIC, -1, &[(self.partition, &batch)])?)?)?;
        ensure!(results == [(self.partition, 0, self.rounds)], "Produce returned {results:?} in round {}", self.rounds);
        let response = connection.exchange(frames::fetch(TOPIC, &[(self.partition, self.rounds)], 1 << 20, 500)?)?;
        let (_, _, bytes) = frames::decode_fetch(response)?.pop().context("the response has no partition")?;
        let found = records(&bytes)?;
        ensure!(found == [(self.rounds, value.into_bytes())], "read back {found:?} in round {}", self.rounds);
        ensure!(admin::existing_topics(connection, &[TOPIC])? == 1, "the Metadata response does not list {TOPIC}");
        self.rounds += 1;
        Ok(())
    }

    /// Verifies that no round failed, and none took longer than `limit`.
    ///
    /// # Errors
    /// A round failed or took too long.
    pub fn verify(&self, limit: Duration) -> Result<String> {
        ensure!(self.fault.is_none(), "{}", self.fault.as_deref().unwrap_or_default());
        let mut durations = self.durations.clone();
        durations.sort();
        let quantile = |per_mille: usize| {
            durations.get((durations.len() * per_mille / 1000).min(durations.len().saturating_sub(1))).copied()
        };
        let (p50, p99, max) = (
            quantile(500).context("no rounds")?,
            quantile(990).context("no rounds")?,
            quantile(1000).context("no rounds")?,
        );
        ensure!(max <= limit, "a round took {max:?} (p50 {p50:?}, p99 {p99:?})");
        Ok(format!("completed {} rounds, latency p50 {p50:.1?}, p99 {p99:.1?}, max {max:.1?}", self.rounds))
    }

    /// Verifies that every acknowledged record is still there, and that a new client can create a topic.
    ///
    /// # Errors
    /// A record is missing or differs.
    pub fn afterwards(&self, address: &str) -> Result<String> {
        let found = self.read_all(address)?;
        admin::create(&mut Connection::open(address)?, "afterwards", 1)?;
        let output = kcat(address, &["-L", "-J"], &[])?.ok()?;
        ensure!(output.contains("\"afterwards\""), "kcat -L does not list a new topic: {output}");
        Ok(format!("read back {found} records"))
    }

    /// Reads all produced records. Returns their number.
    ///
    /// # Errors
    /// A record is missing or differs.
    pub fn read_all(&self, address: &str) -> Result<i64> {
        let (mut connection, mut next) = (Connection::open(address)?, 0);
        while next < self.rounds {
            let response = connection.exchange(frames::fetch(TOPIC, &[(self.partition, next)], 1 << 20, 500)?)?;
            let (_, _, bytes) = frames::decode_fetch(response)?.pop().context("the response has no partition")?;
            for (offset, value) in records(&bytes)? {
                ensure!(offset == next && value == format!("honest {offset}").into_bytes(), "wrong record at {offset}");
                next += 1;
            }
            ensure!(!bytes.is_empty(), "no record at offset {next}, although {} were produced", self.rounds);
        }
        Ok(next)
    }
}

impl KcatClient {
    /// Creates a client that uses a topic of its own.
    pub fn new(topic: &'static str, options: Vec<String>) -> Self {
        Self { topic, options, ..Self::default() }
    }

    pub fn run(&mut self, address: &str, stop: &AtomicBool) {
        while !stop.load(Ordering::Relaxed) && self.fault.is_none() {
            if let Err(error) = self.round(address) {
                self.fault = Some(format!("round {}: {error:#}", self.rounds));
            }
        }
    }

    fn round(&mut self, address: &str) -> Result<()> {
        let sent = format!("kcat {}\n", self.rounds);
        let topic = self.topic;
        let run = |args: &[&str], input: &[u8]| {
            let options = self.options.iter().map(String::as_str);
            kcat(address, &options.chain(args.iter().copied()).collect::<Vec<_>>(), input)?.ok()
        };
        run(&["-P", "-t", topic, "-p", "0", "-z", "lz4"], sent.as_bytes())?;
        let consumed = run(&["-C", "-t", topic, "-p", "0", "-o", "beginning", "-e", "-q"], &[])?;
        ensure!(consumed.ends_with(&sent), "produced {sent:?}, but the last record is {:?}", consumed.lines().last());
        self.rounds += 1;
        ensure!(
            consumed.lines().count() == self.rounds,
            "consumed {} records, but produced {}",
            consumed.lines().count(),
            self.rounds
        );
        Ok(())
    }

    /// Verifies that no round failed.
    ///
    /// # Errors
    /// A round failed, or none was completed.
    pub fn verify(&self) -> Result<String> {
        ensure!(self.fault.is_none(), "{}", self.fault.as_deref().unwrap_or_default());
        ensure!(self.rounds > 0, "kcat did not get through a single round");
        Ok(format!("completed {} rounds", self.rounds))
    }
}
