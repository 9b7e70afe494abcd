//! `ottla cluster balance`: evens out replicas, disk use and leaders between the brokers.
//!
//! This file reads the cluster and carries out the plan. The planning itself is pure: see [`planner::plan`].

mod leaders;
mod planner;
mod replicas;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::protocol::{joined, topic_name};
use host::clock::monotonic;
use host::task::compiled_once;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{DescribeLogDirsRequest, ElectLeadersRequest};
use model::ErrorCode;
use serde::Serialize;
use sorting::Collect as _;

use super::execute::{ExecuteArgs, METADATA_DELAY, POLL_INTERVAL, execute};
use super::outcome::Key;
use super::plan::{Brokers, Move};
use super::state::{self, PartitionState};
use crate::error::{self, ToolError};
use crate::report::{DRY_RUN, Report, Table, lines, note};
use planner::{Partition, Tolerance};

/// The options of `ottla cluster balance`.
#[derive(Debug, clap::Args)]
pub struct BalanceArgs {
    /// Brokers that neither get nor give up replicas. Brokers whose log directories are all cordoned are left out too.
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    exclude: Vec<i32>,
    /// Replicas are moved for disk use alone only if a broker is further from the average than this, and than 256 MiB.
    #[arg(long, value_name = "PERCENT", default_value_t = Tolerance::DEFAULT.percent)]
    disk_tolerance: u16,
    #[command(flatten)]
    execute: ExecuteArgs,
}

/// What balancing would do.
#[derive(Debug)]
pub struct BalancePlan {
    /// All brokers, sorted by id.
    pub brokers: Vec<BalancedBroker>,
    /// The partitions that get other replicas, or another preferred leader.
    pub moves: Vec<Move>,
    /// The number of bytes that the new replicas have to copy.
    pub bytes_to_copy: i64,
    /// The partitions, with their preferred leaders, that another broker leads. They get an election.
    pub elections: BTreeMap<Key, i32>,
}

/// A broker before and after balancing.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BalancedBroker {
    /// The node id.
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// True if the broker is excluded or cordoned.
    pub is_excluded: bool,
    /// Its load before balancing.
    pub before: BrokerLoad,
    /// Its load once the plan is carried out.
    pub after: BrokerLoad,
}

/// What a broker holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BrokerLoad {
    /// The number of its replicas.
    pub replicas: usize,
    /// The number of partitions that it leads.
    pub leaders: usize,
    /// The size of its partitions in bytes, each taken at the size of its largest replica.
    pub bytes: i64,
}

/// The output of `ottla cluster balance`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Balanced {
    brokers: Vec<BalancedBroker>,
    /// The number of bytes that the new replicas have to copy.
    bytes_to_copy: i64,
    /// The number of partitions whose leadership goes to their preferred leader.
    elections: usize,
    /// The partitions whose preferred leader could not be elected, each with the reason.
    failed_elections: Vec<String>,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(with = "super::outcome::Moves"))]
    moves: serde_json::Value,
}

/// Returns what `ottla cluster balance` would do without options. A plan needs complete results, so `cluster` accepts
/// no partial ones afterwards.
///
/// # Errors
/// A reassignment is in progress, a broker with replicas is down, or the client may not describe the cluster.
#[compiled_once]
pub async fn balance_plan(cluster: &mut Cluster) -> Result<BalancePlan, ToolError> {
    cluster.require_complete_results();
    read_plan(cluster, &[], Tolerance::DEFAULT).await
}

pub async fn run(cluster: &mut Cluster, args: &BalanceArgs) -> Result<Report, ToolError> {
    let tolerance = Tolerance { percent: args.disk_tolerance, ..Tolerance::DEFAULT };
    let BalancePlan { brokers, moves, bytes_to_copy, elections } = read_plan(cluster, &args.exclude, tolerance).await?;
    let moved = execute(cluster, moves, Vec::new(), &args.execute).await?;
    let mut failure = moved.error().cloned();
    if failure.is_none() && !args.execute.dry_run && !args.execute.no_wait && args.execute.throttle.is_none() {
        // An earlier run may have left its throttle.
        failure = super::execute::finish_throttle(cluster, &Default::default()).await.err();
    }
    let mut failed_elections = Vec::new();
    let mut outcome = "to elect";
    if args.execute.no_wait && !elections.is_empty() {
        note("run the command again when the moves are done, to elect the new leaders");
    } else if failure.is_none() && !args.execute.dry_run && !elections.is_empty() {
        match elect(cluster, elections.clone()).await {
            Ok(failed) => (failed_elections, outcome) = (failed, "elected"),
            Err(error) => failure = Some(error),
        }
    }
    let mut table = Table::new(["BROKER", "RACK", "REPLICAS", "LEADERS", "LOG-BYTES"]);
    for BalancedBroker { id, rack, is_excluded, before, after } in &brokers {
        table.row([
            if *is_excluded { format!("{id} (excluded)") } else { id.to_string() },
            rack.clone().unwrap_or_default(),
            change(before.replicas, after.replicas),
            change(before.leaders, after.leaders),
            change(before.bytes, after.bytes),
        ]);
    }
    let summary =
        format!("{bytes_to_copy} bytes to copy, {} leaders {outcome}", elections.len() - failed_elections.len());
    let caveat = if moved.has_failures() { "some moves failed, so this is only what was planned:\n" } else { "" };
    let end = if args.execute.dry_run { DRY_RUN.to_owned() } else { lines(&failed_elections) };
    let text = format!("{}\n{caveat}{table}\n{summary}\n{end}", moved.text().trim_end_matches(DRY_RUN));
    let has_failures = moved.has_failures() || !failed_elections.is_empty();
    let (elections, moves) = (elections.len(), moved.json().clone());
    Ok(Report::new(text, &Balanced { brokers, bytes_to_copy, elections, failed_elections, moves })
        .failed_if(has_failures)
        .ended_by(failure))
}

fn change<T: PartialEq + std::fmt::Display>(before: T, after: T) -> String {
    if before == after { before.to_string() } else { format!("{before} -> {after}") }
}

async fn read_plan(cluster: &mut Cluster, exclude: &[i32], tolerance: Tolerance) -> Result<BalancePlan, ToolError> {
    let racks = super::brokers(cluster).await?;
    if let Some(id) = exclude.iter().find(|id| !racks.contains_key(id)) {
        return Err(ToolError::Usage(format!("--exclude: broker {id} is not available")));
    }
    let states = state::read(cluster, None).await?;
    check_is_settled(&states, &racks)?;
    let (mut sizes, mut excluded) = (BTreeMap::<Key, i64>::new(), exclude.iter().copied().collect_set());
    let request = DescribeLogDirsRequest::default().with_topics(None);
    for (id, dirs) in cluster.call_each(racks.keys().copied().collect(), &request, |it| it.error_code).await {
        let dirs = dirs?;
        for topic in dirs.results.iter().flat_map(|dir| &dir.topics) {
            for replica in &topic.partitions {
                let size = sizes.entry((topic.name.to_string(), replica.partition_index)).or_default();
                *size = replica.partition_size.max(*size);
            }
        }
        if super::hosts::is_cordoned(cluster, id, &dirs).await? {
            excluded.insert(id);
        }
    }
    let partitions: Vec<Partition<'_>> = states
        .iter()
        .map(|it| {
            let bytes = sizes.get(&(it.topic.clone(), it.partition)).copied().unwrap_or_default();
            Partition { topic: &it.topic, replicas: it.replicas.clone(), bytes }
        })
        .collect();
    let targets = planner::plan(&partitions, &racks, &excluded, tolerance);
    let broker = |(id, rack)| {
        let (before, after) = Default::default();
        BalancedBroker { id, rack, is_excluded: excluded.contains(&id), before, after }
    };
    let brokers = racks.into_iter().map(broker).collect();
    let mut plan = BalancePlan { brokers, moves: Vec::new(), bytes_to_copy: 0, elections: BTreeMap::new() };
    for ((state, partition), to) in states.iter().zip(&partitions).zip(targets) {
        plan.add(state, partition.bytes, to);
    }
    Ok(plan)
}

/// Refuses a cluster whose replicas are about to change, or in which a move could not complete.
fn check_is_settled(states: &[PartitionState], racks: &Brokers) -> Result<(), ToolError> {
    if let Some(moving) = states.iter().find(|it| it.is_reassigning()) {
        let reason = format!("{} is being moved: wait with `ottla partition move --wait`", moving.name());
        return Err(ToolError::kafka(ErrorCode::ReassignmentInProgress, reason));
    }
    let down: BTreeSet<i32> =
        states.iter().flat_map(|it| &it.replicas).filter(|id| !racks.contains_key(id)).copied().collect_set();
    if !down.is_empty() {
        let reason =
            format!("brokers with replicas are down: {}; start them, or `ottla broker drain` them", joined(down));
        return Err(ToolError::kafka(ErrorCode::BrokerNotAvailable, reason));
    }
    Ok(())
}

impl BalancePlan {
    fn add(&mut self, state: &PartitionState, bytes: i64, to: Vec<i32>) {
        let leader = to.first().copied();
        for broker in &mut self.brokers {
            let sides = [(&mut broker.before, &state.replicas, state.leader), (&mut broker.after, &to, leader)];
            for (load, _, leader) in sides.into_iter().filter(|(_, replicas, _)| replicas.contains(&broker.id)) {
                load.replicas += 1;
                load.leaders += usize::from(leader == Some(broker.id));
                load.bytes += bytes;
            }
        }
        self.bytes_to_copy += bytes * to.iter().filter(|id| !state.replicas.contains(id)).count() as i64;
        if let Some(leader) = leader.filter(|it| Some(*it) != state.leader) {
            self.elections.insert((state.topic.clone(), state.partition), leader);
        }
        if to != state.replicas {
            self.moves.push(Move::new(state, to));
        }
    }
}

/// Elects the preferred leaders, and waits until the metadata shows them. Returns the partitions that failed.
async fn elect(cluster: &mut Cluster, mut wanted: BTreeMap<Key, i32>) -> Result<Vec<String>, ToolError> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    wanted.keys().for_each(|(topic, partition)| topics.entry(topic).or_default().push(*partition));
    let topic =
        |(name, partitions)| TopicPartitions::default().with_topic(topic_name(name)).with_partitions(partitions);
    let request = ElectLeadersRequest::default()
        .with_topic_partitions(Some(topics.into_iter().map(topic).collect()))
        .with_timeout_ms(cluster.timeout_ms());
    let response = cluster.call_controller(&request, super::elect::needs_controller).await?;
    error::check(response.error_code, None)?;
    let mut failed = Vec::new();
    for topic in &response.replica_election_results {
        for result in topic.partition_result.iter().filter(|it| it.error_code != ErrorCode::ElectionNotNeeded.code()) {
            if let Err(error) = error::check(result.error_code, result.error_message.as_deref()) {
                wanted.remove(&(topic.topic.to_string(), result.partition_id));
                failed.push(format!("{}-{}: {error}", topic.topic.as_str(), result.partition_id));
            }
        }
    }
    let deadline = monotonic().plus(METADATA_DELAY);
    let is_stale =
        |it: &PartitionState| wanted.get(&(it.topic.clone(), it.partition)).is_some_and(|id| Some(*id) != it.leader);
    loop {
        let mut stale = state::read_metadata(cluster, None).await?;
        stale.retain(is_stale);
        if stale.is_empty() || monotonic() >= deadline {
            failed.extend(stale.iter().map(|it| format!("{}: the planned broker does not lead it", it.name())));
            break;
        }
        host::task::sleep(POLL_INTERVAL).await;
    }
    Ok(failed)
}
