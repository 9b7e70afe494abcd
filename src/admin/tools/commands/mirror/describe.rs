//! `ottla mirror list` and `ottla mirror describe`.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::joined;
use mirroring::{MirrorStatus, State, Uncopied};
use model::ErrorCode;
use serde::Serialize;

use super::wait::Wait;
use super::{Target, selection};
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;
use crate::frame::report::{Report, Table, bar, lines};
use crate::queries::mirror::status::{DescribedMirror, MirroredTopic, NO_LEADER, mirrors};

/// The time that a response from the source cluster may take to arrive. A response that arrives sooner than this after
/// the command's start may have been sent before the start. Its end offset may lack records that `--wait` must wait
/// for, so it is not used.
const IN_FLIGHT_MS: u64 = 500;

/// The options of `ottla mirror describe`.
#[derive(Debug, clap::Args)]
pub struct DescribeArgs {
    #[command(flatten)]
    target: Target,
    /// Shows each partition.
    #[arg(long)]
    partitions: bool,
    /// First waits until the mirror has copied all records that the source had when the command started.
    ///
    /// Exits with code 1 if a topic is paused, has failed, or cannot be copied because another topic here has its name.
    #[arg(long)]
    wait: bool,
    /// Stops waiting after this time, such as 10m, and exits with code 1.
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = crate::frame::time::parse_duration)]
    max_wait: Option<i64>,
}

/// The output of `ottla mirror list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MirrorList {
    mirrors: Vec<DescribedMirror>,
}

pub async fn list(cluster: &mut Cluster) -> Result<Report, ToolError> {
    let mirrors = mirrors(cluster).await?;
    let mut table = Table::new(["MIRROR", "STATE", "SOURCE", "TOPICS", "LAG", "BEHIND", "PROBLEMS"]);
    for mirror in &mirrors {
        table.row([
            mirror.name.clone(),
            mirror.state.to_owned(),
            mirror.source.clone(),
            mirror.topics.len().to_string(),
            joined(mirror.lag),
            joined(mirror.lag_ms.map(seconds)),
            mirror.all_problems().len().to_string(),
        ]);
    }
    Ok(Report::new(table.to_string(), &MirrorList { mirrors }))
}

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    if !args.wait {
        let mut mirror = selection::status(cluster, &args.target).await?;
        // Contact the source cluster only if a topic has stopped, to find the records that were not copied. An
        // unhealthy source must not delay the description of a running mirror.
        if mirror.topics.iter().any(|topic| topic.state == State::Stopped) {
            mirror = selection::matching(cluster, &args.target, true).await?.0;
        }
        let remedies = DescribedMirror::new(&mirror).remedies(cluster);
        return Ok(report(&mirror, args.partitions).with_warnings(remedies));
    }
    let mut wait = Wait::new(args.max_wait);
    let mut goals = Goals::default();
    let mut asks_source = false;
    loop {
        let waited_ms = wait.started.elapsed_ms();
        let (mirror, unmatched) = selection::matching(cluster, &args.target, asks_source).await?;
        let error = match goals.unreached(&mirror, waited_ms) {
            Ok(reasons) if reasons.is_empty() && unmatched.is_empty() && asks_source => None,
            // The topics that exist in this cluster have caught up. Now ask the source cluster, because it may have
            // further topics that the mirror has not created here yet.
            Ok(reasons) if reasons.is_empty() && unmatched.is_empty() => {
                asks_source = true;
                continue;
            }
            Ok(mut reasons) => {
                asks_source = mirror.topics.is_empty();
                reasons.extend(unmatched.iter().map(|topic| format!("the mirror has no topic {topic}")));
                reasons.extend(mirror.problems.iter().cloned());
                let Err(error) = wait.because(reasons).await else { continue };
                Some(error)
            }
            Err(reason) => Some(ToolError::kafka(ErrorCode::InvalidRequest, reason)),
        };
        return Ok(report(&mirror, args.partitions).ended_by(error));
    }
}

/// The offsets that `--wait` waits for: for each partition, the first end offset that the source reports after the
/// command's start. Waiting for a lag of zero would not work, because under load there may be no moment at which all
/// partitions have caught up.
#[derive(Default)]
pub(super) struct Goals(BTreeMap<(String, usize), i64>);

impl Goals {
    /// Returns a line for each topic that is behind. Fails with the reason if waiting cannot help.
    pub(super) fn unreached(&mut self, mirror: &MirrorStatus, waited_ms: u64) -> Result<Vec<String>, String> {
        let mut reasons = Vec::new();
        if mirror.state == State::Mirroring && mirror.topics.is_empty() {
            reasons.push("the mirror has no topics yet".to_owned());
        }
        let is_running = mirror.topics.is_empty() || mirror.topics.iter().any(|topic| !topic.state.has_ended());
        if let Some(view) = &mirror.at_source
            && mirror.state == State::Mirroring
        {
            if is_running && let Some(problem) = &view.problem {
                reasons.push(format!("the source does not list its topics: {problem}"));
            }
            for Uncopied { topic, is_name_taken } in &view.uncopied {
                if *is_name_taken {
                    return Err(format!("{topic} is not copied, because another topic here has that name"));
                }
                reasons.push(format!("{topic}: it is not here yet with all its partitions"));
            }
        }
        for topic in mirror.topics.iter().filter(|topic| !topic.state.has_ended()) {
            if topic.state == State::Paused {
                return Err(format!("{} is paused: run `ottla mirror resume` first", topic.name));
            }
            let (mut is_behind, mut problem) = (false, None);
            for (index, partition) in topic.partitions.iter().enumerate() {
                let Some(partition) = partition else {
                    (is_behind, problem) = (true, Some(NO_LEADER));
                    continue;
                };
                if partition.progress.has_failed {
                    return Err(format!("{}-{index} has failed", topic.name));
                }
                let is_fresh = partition.lag_ms.saturating_add(IN_FLIGHT_MS) <= waited_ms;
                is_behind |= match partition.progress.source_end {
                    Some(end) if is_fresh => partition.end < *self.0.entry((topic.name.clone(), index)).or_insert(end),
                    _ => true,
                };
                problem = problem.or(partition.progress.problem.as_deref());
            }
            if is_behind {
                let reason = problem.map_or_else(|| progress(&MirroredTopic::new(topic)), str::to_owned);
                reasons.push(format!("{}: {reason}", topic.name));
            }
        }
        Ok(reasons)
    }
}

fn progress(topic: &MirroredTopic) -> String {
    match (topic.lag, topic.percent_copied) {
        (None, _) => "its last records have not been compared with the source's yet".to_owned(),
        (Some(0), _) => "the source has not answered yet".to_owned(),
        (Some(1), None) => "1 offset is left to copy".to_owned(),
        (Some(1), Some(percent)) => format!("{}, 1 offset is left to copy", bar(percent)),
        (Some(lag), None) => format!("{lag} offsets are left to copy"),
        (Some(lag), Some(percent)) => format!("{}, {lag} offsets are left to copy", bar(percent)),
    }
}

pub(super) fn seconds(ms: u64) -> String {
    format!("{}.{}s", ms / 1_000, ms % 1_000 / 100)
}

pub(super) fn offsets_line(age_ms: Option<u64>) -> String {
    match age_ms {
        Some(ms) => format!("group offsets: copied {} ago", seconds(ms)),
        None => "group offsets: no complete copy is known".to_owned(),
    }
}

pub(super) fn report(status: &MirrorStatus, has_partitions: bool) -> Report {
    let mirror = DescribedMirror::new(status);
    let mut text = lines([
        format!("mirror: {} ({})", mirror.name, mirror.state),
        format!("source: {} (cluster {})", mirror.source, mirror.source_cluster_id),
        format!("options: {}", Vec::from_iter(mirror.options.iter().map(|word| shell_word(word))).join(" ")),
    ]);
    if !status.state.has_ended() {
        text += &lines([offsets_line(mirror.offsets_age_ms)]);
    }
    let table = if has_partitions { partition_table(&mirror.topics) } else { topic_table(&mirror.topics) };
    text += &format!("\n{table}");
    text += &lines(mirror.all_problems().iter().map(|problem| format!("problem: {problem}")));
    text += &lines(mirror.warnings.iter().map(|warning| format!("warning: {warning}")));
    Report::new(text, &mirror)
}

fn topic_table(topics: &[MirroredTopic]) -> Table {
    let mut table = Table::new(["TOPIC", "STATE", "PARTITIONS", "LAG", "BEHIND"]);
    if topics.iter().any(|topic| topic.percent_copied.is_some()) {
        table.add_columns(["COPIED"]);
    }
    for topic in topics {
        table.row([
            topic.name.clone(),
            topic.state.to_owned(),
            topic.partitions.len().to_string(),
            joined(topic.lag),
            joined(topic.lag_ms.map(seconds)),
            joined(topic.percent_copied.map(bar)),
        ]);
    }
    table
}

fn partition_table(topics: &[MirroredTopic]) -> Table {
    let mut table = Table::new(["TOPIC", "PARTITION", "STATE", "LEADER", "END", "SOURCE-END", "LAG", "BEHIND"]);
    for topic in topics {
        for partition in &topic.partitions {
            table.row([
                topic.name.clone(),
                partition.partition.to_string(),
                if partition.has_failed { "failed" } else { topic.state }.to_owned(),
                joined(partition.leader),
                joined(partition.end_offset),
                joined(partition.source_end_offset),
                joined(partition.lag),
                joined(partition.lag_ms.map(seconds)),
            ]);
        }
    }
    table
}
