//! `ottla txn blocking`: the open transactions that hold back the last stable offset of a partition.

use std::collections::{BTreeMap, BTreeSet};

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::{self, LATEST};
use host::task::compiled_once;
use model::TopicPartition;
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::frame::selection::{self, TopicPartitions};
use crate::frame::time::format_datetime;
use crate::queries::mirror::copies;
use crate::queries::txn::hanging::MIN_AGE_MS;
use crate::queries::txn::producers::{self, Producer};

/// The options of `ottla txn blocking`.
#[derive(Debug, clap::Args)]
pub struct BlockingArgs {
    /// The topics, by name or by a pattern such as 'orders-*'; all by default. Write orders:0,2 to select partitions.
    #[arg(value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    pub(super) partitions: Vec<TopicPartitions>,
}

/// The output of `ottla txn blocking`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BlockingTransactions {
    /// The open transactions, sorted by how many offsets they block, in descending order.
    pub transactions: Vec<BlockingTransaction>,
    /// The partitions that could not be checked, because their leader is down, or the login may not read them.
    pub unchecked: Vec<String>,
}

/// An open transaction on a partition. Consumers with `isolation.level=read_committed` cannot read past its first
/// offset until it ends.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BlockingTransaction {
    /// The producer, with the partition and the offset at which the transaction starts.
    #[serde(flatten)]
    pub producer: Producer,
    /// The number of offsets from the start of the transaction to the high watermark.
    pub waiting: i64,
    /// The transactional id. Null if the client is not authorized to describe it. Also null if the transaction is
    /// hanging, has only just begun, or has just ended.
    pub transactional_id: Option<String>,
    /// True if all coordinators responded.
    #[serde(skip)]
    are_ids_complete: bool,
    /// True if a running mirror has copied the transaction, so that only the mirror's source can end it.
    #[serde(skip)]
    pub is_copied: bool,
}

impl BlockingTransaction {
    /// Returns true if no coordinator reports the transaction, and its last record is so old that the transaction
    /// should have timed out. A missing transactional id alone proves nothing, because ACLs may hide it.
    pub fn is_hanging(&self) -> bool {
        self.are_ids_complete
            && !self.is_copied
            && self.transactional_id.is_none()
            && self.producer.last_timestamp_ms < host::clock::now().0 - MIN_AGE_MS
    }
}

pub async fn list(cluster: &mut Cluster, args: &BlockingArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let found = blocking(cluster, &args.partitions).await?;
    let titles = ["TOPIC", "PARTITION", "START OFFSET", "WAITING", "TRANSACTIONAL ID", "PRODUCER ID", "LAST RECORD"];
    let mut table = Table::new(titles);
    for transaction in &found.transactions {
        let producer = &transaction.producer;
        table.row([
            producer.topic.clone(),
            producer.partition.to_string(),
            producer.start_offset.unwrap_or_default().to_string(),
            transaction.waiting.to_string(),
            transaction.transactional_id.clone().unwrap_or_default(),
            producer.producer_id.to_string(),
            format_datetime(producer.last_timestamp_ms),
        ]);
    }
    Ok(Report::new(table.to_string(), &found).failed_if(!found.unchecked.is_empty()))
}

/// Returns the open transactions on the given partitions, or on all partitions if `arguments` is empty.
///
/// # Errors
/// A broker cannot be reached, or a coordinator has not loaded its transactions yet.
#[compiled_once]
pub async fn blocking(cluster: &mut Cluster, arguments: &[TopicPartitions]) -> Result<BlockingTransactions, ToolError> {
    let selected: BTreeSet<TopicPartition> = match arguments {
        [] => leaders::topics(cluster, &[]).await?.iter().flat_map(leaders::partitions_of).collect_set(),
        arguments => selection::select(cluster, arguments).await?,
    };
    let latest_queries = leaders::at(&selected, LATEST);
    let last_stable_offsets = leaders::list_offsets(cluster, &latest_queries, true).await?;
    let high_watermarks = leaders::list_offsets(cluster, &latest_queries, false).await?;
    let failures = leaders::failures(&last_stable_offsets).into_iter().chain(leaders::failures(&high_watermarks));
    let failures: BTreeMap<&TopicPartition, &ClientError> = failures.collect_map();
    let mut unchecked: Vec<String> = failures.keys().map(ToString::to_string).collect();
    cluster.missing().add_partitions("the transactions", false, failures);
    // Keep the partitions whose last stable offset is below the high watermark.
    let behind = last_stable_offsets.into_iter().filter_map(|(partition, offset)| {
        let high_watermark = *high_watermarks.get(&partition)?.as_ref().ok()?;
        (offset.ok()? < high_watermark).then_some((partition, high_watermark))
    });
    let behind: BTreeMap<TopicPartition, i64> = behind.collect_map();
    let (mut open, refused) = producers::readable_producers(cluster, behind.keys().cloned()).await?;
    unchecked.extend(refused.iter().map(ToString::to_string));
    let reason = "a transaction is open there, and naming it needs Read on the topic";
    cluster.missing().add_partitions("the transactions", false, refused.iter().map(|partition| (partition, &reason)));
    open.retain(|producer| producer.start_offset.is_some());
    let (mut ids, are_ids_complete) = producers::transactional_ids(cluster, &open).await?;
    let copies = if open.is_empty() { BTreeMap::new() } else { copies::running(cluster).await? };
    let transaction = |producer: Producer| {
        let partition = TopicPartition::new(producer.topic.as_str(), producer.partition);
        let high_watermark = behind.get(&partition).copied().unwrap_or_default();
        let waiting = high_watermark - producer.start_offset.unwrap_or(high_watermark);
        let transactional_id = ids.remove(&(producer.producer_id, partition.to_string()));
        let is_copied = copies.contains_key(&producer.topic);
        BlockingTransaction { producer, waiting, transactional_id, are_ids_complete, is_copied }
    };
    let mut transactions: Vec<BlockingTransaction> = open.into_iter().map(transaction).collect();
    transactions.order_by_key(|transaction| -transaction.waiting);
    Ok(BlockingTransactions { transactions, unchecked })
}
