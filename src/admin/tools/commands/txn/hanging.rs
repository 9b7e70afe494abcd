//! `ottla txn hanging` (`kafka-transactions find-hanging`).

use client::cluster::Cluster;
use client::leaders;
use host::clock::now;
use model::TopicPartition;

use super::producers;
use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, note};
use crate::frame::selection::{self, TopicPartitions};
use crate::frame::time::parse_duration;
use crate::queries::txn::hanging::find;
use crate::queries::txn::producers::Producer;

/// The options of `ottla txn hanging`.
#[derive(Debug, clap::Args)]
pub struct HangingArgs {
    /// The topics, by name or by a pattern such as 'orders-*'; all by default. Write orders:0,2 to select partitions.
    #[arg(value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    pub(super) partitions: Vec<TopicPartitions>,
    /// Ignores transactions that wrote a record within this time. Should match `transaction.max.timeout.ms`.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "15m")]
    max_transaction_timeout: i64,
}

/// Lists hanging transactions. An open transaction is hanging on a partition if its producer has not written there
/// recently and the coordinator does not list the partition as part of the transaction.
pub async fn list(cluster: &mut Cluster, args: &HangingArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let selected: Vec<TopicPartition> = match args.partitions.as_slice() {
        [] => leaders::topics(cluster, &[]).await?.iter().flat_map(leaders::partitions_of).collect(),
        arguments => selection::select(cluster, arguments).await?.into_iter().collect(),
    };
    let cutoff_ms = now().0 - args.max_transaction_timeout;
    let found = find(cluster, selected, cutoff_ms).await?;
    for (Producer { topic, partition, producer_id, .. }, advice) in found.copied {
        note(format!(
            "{topic}-{partition}: a mirror has copied an open transaction of producer {producer_id}; {advice}"
        ));
    }
    Ok(producers::report(found.hanging))
}
