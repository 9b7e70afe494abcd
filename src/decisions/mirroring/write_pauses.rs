//! Checks whether a topic has had no writes for longer than its usual pauses. If not, a producer that writes only now
//! and then may still be running.
//!
//! The topic's past is sampled at ages that double: 1 s, 2 s, 4 s and so on. So a burst of many records counts no more
//! than a single record.

use std::collections::BTreeMap;

use model::TopicPartition;
use sorting::Order as _;

/// The ages at which a topic is sampled: from a second to three days.
pub fn sampled_ages_ms() -> impl Iterator<Item = i64> {
    (0..19).map(|doublings| 1_000 << doublings)
}

/// Pauses up to this length need no warning, because every promotion waits that long anyway.
const AWAITED_MS: i64 = 1_000;
/// If more pauses than this were sampled, the longest one is ignored as an outage.
const FEW: usize = 4;

/// A partition's first record at or after a given time, as ListOffsets returns it.
#[derive(Clone, Copy, Debug)]
pub struct FirstRecord {
    /// The record's offset; negative if there is no such record.
    pub offset: i64,
    /// The record's timestamp, in milliseconds.
    pub timestamp: i64,
}

/// What the samples have shown of a topic.
#[derive(Clone, Debug, Default)]
pub struct WritePauses {
    /// The partitions that have records, each with the offset of its oldest record. The list is cleared once the
    /// samples reach back beyond all those records.
    oldest: Vec<(TopicPartition, i64)>,
    silent_ms: i64,
    pauses_ms: Vec<i64>,
}

impl WritePauses {
    /// Adds a partition with its oldest record. The log start offset cannot serve instead, because after a compaction
    /// it may lie below the oldest record.
    pub fn add_partition(&mut self, partition: TopicPartition, oldest: FirstRecord) {
        if oldest.offset >= 0 {
            self.oldest.push((partition, oldest.offset));
        }
    }

    /// Returns the partitions that the next sample needs.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.oldest.iter().map(|(partition, _)| partition)
    }

    /// Adds a sample. `found` has each partition's first record that is at most `age_ms` old.
    pub fn on_sample(&mut self, now_ms: i64, age_ms: i64, found: &BTreeMap<TopicPartition, FirstRecord>) {
        let mut next_ms = None;
        let mut has_earlier = false;
        for (partition, oldest) in &self.oldest {
            let first = found.get(partition).filter(|first| first.offset >= 0);
            has_earlier |= first.is_none_or(|first| first.offset > *oldest);
            if let Some(first) = first {
                next_ms = Some(next_ms.unwrap_or(now_ms).min(first.timestamp));
            }
        }
        // The time before a topic's first record does not count as a pause.
        if !has_earlier {
            return self.oldest.clear();
        }
        match next_ms {
            None => self.silent_ms = self.silent_ms.max(age_ms),
            Some(next_ms) => self.pauses_ms.push(next_ms - (now_ms - age_ms)),
        }
    }

    /// Returns the usual pause between records if it is longer than the current silence. In that case, a producer may
    /// be about to write again.
    pub fn unproven_pause_ms(&self) -> Option<i64> {
        let mut pauses = self.pauses_ms.clone();
        pauses.order();
        if pauses.len() > FEW {
            pauses.pop();
        }
        pauses.pop().filter(|usual| *usual > AWAITED_MS.max(self.silent_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_samples_find_pauses_only_between_records() {
        let partition = TopicPartition::new("t", 0);
        // The present is the time 0.
        for (timestamps, expected) in
            [(&[][..], None), (&[-1_600, -1_500], None), (&[-9_000, -1_500], Some(6_500)), (&[-79_000, -70_000], None)]
        {
            let first_from = |at_ms| match timestamps.iter().position(|timestamp| *timestamp >= at_ms) {
                Some(at) => FirstRecord { offset: at as i64, timestamp: timestamps[at] },
                None => FirstRecord { offset: -1, timestamp: -1 },
            };
            let mut pauses = WritePauses::default();
            pauses.add_partition(partition.clone(), first_from(i64::MIN));
            for age_ms in sampled_ages_ms() {
                pauses.on_sample(0, age_ms, &BTreeMap::from([(partition.clone(), first_from(-age_ms))]));
            }
            assert_eq!(pauses.unproven_pause_ms(), expected, "{timestamps:?}");
            assert_eq!(pauses.partitions().count(), 0);
        }
    }

    #[test]
    fn a_silence_proves_nothing_until_it_is_longer_than_the_usual_pause() {
        for (silent_ms, pauses_ms, expected) in [
            (1_000, &[][..], None),
            (0, &[20, 900], None),
            (2_000, &[1_000, 4_000], Some(4_000)),
            (8_000, &[1_000, 4_000], None),
            (1_000, &[5, 9, 3_600_000, 2, 7], None),
        ] {
            let pauses = WritePauses { oldest: Vec::new(), silent_ms, pauses_ms: pauses_ms.to_vec() };
            assert_eq!(pauses.unproven_pause_ms(), expected, "{pauses:?}");
        }
    }
}
