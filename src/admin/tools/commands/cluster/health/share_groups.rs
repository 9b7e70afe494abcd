//! Finds the share groups that start beyond the end of a partition.
//!
//! Such a group treats all offsets below its start as finished, so it ignores new records until the log has grown that
//! far. Its consumers get no error.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::{Answer, Gap, groups, offsets};
use client::cluster::Cluster;
use client::leaders::{self, LATEST};
use model::{InternalTopic, TopicPartition};
use sorting::Collect as _;

use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;
use crate::queries::partition::state::PartitionState;
use crate::queries::problem::{Problem, Severity, problem};

const WHAT: &str = "the start offsets";

/// Returns a problem for each share group that starts beyond the end of a partition. `served` are the partitions whose
/// leaders respond, and `brokers` are the brokers that do.
pub async fn beyond_the_end(
    cluster: &mut Cluster,
    brokers: &[i32],
    partitions: &[PartitionState],
    served: &[TopicPartition],
) -> Result<Vec<Problem>, ToolError> {
    let state_topic = InternalTopic::ShareState.name();
    let state_partitions = partitions.iter().filter(|it| it.topic == state_topic).count();
    if state_partitions == 0 {
        return Ok(Vec::new());
    }
    // A broker would wait a minute for a share coordinator that is down.
    if served.iter().filter(|it| it.topic.as_str() == state_topic).count() < state_partitions {
        let reason = format!("some partitions of {state_topic} cannot be read");
        cluster.missing().add_detail(format!("{WHAT} of share groups"), &reason);
        return Ok(Vec::new());
    }
    let served: BTreeSet<&TopicPartition> = served.iter().collect_set();
    let (groups, gaps) = groups::of_brokers(cluster, brokers.to_vec(), &["share"]).await.partial();
    for gap in gaps {
        if let Gap::Unreachable { broker, error } = gap {
            cluster.missing().add_detail(format!("the share groups of broker {broker}"), &error);
        }
    }
    let mut starts = BTreeMap::new();
    let mut denied = Vec::new();
    for (group, answer) in offsets::of(cluster, &Vec::from_iter(&groups)).await {
        match answer {
            Answer::Known(mut offsets) => {
                offsets.partitions.retain(|partition, _| served.contains(partition));
                cluster.missing().add_partitions(WHAT, true, leaders::failures(&offsets.partitions));
                starts.insert(group, offsets.partitions);
            }
            Answer::Absent => {}
            Answer::Hidden(error) => denied.push(error),
            Answer::Unreachable(error) => cluster.missing().add_detail(format!("{WHAT} of group {group}"), &error),
        }
    }
    if let Some(error) = denied.first() {
        cluster.missing().add_detail(format!("{WHAT} of {} of the share groups", denied.len()), error);
    }
    // Ask for the ends last. Otherwise a group that keeps up with its producers would seem to be ahead of them.
    let wanted = leaders::at(starts.values().flat_map(BTreeMap::keys), LATEST);
    let ends = leaders::list_offsets(cluster, &wanted, false).await?;
    cluster.missing().add_partitions("the end offsets", true, leaders::failures(&ends));

    let mut problems = Vec::new();
    for (group, progress) in starts {
        let mut ahead = Vec::new();
        for (partition, progress) in progress {
            if let (Ok(progress), Some(Ok(end))) = (progress, ends.get(&partition))
                && progress.offset > *end
            {
                ahead.push(Ahead { partition, start: progress.offset, end: *end });
            }
        }
        problems.extend(describe(cluster, &group, &ahead));
    }
    Ok(problems)
}

/// A partition in which a group starts beyond the end.
struct Ahead {
    partition: TopicPartition,
    start: i64,
    end: i64,
}

/// Returns the problem of a group, or `None` if `ahead` is empty.
fn describe(cluster: &Cluster, group: &str, ahead: &[Ahead]) -> Option<Problem> {
    let Ahead { partition, start, end } = ahead.first()?;
    let others = if ahead.len() > 1 { format!(" (and likewise in {} more)", ahead.len() - 1) } else { String::new() };
    let message =
        format!("starts at offset {start} of {partition}, which ends at {end}{others}, so it skips new records");
    let mut command = format!("{} -- {}", command_line(cluster, "group seek --to-earliest"), shell_word(group));
    for Ahead { partition, .. } in ahead {
        command += &format!(" {}:{}", partition.topic, partition.partition);
    }
    // Nothing tells from which offset on the group has skipped records, so only the earliest offset is safe.
    let advice = format!(
        "stop its members and run `{command}`, which delivers all records there again; to repeat fewer, use \
         --to-datetime with a time at which the group still worked"
    );
    let found = problem(Severity::Outage, format!("group {group}"), message, advice);
    Some(Problem { group: Some(group.to_owned()), ..found })
}
