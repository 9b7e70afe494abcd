//! The list of topics.

use maud::{Html, html};
use model::TopicPartition;
use model::acl::AclOperation;
use telemetry::activity::Traffic;
use tools::queries::{self, PartitionState, TopicUsage, is_internal};

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, chart, format};
use crate::visit::Visit;

/// The number of samples in the trend of a topic: five minutes.
const TREND: usize = 30;

/// A topic in a list.
#[derive(Default)]
pub struct Row {
    name: String,
    partitions: usize,
    replicas: usize,
    offline: usize,
    under_replicated: usize,
    /// The sum of the partitions' offset ranges; `None` unless all are known.
    records: Option<i64>,
    /// The sum of the leaders' logs; `None` unless all are known.
    bytes: Option<i64>,
    traffic: Option<Traffic>,
    /// The latest rates of incoming bytes.
    trend: Vec<Option<f32>>,
    usage: TopicUsage,
}

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let request = visit.request;
    let mut rows = rows(&queries::partition_states(&mut visit.cluster, None).await?);
    let unused = request.parameter("unused").filter(|text| !text.is_empty());
    let unused_ms = unused.map(queries::parse_duration).transpose().map_err(Failure::invalid)?;
    let includes_permanent = request.parameter("permanent") == Some("true");
    let wanted = unused_ms.map(|for_ms| queries::Unused { for_ms, includes_permanent });
    let usage = queries::topic_usage(&mut visit.cluster, wanted).await?;
    for row in &mut rows {
        row.usage = usage.topics.get(&row.name).copied().unwrap_or_default();
    }
    let mut title = format::counted(rows.len(), "topic");
    if let Some(unused) = unused {
        rows.retain(|row| usage.unused.contains(&row.name));
        title = format!("{} unused for {unused}", format::counted(rows.len(), "topic"));
    }
    let filter = table::filter(request, "name", &mut rows, |row| row.name.clone());
    let needed = table::needed(request, rows.len());
    measure(visit, &mut rows[needed]).await;
    let mut table = table(visit.may(AclOperation::Describe))
        .right("Last write", |row| last_use(&row.usage, row.usage.last_write))
        .by_number(|row| Some(row.usage.last_write?.timestamp))
        .wide()
        .right("Last read", |row| last_use(&row.usage, row.usage.last_read))
        .by_number(|row| Some(row.usage.last_read?.timestamp))
        .wide();
    if unused.is_some() {
        table = table.right("Watched for", |row| html! { (row.usage.format_watched()) }).wide();
    }
    let content = html! {
        (layout::card_with(&title, filter, table.paged(request, rows)))
        @for note in usage.notes() { p.caption { "Idle, but " (note) } }
        @if usage.has_permanent {
            @let address = layout::link("/topics", &[("unused", unused.unwrap_or_default()), ("permanent", "true")]);
            p.caption {
                "An application may need records that are kept for ever when it starts. "
                a href=(address) { "List those topics too" }
            }
        }
        p.caption {
            "Records are counted by offsets, which include transaction markers and compacted records. "
            "Sizes are those of one replica, without remote storage."
        }
    };
    // Show the button to all users, because no API tells whether the ACLs would let this user create some topic.
    let actions = html! {
        @if unused.is_some() { (layout::button("All topics", "/topics")) }
        @else { (layout::button("Unused for 30 days", "/topics?unused=30d")) }
        a.button.primary href="/create-topic" { "Create a topic" }
    };
    Ok(View { actions, ..View::new("Topics", "Topics", content) })
}

fn last_use(usage: &TopicUsage, last: Option<queries::Moment>) -> Html {
    html! { span.quiet[last.is_none()] title={ "Watched for: " (usage.format_watched()) } { (usage.format(last)) } }
}

/// Sums up partitions, which are sorted by topic. Kafka's own topics come last.
pub fn rows(partitions: &[PartitionState]) -> Vec<Row> {
    let row = |partitions: &[PartitionState]| {
        let first = partitions.first()?;
        Some(Row {
            name: first.topic.clone(),
            partitions: partitions.len(),
            replicas: first.replicas.len(),
            offline: partitions.iter().filter(|it| it.leader.is_none()).count(),
            under_replicated: partitions.iter().filter(|it| it.isr.len() < it.replicas.len()).count(),
            ..Row::default()
        })
    };
    let mut rows: Vec<Row> = partitions.chunk_by(|a, b| a.topic == b.topic).filter_map(row).collect();
    rows.sort_by_key(|row| is_internal(&row.name));
    rows
}

/// Fills in the records, sizes and rates of topics.
pub async fn measure(visit: &mut Visit<'_>, rows: &mut [Row]) {
    let mut partitions = Vec::new();
    for row in &*rows {
        let name = model::TopicName::from(row.name.as_str());
        partitions.extend((0..row.partitions as i32).map(|index| TopicPartition::new(name.clone(), index)));
    }
    let extents = visit.extents(&partitions).await;
    let (mut extents, activity) = (extents.iter(), visit.console.activity.lock());
    for row in rows {
        let own: Vec<_> = extents.by_ref().take(row.partitions).collect();
        row.records = own.iter().map(|extent| extent.records()).sum();
        row.bytes = own.iter().map(|extent| extent.bytes).sum();
        row.traffic = activity.latest_traffic(&row.name);
        let points = activity.topic(&row.name);
        let latest = &points[points.len().saturating_sub(TREND)..];
        row.trend = latest.iter().map(|(_, traffic)| traffic.map(|it| it.bytes_in)).collect();
    }
}

pub fn table(shows_sizes: bool) -> Table<'static, Row> {
    let name = |row: &Row| {
        html! {
            (layout::topic_link(&row.name)) @if is_internal(&row.name) { " " span.tag { "internal" } }
        }
    };
    let table = Table::<Row>::new("No topics found.")
        .text("Topic", name)
        .by_text(|row| &row.name)
        .text("Health", |row| health(row.offline, row.under_replicated))
        .by_number(|row| Some(-((row.offline as i64) << 32) - row.under_replicated as i64))
        .number("Partitions", |row| Some(row.partitions as i64), format::number)
        .wide()
        .number("Replicas", |row| Some(row.replicas as i64), format::number)
        .wide()
        .number("Records", |row| row.records, format::number);
    let table = if shows_sizes { table.wide().number("Size", |row| row.bytes, format::bytes) } else { table };
    table
        .right("", |row| chart::sparkline(&row.trend))
        .wide()
        .number("In", |row| Some(row.traffic?.bytes_in.ceil() as i64), format::bytes_per_second)
        .wide()
        .number("Out", |row| Some(row.traffic?.bytes_out.ceil() as i64), format::bytes_per_second)
        .wide()
}

/// Renders the health of a topic, given how many of its partitions are offline and under-replicated.
pub fn health(offline: usize, under_replicated: usize) -> Html {
    match (offline, under_replicated) {
        (0, 0) => layout::badge(Tone::Good, "healthy"),
        (0, count) => layout::badge(Tone::Warn, format!("{} out of sync", format::count(count))),
        (count, _) => layout::badge(Tone::Bad, format!("{} offline", format::count(count))),
    }
}
