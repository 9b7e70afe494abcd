//! Executes reassignment plans: sets the throttle, starts the moves, and waits for them to complete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::cluster::Cluster;
use client::protocol::{joined, topic_name};
use host::clock::monotonic;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};
use model::ErrorCode;
use planning::plan::{Key, Move, Plan, key};
use sorting::Collect as _;
use tokio::sync::mpsc::UnboundedSender;

use super::log_dirs::{self, DirMove};
use super::outcome::{Errors, MoveState, report};
use super::progress::Progress;
use super::{handover, redundancy};
use crate::frame::connect::command_line;
use crate::frame::error::{self, ToolError};
use crate::frame::previewed::Values;
use crate::frame::report::{Report, note};
use crate::queries::partition::throttle::{self, PreviousRates};
use crate::queries::partition::{low_throttle, state};

/// The options of commands that move replicas. The move continues if the command is interrupted.
#[derive(Debug, clap::Args)]
pub struct ExecuteArgs {
    /// Throttles the move to this many bytes per second on each broker, such as 50MiB, until the move ends.
    #[arg(long, value_name = "BYTES", value_parser = parse_throttle)]
    pub throttle: Option<u64>,
    /// Only shows the plan.
    #[arg(long)]
    pub dry_run: bool,
    /// Returns once the moves have started. Run `ottla partition move --wait` later to remove the throttle.
    #[arg(long, conflicts_with = "dry_run")]
    pub no_wait: bool,
    /// The moves that a dry run has shown, which replace the command's own plan.
    #[arg(skip)]
    pub previewed: Option<Plan>,
    /// Gets a report as soon as the moves have started, while the command goes on waiting for them.
    #[arg(skip)]
    pub on_start: Option<UnboundedSender<Report>>,
}

impl ExecuteArgs {
    /// Announces that moves have started. From here on, the command uses the connection that outlasts the user's login.
    pub(super) fn announce_start(&self, cluster: &mut Cluster, report: impl FnOnce() -> Report) {
        if let Some(on_start) = &self.on_start {
            // Ignore an error: it means that nobody waits for the report.
            let _ = on_start.send(report().unfinished());
        }
        if let Some(successor) = cluster.successor.take() {
            *cluster = *successor;
        }
    }
}

fn parse_throttle(text: &str) -> Result<u64, String> {
    match crate::frame::units::parse_rate(text)? {
        0 => Err("with a throttle of 0, no move would ever end; for no limit, give no throttle".to_owned()),
        rate => Ok(rate),
    }
}

/// The polling interval for reassignments in progress.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time allowed for a metadata change to reach every broker.
pub const METADATA_DELAY: Duration = Duration::from_secs(5);

/// What a command adds to its moves.
#[derive(Debug, Default)]
pub struct Extras {
    pub warnings: Vec<String>,
    /// The moves that are reported as failed, and not started.
    pub refused: BTreeMap<Key, ToolError>,
    /// The leaders to elect as soon as the moves have started.
    pub early_elections: BTreeMap<Key, i32>,
}

/// Executes a reassignment plan and any log directory moves.
///
/// # Errors
/// The broker does not respond, or the throttle cannot be set. Per-partition errors are in the report.
pub async fn execute(
    cluster: &mut Cluster,
    plan: Plan,
    dir_moves: Vec<DirMove>,
    args: &ExecuteArgs,
) -> Result<Report, ToolError> {
    execute_with(cluster, plan, dir_moves, args, Extras::default()).await
}

/// Works like [`execute`].
pub async fn execute_with(
    cluster: &mut Cluster,
    mut plan: Plan,
    dir_moves: Vec<DirMove>,
    args: &ExecuteArgs,
    extras: Extras,
) -> Result<Report, ToolError> {
    if let Some(previewed) = &args.previewed {
        plan.clone_from(previewed);
    }
    plan.retain(|planned| planned.from != planned.to || planned.is_reassigning);
    let mut errors = Errors { moves: extras.refused, warnings: extras.warnings, ..Errors::default() };
    let mut feasible = Plan::new();
    for planned in &plan {
        if let Some(why) = planned.obstacle {
            errors.moves.insert(key(planned), ToolError::kafka(ErrorCode::BrokerNotAvailable, why.to_string()));
        } else if !errors.moves.contains_key(&key(planned)) {
            feasible.push(planned.clone());
        }
    }
    errors.warnings.extend(redundancy::warnings(cluster, &feasible).await);
    if let Some(rate) = args.throttle {
        errors.warnings.extend(low_throttle::of_plan(cluster, &feasible, rate).await);
    }
    let (mut state, mut failure) = (MoveState::Planned, None);
    if args.dry_run {
        if !plan.is_empty() || !dir_moves.is_empty() {
            crate::queries::rights::alter_cluster(cluster).await?;
        }
        if args.throttle.is_some() {
            throttle::check_rights(cluster, &throttle::copies(&feasible, &[])).await?;
        }
        let report = report(&plan, &dir_moves, state, &errors, true).with_warnings(errors.warnings);
        return Ok(report.previewing(Values::Moves { moves: plan, elections: BTreeMap::new() }));
    }
    // Print the warnings now, because the report comes only when the moves have ended.
    for warning in &errors.warnings {
        note(format!("warning: {warning}"));
    }
    let mut previous = PreviousRates::default();
    let mut outcome = async {
        if let Some(rate) = args.throttle {
            throttle::set(cluster, &feasible, rate, &mut previous).await?;
            // Print the previous rates now. Only this process knows them, and it may be interrupted.
            previous.note(cluster, args.no_wait);
        }
        errors.moves.extend(alter(cluster, &feasible, false).await?);
        errors.dir_moves = log_dirs::start(cluster, &dir_moves).await;
        Ok(())
    }
    .await;
    if outcome.is_ok() {
        state = MoveState::Started;
        let mut hint = "the moves go on".to_owned();
        if args.throttle.is_some() {
            hint += &format!(", and `{}` removes their throttle", command_line(cluster, "partition move --wait"));
        }
        crate::frame::report::interruption::record(|| {
            report(&plan, &dir_moves, state, &errors, false).with_warnings([hint])
        });
        if plan.iter().any(|planned| !errors.moves.contains_key(&key(planned))) {
            let started = || report(&plan, &dir_moves, state, &errors, false).with_warnings(errors.warnings.clone());
            args.announce_start(cluster, started);
        }
        if !extras.early_elections.is_empty() {
            // Ignore any error. The election after the moves repeats this election, and reports what fails.
            let _ = handover::elect(cluster, extras.early_elections).await;
        }
    }
    if outcome.is_err() || !args.no_wait {
        if outcome.is_ok() {
            outcome = wait_for_all(cluster, &plan, &dir_moves, &mut errors).await;
        }
        if outcome.is_ok() {
            state = MoveState::Moved;
        }
        // Clean up the throttle even if starting or waiting failed.
        let cleaned = if args.throttle.is_some() { finish_throttle(cluster, &previous).await } else { Ok(()) };
        failure = outcome.and(cleaned).err();
    }
    match failure {
        Some(error) if state == MoveState::Planned => Err(error),
        // Return the report despite the failure. The moves continue, and the user needs the report's previous
        // assignment to roll them back.
        failure => Ok(report(&plan, &dir_moves, state, &errors, false).ended_by(failure)),
    }
}

/// Waits for the started moves to complete, and adds an error for each move that was cancelled or superseded.
async fn wait_for_all(
    cluster: &mut Cluster,
    plan: &[Move],
    dir_moves: &[DirMove],
    errors: &mut Errors,
) -> Result<(), ToolError> {
    let started: Vec<Move> = plan.iter().filter(|it| !errors.moves.contains_key(&key(it))).cloned().collect();
    if !started.is_empty() {
        wait(cluster, &started).await?;
        errors.moves.extend(overtaken(cluster, &started).await?);
    }
    let started: Vec<DirMove> = dir_moves.iter().filter(|it| !errors.dir_moves.contains_key(it)).cloned().collect();
    errors.dir_moves.extend(log_dirs::wait(cluster, &started).await?);
    Ok(())
}

/// Starts the moves, or cancels them. Returns the per-partition errors.
pub async fn alter(
    cluster: &mut Cluster,
    plan: &[Move],
    should_cancel: bool,
) -> Result<BTreeMap<Key, ToolError>, ToolError> {
    let partition = |planned: &Move| {
        let replicas = planned.to.iter().map(|id| BrokerId(*id)).collect();
        ReassignablePartition::default()
            .with_partition_index(planned.partition)
            .with_replicas((!should_cancel).then_some(replicas))
    };
    let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
    for planned in plan {
        topics.entry(&planned.topic).or_default().push(partition(planned));
    }
    let topic =
        |(name, partitions)| ReassignableTopic::default().with_name(topic_name(name)).with_partitions(partitions);
    let request = AlterPartitionReassignmentsRequest::default()
        .with_timeout_ms(cluster.timeout_ms())
        .with_topics(topics.into_iter().map(topic).collect());
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut errors = BTreeMap::new();
    for topic in response.responses {
        for partition in topic.partitions {
            if let Err(error) = error::check(partition.error_code, partition.error_message.as_deref()) {
                errors.insert((topic.name.to_string(), partition.partition_index), error);
            }
        }
    }
    Ok(errors)
}

/// Waits until no partition of `plan` is being reassigned. With an empty plan, waits for all reassignments.
pub async fn wait(cluster: &mut Cluster, plan: &[Move]) -> Result<(), ToolError> {
    let mut progress = Progress::new(plan);
    let awaited: BTreeSet<Key> = plan.iter().map(key).collect_set();
    let mut failing_since = None;
    loop {
        let asked_at = monotonic();
        let ongoing = match state::reassignments(cluster).await {
            Ok(ongoing) => ongoing,
            // Keep polling through broker restarts and controller elections. Giving up does not stop the moves.
            Err(error) if error.is_transient() => {
                let since = *failing_since.get_or_insert(asked_at);
                if cluster.is_outage_too_long(since) {
                    return Err(error);
                }
                host::task::sleep(POLL_INTERVAL).await;
                continue;
            }
            Err(error) => return Err(error),
        };
        failing_since = None;
        let left = ongoing.keys().filter(|key| awaited.is_empty() || awaited.contains(key)).count();
        if left == 0 {
            progress.end();
            return Ok(());
        }
        progress.show(cluster, left).await;
        host::task::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the partitions whose replicas differ from the plan: their move was cancelled or superseded. Retries for up
/// to `METADATA_DELAY`, because the broker's metadata may still be stale when a move completes.
async fn overtaken(cluster: &mut Cluster, plan: &[Move]) -> Result<BTreeMap<Key, ToolError>, ToolError> {
    let deadline = monotonic().plus(METADATA_DELAY);
    loop {
        // Read all topics: asking by name would fail if a topic in the plan has been deleted.
        let current = state::read(cluster, None).await?.into_iter();
        let replicas: BTreeMap<Key, Vec<i32>> =
            current.map(|it| ((it.topic.clone(), it.partition), it.replicas)).collect_map();
        let error = |planned: &Move| {
            let found = replicas.get(&key(planned));
            let reason = format!("move cancelled or superseded; replicas: {}", joined(found.into_iter().flatten()));
            let error = ToolError::Kafka { code: ErrorCode::NoReassignmentInProgress.code(), message: Some(reason) };
            (found != Some(&planned.to)).then(|| (key(planned), error))
        };
        let errors: BTreeMap<Key, ToolError> = plan.iter().filter_map(error).collect_map();
        if errors.is_empty() || monotonic() >= deadline {
            return Ok(errors);
        }
        host::task::sleep(POLL_INTERVAL).await;
    }
}

/// Removes the throttle, unless other moves still need it.
pub async fn finish_throttle(cluster: &mut Cluster, previous: &PreviousRates) -> Result<(), ToolError> {
    if state::reassignments(cluster).await?.is_empty() {
        return throttle::remove(cluster, previous).await;
    }
    let command = command_line(cluster, "partition move --wait");
    note(format!("other moves are in progress: `{command}` removes the throttle when they finish"));
    previous.note(cluster, true);
    Ok(())
}
