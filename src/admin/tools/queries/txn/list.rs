//! Asks the coordinators for their transactions.

use std::collections::BTreeSet;

use client::ClientError;
use client::admin::transactions::Described;
use client::admin::{self, Answer, coordinators};
use client::cluster::Cluster;
use host::task::compiled_once;
use kafka_protocol::messages::ListTransactionsRequest;
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::ToolError;

/// The last transaction of a transactional id.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedTransaction {
    /// The transactional id.
    pub transactional_id: String,
    /// The node id of the coordinator.
    pub coordinator: i32,
    /// The producer id.
    pub producer_id: i64,
    /// Kafka's name of the state, such as `Ongoing`.
    pub state: String,
}

/// The last transaction of a transactional id, in detail.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedTransaction {
    #[serde(flatten)]
    pub(crate) listed: ListedTransaction,
    pub(crate) producer_epoch: i16,
    pub(crate) timeout_ms: i32,
    /// When the transaction began, in milliseconds since the Unix epoch.
    pub(crate) start_ms: Option<i64>,
    /// The partitions that still need a marker, as `TOPIC-PARTITION`.
    pub(crate) partitions: BTreeSet<String>,
}

/// Returns the last transaction of each transactional id, sorted by id.
///
/// # Errors
/// As for [`transactions`].
#[compiled_once]
pub async fn all(cluster: &mut Cluster) -> Result<Vec<ListedTransaction>, ToolError> {
    transactions(cluster, &ListTransactionsRequest::default().with_duration_filter(-1)).await
}

/// Sends a request to all coordinators and returns the matching transactions, sorted by transactional id.
///
/// # Errors
/// A broker cannot be reached, or has not loaded its transactions yet.
pub async fn transactions(
    cluster: &mut Cluster,
    request: &ListTransactionsRequest,
) -> Result<Vec<ListedTransaction>, ToolError> {
    let mut transactions = Vec::new();
    let listing = admin::transactions::list(cluster, request).await?;
    for (coordinator, transaction) in coordinators::tolerate(cluster, "transactions", listing)? {
        transactions.push(ListedTransaction {
            transactional_id: transaction.transactional_id.to_string(),
            coordinator,
            producer_id: transaction.producer_id.0,
            state: transaction.transaction_state.to_string(),
        });
    }
    transactions.order_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    Ok(transactions)
}

pub async fn describe_id(cluster: &mut Cluster, id: &str) -> Result<DescribedTransaction, ToolError> {
    let mut answers = admin::transactions::describe(cluster, &[id.to_owned()]).await?;
    Ok(DescribedTransaction::of(id, coordinators::take(&mut answers, id))?)
}

impl DescribedTransaction {
    /// Converts the answer about a transactional id. Fails if the id does not exist.
    pub(crate) fn of(id: &str, answer: Answer<Described>) -> Result<Self, ClientError> {
        let Some((coordinator, described)) = answer.proven()? else {
            return Err(ClientError::kafka(ErrorCode::TransactionalIdNotFound, format!("transactional id {id}")));
        };
        let mut partitions = BTreeSet::new();
        for topic in &described.topics {
            for partition in &topic.partitions {
                partitions.insert(TopicPartition::new(topic.topic.as_str(), *partition).to_string());
            }
        }
        Ok(Self {
            listed: ListedTransaction {
                transactional_id: id.to_owned(),
                coordinator,
                producer_id: described.producer_id.0,
                state: described.transaction_state.to_string(),
            },
            producer_epoch: described.producer_epoch,
            timeout_ms: described.transaction_timeout_ms,
            start_ms: Some(described.transaction_start_time_ms).filter(|start| *start >= 0),
            partitions,
        })
    }
}
