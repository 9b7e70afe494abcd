//! `ottla group describe`.

use std::collections::BTreeMap;

use client::ClientError;
use client::admin::Answer;
use client::admin::coordinators::take;
use client::admin::groups::{self, Description, ListedGroup, Scope};
use client::cluster::Cluster;
use host::task::compiled_once;
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;

use super::events::{self, GroupEvent};
use super::in_flight::{self, InFlight};
use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table, first_few, lines};
use crate::queries::group::lag::{Amount, Lag};
use crate::queries::group::members::Member;
use crate::queries::group::offsets::{self, PartitionOffset, Progress};
use crate::queries::group::streams::{Subtopology, Tasks};
use crate::queries::group::{self, ShownGroup};
use crate::queries::inventory::Rights;
use crate::queries::notices::{GroupWarning, group_warnings};

/// The options of `ottla group describe`.
#[derive(Debug, clap::Args)]
pub struct DescribeArgs {
    /// The names of the groups; all groups by default.
    #[arg(value_name = "GROUP", add = completion::groups())]
    groups: Vec<String>,
    /// Also shows the reasons for recent rebalances. Not available with Apache Kafka brokers.
    #[arg(long)]
    events: bool,
    /// Also shows the records that share groups have in flight, and their redeliveries. Not available with Apache Kafka
    /// brokers.
    #[arg(long)]
    in_flight: bool,
}

/// The output of `ottla group describe`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedGroups {
    groups: Vec<DescribedGroup>,
    /// The warnings that `ottla cluster health` has for these groups.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<GroupWarning>,
}

/// A group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedGroup {
    /// The name, type and state.
    #[serde(skip)]
    pub group: ListedGroup,
    #[serde(flatten)]
    shown: ShownGroup,
    /// The node id of the coordinator.
    pub coordinator: i32,
    /// The assignor that the members use; empty if the group has no members.
    pub assignor: String,
    /// The members.
    pub members: Vec<Member>,
    /// The group's progress on each partition that has a committed offset, or belongs to a subscribed topic.
    pub offsets: Vec<PartitionOffset>,
    /// The sum of the lags; null if `offsets` is empty, or a part of the sum is unknown. The lag of a partition
    /// is unknown while it has records but no committed offset, or if the login may not describe its topic.
    pub total_lag: Option<i64>,
    /// How long the oldest unread record has been waiting, as the coordinator estimates it; null if that is unknown.
    pub lag_seconds: Option<Amount>,
    /// The subtopologies of a streams group, once its coordinator has found their topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topology: Vec<Subtopology>,
    /// The group's recent rebalance events, oldest first; only with `--events`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<GroupEvent>,
    /// The unfinished deliveries of a share group; only with `--in-flight`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<InFlight>,
    /// The total lag, which may be a lower bound.
    #[serde(skip)]
    pub lag: Option<Lag>,
    /// Why `offsets` may lack partitions that the group reads.
    #[serde(skip)]
    pub gap: Option<String>,
    /// True if `members` is empty only because they read a topic that the login may not describe.
    #[serde(skip)]
    pub are_members_hidden: bool,
    /// What the login may do with the group; known only from [`in_detail`].
    #[serde(skip)]
    pub rights: Rights,
}

impl DescribedGroup {
    /// `description` is `None` if the members are hidden.
    fn new(group: ListedGroup, description: Option<Description>, progress: Progress) -> Self {
        let lag = Lag::of(&progress);
        let are_members_hidden = description.is_none();
        let description = description.unwrap_or_default();
        Self {
            coordinator: group.coordinator,
            shown: group.clone().into(),
            group,
            assignor: description.assignor,
            members: description.members.into_iter().map(Member::from).collect(),
            offsets: progress.rows.into_values().collect(),
            total_lag: lag.and_then(|lag| lag.records.complete()),
            lag_seconds: lag.and_then(|lag| lag.seconds),
            topology: description.topology.iter().map(Subtopology::from).collect(),
            events: events::of_history(description.history),
            in_flight: None,
            lag,
            gap: progress.gap,
            are_members_hidden,
            rights: Rights(description.operations),
        }
    }

    /// Returns the number of members to which a partition is assigned. Only in a share group can it exceed one.
    pub fn readers(&self, offset: &PartitionOffset) -> usize {
        let partition = TopicPartition::new(offset.topic.as_str(), offset.partition);
        self.members.iter().filter(|member| member.assigned.contains(&partition)).count()
    }
}

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut groups = read(cluster, &args.groups, args.events).await?;
    if args.in_flight {
        for group in &mut groups {
            let name = &group.group.name;
            if !group.group.is_share() && !args.groups.is_empty() {
                return Err(ToolError::Usage(format!("--in-flight: {name} is not a share group")));
            }
            let found = in_flight::in_flight(cluster, group).await;
            group.in_flight = cluster.tolerate(format!("the records in flight of group {name}"), found)?.flatten();
        }
    }
    let coordinators = Vec::from_iter(groups.iter().map(|it| it.group.coordinator).collect_set());
    let mut warnings = group_warnings(cluster, &coordinators).await;
    let names = groups.iter().map(|it| &it.group.name).collect_set();
    warnings.retain(|warning| names.contains(&warning.group));
    let mut text = groups.iter().map(text).collect::<Vec<_>>().join("\n");
    text += &crate::frame::report::lines(
        warnings.iter().map(|it| format!("warning: group {} {}; {}", it.group, it.message, it.advice)),
    );
    Ok(Report::new(text, &DescribedGroups { groups, warnings }))
}

/// Describes the named groups, or all groups if `names` is empty.
///
/// # Errors
/// A group does not exist, or the client is not authorized to describe it. Even if partial results are accepted,
/// fails if none of the named groups has a coordinator.
#[compiled_once]
pub async fn groups(cluster: &mut Cluster, names: &[String]) -> Result<Vec<DescribedGroup>, ToolError> {
    read(cluster, names, false).await
}

/// Describes a group with its rebalance events, and the login's rights on it.
///
/// # Errors
/// As for [`groups()`].
#[compiled_once]
pub async fn in_detail(cluster: &mut Cluster, name: &str) -> Result<DescribedGroup, ToolError> {
    read(cluster, &[name.to_owned()], true).await?.pop().ok_or_else(|| absent(name).into())
}

fn absent(name: &str) -> ClientError {
    ClientError::kafka(ErrorCode::GroupIdNotFound, format!("group {name} does not exist"))
}

async fn read(cluster: &mut Cluster, names: &[String], with_details: bool) -> Result<Vec<DescribedGroup>, ToolError> {
    let mut results = BTreeMap::new();
    let mut listed = Vec::new();
    if names.is_empty() {
        listed = group::list(cluster, Scope::All).await?;
    } else {
        for (name, found) in groups::find(cluster, names).await? {
            match found.proven() {
                Ok(Some(group)) => listed.push(group),
                result => drop(results.insert(name, result.map(|_| None))),
            }
        }
    }
    let all = Vec::from_iter(&listed);
    let mut descriptions = groups::describe(cluster, &all, with_details).await?;
    let mut progress = offsets::progress(cluster, &all, &descriptions, None).await?;
    let is_partial = cluster.patience.is_partial();
    let mut hidden = Vec::new();
    for group in listed {
        let name = group.name.clone();
        let described = match (take(&mut descriptions, &name), take(&mut progress, &name)) {
            (Answer::Known(found), Answer::Known(progress)) => {
                Ok(Some(DescribedGroup::new(group, Some(found), progress)))
            }
            (Answer::Hidden(error), Answer::Known(progress)) if is_partial => {
                cluster.missing().add_entries(format!("the members of group {name}"), &error);
                Ok(Some(DescribedGroup::new(group, None, progress)))
            }
            (_, Answer::Hidden(_)) if is_partial && names.is_empty() => {
                hidden.push(name);
                continue;
            }
            (Answer::Hidden(error) | Answer::Unreachable(error), _)
            | (_, Answer::Hidden(error) | Answer::Unreachable(error)) => Err(error),
            (Answer::Absent, _) | (_, Answer::Absent) => Ok(None),
        };
        results.insert(name, described);
    }
    if !hidden.is_empty() {
        let what = format!("these groups: {}", first_few(hidden));
        cluster.missing().add_entries(what, &"this login cannot describe them");
    }

    let is_nothing_known = !names.is_empty() && results.values().all(Result::is_err);
    let order = if names.is_empty() { results.keys().cloned().collect() } else { names.to_vec() };
    let mut groups = Vec::new();
    for name in order {
        match results.remove(&name) {
            Some(Ok(Some(group))) => groups.push(group),
            Some(Ok(None)) if !names.is_empty() => return Err(absent(&name).into()),
            // The group was deleted after it was listed, or it is named twice.
            Some(Ok(None)) | None => {}
            Some(Err(error)) if is_nothing_known => return Err(error.into()),
            Some(Err(error)) => groups.extend(cluster.tolerate(format!("group {name}"), Err(error))?),
        }
    }
    Ok(groups)
}

fn text(group: &DescribedGroup) -> String {
    let ListedGroup { name, r#type, state, .. } = &group.group;
    let mut text = lines([format!("{name} ({type}, {state}, coordinator {})", group.coordinator)]);
    let number = |number: Option<i64>| number.map(|number| number.to_string()).unwrap_or_default();
    if !group.offsets.is_empty() {
        let is_share = group.group.is_share();
        let (position, reader) = if is_share { ("START", "MEMBERS") } else { ("COMMITTED", "MEMBER") };
        let mut table = Table::new(["TOPIC", "PARTITION", position, "END", "LAG", "SECONDS", reader]);
        for offset in &group.offsets {
            table.row([
                offset.topic.clone(),
                offset.partition.to_string(),
                number(offset.committed_offset),
                number(offset.end_offset),
                offset.shown_lag().map(|lag| lag.to_string()).unwrap_or_default(),
                offset.lag_seconds.map(|seconds| seconds.to_string()).unwrap_or_default(),
                if is_share { group.readers(offset).to_string() } else { offset.member.clone().unwrap_or_default() },
            ]);
        }
        text += &table.to_string();
    }
    if let Some(lag) = group.lag {
        text += &format!("total lag: {}\n", lag.records);
    }
    if let Some(seconds) = group.lag_seconds {
        text += &format!("lag in seconds: {seconds}\n");
    }
    if !group.members.is_empty() {
        let mut table = Table::new(["MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS"]);
        for member in &group.members {
            let instance = member.instance_id.clone().unwrap_or_default();
            let partitions = member.partitions.len().to_string();
            table.row([member.id.clone(), instance, member.client_id.clone(), member.host.clone(), partitions]);
        }
        text += &table.to_string();
    }
    if group.members.iter().any(|member| member.tasks.is_some()) {
        text += &task_table(&group.members);
    }
    if !group.topology.is_empty() {
        text += &topology_table(&group.topology);
    }
    if let Some(in_flight) = &group.in_flight {
        text += &in_flight::text(in_flight);
    }
    if !group.events.is_empty() {
        text += &events::table(&group.events);
    }
    text
}

/// Returns a table of the members' tasks.
fn task_table(members: &[Member]) -> String {
    let mut table = Table::new(["MEMBER", "PROCESS", "ACTIVE", "STANDBY", "WARM-UP"]);
    for member in members {
        let Some(Tasks { process_id, active, standby, warmup }) = &member.tasks else { continue };
        table.row([member.id.clone(), process_id.clone(), active.join(","), standby.join(","), warmup.join(",")]);
    }
    table.to_string()
}

/// Returns a table of the subtopologies.
fn topology_table(topology: &[Subtopology]) -> String {
    let mut table = Table::new(["SUBTOPOLOGY", "READS", "REPARTITIONS TO", "CHANGELOGS"]);
    for Subtopology { id, source_topics, repartition_sink_topics, changelog_topics } in topology {
        table.row([id.clone(), source_topics.join(","), repartition_sink_topics.join(","), changelog_topics.join(",")]);
    }
    table.to_string()
}
