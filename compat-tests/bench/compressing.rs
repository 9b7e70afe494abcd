//! A producer whose requests take a broker milliseconds to validate: each has a gzip batch for each of 16 partitions.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::steady::payloads;
use crate::kit::{Stopwatch, stopwatch};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin, frames};

const TOPIC: &str = "gzip";
const PARTITIONS: i32 = 16;
/// About 80 kB of JSON.
const RECORDS_PER_BATCH: usize = 200;

pub struct GzipProducer {
    connection: Connection,
    frame: Vec<u8>,
}

impl GzipProducer {
    /// Creates the topic, and compresses the request once.
    ///
    /// # Errors
    /// The broker fails.
    pub fn new(address: &str) -> Result<Self> {
        let mut connection = Connection::open(address)?;
        admin::create(&mut connection, TOPIC, PARTITIONS)?;
        let timestamp = i64::try_from(stopwatch::now_ms())?;
        let record = |line: &str| NewRecord { timestamp, key: Vec::new(), value: Some(line.into()) };
        let records: Vec<NewRecord> = payloads().lines().take(RECORDS_PER_BATCH).map(record).collect();
        let batch =
            encode_batch(&records, BatchOptions { codec: Codec::Gzip, producer: None, is_transactional: false })?;
        let batches: Vec<(i32, &[u8])> = (0..PARTITIONS).map(|partition| (partition, batch.as_slice())).collect();
        Ok(Self { connection, frame: frames::produce(TOPIC, -1, &batches)? })
    }

    /// Sends one request at a time, and returns their number.
    ///
    /// # Errors
    /// The broker fails, or refuses a batch.
    pub fn run(&mut self, per_second: u32, length: Duration) -> Result<u32> {
        let watch = Stopwatch::start();
        let mut requests = 0;
        while watch.left_of(length).is_some() {
            self.connection.send(&mut self.frame)?;
            let (_, results) = frames::decode_produce(self.connection.receive()?)?;
            ensure!(results.iter().all(|(_, code, _)| *code == 0), "a batch was refused: {results:?}");
            requests += 1;
            pause::until(watch, Duration::from_secs(1) * requests / per_second);
        }
        Ok(requests)
    }
}
