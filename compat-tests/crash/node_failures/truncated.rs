//! Cuts the power of a follower soon after it has truncated its log. At that time, its checkpointed recovery point may
//! still be above the truncation offset.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::protocol::StrBytes;
use seed::Dice;

use super::state::{self, PartitionState};
use super::{Plan, TIMEOUT, power};
use crate::crash::{say, verify};
use crate::kit::{Cluster, Stopwatch, segments, stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin, batch, frames};

/// Node ids. `CUT` is the follower that truncates its log and then loses power. `OTHER` is its leader at that time.
const CUT: i32 = 1;
const OTHER: i32 = 2;
/// The surplus records, as (batches, records per batch). Only [`CUT`] receives these small records, and it later
/// truncates them.
const SURPLUS: (usize, usize) = (20, 500);
/// The large records that are produced after the truncation, as (batches, bytes per record). Each batch holds one
/// record. The records fill many segments, at offsets far below the old log end offset.
const LATER: (usize, usize) = (200, 8_000);
const CONFIGS: [(&str, &str); 2] = [("internal.segment.bytes", "49152"), ("min.insync.replicas", "1")];
/// Runs rounds, each with its own topic.
///
/// # Errors
/// The follower has the wrong number of records at the end of a round.
pub fn run_rounds(plan: &Plan, dir: &Path, rounds: u64, rng: &mut Dice) -> Result<()> {
    // The paused follower must stay in the ISR for its whole session.
    let settings = [("offsets.topic.num.partitions", "1"), ("broker.session.timeout.ms", "9000")];
    let mut nodes = topology::combined(plan.kind, dir, &settings)?;
    let mut disks = power::disks(&nodes, rng)?;
    nodes.start_nodes(&nodes.ids())?;
    for round in 1..=rounds {
        let topic = format!("truncated-{round}");
        let mut connection = Connection::open(&nodes.server(CUT)?.node.address())?;
        create(&mut connection, &topic)?;
        wait_until(&nodes, &topic, "the first replica leads", |it| it.leader == CUT && it.in_sync.len() == 2)?;
        produce(&mut connection, &topic, -1, (1, 10))?;
        nodes.process(OTHER)?.pause();
        let old_end = produce(&mut connection, &topic, 1, SURPLUS)?;
        // Shut the leader down cleanly, so that it checkpoints its recovery point. The other node then becomes leader
        // without the surplus records.
        nodes.stop(CUT)?;
        nodes.process(OTHER)?.resume();
        wait_until(&nodes, &topic, "the second replica leads", |it| it.leader == OTHER)?;
        nodes.spawn(CUT)?;
        wait_until(&nodes, &topic, "both replicas are in sync", |it| it.in_sync.len() == 2)?;
        let mut connection = Connection::open(&nodes.server(OTHER)?.node.address())?;
        // Wait until ListOffsets succeeds. A new leader learns its high watermark only when its followers fetch.
        admin::wait_served(&mut connection, &topic, 1)?;
        let truncated_end =
            admin::end_offsets(&mut connection, &topic, 1)?.pop().flatten().context("no log end offset")?;
        let end = produce(&mut connection, &topic, -1, LATER)?;
        let log_dir = nodes.log_dir(CUT)?;
        write_some(&log_dir.join(format!("{topic}-0")), rng)?;
        let disk = disks.get_mut(&CUT).context("no disk")?;
        nodes.cut_power(CUT, disk)?;
        let file_system = disk.text();
        disk.restore(rng)?;
        let point = recovery_point(&log_dir, &topic)?;
        let summary = format!(
            "{topic} was truncated from offset {old_end} to {truncated_end} and grew to {end}, then a power cut \
             ({file_system}) left recovery point {point}"
        );
        nodes.spawn(CUT)?;
        nodes.server(CUT)?.node.wait_until_ready(nodes.process(CUT)?)?;
        wait_until(&nodes, &topic, "both replicas are in sync again", |it| it.in_sync.len() == 2)?;
        elect_preferred_leader(&nodes, &topic)?;
        let mut connection = Connection::open(&nodes.server(CUT)?.node.address())?;
        let found = verify::read(&mut connection, &topic, 0).with_context(|| format!("round {round}: {summary}"))?;
        ensure!(found.len() as i64 == end, "round {round}: {summary}; {} records are left", found.len());
        nodes.check_health()?;
        say(&format!("round {round}: {summary}: no record is lost"));
    }
    Ok(())
}

/// Flushes some of the later segments to disk but none of the earlier ones, as the kernel's writeback might.
fn write_some(partition: &Path, rng: &mut Dice) -> Result<()> {
    let all = segments::segments(partition)?;
    for path in all.values().skip(all.len() / 2) {
        if rng.below(2) == 0 {
            std::fs::File::open(path)?.sync_data()?;
        }
    }
    Ok(())
}

/// Returns the recovery point in the checkpoint, for the round's summary.
fn recovery_point(log_dir: &Path, topic: &str) -> Result<String> {
    let text = std::fs::read_to_string(log_dir.join("recovery-point-offset-checkpoint"))?;
    let line = text.lines().find_map(|line| line.strip_prefix(&format!("{topic} 0 ")));
    Ok(line.unwrap_or("none").to_owned())
}

fn create(connection: &mut Connection, topic: &str) -> Result<()> {
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![CUT.into(), OTHER.into()]);
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let configs =
        CONFIGS.map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))));
    let wanted = CreatableTopic::default()
        .with_name(admin::name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(vec![replicas])
        .with_configs(configs.to_vec());
    let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(30_000);
    let code = connection.call(5, &request)?.topics.first().context("no topic in the response")?.error_code;
    ensure!(code == 0, "CreateTopics returned error {code} for {topic}");
    Ok(())
}

/// Produces batches, and returns the log end offset. If `size` exceeds 1,000, each batch holds one record of `size`
/// bytes. Otherwise it holds `size` one-byte records.
fn produce(connection: &mut Connection, topic: &str, acks: i16, (batches, size): (usize, usize)) -> Result<i64> {
    let values = if size > 1000 { vec![vec![7; size]] } else { vec![vec![1]; size] };
    let mut end = 0;
    for _ in 0..batches {
        let batch = batch(values.iter().map(Vec::as_slice), None, i64::try_from(stopwatch::now_ms())?)?;
        let response = connection.exchange(frames::produce(topic, acks, &[(0, &batch)])?)?;
        let (_, code, offset) =
            frames::decode_produce(response)?.1.first().copied().context("a response without a partition")?;
        ensure!(code == 0, "Produce with acks={acks} returned error {code}");
        end = offset + i64::try_from(values.len())?;
    }
    Ok(end)
}

/// Waits until the partition's state satisfies `holds`, according to at least one running node.
fn wait_until(nodes: &Cluster, topic: &str, what: &str, holds: impl Fn(&PartitionState) -> bool) -> Result<()> {
    let since = Stopwatch::start();
    loop {
        let mut last = None;
        for id in nodes.ids().into_iter().filter(|id| nodes.process(*id).is_ok()) {
            let address = nodes.server(id)?.node.address();
            let found = Connection::open_with_timeout(&address, Duration::from_secs(1))
                .and_then(|mut it| state::partitions(&mut it));
            last = found.ok().and_then(|all| all.get(&(topic.to_owned(), 0)).cloned());
            if last.as_ref().is_some_and(&holds) {
                return Ok(());
            }
        }
        if since.left_of(TIMEOUT).is_none() {
            nodes.check_health()?;
            bail!("timeout while waiting until {what}; state of {topic}: {last:?}");
        }
        pause::short();
    }
}

/// Elects the truncated replica as leader again, so that the test can fetch from its log.
fn elect_preferred_leader(nodes: &Cluster, topic: &str) -> Result<()> {
    let mut connection = Connection::open(&nodes.server(OTHER)?.node.address())?;
    let partition = (topic.to_owned(), 0);
    let elect = || state::after_preferred_election(&mut connection);
    let is_elected = |all: &state::Partitions| all.get(&partition).is_some_and(|it| it.leader == CUT);
    state::wait_until(TIMEOUT, "the first replica leads again", elect, is_elected)?;
    Ok(())
}
