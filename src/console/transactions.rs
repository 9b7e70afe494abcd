//! Transactions, especially those that block `read_committed` consumers.

use maud::{Markup, html};
use tools::queries::{self, BlockingTransaction, Cluster, ListedTransaction};
use web::Request;

use crate::Failure;
use crate::layout::{self, Column, link};

pub async fn page(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let blocking = queries::blocking(&mut cluster, &[]).await?;
    let listed = queries::transactions(&mut cluster).await?;
    let (transactions, filter) = layout::filtered(request, listed, |transaction| &transaction.transactional_id);
    let content = html! {
        h2 { "Transactions that hold back the last stable offset" }
        @if let Some(first) = blocking.unchecked.first() {
            p.bad {
                "Partitions that could not be checked, because no leader reported their offsets: " (first)
                @if blocking.unchecked.len() > 1 { " and " (blocking.unchecked.len() - 1) " more" }
            }
        }
        @if !blocking.transactions.is_empty() {
            (table(&blocking.transactions))
        } @else if blocking.unchecked.is_empty() {
            p.good { "No open transaction is blocking consumers with isolation.level=read_committed." }
        }
        h2 { "Transactional ids" }
        (filter)
        (ids(&transactions))
    };
    Ok(layout::page("Transactions", "Transactions", &content))
}

fn table(transactions: &[BlockingTransaction]) -> Markup {
    let columns = [
        Column::Text("Partition"),
        Column::Number("Start offset"),
        Column::Number("Blocked offsets"),
        Column::Text("Transactional id"),
        Column::Text("Last record"),
        Column::Text(""),
    ];
    let row = |transaction: &BlockingTransaction| {
        let producer = &transaction.producer;
        let (partition, offset) = (producer.partition.to_string(), producer.start_offset.unwrap_or_default());
        let id = transaction.transactional_id.as_deref();
        let is_hanging = transaction.is_hanging();
        let abort_url = match id {
            Some(id) => link("/terminate", &[("id", id)]),
            None => {
                let offset = offset.to_string();
                link("/abort", &[("topic", &producer.topic), ("partition", &partition), ("offset", &offset)])
            }
        };
        [
            html! { a href=(link("/topic", &[("name", &producer.topic)])) { (producer.topic) } " " (partition) },
            html! { (layout::number(offset)) },
            html! { (layout::number(transaction.waiting)) },
            html! {
                @match id {
                    Some(id) => (id),
                    None => {
                        @if is_hanging { span.bad { "hanging" } } @else { "unknown, or hidden by ACLs" }
                        " " span.quiet { "producer " (producer.producer_id) }
                    }
                }
            },
            html! { (layout::time(producer.last_timestamp_ms)) },
            html! { @if id.is_some() || is_hanging { a href=(abort_url) { "Abort…" } } },
        ]
    };
    layout::table(columns, transactions.iter().map(row))
}

fn ids(transactions: &[ListedTransaction]) -> Markup {
    let columns = [
        Column::Text("Transactional id"),
        Column::Text("State"),
        Column::Number("Producer id"),
        Column::Number("Coordinator"),
    ];
    let row = |transaction: &ListedTransaction| {
        [
            html! { (transaction.transactional_id) },
            html! { (transaction.state) },
            html! { (transaction.producer_id) },
            html! { (transaction.coordinator) },
        ]
    };
    layout::table(columns, transactions.iter().map(row))
}
