//! The rebalance history of a group, and the clients that write to a topic. Apache Kafka's brokers record neither.

use maud::{Markup, html};
use tools::queries::{self, Cluster, DescribedGroup, DescribedTopic, GroupEvent, TopicProducer};

use crate::layout::{self, Column};

/// Renders the page section that lists a group's latest rebalance events, newest first.
pub async fn rebalances(cluster: &mut Cluster, group: &DescribedGroup) -> Markup {
    let events = queries::group_events(cluster, group).await;
    html! {
        h2 { "Why it rebalanced" }
        @match events {
            Err(error) => p.quiet { (error) },
            Ok(events) if events.is_empty() => p.quiet { "The coordinator has no rebalance history." },
            Ok(events) => (event_table(&events)),
        }
    }
}

fn event_table(events: &[GroupEvent]) -> Markup {
    let columns = [Column::Text("Time"), Column::Text("Event"), Column::Text("Client"), Column::Text("Host")];
    let row = |event: &GroupEvent| {
        [
            layout::time(event.time_ms),
            html! { (event.reason) },
            html! { span title=(event.member) { (event.client_id) } },
            html! { (event.host.trim_start_matches('/')) },
        ]
    };
    layout::table(columns, events.iter().rev().map(row))
}

/// Returns the section of a topic's page that lists its producers, the busiest first.
pub async fn producers(cluster: &mut Cluster, topic: &DescribedTopic) -> Markup {
    let producers = queries::topic_producers(cluster, topic).await;
    html! {
        h2 { "Who writes" }
        @match producers {
            Err(error) => p.quiet { (error) },
            Ok(producers) if producers.is_empty() => p.quiet { "No writes since the partition leaders started." },
            Ok(producers) => (producer_table(&producers)),
        }
    }
}

fn producer_table(producers: &[TopicProducer]) -> Markup {
    let columns = [
        Column::Text("Client"),
        Column::Text("Host"),
        Column::Text("Principal"),
        Column::Number("Records/s"),
        Column::Number("Bytes/s"),
        Column::Text("Last write"),
    ];
    let row = |producer: &TopicProducer| {
        [
            html! { (producer.client_id) },
            html! { (producer.host) },
            html! { (producer.principal) },
            html! { (format!("{:.1}", producer.records_per_second)) },
            html! { (layout::bytes(producer.bytes_per_second as i64)) },
            layout::time(producer.last_write_ms),
        ]
    };
    layout::table(columns, producers.iter().map(row))
}
