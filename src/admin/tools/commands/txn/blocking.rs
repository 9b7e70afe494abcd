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
use crate::queries::txn::hanging::{self, UNKNOWN, Verdict};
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
    /// The transactional id. Null if the transaction is hanging, if a mirror has copied it, or if that is unknown.
    pub transactional_id: Option<String>,
    /// True if no coordinator will end the transaction. Null if that is unknown, or hidden by ACLs; `missing` says why.
    pub is_hanging: Option<bool>,
    /// Who will end the transaction.
    #[serde(skip)]
    pub verdict: Verdict,
}

impl BlockingTransaction {
    fn new(producer: Producer, waiting: i64, verdict: Verdict) -> Self {
        let (transactional_id, is_hanging) = match &verdict {
            Verdict::Live(id) => (Some(id.clone()), Some(false)),
            Verdict::Copied(_) => (None, Some(false)),
            Verdict::Hanging => (None, Some(true)),
            Verdict::Unknown(_) => (None, None),
        };
        Self { producer, waiting, transactional_id, is_hanging, verdict }
    }

    /// Returns the verdict in words.
    pub fn status(&self) -> &'static str {
        match self.verdict {
            Verdict::Live(_) => "live",
            Verdict::Copied(_) => "copied from a mirror's source",
            Verdict::Hanging => "hanging",
            Verdict::Unknown(_) => UNKNOWN,
        }
    }
}

pub async fn list(cluster: &mut Cluster, args: &BlockingArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let found = blocking(cluster, &args.partitions).await?;
    let titles = ["TOPIC", "PARTITION", "START OFFSET", "WAITING", "TRANSACTIONAL ID", "PRODUCER ID", "LAST RECORD"];
    let mut table = Table::new(titles);
    table.add_columns(["STATUS"]);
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
            transaction.status().to_owned(),
        ]);
    }
    Ok(Report::new(table.to_string(), &found).failed_if(!found.unchecked.is_empty()))
}

/// Returns the open transactions on the given partitions, or on all partitions if `arguments` is empty.
///
/// # Errors
/// A broker cannot be reached.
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
    let (active, unreadable) = producers::readable(cluster, behind.keys().cloned().collect()).await?;
    unchecked.extend(unreadable.keys().map(ToString::to_string));
    let reason = "a transaction is open there, and naming it needs Read on the topic";
    cluster.missing().add_partitions("the transactions", false, unreadable.keys().map(|it| (it, &reason)));
    let examined = hanging::examine(cluster, active).await?;
    hanging::note_unknown(cluster, &examined, true);
    let mut transactions = Vec::new();
    for (producer, verdict) in examined {
        let high_watermark = behind[&producer.topic_partition()];
        let waiting = high_watermark - producer.start_offset.unwrap_or(high_watermark);
        transactions.push(BlockingTransaction::new(producer, waiting, verdict));
    }
    transactions.order_by_key(|transaction| -transaction.waiting);
    Ok(BlockingTransactions { transactions, unchecked })
}
