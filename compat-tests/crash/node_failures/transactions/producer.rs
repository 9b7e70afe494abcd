//! A transactional producer that commits, aborts, crashes, and is fenced by new instances of itself.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, bail};
use history::{Outcome, Transaction, Written};
use seed::Dice;

use super::client::{Client, Receiver};
use super::{INPUT, PARTITIONS, TOPIC};
use crate::crash::node_failures::test_run::TestRun;
use crate::kit::stopwatch;
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::{Transactional, Versions, added, offset_committed, produced};

/// Transaction timeout: longer than most injected outages, but short enough for the test to wait it out.
const TIMEOUT_MS: i32 = 15_000;
/// Errors that this test treats as fencing: INVALID_PRODUCER_EPOCH, PRODUCER_FENCED, TRANSACTION_ABORTABLE.
const FENCED: [i16; 3] = [47, 90, 120];
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };

/// The way a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Commit,
    Abort,
    /// The producer crashes before it has received the response to its commit.
    Crash,
    /// A new instance starts, then the old one tries to write and commit.
    Zombie,
}

impl Ending {
    fn choose(rng: &mut Dice) -> Self {
        match rng.below(20) {
            0..3 => Self::Abort,
            3..5 => Self::Crash,
            5..7 => Self::Zombie,
            _ => Self::Commit,
        }
    }
}

/// A producer across its restarts: the successive instances that share one transactional id.
pub struct Producer<'a> {
    number: usize,
    client: Client<'a>,
    versions: Versions,
    /// True if the producer also commits a group's offsets in its transactions.
    consumes: bool,
    rng: Dice,
    /// Number of transactions committed by all producers.
    commits: &'a AtomicU64,
    pub transactions: Vec<Transaction>,
}

impl<'a> Producer<'a> {
    pub fn new(run: &'a TestRun, commits: &'a AtomicU64, number: usize, rng: Dice) -> Self {
        let versions = if number.is_multiple_of(2) { Versions::TWO } else { Versions::ONE };
        let client = Client::new(run, number, format!("transactional-{number}"));
        Self { number, client, versions, consumes: number % 3 < 2, rng, commits, transactions: Vec::new() }
    }

    /// Writes transactions until the test run needs no more records. Leaves the last transaction open, so that it has
    /// to time out.
    ///
    /// # Errors
    /// An unexpected error code, or a request that never succeeds.
    pub fn run(&mut self, run: &TestRun) -> Result<()> {
        while run.wants_records() {
            let mut instance = self.client.init(self.versions, TIMEOUT_MS)?;
            let mut consumed = if self.consumes { Some(self.client.committed_offset()?) } else { None };
            while run.wants_records() && self.transaction(&mut instance, &mut consumed)? {
                pause::short();
            }
        }
        let mut instance = self.client.init(self.versions, TIMEOUT_MS)?;
        self.write(&mut instance, None)?;
        Ok(())
    }

    /// Returns the producer's number and its group's committed offset, or `None` if it does not consume.
    ///
    /// # Errors
    /// The group coordinator does not respond in time.
    pub fn committed_offset(&mut self) -> Result<Option<(usize, i64)>> {
        if self.consumes { Ok(Some((self.number, self.client.committed_offset()?))) } else { Ok(None) }
    }

    /// Runs a transaction. Returns false if this instance has crashed or is fenced, so that a new one must start.
    fn transaction(&mut self, instance: &mut Transactional, consumed: &mut Option<i64>) -> Result<bool> {
        if !self.write(instance, *consumed)? {
            return Ok(false);
        }
        let ending = Ending::choose(&mut self.rng);
        let commit = ending != Ending::Abort;
        let end_txn = instance.end(commit);
        match ending {
            Ending::Crash => {
                self.client.send_and_disconnect(Receiver::TransactionCoordinator, self.versions.end, &end_txn);
                self.set_outcome(Outcome::Unknown);
                return Ok(false);
            }
            Ending::Zombie => drop(self.client.init(self.versions, TIMEOUT_MS)?),
            Ending::Commit | Ending::Abort => {}
        }
        if ending == Ending::Zombie {
            let partition = self.random_partition();
            let request = instance.produce(TOPIC, partition, &[new_record("a fenced producer")], OPTIONS)?;
            let version = self.versions.produce;
            let reply = self.client.call(Receiver::Leader(partition), version, &request, |it| produced(it).0)?;
            self.rejected("Produce", reply.code)?;
        }
        let reply =
            self.client.call(Receiver::TransactionCoordinator, self.versions.end, &end_txn, |it| it.error_code)?;
        match reply.code {
            code if ending == Ending::Zombie => self.rejected("EndTxn", code).map(|()| false),
            0 => {
                instance.renew(reply.response.producer_id.0, reply.response.producer_epoch);
                if commit {
                    self.set_outcome(Outcome::Committed);
                    self.commits.fetch_add(1, Ordering::AcqRel);
                    *consumed = self.transactions.last().and_then(|it| it.consumed).map(|(_, to)| to);
                }
                Ok(true)
            }
            code if FENCED.contains(&code) => {
                // If the producer is fenced while retrying a commit, the outcome is unknown: either the transaction
                // timed out, or an earlier attempt succeeded and its response was lost.
                if commit && reply.is_retry {
                    self.set_outcome(Outcome::Unknown);
                }
                Ok(false)
            }
            code => bail!("{}: EndTxn returned error {code}", self.client.id),
        }
    }

    /// Writes the records of a new transaction. If `consumed` (the group's current offset) is set, also advances that
    /// offset within the transaction. Returns false if the producer is fenced.
    fn write(&mut self, instance: &mut Transactional, consumed: Option<i64>) -> Result<bool> {
        let number = self.transactions.len() as u64;
        let mut records = BTreeMap::new();
        for _ in 0..3 {
            records.insert(self.random_partition(), 1 + self.rng.below(5));
        }
        let count: u64 = records.values().sum();
        let range = consumed.map(|from| Ok::<_, anyhow::Error>((from, from + i64::try_from(count)?))).transpose()?;
        self.transactions.push(Transaction {
            producer: self.number,
            number,
            records: records.clone(),
            consumed: range,
            // Record the transaction as aborted for now: `Self::transaction` updates the outcome after a commit.
            outcome: Outcome::Aborted,
        });
        let coordinator = Receiver::TransactionCoordinator;
        if self.versions.adds {
            let request = instance.add(TOPIC, records.keys().copied().collect());
            let code = self.client.call(coordinator, 3, &request, added)?.code;
            if !self.accepted("AddPartitionsToTxn", code)? {
                return Ok(false);
            }
        }
        for (partition, count) in records {
            let written = |record| Written { producer: self.number, transaction: number, record };
            let batch: Vec<NewRecord> = (0..count).map(|record| new_record(&written(record).value())).collect();
            let request = instance.produce(TOPIC, partition, &batch, OPTIONS)?;
            let version = self.versions.produce;
            let reply = self.client.call(Receiver::Leader(partition), version, &request, |it| produced(it).0)?;
            if !self.accepted("Produce", reply.code)? {
                return Ok(false);
            }
            *instance.sequences.entry(partition).or_default() += i32::try_from(count)?;
        }
        let Some((_, to)) = range else { return Ok(true) };
        let group = self.client.id.clone();
        if self.versions.adds {
            let code = self.client.call(coordinator, 3, &instance.add_offsets(&group), |it| it.error_code)?.code;
            if !self.accepted("AddOffsetsToTxn", code)? {
                return Ok(false);
            }
        }
        let request = instance.commit_offset(&group, INPUT, to);
        let version = self.versions.commit_offsets;
        let reply = self.client.call(Receiver::GroupCoordinator, version, &request, offset_committed)?;
        self.accepted("TxnOffsetCommit", reply.code)
    }

    fn random_partition(&mut self) -> i32 {
        i32::try_from(self.rng.below(PARTITIONS as u64)).unwrap_or_default()
    }

    fn set_outcome(&mut self, outcome: Outcome) {
        if let Some(last) = self.transactions.last_mut() {
            last.outcome = outcome;
        }
    }

    /// Returns false if the producer is fenced.
    fn accepted(&self, api: &str, code: i16) -> Result<bool> {
        match code {
            0 => Ok(true),
            code if FENCED.contains(&code) => Ok(false),
            // A coordinator that was paused may not know yet that it has been replaced. Its state is stale, so it may
            // deny that the partition is part of the transaction. In that case, clients too old for
            // TRANSACTION_ABORTABLE get INVALID_TXN_STATE (48), so treat that error as fencing too.
            48 if self.versions.adds => Ok(false),
            code => bail!("{}: {api} returned error {code} in {:?}", self.client.id, self.transactions.last()),
        }
    }

    fn rejected(&self, api: &str, code: i16) -> Result<()> {
        if code == 0 {
            bail!("{}: {api} from a fenced producer was accepted in {:?}", self.client.id, self.transactions.last());
        }
        Ok(())
    }
}

fn new_record(value: &str) -> NewRecord {
    let timestamp = i64::try_from(stopwatch::now_ms()).unwrap_or_default();
    NewRecord { timestamp, key: Vec::new(), value: Some(value.as_bytes().to_vec()) }
}
