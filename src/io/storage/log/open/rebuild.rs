//! Rebuilds what derives from the batches that a log keeps: indexes, leader epochs and the producer state
//! (`LogSegment.recover`, `UnifiedLog.rebuildProducerState`).

use std::io;

use model::Offset;
use replication::epochs::EpochCache;
use replication::producers::Producers;
use sorting::Collect as _;

use super::Opening;
use super::derived::{Derived, Replayed};
use super::indexes::Unsound;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::files;
use crate::log::producer_replay::{advance, end_compacted_transactions};

impl Opening<'_> {
    pub(super) fn recover(&mut self, base: Offset) -> io::Result<()> {
        let producers = match self.log.producers.take() {
            Some(producers) if producers.end_offset() == base => producers,
            _ => {
                let start = self.log.segments[0].base;
                self.log.snapshots.remove(self.dir, |offset| offset > base || offset < start)?;
                self.replay_upto(base, None)?
            }
        };
        self.log.producers = self.write_indexes(base, Some(producers))?;
        self.log.producers.iter().try_for_each(|producers| self.log.snapshots.take(self.dir, producers))
    }

    pub(super) fn reindex(&mut self, base: Offset, unsound: Unsound) -> io::Result<()> {
        if unsound != Unsound::All {
            return self.write_indexes(base, None).map(drop);
        }
        let replayed = self.log.replayed.take();
        let producers = self.replay_upto(base, replayed)?;
        self.log.replayed = self.write_indexes(base, Some(producers))?;
        Ok(())
    }

    /// Returns the producer state at `base`, from the newest snapshot or from `replayed`, whichever is later.
    fn replay_upto(&mut self, base: Offset, replayed: Option<Producers>) -> io::Result<Producers> {
        let stored = self.load_producers(self.log.segments[0].base, base)?;
        let mut producers = replayed.filter(|replayed| replayed.end_offset() > stored.end_offset()).unwrap_or(stored);
        self.invalidate_producers(advance(&mut producers, &self.log.segments, base, |_| Ok(()))?)?;
        Ok(producers)
    }

    /// Rewrites a segment's offset and time indexes. If `producers` is given, also rewrites the `.txnindex`, and
    /// returns the producer state at the segment's end.
    fn write_indexes(&mut self, base: Offset, producers: Option<Producers>) -> io::Result<Option<Producers>> {
        let segment = self.segment(base);
        tracing::debug!(dir = %self.options.dir.display(), %base, bytes = segment.size(), "recovering a segment");
        let initial = Replayed { epochs: self.log.epochs.clone(), producers };
        let mut derived = match self.log.derived.remove(&base) {
            Some(derived) if derived.initial == initial => derived,
            _ => Derived::new(base, initial),
        };
        derived.read_rest(&segment, self.options)?;
        if derived.position < segment.size() {
            return Err(corrupt(format!("the segment at offset {base} has changed since it was examined")));
        }
        derived.write_indexes(&segment)?;
        let outcome = derived.outcome();
        self.log.epochs = outcome.epochs;
        self.log.savepoints = derived.savepoints;
        Ok(outcome.producers)
    }

    /// Returns the state with which [`Self::write_indexes`] will probably begin at `base`. Changes nothing.
    pub(super) fn expected_state(&self, base: Offset, needs_producers: bool) -> Replayed {
        let mut state = match self.log.derived.last_key_value() {
            Some((_, before)) if before.next == base => before.outcome(),
            _ => Replayed { epochs: self.log.epochs.clone(), producers: None },
        };
        if !needs_producers {
            state.producers = None;
        } else if state.producers.is_none() {
            let bytes = host::fs::read(self.dir.file(base, files::SNAPSHOT)).unwrap_or_default();
            let stored = Producers::from_snapshot(&bytes, base, self.now, self.options.config.producer_expiration_ms);
            state.producers = Some(stored.unwrap_or(Producers::starting_at(base)));
        }
        state
    }

    /// Restores the leader epochs that are missing at the beginning of the epoch file, by reading the batches from
    /// `start` on. Replicas need these epochs to compare their logs.
    ///
    /// Epochs can go missing because raising the log start offset removes the older ones from the file. After a power
    /// cut, the shortened file may be on disk while the new start offset is not.
    pub(super) fn restore_first_epochs(&mut self, start: Offset) -> io::Result<()> {
        let known = self.log.epochs.earliest().map_or(self.log.end, |(_, offset)| offset);
        if known <= start {
            return Ok(());
        }
        let mut epochs = EpochCache::default();
        for segment in self.log.segments.iter().take_while(|segment| segment.base < known) {
            let file = segment.file_uncached()?;
            let mut headers = segment.headers(&file, 0, segment.size());
            while let Some(Some(batch)) = unless_corrupt(headers.next())?
                && batch.base_offset < known
                && batch.leader_epoch.0 >= 0
            {
                if epochs.latest_epoch() < Some(batch.leader_epoch) {
                    epochs.assign(batch.leader_epoch, batch.base_offset);
                }
            }
        }
        for (epoch, offset) in self.log.epochs.entries() {
            epochs.assign(epoch, offset);
        }
        self.log.epochs = epochs;
        Ok(())
    }

    /// Writes the producer state to a snapshot at `start`, so that the state survives when the log is emptied. That
    /// happens if the log ends below `start`, its log start offset. The snapshot includes only committed batches.
    pub(super) fn carry_producers_to(&mut self, start: Offset) -> io::Result<()> {
        if self.options.config.is_replicated {
            // The state lacks the batches between the log's end and `start`, which another replica may know.
            self.invalidate_producers(Some(start.plus(-1)))?;
        }
        let Some(recovered) = self.log.producers.take() else { return Ok(()) };
        let committed = recovered.below(self.options.high_watermark);
        if !committed.is_empty() {
            self.log.snapshots.restore(self.dir, start, &committed.to_snapshot())?;
            host::fs::sync_dir(&self.options.dir)?;
        }
        Ok(())
    }

    /// Brings the producer state and its snapshots to the log end offset.
    pub(super) fn complete_producers(&mut self) -> io::Result<()> {
        let start = self.log.segments[0].base;
        let end = self.log.end;
        let bases = self.log.segments.iter().map(|segment| segment.base).collect_set();
        self.log.snapshots.remove_strays(self.dir, &bases)?;
        self.log.snapshots.remove(self.dir, |offset| offset > end || offset < start)?;
        if self.log.producers.as_ref().is_none_or(|producers| producers.end_offset() != end) {
            let mut producers = self.load_producers(start, end)?;
            let incomplete = advance(&mut producers, &self.log.segments, end, |producers| {
                let is_wanted = bases.iter().rev().take(2).any(|base| *base == producers.end_offset());
                if is_wanted { self.log.snapshots.take(self.dir, producers) } else { Ok(()) }
            })?;
            self.invalidate_producers(incomplete)?;
            self.log.producers = Some(producers);
        }
        if let Some(producers) = &mut self.log.producers {
            let cleaned_below = self.log.damage.cleaned_below(self.options.cleaner_checkpoint);
            end_compacted_transactions(producers, &self.log.segments, cleaned_below)?;
        }
        self.log.producers.iter().try_for_each(|producers| self.log.snapshots.take(self.dir, producers))
    }

    /// Returns the producer state of the newest snapshot at or below `max_offset`.
    fn load_producers(&mut self, start: Offset, max_offset: Offset) -> io::Result<Producers> {
        let expiration = self.options.config.producer_expiration_ms;
        // Find out whether there was ever a snapshot at the first segment's base offset. If the log has a head file,
        // Ottla has written the log, and Ottla takes a snapshot whenever it rolls a log or empties it. Apache Kafka may
        // empty a log without taking a snapshot.
        let had_first = (self.log.stored_head.is_some() && start > Offset(0))
            || self.log.snapshots.has_any(Offset(1), start.min(max_offset));
        let producers = self.log.snapshots.load(self.dir, start, max_offset, self.now, expiration)?;
        if !self.log.snapshots.has_any(self.log.start.tier_end().unwrap_or(Offset(0)), max_offset) {
            // Only the tier or another replica knows the producers of the batches before the first segment.
            let deleted = (had_first && self.options.config.is_replicated).then(|| start.plus(-1));
            // Mark the producer state as invalid. Snapshots above the marked offset are discarded later. So mark the
            // offset just below the first segment, because this startup may write an incomplete snapshot at that
            // segment's base offset.
            let in_tier = self.log.start.tier_end().map(|end| end.plus(-1));
            self.invalidate_producers(in_tier.or(deleted))?;
        }
        Ok(producers)
    }

    /// Notes that the producer state lacks batches of the segment at `base`.
    pub(super) fn invalidate_producers(&self, base: Option<Offset>) -> io::Result<()> {
        let base = base.filter(|_| self.options.checkpoints.is_some());
        base.map_or(Ok(()), |base| self.log.damage.invalidate_producers(self.dir, base))
    }
}
