//! The home page: cluster health problems and the list of brokers.

use maud::{Markup, html};
use tools::queries::{self, Cluster, Health, ListedBroker};

use crate::Failure;
use crate::layout::{self, Column, link};

/// Disks whose usage exceeds this percentage are reported.
const MAX_DISK_USAGE: u8 = 90;

pub async fn page(mut cluster: Cluster) -> Result<Markup, Failure> {
    let health = queries::health(&mut cluster, MAX_DISK_USAGE).await?;
    let content = html! {
        (problems(&health))
        h2 { "Brokers" }
        (table(&health.listed_brokers))
        p { a href=(link("/configs", &[("type", "broker")])) { "Cluster-wide broker defaults" } }
    };
    Ok(layout::page("Overview", "Overview", &content))
}

fn problems(health: &Health) -> Markup {
    let partitions = layout::number(health.partitions as i64);
    html! {
        @if health.is_healthy {
            p.good { "No problems found in " (health.brokers) " brokers and " (partitions) " partitions." }
        } @else {
            ul.problems {
                @for problem in &health.problems {
                    li { strong { (problem.subject) } ": " (problem.message) p.quiet { (problem.advice) } }
                }
            }
        }
    }
}

fn table(brokers: &[ListedBroker]) -> Markup {
    let columns = [
        Column::Text("Broker"),
        Column::Text("State"),
        Column::Text("Address"),
        Column::Text("Rack"),
        Column::Number("Leader of"),
        Column::Number("Replicas"),
        Column::Number("Size"),
        Column::Text(""),
    ];
    let row = |broker: &ListedBroker| {
        let id = broker.id.to_string();
        [
            html! { a href=(link("/configs", &[("type", "broker"), ("name", &id)])) { (id) } },
            html! { @if broker.is_fenced { span.bad { "fenced" } } @else { "running" } },
            html! { (broker.address) },
            html! { (broker.rack.as_deref().unwrap_or("–")) },
            html! { (layout::number(broker.leaders as i64)) },
            html! { (layout::number(broker.replicas as i64)) },
            html! { (broker.log_bytes.map_or_else(|| "–".to_owned(), layout::bytes)) },
            html! { @if broker.replicas > 0 { a href=(link("/drain", &[("broker", &id)])) { "Drain…" } } },
        ]
    };
    layout::table(columns, brokers.iter().map(row))
}
