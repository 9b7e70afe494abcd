//! Topics and their partitions.

use std::cmp::Reverse;

use maud::{Markup, html};
use tools::queries::{self, Cluster, DescribedPartition, DescribedTopic, ListedTopic};
use web::Request;

use crate::layout::{self, Column, link};
use crate::{Failure, activity, groups, required};

/// The maximum number of groups shown on a topic's page.
const MAX_GROUPS: usize = 20;

pub async fn list(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let (topics, filter) = layout::filtered(request, queries::topics(&mut cluster).await?, |topic| &topic.name);
    let columns = [Column::Text("Topic"), Column::Number("Partitions"), Column::Number("Replication factor")];
    let row = |topic: &ListedTopic| {
        [
            html! {
                a href=(link("/topic", &[("name", &topic.name)])) { (topic.name) }
                @if topic.is_internal { " " span.quiet { "internal" } }
            },
            html! { (layout::number(topic.partitions as i64)) },
            html! { (topic.replication_factor) },
        ]
    };
    Ok(layout::page("Topics", "Topics", &html! { (filter) (layout::table(columns, topics.iter().map(row))) }))
}

pub async fn page(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let mut topic = queries::topic(&mut cluster, required(request, "name")?, layout::shown(request)).await?;
    let mut listed = queries::groups(&mut cluster).await?;
    let lags = queries::lags(&mut cluster, &listed, Some(&topic.name)).await?;
    listed.sort_by_cached_key(|group| Reverse(lags.get(&group.name)));
    listed.truncate(MAX_GROUPS);
    let producers = activity::producers(&mut cluster, &topic).await;
    let (shown, pages) = layout::paged(request, std::mem::take(&mut topic.partitions));
    topic.partitions = shown;
    let content = html! {
        p {
            a.action href=(link("/records", &[("topic", &topic.name)])) { "Records" }
            " " a href=(link("/move", &[("topic", &topic.name)])) { "Move the replicas…" }
            " " span.quiet { "id " (topic.id) }
        }
        h2 { "Partitions" }
        (partitions(&topic))
        (pages)
        h2 { "Groups that read this topic" }
        @if lags.is_empty() {
            p.quiet { "No group has committed an offset for this topic." }
        } @else {
            (groups::table(&listed, &lags))
        }
        @if lags.len() > MAX_GROUPS {
            p.quiet { "The " (MAX_GROUPS) " groups with the highest lag (" (layout::number(lags.len() as i64)) " in all)." }
        }
        (producers)
        h2 { "Configurations" }
        @if topic.configs.is_empty() {
            p.quiet { "All configurations have their default values." }
        } @else {
            (configs(&topic))
        }
        p {
            a href=(link("/configs", &[("type", "topic"), ("name", &topic.name), ("all", "1")])) {
                "All configurations and their defaults"
            }
        }
    };
    Ok(layout::page(&topic.name, "Topics", &content))
}

fn partitions(topic: &DescribedTopic) -> Markup {
    let columns = [
        Column::Text("Partition"),
        Column::Text("Leader"),
        Column::Text("Replicas"),
        Column::Text("ISR"),
        Column::Number("Start offset"),
        Column::Number("End offset"),
        Column::Number("Size"),
    ];
    let row = |partition: &DescribedPartition| {
        let number = partition.partition.to_string();
        [
            html! { a href=(link("/records", &[("topic", &topic.name), ("partition", &number)])) { (number) } },
            html! { @match partition.leader { Some(id) => (id), None => span.bad { "none" } } },
            html! { (layout::ids(&partition.replicas)) },
            html! {
                @if partition.isr.len() < partition.replicas.len() { span.bad { (layout::ids(&partition.isr)) } }
                @else { "all" }
            },
            html! { (layout::number_if_known(partition.start_offset)) },
            html! { (layout::number_if_known(partition.end_offset)) },
            html! { (partition.size_bytes.map_or_else(|| "–".to_owned(), layout::bytes)) },
        ]
    };
    layout::table(columns, topic.partitions.iter().map(row))
}

fn configs(topic: &DescribedTopic) -> Markup {
    let row = |(key, value): (&String, &Option<String>)| {
        [html! { (key) }, html! { (value.as_deref().unwrap_or("(secret)")) }]
    };
    layout::table([Column::Text("Configuration"), Column::Text("Value")], topic.configs.iter().map(row))
}
