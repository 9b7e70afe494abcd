//! `ottla cluster balance`: evens out replicas, disk use and leaders between the brokers, or else their traffic.
//!
//! This file reads the cluster and carries out the plan. The planning itself is pure: see [`planner::plan`] and
//! [`planning::by_traffic::plan`].

mod rates;

use std::collections::{BTreeMap, BTreeSet};

use client::admin::log_dirs::{self, Query};
use client::cluster::Cluster;
use client::protocol::joined;
use model::ErrorCode;
use planning::plan::{Brokers, Key, Move};
use planning::planner::{self, Partition, Tolerance};
use serde::Serialize;
use sorting::Collect as _;

use crate::commands::partition::execute::{ExecuteArgs, Extras, execute_with};
use crate::commands::partition::handover::elect;
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::previewed::Values;
use crate::frame::report::{DRY_RUN, Report, Table, counted, lines, note};
use crate::queries::hidden::HiddenTopics;
use crate::queries::partition::state::{self, PartitionState};
use crate::queries::traffic::{self, TrafficScope, format_rate};

/// The options of `ottla cluster balance`.
#[derive(Debug, clap::Args)]
pub struct BalanceArgs {
    /// Brokers that neither get nor give up replicas. Brokers whose log directories are all cordoned are left out too.
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    exclude: Vec<i32>,
    /// How far a broker's disk use may differ from the average before replicas are moved just to even it out.
    ///
    /// A difference of up to 256 MiB is always tolerated.
    #[arg(long, value_name = "PERCENT", default_value_t = Tolerance::DEFAULT.percent)]
    disk_tolerance: u16,
    /// Evens out the bytes per second that brokers exchange with clients, instead of replica counts and disk use.
    #[arg(long, conflicts_with = "disk_tolerance")]
    traffic: bool,
    #[command(flatten)]
    pub(crate) execute: ExecuteArgs,
    /// The elections that a dry run has shown, which replace those of the command's own plan.
    #[arg(skip)]
    pub(crate) previewed_elections: Option<BTreeMap<Key, i32>>,
}

/// What balancing would do.
#[derive(Debug, Default)]
struct BalancePlan {
    /// All brokers, sorted by id.
    brokers: Vec<BalancedBroker>,
    /// The partitions that get other replicas, or another preferred leader.
    moves: Vec<Move>,
    /// The planned replicas, the leader first, of each partition in `moves` or `elections`.
    placements: BTreeMap<Key, Vec<i32>>,
    /// The number of bytes that the new replicas have to copy.
    bytes_to_copy: i64,
    /// The partitions that need an election, because their current leader is not the planned preferred leader. The
    /// value is the planned leader.
    elections: BTreeMap<Key, i32>,
    /// The entries of `elections` whose partition gets no new replica, so that the election need not wait for a copy.
    early_elections: BTreeMap<Key, i32>,
    too_young: Option<usize>,
    too_hot: Vec<String>,
    warnings: Vec<String>,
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
    /// The total size of the broker's partitions in bytes. Each partition counts with the size of its largest replica.
    pub bytes: i64,
    /// The bytes per second to and from clients; absent if any broker has not reported its traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<i64>,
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
    /// With `--traffic`, the number of partitions that are not moved because their rates have been measured for less
    /// than a minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    too_young: Option<usize>,
    /// With `--traffic`, the partitions that are too busy for any plan: each alone has far more traffic than the
    /// average broker.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    too_hot: Vec<String>,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(with = "crate::commands::partition::outcome::Moves"))]
    moves: serde_json::Value,
}

pub async fn run(cluster: &mut Cluster, args: &BalanceArgs) -> Result<Report, ToolError> {
    let BalancePlan { brokers, moves, bytes_to_copy, elections, early_elections, too_young, too_hot, warnings, .. } =
        read_plan(cluster, args).await?;
    let elections = args.previewed_elections.clone().unwrap_or(elections);
    let early_elections = if args.traffic { early_elections } else { BTreeMap::new() };
    let extras = Extras { warnings, early_elections, ..Extras::default() };
    let moved = execute_with(cluster, moves.clone(), Vec::new(), &args.execute, extras).await?;
    let mut failure = moved.error().cloned();
    if failure.is_none() && !args.execute.dry_run && !args.execute.no_wait && args.execute.throttle.is_none() {
        // An earlier run may have left its throttle.
        failure = crate::commands::partition::execute::finish_throttle(cluster, &Default::default()).await.err();
    }
    let mut failed_elections = Vec::new();
    let mut outcome = "to elect";
    if args.execute.no_wait && !elections.is_empty() {
        let command = match args.traffic {
            true => format!("`{}`", command_line(cluster, "partition elect")),
            false => "the command again".to_owned(),
        };
        note(format!("run {command} when the moves are done, to elect the new leaders"));
    } else if failure.is_none() && !args.execute.dry_run && !elections.is_empty() {
        match elect(cluster, elections.clone()).await {
            Ok(failed) => (failed_elections, outcome) = (failed, "elected"),
            Err(error) => failure = Some(error),
        }
    }
    let table = table(&brokers, args.traffic);
    let leaders = counted(elections.len() - failed_elections.len(), "leader");
    let mut summary = format!("{bytes_to_copy} bytes to copy, {leaders} {outcome}");
    if let Some(count @ 1..) = too_young {
        let stay_put =
            if count == 1 { "partition stays put: its rate has" } else { "partitions stay put: their rates have" };
        summary += &format!("\n{count} {stay_put} been measured for less than a minute");
    }
    let caveat = if moved.has_failures() { "some moves failed, so this is only what was planned:\n" } else { "" };
    let end = if args.execute.dry_run { DRY_RUN.to_owned() } else { lines(&failed_elections) };
    let text = format!("{}\n{caveat}{table}\n{summary}\n{end}", moved.text().trim_end_matches(DRY_RUN));
    let has_failures = moved.has_failures() || !failed_elections.is_empty();
    let previewed = Values::Moves { moves, elections: elections.clone() };
    let (elections, moves) = (elections.len(), moved.json().clone());
    Ok(Report::new(text, &Balanced { brokers, bytes_to_copy, elections, failed_elections, too_young, too_hot, moves })
        .with_warnings(moved.warnings().to_vec())
        .previewing(previewed)
        .failed_if(has_failures)
        .ended_by(failure))
}

fn table(brokers: &[BalancedBroker], with_traffic: bool) -> Table {
    let mut table = Table::new(["BROKER", "RACK", "REPLICAS", "LEADERS", "LOG-BYTES"]);
    if with_traffic {
        table.add_columns(["IN+OUT"]);
    }
    let rate = |load: &BrokerLoad| load.bytes_per_second.map(format_rate).unwrap_or_default();
    for BalancedBroker { id, rack, is_excluded, before, after } in brokers {
        table.row([
            if *is_excluded { format!("{id} (excluded)") } else { id.to_string() },
            rack.clone().unwrap_or_default(),
            change(before.replicas, after.replicas),
            change(before.leaders, after.leaders),
            change(before.bytes, after.bytes),
            change(rate(before), rate(after)),
        ]);
    }
    table
}

fn change<T: PartialEq + std::fmt::Display>(before: T, after: T) -> String {
    if before == after { before.to_string() } else { format!("{before} -> {after}") }
}

async fn read_plan(cluster: &mut Cluster, args: &BalanceArgs) -> Result<BalancePlan, ToolError> {
    let racks = crate::commands::partition::brokers(cluster).await?;
    if let Some(id) = args.exclude.iter().find(|id| !racks.contains_key(id)) {
        return Err(ToolError::Usage(format!("--exclude: broker {id} is not available")));
    }
    let states = state::read(cluster, None).await?;
    check_is_settled(&states, &racks)?;
    let mut sizes = BTreeMap::<Key, i64>::new();
    let mut excluded = BTreeSet::new();
    let mut rooms = BTreeMap::new();
    let mut gaps = Vec::new();
    for (id, dirs) in log_dirs::describe(cluster, &Vec::from_iter(racks.keys().copied()), &Query::default()).await {
        let dirs = dirs?;
        let hidden = HiddenTopics::in_log_dirs(cluster, &[&dirs], &states).await?;
        if !hidden.is_empty() {
            return Err(hidden.refusal(&format!("broker {id} has")));
        }
        let (replicas, offline) = dirs.replicas().partial();
        gaps.extend(offline);
        for (topic, replica) in replicas {
            let size = sizes.entry((topic.to_owned(), replica.partition_index)).or_default();
            *size = replica.partition_size.max(*size);
        }
        if args.exclude.contains(&id)
            || crate::commands::partition::hosts::is_cordoned(cluster, id, &dirs.response).await?
        {
            excluded.insert(id);
        } else {
            rooms.insert(id, rates::room(&dirs.response));
        }
    }
    // A partition that no broker lists is new and empty, unless it may be in an offline directory.
    if let Some(gap) = gaps.first()
        && let Some(unlisted) = states.iter().find(|it| !sizes.contains_key(&(it.topic.clone(), it.partition)))
    {
        return Err(ToolError::from(gap.error().clone()).context(format!("the size of {} is unknown", unlisted.name())));
    }
    let size = |it: &PartitionState| sizes.get(&(it.topic.clone(), it.partition)).copied().unwrap_or_default();
    let sizes = Vec::from_iter(states.iter().map(size));
    let traffic = match args.traffic {
        true => rates::read(cluster, &racks).await?,
        // Ignore an error: without `--traffic`, only a warning depends on the traffic.
        false => traffic::read(cluster, TrafficScope::All).await.unwrap_or_default(),
    };
    let traffic = traffic.settled();
    let mut plan = BalancePlan::new(&racks, &excluded);
    let targets = if args.traffic {
        plan.too_young = Some(states.iter().filter(|it| rates::mature_load(&traffic, it).is_none()).count());
        rates::targets(&states, &sizes, &traffic, &rooms, &racks)
    } else {
        let mut partitions = Vec::new();
        for (state, bytes) in states.iter().zip(&sizes) {
            partitions.push(Partition { topic: &state.topic, replicas: state.replicas.clone(), bytes: *bytes });
        }
        let tolerance = Tolerance { percent: args.disk_tolerance, ..Tolerance::DEFAULT };
        planner::plan(&partitions, &racks, &excluded, tolerance).into_iter().map(Some).collect()
    };
    for ((state, bytes), to) in states.iter().zip(sizes).zip(targets) {
        plan.add(state, bytes, to);
    }
    plan.weigh(&traffic, args.traffic, &command_line(cluster, "cluster balance --traffic --dry-run"));
    Ok(plan)
}

/// Refuses a cluster whose replicas are about to change, or in which a move could not complete.
fn check_is_settled(states: &[PartitionState], racks: &Brokers) -> Result<(), ToolError> {
    if let Some(moving) = states.iter().find(|it| it.is_reassigning()) {
        let reason = format!(
            "{} is being moved: wait with `ottla partition move --wait`, whose `--throttle` sets a new rate",
            moving.name()
        );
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
    fn new(racks: &Brokers, excluded: &BTreeSet<i32>) -> Self {
        let mut plan = Self::default();
        let empty = BrokerLoad::default();
        for (id, rack) in racks.clone() {
            let is_excluded = excluded.contains(&id);
            plan.brokers.push(BalancedBroker { id, rack, is_excluded, before: empty, after: empty });
        }
        plan
    }

    /// Adds a partition with its new replicas `to`. If `to` is `None`, the partition keeps its replicas and its leader.
    fn add(&mut self, state: &PartitionState, bytes: i64, to: Option<Vec<i32>>) {
        let leader = to.as_ref().map_or(state.leader, |to| to.first().copied());
        let to = to.unwrap_or_else(|| state.replicas.clone());
        for broker in &mut self.brokers {
            let sides = [(&mut broker.before, &state.replicas, state.leader), (&mut broker.after, &to, leader)];
            for (load, _, leader) in sides.into_iter().filter(|(_, replicas, _)| replicas.contains(&broker.id)) {
                load.replicas += 1;
                load.leaders += usize::from(leader == Some(broker.id));
                load.bytes += bytes;
            }
        }
        let copies = to.iter().filter(|id| !state.replicas.contains(id)).count();
        self.bytes_to_copy += bytes * copies as i64;
        if let Some(leader) = leader.filter(|it| Some(*it) != state.leader) {
            self.elections.insert((state.topic.clone(), state.partition), leader);
            if copies == 0 {
                self.early_elections.insert((state.topic.clone(), state.partition), leader);
            }
        }
        if to != state.replicas || leader != state.leader {
            self.placements.insert((state.topic.clone(), state.partition), to.clone());
        }
        if to != state.replicas {
            self.moves.push(state.move_to(to));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_planned_during_a_move_or_while_a_broker_with_replicas_is_down() {
        let settled = PartitionState { topic: "orders".to_owned(), replicas: vec![0, 2], ..PartitionState::default() };
        let moving = PartitionState { adding: vec![2], ..settled.clone() };
        let check = |state: &PartitionState, brokers| {
            check_is_settled(std::slice::from_ref(state), &(0..brokers).map(|id| (id, None)).collect())
                .map_err(|it| it.to_string())
        };
        assert_eq!(check(&settled, 3), Ok(()));
        assert!(check(&settled, 2).unwrap_err().starts_with("brokers with replicas are down: 2;"));
        assert!(check(&moving, 3).unwrap_err().starts_with("orders-0 is being moved"));
    }
}
