//! `ottla broker`.

pub mod can_stop;

use std::collections::{BTreeMap, BTreeSet};

use client::ClientError;
use client::cluster::Cluster;
use host::task::compiled_once;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{DescribeClusterRequest, DescribeLogDirsRequest, DescribeLogDirsResponse};
use kafka_protocol::protocol::Request as _;
use serde::Serialize;
use sorting::Collect as _;
use wire::own_fields::{self, RemoteLog};

use crate::configs::{self, Resource};
use crate::error::{self, ToolError};
use crate::hidden::{self, HiddenTopics};
use crate::options::ClusterCommand;
use crate::partition::hosts::{CORDONED, Hosts};
use crate::partition::{self, ExecuteArgs, state};
use crate::report::{Report, Table, note};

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

/// A broker.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedBroker {
    /// The node id.
    pub id: i32,
    /// The host and port for clients.
    pub address: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// True if the broker is fenced: it is down, or has not loaded its logs yet.
    pub is_fenced: bool,
    /// True if the broker did not respond although it is not fenced. For example, a dead broker is not fenced while
    /// there is no active controller.
    pub is_unreachable: bool,
    /// The number of partitions that it leads.
    pub leaders: usize,
    /// The number of its replicas.
    pub replicas: usize,
    /// The size of its logs in bytes; null if the broker is fenced, does not respond or denies access.
    pub log_bytes: Option<i64>,
}

impl ListedBroker {
    /// Summarizes a broker. `partitions` lists all partitions in the cluster. `dirs` is the broker's DescribeLogDirs
    /// response, if there is one. It also counts the replicas of the `hidden` topics, which `partitions` lacks.
    pub(crate) fn new(
        broker: &DescribeClusterBroker,
        partitions: &[state::PartitionState],
        dirs: Option<&Result<DescribeLogDirsResponse, ClientError>>,
        hidden: &HiddenTopics,
    ) -> Self {
        let id = broker.broker_id.0;
        let listing = dirs.and_then(|dirs| dirs.as_ref().ok());
        let visible_replicas = partitions.iter().filter(|partition| partition.replicas.contains(&id)).count();
        Self {
            id,
            address: if broker.host.is_empty() { String::new() } else { format!("{}:{}", &*broker.host, broker.port) },
            rack: broker.rack.as_ref().map(|rack| rack.to_string()),
            is_fenced: broker.is_fenced,
            is_unreachable: matches!(dirs, Some(Err(error)) if error.is_transient()),
            leaders: partitions.iter().filter(|partition| partition.leader == Some(id)).count(),
            replicas: visible_replicas + listing.map_or(0, |listing| hidden.replicas(listing)),
            log_bytes: listing.map(log_bytes),
        }
    }
}

/// Returns the registered brokers, sorted by their ids.
///
/// # Errors
/// The cluster does not respond, or the client may not describe the cluster.
#[compiled_once]
pub async fn brokers(cluster: &mut Cluster) -> Result<Vec<ListedBroker>, ToolError> {
    let partitions = state::read_metadata(cluster, None).await?;
    let registered = registered(cluster, &partitions).await?;
    let dirs = log_dirs(cluster, &registered).await;
    for (id, error) in dirs.iter().filter_map(|(id, dirs)| Some((id, dirs.as_ref().err()?))) {
        cluster.missing().add_detail(format!("the log size of broker {id}"), error);
    }
    let hidden = HiddenTopics::in_log_dirs(cluster, &Vec::from_iter(dirs.values().flatten()), &partitions).await?;
    if !hidden.is_empty() {
        cluster.missing().add_detail("some of the leaders", &format!("the brokers have {hidden}"));
    }
    let dirs_of = |broker: &DescribeClusterBroker| dirs.get(&broker.broker_id.0);
    Ok(registered.iter().map(|broker| ListedBroker::new(broker, &partitions, dirs_of(broker), &hidden)).collect())
}

/// Returns the registered brokers, sorted by their ids. Before Kafka 4.0, a cluster lists only the running ones, so a
/// broker that has replicas among `partitions` and is not listed counts as fenced.
///
/// # Errors
/// The cluster does not respond.
pub async fn registered(
    cluster: &mut Cluster,
    partitions: &[state::PartitionState],
) -> Result<Vec<DescribeClusterBroker>, ToolError> {
    let request = DescribeClusterRequest::default().with_endpoint_type(1).with_include_fenced_brokers(true);
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut brokers: BTreeMap<i32, _> = response.brokers.into_iter().map(|it| (it.broker_id.0, it)).collect_map();
    if !cluster.supports(DescribeClusterRequest::KEY, 2) {
        for id in partitions.iter().flat_map(|partition| &partition.replicas) {
            let unlisted = || DescribeClusterBroker::default().with_broker_id((*id).into()).with_is_fenced(true);
            brokers.entry(*id).or_insert_with(unlisted);
        }
    }
    Ok(brokers.into_values().collect())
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

/// Returns the log directories of the brokers that are not fenced, with all their replicas, by node id.
pub async fn log_dirs(
    cluster: &mut Cluster,
    brokers: &[DescribeClusterBroker],
) -> BTreeMap<i32, Result<DescribeLogDirsResponse, ClientError>> {
    let ids = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id.0).collect();
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let mut request = request.with_unknown_tagged_fields(own_fields::request::<RemoteLog>());
    request.unknown_tagged_fields.extend(own_fields::request::<own_fields::NodeTroubles>());
    request.unknown_tagged_fields.extend(own_fields::request::<own_fields::DirectoryShortages>());
    own_fields::insert(&mut request.unknown_tagged_fields, &own_fields::ReplicaQuery::default());
    cluster.call_each(ids, &request, |response| response.error_code).await.collect_map()
}

fn log_bytes(response: &DescribeLogDirsResponse) -> i64 {
    let partitions = response.results.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.partition_size).sum()
}

async fn drain(cluster: &mut Cluster, drained: &[i32], cordon: bool, args: &ExecuteArgs) -> Result<Report, ToolError> {
    let drained: BTreeSet<i32> = drained.iter().copied().collect_set();
    let partitions = state::read_metadata(cluster, None).await?;
    let hosts = Hosts::read(cluster, &partitions).await?;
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
) -> Result<Vec<partition::Move>, ToolError> {
    let all = state::read(cluster, None).await?;
    // Select every partition with a replica on these brokers, even if an earlier reassignment is already moving it.
    let is_affected = |it: &&state::PartitionState| it.replicas.iter().any(|id| drained.contains(id));
    let affected: Vec<state::PartitionState> = all.iter().filter(is_affected).cloned().collect();
    match partition::relocate(&affected, &all, hosts, drained, None) {
        Ok(plan) => Ok(plan),
        Err(reason) => match partition::healing::advice_for_drain(cluster, hosts, &affected, drained).await {
            Some(advice) => Err(ToolError::Usage(format!("{reason}; {advice}"))),
            None => Err(ToolError::Usage(reason)),
        },
    }
}
