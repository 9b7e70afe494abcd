//! `ottla txn list` and `ottla txn describe`.

use client::admin;
use client::cluster::Cluster;
use kafka_protocol::messages::ListTransactionsRequest;
use serde::Serialize;

use crate::frame::error::ToolError;
use crate::frame::options::is_selected;
use crate::frame::report::{Report, Table};
use crate::frame::time::{format_datetime, parse_duration};
use crate::queries::txn::list::{DescribedTransaction, ListedTransaction, transactions};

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

/// The output of `ottla txn describe`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedTransactions {
    transactions: Vec<DescribedTransaction>,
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

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut transactions = Vec::new();
    let titles =
        ["TRANSACTIONAL ID", "COORDINATOR", "PRODUCER ID", "EPOCH", "STATE", "TIMEOUT MS", "START", "PARTITIONS"];
    let mut table = Table::new(titles);
    let mut described = admin::transactions::describe(cluster, &args.ids).await?;
    for id in &args.ids {
        let Some(answer) = described.remove(id) else { continue };
        let transaction = DescribedTransaction::of(id, answer);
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
