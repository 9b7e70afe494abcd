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
use crate::queries::txn::hanging::{self, MIN_AGE_MS, Verdict};
use crate::queries::txn::producers::{Producer, readable};

/// The options of `ottla txn hanging`.
#[derive(Debug, clap::Args)]
pub struct HangingArgs {
    /// The topics, by name or by a pattern such as 'orders-*'; all by default. Write orders:0,2 to select partitions.
    #[arg(value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    pub(super) partitions: Vec<TopicPartitions>,
    /// Ignores transactions whose last record has a timestamp within this time.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    max_transaction_timeout: Option<i64>,
}

/// Lists the transactions that are proven to be hanging. The result is partial if others may be.
pub async fn list(cluster: &mut Cluster, args: &HangingArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let selected: Vec<TopicPartition> = match args.partitions.as_slice() {
        [] => leaders::topics(cluster, &[]).await?.iter().flat_map(leaders::partitions_of).collect(),
        arguments => selection::select(cluster, arguments).await?.into_iter().collect(),
    };
    let (mut active, unreadable) = readable(cluster, selected).await?;
    cluster.missing().add_partitions("the producers", false, &unreadable);
    let cutoff_ms = now().0 - args.max_transaction_timeout.unwrap_or(MIN_AGE_MS);
    if args.max_transaction_timeout.is_some() {
        active.retain(|producer| producer.last_timestamp_ms < cutoff_ms);
    }
    let examined = hanging::examine(cluster, active).await?;
    hanging::note_unknown(cluster, &examined, false);
    let mut found = Vec::new();
    for (producer, verdict) in examined {
        match verdict {
            Verdict::Hanging => found.push(producer),
            // A busy copy has open transactions at almost any moment, so mention only the old ones.
            Verdict::Copied(advice) if producer.last_timestamp_ms < cutoff_ms => {
                let Producer { topic, partition, producer_id, .. } = producer;
                note(format!(
                    "{topic}-{partition}: a mirror has copied an open transaction of producer {producer_id}; {advice}"
                ));
            }
            Verdict::Live(_) | Verdict::Copied(_) | Verdict::Unknown(_) => {}
        }
    }
    Ok(producers::report(found))
}
