//! Groups, their members and their lag.

use std::collections::BTreeMap;
use std::ops::Range;

use maud::{Html, html};
use model::acl::AclOperation;
use sorting::Collect as _;
use tools::queries::{
    self, Amount, DescribedGroup, GroupWarning, Lag, ListedGroup, Member, PartitionOffset, Subtopology, Tasks,
};
use web::{Request, StatusCode};

use crate::failure::{self, Failure, or_missing};
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;
use crate::{activity, charts, in_flight};

/// A group in a list.
pub struct Row {
    group: ListedGroup,
    pub has_offsets: bool,
    /// The lag in records, or its known part.
    pub lag: Option<i64>,
    total: Option<Lag>,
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
            let content = html! {
                (table().paged(request, rows))
                @if !visit.may(AclOperation::Describe) {
                    footer.quiet { "Only the groups that you may describe are listed." }
                }
            };
            layout::card_with(&title, filter, content)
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
        let total = lags.get(&group.name).copied();
        Row { group, has_offsets: total.is_some(), lag: total.map(|lag| lag.records.value), total, warnings }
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
        .right("Lag", |it| html! { (records(it.total)) })
        .by_number(|it| it.lag)
        .right("Lag in time", |it| html! { (time(it.total.and_then(|lag| lag.seconds))) })
        .by_number(|it| Some(it.total?.seconds?.value))
}

fn records(lag: Option<Lag>) -> String {
    format::known(lag, |lag| lag.records.text(format::number))
}

fn time(seconds: Option<Amount>) -> String {
    let duration = |seconds: i64| match seconds {
        0 => "0 s".to_owned(),
        _ => model::rough_duration(seconds.saturating_mul(1_000)),
    };
    format::known(seconds, |seconds| seconds.text(duration))
}

fn state(state: &str) -> Html {
    let tone = match state {
        "Stable" => Tone::Good,
        "Empty" | "Dead" => Tone::Plain,
        _ => Tone::Warn,
    };
    layout::badge(tone, state)
}

fn warning_badge(kind: &str) -> Html {
    match kind {
        "lost" => layout::badge(Tone::Bad, "lost records"),
        "retention" => layout::badge(Tone::Warn, "about to lose records"),
        other => layout::badge(Tone::Warn, other.replace('_', " ")),
    }
}

fn warning_notice(warning: &GroupWarning) -> Html {
    let tone = if warning.kind == "lost" { Tone::Bad } else { Tone::Warn };
    let text = html! {
        strong { "The group " (warning.message) } " " (record_link(warning))
        p.quiet { (layout::advice(&warning.advice)) }
    };
    layout::notice(tone, text)
}

/// Links to the record at the group's offset, unless that record has been deleted.
fn record_link(warning: &GroupWarning) -> Html {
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
    let group = match queries::described_group(&mut visit.cluster, name).await {
        Ok(group) => group,
        // The page reloads itself until the group has a coordinator again.
        Err(error) if failure::status(&error) == StatusCode::BAD_GATEWAY => {
            return Ok(view(or_missing(Err(error), |()| html! {})));
        }
        Err(error) => return Err(error.into()),
    };
    let mut warnings = queries::group_warnings(&mut visit.cluster, &[group.coordinator]).await;
    warnings.retain(|warning| warning.group == name);
    let committed = group.offsets.iter().filter(|it| it.committed_offset.is_some()).count();
    let deliveries = queries::in_flight(&mut visit.cluster, &group).await.unwrap_or_else(|error| {
        visit.cluster.missing().add_entries("the records in flight", &error);
        None
    });
    let mut member_count = format::count(group.members.len());
    if group.are_members_hidden {
        member_count = format::UNKNOWN.to_owned();
    }
    let mut figures = vec![
        ("Lag in records", records(group.lag)),
        ("Lag in time", time(group.lag_seconds)),
        ("Members", member_count),
        ("Partitions", format::count(group.offsets.len())),
        ("Coordinator", format!("Broker {}", group.coordinator)),
    ];
    figures.splice(2..2, deliveries.iter().flat_map(in_flight::figures));
    let activity = visit.console.activity.lock();
    let assignor = html! { @if !group.assignor.is_empty() { span.quiet { "Assignor " (group.assignor) } } };
    let content = html! {
        @for warning in &warnings { (warning_notice(warning)) }
        (layout::figures(&figures))
        // Brokers sample committed offsets, which a share group does not have.
        @if !group.group.is_share() { (charts::of_group(&activity, name, committed)) }
        @if let Some(deliveries) = &deliveries { (in_flight::card(&group, deliveries)) }
        (layout::card_with("Members", assignor, members(&group)))
        (layout::card("Offsets", offsets(request, &group)))
        @if !group.topology.is_empty() { (layout::card("Topology", topology(&group.topology))) }
        @if !group.are_members_hidden { (activity::rebalances(&group.events)) }
    };
    let actions = html! {
        @if group.rights.allow(AclOperation::Read) {
            (layout::button("Reset the offsets…", &link("/seek", &[("group", name)])))
        }
        @if group.rights.allow(AclOperation::Delete) {
            (layout::button("Delete the group…", &link("/delete-group", &[("group", name)])))
        }
    };
    let badges = html! { (state(&group.group.state)) span.tag { (group.group.r#type) " protocol" } };
    Ok(View { actions, badges, ..view(content) })
}

fn members(group: &DescribedGroup) -> Html {
    if group.are_members_hidden {
        return layout::empty("The members are hidden, because they read a topic that you may not describe.");
    }
    let table = Table::<Member>::new("The group has no members.")
        .text("Client", |it| html! { (it.client_id) })
        .text("Host", |it| html! { (it.host.trim_start_matches('/')) })
        .text("Member", |it| html! { code { (it.instance_id.as_ref().unwrap_or(&it.id)) } });
    if group.group.r#type != "streams" {
        return table.text("Partitions", assignment).all(&group.members);
    }
    table
        .text("Active tasks", |it| tasks(it, |tasks| &tasks.active))
        .text("Standby tasks", |it| tasks(it, |tasks| &tasks.standby))
        .text("Warm-up tasks", |it| tasks(it, |tasks| &tasks.warmup))
        .wide()
        .all(&group.members)
}

/// Lists the partitions of a member, with a line for each topic.
fn assignment(member: &Member) -> Html {
    let mut topics = BTreeMap::<&str, Vec<i32>>::new();
    for partition in &member.assigned {
        topics.entry(&partition.topic).or_default().push(partition.partition.0);
    }
    html! {
        @if topics.is_empty() { span.quiet { "none" } }
        @for (topic, partitions) in &topics { div { (layout::topic_link(topic)) " " (format::ids(partitions)) } }
    }
}

/// Names a member in a few words. Clients often keep their default id, so the host and the end of the member id follow.
fn reader(member: &Member) -> Html {
    const END_CHARS: usize = 6;
    let end_at = member.id.char_indices().rev().nth(END_CHARS - 1).map_or(0, |(at, _)| at);
    let short_id = member.instance_id.clone().unwrap_or_else(|| format!("…{}", &member.id[end_at..]));
    html! {
        (member.client_id) " " span.quiet { (member.host.trim_start_matches('/')) } " " code title=(member.id) { (short_id) }
    }
}

fn tasks(member: &Member, of_role: fn(&Tasks) -> &Vec<String>) -> Html {
    let names = member.tasks.as_ref().map(of_role).filter(|names| !names.is_empty());
    html! { (format::known(names, |names| names.join(", "))) }
}

fn topology(subtopologies: &[Subtopology]) -> Html {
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

fn offsets(request: &Request, group: &DescribedGroup) -> Html {
    let members = group.members.iter().map(|member| (&member.id, member)).collect_map();
    let is_share = group.group.is_share();
    let if_empty = match group.gap {
        Some(_) => "No offsets are committed in the topics that you may describe.",
        None if is_share => "The group has not started in any partition.",
        None => "No offsets are committed.",
    };
    let table = Table::<&PartitionOffset>::new(if_empty)
        .text("Partition", |it| html! { (layout::topic_link(&it.topic)) " " span.tag { (it.partition) } })
        .by_text(|it| &it.topic);
    let table = match is_share {
        true => table.number("Members", |it| Some(group.readers(it) as i64), format::number),
        false => table.text("Member", |it| match it.member.as_ref().and_then(|id| members.get(id)) {
            Some(member) => reader(member),
            None => html! { (format::UNKNOWN) },
        }),
    };
    table
        .wide()
        .number(if is_share { "Start offset" } else { "Committed" }, |it| it.committed_offset, format::number)
        .wide()
        .number("End offset", |it| it.end_offset, format::number)
        .wide()
        .right("Lag", |it| html! { (format::known(it.shown_lag(), |lag| lag.text(format::number))) })
        .by_number(|it| Some(it.shown_lag()?.value))
        .right("Lag in time", |it| html! { (time(it.lag_seconds)) })
        .by_number(|it| Some(it.lag_seconds?.value))
        .paged(request, group.offsets.iter().collect())
}

#[cfg(test)]
mod tests {
    use model::TopicPartition;

    use super::*;

    #[test]
    fn members_with_the_same_client_id_can_be_told_apart() {
        let member = Member {
            id: "rdkafka-0f3c9a52-77d1-4b0e-9c1e-5b8a41d2e6f7".to_owned(),
            client_id: "rdkafka".to_owned(),
            host: "/10.0.0.7".to_owned(),
            assigned: [0, 2].map(|index| TopicPartition::new("orders", index)).into(),
            ..Member::default()
        };
        let reader = reader(&member).into_string();
        assert!(reader.contains(">10.0.0.7<") && reader.contains(">…d2e6f7<"), "{reader}");
        assert!(assignment(&member).into_string().ends_with(">orders</a> 0, 2</div>"));
    }
}
