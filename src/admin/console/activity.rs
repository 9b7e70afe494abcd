//! The rebalance history of a group, and the clients that write to a topic. Apache Kafka's brokers record neither.

use maud::{Html, html};
use tools::queries::{GroupEvent, ToolError, TopicProducer};

use crate::failure::or_missing;
use crate::layout::table::Table;
use crate::layout::{self, format};

/// Renders the page section that lists a group's latest rebalance events, newest first.
pub fn rebalances(events: &[GroupEvent]) -> Html {
    let table = Table::<GroupEvent>::new("The coordinator has no rebalance history.")
        .text("Time", |it| format::time(it.time_ms))
        .text("Event", |it| html! { (it.reason) })
        .text("Client", |it| html! { span title=(it.member) { (it.client_id) } })
        .wide()
        .text("Host", |it| html! { (it.host.trim_start_matches('/')) })
        .wide()
        .stacked();
    let newest_first = Vec::from_iter(events.iter().rev().cloned());
    layout::card("Why it rebalanced", table.all(&newest_first))
}

/// Returns the section of a topic's page that lists its producers, the busiest first.
pub fn producers(producers: Result<Vec<TopicProducer>, ToolError>) -> Html {
    let table = Table::<TopicProducer>::new("No writes since the partition leaders started.")
        .text("Client", |it| html! { (it.client_id) })
        .text("Host", |it| html! { (it.host) })
        .wide()
        .text("Principal", |it| html! { (it.principal) })
        .text("Last write", |it| format::time(it.last_write_ms))
        .wide()
        .right("Records", |it| html! { (format::rate(it.records_per_second)) })
        .right("Bytes", |it| html! { (format::byte_rate(it.bytes_per_second)) })
        .wide();
    layout::card("Who writes", or_missing(producers, |producers| table.all(&producers)))
}
