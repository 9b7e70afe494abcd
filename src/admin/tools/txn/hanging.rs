//! `ottla txn hanging` (`kafka-transactions find-hanging`).

use client::cluster::Cluster;
use client::leaders;
use host::clock::now;
use model::TopicPartition;

use super::producers::{self, Producer};
use crate::completion;
use crate::error::ToolError;
use crate::mirror::copies;
use crate::report::{Report, note};
use crate::selection::{self, TopicPartitions};
use crate::time::parse_duration;

/// How long a transaction must be idle before it can count as hanging. Matches the default
/// `transaction.max.timeout.ms`.
pub const MIN_AGE_MS: i64 = 15 * 60 * 1000;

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

/// The producers with an old transaction that no coordinator of this cluster will end.
#[derive(Default)]
pub struct Found {
    /// The producers whose transaction must be aborted here.
    pub hanging: Vec<Producer>,
    /// The producers whose transaction a running mirror has copied, each with advice on how to end it.
    pub copied: Vec<(Producer, String)>,
}

/// Returns the producers whose open transaction on a partition is hanging. Skips producers that have written since the
/// timestamp `cutoff_ms`.
///
/// # Errors
/// A partition has no leader, or a coordinator does not respond.
pub async fn find(cluster: &mut Cluster, partitions: Vec<TopicPartition>, cutoff_ms: i64) -> Result<Found, ToolError> {
    let mut open = producers::producers(cluster, partitions).await?;
    open.retain(|producer| producer.start_offset.is_some() && producer.last_timestamp_ms < cutoff_ms);
    let (known, is_complete) = producers::transactional_ids(cluster, &open).await?;
    open.retain(|producer| {
        let partition = TopicPartition::new(producer.topic.as_str(), producer.partition).to_string();
        !known.contains_key(&(producer.producer_id, partition))
    });
    if !is_complete && !open.is_empty() {
        // Report none of the open transactions as hanging. A coordinator that has not responded may be about to commit
        // one of them. If the user aborted that transaction, it would lose its atomicity.
        let what = match open.len() {
            1 => "whether 1 old transaction is hanging".to_owned(),
            count => format!("whether {count} old transactions are hanging"),
        };
        cluster.missing().add_entries(what, &"not all coordinators responded");
        open.clear();
    }
    let mut found = Found::default();
    if open.is_empty() {
        return Ok(found);
    }
    let copies = copies::running(cluster).await?;
    for producer in open {
        match copies.get(&producer.topic) {
            Some(origin) => {
                let advice = origin.advice(&producer.topic);
                found.copied.push((producer, advice));
            }
            None => found.hanging.push(producer),
        }
    }
    Ok(found)
}
