//! What the tools ask of a broker, in a DescribeCluster request.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ComparedReplica, Notice, Settings, State, Subject};

/// An order. Empty `topics` stand for the whole mirror. There is no `Debug`, because one has passwords.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)] // Each variant explains its fields.
pub enum Order {
    /// Creates a mirror, or with `replaces` gives one new settings, and gives an [`Answer::Plan`]. `client` has a Kafka
    /// client's settings for TLS and SASL, which must name no file.
    Create {
        mirror: String,
        settings: Box<Settings>,
        client: BTreeMap<String, String>,
        replaces: bool,
        is_dry_run: bool,
    },
    /// Gives [`Answer::Mirrors`]. With `is_local`, the broker asks no other. With `asks_source`, it adds a
    /// [`SourceView`].
    Describe {
        mirror: Option<String>,
        is_local: bool,
        #[serde(default)]
        asks_source: bool,
    },
    /// Stops copying for now.
    Pause { mirror: String, topics: Vec<String> },
    /// Copies again.
    Resume { mirror: String, topics: Vec<String> },
    /// Tries once to begin the stop without a loss. Gives [`Answer::Waiting`] or [`Answer::Elsewhere`] if it has not.
    Promote { mirror: String, topics: Vec<String> },
    /// Gives the [`Answer::Verdict`] of a promotion, and changes nothing. It is no field of `Promote`, because an earlier
    /// release would ignore that.
    Rehearse { mirror: String, topics: Vec<String> },
    /// Empties these topics, and copies what the source has under their names.
    Refill { mirror: String, topics: Vec<String>, is_dry_run: bool },
    /// Begins the stop without asking the source. The cluster then opens the topics by itself.
    Failover { mirror: String, topics: Vec<String> },
    /// Forgets a mirror whose topics have all stopped or were deleted.
    Delete { mirror: String },
}

/// The answer to an [`Order`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The order was carried out, with these warnings.
    Done(Vec<String>),
    /// What a mirror copies.
    Plan(Plan),
    /// The state of mirrors.
    Mirrors(Vec<MirrorStatus>),
    /// Repeat the order: these things are still in its way.
    Waiting(Vec<String>),
    /// Send the order to this broker.
    Elsewhere(i32),
    /// What a promotion would find.
    Verdict(Verdict),
}

/// What an attempt to promote has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// What it must wait for.
    pub obstacles: Vec<String>,
    /// What the operator should know.
    pub warnings: Vec<String>,
}

/// What the source has at this moment, and this cluster lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceView {
    /// The selected topics that are not here with all their partitions.
    pub uncopied: Vec<Uncopied>,
    /// The records beyond the copies that have stopped.
    pub remainders: Vec<Remainder>,
    /// Why the source could not be asked.
    pub problem: Option<String>,
}

/// A selected topic that is not being copied in full.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncopied {
    /// The name.
    pub topic: String,
    /// True if another topic here has that name.
    pub is_name_taken: bool,
}

/// Offsets that only the source has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remainder {
    /// The topic.
    pub topic: String,
    /// The index.
    pub partition: i32,
    /// The first offset.
    pub from: i64,
    /// The offset after the last.
    pub end: i64,
    /// The end of the copy, if they begin before it because the stop has aborted transactions.
    pub repeats_below: Option<i64>,
}

/// What a mirror finds at its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The source's cluster id.
    pub source_cluster_id: String,
    /// The selected topics that the login may see.
    pub topics: Vec<PlannedTopic>,
    /// The same for groups.
    pub groups: Vec<String>,
    /// What fails, apart from single topics.
    pub problems: Vec<String>,
}

/// A topic at the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedTopic {
    /// The name.
    pub name: String,
    /// The number of partitions.
    pub partitions: usize,
    /// Why it cannot be copied.
    pub problem: Option<String>,
}

/// A mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorStatus {
    /// The name.
    pub name: String,
    /// Its settings.
    pub settings: Settings,
    /// The source's cluster id.
    pub source_cluster_id: String,
    /// Whether it takes on new topics.
    pub state: State,
    /// Its topics, by name.
    pub topics: Vec<TopicStatus>,
    /// What fails, apart from single partitions.
    pub problems: Vec<String>,
    /// The time since the offsets of all groups were last copied, if that is known.
    pub offsets_age_ms: Option<u64>,
    /// What those of `problems` name that are about a topic or a group.
    #[serde(default)]
    pub subjects: BTreeMap<String, Subject>,
    /// What will not be as at the source after a stop.
    #[serde(default)]
    pub warnings: Vec<Notice>,
    /// The replicas of marked partitions that have been compared with the source.
    #[serde(default, rename = "sieved")]
    pub compared: Vec<ComparedReplica>,
    /// Only if it was asked for.
    #[serde(default)]
    pub at_source: Option<SourceView>,
}

/// A mirrored topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicStatus {
    /// The name.
    pub name: String,
    /// The state.
    pub state: State,
    /// By index; `None` if no leader has answered.
    pub partitions: Vec<Option<PartitionStatus>>,
}

/// A mirrored partition, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionStatus {
    /// The leader.
    pub leader: i32,
    /// Its epoch.
    pub leader_epoch: i32,
    /// The log start offset.
    pub start: i64,
    /// The offset up to which all in-sync replicas have the copy.
    pub end: i64,
    /// True if they also have the end of the mirror, from this leader epoch.
    pub is_sealed: bool,
    /// The time since the copy was known to have all that the source has, or else the age of its last record.
    pub lag_ms: u64,
    /// What this leader has seen.
    pub progress: Progress,
}

/// What the leader of a mirrored partition keeps in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The source's high watermark, when it last answered.
    pub source_end: Option<i64>,
    /// Why nothing is being copied.
    pub problem: Option<String>,
    /// True if the copy no longer fits the source.
    pub has_failed: bool,
    /// As in the topic's [`Tag`](crate::Tag).
    pub may_lack_deletes: bool,
    /// True while it has a [`Mark::MayLackTombstones`](crate::Mark::MayLackTombstones).
    #[serde(default)]
    #[serde(rename = "is_doubted")]
    pub awaits_comparison: bool,
    /// Its [`Mark::Skipped`](crate::Mark::Skipped).
    #[serde(default)]
    pub skipped: i64,
    /// The end of the log before the stop added its markers.
    pub copied_end: Option<i64>,
    /// The number of open transactions that the stop has aborted.
    pub aborted_transactions: usize,
    /// Their first offset.
    #[serde(default)]
    pub aborted_from: Option<i64>,
}

impl PartitionStatus {
    /// Returns the number of offsets that the copy lacks, if that is known.
    pub fn lag(&self) -> Option<i64> {
        self.progress.source_end.map(|end| end.saturating_sub(self.progress.copied_end.unwrap_or(self.end)).max(0))
    }

    /// Says why this is not all that the source has, whose log ends at `end` and may have an open transaction.
    pub fn lack(&self, end: i64, is_stable: bool) -> Option<String> {
        Some(match &self.progress.problem {
            Some(problem) => problem.clone(),
            None if self.end < end => format!("{} offsets are left to copy", end - self.end),
            None if self.end > end => "producers still write to the source".to_owned(),
            None if self.progress.source_end.is_none() => "its leader has not heard from the source yet".to_owned(),
            None if self.progress.awaits_comparison => {
                "not all of its replicas have dropped the records that the source has compacted away".to_owned()
            }
            None if !is_stable => "a transaction is open at the source".to_owned(),
            None => return None,
        })
    }
}

impl MirrorStatus {
    /// Adds a problem.
    pub fn add_problem(&mut self, Notice { subject, text }: Notice) {
        if subject != Subject::Mirror {
            self.subjects.insert(text.clone(), subject);
        }
        self.problems.push(text);
    }

    /// Removes all that names a topic or a group for which `may_see` is false.
    pub fn keep_visible(&mut self, may_see: impl Fn(&Subject) -> bool) {
        let may_see_topic = |name: &String| may_see(&Subject::Topic(name.clone()));
        self.topics.retain(|topic| may_see_topic(&topic.name));
        self.problems.retain(|problem| self.subjects.get(problem).is_none_or(&may_see));
        self.subjects.retain(|_, subject| may_see(subject));
        self.warnings.retain(|warning| may_see(&warning.subject));
        self.compared.clear();
        if let Some(view) = &mut self.at_source {
            view.uncopied.retain(|it| may_see_topic(&it.topic));
            view.remainders.retain(|it| may_see_topic(&it.topic));
        }
    }

    /// Adds what another broker knows.
    pub fn merge(&mut self, other: Self) {
        for theirs in other.topics {
            let Ok(at) = self.topics.binary_search_by(|topic| topic.name.cmp(&theirs.name)) else { continue };
            for (ours, theirs) in self.topics[at].partitions.iter_mut().zip(theirs.partitions) {
                let epoch = |status: &Option<PartitionStatus>| status.as_ref().map(|it| it.leader_epoch);
                if epoch(&theirs) > epoch(ours) {
                    *ours = theirs;
                }
            }
        }
        self.subjects.extend(other.subjects);
        self.warnings.extend(other.warnings);
        self.warnings.sort();
        self.warnings.dedup();
        self.compared.extend(other.compared);
        self.problems.extend(other.problems);
        self.problems.sort();
        self.problems.dedup();
        self.offsets_age_ms = self.offsets_age_ms.into_iter().chain(other.offsets_age_ms).min();
    }
}
