//! `ottla cluster health`.

mod brokers;
mod problem;
mod topics;
mod transactions;

use kafka_protocol::messages::DescribeClusterRequest;
use schemars::JsonSchema;
use serde::Serialize;

use crate::broker::{ListedBroker, log_dirs};
use crate::cluster::Cluster;
use crate::cluster_tool::quorum::{self, Role};
use crate::configs::{self, Resource};
use crate::error::{self, ToolError};
use crate::partition::state::{self, PartitionState};
use crate::report::{Report, lines};
pub use problem::Problem;
use problem::problem;

/// The options of `ottla cluster health`.
#[derive(Debug, clap::Args)]
pub struct HealthArgs {
    /// Reports disks whose usage exceeds this percentage.
    #[arg(long, value_name = "PERCENT", default_value_t = 90, value_parser = clap::value_parser!(u8).range(1..=100))]
    max_disk_usage: u8,
}

/// The output of `ottla cluster health`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Health {
    /// True if there are no problems.
    pub is_healthy: bool,
    /// The number of registered brokers.
    pub brokers: usize,
    /// The number of partitions that the client may see.
    pub partitions: usize,
    /// The problems.
    pub problems: Vec<Problem>,
    /// The registered brokers, sorted by their ids.
    #[serde(skip)]
    pub listed_brokers: Vec<ListedBroker>,
}

/// How long a voter may lag behind the leader before it is reported, in milliseconds.
const MAX_VOTER_LAG_MS: i64 = 10_000;

pub async fn health(cluster: &mut Cluster, args: &HealthArgs) -> Result<Report, ToolError> {
    let health = check(cluster, args.max_disk_usage).await?;
    let text: String = match health.problems.as_slice() {
        [] => format!("healthy: {} brokers, {} partitions\n", health.brokers, health.partitions),
        problems => lines(problems),
    };
    Ok(Report::new(text, &health).failed_if(!health.is_healthy))
}

/// Finds the problems of a cluster, including disks that are more than `max_disk_usage` percent full.
///
/// # Errors
/// The broker does not respond, or the client may not describe the cluster.
pub async fn check(cluster: &mut Cluster, max_disk_usage: u8) -> Result<Health, ToolError> {
    let quorum = quorum::read(cluster).await;
    let is_quorum_down = quorum.as_ref().is_err_and(|error| error.is_transient());
    let mut problems = match quorum {
        Ok(quorum) => quorum_problems(&quorum),
        Err(error) => vec![problem("quorum", format!("no active controller responds: {error}"), START_VOTERS)],
    };
    let request = DescribeClusterRequest::default().with_endpoint_type(1).with_include_fenced_brokers(true);
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    problems.extend(response.brokers.iter().filter(|it| it.is_fenced).map(|it| brokers::fenced(it.broker_id.0)));

    let partitions = match is_quorum_down {
        // DescribeQuorum has just failed, so skip the reassignments: listing them also needs the controller.
        true => state::read_metadata(cluster, None).await?,
        false => state::read_for_display(cluster, None).await?,
    };
    let topics: Vec<&[PartitionState]> = partitions.chunk_by(|a, b| a.topic == b.topic).collect();
    let resources = topics.iter().filter_map(|topic| topic.first()).map(|first| Resource::topic(&first.topic));
    let described = configs::describe_visible(cluster, &resources.collect::<Vec<_>>(), Some(&topics::CONFIGS)).await?;
    for (topic, entries) in topics.iter().zip(described) {
        problems.extend(topics::problems(topic, &configs::values(entries), response.brokers.len()));
    }
    let mut listed_brokers: Vec<ListedBroker> = Vec::new();
    let mut reachable = Vec::new();
    for broker in &response.brokers {
        if broker.is_fenced {
            listed_brokers.push(ListedBroker::new(broker, &partitions, None));
            continue;
        }
        let id = broker.broker_id.0;
        let dirs = log_dirs(cluster, id).await;
        problems.extend(brokers::log_dirs(id, &dirs, max_disk_usage));
        listed_brokers.push(ListedBroker::new(broker, &partitions, dirs.as_ref().ok()));
        if dirs.is_ok() {
            reachable.push(id);
        }
    }
    listed_brokers.sort_by_key(|broker| broker.id);
    problems.extend(transactions::hanging(cluster, &partitions, &reachable).await);

    Ok(Health {
        is_healthy: problems.is_empty(),
        brokers: response.brokers.len(),
        partitions: partitions.len(),
        problems,
        listed_brokers,
    })
}

const START_VOTERS: &str = "start the controllers that are down: a majority is needed";

fn quorum_problems(quorum: &quorum::Quorum) -> Vec<Problem> {
    if quorum.leader < 0 {
        return vec![problem("quorum", "no controller is active", START_VOTERS)];
    }
    let voters = quorum.nodes.iter().filter(|node| node.role == Role::Follower);
    let lagging = voters.filter(|voter| voter.lag_ms.is_none_or(|lag| lag > MAX_VOTER_LAG_MS));
    let problem = |voter: &quorum::QuorumNode| {
        let message = match voter.lag_ms {
            Some(lag_ms) => format!("is {} records behind, and was last caught up {} s ago", voter.lag, lag_ms / 1000),
            None => "has not caught up since the active controller was elected".to_owned(),
        };
        problem(format!("controller {}", voter.id), message, "start it, or check its log and its connection")
    };
    lagging.map(problem).collect()
}
