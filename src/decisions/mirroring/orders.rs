//! The orders that the tools send to a broker, and their answers. They travel in a tagged field of DescribeCluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ComparedReplica, Notice, Settings, State, Subject};

/// An order. If `topics` is empty, the order applies to the whole mirror. The type does not implement `Debug`, because
/// `Create` contains passwords.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)] // Each variant explains its fields.
pub enum Order {
    /// Creates a mirror. With `replaces`, gives an existing mirror new settings instead. The answer is an
    /// [`Answer::Plan`]. `client` has a Kafka client's settings for TLS and SASL, which must not refer to any file.
    Create {
        mirror: String,
        settings: Box<Settings>,
        client: BTreeMap<String, String>,
        replaces: bool,
        is_dry_run: bool,
    },
    /// Asks for [`Answer::Mirrors`]. With `is_local`, the broker reports only what it knows itself, without asking the
    /// other brokers. With `asks_source`, it also asks the source, and adds a [`SourceView`].
    Describe {
        mirror: Option<String>,
        is_local: bool,
        #[serde(default)]
        asks_source: bool,
    },
    /// Suspends the copying until a `Resume`.
    Pause { mirror: String, topics: Vec<String> },
    /// Resumes the copying after a `Pause`.
    Resume { mirror: String, topics: Vec<String> },
    /// Makes one attempt to begin a planned stop, which loses no records. If the stop has not begun, the answer is
    /// [`Answer::Waiting`] or [`Answer::Elsewhere`].
    Promote { mirror: String, topics: Vec<String> },
    /// Asks for the [`Answer::Verdict`] of a promotion, and changes nothing. This is a separate order rather than a
    /// flag of `Promote`, because an earlier release would ignore the flag and really promote.
    Rehearse { mirror: String, topics: Vec<String> },
    /// Empties these topics, and copies the source's topics of the same names from the beginning.
    Refill { mirror: String, topics: Vec<String>, is_dry_run: bool },
    /// Begins the stop without asking the source. The cluster then opens the topics for writes by itself.
    Failover { mirror: String, topics: Vec<String> },
    /// Deletes a mirror whose topics have all stopped or were deleted.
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
    /// The order must be repeated, because these obstacles remain.
    Waiting(Vec<String>),
    /// Send the order to this broker.
    Elsewhere(i32),
    /// What a promotion would find.
    Verdict(Verdict),
}

/// What an attempt to promote has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The obstacles that the promotion must wait for.
    pub obstacles: Vec<String>,
    /// What the operator should know.
    pub warnings: Vec<String>,
}

/// What the source has at this moment, but this cluster lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceView {
    /// The selected topics that are missing here, or that have fewer partitions here.
    pub uncopied: Vec<Uncopied>,
    /// The source's records that lie beyond the end of the copies that have stopped.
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
    /// The partition index.
    pub partition: i32,
    /// The first offset.
    pub from: i64,
    /// The offset after the last.
    pub end: i64,
    /// The end of the copy, if these offsets begin below it. That happens if the stop has aborted transactions, which
    /// the source may have committed.
    pub repeats_below: Option<i64>,
}

/// What a mirror finds at its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The source's cluster id.
    pub source_cluster_id: String,
    /// The selected topics that the mirror's login may see.
    pub topics: Vec<PlannedTopic>,
    /// The selected groups that the mirror's login may see.
    pub groups: Vec<String>,
    /// The problems that do not concern a single topic.
    pub problems: Vec<String>,
}

/// A topic at the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedTopic {
    /// The name.
    pub name: String,
    /// The number of partitions.
    pub partitions: usize,
    /// Why the topic cannot be copied, if it cannot.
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
    /// The state of the mirror, which says whether it takes on new topics.
    pub state: State,
    /// Its topics, by name.
    pub topics: Vec<TopicStatus>,
    /// The problems that do not concern a single partition.
    pub problems: Vec<String>,
    /// The time since the offsets of all groups were last copied, if that is known.
    pub offsets_age_ms: Option<u64>,
    /// For each entry of `problems` that is about a topic or a group: that topic or group.
    #[serde(default)]
    pub subjects: BTreeMap<String, Subject>,
    /// The ways in which this cluster will differ from the source after a stop.
    #[serde(default)]
    pub warnings: Vec<Notice>,
    /// The replicas that have been compared with the source because their partition may have missed deletes.
    #[serde(default, rename = "sieved")]
    pub compared: Vec<ComparedReplica>,
    /// What the source has and this cluster lacks. It is set only if the order had `asks_source`.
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
    /// The partitions by index. An entry is `None` if no leader has answered for it.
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
    /// True if all in-sync replicas also have a stop record from this leader epoch.
    #[serde(rename = "is_sealed")]
    pub has_stop_record: bool,
    /// The time since the copy last had all of the source's records. If that is not known, the age of the copy's last
    /// record.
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
    /// True if the copy may have missed tombstones or markers for good, as stored in the topic's [`Tag`](crate::Tag).
    pub may_lack_deletes: bool,
    /// True while the partition has a [`Mark::MayLackTombstones`](crate::Mark::MayLackTombstones).
    #[serde(default)]
    #[serde(rename = "is_doubted")]
    pub awaits_comparison: bool,
    /// The number of offsets that the copy has skipped: its [`Mark::Skipped`](crate::Mark::Skipped).
    #[serde(default)]
    pub skipped: i64,
    /// The end of the log before the stop added its markers.
    pub copied_end: Option<i64>,
    /// The number of open transactions that the stop has aborted.
    pub aborted_transactions: usize,
    /// The first offset of those transactions.
    #[serde(default)]
    pub aborted_from: Option<i64>,
}

impl PartitionStatus {
    /// Returns the number of offsets that the copy lacks, if that is known.
    pub fn lag(&self) -> Option<i64> {
        self.progress.source_end.map(|end| end.saturating_sub(self.progress.copied_end.unwrap_or(self.end)).max(0))
    }

    /// Explains why the copy is not yet equal to the source, or returns `None` if it is. `end` is the source's end
    /// offset, and `is_stable` is false if a transaction is open at the source.
    pub fn lack(&self, end: i64, is_stable: bool) -> Option<String> {
        Some(match &self.progress.problem {
            Some(problem) => problem.clone(),
            None if self.end + 1 == end => "1 offset is left to copy".to_owned(),
            None if self.end < end => format!("{} offsets are left to copy", end - self.end),
            None if self.end > end => "producers still write to the source".to_owned(),
            None if self.progress.source_end.is_none() => {
                "its last records have not been compared with the source's yet".to_owned()
            }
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

    /// Removes everything that names a topic or a group for which `may_see` returns false.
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
        // Keep the order of the warnings, because the most important ones come first.
        for warning in other.warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
        self.compared.extend(other.compared);
        self.problems.extend(other.problems);
        self.problems.sort();
        self.problems.dedup();
        self.offsets_age_ms = self.offsets_age_ms.into_iter().chain(other.offsets_age_ms).min();
    }
}
