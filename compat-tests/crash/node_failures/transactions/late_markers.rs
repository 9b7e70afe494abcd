//! The coordinator of a transaction is killed after its response to EndTxn, before a marker is written. The new
//! coordinator has to write the marker.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use history::{History, View, Written};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};

use super::client::{Client, Receiver};
use super::{TOPIC, consumer, wait_for_ends};
use crate::crash::node_failures::metadata_client::MetadataClient;
use crate::crash::node_failures::test_run::TestRun;
use crate::crash::say;
use crate::kit::broker::Kind;
use crate::kit::{Cluster, Stopwatch, stopwatch, topology};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::{Versions, added, produced};
use crate::raw::{Connection, admin};
use crate::wait::not_yet;

/// Node ids. `COORDINATOR` coordinates all transactions. `SUCCESSOR` takes over when `COORDINATOR` is killed. `LEADER`
/// leads the partition whose marker is late.
const COORDINATOR: i32 = 1;
const SUCCESSOR: i32 = 2;
const LEADER: i32 = 3;
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };

/// Runs two transactions with each transaction version (1 and 2). The partition leader is paused during one of the two,
/// and killed during the other.
///
/// # Errors
/// A transaction is not committed on all partitions, although EndTxn succeeded.
pub fn run(kind: Kind, dir: &Path) -> Result<()> {
    let mut nodes = topology::combined(kind, dir, topology::TRANSACTION_KEYS)?;
    nodes.start_nodes(&nodes.ids())?;
    let mut connection = Connection::open(&nodes.server(SUCCESSOR)?.node.address())?;
    create(&mut connection, "__transaction_state", &[[COORDINATOR, SUCCESSOR].as_slice(); 50])?;
    create(&mut connection, TOPIC, &[&[LEADER], &[SUCCESSOR], &[LEADER], &[SUCCESSOR]])?;
    let run = TestRun::new(nodes.address_list());
    MetadataClient::new(&run, 0).wait_served(TOPIC, super::PARTITIONS)?;
    run.end();
    let since = Stopwatch::start();
    for (number, (versions, kill_leader)) in
        [(Versions::TWO, false), (Versions::ONE, true), (Versions::ONE, false), (Versions::TWO, true)]
            .into_iter()
            .enumerate()
    {
        one(&mut nodes, &run, number, versions, kill_leader).with_context(|| {
            format!("{versions:?}, the leader is {}", if kill_leader { "killed" } else { "paused" })
        })?;
    }
    nodes.check_health()?;
    say(&format!(
        "coordinator killed 4 times between EndTxn and the markers, all transactions committed ({} ms)",
        since.elapsed().as_millis()
    ));
    Ok(())
}

fn one(nodes: &mut Cluster, run: &TestRun, number: usize, versions: Versions, kill_leader: bool) -> Result<()> {
    wait_for_coordinator(nodes)?;
    let mut client = Client::new(run, 0, format!("late-{number}"));
    let instance = client.init(versions, 60_000)?;
    if versions.adds {
        let reply = client.call(Receiver::TransactionCoordinator, 3, &instance.add(TOPIC, vec![0, 1]), added)?;
        ensure!(reply.code == 0, "AddPartitionsToTxn returned error {}", reply.code);
    }
    let written = Written { producer: 0, transaction: number as u64, record: 0 };
    for partition in [0, 1] {
        let timestamp = i64::try_from(stopwatch::now_ms())?;
        let record = NewRecord { timestamp, key: Vec::new(), value: Some(written.value().into_bytes()) };
        let request = instance.produce(TOPIC, partition, &[record], OPTIONS)?;
        let reply = client.call(Receiver::Leader(partition), versions.produce, &request, |it| produced(it).0)?;
        ensure!(reply.code == 0, "Produce returned error {}", reply.code);
    }
    if kill_leader {
        nodes.kill(LEADER)?;
    } else {
        let process = nodes.process(LEADER)?;
        process.pause();
        while !process.is_paused() {
            pause::short();
        }
    }
    // Commit, then kill the coordinator before the partition leader comes back, so that only the successor can write
    // the marker.
    let reply = client.call(Receiver::TransactionCoordinator, versions.end, &instance.end(true), |it| it.error_code)?;
    nodes.kill(COORDINATOR)?;
    ensure!(reply.code == 0, "EndTxn returned error {}", reply.code);
    if kill_leader {
        nodes.spawn(LEADER)?;
    } else {
        nodes.process(LEADER)?.resume();
    }
    let mut history = History::default();
    wait_for_ends(run, &mut history)?;
    ensure!(
        history.ends.values().all(|(stable, end)| stable == end),
        "the transaction is still open; last stable and end offsets: {:?}",
        history.ends
    );
    for partition in [0, 1] {
        let view = consumer::run(run, View::new("a consumer", partition, true));
        run.no_fault()?;
        let last = view.records.last().map(|(_, record)| *record);
        ensure!(last == Some(written), "partition {partition} ends with {last:?} instead of {written:?}");
    }
    nodes.spawn(COORDINATOR)
}

/// Waits until `COORDINATOR` coordinates all transactions again, and `SUCCESSOR` is in sync and could take over.
fn wait_for_coordinator(nodes: &Cluster) -> Result<()> {
    use crate::crash::node_failures::state;
    let address = nodes.server(SUCCESSOR)?.node.address();
    let fetch = || -> Result<state::Partitions> {
        let mut connection = Connection::open(&address).map_err(not_yet)?;
        state::after_preferred_election(&mut connection).map_err(not_yet)
    };
    state::wait_until(super::LIMIT, "the ISRs are full and the preferred replicas lead", fetch, |all| {
        all.values().all(|it| it.in_sync.len() == it.replicas.len() && it.replicas.first() == Some(&it.leader))
    })
    .map(drop)
}

/// Creates a topic with these replicas for each partition.
fn create(connection: &mut Connection, topic: &str, replicas: &[&[i32]]) -> Result<()> {
    let assignments = (0..).zip(replicas).map(|(partition, replicas)| {
        let ids = replicas.iter().map(|id| (*id).into()).collect();
        CreatableReplicaAssignment::default().with_partition_index(partition).with_broker_ids(ids)
    });
    let config = CreatableTopicConfig::default().with_name("min.insync.replicas".into()).with_value(Some("1".into()));
    let topic = CreatableTopic::default()
        .with_name(admin::name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect())
        .with_configs(vec![config]);
    let response =
        connection.call(5, &CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000))?;
    let created = response.topics.first().context("no topic in the response")?;
    ensure!(created.error_code == 0, "CreateTopics returned {created:?}");
    Ok(())
}
