//! The metrics that clients push to this broker (KIP-714).

use maud::{Markup, html};
use telemetry::clients::{ClientMetric, ClientReport};
use tools::queries::{self, Cluster};
use web::Request;

use crate::layout::{self, Column, link};
use crate::{Clients, Failure};

/// The metric columns of the client list, as (title, metric name suffix). If several of a client's metrics have the
/// suffix, the largest value is shown.
const SHOWN: [(&str, &str); 3] = [
    ("Latency in ms", "_request_latency_avg"),
    ("Errors per second", "_record_error_rate"),
    ("Largest lag", "_records_lag_max"),
];

pub async fn page(request: &Request, mut cluster: Cluster, clients: Option<&Clients>) -> Result<Markup, Failure> {
    // The page shows the clients of all users, so it requires Describe on the cluster. ListPartitionReassignments needs
    // the same permission, and is sent here only as an authorization check.
    queries::reassignments(&mut cluster).await?;
    let clients = clients.map(|clients| clients()).unwrap_or_default();
    if let Some(id) = request.parameter("id") {
        let found = clients.into_iter().find(|client| client.id.to_string() == id);
        return found.map(|client| metrics(&client)).ok_or_else(|| Failure::NotFound(format!("client {id} is gone")));
    }
    let has_no_clients = clients.is_empty();
    let (shown, filter) = layout::filtered(request, clients, |client| &client.info.client_id);
    let content = html! {
        p.quiet { "Clients that push their own metrics to this broker." }
        @if has_no_clients {
            p { "There are none. Clients push metrics only if a subscription requests them. To create one:" }
            pre { "ottla config set --client-metrics all 'metrics=*' interval.ms=10000" }
        } @else {
            (filter)
            (table(&shown))
        }
    };
    Ok(layout::page("Clients", "Clients", &content))
}

fn table(clients: &[ClientReport]) -> Markup {
    let [latency, errors, lag] = SHOWN.map(|(title, _)| Column::Number(title));
    let columns = [Column::Text("Client"), Column::Text("Address"), Column::Text("Software"), latency, errors, lag];
    let row = |client: &ClientReport| {
        let [latency, errors, lag] = SHOWN.map(|(_, suffix)| html! { (largest(client, suffix)) });
        let id = client.id.to_string();
        [
            html! { a href=(link("/clients", &[("id", &id)])) { (client.info.client_id) } },
            html! { (client.info.address) },
            html! { (client.info.software_name) " " (client.info.software_version) },
            latency,
            errors,
            lag,
        ]
    };
    layout::table(columns, clients.iter().map(row))
}

/// Returns the largest value of the metrics whose names end with `suffix`; a dash if there is none.
fn largest(client: &ClientReport, suffix: &str) -> String {
    let values = client.metrics.iter().filter(|metric| metric.name.ends_with(suffix)).map(|metric| metric.value);
    values.filter(|value| value.is_finite()).reduce(f64::max).map_or_else(|| "–".to_owned(), number)
}

fn number(value: f64) -> String {
    if value.fract() == 0.0 { layout::number(value as i64) } else { format!("{value:.2}") }
}

fn metrics(client: &ClientReport) -> Markup {
    let row = |metric: &ClientMetric| {
        let labels: Vec<String> = metric.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        [html! { (metric.name) }, html! { (labels.join(", ")) }, html! { (number(metric.value)) }]
    };
    let columns = [Column::Text("Metric"), Column::Text("Labels"), Column::Number("Value")];
    let content = html! {
        p { a href="/clients" { "← Clients" } }
        p {
            (client.info.software_name) " " (client.info.software_version) " on " (client.info.address) ", last seen "
            (client.silent_ms / 1_000) " s ago"
        }
        (layout::table(columns, client.metrics.iter().map(row)))
    };
    layout::page(&client.info.client_id, "Clients", &content)
}
