//! Every client reads the topics of an old cluster, from the start and from the middle.
//!
//! A fresh log has only full batches, one after another. An old one has gaps, batches that have lost some records,
//! and batches that have lost all of them. Each client has its own rule for the next offset to fetch, and several
//! stall or crash on shapes that the Java client reads.

mod shape;
mod topic;
mod topics;
mod way_back;

use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};
use checks::Need;

use super::program::Program;
use super::table::{CLIENTS, Client, UNREADABLE};
use crate::compat::harness::Harness;
use crate::compat::{Entry, Tier};
use crate::kit::jars::Release;
use crate::kit::{Cluster, Kind, topology};
use topic::Topic;
use topics::Recipe;

/// The clients that cope worst with batches without records.
const FRAGILE: [&str; 2] = ["kafka-go", "kafkajs"];

/// Returns the checks that have a cluster of their own. The checks `client CLIENT history` share one.
pub fn entries(against: Kind) -> Vec<Entry> {
    let compacted = Entry::isolated("compacted topics with kafka-go and KafkaJS", read_compacted);
    let mut entries = vec![compacted.tier(Tier::Ci).needs(&[Need::Go, Need::Node])];
    if against == Kind::Ottla {
        let way_back = Entry::isolated("empty batches on the way back to Kafka", way_back::to_kafka);
        let trial = Entry::isolated("empty batches after a trial on one broker", way_back::after_trial);
        let migration = Entry::isolated("empty batches under Kafka's controller", way_back::after_last_broker);
        for entry in [way_back, trial, migration] {
            entries.push(entry.tier(Tier::All).needs(&[Need::Go, Need::Node, Need::Java]));
        }
    }
    entries
}

/// Three brokers, and topics with a long history.
pub struct OldCluster {
    cluster: Cluster,
    topics: Vec<Topic>,
}

impl OldCluster {
    /// Starts a cluster, and writes all topics that this kind of broker can have.
    pub fn with_all_topics(kind: Kind, dir: &Path) -> Result<Self> {
        Self::start(kind, dir, &[topics::COMPACTED, topics::OTHERS].concat())
    }

    fn start(kind: Kind, dir: &Path, recipes: &[Recipe]) -> Result<Self> {
        Self::start_mixed(kind, [kind; 3], dir, recipes)
    }

    /// Starts a cluster whose controller runs `kind`, and writes those topics that this kind of cluster can have.
    fn start_mixed(kind: Kind, brokers: [Kind; 3], dir: &Path, recipes: &[Recipe]) -> Result<Self> {
        let mut cluster = topology::under(kind, &brokers, Release::Judge, dir, false)?;
        let mut keys = vec![
            ("offsets.topic.num.partitions", "1".to_owned()),
            ("transaction.state.log.num.partitions", "1".to_owned()),
            ("log.cleaner.backoff.ms", "200".to_owned()),
            ("log.cleaner.dedupe.buffer.size", "4000000".to_owned()),
        ];
        if kind == Kind::Ottla && recipes.iter().any(|recipe| recipe.needs_tier) {
            keys.extend(crate::released::queues_and_tiers::keys(&dir.join("store")));
        }
        // Node 4 is the controller.
        cluster.configure(&[1, 2, 3, 4], &keys)?;
        cluster.start_nodes(&cluster.ids())?;
        cluster.wait_for_brokers()?;

        let recipes = recipes.iter().filter(|recipe| kind == Kind::Ottla || recipe.runs_on_kafka);
        let topics = in_parallel(recipes, |recipe| {
            (recipe.write)(&cluster, recipe.name).with_context(|| format!("cannot write the topic {}", recipe.name))
        })?;
        Ok(Self { cluster, topics })
    }

    /// Has a client read each topic, apart from those that it cannot read on any broker.
    ///
    /// On Apache Kafka the client tries those too, and must fail. This keeps the list of exceptions true.
    pub fn check(&self, client: &Client, folder: &Path) -> Result<String> {
        let (mut read, mut faults) = (0, Vec::new());
        for topic in &self.topics {
            let is_unreadable =
                UNREADABLE.iter().any(|(name, topics, _)| *name == client.name && topics.contains(&topic.name()));
            if !is_unreadable {
                read += 1;
                faults.extend(self.read(client, topic, folder).err().map(|error| format!("{error:#}")));
            } else if self.cluster.has(Kind::Kafka) && self.read(client, topic, folder).is_ok() {
                faults.push(format!("{} reads {} on Kafka, so it must not skip it", client.name, topic.name()));
            }
        }
        self.cluster.check_health()?;
        ensure!(faults.is_empty(), "{}", faults.join("\n"));
        Ok(format!("{read} of {} topics", self.topics.len()))
    }

    /// Has a client read a topic from each of its starts. It must get exactly the expected records.
    fn read(&self, client: &Client, topic: &Topic, folder: &Path) -> Result<()> {
        let address = self.cluster.running().next().context("no broker is running")?.address();
        let mut arguments = vec![address, topic.name().to_owned(), "history".to_owned()];
        let mut expected = Vec::new();
        for start in topic.starts() {
            let lines = topic.lines_from(start.unwrap_or(0));
            let from = start.map_or("earliest".to_owned(), |offset| offset.to_string());
            arguments.push(format!("{from}:{}", lines.len()));
            expected.extend(lines);
        }
        let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
        let log = format!("{}-{}", client.name, topic.name());
        let printed = Program::start(client.program.command()?, &arguments, folder, &log)?.end();
        printed.and_then(|printed| compare(&expected, &printed)).with_context(|| {
            let shape = topic.shape().map_or_else(|error| error.to_string(), |shape| shape.to_string());
            format!("{} fails on {}, whose segments are {shape}", client.name, arguments[1..].join(" "))
        })
    }

    /// Has both fragile clients read each topic that `is_wanted` selects.
    fn read_with_fragile_clients(&self, folder: &Path, is_wanted: impl Fn(&Topic) -> bool + Sync) -> Result<()> {
        in_parallel(fragile_clients(), |client| {
            let mut topics = self.topics.iter().filter(|topic| is_wanted(topic));
            topics.try_for_each(|topic| self.read(client, topic, folder))
        })?;
        self.cluster.check_health()
    }
}

fn fragile_clients() -> impl Iterator<Item = &'static Client> {
    CLIENTS.iter().filter(|client| FRAGILE.contains(&client.name))
}

fn read_compacted(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let old = OldCluster::start(harness.options.against, &folder, topics::COMPACTED)?;
    old.read_with_fragile_clients(&folder, |_| true)?;
    Ok(format!("{} topics", old.topics.len()))
}

fn compare(expected: &[String], printed: &[String]) -> Result<()> {
    for at in 0..expected.len().max(printed.len()) {
        if expected.get(at) != printed.get(at) {
            let [expected, printed] = [expected, printed].map(|lines| lines.get(at).map_or("nothing", String::as_str));
            bail!("line {} should be `{expected:.60}`, but is `{:.60}`", at + 1, printed.escape_debug().to_string());
        }
    }
    Ok(())
}

/// Calls `work` for each item in a thread of its own. The error has the messages of all calls that failed.
fn in_parallel<I: Send, T: Send>(
    items: impl Iterator<Item = I>,
    work: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let (mut results, mut errors) = (Vec::new(), Vec::new());
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(items.map(|item| scope.spawn(|| work(item))));
        for thread in threads {
            match thread.join().unwrap_or_else(|_| Err(anyhow!("a thread has panicked"))) {
                Ok(result) => results.push(result),
                Err(error) => errors.push(format!("{error:#}")),
            }
        }
    });
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(results)
}
