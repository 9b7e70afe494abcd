//! The state of mirrors, as the commands and the console show it.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::joined;
use host::task::compiled_once;
use mirroring::{MirrorStatus, PartitionStatus, State, TopicStatus};
use serde::Serialize;

use super::remainders::{self, SourceRecords};
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;

pub const NO_LEADER: &str = "no leader has answered";

/// A mirror.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedMirror {
    /// The name.
    pub name: String,
    /// `mirroring`, `paused` or `stopped`. New topics of the source are picked up only in the state `mirroring`.
    pub state: &'static str,
    /// The addresses of the source cluster's brokers.
    pub source: String,
    /// The cluster id of the source.
    pub source_cluster_id: String,
    /// The mirror's settings, as options of `ottla mirror create`. `--from` and `--from-config` are left out.
    pub options: Vec<String>,
    /// The total lag of the topics that are `mirroring` or `paused`, in offsets; null if a lag is unknown, or if there
    /// is no such topic.
    pub lag: Option<i64>,
    /// The highest `lag_ms` of the topics that are `mirroring` or `paused`.
    pub lag_ms: Option<u64>,
    /// The time since the offsets of all groups were last copied; null if unknown.
    pub offsets_age_ms: Option<u64>,
    /// The problems of the mirror as a whole. The problem of a single partition is in `topics`.
    pub problems: Vec<String>,
    /// The ways in which this cluster differs from the source, although nothing is failing.
    pub warnings: Vec<String>,
    /// For the topics that have stopped, the records that exist only at the source; null if the source was not asked,
    /// or has not answered.
    pub only_at_source: Option<Vec<SourceRecords>>,
    /// The topics, by name.
    pub topics: Vec<MirroredTopic>,
}

/// A topic of a mirror.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MirroredTopic {
    /// The name.
    pub name: String,
    /// `mirroring`, `paused`, `stopping` or `stopped`. Producers can write to the topic only in the state `stopped`.
    pub state: &'static str,
    /// The total lag of the partitions, in offsets; null if a lag is unknown.
    pub lag: Option<i64>,
    /// The highest `lag_ms` of the partitions.
    pub lag_ms: Option<u64>,
    /// The percentage of the source's offsets that is copied; null if it is unknown, or 99 or more.
    pub percent_copied: Option<i64>,
    /// The partitions, by index.
    pub partitions: Vec<MirroredPartition>,
}

/// A partition of a mirror.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MirroredPartition {
    /// The index.
    pub partition: usize,
    /// The leader in this cluster; null if none has answered.
    pub leader: Option<i32>,
    /// The offset up to which all in-sync replicas in this cluster have the records.
    pub end_offset: Option<i64>,
    /// The source's high watermark, as of its last response.
    pub source_end_offset: Option<i64>,
    /// `source_end_offset` minus `end_offset`; null if the copying has ended. Also null while the partition is paused or
    /// has a problem, because the source may have grown since its last response.
    pub lag: Option<i64>,
    /// The time since this partition last had all of the source's records. If its leader has never caught up, this is
    /// at least the age of the last copied record.
    pub lag_ms: Option<u64>,
    /// Why nothing is being copied.
    pub problem: Option<String>,
    /// True if the partition has diverged from the source, so that the copying cannot continue.
    pub has_failed: bool,
    /// The number of offsets that the source has deleted before they were copied; null if no leader has answered.
    pub skipped: Option<i64>,
}

/// Returns all mirrors.
///
/// # Errors
/// The client may not describe the cluster, or the broker runs no mirrors (UNSUPPORTED_VERSION).
#[compiled_once]
pub async fn mirrors(cluster: &mut Cluster) -> Result<Vec<DescribedMirror>, ToolError> {
    Ok(super::orders::statuses(cluster, None, false).await?.iter().map(DescribedMirror::new).collect())
}

impl DescribedMirror {
    /// Returns true if a topic has stopped, so that the source may have records which were never copied.
    pub fn has_stopped_topics(&self) -> bool {
        self.topics.iter().any(|topic| topic.state == State::Stopped.name())
    }

    /// Describes the mirror again, with the records that exist only at the source. A failure becomes a warning.
    #[compiled_once]
    pub async fn ask_source(&mut self, cluster: &mut Cluster) {
        match super::orders::statuses(cluster, Some(&self.name), true).await.as_deref() {
            Ok([status]) => *self = Self::new(status),
            _ => self.warnings.push("the source may have records that are not here, and has not answered".to_owned()),
        }
    }

    /// Says how to get the copying going again, for each reason why it stands still.
    pub fn remedies(&self, cluster: &Cluster) -> Vec<String> {
        let command = |verb: &str, topics: &[&MirroredTopic]| {
            let mut arguments = format!("mirror {verb} {}", shell_word(&self.name));
            for topic in topics {
                arguments += &format!(" --topic {}", shell_word(&topic.name));
            }
            command_line(cluster, &arguments)
        };
        let mut remedies = Vec::new();
        let paused = State::Paused.name();
        if self.state == paused || self.topics.iter().any(|topic| topic.state == paused) {
            remedies
                .push(format!("a paused topic's lag is unknown; `{}` continues the copying", command("resume", &[])));
        }
        let mut partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        if partitions.any(|it| it.problem.is_some() && !it.has_failed) {
            let source = &self.source;
            remedies
                .push(format!("the copying resumes when its problem is gone; check that the brokers reach {source}"));
        }
        let has_failed = |topic: &&MirroredTopic| topic.partitions.iter().any(|it| it.has_failed);
        let failed = Vec::from_iter(self.topics.iter().filter(has_failed));
        if !failed.is_empty() {
            remedies.push(format!(
                "for the failed topics, `{}` keeps the records here and ends the copying; `{}` deletes them and copies \
                 what the source has",
                command("failover", &failed),
                command("refill", &failed)
            ));
        }
        remedies
    }

    pub(crate) fn new(mirror: &MirrorStatus) -> Self {
        let topics = Vec::from_iter(mirror.topics.iter().map(MirroredTopic::new));
        let running = topics.iter().zip(&mirror.topics).filter(|(_, status)| !status.state.has_ended());
        Self {
            name: mirror.name.clone(),
            state: mirror.state.name(),
            source: mirror.settings.source.clone(),
            source_cluster_id: mirror.source_cluster_id.clone(),
            options: options(&mirror.settings),
            lag: total(running.map(|(topic, _)| topic.lag)),
            lag_ms: topics.iter().filter_map(|topic| topic.lag_ms).max(),
            offsets_age_ms: mirror.offsets_age_ms,
            problems: mirror.problems.clone(),
            warnings: mirror.warnings.iter().map(|it| it.text.clone()).chain(remainders::warnings(mirror)).collect(),
            only_at_source: remainders::only_at_source(mirror),
            topics,
        }
    }

    /// Returns the problems of the mirror and of its partitions. Partitions of a topic that have the same problem share
    /// a line.
    pub fn all_problems(&self) -> Vec<String> {
        let mut all = self.problems.clone();
        for topic in &self.topics {
            let mut found: BTreeMap<_, Vec<usize>> = BTreeMap::new();
            for partition in &topic.partitions {
                if let Some(problem) = &partition.problem {
                    found.entry((problem, partition.has_failed)).or_default().push(partition.partition);
                }
            }
            for ((problem, has_failed), indexes) in found {
                let verdict = if has_failed { " has failed" } else { "" };
                all.push(format!("{}:{}{verdict}: {problem}", topic.name, joined(indexes)));
            }
        }
        all
    }
}

impl MirroredTopic {
    pub(crate) fn new(topic: &TopicStatus) -> Self {
        let partition = |(index, status): (usize, &Option<PartitionStatus>)| {
            MirroredPartition::new(index, status.as_ref(), topic.state)
        };
        let partitions = Vec::from_iter(topic.partitions.iter().enumerate().map(partition));
        let lag = total(partitions.iter().map(|partition| partition.lag));
        let copied: i128 = topic.partitions.iter().flatten().map(|it| i128::from(it.end.abs_diff(it.start))).sum();
        let percent = lag.and_then(|lag| (copied * 100).checked_div(copied + i128::from(lag)));
        Self {
            name: topic.name.clone(),
            state: topic.state.name(),
            lag,
            lag_ms: partitions.iter().filter_map(|partition| partition.lag_ms).max(),
            percent_copied: percent.filter(|percent| *percent < 99).map(|percent| percent as i64),
            partitions,
        }
    }
}

impl MirroredPartition {
    fn new(partition: usize, status: Option<&PartitionStatus>, state: State) -> Self {
        let Some(status) = status else {
            return Self { partition, problem: Some(NO_LEADER.to_owned()), ..Self::default() };
        };
        let local = Self {
            partition,
            leader: Some(status.leader),
            end_offset: Some(status.end),
            skipped: Some(status.progress.skipped),
            ..Self::default()
        };
        if state.has_ended() {
            return local;
        }
        let follows_source = state != State::Paused && status.progress.problem.is_none();
        Self {
            source_end_offset: status.progress.source_end,
            lag: if follows_source { status.lag() } else { None },
            lag_ms: Some(status.lag_ms),
            problem: status.progress.problem.clone(),
            has_failed: status.progress.has_failed,
            ..local
        }
    }
}

fn total(lags: impl Iterator<Item = Option<i64>>) -> Option<i64> {
    lags.reduce(|sum, lag| Some(sum?.saturating_add(lag?))).flatten()
}

/// Returns the options of `ottla mirror create` that give these settings.
pub fn options(settings: &mirroring::Settings) -> Vec<String> {
    let mut words = Vec::new();
    for (kind, selection) in [("topics", &settings.topics), ("groups", &settings.groups)] {
        words.extend(selection.include.iter().map(|pattern| format!("--{kind}={pattern}")));
        words.extend(selection.exclude.iter().map(|pattern| format!("--exclude-{kind}={pattern}")));
    }
    words.extend(settings.copies_acls.then(|| "--acls".to_owned()));
    words.extend(settings.skips_deleted.then(|| "--skip-deleted".to_owned()));
    words.extend(settings.needs_no_schemas.then(|| "--without-schemas".to_owned()));
    words.extend(settings.max_bytes_per_second.map(|limit| format!("--throttle={limit}")));
    words.extend(settings.replication_factor.map(|factor| format!("--replication-factor={factor}")));
    words.push(format!("--refresh={}ms", settings.refresh_ms));
    words
}
