//! The Clients page. It lists the connected clients, the bytes of each principal, the clients that were refused, the
//! clients that create the most resources, and the metrics that clients push to this broker (KIP-714).

use maud::{Html, html};
use telemetry::clients::{ClientMetric, ClientReport};
use tools::queries::{self, BusyClient, CONSOLE_CLIENT_ID, ConnectedClient, PrincipalTraffic};

use crate::command::Command;
use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;

/// The number of rows in the list of the clients that create the most.
const BUSIEST: usize = 15;
/// The number of rows in the list of principals.
const PRINCIPALS: usize = 15;
/// The number of rows in the list of refused clients.
const REFUSED: usize = 50;
/// The metric columns of the client list, as (title, metric name suffix). If several of a client's metrics have the
/// suffix, the largest value is shown.
const SHOWN: [(&str, &str); 3] = [
    ("Latency in ms", "_request_latency_avg"),
    ("Errors/s", "_record_error_rate"),
    ("Largest lag", "_records_lag_max"),
];

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    // Require Describe on the cluster, because the page shows the clients of all users.
    visit.check_describe()?;
    let mut clients = visit.console.clients.as_ref().map(|clients| clients()).unwrap_or_default();
    if let Some(id) = visit.request.parameter("id") {
        let found = clients.into_iter().find(|client| client.id.to_string() == id);
        return found.map(|client| metrics(&client)).ok_or_else(|| Failure::NotFound(format!("client {id} is gone")));
    }
    if visit.request.parameter("view") == Some("connected") {
        return connected(visit).await;
    }
    let title = "Clients that push their metrics to this broker";
    let content = if clients.is_empty() {
        let command = Command::new(["config", "set"]).option("client-metrics", "all");
        let advice = html! {
            div.body {
                p { "There are none. Clients push metrics only if a subscription requests them. To create one:" }
            }
            (command.argument("metrics=*").argument("interval.ms=10000").offer(visit))
        };
        layout::card(title, advice)
    } else {
        let filter = table::filter(visit.request, "name", &mut clients, |client| client.info.client_id.clone());
        layout::card_with(title, filter, table().paged(visit.request, clients))
    };
    let brokers = visit.cluster.broker_ids().await.map_err(queries::ToolError::from)?;
    let mut busiest = queries::busiest_clients(&mut visit.cluster, &brokers).await;
    // The console opens connections for each page that it shows.
    busiest.retain(|it| it.is_storm || it.client_id != CONSOLE_CLIENT_ID || it.what != "connections");
    let all = queries::clients(&mut visit.cluster).await?;
    let refused = queries::refusals(&mut visit.cluster, &brokers).await;
    let content = html! {
        (principals(&all.principals[..all.principals.len().min(PRINCIPALS)]))
        (refusals(&refused[..refused.len().min(REFUSED)]))
        (creations(&busiest[..busiest.len().min(BUSIEST)]))
        (content)
    };
    let actions = layout::button("Connected clients", "/clients?view=connected");
    Ok(View { actions, ..View::new("Clients", "Clients", content) })
}

/// Lists the connected clients. They have a page of their own, because a page can have only one paged table.
async fn connected(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let mut clients = queries::clients(&mut visit.cluster).await?.clients;
    clients.retain(|client| !client.identity.is_internal);
    let searched = |client: &ConnectedClient| {
        let it = &client.identity;
        [&it.principal, &it.client_id, &it.host, &it.listener, &it.mechanism, &it.software()]
            .map(String::as_str)
            .join("\n")
    };
    let filter = table::filter(visit.request, "name", &mut clients, searched);
    let title = format::counted(clients.len(), "client");
    let table = Table::<ConnectedClient>::new("No clients found.")
        .text("Client", |it| html! { span.name { (it.identity.client_id) } div.quiet { (it.identity.host) } })
        .by_text(|it| &it.identity.client_id)
        .text("Principal", |it| html! { (it.identity.principal) })
        .by_text(|it| &it.identity.principal)
        .text("Login", |it| html! { (it.identity.mechanism) div.quiet { (it.identity.listener) } })
        .by_text(|it| &it.identity.mechanism)
        .wide()
        .text("Software", |it| html! { (it.identity.software()) })
        .by_text(|it| it.identity.software_name.as_deref().unwrap_or_default())
        .number("Connections", |it| Some(it.connections), format::number)
        .wide()
        .number("In", |it| Some(it.bytes_in), format::bytes)
        .wide()
        .number("Out", |it| Some(it.bytes_out), format::bytes)
        .wide();
    let content = html! {
        (layout::card_with(&title, filter, table.paged(visit.request, clients)))
        p.caption { "The bytes are those of the open connections. The nodes and the console are left out." }
    };
    Ok(View::new("Connected clients", "Clients", content).under("Clients", "/clients"))
}

fn principals(busiest: &[PrincipalTraffic]) -> Html {
    let name = |it: &PrincipalTraffic| {
        html! { a.name href=(link("/clients", &[("view", "connected"), ("name", &it.principal)])) { (it.principal) } }
    };
    let table = Table::<PrincipalTraffic>::new("No broker has reported its clients.")
        .text("Principal", name)
        .number("Connections", |it| Some(it.connections), format::number)
        .number("In", |it| Some(it.bytes_in), format::bytes)
        .number("Out", |it| Some(it.bytes_out), format::bytes)
        .stacked();
    layout::card("Who has transferred the most since each broker started", table.all(busiest))
}

fn refusals(refused: &[(i32, queries::RecentRefusal)]) -> Html {
    let table = Table::<(i32, queries::RecentRefusal)>::new("No broker has refused a client since its start.")
        .text("Last time", |(_, it)| format::time(it.timestamp.0))
        .text("Client", |(_, it)| html! { (it.client_id) div.quiet { (it.principal) " " (it.address) } })
        .text("Likely cause", |(_, it)| layout::advice(&it.reason))
        .number("Broker", |(broker, _)| Some((*broker).into()), |id| id.to_string())
        .wide()
        .number("Times", |(_, it)| Some(it.count), format::number)
        .stacked();
    layout::card("Refused clients", table.all(refused))
}

fn creations(clients: &[BusyClient]) -> Html {
    let table = Table::<BusyClient>::new("Nothing was created.")
        .text("Client", |it| html! { (it.client_id) @if it.is_storm { " " (layout::badge(Tone::Warn, "storm")) } })
        .text("Principal", |it| html! { (it.principal) })
        .text("Latest address", |it| html! { (it.host) })
        .wide()
        .number("Broker", |it| Some(it.broker.into()), |id| id.to_string())
        .wide()
        .text("New", |it| html! { (it.what) })
        .number("Count", |it| Some(it.count), format::number)
        .stacked();
    layout::card("Who created the most in the last ten minutes", table.all(clients))
}

fn name(client: &ClientReport) -> Html {
    html! {
        a.name href=(link("/clients", &[("id", &client.id.to_string())])) { (client.info.client_id) }
        @if client.dropped > 0 { " " (layout::badge(Tone::Warn, "series dropped")) }
    }
}

fn table() -> Table<'static, ClientReport> {
    let table = Table::<ClientReport>::new("No clients found.")
        .text("Client", name)
        .by_text(|it| &it.info.client_id)
        .text("Address", |it| html! { (it.info.address) })
        .wide()
        .text("Software", |it| html! { (it.info.software_name) " " (it.info.software_version) })
        .wide();
    SHOWN.into_iter().fold(table, |table, (title, suffix)| {
        let table = table.right(title, move |it| html! { (format::known(largest(it, suffix), number)) });
        let table = table.by_number(move |it| largest(it, suffix).map(|value| (value * 1_000.0) as i64));
        if title == SHOWN[0].0 { table } else { table.wide() }
    })
}

/// Returns the largest value of the metrics whose names end with `suffix`.
fn largest(client: &ClientReport, suffix: &str) -> Option<f64> {
    let values = client.metrics.iter().filter(|metric| metric.name.ends_with(suffix)).map(|metric| metric.value);
    values.filter(|value| value.is_finite()).reduce(f64::max)
}

fn number(value: f64) -> String {
    if value.fract() == 0.0 { format::number(value as i64) } else { format!("{value:.2}") }
}

fn metrics(client: &ClientReport) -> View {
    let series = |metric: &ClientMetric| {
        html! { code { (metric.name) } @for (name, value) in &metric.labels { " " span.tag { (name) "=" (value) } } }
    };
    let table = Table::<ClientMetric>::new("The client has pushed no metrics.")
        .text("Metric", series)
        .right("Value", |it| html! { (number(it.value)) })
        .all(&client.metrics);
    let about = html! {
        span.quiet {
            (client.info.software_name) " " (client.info.software_version) " on " (client.info.address) ", last seen "
            (client.silent_ms / 1_000) " s ago"
        }
    };
    let content = html! {
        @if client.dropped > 0 {
            (layout::notice(Tone::Warn, html! {
                (format::count(client.dropped)) " more series in this client's latest push exceed the broker's limits. "
                "To see the ones that matter, subscribe to fewer metrics."
            }))
        }
        (layout::card_with("Metrics", about, table))
    };
    View::new(&client.info.client_id, "Clients", content).under("Clients", "/clients")
}
