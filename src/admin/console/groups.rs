//! Groups, their members and their lag.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use maud::{Markup, html};
use model::TopicPartition;
use model::acl::AclOperation;
use sorting::Collect as _;
use tools::queries::{self, DescribedGroup, GroupWarning, ListedGroup, Member, PartitionOffset, Subtopology, Tasks};
use web::{Request, StatusCode};

use crate::failure::{self, Failure, or_missing};
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;
use crate::{activity, charts, in_flight};

/// The total time allowed for fetching the first unread record of every partition. The page shows each record's age as
/// "Lag in time".
const LAG_TIMEOUT: Duration = Duration::from_secs(2);

/// A group in a list.
pub struct Row {
    group: ListedGroup,
    pub has_offsets: bool,
    pub lag: Option<i64>,
    /// The kinds of its warnings.
    warnings: Vec<String>,
}

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let request = visit.request;
    let content = match queries::groups(&mut visit.cluster).await {
        Ok(mut listed) => {
            let title = format::counted(listed.len(), "group");
            let filter = table::filter(request, "name", &mut listed, |group| group.name.clone());
            let needed = table::needed(request, listed.len());
            let rows = with_lags(visit, listed, needed, None).await;
            layout::card_with(&title, filter, table().paged(request, rows))
        }
        Err(error) => or_missing(Err(error), |()| html! {}),
    };
    Ok(View::new("Groups", "Groups", content))
}

/// Returns a row for each group. Only the groups whose indexes are in `needed` get their lag looked up. That is the lag
/// on `topic`, or on all topics if `topic` is `None`.
pub async fn with_lags(
    visit: &mut Visit<'_>,
    groups: Vec<ListedGroup>,
    needed: Range<usize>,
    topic: Option<&str>,
) -> Vec<Row> {
    let needed = &groups[needed.start..needed.end.min(groups.len())];
    let lags = queries::lags(&mut visit.cluster, needed, topic).await.unwrap_or_else(|error| {
        visit.cluster.missing().add_detail("the lag", &error);
        BTreeMap::new()
    });
    let coordinators = Vec::from_iter(needed.iter().map(|group| group.coordinator).collect_set());
    let mut kinds = BTreeMap::<String, Vec<String>>::new();
    for warning in queries::group_warnings(&mut visit.cluster, &coordinators).await {
        kinds.entry(warning.group).or_default().push(warning.kind);
    }
    let row = |group: ListedGroup| {
        let warnings = kinds.remove(&group.name).unwrap_or_default();
        let lag = lags.get(&group.name);
        Row { group, has_offsets: lag.is_some(), lag: lag.copied().flatten(), warnings }
    };
    groups.into_iter().map(row).collect()
}

pub fn table() -> Table<'static, Row> {
    Table::<Row>::new("No groups found.")
        .text("Group", |it| html! { a.name href=(link("/group", &[("name", &it.group.name)])) { (it.group.name) } })
        .by_text(|it| &it.group.name)
        .text("State", |it| html! { (state(&it.group.state)) @for kind in &it.warnings { " " (warning_badge(kind)) } })
        .by_text(|it| &it.group.state)
        .text("Protocol", |it| html! { (it.group.r#type) })
        .by_text(|it| &it.group.r#type)
        .wide()
        .number("Coordinator", |it| Some(it.group.coordinator.into()), |id| id.to_string())
        .wide()
        .number("Lag", |it| it.lag, format::number)
}

fn state(state: &str) -> Markup {
    let tone = match state {
        "Stable" => Tone::Good,
        "Empty" | "Dead" => Tone::Plain,
        _ => Tone::Warn,
    };
    layout::badge(tone, state)
}

fn warning_badge(kind: &str) -> Markup {
    match kind {
        "lost" => layout::badge(Tone::Bad, "lost records"),
        "retention" => layout::badge(Tone::Warn, "about to lose records"),
        other => layout::badge(Tone::Warn, other.replace('_', " ")),
    }
}

fn warning_notice(warning: &GroupWarning) -> Markup {
    let tone = if warning.kind == "lost" { Tone::Bad } else { Tone::Warn };
    let text = html! {
        strong { "The group " (warning.message) } " " (record_link(warning))
        p.quiet { (layout::advice(&warning.advice)) }
    };
    layout::notice(tone, text)
}

/// Links to the record at the group's offset, unless that record has been deleted.
fn record_link(warning: &GroupWarning) -> Markup {
    let (Some(topic), Some(partition), Some(offset)) = (&warning.topic, warning.partition, warning.offset) else {
        return html! {};
    };
    let address =
        link("/record", &[("topic", topic), ("partition", &partition.to_string()), ("offset", &offset.to_string())]);
    html! { @if warning.kind != "lost" { a href=(address) { "Show the record" } } }
}

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, name) = (visit.request, visit.required("name")?);
    let view =
        |content| View { refresh: charts::REFRESH, ..View::new(name, "Groups", content).under("Groups", "/groups") };
    let group = match queries::described_groups(&mut visit.cluster, &[name.to_owned()]).await {
        Ok(mut groups) => groups.pop().ok_or_else(|| Failure::NotFound(format!("group {name} does not exist")))?,
        // The page reloads itself until the group has a coordinator again.
        Err(error) if failure::status(&error) == StatusCode::BAD_GATEWAY => {
            return Ok(view(or_missing(Err(error), |()| html! {})));
        }
        Err(error) => return Err(error.into()),
    };
    let rebalances = activity::rebalances(queries::group_events(&mut visit.cluster, &group).await);
    let mut warnings = queries::group_warnings(&mut visit.cluster, &[group.coordinator]).await;
    warnings.retain(|warning| warning.group == name);
    let rights = queries::group_rights(&mut visit.cluster, &group).await.unwrap_or_default();
    let needed = &group.offsets[table::needed(request, group.offsets.len())];
    let unread = queries::first_unread_timestamps(visit.connect().await?, needed, LAG_TIMEOUT).await;
    let committed = group.offsets.iter().filter(|it| it.committed_offset.is_some()).count();
    let deliveries = queries::in_flight(&mut visit.cluster, &group).await.unwrap_or_else(|error| {
        visit.cluster.missing().add_entries("the records in flight", &error);
        None
    });
    let mut figures = vec![
        ("Lag in records", format::known(group.total_lag, format::number)),
        ("Members", format::count(group.members.len())),
        ("Partitions", format::count(group.offsets.len())),
        ("Coordinator", format!("Broker {}", group.coordinator)),
    ];
    figures.splice(1..1, deliveries.iter().flat_map(in_flight::figures));
    let activity = visit.console.activity.lock();
    let assignor = html! { @if !group.assignor.is_empty() { span.quiet { "Assignor " (group.assignor) } } };
    let content = html! {
        @for warning in &warnings { (warning_notice(warning)) }
        (layout::figures(&figures))
        // Brokers sample committed offsets, which a share group does not have.
        @if !group.group.is_share() { (charts::of_group(&activity, name, committed)) }
        @if let Some(deliveries) = &deliveries { (in_flight::card(&group, deliveries)) }
        (layout::card_with("Members", assignor, members(&group)))
        (layout::card("Offsets", offsets(request, &group, &unread)))
        @if !group.topology.is_empty() { (layout::card("Topology", topology(&group.topology))) }
        (rebalances)
    };
    let actions = html! {
        @if rights.allow(AclOperation::Read) {
            (layout::button("Reset the offsets…", &link("/seek", &[("group", name)])))
        }
        @if rights.allow(AclOperation::Delete) {
            (layout::button("Delete the group…", &link("/delete-group", &[("group", name)])))
        }
    };
    let badges = html! { (state(&group.group.state)) span.tag { (group.group.r#type) " protocol" } };
    Ok(View { actions, badges, ..view(content) })
}

fn members(group: &DescribedGroup) -> Markup {
    let table = Table::<Member>::new("The group has no members.")
        .text("Client", |it| html! { (it.client_id) })
        .text("Host", |it| html! { (it.host.trim_start_matches('/')) })
        .text("Member", |it| html! { code { (it.instance_id.as_ref().unwrap_or(&it.id)) } })
        .wide();
    if group.group.r#type != "streams" {
        return table.number("Partitions", |it| Some(it.partitions.len() as i64), format::number).all(&group.members);
    }
    table
        .text("Active tasks", |it| tasks(it, |tasks| &tasks.active))
        .text("Standby tasks", |it| tasks(it, |tasks| &tasks.standby))
        .text("Warm-up tasks", |it| tasks(it, |tasks| &tasks.warmup))
        .wide()
        .all(&group.members)
}

fn tasks(member: &Member, of_role: fn(&Tasks) -> &Vec<String>) -> Markup {
    let names = member.tasks.as_ref().map(of_role).filter(|names| !names.is_empty());
    html! { (format::known(names, |names| names.join(", "))) }
}

fn topology(subtopologies: &[Subtopology]) -> Markup {
    let topics = |names: &[String]| html! { @for name in names { div { (layout::topic_link(name)) } } };
    Table::<Subtopology>::new("The group has no topology.")
        .text("Subtopology", |it| html! { (it.id) })
        .text("Reads", move |it| topics(&it.source_topics))
        .text("Repartitions to", move |it| topics(&it.repartition_sink_topics))
        .wide()
        .text("Changelogs", move |it| topics(&it.changelog_topics))
        .wide()
        .all(subtopologies)
}

/// Returns the table of offsets. `unread` contains the timestamps of the first unread records.
fn offsets(request: &Request, group: &DescribedGroup, unread: &BTreeMap<TopicPartition, i64>) -> Markup {
    let client = |id: &String| group.members.iter().find(|member| member.id == *id).map(|member| &member.client_id);
    let timestamp = |it: &PartitionOffset| unread.get(&TopicPartition::new(it.topic.as_str(), it.partition)).copied();
    let is_share = group.group.is_share();
    let if_empty = if is_share { "The group has not started in any partition." } else { "No offsets are committed." };
    let table = Table::<&PartitionOffset>::new(if_empty)
        .text("Partition", |it| html! { (layout::topic_link(&it.topic)) " " span.tag { (it.partition) } })
        .by_text(|it| &it.topic);
    let table = match is_share {
        true => table.number("Members", |it| Some(group.readers(it) as i64), format::number),
        false => table.text(
            "Client",
            |it| html! { (it.member.as_ref().and_then(client).map_or(format::UNKNOWN, String::as_str)) },
        ),
    };
    table
        .wide()
        .number(if is_share { "Start offset" } else { "Committed" }, |it| it.committed_offset, format::number)
        .wide()
        .number("End offset", |it| it.end_offset, format::number)
        .wide()
        .number("Lag", |it| it.lag, format::number)
        .right(
            "Lag in time",
            |it| html! { (timestamp(it).and_then(format::age).as_deref().unwrap_or(format::UNKNOWN)) },
        )
        .by_number(|it| timestamp(it).map(i64::saturating_neg))
        .paged(request, group.offsets.iter().collect())
}
