//! Transactions, especially those that block `read_committed` consumers.

use maud::{Html, html};
use tools::queries::{self, BlockingTransaction, BlockingTransactions, ListedTransaction, Verdict};

use crate::failure::{Failure, or_missing};
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let blocking = queries::blocking(&mut visit.cluster, &[]).await;
    let listed = queries::transactions(&mut visit.cluster).await;
    let mut filter = html! {};
    let listed = or_missing(listed, |mut listed| {
        filter = table::filter(visit.request, "name", &mut listed, |it| it.transactional_id.clone());
        ids().paged(visit.request, listed)
    });
    let content = html! {
        (layout::card("Transactions that hold back the last stable offset", or_missing(blocking, |it| section(&it))))
        (layout::card_with("Transactional ids", filter, listed))
    };
    Ok(View::new("Transactions", "Transactions", content))
}

fn section(blocking: &BlockingTransactions) -> Html {
    html! {
        @if let Some(first) = blocking.unchecked.first() {
            (layout::notice(Tone::Warn, html! {
                "These partitions could not be checked: " (first)
                @if blocking.unchecked.len() > 1 { " and " (blocking.unchecked.len() - 1) " more" }
            }))
        }
        @if !blocking.transactions.is_empty() || blocking.unchecked.is_empty() { (table(&blocking.transactions)) }
    }
}

fn table(transactions: &[BlockingTransaction]) -> Html {
    let id = |it: &BlockingTransaction| {
        html! {
            @match &it.transactional_id {
                Some(id) => (id),
                None => {
                    @if it.verdict == Verdict::Hanging { (layout::badge(Tone::Bad, it.status())) }
                    @else { (it.status()) }
                    " " span.quiet { "producer " (it.producer.producer_id) }
                }
            }
        }
    };
    let abort = |it: &BlockingTransaction| {
        let producer = &it.producer;
        let (partition, offset) =
            (producer.partition.to_string(), producer.start_offset.unwrap_or_default().to_string());
        let start = [("topic", producer.topic.as_str()), ("partition", &partition), ("offset", &offset)];
        let address = match &it.verdict {
            Verdict::Live(id) => link("/terminate", &[&[("id", id.as_str())], &start[..]].concat()),
            Verdict::Hanging => link("/abort", &start),
            Verdict::Copied(_) | Verdict::Unknown(_) => return html! {},
        };
        html! { a href=(address) { "Abort…" } }
    };
    Table::<BlockingTransaction>::new(
        "No open transaction is blocking read_committed consumers of the topics that you may describe.",
    )
    .text("Partition", |it| html! { (layout::topic_link(&it.producer.topic)) " " span.tag { (it.producer.partition) } })
    .text("Transactional id", id)
    .text("Last record", |it| format::time(it.producer.last_timestamp_ms))
    .wide()
    .number("Start offset", |it| it.producer.start_offset, format::number)
    .wide()
    .number("Blocked offsets", |it| Some(it.waiting), format::number)
    .wide()
    .right("", abort)
    .all(transactions)
}

fn ids() -> Table<'static, ListedTransaction> {
    Table::<ListedTransaction>::new("No transactional ids found.")
        .text("Transactional id", |it| html! { span.name { (it.transactional_id) } })
        .by_text(|it| &it.transactional_id)
        .text("State", |it| layout::badge(if it.state == "Ongoing" { Tone::Warn } else { Tone::Plain }, &it.state))
        .by_text(|it| &it.state)
        .number("Producer id", |it| Some(it.producer_id), |id| id.to_string())
        .wide()
        .number("Coordinator", |it| Some(it.coordinator.into()), |id| id.to_string())
        .wide()
}
