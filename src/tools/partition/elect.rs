//! `ottla partition elect` (`LeaderElectionCommand`).

use std::collections::BTreeMap;

use kafka_protocol::messages::ElectLeadersRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use model::ErrorCode;

use super::Selection;
use crate::changes::Changes;
use crate::cluster::Cluster;
use crate::error::{self, ToolError};
use crate::protocol::topic_name;
use crate::report::Report;

/// The options of `ottla partition elect`.
#[derive(Debug, clap::Args)]
pub struct ElectArgs {
    #[command(flatten)]
    selection: Selection,
    /// For partitions without a leader, elects any available replica, even one outside the ISR. This may lose records.
    #[arg(long, requires = "topic")]
    unclean: bool,
}

pub async fn elect(cluster: &mut Cluster, args: &ElectArgs) -> Result<Report, ToolError> {
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for partition in args.selection.read(cluster).await? {
        topics.entry(partition.topic).or_default().push(partition.partition);
    }
    let topic = |(name, partitions): (String, Vec<i32>)| {
        TopicPartitions::default().with_topic(topic_name(&name)).with_partitions(partitions)
    };
    let request = ElectLeadersRequest::default()
        .with_election_type(i8::from(args.unclean))
        .with_topic_partitions(Some(topics.into_iter().map(topic).collect()))
        .with_timeout_ms(cluster.timeout_ms());
    let response = cluster.call(&request).await?;
    error::check(response.error_code, None)?;
    let mut changes = Changes::new(false);
    for topic in response.replica_election_results {
        for partition in topic.partition_result {
            if partition.error_code != ErrorCode::ElectionNotNeeded.code() {
                let name = format!("{}-{}", topic.topic.as_str(), partition.partition_id);
                changes.add(name, error::check(partition.error_code, partition.error_message.as_deref()));
            }
        }
    }
    Ok(changes.report("leader elected"))
}
