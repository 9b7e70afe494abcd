//! All that was ever committed in each partition, and who has led it.

use std::collections::BTreeMap;

use model::{TopicId, TopicPartition};

use super::segments::{Content, Stored};
use crate::journal::Journal;
use crate::rare::Rare;

pub type Key = (TopicId, i32);

#[derive(Default)]
pub struct Commits(BTreeMap<Key, Committed>);

/// The committed batches of a partition.
pub struct Committed {
    name: TopicPartition,
    /// The highest log start offset of any replica.
    pub start: i64,
    /// By first offset.
    batches: BTreeMap<i64, Stored>,
    /// The leader of each epoch, and the highest high watermark that it has had.
    leaders: BTreeMap<i32, (i32, i64)>,
    /// The first offset of each producer's open transaction.
    open: BTreeMap<i64, i64>,
    /// The coordinator epoch of each producer's last marker.
    coordinators: BTreeMap<i64, i32>,
}

impl Commits {
    pub fn of(&mut self, key: Key, name: &TopicPartition) -> &mut Committed {
        self.0.entry(key).or_insert_with(|| Committed::new(name.clone()))
    }

    /// Returns a partition of a topic that is never deleted.
    pub fn named(&self, topic: &str, partition: i32) -> Option<&Committed> {
        self.0.values().find(|it| it.name.topic.as_str() == topic && it.name.partition.0 == partition)
    }
}

impl Committed {
    pub fn new(name: TopicPartition) -> Self {
        let (batches, leaders, open, coordinators) = Default::default();
        Self { name, start: 0, batches, leaders, open, coordinators }
    }

    /// Returns the offset after the last committed record.
    pub fn end(&self) -> i64 {
        self.batches.last_key_value().map_or(0, |(_, batch)| batch.last + 1)
    }

    pub fn crc_at(&self, offset: i64) -> Option<u32> {
        self.batches.get(&offset).map(|batch| batch.crc)
    }

    /// Returns the producer and the first offset of each transaction whose marker is not committed.
    pub fn open(&self) -> impl Iterator<Item = (i64, i64)> {
        self.open.iter().map(|(producer, first)| (*producer, *first))
    }

    /// Returns the highest high watermark of the leaders up to `epoch`.
    pub fn end_in(&self, epoch: i32) -> i64 {
        self.leaders.range(..=epoch).map(|(_, (_, highest))| *highest).max().unwrap_or(0)
    }

    /// Returns the newest leader epoch and its leader.
    pub fn leader(&self) -> Option<(i32, i32)> {
        self.leaders.last_key_value().map(|(epoch, (leader, _))| (*epoch, *leader))
    }

    /// Notes a batch that `node` has below its high watermark.
    pub fn add(&mut self, node: i32, batch: Stored, journal: &Journal) {
        let known = self.batches.range(..=batch.last).next_back().map(|(_, known)| *known);
        if let Some(known) = known.filter(|known| known.last >= batch.first) {
            // Compaction, which internal topics have, removes records from a batch.
            let is_compacted =
                self.name.topic.is_internal() && (batch.records.is_none() || batch.records != known.records);
            let restored = Stored { crc: known.crc, records: known.records, content: known.content, ..batch };
            if known != if is_compacted { restored } else { batch } {
                let witness = format!("{} on node {node} has {batch:?}, but {known:?} was committed", self.name);
                journal.violate("a committed record changes", witness);
            }
            return;
        }
        let is_newest = batch.first >= self.end();
        self.batches.insert(batch.first, batch);
        match batch.content {
            Content::Transactional if is_newest => _ = self.open.entry(batch.producer).or_insert(batch.first),
            Content::Marker { coordinator_epoch } if is_newest => {
                if self.open.remove(&batch.producer).is_none() {
                    journal.count(Rare::MarkerWithoutRecords);
                }
                if self.coordinators.insert(batch.producer, coordinator_epoch).is_some_and(|it| it < coordinator_epoch)
                {
                    journal.count(Rare::MarkerAfterMove);
                }
            }
            _ => {}
        }
    }

    /// Notes that `node` leads in `epoch`, with a log that ends at `end`.
    pub fn led_by(&mut self, node: i32, epoch: i32, high_watermark: i64, end: i64, journal: &Journal) {
        let name = &self.name;
        let (leader, highest) = self.leaders.entry(epoch).or_insert((node, 0));
        *highest = high_watermark.max(*highest);
        if *leader != node {
            journal
                .violate("an epoch has two leaders", format!("nodes {leader} and {node} lead {name} in epoch {epoch}"));
        }
        if let Some((earlier, (leader, committed))) = self.leaders.range(..=epoch).find(|(_, (_, it))| *it > end) {
            let witness = format!(
                "node {node} leads {name} in epoch {epoch} with a log that ends at {end}, \
                 but node {leader} has committed up to {committed} in epoch {earlier}"
            );
            journal.violate("a committed record is lost", witness);
        }
    }
}
