//! The scripts that health checks ask about a cluster: `cub kafka-ready`, `kafka-cluster` (`ClusterTool`) and
//! `kafka-metadata-quorum` (`MetadataQuorumCommand`).

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use kafka_protocol::messages::{DescribeClusterRequest, MetadataRequest};
use tools::queries::{self, Cluster, QuorumNode, Role, ToolError};

use super::{RETRY_INTERVAL, line, wait_for};
use crate::args::Bootstrap;

/// Confluent's utility belt.
#[derive(Debug, clap::Subcommand)]
pub enum Cub {
    /// Waits until a cluster has a number of brokers.
    KafkaReady {
        brokers: usize,
        seconds: u32,
        #[arg(short, long, aliases = ["bootstrap_broker_list", "bootstrap-broker-list"])]
        bootstrap_servers: Vec<String>,
        #[arg(short, long)]
        config: Option<PathBuf>,
    },
}

impl Cub {
    pub async fn run(self) -> Result<String> {
        let Self::KafkaReady { brokers, seconds, bootstrap_servers, config } = self;
        let options = Bootstrap { bootstrap_server: bootstrap_servers, command_config: config }.options();
        let count = async || Ok::<_, ToolError>(queries::connect(&options).await?.broker_ids().await?.len());
        let mut state = "no response".to_owned();
        let waiting = async {
            loop {
                state = match count().await {
                    Ok(found) if found >= brokers => return Ok(String::new()),
                    Ok(found) => format!("found {found}"),
                    Err(ToolError::Connection(cause)) => cause,
                    Err(error) => return Err(error.into()),
                };
                host::task::sleep(RETRY_INTERVAL).await;
            }
        };
        let outcome = host::task::timeout(Duration::from_secs(seconds.into()), waiting).await;
        let noun = if brokers == 1 { "broker" } else { "brokers" };
        outcome.map_err(|_| anyhow!("expected {brokers} {noun} within {seconds} s: {state}"))?
    }
}

/// Asks about the cluster.
#[derive(Debug, clap::Subcommand)]
pub enum ClusterTool {
    /// Prints the cluster id.
    ClusterId {
        #[arg(short, long, required = true)]
        bootstrap_server: Vec<String>,
        #[arg(short, long, alias = "config")]
        command_config: Option<PathBuf>,
    },
}

impl ClusterTool {
    pub async fn run(self) -> Result<String> {
        let Self::ClusterId { bootstrap_server, command_config } = self;
        let mut cluster = wait_for(&Bootstrap { bootstrap_server, command_config }.options()).await?;
        Ok(format!("Cluster ID: {}\n", cluster_id(&mut cluster).await?))
    }
}

/// Describes the metadata quorum.
#[derive(Debug, clap::Args)]
pub struct MetadataQuorum {
    #[arg(long, required_unless_present = "bootstrap_controller", conflicts_with = "bootstrap_controller")]
    bootstrap_server: Vec<String>,
    #[arg(long)]
    bootstrap_controller: Vec<String>,
    #[arg(long)]
    command_config: Option<PathBuf>,
    #[arg(value_parser = ["describe"])]
    action: String,
    #[arg(long, required_unless_present = "replication", conflicts_with = "replication")]
    status: bool,
    #[arg(long)]
    replication: bool,
}

impl MetadataQuorum {
    pub async fn run(self) -> Result<String> {
        let is_controller = self.bootstrap_server.is_empty();
        let bootstrap_server = [self.bootstrap_server, self.bootstrap_controller].concat();
        let bootstrap = Bootstrap { bootstrap_server, command_config: self.command_config };
        let (mut cluster, id) = if is_controller {
            active_controller(bootstrap).await?
        } else {
            let mut cluster = wait_for(&bootstrap.options()).await?;
            let id = cluster_id(&mut cluster).await?;
            (cluster, id)
        };
        let quorum = queries::quorum(&mut cluster).await?;
        // Kafka's tool also subtracts the -1 that stands for an unknown offset.
        let leader_end = quorum.nodes.iter().find(|node| node.role == Role::Leader).map_or(-1, |it| it.log_end_offset);
        let mut out = String::new();
        if self.replication {
            line(&mut out, format_args!("NodeId\tDirectoryId\tLogEndOffset\tLag\tStatus"));
            for QuorumNode { id, directory_id, log_end_offset, role, .. } in &quorum.nodes {
                let lag = leader_end - log_end_offset;
                let directory = directory_id.as_deref().unwrap_or("AAAAAAAAAAAAAAAAAAAAAA");
                line(&mut out, format_args!("{id}\t{directory}\t{log_end_offset}\t{lag}\t{role:?}"));
            }
            return Ok(out);
        }
        let (observers, voters): (Vec<_>, Vec<_>) = quorum.nodes.iter().partition(|node| node.role == Role::Observer);
        let slowest =
            voters.iter().max_by_key(|node| leader_end - node.log_end_offset).context("the quorum has no voters")?;
        for (title, value) in [
            ("ClusterId:", id),
            ("LeaderId:", quorum.leader.to_string()),
            ("LeaderEpoch:", quorum.leader_epoch.to_string()),
            ("HighWatermark:", quorum.high_watermark.to_string()),
            ("MaxFollowerLag:", (leader_end - slowest.log_end_offset).to_string()),
            ("MaxFollowerLagTimeMs:", slowest.lag_ms.unwrap_or(-1).to_string()),
            ("CurrentVoters:", ids(&voters)),
            ("CurrentObservers:", ids(&observers)),
        ] {
            line(&mut out, format_args!("{title:<24}{value}"));
        }
        Ok(out)
    }
}

/// Asks any controller for the active one. Returns a connection to that, and the cluster id.
async fn active_controller(bootstrap: Bootstrap) -> Result<(Cluster, String)> {
    /// `EndpointType.CONTROLLER` (KIP-919).
    const CONTROLLERS: i8 = 2;
    let request = DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS);
    let response = wait_for(&bootstrap.options()).await?.call(&request).await?;
    ensure!(response.error_code == 0, super::failure(response.error_code, response.error_message.as_deref()));
    let active = response.brokers.iter().find(|node| node.broker_id == response.controller_id);
    let active = active.context("no controller is active")?;
    let bootstrap = Bootstrap { bootstrap_server: vec![format!("{}:{}", active.host, active.port)], ..bootstrap };
    Ok((queries::connect(&bootstrap.options()).await?, response.cluster_id.to_string()))
}

async fn cluster_id(cluster: &mut Cluster) -> Result<String> {
    let metadata = cluster.call(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
    Ok(metadata.cluster_id.context("the cluster has no id")?.to_string())
}

fn ids(nodes: &[&QuorumNode]) -> String {
    let nodes: Vec<_> = nodes.iter().map(|node| format!("{{\"id\": {}}}", node.id)).collect();
    format!("[{}]", nodes.join(", "))
}
