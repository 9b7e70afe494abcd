//! Unclean leader election. A partition without in-sync replicas has no leader until `unclean.leader.election.enable`
//! is set. An out-of-sync replica is then elected, and the records that it lacks are lost. The election and the
//! truncation are logged.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest};

use crate::crash::node_failures::state::{self, PartitionState};
use crate::kit::broker::Kind;
use crate::kit::{Cluster, Stopwatch, stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin, batch, frames, reader};
use crate::wait::{self, ready_if};

const TOPIC: &str = "few";
/// The nodes of the two replicas: `AHEAD` receives all records, while `BEHIND` is killed and misses some.
const AHEAD: i32 = 1;
const BEHIND: i32 = 2;
/// A node without a replica of the partition.
const WITHOUT_REPLICA: i32 = 3;
/// Time limit that covers a broker session timeout and an election.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long the test checks that the partition stays leaderless before it enables unclean elections.
const LEADERLESS_TIME: Duration = Duration::from_secs(2);
const NOT_LEADER: i16 = 6;

pub fn run(kind: Kind, dir: &Path) -> Result<String> {
    // Shorten the interval between the controller's unclean elections, which defaults to five minutes.
    let mut nodes = topology::combined(kind, dir, &[("unclean.leader.election.interval.ms", "500")])?;
    nodes.start_nodes(&nodes.ids())?;
    create(&mut open(&nodes, WITHOUT_REPLICA)?)?;
    until(&nodes, WITHOUT_REPLICA, "both replicas are in sync", |it| it.in_sync.len() == 2)?;
    until_served(&nodes, AHEAD)?;
    produce(&nodes, AHEAD, &["a", "b", "c"], 0)?;

    nodes.kill(BEHIND)?;
    until(&nodes, WITHOUT_REPLICA, "only the leader is in sync", |it| it.in_sync == [AHEAD])?;
    produce(&nodes, AHEAD, &["lost", "too"], 0)?;
    nodes.kill(AHEAD)?;
    nodes.start_nodes(&[BEHIND])?;
    until(&nodes, BEHIND, "the partition has no leader", |it| it.leader == -1)?;
    let since = Stopwatch::start();
    while since.left_of(LEADERLESS_TIME).is_some() {
        let it = until(&nodes, BEHIND, "the partition exists", |_| true)?;
        ensure!(it.leader == -1, "node {} became leader although it was not in the ISR", it.leader);
        produce(&nodes, BEHIND, &["never"], NOT_LEADER)?;
        pause::short();
    }

    admin::alter(&mut open(&nodes, BEHIND)?, TOPIC, &[("unclean.leader.election.enable", "true")])?;
    until(&nodes, BEHIND, "the live replica leads", |it| it.leader == BEHIND && it.in_sync == [BEHIND])?;
    until_served(&nodes, BEHIND)?;
    produce(&nodes, BEHIND, &["d"], 0)?;
    nodes.start_nodes(&[AHEAD])?;
    until(&nodes, BEHIND, "the replica that was ahead is in sync again", |it| it.in_sync.len() == 2)?;
    let kept = values(&nodes, BEHIND)?;
    ensure!(kept == ["a", "b", "c", "d"], "node {BEHIND} has the wrong records: {kept:?}");
    nodes.kill(BEHIND)?;
    until(&nodes, WITHOUT_REPLICA, "the replica that was ahead leads", |it| it.leader == AHEAD)?;
    until_served(&nodes, AHEAD)?;
    let after_truncation = values(&nodes, AHEAD)?;
    ensure!(after_truncation == kept, "node {AHEAD} has {after_truncation:?}, but {kept:?} is committed");
    // The last leader is elected again after its crash. That election counts as unclean, but loses nothing.
    nodes.kill(AHEAD)?;
    nodes.start_nodes(&[AHEAD])?;
    until_served(&nodes, AHEAD)?;
    nodes.check_health()?;
    if kind == Kind::Ottla {
        check_logged(&nodes, BEHIND, "unclean leader election")?;
        check_logged(&nodes, AHEAD, "log truncated")?;
        ensure!(check_logged(&nodes, AHEAD, "are lost").is_err(), "node {AHEAD} logged that records are lost");
    }
    Ok("no leader before the unclean election; then 3 of 5 records were kept, and the loss of 2 was logged".to_owned())
}

fn open(nodes: &Cluster, id: i32) -> Result<Connection> {
    Connection::open(&nodes.server(id)?.node.address())
}

fn create(connection: &mut Connection) -> Result<()> {
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(AHEAD), BrokerId(BEHIND)]);
    let topic = CreatableTopic::default()
        .with_name(admin::name(TOPIC))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(vec![replicas]);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    // Retry, because CreateTopics fails until both assigned brokers are registered.
    wait::until(TIMEOUT, || {
        let response = connection.call(5, &request)?;
        let topic = response.topics.first().context("no topic in the response")?;
        ready_if!(topic.error_code == 0, "CreateTopics returned {topic:?}")
    })?;
    admin::alter(connection, TOPIC, &[("min.insync.replicas", "1")])
}

/// Waits until `holds` is true for the partition in the metadata of node `id`.
fn until(nodes: &Cluster, id: i32, what: &str, holds: impl Fn(&PartitionState) -> bool) -> Result<PartitionState> {
    let key = (TOPIC.to_owned(), 0);
    let mut connection = open(nodes, id)?;
    let fetch = || state::partitions(&mut connection);
    let all = state::wait_until(TIMEOUT, what, fetch, |all| all.get(&key).is_some_and(&holds))?;
    Ok(all[&key].clone())
}

/// Waits until node `id` serves requests as the leader.
fn until_served(nodes: &Cluster, id: i32) -> Result<()> {
    admin::wait_served(&mut open(nodes, id)?, TOPIC, 1)
}

/// Produces each value as its own batch, and checks the error code of the responses.
fn produce(nodes: &Cluster, id: i32, values: &[&str], expected: i16) -> Result<()> {
    let mut connection = open(nodes, id)?;
    for value in values {
        let batch = batch([value.as_bytes()], None, i64::try_from(stopwatch::now_ms())?)?;
        let response = connection.exchange(frames::produce(TOPIC, -1, &[(0, &batch)])?)?;
        let (_, code, _) = *frames::decode_produce(response)?.1.first().context("the response has no partition")?;
        ensure!(code == expected, "node {id} returned error code {code} for {value:?}, not {expected}");
    }
    Ok(())
}

fn values(nodes: &Cluster, id: i32) -> Result<Vec<String>> {
    let batches = reader::fetch_all(&mut open(nodes, id)?, TOPIC, 0, 0, 1 << 20)?;
    let records = batches.into_iter().flat_map(|batch| batch.records);
    Ok(records.map(|it| String::from_utf8_lossy(&it.value.unwrap_or_default()).into_owned()).collect())
}

fn check_logged(nodes: &Cluster, id: i32, words: &str) -> Result<()> {
    let log = std::fs::read_to_string(nodes.server(id)?.node.log(Kind::Ottla))?;
    ensure!(log.contains(words), "node {id} did not log {words:?}");
    Ok(())
}
