//! `ottla cluster` (`ClusterTool`, `MetadataQuorumCommand`, `FeatureCommand`).

pub mod balance;
pub mod features;
pub mod health;
mod quorum;
pub mod traffic;
mod unregister;

use client::cluster::Cluster;
use serde::Serialize;

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::queries::identity::read_id;

/// The commands of `ottla cluster`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists problems in the cluster and suggests a fix for each. Exits with code 1 if it finds a problem.
    Health(health::HealthArgs),
    /// Shows the busiest brokers, partitions, producers and consumers, by their byte rates in the last three minutes.
    Traffic(traffic::TrafficArgs),
    /// Evens out replicas, disk use and leaders between the brokers, for example after a broker was added.
    ///
    /// With --traffic, evens out the brokers' traffic instead.
    Balance(balance::BalanceArgs),
    /// Describes the metadata quorum: the active controller, the voters, and the replication lag of each node.
    Quorum {
        #[command(subcommand)]
        change: Option<quorum::voters::Command>,
    },
    /// Lists, upgrades and downgrades the features of the cluster, such as the metadata version.
    #[command(subcommand)]
    Features(features::Command),
    /// Removes the registration of a broker that was shut down for good.
    Unregister(unregister::UnregisterArgs),
    /// Prints the cluster id.
    Id,
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Unregister(_))
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::Health(args) => health::health(cluster, &args).await,
            Self::Traffic(args) => traffic::run(cluster, &args).await,
            Self::Balance(args) => balance::run(cluster, &args).await,
            Self::Quorum { change: None } => quorum::describe(cluster).await,
            Self::Quorum { change: Some(change) } => Ok(change.run(cluster).await),
            Self::Features(command) => command.run(cluster).await,
            Self::Unregister(args) => unregister::unregister(cluster, &args).await,
            Self::Id => id(cluster).await,
        }
    }
}

/// The output of `ottla cluster id`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterId {
    cluster_id: String,
}

async fn id(cluster: &mut Cluster) -> Result<Report, ToolError> {
    let cluster_id = read_id(cluster).await?;
    Ok(Report::new(cluster_id.clone(), &ClusterId { cluster_id }))
}
