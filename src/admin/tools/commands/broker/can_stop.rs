//! `ottla broker can-stop`: checks whether nodes may stop without an outage. Anything that cannot be checked counts as
//! a reason not to stop.

mod partitions;
mod troubles;
mod voters;

use client::cluster::Cluster;
use client::protocol::joined;
use model::ErrorCode;
use serde::Serialize;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines};
use crate::queries::partition::state;

/// The options of `ottla broker can-stop`.
#[derive(Debug, clap::Args)]
pub struct CanStopArgs {
    /// The ids of the brokers or controllers that would be down at the same time.
    #[arg(required = true, value_name = "ID", value_delimiter = ',')]
    nodes: Vec<i32>,
    /// Ignores outages of topics that match this pattern, such as topics with one replica; may be repeated.
    #[arg(long, value_name = "PATTERN", value_parser = crate::queries::patterns::compile)]
    ignore_topic: Vec<regex::Regex>,
}

/// The output of `ottla broker can-stop`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StopCheck {
    nodes: Vec<i32>,
    /// True if there are no obstacles.
    can_stop: bool,
    obstacles: Vec<Obstacle>,
}

/// A reason not to stop.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "StopObstacle"))]
struct Obstacle {
    /// What the stop would harm: `quorum`, or a topic or broker such as `topic orders`.
    subject: String,
    /// The affected partitions, if `subject` is a topic.
    partitions: Vec<i32>,
    /// The groups whose committed offsets are stored in these partitions. The list may be incomplete.
    groups: Vec<String>,
    message: String,
}

impl Obstacle {
    fn new(subject: impl Into<String>, message: impl Into<String>) -> Self {
        Self { subject: subject.into(), partitions: Vec::new(), groups: Vec::new(), message: message.into() }
    }
}

pub async fn run(cluster: &mut Cluster, args: &CanStopArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let stopping = args.nodes.iter().copied().collect_set();
    let states = state::read_metadata(cluster, None).await?;
    let brokers = crate::queries::broker::registered(cluster, &states).await?;
    let mut known = brokers.iter().map(|broker| broker.broker_id.0).collect_set();
    known.extend(states.iter().flat_map(|partition| &partition.replicas));
    let mut obstacles = Vec::new();
    match voters::read(cluster, &stopping).await {
        Ok(voters) => {
            known.extend(&voters.nodes);
            obstacles.extend(voters.obstacle(&stopping));
        }
        // A cluster with ZooKeeper has no quorum among its nodes.
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => {}
        Err(error) => {
            known.extend(&stopping);
            obstacles.push(Obstacle::new("quorum", format!("cannot be checked: {}", error.with_remedy())));
        }
    }
    if let Some(id) = stopping.difference(&known).next() {
        return Err(ToolError::Usage(format!("there is no node {id}")));
    }
    obstacles.extend(partitions::obstacles(cluster, &states, &brokers, &stopping, &args.ignore_topic).await?);
    // Discard the list of results that could not be read. A missing result that matters is already listed as an
    // obstacle. Any other missing result only means that the output does not name all affected groups.
    cluster.missing().take();

    let can_stop = obstacles.is_empty();
    let noun = if stopping.len() == 1 { "node" } else { "nodes" };
    let verdict = format!("{noun} {} {} stop", joined(&stopping), if can_stop { "can" } else { "cannot" });
    let text = lines(obstacles.iter().map(|it| format!("{}: {}", it.subject, it.message)).chain([verdict]));
    let check = StopCheck { nodes: stopping.into_iter().collect(), can_stop, obstacles };
    Ok(Report::new(text, &check).failed_if(!can_stop))
}
