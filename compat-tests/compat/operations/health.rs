//! `ottla cluster health` names each bad state, and the remedy that it prints ends the state and loses no record.

mod certificates;
mod schemas;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::FindCoordinatorRequest;

use super::Entry;
use super::entry::{Phase, Tier};
use super::harness::Harness;
use crate::kit::broker::{Broker, Kind};
use crate::kit::cluster::Cluster;
use crate::kit::properties::Layout;
use crate::kit::tools::Output;
use crate::kit::{Stopwatch, metrics, programs, stopwatch};
use crate::pause;
use crate::raw::Connection;
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::TransactionalProducer;
use crate::wait::eventually;

const HEALTH: &str = "cluster health --max-disk-usage 100 --max-transaction-age 1s";
const RECORDS: usize = 4_000;

pub fn entries() -> Vec<Entry> {
    let entries = [
        Entry::isolated("health without an offsets topic", without_offsets_topic).tier(Tier::Ci),
        Entry::isolated("health with transactions", with_transactions).tier(Tier::Ci),
        Entry::isolated("health of a certificate that expires", certificates::expiry).tier(Tier::Ci),
        Entry::isolated("health and failover after a bad renewal", certificates::bad_renewal).tier(Tier::All),
        Entry::isolated("health with lost schemas", schemas::lost).tier(Tier::All),
        Entry::isolated("health of a cluster", of_cluster).tier(Tier::All),
    ];
    entries.map(|entry| entry.needs(&[]).in_phase(Phase::Waiting)).into()
}

fn without_offsets_topic(harness: &Harness, name: &str) -> Result<String> {
    let layout =
        Layout::default().with("offsets.topic.replication.factor", "3").with("ottla.metrics.listener", "127.0.0.1:0");
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout)?;
    let operator = Operator(broker.address());
    operator.hears("topic __consumer_offsets: cannot be created")?;
    let mut consumer = Connection::open(&broker.address())?;
    eventually("the broker reports its failure", || {
        consumer.call(3, &FindCoordinatorRequest::default().with_key("readers".into()))?;
        let page = metrics::scrape(&metrics::address(&broker.node().log(Kind::Ottla))?)?;
        ensure!(page.contains("ottla_lasting_failures{kind=\"internal_topic\"} 1"), "the metrics lack it");
        let line = operator.problem("cannot create __consumer_offsets, for")?;
        ensure!(line.contains("INVALID_REPLICATION_FACTOR"), "the cause is missing: {line}");
        Ok(())
    })?;
    Ok("reported before and after a consumer has tried".to_owned())
}

fn with_transactions(harness: &Harness, name: &str) -> Result<String> {
    let layout = Layout::default().with("transaction.partition.verification.enable", "false");
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout)?;
    let (operator, connection) = (Operator(broker.address()), &mut Connection::open(&broker.address())?);
    operator.run("topic create orders -p 1 --config unclean.leader.election.enable=true")?.ok()?;
    let timestamp = i64::try_from(stopwatch::now_ms())? - 3_600_000;
    let records = [NewRecord { timestamp, key: Vec::new(), value: Some(b"never committed".to_vec()) }];
    let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };
    TransactionalProducer::new(connection, "-open")?.write(connection, "orders", &records, options)?;
    TransactionalProducer::new(connection, "hanging")?.write_hanging(connection, "orders", &records, options)?;
    operator.produce()?;
    for problem in ["transaction -open: has been open", "is hanging", "an unclean leader election"] {
        operator.remedies(problem)?;
    }
    operator.finds_all_well()
}

fn of_cluster(harness: &Harness, name: &str) -> Result<String> {
    let layout =
        Layout::default().with("offsets.topic.replication.factor", "1").with("offsets.topic.num.partitions", "2");
    let mut cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout)?;
    let operator = Operator(cluster.addresses());
    operator.run("topic create orders -p 1 -r 2")?.ok()?;
    operator.produce()?;
    operator.run("group seek readers orders --to-earliest")?.ok()?;
    operator.remedies("only 1 replica,")?;
    operator.finds_all_well()?;

    let id = cluster.nodes()[0].layout().node_id;
    cluster.kill(id)?;
    operator.hears(&format!("broker {id}: is down"))?;
    cluster.start_again(id)?;
    operator.finds_all_well()?;

    operator.run("topic create busy -p 1 -r 2")?.ok()?;
    let megabytes = format!("{:50000}\n", 0).repeat(60);
    programs::ottla(&["produce", "busy", "-b", &operator.0], megabytes.as_bytes())?.ok()?;
    operator.run("partition move --topic busy --replication-factor 3 --throttle 1000 --no-wait")?.ok()?;
    eventually("a move that falls behind is reported", || {
        programs::ottla(&["produce", "busy", "-b", &operator.0], &megabytes.as_bytes()[..500_000])?.ok()?;
        operator.problem("sees no progress in the moves")
    })?;
    operator.remedies("sees no progress in the moves")?;
    operator.finds_all_well()
}

/// Runs commands against these addresses.
struct Operator(String);

impl Operator {
    fn run(&self, line: &str) -> Result<Output> {
        let address = if line.contains(" -b ") { vec![] } else { vec!["-b", &self.0] };
        programs::ottla(&Vec::from_iter(line.split(' ').map(|word| word.trim_matches('\'')).chain(address)), b"")
    }

    fn produce(&self) -> Result<String> {
        programs::ottla(&["produce", "orders", "-b", &self.0], "record\n".repeat(RECORDS).as_bytes())?.ok()
    }

    /// Returns the line of the problem with this text.
    fn problem(&self, text: &str) -> Result<String> {
        pause::until(Stopwatch::start(), std::time::Duration::from_millis(500));
        let Output { status, stdout, stderr } = self.run(HEALTH)?;
        let line = stdout.lines().find(|line| status == 1 && line.contains(text));
        line.map(str::to_owned).with_context(|| format!("it exits with {status}: {stdout}{stderr}"))
    }

    fn hears(&self, text: &str) -> Result<String> {
        eventually(&format!("cluster health says \"{text}\""), || self.problem(text))
    }

    /// Runs the command that a problem advises.
    fn remedies(&self, text: &str) -> Result<String> {
        let line = self.hears(text)?;
        let command = line.split('`').find_map(|part| part.strip_prefix("ottla "));
        self.run(command.with_context(|| format!("no command in: {line}"))?)?.ok()
    }

    fn finds_all_well(&self) -> Result<String> {
        eventually("the cluster is healthy, and has all records", || {
            self.run(HEALTH)?.ok()?;
            let read =
                self.run("consume orders --from earliest --until latest --isolation-level read_committed")?.ok()?;
            ensure!(read == "record\n".repeat(RECORDS), "{} of {RECORDS} records are read", read.lines().count());
            Ok(format!("{RECORDS} records before and after the remedies"))
        })
    }
}
