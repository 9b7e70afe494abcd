//! Decides what a leader does when the disks of some replicas are low on space. `storage::space` decides whether a
//! single disk has room.
//!
//! | in-sync replicas with room for the topic | what the leader does |
//! |---|---|
//! | There are enough ([`Replicas::needed`]). | It removes the followers without room from the ISR. If its own disk has no room, it hands over the leadership, provided that enough followers have plenty of room. |
//! | There are too few. | It refuses producers and keeps its ISR. The high watermark can then reach the end of the log, so that records can be deleted. |
//!
//! A follower that reports nothing, such as Apache Kafka, counts as having room.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use metadata::Partition as PartitionRegistration;
use model::NodeId;
use model::space::{Shortage, Shortages, Writer, replicas_needed};
use storage::manager::LogManager;
use wire::own_fields::{self, DirectoryShortages, TaggedFields};

use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;

/// The space on the disks of this broker's followers.
pub struct Room {
    metadata: Arc<MetadataCache>,
    /// The disks that each follower has reported as low on space. This map is almost always empty, and the leader then
    /// skips all checks of its followers' space.
    followers: ArcSwap<BTreeMap<NodeId, Shortages>>,
}

/// Records are refused because of the disk of this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the disk of broker {0} is full; writes go on when space is freed (see `ottla cluster health`)")]
pub struct DiskFull(pub NodeId);

/// How a leader treats a follower.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Treatment {
    /// The partition goes on without the follower, which leaves the ISR as soon as it lacks a record.
    pub is_spared: bool,
    /// The follower gets no records, because it could not append them.
    pub is_paused: bool,
}

impl Room {
    pub(crate) fn new(metadata: Arc<MetadataCache>) -> Self {
        Self { metadata, followers: ArcSwap::default() }
    }

    /// Records the shortages in the tagged fields of a Fetch request. The follower must have been authorized.
    pub fn note_fetch(&self, follower: NodeId, fields: &TaggedFields) {
        let reported = own_fields::get(fields).map(DirectoryShortages::into_shortages);
        if self.followers.load().get(&follower) == reported.as_ref() {
            return;
        }
        let published = self.metadata.published();
        self.followers.rcu(|before| {
            let mut followers = BTreeMap::clone(before);
            match &reported {
                Some(reported) => followers.insert(follower, reported.clone()),
                None => followers.remove(&follower),
            };
            followers.retain(|id, _| published.image.brokers.contains_key(id));
            followers
        });
    }

    /// Decides whether this leader takes the records of a client or a mirror.
    pub fn admit(&self, partition: &Partition, writer: Writer) -> Result<(), DiskFull> {
        if !partition.has_room_for(writer) {
            return Err(DiskFull(self.metadata.id()));
        }
        if self.followers.load().is_empty() {
            return Ok(());
        }
        match self.look(partition, |replicas| replicas.blocker(writer)).flatten() {
            Some(follower) => Err(DiskFull(follower)),
            None => Ok(()),
        }
    }

    pub(crate) fn treatment(&self, partition: &Partition, follower: NodeId) -> Treatment {
        if !self.followers.load().contains_key(&follower) {
            return Treatment::default();
        }
        self.look(partition, |replicas| replicas.treatment(follower)).unwrap_or_default()
    }

    /// Returns true if this leader's disk has no room for producers' records, and enough in-sync followers have plenty
    /// of room. A follower whose disk is even slightly low on space does not count. Otherwise the leadership would be
    /// passed round and round among disks that fill up together.
    pub(crate) fn wants_successor(&self, partition: &Partition) -> bool {
        partition.is_leader()
            && !partition.has_room_for(Writer::Client)
            && self.look(partition, |replicas| replicas.ample_followers() >= replicas.needed()) == Some(true)
    }

    /// Returns true if any follower is short of space.
    pub(crate) fn has_shortages(&self) -> bool {
        !self.followers.load().is_empty()
    }

    /// Returns true if this broker leads the partition, and one of its followers is short of space.
    pub(crate) fn has_follower_low_on_space(&self, partition: &Partition) -> bool {
        let is_low_on_space =
            |replicas: &Replicas<'_>| replicas.registered.replicas.iter().any(|id| replicas.shortage(*id).is_some());
        partition.is_leader() && self.look(partition, is_low_on_space) == Some(true)
    }

    fn look<T>(&self, partition: &Partition, look: impl FnOnce(&Replicas<'_>) -> T) -> Option<T> {
        let published = self.metadata.published();
        let registered = published.image.topic_by_id(partition.topic_id)?.partitions.get(&partition.id.partition)?;
        Some(look(&Replicas { me: self.metadata.id(), partition, registered, followers: &self.followers.load() }))
    }
}

/// The replicas of a partition that this broker leads.
struct Replicas<'a> {
    me: NodeId,
    partition: &'a Partition,
    registered: &'a PartitionRegistration,
    followers: &'a BTreeMap<NodeId, Shortages>,
}

impl Replicas<'_> {
    /// Returns an in-sync replica that has no room for `writer`, if too few in-sync replicas have room.
    fn blocker(&self, writer: Writer) -> Option<NodeId> {
        if self.have_enough_room(writer) {
            return None;
        }
        self.registered.isr.iter().copied().find(|id| !self.has_room(*id, writer))
    }

    fn treatment(&self, follower: NodeId) -> Treatment {
        let writer = if self.registered.isr.contains(&follower) { Writer::InSyncFollower } else { Writer::Follower };
        let is_spared = !self.has_room(follower, Writer::Follower) && self.have_enough_room(Writer::Client);
        Treatment { is_spared, is_paused: is_spared || !self.has_room(follower, writer) }
    }

    fn have_enough_room(&self, writer: Writer) -> bool {
        self.registered.isr.iter().filter(|id| self.has_room(**id, writer)).count() >= self.needed()
    }

    fn ample_followers(&self) -> usize {
        self.registered.isr.iter().filter(|id| **id != self.me && self.shortage(**id).is_none()).count()
    }

    fn needed(&self) -> usize {
        replicas_needed(self.partition.min_insync_replicas(), self.registered.established_replicas())
    }

    fn has_room(&self, replica: NodeId, writer: Writer) -> bool {
        if replica == self.me {
            return self.partition.has_room_for(writer);
        }
        self.shortage(replica).is_none_or(|shortage| shortage.admits(writer, &self.partition.id.topic))
    }

    fn shortage(&self, follower: NodeId) -> Option<&Shortage> {
        self.followers.get(&follower)?.of(self.registered.directory(follower))
    }
}

/// Returns the tagged fields for this broker's Fetch requests.
pub(crate) fn fetch_fields(logs: &LogManager) -> TaggedFields {
    DirectoryShortages::of(logs.shortages()).map(|low_on_space| own_fields::with(&low_on_space)).unwrap_or_default()
}
