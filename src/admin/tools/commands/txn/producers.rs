//! `ottla txn producers` (`DescribeProducers`).

use client::cluster::Cluster;
use serde::Serialize;

use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::frame::selection::{self, TopicPartitions};
use crate::frame::time::format_datetime;
use crate::queries::txn::producers::{Producer, producers};

/// The options of `ottla txn producers`.
#[derive(Debug, clap::Args)]
pub struct ProducersArgs {
    /// The topics, by name or by a pattern such as 'orders-*'. Write orders:0,2 to select partitions.
    #[arg(required = true, value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    pub(super) partitions: Vec<TopicPartitions>,
}

/// The output of `ottla txn producers` and `ottla txn hanging`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProducerList {
    pub producers: Vec<Producer>,
}

pub async fn list(cluster: &mut Cluster, args: &ProducersArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let selected = selection::select(cluster, &args.partitions).await?;
    Ok(report(producers(cluster, selected).await?))
}

/// Returns a table of producers.
pub fn report(producers: Vec<Producer>) -> Report {
    let titles = ["TOPIC", "PARTITION", "PRODUCER ID", "EPOCH", "COORDINATOR EPOCH", "START OFFSET", "LAST RECORD"];
    let mut table = Table::new(titles);
    for producer in &producers {
        table.row([
            producer.topic.clone(),
            producer.partition.to_string(),
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.map(|epoch| epoch.to_string()).unwrap_or_default(),
            producer.start_offset.map(|offset| offset.to_string()).unwrap_or_default(),
            format_datetime(producer.last_timestamp_ms),
        ]);
    }
    Report::new(table.to_string(), &ProducerList { producers })
}
