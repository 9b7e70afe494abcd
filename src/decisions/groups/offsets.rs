//! Committed offsets and how records change them (`OffsetMetadataManager`).

mod commit;
mod delete;
mod expire;
mod fetch;
mod keep;
mod lower;

use std::sync::Arc;

use machine::own_logs::{UNSYNCED_EPOCH_TAG, decode_epoch};
use model::{LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, TopicName, own_tags};

use crate::records::{OffsetCommitKey, OffsetCommitValue};
use crate::{GroupId, Map};
pub(crate) use commit::CommitValidator;
pub(crate) use expire::{delete_orphaned_offsets, delete_topic_offsets};
pub(crate) use keep::Kept;
pub use keep::{LogStarts, OverduePartitions};
pub use lower::LoweredOffset;

/// The tag of the empty tagged field that marks an offset record as copied by a mirror. Apache Kafka ignores the field.
const COPY_TAG: u32 = own_tags::MIRROR.cast_unsigned();

/// The tag of the empty tagged field that marks a commit of a group in lasting use. Compaction removes the earlier
/// commits, so without the mark a new coordinator could not tell such a group from one that ran once.
const LASTING_USE_TAG: u32 = own_tags::LASTING_USE.cast_unsigned();
/// A group is in lasting use once its commits for a partition span this time.
const LASTING_USE_MS: i64 = 60 * 60 * 1_000;

/// A committed offset (`OffsetAndMetadata`).
#[derive(Clone, Debug, PartialEq)]
pub struct CommittedOffset {
    /// The offset.
    pub offset: Offset,
    /// The leader epoch of the last consumed record; -1 for none.
    pub leader_epoch: LeaderEpoch,
    /// The client's metadata string.
    pub metadata: Arc<str>,
    /// The time of the commit.
    pub committed_at: Timestamp,
    /// The expiry time, if the client set a retention time (OffsetCommit v2 to v4).
    pub expires_at: Option<Timestamp>,
    /// The topic id; zero if it was unknown at commit time.
    pub topic_id: TopicId,
    /// True if a mirror has copied this offset from another cluster. A mirror may replace such an offset with a lower
    /// one, but it never moves any other offset backwards.
    pub is_copy: bool,
    /// The leader epoch of the record before the offset, if the coordinator's node had that record and had not synced
    /// it. See [`machine::own_logs`].
    unsynced_epoch: Option<LeaderEpoch>,
    /// The earliest time at which the group is known to have committed for this partition.
    used_since: Timestamp,
    /// The position of this commit among all replayed commits. Of two commits for a partition, the later one wins.
    sequence: u64,
}

/// A value for each partition, by topic.
pub type ByTopic<T> = Map<TopicName, Map<PartitionIndex, T>>;

/// All committed offsets that are stored in one partition of `__consumer_offsets`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offsets {
    /// Committed offsets.
    committed: Map<GroupId, ByTopic<CommittedOffset>>,
    /// Pending offsets of open transactions, by producer.
    pending: Map<ProducerId, Map<GroupId, ByTopic<CommittedOffset>>>,
    /// For each group and partition, the producers that have a pending offset in an open transaction.
    open_transactions: Map<GroupId, ByTopic<Map<ProducerId, ()>>>,
    /// The number of offset commits replayed so far, including transactional ones.
    sequence: u64,
}

impl Offsets {
    /// The committed offset of a partition.
    pub fn get(&self, group: &str, topic: &str, partition: PartitionIndex) -> Option<&CommittedOffset> {
        self.committed.get(group)?.get(topic)?.get(&partition)
    }

    /// All committed offsets of a group.
    pub fn of_group(&self, group: &str) -> Option<&ByTopic<CommittedOffset>> {
        self.committed.get(group)
    }

    /// Returns the topics for which a group has committed or pending offsets. A topic may occur twice.
    pub(crate) fn topics_of(&self, group: &str) -> impl Iterator<Item = &TopicName> {
        let committed = self.committed.get(group).into_iter().flat_map(Map::keys);
        committed.chain(self.open_transactions.get(group).into_iter().flat_map(Map::keys))
    }

    /// Returns true if an open transaction contains an offset for the partition.
    pub fn is_unstable(&self, group: &str, topic: &str, partition: PartitionIndex) -> bool {
        let topics = self.open_transactions.get(group);
        topics.and_then(|it| it.get(topic)).is_some_and(|partitions| partitions.contains_key(&partition))
    }

    /// Returns the offsets that open transactions contain for a group's partition.
    fn pending_offsets(&self, key: &OffsetCommitKey) -> impl Iterator<Item = &CommittedOffset> {
        let group = key.group.as_str();
        let topic = &*key.topic;
        let partitions = self.open_transactions.get(group).and_then(|topics| topics.get(topic));
        let producers = partitions.and_then(|partitions| partitions.get(&key.partition));
        let pending_of = move |producer| self.pending.get(producer)?.get(group)?.get(topic)?.get(&key.partition);
        producers.into_iter().flat_map(Map::keys).filter_map(pending_of)
    }

    /// Returns true if a producer's open transaction contains more than `limit` offsets.
    pub(crate) fn has_many_pending(&self, producer: ProducerId, limit: usize) -> bool {
        let groups = self.pending.get(&producer).into_iter().flat_map(|groups| groups.values());
        groups.flat_map(|topics| topics.values()).map(|partitions| partitions.size()).sum::<usize>() > limit
    }

    /// Returns true if an open transaction contains any offset of the group.
    pub(crate) fn has_open(&self, group: &str) -> bool {
        self.open_transactions.contains_key(group)
    }

    pub(crate) fn replay(&mut self, key: &OffsetCommitKey, value: Option<&OffsetCommitValue>) {
        match value {
            Some(value) => {
                let committed = self.read(key, value);
                put(&mut self.committed, &key.group, &key.topic, key.partition, committed);
            }
            None => {
                take(&mut self.committed, &key.group, &key.topic, key.partition);
                let producers = take(&mut self.open_transactions, &key.group, &key.topic, key.partition);
                for producer in producers.iter().flat_map(|producers| producers.keys()) {
                    self.take_pending(*producer, key);
                }
            }
        }
    }

    pub(crate) fn replay_pending(&mut self, producer: ProducerId, key: &OffsetCommitKey, value: &OffsetCommitValue) {
        let pending = self.read(key, value);
        if !self.pending.contains_key(&producer) {
            self.pending.insert_mut(producer, Map::default());
        }
        if let Some(groups) = self.pending.get_mut(&producer) {
            put(groups, &key.group, &key.topic, key.partition, pending);
        }
        let open = self
            .open_transactions
            .get(key.group.as_str())
            .and_then(|it| it.get(&*key.topic))
            .and_then(|it| it.get(&key.partition));
        let mut producers = open.cloned().unwrap_or_default();
        producers.insert_mut(producer, ());
        put(&mut self.open_transactions, &key.group, &key.topic, key.partition, producers);
    }

    /// Ends a producer's transaction. If `commit` is true, each pending offset replaces the group's current offset,
    /// unless the current offset was written after the pending offset.
    pub(crate) fn replay_end_transaction(&mut self, producer: ProducerId, commit: bool) {
        let Some(groups) = self.pending.get(&producer).cloned() else { return };
        self.pending.remove_mut(&producer);
        for (group, topics) in &groups {
            for (topic, partitions) in topics {
                for (partition, pending) in partitions {
                    self.close(producer, group, topic, *partition);
                    let current = self.get(group, topic, *partition);
                    if commit && current.is_none_or(|current| current.sequence < pending.sequence) {
                        put(&mut self.committed, group, topic, *partition, pending.clone());
                    }
                }
            }
        }
    }

    /// Returns true if a commit at `now` shows that the group is in lasting use.
    fn is_in_lasting_use(&self, key: &OffsetCommitKey, now: Timestamp) -> bool {
        let previous = self.get(&key.group, &key.topic, key.partition);
        previous.is_some_and(|previous| now.ms_since(previous.used_since) >= LASTING_USE_MS)
    }

    fn read(&mut self, key: &OffsetCommitKey, value: &OffsetCommitValue) -> CommittedOffset {
        self.sequence += 1;
        let mut used_since = value.commit_timestamp;
        if value.unknown_tags.contains_key(&LASTING_USE_TAG) {
            used_since = used_since.plus_ms(-LASTING_USE_MS);
        } else if let Some(previous) = self.get(&key.group, &key.topic, key.partition) {
            used_since = used_since.min(previous.used_since);
        }
        CommittedOffset {
            offset: value.offset,
            leader_epoch: value.leader_epoch,
            // Avoid an allocation for empty metadata, the common case.
            metadata: if value.metadata.is_empty() { Arc::default() } else { value.metadata.as_str().into() },
            committed_at: value.commit_timestamp,
            expires_at: (value.expire_timestamp.0 != -1).then_some(value.expire_timestamp),
            topic_id: value.topic_id,
            is_copy: value.unknown_tags.contains_key(&COPY_TAG),
            unsynced_epoch: value.unknown_tags.get(&UNSYNCED_EPOCH_TAG).and_then(|field| decode_epoch(field)),
            used_since,
            sequence: self.sequence,
        }
    }

    fn take_pending(&mut self, producer: ProducerId, key: &OffsetCommitKey) {
        if let Some(groups) = self.pending.get_mut(&producer) {
            take(groups, &key.group, &key.topic, key.partition);
        }
    }

    /// Removes the producer from the partition's entry in `open_transactions`.
    fn close(&mut self, producer: ProducerId, group: &str, topic: &str, partition: PartitionIndex) {
        let Some(mut producers) = take(&mut self.open_transactions, group, topic, partition) else { return };
        producers.remove_mut(&producer);
        if !producers.is_empty() {
            put(&mut self.open_transactions, group, topic, partition, producers);
        }
    }
}

fn put<T: Clone>(all: &mut Map<GroupId, ByTopic<T>>, group: &str, topic: &str, partition: PartitionIndex, value: T) {
    if let Some(topics) = all.get_mut(group) {
        put_in(topics, topic, partition, value);
        return;
    }
    let mut topics = Map::default();
    put_in(&mut topics, topic, partition, value);
    all.insert_mut(group.into(), topics);
}

fn put_in<T: Clone>(topics: &mut ByTopic<T>, topic: &str, partition: PartitionIndex, value: T) {
    if let Some(partitions) = topics.get_mut(topic) {
        match partitions.get_mut(&partition) {
            Some(known) => *known = value,
            None => {
                partitions.insert_mut(partition, value);
            }
        }
        return;
    }
    let mut partitions = Map::default();
    partitions.insert_mut(partition, value);
    topics.insert_mut(topic.into(), partitions);
}

/// Removes and returns a value, and prunes any maps that become empty.
fn take<T: Clone>(
    all: &mut Map<GroupId, ByTopic<T>>,
    group: &str,
    topic: &str,
    partition: PartitionIndex,
) -> Option<T> {
    let topics = all.get_mut(group)?;
    let partitions = topics.get_mut(topic)?;
    let value = partitions.get(&partition).cloned()?;
    partitions.remove_mut(&partition);
    if partitions.is_empty() {
        topics.remove_mut(topic);
    }
    if topics.is_empty() {
        all.remove_mut(group);
    }
    Some(value)
}
