//! `ottla partition`: leaders, replicas, and their reassignment (`ReassignPartitionsCommand`, `LeaderElectionCommand`).

mod candidates;
pub mod elect;
pub mod execute;
pub mod handover;
pub(crate) mod healing;
pub(crate) mod hosts;
mod log_dirs;
pub mod outcome;
pub mod progress;
mod reassign;
mod reassignment_file;
mod redundancy;
mod skip;
pub mod verify;

use client::cluster::Cluster;
use client::protocol::joined;
use serde::Serialize;

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::queries::partition::state::{self, PartitionState};
use crate::queries::patterns::TopicArguments;
pub use execute::{ExecuteArgs, execute};
pub use reassign::brokers;

/// The commands of `ottla partition`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists partitions with their leaders and replicas.
    List(ListArgs),
    /// Moves replicas to other brokers or log directories, or changes the replication factor.
    Move(reassign::MoveArgs),
    /// Elects preferred leaders. With --unclean, elects the most complete replica for partitions that have no leader.
    Elect(elect::ElectArgs),
    /// Checks all replicas for damage, waits for the repairs, and compares the replicas with each other.
    Verify(Selection),
    /// Skips damaged records that no replica can restore, so that consumers can read past them.
    Skip(skip::SkipArgs),
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Skip(_))
    }

    fn topics(&mut self) -> Option<TopicArguments<'_>> {
        match self {
            Self::List(args) => Some(TopicArguments::Names(&mut args.selection.topic)),
            Self::Move(args) => Some(TopicArguments::Names(&mut args.selection.topic)),
            Self::Verify(selection) => Some(TopicArguments::Names(&mut selection.topic)),
            Self::Skip(args) => Some(TopicArguments::Names(&mut args.selection.topic)),
            Self::Elect(args) => Some(TopicArguments::Names(&mut args.selection.topic)),
        }
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List(args) => list(cluster, &args).await,
            Self::Move(args) => reassign::run(cluster, &args).await,
            Self::Elect(args) => elect::elect(cluster, &args).await,
            Self::Verify(selection) => verify::verify(cluster, &selection).await,
            Self::Skip(args) => skip::skip(cluster, &args).await,
        }
    }
}

/// The options that select partitions.
#[derive(Debug, clap::Args)]
pub struct Selection {
    /// A topic; may be repeated. If the command does not require this option, the default is all topics.
    #[arg(long, value_name = "TOPIC")]
    pub topic: Vec<String>,
    /// Partitions of the topic; all partitions by default.
    #[arg(long, value_name = "NUMBER,...", value_delimiter = ',', requires = "topic")]
    pub partition: Vec<i32>,
}

impl Selection {
    /// Returns the selected partitions.
    ///
    /// # Errors
    /// A topic or partition does not exist, or `--partition` is used with several topics.
    pub async fn read(&self, cluster: &mut Cluster) -> Result<Vec<PartitionState>, ToolError> {
        let mut partitions = self.read_metadata(cluster).await?;
        state::add_reassignments(cluster, &mut partitions).await?;
        Ok(partitions)
    }

    /// Like `read`, but does not fetch the ongoing reassignments.
    async fn read_metadata(&self, cluster: &mut Cluster) -> Result<Vec<PartitionState>, ToolError> {
        if self.topic.len() > 1 && !self.partition.is_empty() {
            return Err(ToolError::Usage("--partition needs exactly one --topic".to_owned()));
        }
        let mut partitions = state::read_metadata(cluster, (!self.topic.is_empty()).then_some(&self.topic)).await?;
        if let Some(missing) = self.partition.iter().find(|id| !partitions.iter().any(|it| it.partition == **id)) {
            return Err(ToolError::Usage(format!("topic {} has no partition {missing}", joined(&self.topic))));
        }
        partitions.retain(|partition| self.partition.is_empty() || self.partition.contains(&partition.partition));
        Ok(partitions)
    }
}

/// The options of `ottla partition list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    #[command(flatten)]
    selection: Selection,
    /// Only partitions with a replica on this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Only partitions with replicas outside of the ISR.
    #[arg(long)]
    under_replicated: bool,
    /// Only partitions without a leader.
    #[arg(long)]
    unavailable: bool,
    /// Only partitions that are being moved.
    #[arg(long)]
    reassigning: bool,
}

/// The output of `ottla partition list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PartitionList {
    partitions: Vec<PartitionState>,
}

async fn list(cluster: &mut Cluster, args: &ListArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut partitions = args.selection.read_metadata(cluster).await?;
    match args.reassigning {
        true => state::add_reassignments(cluster, &mut partitions).await?,
        false => state::add_known_reassignments(cluster, &mut partitions).await?,
    }
    partitions.retain(|partition| {
        args.broker.is_none_or(|id| partition.replicas.contains(&id))
            && (!args.under_replicated || !partition.lagging().is_empty())
            && (!args.unavailable || partition.leader.is_none())
            && !(args.reassigning && partition.adding.is_empty() && partition.removing.is_empty())
    });
    let mut table = Table::new(["TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR", "ADDING", "REMOVING"]);
    for partition in &partitions {
        table.row([
            partition.topic.clone(),
            partition.partition.to_string(),
            joined(partition.leader),
            joined(&partition.replicas),
            joined(&partition.isr),
            joined(&partition.adding),
            joined(&partition.removing),
        ]);
    }
    Ok(Report::new(table.to_string(), &PartitionList { partitions }))
}
