//! Decides who may write to a disk that is low on space. Leaders, elections and `ottla broker can-stop` all use this
//! rule.
//!
//! As the disk fills up, writers are stopped one kind after another, beginning with those that the cluster needs least.
//! Clients are stopped before followers. If followers stopped first, the ISR could fall below `min.insync.replicas`,
//! and the high watermark would stop advancing. Records above the high watermark cannot be deleted, so their space
//! could not be freed.

use std::collections::{BTreeMap, BTreeSet};

use crate::{DirectoryId, InternalTopic, TopicName};

/// How low on space a file system is. Each level stops one more kind of [`Writer`]. Free space is measured in *steps*,
/// each of which is half of `ottla.disk.min.free.bytes`.
///
/// The numbers of the levels are sent to other brokers, so they must not change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// More than five steps are free.
    #[default]
    Ample = 0,
    /// At most five steps are free.
    Low = 1,
    /// At most four steps are free.
    Tight = 2,
    /// At most three steps are free.
    Scarce = 3,
    /// At most two steps are free, which is `ottla.disk.min.free.bytes`.
    Full = 4,
    /// At most one step is free.
    Critical = 5,
    /// A quarter of the reserve file is used up. A node keeps that file to free space when the disk is full.
    Depleted = 6,
    /// Half of the reserve file is used up. The rest is kept for the metadata log, deletions and restarts.
    Exhausted = 7,
}

/// Who wants to append to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A mirror.
    Mirror,
    /// A producer.
    Client,
    /// A follower outside the ISR.
    Follower,
    /// A follower in the ISR. When its disk is full, the leader removes it from the ISR, provided that enough other
    /// replicas have room. If too few have room, the leader refuses producers instead. The follower then only has to
    /// write transaction markers and the batches that are already in flight.
    InSyncFollower,
    /// A coordinator, with its records or transaction markers.
    Coordinator,
}

/// What the rule knows of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicKind {
    /// The topic is among those that have filled the disk fastest.
    Fastest,
    /// Any other topic of a user.
    Ordinary,
    /// A topic that the cluster needs, such as `__consumer_offsets`.
    Internal,
}

impl Level {
    /// All levels, from the best to the worst.
    pub const ALL: [Self; 8] = [
        Self::Ample,
        Self::Low,
        Self::Tight,
        Self::Scarce,
        Self::Full,
        Self::Critical,
        Self::Depleted,
        Self::Exhausted,
    ];

    /// Returns the level with a number. An unknown one counts as the worst.
    pub fn from_number(number: i8) -> Self {
        Self::ALL.into_iter().find(|level| *level as i8 == number).unwrap_or(Self::Exhausted)
    }

    /// Returns true if a writer may append at this level.
    pub fn admits(self, writer: Writer, topic: TopicKind) -> bool {
        let stops_at = match (writer, topic) {
            (Writer::Client | Writer::Follower | Writer::Mirror, TopicKind::Internal) => Self::Depleted,
            (Writer::InSyncFollower, TopicKind::Internal) | (Writer::Coordinator, _) => Self::Exhausted,
            (Writer::Mirror, _) => Self::Low,
            (Writer::Client, TopicKind::Fastest) => Self::Tight,
            (Writer::Follower, TopicKind::Fastest) => Self::Scarce,
            (Writer::Client, TopicKind::Ordinary) => Self::Full,
            (Writer::Follower, TopicKind::Ordinary) => Self::Critical,
            (Writer::InSyncFollower, _) => Self::Depleted,
        };
        self < stops_at
    }
}

/// How low on space a file system is, and which topics have filled it. This determines who may still append there. A
/// broker reports it to the leaders of its partitions, to the controller and to the tools.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shortage {
    /// How short the space is.
    pub level: Level,
    /// The topics that have filled the disk fastest. Their writers stop first.
    pub fastest: BTreeSet<TopicName>,
}

impl Shortage {
    /// Returns true if a writer may append to a topic.
    pub fn admits(&self, writer: Writer, topic: &TopicName) -> bool {
        self.level.admits(writer, TopicKind::of(topic, self.fastest.contains(topic)))
    }

    /// Returns the level at which the first producers are refused.
    pub fn first_refusing_level(&self) -> Level {
        if self.fastest.is_empty() { Level::Full } else { Level::Tight }
    }
}

impl TopicKind {
    /// Returns the kind of a topic.
    pub fn of(topic: &TopicName, is_fastest: bool) -> Self {
        if InternalTopic::named_or_schemas(topic).is_some() {
            Self::Internal
        } else if is_fastest {
            Self::Fastest
        } else {
            Self::Ordinary
        }
    }
}

/// The log directories of one broker that are short of space.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shortages(pub BTreeMap<DirectoryId, Shortage>);

impl Shortages {
    /// Returns the shortage in a replica's directory. If the directory is not known, returns the broker's worst
    /// shortage.
    pub fn of(&self, directory: Option<DirectoryId>) -> Option<&Shortage> {
        let unknown = [DirectoryId::UNASSIGNED_DIR, DirectoryId::LOST_DIR, DirectoryId::MIGRATING_DIR];
        match directory {
            Some(directory) if !unknown.contains(&directory) => self.0.get(&directory),
            _ => self.0.values().max_by_key(|shortage| shortage.level),
        }
    }
}

/// Returns how many in-sync replicas must have free disk space, so that a partition can accept writes although one
/// replica's disk is full. With three or more replicas, at least two are needed, even if `min.insync.replicas` is 1.
/// That keeps new records from being stored on just one of three replicas when several disks fill up together.
pub fn replicas_needed(min_isr: usize, replicas: usize) -> usize {
    let least = if replicas >= 3 { 2 } else { 1 };
    min_isr.min(replicas).max(least)
}
