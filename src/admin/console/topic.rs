//! The page of a topic, and the title and tabs that it shares with the topic's other pages.

use std::cmp::Reverse;

use maud::{Html, html};
use model::TopicPartition;
use model::acl::AclOperation;
use tools::queries::{self, DescribedPartition, Extent, TopicOutline, TrafficScope};

use crate::failure::{Failure, or_missing};
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;
use crate::{activity, charts, groups, topics};

/// The maximum number of groups shown on a topic's page.
const MAX_GROUPS: usize = 20;

/// Returns a page of a topic, with `tab` selected. Only what the user may do is offered.
pub fn view(visit: &Visit<'_>, outline: &TopicOutline, tab: &str, content: Html) -> View {
    let (name, partitions) = (outline.topic.name.as_str(), &outline.topic.partitions);
    let may = |operation| outline.rights.allow(operation);
    let to = |path| link(path, &[("topic", name)]);
    let tabs = [
        ("Overview", link("/topic", &[("name", name)]), true),
        ("Records", to("/records"), may(AclOperation::Read)),
        ("Live", to("/tail"), may(AclOperation::Read)),
        (
            "Configuration",
            link("/configs", &[("type", "topic"), ("name", name), ("all", "1")]),
            may(AclOperation::DescribeConfigs),
        ),
    ];
    let tabs = html! {
        div.tabs {
            @for (title, address, _) in tabs.iter().filter(|(.., is_allowed)| *is_allowed) {
                a href=(address) aria-current=[(*title == tab).then_some("page")] { (title) }
            }
        }
    };
    let is_own = !outline.is_internal;
    let more = [
        ("Add partitions…", "/add-partitions", is_own && may(AclOperation::Alter)),
        ("Move the replicas…", "/move", visit.may(AclOperation::Alter)),
        ("Empty the topic…", "/empty-topic", is_own && may(AclOperation::Delete)),
        ("Delete the topic…", "/delete-topic", is_own && may(AclOperation::Delete)),
    ];
    let more: Vec<_> = more.into_iter().filter(|(.., is_allowed)| *is_allowed).collect();
    let actions = html! {
        @if is_own && may(AclOperation::Write) { a.button.primary href=(to("/produce")) { "Produce a record" } }
        @if !more.is_empty() {
            details.menu {
                summary.button { "Manage" } div { @for (title, path, _) in more { a href=(to(path)) { (title) } } }
            }
        }
    };
    let offline = partitions.iter().filter(|it| it.leader.is_none()).count();
    let badges = topics::health(offline, partitions.iter().filter(|it| it.isr.len() < it.replicas.len()).count());
    View { badges, actions, tabs, ..View::new(name, "Topics", content).under("Topics", "/topics") }
}

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let name = visit.required("name")?;
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    let topic = &outline.topic;
    let extents = extents(visit, &outline).await;
    let readers = readers(visit, name).await;
    let producers = queries::topic_producers(&mut visit.cluster, std::slice::from_ref(topic)).await;
    let producers = activity::producers(producers.map(|all| all.concat()));
    let shows_sizes = visit.may(AclOperation::Describe);
    let mut figures = vec![
        ("Records", format::known(extents.iter().map(Extent::records).sum(), format::number)),
        ("Partitions", format::count(topic.partitions.len())),
        ("Replicas of each", format::count(topic.partitions.first().map_or(0, |first| first.replicas.len()))),
    ];
    if shows_sizes {
        figures
            .insert(1, ("Size of one replica", format::known(extents.iter().map(|it| it.bytes).sum(), format::bytes)));
    }
    let retention = queries::retentions(&mut visit.cluster, &[name]).await.pop().flatten();
    let traffic = visit.traffic(TrafficScope::Topic(name)).await;
    let rates = |partition: i32| Some(traffic.partitions.get(&(name.to_owned(), partition))?.rates());
    let mut partitions = partitions(name, outline.rights.allow(AclOperation::Read), shows_sizes);
    if extents.iter().any(|extent| extent.remote.is_some()) {
        let remote_bytes = extents.iter().map(Extent::remote_bytes).sum();
        figures.insert(2, ("In remote storage", format::known(remote_bytes, format::bytes)));
        partitions = partitions
            .number("Remote", |(_, extent)| extent.remote_bytes(), format::bytes)
            .wide()
            .number("To copy", |(_, extent)| Some(extent.remote?.copy_lag_bytes), format::bytes)
            .wide();
    }
    let partitions = partitions
        .number("In", |(it, _)| Some(rates(it.partition)?.bytes_in), format::bytes_per_second)
        .wide()
        .number("Out", |(it, _)| Some(rates(it.partition)?.bytes_out), format::bytes_per_second)
        .wide()
        .paged(visit.request, topic.partitions.iter().zip(extents).collect());
    let retention = retention
        .map(|it| [("Retention", it.limits()), ("Protected", it.protection()), ("Cleanup policy", it.cleanup_policy)]);
    let content = html! {
        (layout::figures(&figures))
        @if let Some(figures) = &retention { (layout::figures(figures)) }
        (charts::of_topic(&visit.console.activity.lock(), name, shows_sizes))
        (layout::card("Groups that read this topic", readers))
        (producers)
        (layout::card_with("Partitions", html! { span.quiet.wide { "Topic id " (topic.id) } }, partitions))
    };
    Ok(View { refresh: charts::REFRESH, ..view(visit, &outline, "Overview", content) })
}

/// Returns the offsets and sizes of all partitions of a topic, in their order.
pub async fn extents(visit: &mut Visit<'_>, outline: &TopicOutline) -> Vec<Extent> {
    let name = model::TopicName::from(outline.topic.name.as_str());
    let partitions = outline.topic.partitions.iter().map(|it| TopicPartition::new(name.clone(), it.partition));
    visit.extents(&partitions.collect::<Vec<_>>()).await
}

/// Renders the groups with committed offsets in a topic, the furthest behind first.
async fn readers(visit: &mut Visit<'_>, topic: &str) -> Html {
    let listed = match queries::groups(&mut visit.cluster).await {
        Ok(listed) => listed,
        Err(error) => return or_missing(Err(error), |()| html! {}),
    };
    let mut rows = groups::with_lags(visit, listed, 0..usize::MAX, Some(topic)).await;
    rows.retain(|row| row.has_offsets);
    rows.sort_by_key(|row| Reverse(row.lag));
    html! {
        @if rows.is_empty() { (layout::empty("No group that you may describe has committed an offset for this topic.")) }
        @else { (groups::table().all(&rows[..rows.len().min(MAX_GROUPS)])) }
        @if rows.len() > MAX_GROUPS {
            footer.quiet {
                "The " (MAX_GROUPS) " groups with the highest lag (" (format::count(rows.len())) " in all)."
            }
        }
    }
}

type Row<'a> = (&'a DescribedPartition, Extent);

fn partitions<'a>(topic: &'a str, may_read: bool, shows_sizes: bool) -> Table<'a, Row<'a>> {
    let number = move |(it, _): &Row<'_>| {
        let address = link("/records", &[("topic", topic), ("partition", &it.partition.to_string())]);
        html! { @if may_read { a.name href=(address) { (it.partition) } } @else { (it.partition) } }
    };
    let replicas = |(it, _): &Row<'_>| {
        html! {
            span.nodes {
                @for id in &it.replicas {
                    @if !it.isr.contains(id) { span.behind title="not in sync" { (id) } }
                    @else if it.leader == Some(*id) { span.leader title="leader" { (id) } }
                    @else { span title="in sync" { (id) } }
                }
            }
        }
    };
    let state = |(it, _): &Row<'_>| match it.leader {
        None => layout::badge(Tone::Bad, "no leader"),
        Some(_) if it.isr.len() < it.replicas.len() => layout::badge(Tone::Warn, "out of sync"),
        Some(_) => layout::badge(Tone::Good, "in sync"),
    };
    let table = Table::<Row<'a>>::new("The topic has no partitions.")
        .text("Partition", number)
        .by_number(|(it, _)| Some(it.partition.into()))
        .text("State", state)
        .by_number(|(it, _)| it.leader.map(|_| it.isr.len() as i64))
        .wide()
        .text("Leader and replicas", replicas)
        .by_number(|(it, _)| it.leader.map(i64::from))
        .number("Start offset", |(_, extent)| extent.start, format::number)
        .wide()
        .number("End offset", |(_, extent)| extent.end, format::number);
    if shows_sizes { table.number("Size", |(_, extent)| extent.bytes, format::bytes).wide() } else { table }
}
