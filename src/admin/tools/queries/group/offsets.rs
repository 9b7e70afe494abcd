//! The offsets of groups, compared with the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::consumer::offsets::offsets_of;
use client::leaders::{self, EARLIEST, LATEST, Results};
use host::task::compiled_once;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;

use super::coordinators::{ByGroup, Coordinators, ids};
use super::lag::Amount;
use super::list::ListedGroup;
use super::members::Membership;
use super::{share, time_lag};
use crate::frame::error::ToolError;

/// The progress of a group on a partition.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PartitionOffset {
    /// The topic.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The committed offset, or the start offset of a share group; null if there is none.
    pub committed_offset: Option<i64>,
    /// The high watermark; null if the partition has no leader.
    pub end_offset: Option<i64>,
    /// The high watermark minus the committed offset. Includes records of open transactions. In a share group, records
    /// after the start offset do not count if the group has already finished them.
    pub lag: Option<i64>,
    /// How long the first unread record has been waiting, as the coordinator estimates it; null if that is unknown.
    pub lag_seconds: Option<Amount>,
    /// The id of the member to which the partition is assigned. Absent in a share group, where there may be several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// What the partition adds to the total lag; `None` if that is unknown. Unlike `lag`, it is never negative, and it
    /// is 0 for a partition that is deleted, or that is empty and has no committed offset.
    #[serde(skip)]
    pub unread: Option<i64>,
}

/// The rows of one group.
pub(crate) type Rows = BTreeMap<TopicPartition, PartitionOffset>;

/// Returns the committed offsets of each group.
pub async fn committed(cluster: &mut Cluster, groups: &[&ListedGroup]) -> ByGroup<BTreeMap<TopicPartition, i64>> {
    let group = |id| OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None);
    let request =
        |names: &[String]| OffsetFetchRequest::default().with_groups(ids(names).into_iter().map(group).collect());
    let entries = |response: OffsetFetchResponse| {
        response.groups.into_iter().map(|group| (group.group_id.to_string(), offsets_of(group))).collect_map()
    };
    Coordinators::of(groups.iter().copied()).call(cluster, request, entries).await
}

/// Returns the progress of each group on the partitions in which it has an offset, or which are assigned to a member in
/// `memberships`. With a `topic`, all other topics are left out.
///
/// # Errors
/// The leaders cannot be looked up.
#[compiled_once]
pub async fn progress(
    cluster: &mut Cluster,
    groups: &[&ListedGroup],
    memberships: &ByGroup<Membership>,
    topic: Option<&str>,
) -> Result<ByGroup<Vec<PartitionOffset>>, ToolError> {
    let is_wanted = |partition: &TopicPartition| topic.is_none_or(|topic| *partition.topic == *topic);
    let mut all = positions(cluster, groups, &is_wanted).await;
    for group in groups {
        let (Some(Ok(rows)), Some(Ok(membership))) = (all.get_mut(&group.name), memberships.get(&group.name)) else {
            continue;
        };
        for member in &membership.members {
            for partition in member.assigned.iter().filter(|partition| is_wanted(partition)) {
                let row = row_of(rows, partition);
                if !group.is_share() {
                    row.member = Some(member.id.clone());
                }
            }
        }
    }

    let partitions = all.values().flatten().flat_map(BTreeMap::keys);
    let ends = leaders::list_offsets(cluster, &leaders::at(partitions, LATEST), false).await?;
    cluster.missing().add_partitions("the lag and end offsets", true, leaders::failures(&ends));
    let empty = empty_without_offset(cluster, &all, &ends).await?;
    for group in groups {
        let Some(Ok(rows)) = all.get_mut(&group.name) else { continue };
        for (partition, row) in rows {
            let Some(end) = ends.get(partition) else { continue };
            row.end_offset = end.as_ref().ok().copied();
            // The coordinator of a share group has computed the lag itself.
            if !group.is_share() {
                row.lag = row.end_offset.zip(row.committed_offset).map(|(end, committed)| end - committed);
            }
            row.unread = row.lag.map(|lag| lag.max(0));
            let is_deleted = end.as_ref().is_err_and(|error| error.is(ErrorCode::UnknownTopicOrPartition));
            if is_deleted || (row.committed_offset.is_none() && empty.contains(partition)) {
                row.unread = Some(0);
            }
        }
    }
    time_lag::add(cluster, groups, &mut all).await;
    Ok(all.into_iter().map(|(name, rows)| (name, rows.map(|rows| rows.into_values().collect()))).collect_map())
}

/// Returns a row for each committed offset, and for each start offset of a share group.
async fn positions(
    cluster: &mut Cluster,
    groups: &[&ListedGroup],
    is_wanted: &(dyn Fn(&TopicPartition) -> bool + Sync),
) -> ByGroup<Rows> {
    let (shares, others): (Vec<&ListedGroup>, Vec<&ListedGroup>) = groups.iter().partition(|group| group.is_share());
    let mut all = ByGroup::new();
    for (name, found) in committed(cluster, &others).await {
        let rows = found.map(|offsets| {
            let mut rows = Rows::new();
            for (partition, offset) in offsets.iter().filter(|(partition, _)| is_wanted(partition)) {
                row_of(&mut rows, partition).committed_offset = Some(*offset);
            }
            rows
        });
        all.insert(name, rows);
    }
    for (name, found) in share::progress(cluster, &shares).await {
        let rows = found.map(|mut progress| {
            progress.retain(|partition, _| is_wanted(partition));
            cluster.missing().add_partitions("the lag and start offsets", true, leaders::failures(&progress));
            let mut rows = Rows::new();
            for (partition, progress) in progress {
                let row = row_of(&mut rows, &partition);
                if let Ok(progress) = progress {
                    row.committed_offset = Some(progress.start_offset);
                    row.lag = progress.lag;
                }
            }
            rows
        });
        all.insert(name, rows);
    }
    all
}

fn row_of<'a>(rows: &'a mut Rows, partition: &TopicPartition) -> &'a mut PartitionOffset {
    rows.entry(partition.clone()).or_insert_with(|| PartitionOffset {
        topic: partition.topic.to_string(),
        partition: partition.partition.0,
        ..PartitionOffset::default()
    })
}

/// Returns the partitions that have no records, among those in which some group has no offset.
async fn empty_without_offset(
    cluster: &mut Cluster,
    all: &ByGroup<Rows>,
    ends: &Results<i64>,
) -> Result<BTreeSet<TopicPartition>, ToolError> {
    let mut wanted = BTreeMap::new();
    for (partition, row) in all.values().flatten().flatten() {
        if row.committed_offset.is_none() && matches!(ends.get(partition), Some(Ok(_))) {
            wanted.insert(partition.clone(), EARLIEST);
        }
    }
    let mut empty = BTreeSet::new();
    for (partition, start) in leaders::list_offsets(cluster, &wanted, false).await? {
        if let (Ok(start), Some(Ok(end))) = (start, ends.get(&partition))
            && start >= *end
        {
            empty.insert(partition);
        }
    }
    Ok(empty)
}
