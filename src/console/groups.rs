//! Groups, their members and their lag.

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Markup, html};
use model::TopicPartition;
use tools::queries::{self, Cluster, DescribedGroup, ListedGroup, Member, PartitionOffset};
use web::Request;

use crate::layout::{self, Column, link};
use crate::{Failure, activity, required};

/// The total time allowed for fetching the first unread record of every partition. The page shows each record's age as
/// "Lag in time".
const LAG_TIMEOUT: Duration = Duration::from_secs(2);

pub async fn list(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let listed = queries::groups(&mut cluster).await?;
    let (groups, filter) = layout::filtered(request, listed, |group| &group.name);
    let mut lags = queries::lags(&mut cluster, &groups, None).await?;
    for group in &groups {
        lags.entry(group.name.clone()).or_insert(None);
    }
    Ok(layout::page("Groups", "Groups", &html! { (filter) (table(&groups, &lags)) }))
}

/// Returns a table of the groups that have an entry in `lags`.
pub fn table(groups: &[ListedGroup], lags: &BTreeMap<String, Option<i64>>) -> Markup {
    let columns = [Column::Text("Group"), Column::Text("State"), Column::Text("Protocol"), Column::Number("Lag")];
    let row = |group: &ListedGroup| {
        let lag = *lags.get(&group.name)?;
        Some([
            html! { a href=(link("/group", &[("name", &group.name)])) { (group.name) } },
            html! { (group.state) },
            html! { (group.r#type) },
            html! { (layout::number_if_known(lag)) },
        ])
    };
    layout::table(columns, groups.iter().filter_map(row))
}

pub async fn page(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let name = required(request, "name")?.to_owned();
    let mut groups = queries::described_groups(&mut cluster, std::slice::from_ref(&name)).await?;
    let mut group = groups.pop().ok_or_else(|| Failure::NotFound(format!("group {name} does not exist")))?;
    let rebalances = activity::rebalances(&mut cluster, &group).await;
    let (shown, pages) = layout::paged(request, std::mem::take(&mut group.offsets));
    group.offsets = shown;
    let unread = queries::first_unread_timestamps(cluster, &group.offsets, LAG_TIMEOUT).await;
    let content = html! {
        p {
            (group.group.state) " · " (group.group.r#type) " protocol · coordinator " (group.coordinator)
            @if !group.assignor.is_empty() { " · assignor " (group.assignor) }
        }
        h2 { "Members" }
        @if group.members.is_empty() { p.quiet { "None." } } @else { (members(&group)) }
        h2 { "Offsets" }
        p { a.action href=(link("/seek", &[("group", &name)])) { "Reset the offsets…" } }
        @if group.offsets.is_empty() { p.quiet { "None are committed." } } @else { (offsets(&group, &unread)) (pages) }
        (rebalances)
    };
    Ok(layout::page(&name, "Groups", &content))
}

fn members(group: &DescribedGroup) -> Markup {
    let columns = [Column::Text("Client"), Column::Text("Host"), Column::Number("Partitions"), Column::Text("Member")];
    let row = |member: &Member| {
        [
            html! { (member.client_id) },
            html! { (member.host.trim_start_matches('/')) },
            html! { (member.partitions.len()) },
            html! { (member.instance_id.as_ref().unwrap_or(&member.id)) },
        ]
    };
    layout::table(columns, group.members.iter().map(row))
}

/// Returns the table of committed offsets. `unread` contains the timestamps of the first unread records.
fn offsets(group: &DescribedGroup, unread: &BTreeMap<TopicPartition, i64>) -> Markup {
    let client = |id: &String| group.members.iter().find(|member| member.id == *id).map(|member| &member.client_id);
    let columns = [
        Column::Text("Topic"),
        Column::Text("Partition"),
        Column::Number("Committed"),
        Column::Number("End offset"),
        Column::Number("Lag"),
        Column::Number("Lag in time"),
        Column::Text("Client"),
    ];
    let row = |offset: &PartitionOffset| {
        let timestamp = unread.get(&TopicPartition::new(offset.topic.as_str(), offset.partition));
        [
            html! { a href=(link("/topic", &[("name", &offset.topic)])) { (offset.topic) } },
            html! { (offset.partition) },
            html! { (layout::number_if_known(offset.committed_offset)) },
            html! { (layout::number_if_known(offset.end_offset)) },
            html! { (layout::number_if_known(offset.lag)) },
            html! { (timestamp.copied().and_then(layout::age).as_deref().unwrap_or("–")) },
            html! { (offset.member.as_ref().and_then(client).map_or("–", String::as_str)) },
        ]
    };
    layout::table(columns, group.offsets.iter().map(row))
}
