//! `ottla txn list` and `ottla txn describe`.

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

use crate::error::ToolError;
use crate::group::coordinators::{ByGroup, Coordinators, take};
use crate::options::is_selected;
use crate::report::{Report, Table};
use crate::time::{format_datetime, parse_duration};

/// The options of `ottla txn list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Only transactions in these states, such as Ongoing.
    #[arg(long, value_delimiter = ',')]
    state: Vec<String>,
    /// Only transactions that have been open for longer than this duration, such as 10m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    longer_than: Option<i64>,
}

/// The options of `ottla txn describe`.
#[derive(Debug, clap::Args)]
pub struct DescribeArgs {
    /// The transactional ids.
    #[arg(required = true, value_name = "TRANSACTIONAL_ID")]
    ids: Vec<String>,
}

/// The output of `ottla txn list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransactionList {
    transactions: Vec<ListedTransaction>,
}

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

/// The output of `ottla txn describe`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedTransactions {
    transactions: Vec<DescribedTransaction>,
}

/// The last transaction of a transactional id, in detail.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedTransaction {
    #[serde(flatten)]
    pub(super) listed: ListedTransaction,
    producer_epoch: i16,
    timeout_ms: i32,
    /// When the transaction began, in milliseconds since the Unix epoch.
    start_ms: Option<i64>,
    /// The partitions that still need a marker, as `TOPIC-PARTITION`.
    pub(super) partitions: BTreeSet<String>,
}

pub async fn list(cluster: &mut Cluster, args: &ListArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let request = ListTransactionsRequest::default().with_duration_filter(args.longer_than.unwrap_or(-1));
    let mut transactions = transactions(cluster, &request).await?;
    transactions.retain(|transaction| is_selected(&transaction.state, &args.state));
    let mut table = Table::new(["TRANSACTIONAL ID", "COORDINATOR", "PRODUCER ID", "STATE"]);
    for ListedTransaction { transactional_id, coordinator, producer_id, state } in transactions.clone() {
        table.row([transactional_id, coordinator.to_string(), producer_id.to_string(), state]);
    }
    Ok(Report::new(table.to_string(), &TransactionList { transactions }))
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

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut transactions = Vec::new();
    let titles =
        ["TRANSACTIONAL ID", "COORDINATOR", "PRODUCER ID", "EPOCH", "STATE", "TIMEOUT MS", "START", "PARTITIONS"];
    let mut table = Table::new(titles);
    let mut described = describe_ids(cluster, &args.ids).await?;
    for id in &args.ids {
        let Some(transaction) = described.remove(id) else { continue };
        let Some(transaction) = cluster.tolerate(format!("transactional id {id}"), transaction)? else { continue };
        let listed = transaction.listed.clone();
        table.row([
            listed.transactional_id,
            listed.coordinator.to_string(),
            listed.producer_id.to_string(),
            transaction.producer_epoch.to_string(),
            listed.state,
            transaction.timeout_ms.to_string(),
            transaction.start_ms.map(format_datetime).unwrap_or_default(),
            transaction.partitions.iter().cloned().collect::<Vec<_>>().join(","),
        ]);
        transactions.push(transaction);
    }
    Ok(Report::new(table.to_string(), &DescribedTransactions { transactions }))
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
