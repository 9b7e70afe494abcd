//! A row of the table, and how it is written down.

use std::cell::RefCell;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};

use super::counts::Count;
use crate::compat::Tier;
use crate::crash::power::disk::FileSystem;

#[derive(Clone, Copy, Debug)]
pub enum Load {
    /// One producer writes so much. Then one consumer reads it.
    Backlog { kib: usize },
    /// The same, but the last follower is down during the writes, and catches up before the reads.
    CatchUp { kib: usize },
    /// A backlog of transactions, of which every second one is aborted.
    Aborts,
    /// Many producers write to one partition at once, on a disk with slow syncs.
    Producers,
    /// The same with the offset commits of one group.
    Commits,
    /// The same with new transactional ids.
    TransactionalIds,
    /// Each key is written in each round. Then compaction is switched on.
    Compaction { keys: usize, rounds: usize },
    /// After so much is written, `retention.bytes` is set to half of it.
    Retention { kib: usize },
    /// Other files leave a tenth of the disk. Then 8 MiB of keys are written again in each round.
    NearlyFull { disk: FileSystem, rounds: usize },
    /// Twelve producers upload a record slowly, while another one writes small batches.
    SlowUploads,
    /// Kafka's `ProducerPerformance` writes so much, and its `ConsumerPerformance` reads the first half.
    Java { kib: usize },
    /// The same with kcat.
    Librdkafka { kib: usize },
    /// A producer writes one record after the other, while the cluster has an accident.
    Stream(Accident, Controllers),
    /// The controllers and one follower are lost. Producers with acks=0 and acks=1 go on writing to a partition that has
    /// lost that follower, and to one that has not.
    LostQuorum,
    /// The leader and one follower are cut off from the other nodes together. Then a producer comes to that leader.
    CutOffTogether,
    /// The controllers are lost, and a follower pauses for six seconds. A producer without idempotence retries each error.
    PauseWithoutQuorum,
    /// The controllers are lost, and a follower is told to stop. A producer goes on writing.
    StopWithoutQuorum,
    /// The only node loses power, after it has acknowledged records with acks=all.
    PowerCut,
    /// A topic is created with the default number of replicas. Its leader dies, and returns without its log.
    LostBroker,
    /// A group has a backlog, and no consumer for eight days.
    RestingGroup,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accident {
    /// The leader is paused for three seconds.
    Pause,
    /// It is cut off from the other nodes for three seconds, but not from the producer.
    Cut,
    /// All nodes are killed at once, and all but the last follower start again.
    Outage,
    /// The leader loses its link to the first follower, and dies eight seconds later.
    CutThenKill,
    /// The proxies in front of the leader's listeners are away for a second.
    ProxyRestart,
    /// The followers lag for half a second, and the operator meanwhile makes one of them the leader.
    Election,
}

/// Where the three controllers run.
#[derive(Clone, Copy, Debug)]
pub enum Controllers {
    Combined,
    Separate,
}

pub struct Row {
    pub name: String,
    pub load: Load,
    pub broker: Settings,
    pub topic: Settings,
    pub producer: Settings,
    pub consumer: Settings,
    pub partitions: i32,
    /// Node 1 leads. With more than one replica, there are three brokers.
    pub replicas: i32,
    pub record_bytes: usize,
    pub tier: Tier,
    /// True if the nodes have only the settings that connect them, besides those of the row.
    pub has_no_settings: bool,
    /// A count in which Ottla is worse, and the words with which `docs/reference/differences.md` lists that.
    pub difference: Option<(Count, &'static str)>,
}

pub fn row(name: &str, load: Load) -> Row {
    let (broker, topic, producer, consumer) = Default::default();
    Row {
        name: name.to_owned(),
        load,
        broker,
        topic,
        producer,
        consumer,
        partitions: 1,
        replicas: 1,
        record_bytes: 1_000,
        tier: Tier::Ci,
        has_no_settings: false,
        difference: None,
    }
}

impl Row {
    pub fn broker(self, settings: &'static str) -> Self {
        Self { broker: self.broker.and(settings), ..self }
    }

    pub fn topic(self, settings: &'static str) -> Self {
        Self { topic: self.topic.and(settings), ..self }
    }

    pub fn producer(self, settings: &'static str) -> Self {
        Self { producer: self.producer.and(settings), ..self }
    }

    pub fn consumer(self, settings: &'static str) -> Self {
        Self { consumer: self.consumer.and(settings), ..self }
    }

    pub fn partitions(self, partitions: i32) -> Self {
        Self { partitions, ..self }
    }

    pub fn replicas(self, replicas: i32) -> Self {
        Self { replicas, ..self }
    }

    pub fn record_bytes(self, record_bytes: usize) -> Self {
        Self { record_bytes, ..self }
    }

    /// Leaves the row to `--all`.
    pub fn slow(self) -> Self {
        Self { tier: Tier::All, ..self }
    }

    /// Leaves all to the broker's defaults. Ottla's counts must then be 0, whatever Kafka's are.
    pub fn no_settings(self) -> Self {
        Self { has_no_settings: true, ..self }
    }

    pub fn differs(self, count: Count, words: &'static str) -> Self {
        Self { difference: Some((count, words)), ..self }
    }

    /// Returns all that decides the outcome.
    pub fn definition(&self) -> String {
        let settings = [&self.broker, &self.topic, &self.producer, &self.consumer].map(|it| &it.pairs);
        format!("{:?}", (self.load, settings, self.partitions, self.replicas, self.record_bytes))
    }
}

/// Settings that know which of them were looked at: a row proves nothing about one that its load ignores.
#[derive(Default)]
pub struct Settings {
    pairs: Vec<(&'static str, &'static str)>,
    unused: RefCell<Vec<&'static str>>,
}

impl Settings {
    /// Adds `key=value` pairs, which spaces separate.
    fn and(mut self, text: &'static str) -> Self {
        for pair in text.split_whitespace() {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            self.pairs.push((key, value));
            self.unused.get_mut().push(key);
        }
        self
    }

    pub fn all(&self) -> &[(&'static str, &'static str)] {
        self.unused.borrow_mut().clear();
        &self.pairs
    }

    pub fn text(&self, key: &str) -> Option<&'static str> {
        self.unused.borrow_mut().retain(|unused| *unused != key);
        self.pairs.iter().find(|(known, _)| *known == key).map(|(_, value)| *value)
    }

    pub fn get<T: FromStr>(&self, key: &str, default: T) -> Result<T> {
        let Some(text) = self.text(key) else { return Ok(default) };
        text.parse().ok().with_context(|| format!("{key} cannot be {text}"))
    }

    pub fn check_used(&self) -> Result<()> {
        let unused = self.unused.borrow();
        ensure!(unused.is_empty(), "the load ignores {unused:?}");
        Ok(())
    }
}
