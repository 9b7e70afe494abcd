//! All that was ever committed in each partition, and who has led it.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{TopicId, TopicPartition};

use super::origin::{Origin, Source};
use super::records::{Found, Records};
use super::segments::{Content, Stored};
use crate::cleanup::Cleanup;
use crate::journal::Journal;
use crate::plan::TOPIC;
use crate::rare::Rare;

pub type Key = (TopicId, i32);

pub struct Commits {
    partitions: BTreeMap<Key, Committed>,
    /// That of [`TOPIC`].
    cleanup: Cleanup,
    /// The cluster from which a mirror copies [`TOPIC`].
    pub source: Option<Arc<Source>>,
}

/// The committed batches of a partition.
pub struct Committed {
    name: TopicPartition,
    /// The highest log start offset of any replica.
    pub start: i64,
    /// The highest offset that DeleteRecords was sent with.
    pub trim_asked: i64,
    /// The highest offset that DeleteRecords has confirmed.
    pub trim_confirmed: i64,
    pub records: Records,
    /// `None` unless the partition is a copy.
    pub origin: Option<Origin>,
    /// By first offset.
    batches: BTreeMap<i64, Stored>,
    /// The leader of each epoch, and the highest high watermark that it has had.
    leaders: BTreeMap<i32, (i32, i64)>,
    /// The coordinator epoch of each producer's last marker.
    coordinators: BTreeMap<i64, i32>,
}

impl Commits {
    pub fn new(cleanup: Cleanup) -> Self {
        Self { partitions: BTreeMap::new(), cleanup, source: None }
    }

    pub fn of(&mut self, key: Key, name: &TopicPartition) -> &mut Committed {
        let cleanup = if name.topic.as_str() == TOPIC { self.cleanup } else { Cleanup::of_internal(&name.topic) };
        self.partitions.entry(key).or_insert_with(|| {
            let source = self.source.clone().filter(|_| name.topic.as_str() == TOPIC);
            Committed { origin: source.map(|it| Origin::new(it, key.1)), ..Committed::new(name.clone(), cleanup) }
        })
    }

    /// Returns a partition of a topic that is never deleted.
    pub fn named(&self, topic: &str, partition: i32) -> Option<&Committed> {
        self.partitions.values().find(|it| it.is(topic, partition))
    }

    pub fn named_mut(&mut self, topic: &str, partition: i32) -> Option<&mut Committed> {
        self.partitions.values_mut().find(|it| it.is(topic, partition))
    }
}

impl Committed {
    pub fn new(name: TopicPartition, cleanup: Cleanup) -> Self {
        let (batches, leaders, coordinators) = Default::default();
        let records = Records::new(cleanup);
        Self { name, start: 0, trim_asked: 0, trim_confirmed: 0, records, origin: None, batches, leaders, coordinators }
    }

    fn is(&self, topic: &str, partition: i32) -> bool {
        self.name.partition.0 == partition && self.name.topic.as_str() == topic
    }

    /// Returns the offset after the last committed record.
    pub fn end(&self) -> i64 {
        self.batches.last_key_value().map_or(0, |(_, batch)| batch.last + 1)
    }

    pub fn last_batch(&self) -> Option<Stored> {
        self.batches.values().next_back().copied()
    }

    pub fn batch_at(&self, offset: i64) -> Option<Stored> {
        self.batches.get(&offset).copied()
    }

    /// Rounds an offset within a committed batch down to the first one of that batch.
    pub fn batch_start(&self, offset: i64) -> i64 {
        let before = self.batches.range(..offset).next_back();
        before.filter(|(_, batch)| batch.last >= offset).map_or(offset, |(first, _)| *first)
    }

    /// Returns true if this batch was committed. Compaction rewrites a batch; its records are compared one by one.
    pub fn has(&self, batch: Stored) -> bool {
        let Some(known) = self.batch_at(batch.first) else { return false };
        let mut restored = Stored { crc: known.crc, timestamp: known.timestamp, content: known.content, ..batch };
        // Where a leader epoch begins, compaction keeps a header without its producer.
        if batch.is_empty && batch.producer < 0 {
            (restored.producer, restored.sequence) = (known.producer, known.sequence);
        }
        restored.is_empty = known.is_empty;
        known == if self.records.cleanup.compacts { restored } else { batch }
    }

    pub fn crc_at(&self, offset: i64) -> Option<u32> {
        self.batches.get(&offset).map(|batch| batch.crc)
    }

    /// Returns a producer's batches, without the markers.
    fn batches_of(&self, producer: i64) -> impl DoubleEndedIterator<Item = &Stored> {
        self.batches.values().filter(move |it| it.producer == producer && !matches!(it.content, Content::Marker { .. }))
    }

    /// Returns the highest high watermark of the leaders up to `epoch`.
    pub fn end_in(&self, epoch: i32) -> i64 {
        self.leaders.range(..=epoch).map(|(_, (_, highest))| *highest).max().unwrap_or(0)
    }

    /// Returns the leader epoch of the batch that begins at `offset`.
    pub fn epoch_at(&self, offset: i64) -> Option<i32> {
        self.batches.get(&offset).map(|batch| batch.epoch)
    }

    /// Returns the newest leader epoch and its leader.
    pub fn leader(&self) -> Option<(i32, i32)> {
        self.leaders.last_key_value().map(|(epoch, (leader, _))| (*epoch, *leader))
    }

    /// Notes a batch that `node` has below its high watermark.
    pub fn add(&mut self, node: i32, batch: Stored, records: &[Found], journal: &Journal) {
        let known = self.batches.range(..=batch.last).next_back().map(|(_, known)| *known);
        if let Some(known) = known.filter(|known| known.last >= batch.first) {
            return self.compare(node, batch, known, journal);
        }
        if self.name.topic.as_str() == TOPIC && self.origin.is_none() && self.breaks_deleted_sequence(&batch) {
            journal.violate(
                "a leader forgets a producer with its records",
                format!("{} on node {node} has {batch:?}", self.name),
            );
        }
        if let Content::Marker { coordinator_epoch, .. } = batch.content {
            if !self.records.is_open(batch.producer) {
                journal.count(Rare::MarkerWithoutRecords);
            }
            if self.coordinators.insert(batch.producer, coordinator_epoch).is_some_and(|it| it < coordinator_epoch) {
                journal.count(Rare::MarkerAfterMove);
            }
        }
        self.batches.insert(batch.first, batch);
        self.records.add(&batch, records);
    }

    fn compare(&self, node: i32, batch: Stored, known: Stored, journal: &Journal) {
        if self.has(batch) {
            return;
        }
        let evidence = format!("{} on node {node} has {batch:?}, but {known:?} was committed", self.name);
        journal.violate("a committed record changes", evidence);
    }

    /// Returns true if a new batch does not follow on its producer's last one, which is below the log start offset.
    fn breaks_deleted_sequence(&self, batch: &Stored) -> bool {
        if self.start == 0 || batch.producer < 0 || matches!(batch.content, Content::Marker { .. }) {
            return false;
        }
        let Some(last) = self.batches_of(batch.producer).next_back() else { return false };
        let (epoch, sequence) = last.sequence;
        let next = if batch.sequence.0 == epoch { sequence + (last.last - last.first) as i32 + 1 } else { 0 };
        last.last < self.start && batch.sequence.1 != next
    }

    /// Notes that `node` leads in `epoch`, with a log that ends at `end`.
    pub fn led_by(&mut self, node: i32, epoch: i32, high_watermark: i64, end: i64, journal: &Journal) {
        // A copy that moves to the source's log start offset commits nothing.
        let high_watermark = if self.origin.is_some() { high_watermark.min(self.end()) } else { high_watermark };
        let name = &self.name;
        let (leader, highest) = self.leaders.entry(epoch).or_insert((node, 0));
        *highest = high_watermark.max(*highest);
        if *leader != node {
            journal
                .violate("an epoch has two leaders", format!("nodes {leader} and {node} lead {name} in epoch {epoch}"));
        }
        if let Some((earlier, (leader, committed))) = self.leaders.range(..=epoch).find(|(_, (_, it))| *it > end) {
            let evidence = format!(
                "node {node} leads {name} in epoch {epoch} with a log that ends at {end}, \
                 but node {leader} has committed up to {committed} in epoch {earlier}"
            );
            journal.violate("a committed record is lost", evidence);
        }
    }
}
