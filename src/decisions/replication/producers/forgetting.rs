//! Forgets idle producers sooner than `producer.id.expiration.ms`, to save memory on a broker that has too many.
//!
//! If a forgotten producer retries a batch, the batch is stored twice. So only producers that have been idle for a long
//! time may be forgotten, and never one with an open transaction.
//!
//! Record timestamps do not show who is idle, because a backfill writes old timestamps. Instead, the log notes its end
//! offset from time to time. If the log ended at offset 500 an hour ago, a producer whose last batch is below 500 has
//! been idle for at least an hour.

use model::{Offset, ProducerId, Timestamp};

use super::Producers;

/// After the producer state was rebuilt from the log, only record timestamps show which producers are idle, and a
/// single producer's timestamps may be wrong. So a producer counts as idle only if this many producers that wrote after
/// it look idle too.
const LATER_PRODUCERS: usize = 100;

/// The end offset that a log had at a given time, by a monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EndAt {
    uptime: Timestamp,
    end: Offset,
}

impl Producers {
    /// Returns the number of producers that take memory: the known ones, and those that were asked to retry.
    pub fn held(&self) -> usize {
        self.producers.len() + self.newcomers.len()
    }

    /// Returns true if the state has a batch or a marker of the producer.
    pub fn knows(&self, id: ProducerId) -> bool {
        self.producers.contains_key(&id)
    }

    /// Takes a sample of the log end offset: all batches so far were written before `uptime`. Of the samples that are
    /// at least `idle_ms` old, only the newest is kept, because it alone shows which producers have been idle for that
    /// long.
    pub fn note_time(&mut self, uptime: Timestamp, idle_ms: i64) {
        if self.producers.is_empty() {
            self.ends = Vec::new();
            return;
        }
        if self.ends.last().is_none_or(|last| last.end < self.end_offset) {
            self.ends.push(EndAt { uptime, end: self.end_offset });
        }
        let old = self.ends.partition_point(|note| uptime.ms_since(note.uptime) >= idle_ms);
        self.ends.drain(..old.saturating_sub(1));
    }

    /// Forgets the producers that have written nothing for `idle_ms`, according to the notes of
    /// [`Producers::note_time`].
    pub fn forget_idle(&mut self, uptime: Timestamp, now: Timestamp, idle_ms: i64) {
        self.newcomers.retain(|_, newcomer| now.ms_since(newcomer.since) < idle_ms);
        let Some(note) = self.ends.iter().rfind(|note| uptime.ms_since(note.uptime) >= idle_ms) else { return };
        self.producers.retain(|_, entry| {
            let has_recent_batch = entry.last().is_some_and(|last| last.last_offset >= note.end);
            // The state does not store the offset of a producer's last marker, so judge the marker's age by its
            // timestamp. Unlike a record's timestamp, that is reliable, because it comes from a broker's clock.
            let has_recent_marker = entry.coordinator_epoch >= 0 && now.ms_since(entry.last_timestamp) < idle_ms;
            entry.transaction.is_some() || has_recent_batch || has_recent_marker
        });
    }

    /// Drops all but the latest `max` producers, once their number exceeds `max` by a quarter. Producers with an open
    /// transaction stay, and do not count. This bounds the memory while the state is rebuilt from the log. Without it,
    /// the replay would bring back every producer that still has a batch in the log, including those forgotten earlier.
    pub fn keep_latest(&mut self, max: usize) {
        let without_transaction = self.producers.len().saturating_sub(self.ongoing.len());
        if without_transaction <= max.saturating_add(max / 4) {
            return;
        }
        let mut order = self.oldest_first();
        order.truncate(order.len().saturating_sub(max));
        for (_, id) in order {
            self.producers.remove(&id);
        }
    }

    /// Forgets idle producers as [`Producers::forget_idle`] does, but by record timestamps. This is for a state that
    /// was rebuilt from the log, and so has no samples from [`Producers::note_time`].
    ///
    /// One producer's old timestamp proves nothing, because the producer may be writing a backfill. So a producer is
    /// forgotten only if other producers look idle too: all that wrote before it, and the first [`LATER_PRODUCERS`]
    /// that wrote after it.
    pub fn forget_by_timestamps(&mut self, now: Timestamp, idle_ms: i64) {
        let Some(newest) = self.producers.values().map(|entry| entry.last_timestamp).max() else { return };
        let end = newest.min(now);
        let order = self.oldest_first();
        let looking_idle = order.iter().take_while(|((_, timestamp), _)| end.ms_since(*timestamp) >= idle_ms).count();
        for (_, id) in &order[..looking_idle.saturating_sub(LATER_PRODUCERS)] {
            self.producers.remove(id);
        }
    }

    /// Returns the producers without an open transaction, ordered by the offset of their last batch. Producers that
    /// have only a marker come last, ordered by the marker's timestamp.
    fn oldest_first(&self) -> Vec<((Offset, Timestamp), ProducerId)> {
        let mut order = Vec::with_capacity(self.producers.len());
        for (id, entry) in &self.producers {
            if entry.transaction.is_none() {
                let offset = entry.last().map_or(self.end_offset, |last| last.last_offset);
                order.push(((offset, entry.last_timestamp), *id));
            }
        }
        order.sort_unstable();
        order
    }
}

#[cfg(test)]
mod tests {
    use model::batch::{Batch, BatchBuilder, BatchSettings};
    use model::{ProducerEpoch, Sequence};

    use super::*;
    use crate::validate::BatchInfo;

    const IDLE_MS: i64 = 1_000;
    const NOW: Timestamp = Timestamp(1_000_000);

    fn write(producers: &mut Producers, id: i64, timestamp: Timestamp, is_transactional: bool) {
        let mut batch = BatchBuilder::new(BatchSettings {
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(0),
            is_transactional,
            ..BatchSettings::default()
        });
        batch.append(None, Some(b"value"), &[], timestamp);
        let bytes = batch.build().unwrap();
        let info = BatchInfo::of(&Batch::first(&bytes).unwrap(), 0).unwrap();
        producers.append(&info, producers.end_offset());
    }

    fn ids(producers: &Producers) -> Vec<i64> {
        producers.active().map(|producer| producer.producer_id.0).collect()
    }

    #[test]
    fn idleness_is_judged_by_the_brokers_clock_and_open_transactions_stay() {
        let mut producers = Producers::default();
        write(&mut producers, 1, NOW.plus_ms(1_000_000), false);
        write(&mut producers, 2, NOW, true);
        producers.note_time(Timestamp(0), IDLE_MS);
        write(&mut producers, 3, Timestamp(1), false);
        producers.note_time(Timestamp(500), IDLE_MS);
        producers.forget_idle(Timestamp(999), NOW, IDLE_MS);
        assert_eq!(ids(&producers), [1, 2, 3]);
        producers.forget_idle(Timestamp(1_499), NOW, IDLE_MS);
        assert_eq!(ids(&producers), [2, 3], "a backfill should not look idle");
        producers.forget_idle(Timestamp(1_500), NOW, IDLE_MS);
        assert_eq!(ids(&producers), [2]);
    }

    #[test]
    fn a_replay_keeps_the_latest_producers() {
        let mut producers = Producers::default();
        write(&mut producers, 5_000, NOW, true);
        for id in (0..1_000).rev() {
            write(&mut producers, id, NOW, false);
            producers.keep_latest(8);
            assert!(producers.len() <= 11);
        }
        assert!(producers.knows(ProducerId(5_000)) && (0..8).all(|id| producers.knows(ProducerId(id))));
    }

    #[test]
    fn a_loaded_log_keeps_a_backfill_before_and_after_recent_producers() {
        let mut producers = Producers::default();
        for id in 0..120 {
            write(&mut producers, id, NOW.plus_ms(-IDLE_MS), false);
        }
        write(&mut producers, 120, Timestamp(1), false);
        write(&mut producers, 121, NOW, false);
        for id in 122..400 {
            write(&mut producers, id, Timestamp(1), false);
        }
        producers.forget_by_timestamps(NOW, IDLE_MS);
        assert_eq!(ids(&producers), Vec::from_iter(21..400));
    }
}
