//! Writes batches to a partition, remembers them by their CRCs, and compares what is read with them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use anyhow::{Context, Result, anyhow, ensure};
use kafka_protocol::messages::FindCoordinatorRequest;
use kafka_protocol::messages::fetch_response::PartitionData;
use seed::Dice;

use crate::kit::stopwatch;
use crate::raw::batch::RawBatch;
use crate::raw::leader::{self, EARLIEST, LATEST, Leader, MAX_TIMESTAMP};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{Connection, Producer, admin, split_batches};
use crate::wait::eventually;

/// The records of a batch. Their timestamps are one apart.
pub const RECORDS: i64 = 8;
const VALUE_BYTES: usize = 15_000;
const BATCH_BYTES: u64 = RECORDS as u64 * VALUE_BYTES as u64;
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
const DAY_MS: i64 = 86_400_000;
const CONTROL: u8 = 0x20;
const TRANSACTIONAL: u8 = 0x10;
/// The errors of a fetch after which all clients retry: NOT_LEADER_OR_FOLLOWER, REPLICA_NOT_AVAILABLE,
/// KAFKA_STORAGE_ERROR, OFFSET_NOT_AVAILABLE, and UNKNOWN_TOPIC_OR_PARTITION from a broker that is starting.
const RETRIED: [i16; 5] = [6, 9, 56, 78, 3];

/// The text that values are cut from. It compresses to about half its size.
static DIGITS: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut dice = Dice::new(0);
    (0..1 << 18).flat_map(|_| format!("{:016x}", dice.next_u64()).into_bytes()).collect()
});

/// An acknowledged batch.
#[derive(Clone, Copy, Debug)]
struct Written {
    crc: u32,
    timestamp: i64,
    is_aborted: bool,
}

/// What has been written to partition 0 of a topic.
pub struct History {
    pub leader: Leader,
    /// The acknowledged batches, by base offset.
    written: BTreeMap<i64, Written>,
    /// The CRCs of the batches that got no acknowledgement. The log may have them.
    unacknowledged: BTreeSet<u32>,
    /// The timestamp of the next record. It starts in the future, so that no transaction marker has a later one.
    pub timestamp: i64,
    dice: Dice,
}

impl History {
    pub fn new(leader: Leader) -> Result<Self> {
        let timestamp = i64::try_from(stopwatch::now_ms())? + DAY_MS;
        Ok(Self { leader, written: BTreeMap::new(), unacknowledged: BTreeSet::new(), timestamp, dice: Dice::seeded() })
    }

    /// Returns the offset after the last acknowledged record.
    pub fn end(&self) -> i64 {
        self.written.last_key_value().map_or(0, |(base, _)| base + RECORDS)
    }

    /// Returns the number of acknowledged records from `start` on: all, or those that were not aborted.
    pub fn records_from(&self, start: i64, is_committed: bool) -> usize {
        self.written.range(start..).filter(|(_, it)| !(is_committed && it.is_aborted)).count() * RECORDS as usize
    }

    /// Returns the base offset of the first batch at or after `offset`.
    pub fn batch_from(&self, offset: i64) -> Result<i64> {
        self.written.range(offset..).next().map(|(base, _)| *base).context("there is no such batch")
    }

    /// Forgets the batches from `offset` on, which an unclean election has lost. None of them may be read again.
    pub fn lose_from(&mut self, offset: i64) {
        self.written.split_off(&offset);
    }

    fn records(&mut self) -> Vec<NewRecord> {
        let record = |_| {
            let from = self.dice.index(DIGITS.len() - VALUE_BYTES);
            self.timestamp += 1;
            let value = DIGITS.get(from..from + VALUE_BYTES).map(<[u8]>::to_vec);
            NewRecord { timestamp: self.timestamp - 1, key: self.leader.topic.clone().into_bytes(), value }
        };
        (0..RECORDS).map(record).collect()
    }

    fn acknowledge(&mut self, base: i64, batch: &[u8]) -> Result<()> {
        ensure!(base >= self.end(), "offset {base} was acknowledged after {}", self.end() - 1);
        let written = Written { crc: crc_of(batch)?, timestamp: self.timestamp - RECORDS, is_aborted: false };
        self.written.insert(base, written);
        Ok(())
    }

    /// Writes one batch, and returns it with its base offset.
    pub fn write_batch(&mut self, producer: Option<Producer>) -> Result<(i64, Vec<u8>)> {
        let batch = encode_batch(&self.records(), BatchOptions { producer, ..OPTIONS })?;
        let (crc, unacknowledged) = (crc_of(&batch)?, &mut self.unacknowledged);
        let base = self.leader.call("a batch is acknowledged", |connection, topic| {
            leader::produce(connection, topic, &batch).inspect_err(|_| unacknowledged.extend([crc]))
        })?;
        self.acknowledge(base, &batch)?;
        Ok((base, batch))
    }

    /// Writes about `bytes` without transactions.
    pub fn write(&mut self, bytes: u64) -> Result<()> {
        (0..bytes.div_ceil(BATCH_BYTES)).try_for_each(|_| self.write_batch(None).map(drop))
    }

    /// Writes about `bytes`, in turns: a batch without a transaction, one of a short transaction, and one of a
    /// transaction that is longer than a segment. Every other transaction is aborted. The leader must not change.
    pub fn write_transactions(&mut self, bytes: u64, segment_bytes: u64) -> Result<()> {
        let (partition, address) = eventually("there is a leader", || self.leader.describe())?;
        let mut connection = Connection::open(&address)?;
        let mut open = Vec::new();
        for (name, length) in [("short", 2), ("long", segment_bytes.div_ceil(2 * BATCH_BYTES))] {
            let id = coordinated_by(&mut connection, partition.leader_id.0, &format!("{name}-{}", self.end()))?;
            open.push((TransactionalProducer::new(&mut connection, &id)?, length, Vec::new()));
        }
        let turns = bytes.div_ceil(3 * BATCH_BYTES);
        for turn in 1..=turns {
            self.write_batch(None)?;
            for (producer, length, bases) in &mut open {
                let records = self.records();
                let batch = producer.batch(&records, OPTIONS)?;
                let base = producer.write(&mut connection, &self.leader.topic, &records, OPTIONS)?;
                self.acknowledge(base, &batch)?;
                bases.push(base);
                if turn % *length == 0 || turn == turns {
                    let is_aborted = turn.div_ceil(*length) % 2 == 1;
                    producer.end(&mut connection, !is_aborted)?;
                    for base in bases.drain(..) {
                        self.written.entry(base).and_modify(|it| it.is_aborted = is_aborted);
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks that the log starts at `start`, and that every way of reading it finds what was written.
    pub fn verify(&mut self, start: i64) -> Result<()> {
        let earliest = self.leader.offset(EARLIEST)?;
        ensure!(earliest == start, "{} starts at {earliest}, not at {start}", self.leader.topic);
        let end = self.end();
        // A new leader's high watermark may lag for a moment.
        self.leader.call("the high watermark covers all acknowledged records", |connection, topic| {
            let latest = leader::list_offset(connection, topic, LATEST)?;
            ensure!(latest >= end, "it is {latest}, not {end}");
            Ok(())
        })?;
        self.read(start, end, false).context("read_uncommitted")?;
        self.read(start, end, true).context("read_committed")?;
        self.verify_times(start).context("by time")
    }

    /// Looks up the times of random records, and reads on from each.
    fn verify_times(&mut self, start: i64) -> Result<()> {
        let batches: Vec<(i64, Written)> = self.written.range(start..).map(|(base, it)| (*base, *it)).collect();
        // A batch that was sent twice may be found at either offset.
        let batches: Vec<_> = batches.into_iter().filter(|(_, it)| !self.unacknowledged.contains(&it.crc)).collect();
        for turn in 0..16 {
            let (base, written) = batches.get(self.dice.index(batches.len().max(1))).context("nothing is written")?;
            let within = self.dice.below(RECORDS as u64).cast_signed();
            let (found, expected) = (self.leader.offset(written.timestamp + within)?, base + within);
            ensure!(found == expected, "the time of offset {expected} leads to offset {found}");
            self.read(found, self.end().min(found + 10 * RECORDS), turn % 2 == 0)?;
        }
        let before_all = self.leader.offset(0)?;
        ensure!(before_all == start, "time 0 leads to offset {before_all}, but the log starts at {start}");
        let after_all = self.leader.offset(self.timestamp)?;
        ensure!(after_all == -1, "a time after all records leads to offset {after_all}");
        let latest = self.leader.offset(MAX_TIMESTAMP)?;
        let is_certain = batches.last().is_some_and(|(base, _)| base + RECORDS == self.end());
        ensure!(!is_certain || latest == self.end() - 1, "offset {latest} has the largest timestamp");
        Ok(())
    }

    /// Reads from `from` to at least `to`, and retries what a client would retry.
    pub fn read(&mut self, mut from: i64, to: i64, is_committed: bool) -> Result<()> {
        while from < to {
            let what = format!("{} has records at {from}", self.leader.topic);
            from = eventually(&what, || match self.fetch(from, is_committed) {
                Ok(Fetched::Nothing(why)) => Err(why),
                Ok(Fetched::UpTo(next)) => Ok(Ok(next)),
                Err(wrong) => Ok(Err(wrong)),
            })??;
        }
        Ok(())
    }

    /// Fetches once. Fails if the response has wrong records, or an error that clients do not retry.
    pub fn fetch(&mut self, offset: i64, is_committed: bool) -> Result<Fetched> {
        let response = self.leader.attempt(|connection, topic| {
            let response = leader::fetch(connection, topic, offset, is_committed)?;
            ensure!(!RETRIED.contains(&response.error_code), "Fetch returned error {}", response.error_code);
            Ok(response)
        });
        let response = match response {
            Ok(response) => response,
            Err(why) => return Ok(Fetched::Nothing(why)),
        };
        let place = || format!("the fetch of {} at {offset} from broker {:?}", self.leader.topic, self.leader.id());
        ensure!(response.error_code == 0, "{} returned error {}", place(), response.error_code);
        let next = self.compare(offset, &response, is_committed).with_context(place)?;
        Ok(if next > offset { Fetched::UpTo(next) } else { Fetched::Nothing(anyhow!("Fetch returned no records")) })
    }

    /// Returns the offset after the response's batches. Aborted batches are told apart as a consumer does it.
    fn compare(&self, offset: i64, response: &PartitionData, is_committed: bool) -> Result<i64> {
        let mut aborted: Vec<_> = response.aborted_transactions.iter().flatten().collect();
        let (mut aborting, mut next) = (BTreeSet::new(), offset);
        for RawBatch { base, offsets, bytes } in split_batches(response.records.as_deref().unwrap_or_default()) {
            ensure!((base..base + offsets).contains(&next), "the batch at {base} does not have offset {next}");
            next = base + offsets;
            let crc = crc_of(bytes)?;
            ensure!(crc == crc32c::crc32c(bytes.get(21..).unwrap_or_default()), "the batch at {base} is corrupt");
            let attributes = bytes.get(22).context("no attributes")?;
            let producer = i64::from_be_bytes(*bytes.get(43..).and_then(<[u8]>::first_chunk).context("no producer")?);
            aborting.extend(aborted.extract_if(.., |it| it.first_offset < next).map(|it| it.producer_id.0));
            match self.written.get(&base) {
                Some(written) => {
                    ensure!(written.crc == crc, "the batch at {base} is not the one that was acknowledged");
                    let is_hidden = attributes & TRANSACTIONAL != 0 && aborting.contains(&producer);
                    let (is_aborted, verb) = (written.is_aborted, if is_hidden { "hidden" } else { "shown" });
                    ensure!(is_hidden == (is_committed && is_aborted), "the batch at {base} is wrongly {verb}");
                }
                None if attributes & CONTROL != 0 => aborting.retain(|it| *it != producer),
                None => ensure!(self.unacknowledged.contains(&crc), "the batch at {base} was never written there"),
            }
            let overwritten = self.written.range(base + 1..next.max(base + 1)).next();
            ensure!(overwritten.is_none(), "the batch at {base} covers the offsets of another");
        }
        Ok(next)
    }
}

/// The result of a fetch that was not wrong.
pub enum Fetched {
    /// The right records, up to this offset.
    UpTo(i64),
    /// No records, for a reason that may pass.
    Nothing(anyhow::Error),
}

fn crc_of(batch: &[u8]) -> Result<u32> {
    Ok(u32::from_be_bytes(*batch.get(17..).and_then(<[u8]>::first_chunk).context("a batch has no CRC")?))
}

/// Returns a transactional id that `broker` coordinates, so that one connection serves all of a producer's requests.
fn coordinated_by(connection: &mut Connection, broker: i32, prefix: &str) -> Result<String> {
    let mut number = 0;
    eventually(&format!("broker {broker} coordinates transactions"), || {
        number += 1;
        let id = format!("{prefix}-{number}");
        let request = FindCoordinatorRequest::default().with_key(admin::group(&id).0).with_key_type(1);
        let response = connection.call(3, &request)?;
        ensure!(response.error_code == 0 && response.node_id.0 == broker, "{response:?}");
        Ok(id)
    })
}
