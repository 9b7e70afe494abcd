//! `ottla broker`.

pub mod can_stop;

use std::collections::BTreeSet;

use client::cluster::Cluster;
use planning::hosts::Hosts;
use planning::plan;
use serde::Serialize;
use sorting::Collect as _;

use crate::commands::partition::hosts::{self, CORDONED};
use crate::commands::partition::{self, ExecuteArgs};
use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table, note};
use crate::queries::broker::{ListedBroker, brokers};
use crate::queries::configs::{self, Resource};
use crate::queries::hidden;
use crate::queries::partition::state;

/// The commands of `ottla broker`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists the registered brokers.
    List,
    /// Checks whether nodes can stop now without an outage. If not, says why and exits with code 1.
    CanStop(can_stop::CanStopArgs),
    /// Moves all replicas off the given brokers, so that the brokers can be decommissioned.
    Drain {
        /// The ids of the brokers.
        #[arg(required = true, value_name = "ID")]
        brokers: Vec<i32>,
        /// Also cordons the brokers' log directories, so that no new replicas are placed there.
        #[arg(long)]
        cordon: bool,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

impl ClusterCommand for Command {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List => list(cluster).await,
            Self::CanStop(args) => can_stop::run(cluster, &args).await,
            Self::Drain { brokers, cordon, execute } => drain(cluster, &brokers, cordon, &execute).await,
        }
    }
}

/// The output of `ottla broker list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BrokerList {
    brokers: Vec<ListedBroker>,
}

async fn list(cluster: &mut Cluster) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let brokers = brokers(cluster).await?;
    let mut table = Table::new(["BROKER", "ADDRESS", "RACK", "STATE", "LEADERS", "REPLICAS", "LOG-BYTES"]);
    for broker in &brokers {
        let state = match (broker.is_fenced, broker.is_unreachable) {
            (true, _) => "fenced",
            (false, true) => "unreachable",
            (false, false) => "running",
        };
        table.row([
            broker.id.to_string(),
            broker.address.clone(),
            broker.rack.clone().unwrap_or_default(),
            state.to_owned(),
            broker.leaders.to_string(),
            broker.replicas.to_string(),
            broker.log_bytes.map(|bytes| bytes.to_string()).unwrap_or_default(),
        ]);
    }
    Ok(Report::new(table.to_string(), &BrokerList { brokers }))
}

async fn drain(cluster: &mut Cluster, drained: &[i32], cordon: bool, args: &ExecuteArgs) -> Result<Report, ToolError> {
    let drained: BTreeSet<i32> = drained.iter().copied().collect_set();
    let partitions = state::read_metadata(cluster, None).await?;
    let hosts = hosts::read(cluster, &partitions).await?;
    let known = hosts.racks.keys().copied();
    let known: BTreeSet<i32> =
        known.chain(partitions.iter().flat_map(|partition| &partition.replicas).copied()).collect_set();
    if let Some(id) = drained.difference(&known).next() {
        return Err(ToolError::Usage(format!("there is no broker {id}")));
    }
    hidden::ensure_none_on(cluster, &drained, &partitions).await?;
    if cordon {
        // Plan once before cordoning, so that a drain that cannot be planned leaves nothing cordoned.
        plan_drain(cluster, &hosts, &drained).await?;
        // Cordon first, so that no new topic places a replica on these brokers during the drain.
        for id in &drained {
            if hosts.is_down(*id) {
                note(format!("broker {id} is down and not cordoned: new topics may use it until it is unregistered"));
                continue;
            }
            let changes = [(CORDONED.to_owned(), Some("*".to_owned()))];
            configs::alter(cluster, &Resource::broker(*id), &changes, args.dry_run).await?;
            // Report the cordon at once, because the broker stays cordoned if a later step fails.
            note(format!("broker {id} {} cordoned", if args.dry_run { "would be" } else { "is" }));
        }
    }
    let plan = plan_drain(cluster, &hosts, &drained).await?;
    partition::execute(cluster, plan, Vec::new(), args).await
}

async fn plan_drain(
    cluster: &mut Cluster,
    hosts: &Hosts,
    drained: &BTreeSet<i32>,
) -> Result<Vec<plan::Move>, ToolError> {
    let all = state::read(cluster, None).await?;
    // Select every partition with a replica on these brokers, even if an earlier reassignment is already moving it.
    let is_affected = |it: &&state::PartitionState| it.replicas.iter().any(|id| drained.contains(id));
    let affected: Vec<state::PartitionState> = all.iter().filter(is_affected).cloned().collect();
    let for_plan = |all: &[state::PartitionState]| Vec::from_iter(all.iter().map(state::PartitionState::for_plan));
    match plan::relocate(&for_plan(&affected), &for_plan(&all), hosts, drained, None) {
        Ok(plan) => Ok(plan),
        Err(reason) => match partition::healing::advice_for_drain(cluster, hosts, &affected, drained).await {
            Some(advice) => Err(ToolError::Usage(format!("{reason}; {advice}"))),
            None => Err(ToolError::Usage(reason)),
        },
    }
}
