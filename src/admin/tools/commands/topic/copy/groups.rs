//! Reads the offsets of groups in the source, and sets their translations in the target.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::coordinators::take;
use client::admin::groups::{self, ListedGroup, Scope};
use client::admin::{self, Answer, Gap};
use client::cluster::Cluster;
use client::consumer::offsets;
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use super::delivery::Job;
use super::ledger::Ledger;
use super::manifest::GroupOffsets;
use super::target::Target;
use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::first_few;
use crate::queries::group::share;
use crate::queries::rights;

/// The options that select groups.
#[derive(Debug, clap::Args)]
pub struct GroupArgs {
    /// Lets this group go on in the target with the record that it would have read next; may be repeated.
    ///
    /// The group must have no members in the target's cluster.
    #[arg(long, value_name = "GROUP", add = completion::groups())]
    group: Vec<String>,
    /// Works like --group, for all groups that have offsets in the source.
    #[arg(long, conflicts_with = "group")]
    all_groups: bool,
}

impl GroupArgs {
    pub const ALL: Self = Self { group: Vec::new(), all_groups: true };

    pub fn select(&self, mut groups: Vec<GroupOffsets>) -> Vec<GroupOffsets> {
        groups.retain(|group| self.all_groups || self.group.contains(&group.name));
        groups
    }

    /// Fails if a group that the user has named is not among `found`.
    pub fn check_found<'a>(&self, found: impl Iterator<Item = &'a GroupOffsets> + Clone) -> Result<(), ToolError> {
        match self.group.iter().find(|name| !found.clone().any(|group| group.name == **name)) {
            Some(name) => {
                Err(ToolError::kafka(ErrorCode::GroupIdNotFound, format!("group {name} has no offsets in the source")))
            }
            None => Ok(()),
        }
    }
}

/// A group with its offsets in all topics.
pub type Committed = (ListedGroup, BTreeMap<TopicPartition, i64>);

/// Reads the offsets of the selected groups.
pub async fn read(
    cluster: &mut Cluster,
    args: &GroupArgs,
    warnings: &mut Vec<String>,
) -> Result<Vec<Committed>, ToolError> {
    let mut groups = Vec::new();
    if args.all_groups {
        let (listed, gaps) = groups::list(cluster, Scope::All).await?.partial();
        groups = listed;
        for gap in gaps {
            let Gap::Hidden(_) = gap else { return Err(gap.error().clone().into()) };
            warnings.push("groups may be missing: without Describe on the cluster, a login sees only some".to_owned());
        }
    }
    if !args.group.is_empty() {
        for found in groups::find(cluster, &args.group).await?.into_values() {
            groups.extend(found.proven()?);
        }
    }
    // The login may describe the topics that it copies, so the coordinators leave out no offset that matters here.
    let mut found = admin::offsets::of(cluster, &Vec::from_iter(&groups)).await;
    let mut all = Vec::new();
    let mut denied = Vec::new();
    for group in groups {
        let offsets = match take(&mut found, &group.name) {
            Answer::Known(offsets) => offsets.select(|_| true),
            // The group was deleted after it was listed.
            Answer::Absent => continue,
            Answer::Hidden(_) if args.all_groups => {
                denied.push(group.name);
                continue;
            }
            Answer::Hidden(error) | Answer::Unreachable(error) => Err(error),
        };
        let offsets = offsets.map_err(|error| ToolError::from(error).context(format!("group {}", group.name)))?;
        all.push((group, offsets));
    }
    if !denied.is_empty() {
        warnings.push(format!("these groups are left out, because no ACL allows Describe: {}", first_few(denied)));
    }
    Ok(all)
}

/// Returns the groups that have offsets in `partitions`, which all belong to one topic.
pub fn in_partitions(all: &[Committed], partitions: &BTreeSet<TopicPartition>) -> Vec<GroupOffsets> {
    let (Some(first), Some(last)) = (partitions.first(), partitions.last()) else { return Vec::new() };
    let mut groups = Vec::new();
    for (group, offsets) in all {
        let offsets = offsets.range(first..=last);
        let offsets = offsets.filter(|(partition, offset)| partitions.contains(*partition) && **offset >= 0);
        let offsets = Vec::from_iter(offsets.map(|(partition, offset)| (partition.partition.0, *offset)));
        if !offsets.is_empty() {
            groups.push(GroupOffsets { name: group.name.clone(), is_share: group.is_share(), offsets });
        }
    }
    groups
}

/// Checks that the offsets of all jobs' groups can be set, and that no group would skip records in a target.
pub async fn check(cluster: &mut Cluster, jobs: &[Job]) -> Result<(), ToolError> {
    let names = jobs.iter().flat_map(|job| &job.outline.groups).map(|group| group.name.clone()).collect_set();
    if names.is_empty() {
        return Ok(());
    }
    let mut existing = Vec::new();
    for found in groups::find(cluster, &Vec::from_iter(names)).await?.into_values() {
        let Some(found) = found.proven()? else { continue };
        found.require_empty()?;
        rights::on_group(&found, AclOperation::Read)?;
        existing.push(found);
    }
    let mut by_name = BTreeMap::new();
    let mut all = admin::offsets::of(cluster, &Vec::from_iter(&existing)).await;
    for found in existing {
        let Some(offsets) = take(&mut all, &found.name).proven()? else { continue };
        by_name.insert(found.name.clone(), (found, offsets.select(|_| true)?));
    }
    for Job { outline, target, .. } in jobs {
        for group in &outline.groups {
            if let Some(existing) = by_name.get(&group.name) {
                check_existing(group, existing, target)?;
            }
        }
    }
    Ok(())
}

/// Checks a group that the target's cluster has already.
fn check_existing(group: &GroupOffsets, (found, committed): &Committed, target: &Target) -> Result<(), ToolError> {
    let name = &group.name;
    if found.is_share() != group.is_share {
        return Err(ToolError::Usage(format!("group {name} is a {} group in the target only", found.r#type)));
    }
    for (index, _) in &group.offsets {
        let partition = TopicPartition::new(target.name.as_str(), *index);
        let Some(existing) = target.offsets.get(index) else { continue };
        if committed.get(&partition).is_some_and(|offset| *offset < existing.end) && !existing.is_empty() {
            return Err(ToolError::Usage(format!(
                "group {name} would skip the records of {partition} that it has not read yet: let it read them first"
            )));
        }
    }
    Ok(())
}

/// Sets the translated offsets of a group.
pub async fn set(
    cluster: &mut Cluster,
    group: &GroupOffsets,
    target: &Target,
    ledger: &Ledger,
) -> Result<(), ToolError> {
    let mut translated = BTreeMap::new();
    for (index, offset) in &group.offsets {
        let partition = TopicPartition::new(target.name.as_str(), *index);
        let old_end = target.offsets.get(index).map_or(0, |existing| existing.end);
        let Some(offset) = ledger.translate(*index, *offset, old_end) else {
            return Err(ToolError::Connection(format!("the leader of {partition} has not told the records' offsets")));
        };
        translated.insert(partition, offset);
    }
    let results = match group.is_share {
        true => share::seek(cluster, &group.name, &translated).await,
        false => offsets::commit(cluster, &group.name, None, &translated).await,
    };
    let error = match results {
        Ok(results) => results.into_values().find_map(Result::err),
        Err(error) => Some(error),
    };
    let Some(error) = error.map(ToolError::from) else { return Ok(()) };
    // The translation cannot be repeated without copying again, so hand it to the user.
    let list = translated.iter().map(|(at, offset)| format!("{},{},{offset}", at.topic, at.partition));
    let words =
        [group.name.clone(), Vec::from_iter(list).join(" ")].map(|word| crate::frame::escapes::shell_word(&word));
    let share = if group.is_share { " --share" } else { "" };
    let seek = crate::frame::connect::command_line(
        cluster,
        &format!("group seek {}{share} --to-offsets {}", words[0], words[1]),
    );
    Err(error.context(format!("set the offsets of group {} with `{seek}`, because they were refused", group.name)))
}
