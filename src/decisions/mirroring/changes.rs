//! What brokers ask of the controller, in an AllocateProducerIds request. Each change can be repeated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Definition, State};

/// A change to the metadata. Its first field is the name of the mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)] // Each variant explains its fields.
pub enum Change {
    /// Creates a mirror, or with `replaces` gives one new settings.
    Define { mirror: String, definition: Box<Definition>, replaces: bool },
    /// Forgets a mirror whose topics have all stopped.
    Delete { mirror: String },
    /// Creates topics, or changes their partitions and configs, as far as one batch of records goes.
    Copy { mirror: String, topics: Vec<TopicCopy> },
    /// Raises the leader epochs of partitions, and the next producer id, above these.
    Raise { mirror: String, epochs: Vec<(String, i32, i32)>, producer_id: i64 },
    /// Stores the offsets that partitions are about to skip to. `ends` has the end of each one's log.
    Skip {
        mirror: String,
        starts: Vec<(Leadership, i64)>,
        #[serde(default)]
        ends: Vec<i64>,
    },
    /// Stores a [`Mark::MayLackTombstones`](crate::Mark::MayLackTombstones).
    #[serde(rename = "doubt")]
    MayLackTombstones { mirror: String, by: Leadership, below: i64 },
    /// Removes the marks that all replicas have dealt with.
    Trust {
        mirror: String,
        #[serde(rename = "sieved")]
        compared: Vec<ComparedReplica>,
    },
    /// Sets [`Tag::is_orphan`](crate::Tag::is_orphan) for the topics with these ids here.
    Orphan { mirror: String, topic_ids: Vec<String> },
    /// Sets [`Tag::is_second_hand`](crate::Tag::is_second_hand) for the topic with this id here, and marks what it has
    /// copied so far.
    SecondHand { mirror: String, topic_id: String },
    /// Stores that a partition is about to pass a gap that may have held tombstones or markers.
    SkipDeletes { mirror: String, by: Leadership },
    /// Pauses, resumes or begins to stop `topics`; if that is empty, all of them and the mirror.
    Move { mirror: String, topics: Vec<String>, to: State },
    /// Opens topics that are stopping, if their partitions are still in the leader epochs in which they were sealed.
    /// `ends` has the offsets at which their copied records end, and `aborted` the partitions that have a
    /// [`Mark::Aborted`](crate::Mark::Aborted), each with that offset.
    Open {
        mirror: String,
        topics: Vec<(String, Vec<i32>)>,
        #[serde(default)]
        ends: BTreeMap<String, Vec<i64>>,
        #[serde(default)]
        aborted: BTreeMap<String, Vec<(i32, i64)>>,
    },
}

/// A replica that has been compared with the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedReplica {
    /// The id of the topic here.
    pub topic_id: String,
    /// The index.
    pub partition: i32,
    /// The broker that has the replica.
    pub broker: i32,
    /// Below this offset, it has no record that the source has compacted away.
    pub below: i64,
}

/// A partition as its leader knows it. The word of a deposed leader changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The id of the topic here.
    pub topic_id: String,
    /// The index.
    pub partition: i32,
    /// The leader epoch.
    pub epoch: i32,
}

/// The topics that could not be changed, each with the reason.
pub type Changed = Vec<(String, String)>;

/// A topic as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCopy {
    /// The name.
    pub name: String,
    /// The id at the source.
    pub source_id: String,
    /// The number of partitions.
    pub partitions: i32,
    /// Only for a new topic.
    pub replication_factor: i16,
    /// The time, which a new topic keeps.
    #[serde(default)]
    pub now_ms: i64,
    /// That time less its `delete.retention.ms` so far, which it keeps if that config changes.
    #[serde(default)]
    pub horizon_ms: i64,
    /// The configs to set or to remove.
    pub configs: BTreeMap<String, Option<String>>,
    /// The id of the copy here, if an empty one is to take its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}
