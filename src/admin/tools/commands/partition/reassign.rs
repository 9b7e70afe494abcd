//! `ottla partition move` (`ReassignPartitionsCommand`).

use std::collections::BTreeSet;
use std::path::PathBuf;

use client::cluster::Cluster;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use planning::hosts::Closed;
use planning::plan::{self, Brokers, Key, Move, Plan, key};
use sorting::Collect as _;

use super::execute::{self, ExecuteArgs, execute_with};
use super::outcome::{Errors, MoveState, report};
use super::reassignment_file::ReassignmentFile;
use super::{Selection, healing, hosts};
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::previewed::Values;
use crate::frame::report::{Report, note};
use crate::queries::partition::state::{self, PartitionState};
use crate::queries::partition::{low_throttle, throttle};

/// The options of `ottla partition move`.
#[derive(Debug, clap::Args)]
#[group(id = "action", required = true, multiple = true,
    args = ["broker_list", "replication_factor", "reassignment_json_file", "cancel", "wait", "throttle"])]
pub struct MoveArgs {
    #[command(flatten)]
    pub(super) selection: Selection,
    /// Spreads the replicas evenly over these brokers, with as few moves as possible.
    #[arg(long, value_name = "ID,...", value_delimiter = ',', requires = "topic")]
    broker_list: Vec<i32>,
    /// Changes the number of replicas.
    #[arg(long, value_name = "NUMBER", requires = "topic", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// A file with the new assignment, in the format of `kafka-reassign-partitions`.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["topic", "broker_list", "replication_factor"])]
    reassignment_json_file: Option<PathBuf>,
    /// Cancels moves in progress: all of them, or those selected by `--topic` or `--reassignment-json-file`.
    #[arg(long, conflicts_with_all = ["broker_list", "replication_factor", "wait"])]
    cancel: bool,
    /// Waits for the moves in progress, then removes the throttles that `--throttle` has set.
    ///
    /// To change the throttle of moves in progress, give `--throttle`, with or without `--wait`.
    #[arg(long, conflicts_with_all = ["topic", "reassignment_json_file", "dry_run", "no_wait"])]
    wait: bool,
    #[command(flatten)]
    pub(crate) execute: ExecuteArgs,
}

pub async fn run(cluster: &mut Cluster, args: &MoveArgs) -> Result<Report, ToolError> {
    let file = args.reassignment_json_file.as_deref().map(ReassignmentFile::read).transpose()?;
    if args.cancel {
        return cancel(cluster, args, file).await;
    }
    if file.is_none() && args.broker_list.is_empty() && args.replication_factor.is_none() {
        return steer(cluster, args).await;
    }
    let partitions = read_partitions(cluster, args, file.as_ref()).await?;
    let hosts = hosts::read(cluster, &partitions).await?;
    let dir_moves = file.as_ref().map(ReassignmentFile::dir_moves).unwrap_or_default();
    let count = args.replication_factor.map(usize::from);
    let current = Vec::from_iter(partitions.iter().map(PartitionState::for_plan));
    let plan = match (file, args.broker_list.as_slice()) {
        (Some(file), _) => file.plan(&partitions)?,
        (None, []) => plan::relocate(&current, &current, &hosts, &BTreeSet::new(), count).map_err(ToolError::Usage)?,
        (None, ids) => {
            let brokers = ids.iter().map(|id| (*id, hosts.racks.get(id).cloned().flatten())).collect_map();
            plan::spread(&current, &brokers, count).map_err(ToolError::Usage)?
        }
    };
    for planned in &plan {
        for id in planned.to.iter().filter(|id| !planned.from.contains(id)) {
            match hosts.why_closed(*id) {
                None => {}
                // A cordoned broker takes no new replica. But the reassignment in progress may already have put this
                // replica on that broker. Only the controller knows whether it has, so let the controller decide.
                Some(Closed::Cordoned) if planned.is_reassigning => {}
                Some(why) => return Err(ToolError::Usage(format!("broker {id} {why}"))),
            }
        }
    }
    let extras = healing::refuse_undone_moves(cluster, &hosts, &plan).await;
    execute_with(cluster, plan, dir_moves, &args.execute, extras).await
}

/// Changes the throttle of the moves in progress, waits for them, or both.
async fn steer(cluster: &mut Cluster, args: &MoveArgs) -> Result<Report, ToolError> {
    if !args.selection.topic.is_empty() {
        let reason = "--topic needs --broker-list, --replication-factor or --cancel; a throttle applies to all moves";
        return Err(ToolError::Usage(reason.to_owned()));
    }
    let mut errors = Errors::default();
    let mut moving = Vec::new();
    if let Some(rate) = args.execute.throttle {
        moving = throttle::copies(&[], &state::read(cluster, None).await?);
        if let Some(warning) = low_throttle::of_plan(cluster, &[], rate).await {
            note(format!("warning: {warning}"));
            errors.warnings.push(warning);
        }
        if args.execute.dry_run {
            throttle::check_rights(cluster, &moving).await?;
        } else if !moving.is_empty() {
            throttle::change(cluster, &moving, rate).await?;
            args.execute.announce_start(cluster, || report(&moving, &[], MoveState::Started, &errors, false));
            if !args.wait {
                let command = command_line(cluster, "partition move --wait");
                note(format!("the throttle is changed; `{command}` removes it when the moves end"));
            }
        }
    }
    if !args.wait {
        return Ok(report(&moving, &[], MoveState::Started, &errors, args.execute.dry_run));
    }
    execute::wait(cluster, &[]).await?;
    throttle::remove(cluster, &Default::default()).await?;
    throttle::note_remaining(cluster).await?;
    Ok(report(&[], &[], MoveState::Moved, &errors, false))
}

/// Returns the available brokers with their racks.
///
/// # Errors
/// The bootstrap broker does not respond.
pub async fn brokers(cluster: &mut Cluster) -> Result<Brokers, ToolError> {
    let metadata = cluster.call(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
    let id_and_rack =
        |broker: &MetadataResponseBroker| (broker.node_id.0, broker.rack.as_ref().map(|rack| rack.to_string()));
    Ok(metadata.brokers.iter().map(id_and_rack).collect_map())
}

async fn read_partitions(
    cluster: &mut Cluster,
    args: &MoveArgs,
    file: Option<&ReassignmentFile>,
) -> Result<Vec<PartitionState>, ToolError> {
    match file {
        Some(file) => state::read(cluster, Some(&file.topics())).await,
        None => args.selection.read(cluster).await,
    }
}

async fn cancel(cluster: &mut Cluster, args: &MoveArgs, file: Option<ReassignmentFile>) -> Result<Report, ToolError> {
    let partitions = read_partitions(cluster, args, file.as_ref()).await?;
    let listed: Option<Vec<Key>> =
        file.map(|file| file.plan(&partitions)).transpose()?.map(|plan| plan.iter().map(key).collect());
    let mut plan: Plan = partitions
        .into_iter()
        .filter(PartitionState::is_reassigning)
        .map(|it| Move { from: it.target(), ..it.move_to(it.original()) })
        .filter(|planned| listed.as_ref().is_none_or(|listed| listed.contains(&key(planned))))
        .collect();
    if let Some(previewed) = &args.execute.previewed {
        // Compare the replicas too, because a partition may have begun another move since the preview.
        let identity = |planned: &Move| (key(planned), planned.from.clone(), planned.to.clone());
        let shown = previewed.iter().map(identity).collect_set();
        plan.retain(|planned| shown.contains(&identity(planned)));
    }
    if args.execute.dry_run && !plan.is_empty() {
        crate::queries::rights::alter_cluster(cluster).await?;
    }
    if args.execute.dry_run || plan.is_empty() {
        let report = report(&plan, &[], MoveState::Planned, &Errors::default(), args.execute.dry_run);
        return Ok(report.previewing(Values::Cancel(plan)));
    }
    let errors = Errors { moves: execute::alter(cluster, &plan, true).await?, ..Errors::default() };
    let cleaned = async {
        execute::finish_throttle(cluster, &Default::default()).await?;
        if state::reassignments(cluster).await?.is_empty() {
            crate::queries::partition::throttle::note_remaining(cluster).await?;
        }
        Ok(())
    };
    Ok(report(&plan, &[], MoveState::Cancelled, &errors, false).ended_by(cleaned.await.err()))
}
