//! `ottla broker`.

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{DescribeClusterRequest, DescribeLogDirsRequest, DescribeLogDirsResponse};
use schemars::JsonSchema;
use serde::Serialize;

use crate::cluster::Cluster;
use crate::configs::{self, Resource};
use crate::error::{self, ToolError};
use crate::options::ClusterCommand;
use crate::partition::{self, ExecuteArgs, state};
use crate::report::{Report, Table};

/// The commands of `ottla broker`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists the registered brokers.
    List,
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
            Self::Drain { brokers, cordon, execute } => drain(cluster, &brokers, cordon, &execute).await,
        }
    }
}

/// The output of `ottla broker list`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct BrokerList {
    brokers: Vec<ListedBroker>,
}

/// A broker.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ListedBroker {
    /// The node id.
    pub id: i32,
    /// The host and port for clients.
    pub address: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// True if the broker is fenced: it is down, or has not loaded its logs yet.
    pub is_fenced: bool,
    /// The number of partitions that it leads.
    pub leaders: usize,
    /// The number of its replicas.
    pub replicas: usize,
    /// The size of its logs in bytes; null if the broker is fenced, does not respond or denies access.
    pub log_bytes: Option<i64>,
}

impl ListedBroker {
    /// Summarizes a broker. `partitions` lists all partitions in the cluster. `dirs` is the broker's DescribeLogDirs
    /// response, if there is one.
    pub(crate) fn new(
        broker: &DescribeClusterBroker,
        partitions: &[state::PartitionState],
        dirs: Option<&DescribeLogDirsResponse>,
    ) -> Self {
        let id = broker.broker_id.0;
        Self {
            id,
            address: format!("{}:{}", &*broker.host, broker.port),
            rack: broker.rack.as_ref().map(|rack| rack.to_string()),
            is_fenced: broker.is_fenced,
            leaders: partitions.iter().filter(|partition| partition.leader == Some(id)).count(),
            replicas: partitions.iter().filter(|partition| partition.replicas.contains(&id)).count(),
            log_bytes: dirs.filter(|dirs| dirs.error_code == 0).map(log_bytes),
        }
    }
}

/// Returns the registered brokers, sorted by their ids.
///
/// # Errors
/// The cluster does not respond, or the client may not describe the cluster.
pub async fn brokers(cluster: &mut Cluster) -> Result<Vec<ListedBroker>, ToolError> {
    let request = DescribeClusterRequest::default().with_endpoint_type(1).with_include_fenced_brokers(true);
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let partitions = state::read_metadata(cluster, None).await?;
    let mut brokers = Vec::new();
    for broker in response.brokers {
        let dirs = if broker.is_fenced { None } else { log_dirs(cluster, broker.broker_id.0).await.ok() };
        brokers.push(ListedBroker::new(&broker, &partitions, dirs.as_ref()));
    }
    brokers.sort_by_key(|broker| broker.id);
    Ok(brokers)
}

async fn list(cluster: &mut Cluster) -> Result<Report, ToolError> {
    let brokers = brokers(cluster).await?;
    let mut table = Table::new(["BROKER", "ADDRESS", "RACK", "STATE", "LEADERS", "REPLICAS", "LOG-BYTES"]);
    for broker in &brokers {
        table.row([
            broker.id.to_string(),
            broker.address.clone(),
            broker.rack.clone().unwrap_or_default(),
            if broker.is_fenced { "fenced" } else { "running" }.to_owned(),
            broker.leaders.to_string(),
            broker.replicas.to_string(),
            broker.log_bytes.map(|bytes| bytes.to_string()).unwrap_or_default(),
        ]);
    }
    Ok(Report::new(table.to_string(), &BrokerList { brokers }))
}

/// Returns the log directories of a broker, with all their replicas.
///
/// # Errors
/// The broker does not respond.
pub async fn log_dirs(cluster: &mut Cluster, id: i32) -> Result<DescribeLogDirsResponse, ToolError> {
    cluster.call_broker(id, &DescribeLogDirsRequest::default().with_topics(None)).await
}

fn log_bytes(response: &DescribeLogDirsResponse) -> i64 {
    let partitions = response.results.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.partition_size).sum()
}

async fn drain(cluster: &mut Cluster, drained: &[i32], cordon: bool, args: &ExecuteArgs) -> Result<Report, ToolError> {
    let drained: BTreeSet<i32> = drained.iter().copied().collect();
    // Cordon first, so that no new topic places a replica on these brokers during the drain.
    if cordon && !args.dry_run {
        for id in &drained {
            let changes = [("cordoned.log.dirs".to_owned(), Some("*".to_owned()))];
            configs::alter(cluster, &Resource::broker(*id), &changes, false).await?;
        }
    }
    let mut others = partition::brokers(cluster).await?;
    others.retain(|id, _| !drained.contains(id));
    let all = state::read(cluster, None).await?;
    // Select every partition with a replica on these brokers, even if an earlier reassignment is already moving it.
    let is_affected = |it: &&state::PartitionState| it.replicas.iter().any(|id| drained.contains(id));
    let affected: Vec<state::PartitionState> = all.iter().filter(is_affected).cloned().collect();
    let plan = partition::relocate(&affected, &all, &others, &drained, None).map_err(ToolError::Usage)?;
    partition::execute(cluster, plan, Vec::new(), args).await
}
