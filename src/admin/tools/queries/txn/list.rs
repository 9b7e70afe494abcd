//! Asks the coordinators for their transactions.

use std::collections::BTreeSet;

use client::cluster::{Cluster, CoordinatorType};
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest, TransactionalId,
};
use model::TopicPartition;
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use crate::frame::error::ToolError;
use crate::queries::group::coordinators::{ByGroup, Coordinators, take};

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
    let kind = CoordinatorType::Transaction;
    for (broker, response) in cluster.call_coordinators(kind, "transactions", request, |it| it.error_code).await? {
        transactions.extend(response.transaction_states.into_iter().map(|transaction| ListedTransaction {
            transactional_id: transaction.transactional_id.to_string(),
            coordinator: broker,
            producer_id: transaction.producer_id.0,
            state: transaction.transaction_state.to_string(),
        }));
    }
    transactions.order_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    Ok(transactions)
}

pub async fn describe_id(cluster: &mut Cluster, id: &str) -> Result<DescribedTransaction, ToolError> {
    Ok(take(&mut describe_ids(cluster, &[id.to_owned()]).await?, id)?)
}

/// Returns the transaction of each transactional id, or the error for that id.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn describe_ids(cluster: &mut Cluster, ids: &[String]) -> Result<ByGroup<DescribedTransaction>, ToolError> {
    let request = |ids: &[String]| {
        let ids = ids.iter().map(|id| TransactionalId(string(id)));
        DescribeTransactionsRequest::default().with_transactional_ids(ids.collect())
    };
    let mut coordinators = Coordinators::find(cluster, CoordinatorType::Transaction, ids).await?;
    let mut described = coordinators.call(cluster, request, transactions_in).await;
    for (id, transaction) in &mut described {
        if let (Ok(transaction), Some(coordinator)) = (transaction, coordinators.id(id)) {
            transaction.listed.coordinator = coordinator;
        }
    }
    Ok(described)
}

fn transactions_in(response: DescribeTransactionsResponse) -> ByGroup<DescribedTransaction> {
    let mut all = ByGroup::new();
    for described in response.transaction_states {
        let id = described.transactional_id.to_string();
        let partitions = described.topics.iter().flat_map(|topic| {
            let partition = |partition: &i32| TopicPartition::new(topic.topic.as_str(), *partition).to_string();
            topic.partitions.iter().map(partition)
        });
        let transaction = DescribedTransaction {
            listed: ListedTransaction {
                transactional_id: id.clone(),
                coordinator: -1,
                producer_id: described.producer_id.0,
                state: described.transaction_state.to_string(),
            },
            producer_epoch: described.producer_epoch,
            timeout_ms: described.transaction_timeout_ms,
            start_ms: Some(described.transaction_start_time_ms).filter(|start| *start >= 0),
            partitions: partitions.collect_set(),
        };
        let checked = client::error::check(described.error_code, Some(&format!("transactional id {id}")));
        all.insert(id, checked.map(|()| transaction));
    }
    all
}
