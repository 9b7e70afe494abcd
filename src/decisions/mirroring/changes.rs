//! The changes that brokers ask the controller to make. They travel in a tagged field of an AllocateProducerIds
//! request. It is safe to repeat a change.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Definition, Durability, State};

/// A change to the metadata. The first field of each variant is the name of the mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)] // Each variant explains its fields.
pub enum Change {
    /// Creates a mirror. With `replaces`, gives an existing mirror new settings instead.
    Define { mirror: String, definition: Box<Definition>, replaces: bool },
    /// Deletes a mirror whose topics have all stopped.
    Delete { mirror: String },
    /// Creates topics, or changes their partition counts and configs. The controller handles only as many topics as fit
    /// in one batch of records.
    Copy { mirror: String, topics: Vec<TopicCopy> },
    /// Finds out which topics a `Copy` would refuse, and changes nothing. This is not a flag of `Copy`, because an
    /// earlier release would ignore the flag.
    TryCopy { mirror: String, topics: Vec<TopicCopy> },
    /// Raises the leader epochs of partitions, and the cluster's next producer id, above the given values. Each entry
    /// of `epochs` has a topic, a partition and an epoch.
    Raise { mirror: String, epochs: Vec<(String, i32, i32)>, producer_id: i64 },
    /// Stores the offsets that partitions are about to skip to. `ends` has the log end offset of each of these
    /// partitions.
    Skip {
        mirror: String,
        starts: Vec<(Leadership, i64)>,
        #[serde(default)]
        ends: Vec<i64>,
    },
    /// Stores a [`Mark::MayLackTombstones`](crate::Mark::MayLackTombstones).
    #[serde(rename = "doubt")]
    MayLackTombstones { mirror: String, by: Leadership, below: i64 },
    /// Removes the `MayLackTombstones` mark of each partition whose replicas have all been compared with the source.
    Trust {
        mirror: String,
        #[serde(rename = "sieved")]
        compared: Vec<ComparedReplica>,
    },
    /// Stores the [`Mark::Diverged`](crate::Mark::Diverged) of each of these partitions. `None` removes the mark.
    Diverged { mirror: String, ends: Vec<(Leadership, Option<i64>)> },
    /// Sets [`Tag::is_orphan`](crate::Tag::is_orphan) for the topics that have these ids in this cluster.
    Orphan { mirror: String, topic_ids: Vec<String> },
    /// Sets [`Tag::is_second_hand`](crate::Tag::is_second_hand) for the topic that has this id in this cluster. The
    /// records that were copied so far are marked for a comparison with the source.
    SecondHand { mirror: String, topic_id: String },
    /// Records that a partition is about to continue past a gap that may have held tombstones or markers, without a
    /// later comparison with the source.
    SkipDeletes { mirror: String, by: Leadership },
    /// Pauses, resumes or begins to stop `topics`. If `topics` is empty, this applies to the mirror and all its topics.
    Move { mirror: String, topics: Vec<String>, to: State },
    /// Opens stopping topics for writes. `topics` lists, for each partition, the leader epoch in which its stop record
    /// was written. A topic is opened only if none of these epochs has changed since. `ends` has the offsets at which
    /// the copied records end. `aborted` has the partitions that get a [`Mark::Aborted`](crate::Mark::Aborted), each
    /// with the offset for that mark. `configs` has the [`StricterConfigs`](crate::StricterConfigs) that the topics
    /// get, as far as the cluster's rules allow.
    Open {
        mirror: String,
        topics: Vec<(String, Vec<i32>)>,
        #[serde(default)]
        ends: BTreeMap<String, Vec<i64>>,
        #[serde(default)]
        aborted: BTreeMap<String, Vec<(i32, i64)>>,
        #[serde(default)]
        configs: BTreeMap<String, config::Settings>,
    },
}

/// A replica that has been compared with the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedReplica {
    /// The id of the topic in this cluster.
    pub topic_id: String,
    /// The partition index.
    pub partition: i32,
    /// The broker that has the replica.
    pub broker: i32,
    /// Below this offset, the replica has no record that the source has compacted away.
    pub below: i64,
}

/// A partition, with the leader epoch of the broker that asks for a change. The controller ignores the change if that
/// epoch is over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The id of the topic in this cluster.
    pub topic_id: String,
    /// The partition index.
    pub partition: i32,
    /// The leader epoch.
    pub epoch: i32,
}

/// The topics that could not be changed, each with the reason.
pub type Changed = Vec<(String, String)>;

/// The desired state of a mirrored topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCopy {
    /// The name.
    pub name: String,
    /// The id at the source.
    pub source_id: String,
    /// The number of partitions.
    pub partitions: i32,
    /// The replication factor. It is used only for a new topic.
    pub replication_factor: i16,
    /// The current time. A new topic stores it as its creation time.
    #[serde(default)]
    pub now_ms: i64,
    /// The current time minus the topic's `delete.retention.ms` before this change. Older tombstones may already have
    /// expired, so the topic stores this time if that config changes (see `Backlog::horizon`).
    #[serde(default)]
    pub horizon_ms: i64,
    /// The configs to set or to remove.
    pub configs: BTreeMap<String, Option<String>>,
    /// The id of the existing copy, if it is to be replaced by an empty topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The durability of the source's topic, to be stored in the copy's tag.
    pub source_durability: Durability,
}
