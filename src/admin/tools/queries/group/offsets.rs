//! The offsets of groups, compared with the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::Answer;
use client::admin::coordinators::{Answers, take};
use client::admin::groups::{Description, ListedGroup};
use client::admin::offsets::{self, GroupOffsets};
use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST, Results};
use host::task::compiled_once;
use model::{TopicName, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;

use super::lag::Amount;
use super::time_lag;
use crate::frame::error::ToolError;
use crate::frame::report::first_few;

/// Why a group may have offsets that its coordinator has not reported.
pub const MAY_BE_HIDDEN: &str =
    "this login may describe only some topics, and the coordinator does not say whether it has left out others";
const HIDDEN: &str = "this login may not describe all their topics";
const REBALANCING: &str = "a classic group does not report its topics while it rebalances";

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
    /// What the partition adds to the total lag. Unlike `lag`, it is never negative, and it is 0 for a partition that
    /// is deleted, or that is empty and has no committed offset.
    #[serde(skip)]
    pub unread: Amount,
}

impl PartitionOffset {
    /// Returns the lag to show; `None` if nothing is known about it.
    pub fn shown_lag(&self) -> Option<Amount> {
        match self.lag {
            Some(value) => Some(Amount { value, is_lower_bound: false }),
            None if self.unread.value > 0 => Some(self.unread),
            None => None,
        }
    }
}

/// The progress of a group on all its partitions.
#[derive(Debug, Default)]
pub struct Progress {
    /// The partitions in which the group has an offset, and all partitions of the topics that it subscribes to.
    pub rows: BTreeMap<TopicPartition, PartitionOffset>,
    /// Why the group may read further partitions; `None` if `rows` has them all.
    pub gap: Option<String>,
    /// The topics of which the group reads every partition.
    subscribed: BTreeSet<TopicName>,
    /// True if the group is not rebalancing, so that nobody reads a subscribed partition without a member.
    is_stable: bool,
}

impl Progress {
    fn row(&mut self, partition: &TopicPartition) -> &mut PartitionOffset {
        self.rows.entry(partition.clone()).or_insert_with(|| PartitionOffset {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            unread: Amount::UNKNOWN,
            ..PartitionOffset::default()
        })
    }

    fn add_offsets(&mut self, cluster: &Cluster, offsets: &GroupOffsets) {
        cluster.missing().add_partitions("the lag and offsets", true, leaders::failures(&offsets.partitions));
        for (partition, position) in &offsets.partitions {
            let row = self.row(partition);
            if let Ok(position) = position {
                row.committed_offset = Some(position.offset);
                // The coordinator of a share group computes the lag itself.
                row.lag = position.share.and_then(|state| state.lag);
            }
        }
    }

    fn add_members(&mut self, group: &ListedGroup, description: Option<&Answer<Description>>) {
        match description {
            Some(Answer::Known(Description { members, topics: Some(topics), is_stable, .. }))
                if !members.is_empty() =>
            {
                self.subscribed.clone_from(topics);
                self.is_stable = *is_stable && !group.is_share();
                for member in members {
                    for partition in &member.assigned {
                        let row = self.row(partition);
                        if !group.is_share() {
                            row.member = Some(member.id.clone());
                        }
                    }
                }
                return;
            }
            Some(Answer::Known(Description { topics: None, .. })) => self.gap = Some(REBALANCING.to_owned()),
            Some(Answer::Hidden(_)) => self.gap = Some(HIDDEN.to_owned()),
            Some(Answer::Unreachable(error)) => self.gap = Some(error.to_string()),
            Some(Answer::Known(_) | Answer::Absent) | None => {}
        }
        // Members subscribe to whole topics. A group that has never had a member consists of consumers that assign
        // partitions by hand, and these may leave the other partitions to someone else.
        if !group.protocol.is_empty() {
            self.subscribed = self.rows.keys().map(|partition| partition.topic.clone()).collect_set();
        }
    }

    fn add_subscribed_partitions(&mut self, counts: &BTreeMap<TopicName, Answer<i32>>) {
        for topic in self.subscribed.clone() {
            match &counts[&topic] {
                Answer::Known(count) => {
                    for index in 0..*count {
                        self.row(&TopicPartition::new(topic.clone(), index));
                    }
                }
                Answer::Absent => {}
                Answer::Hidden(_) => self.gap = Some(HIDDEN.to_owned()),
                Answer::Unreachable(error) => self.gap = Some(format!("topic {topic}: {error}")),
            }
        }
    }

    fn add_lags(&mut self, group: &ListedGroup, starts: &Results<i64>, ends: &Results<i64>) {
        for (partition, row) in &mut self.rows {
            let end = match ends.get(partition).cloned().map(leaders::answer) {
                Some(Answer::Known(end)) => end,
                Some(Answer::Absent) => {
                    row.unread = Amount::default();
                    continue;
                }
                Some(Answer::Hidden(_) | Answer::Unreachable(_)) | None => continue,
            };
            row.end_offset = Some(end);
            if !group.is_share() {
                row.lag = row.committed_offset.map(|committed| end - committed);
            }
            if let Some(lag) = row.lag {
                row.unread = Amount { value: lag.max(0), is_lower_bound: false };
            } else if let (None, Some(Ok(start))) = (row.committed_offset, starts.get(partition)) {
                // Without a commit, nothing tells how far a member has read. But if there is no member, then all the
                // records are waiting.
                if *start >= end {
                    row.unread = Amount::default();
                } else if self.is_stable && row.member.is_none() {
                    row.unread.value = end - start;
                }
            }
        }
    }
}

/// Returns the progress of each group. `descriptions` must have the groups that have members. With a `topic`, all other
/// topics are left out. The gaps are also recorded in [`Cluster::missing`].
///
/// # Errors
/// The leaders cannot be looked up.
#[compiled_once]
pub async fn progress(
    cluster: &mut Cluster,
    groups: &[&ListedGroup],
    descriptions: &Answers<Description>,
    topic: Option<&str>,
) -> Result<Answers<Progress>, ToolError> {
    let mut answers = Answers::new();
    let mut asked = Vec::new();
    for group in groups {
        match descriptions.get(&group.name) {
            // Do not wait for the same coordinator again.
            Some(Answer::Unreachable(error)) if error.is_transient() => {
                answers.insert(group.name.clone(), Answer::Unreachable(error.clone()));
            }
            _ => asked.push(*group),
        }
    }
    let mut found = offsets::of(cluster, &asked).await;
    let is_unreported = found.values().any(|it| matches!(it, Answer::Known(it) if it.has_hidden_topics.is_none()));
    let may_hide_topics = topic.is_none() && is_unreported && !offsets::may_describe_any_topic(cluster).await?;

    let is_wanted = |name: &TopicName| topic.is_none_or(|topic| **name == *topic);
    let mut known = Vec::new();
    for group in asked {
        let mut offsets = match take(&mut found, &group.name) {
            Answer::Known(offsets) => offsets,
            unknown => {
                answers.insert(group.name.clone(), unknown.map(|_| Progress::default()));
                continue;
            }
        };
        offsets.partitions.retain(|partition, _| is_wanted(&partition.topic));
        let mut progress = Progress::default();
        progress.add_offsets(cluster, &offsets);
        progress.add_members(group, descriptions.get(&group.name));
        progress.rows.retain(|partition, _| is_wanted(&partition.topic));
        progress.subscribed.retain(is_wanted);
        match offsets.has_hidden_topics {
            // Once the group is known to read the one topic, its other topics do not matter.
            _ if topic.is_some() && !progress.rows.is_empty() => progress.gap = None,
            Some(true) if topic.is_none() => progress.gap = Some(HIDDEN.to_owned()),
            None if may_hide_topics => progress.gap = Some(MAY_BE_HIDDEN.to_owned()),
            _ => {}
        }
        known.push((group, progress));
    }
    measure(cluster, &mut known).await?;

    let mut gaps = BTreeMap::<String, Vec<&str>>::new();
    let mut possible_readers = Vec::new();
    for (group, progress) in known {
        let are_members_hidden = matches!(descriptions.get(&group.name), Some(Answer::Hidden(_)));
        if topic.is_some() && are_members_hidden && progress.rows.is_empty() {
            // The group may read the topic without having committed, so a list of its readers may lack an entry.
            possible_readers.push(group.name.as_str());
        } else if let Some(gap) = &progress.gap {
            gaps.entry(gap.clone()).or_default().push(&group.name);
        }
        answers.insert(group.name.clone(), Answer::Known(progress));
    }
    if !possible_readers.is_empty() {
        cluster.missing().add_entries(format!("the topics of these groups: {}", first_few(possible_readers)), &HIDDEN);
    }
    for (reason, names) in gaps {
        cluster.missing().add_detail(format!("a part of the lag of these groups: {}", first_few(names)), &reason);
    }
    Ok(answers)
}

/// Adds the subscribed partitions that have no row yet, and then the ends and the lags of all partitions.
async fn measure(cluster: &mut Cluster, all: &mut [(&ListedGroup, Progress)]) -> Result<(), ToolError> {
    // Look up all topics at once, so that the leaders of all rows are cached.
    let mut topics = BTreeSet::new();
    for (_, progress) in all.iter() {
        topics.extend(progress.subscribed.iter().cloned());
        topics.extend(leaders::by_topic(progress.rows.keys()).into_keys());
    }
    let counts = leaders::partition_counts(cluster, &topics).await?;
    let mut wanted = BTreeMap::new();
    for (_, progress) in all.iter_mut() {
        progress.add_subscribed_partitions(&counts);
        wanted.extend(leaders::at(progress.rows.keys(), LATEST));
    }
    let ends = leaders::list_offsets(cluster, &wanted, false).await?;
    cluster.missing().add_partitions("the lag and end offsets", true, leaders::failures(&ends));

    let mut uncommitted = BTreeMap::new();
    for (_, progress) in all.iter() {
        for (partition, row) in &progress.rows {
            if row.committed_offset.is_none() && matches!(ends.get(partition), Some(Ok(_))) {
                uncommitted.insert(partition.clone(), EARLIEST);
            }
        }
    }
    let starts = leaders::list_offsets(cluster, &uncommitted, false).await?;
    for (group, progress) in all.iter_mut() {
        progress.add_lags(group, &starts, &ends);
    }
    time_lag::add(cluster, all).await;
    Ok(())
}
