//! The registered brokers and their log directories.

use std::collections::BTreeMap;

use client::ClientError;
use client::admin::log_dirs::{self, LogDirs, Query};
use client::cluster::Cluster;
use host::task::compiled_once;
use kafka_protocol::messages::DescribeClusterRequest;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::protocol::Request as _;
use model::ErrorCode;
use serde::Serialize;
use sorting::Collect as _;
use wire::own_fields::{self, RemoteLog};

use crate::frame::error::{self, ToolError};
use crate::queries::hidden::HiddenTopics;
use crate::queries::partition::state;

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
    /// The size of its logs in bytes; null if the broker is fenced, does not respond, denies access, or has an offline
    /// log directory.
    pub log_bytes: Option<i64>,
}

impl ListedBroker {
    /// Summarizes a broker. `partitions` lists all partitions in the cluster. `dirs` is the broker's DescribeLogDirs
    /// response, if there is one. It also counts the replicas of the `hidden` topics, which `partitions` lacks.
    pub(crate) fn new(
        broker: &DescribeClusterBroker,
        partitions: &[state::PartitionState],
        dirs: Option<&Result<LogDirs, ClientError>>,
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
            log_bytes: listing.and_then(|dirs| log_bytes(dirs).ok()),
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
    for (id, dirs) in &dirs {
        let Err(error) = dirs.as_ref().map_err(Clone::clone).and_then(log_bytes) else { continue };
        cluster.missing().add_detail(format!("the log size of broker {id}"), &error);
        if error.is(ErrorCode::ClusterAuthorizationFailed) {
            let what = "the leaders and replicas of any topics that this login may not describe";
            cluster.missing().add_detail(what, &"counting them needs Describe on the cluster");
        }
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

/// Returns the log directories of the brokers that are not fenced, with all their replicas, by node id.
pub async fn log_dirs(
    cluster: &mut Cluster,
    brokers: &[DescribeClusterBroker],
) -> BTreeMap<i32, Result<LogDirs, ClientError>> {
    let ids = Vec::from_iter(brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id.0));
    let mut fields = own_fields::request::<RemoteLog>();
    fields.extend(own_fields::request::<own_fields::NodeTroubles>());
    fields.extend(own_fields::request::<own_fields::DirectoryShortages>());
    own_fields::insert(&mut fields, &own_fields::ReplicaQuery::default());
    log_dirs::describe(cluster, &ids, &Query { partitions: None, fields }).await
}

fn log_bytes(dirs: &LogDirs) -> Result<i64, ClientError> {
    Ok(dirs.replicas().complete()?.iter().map(|(_, replica)| replica.partition_size).sum())
}
