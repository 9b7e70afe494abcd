//! Fills a hole (a range of offsets whose records are damaged) with batches from wherever a good copy exists.
//!
//! The repair goes through the hole one range of offsets at a time. Each range is filled, or turns out to have been
//! deleted on purpose, or stays missing. Only an operator can make the log skip offsets that stay missing.

use std::ops::Range;
use std::sync::Arc;

use host::clock::now;
use model::{ErrorCode, Offset};
use replication::repair::Wanted;
use storage::log::{CleanError, Filling, Hole, Log, ReadError, Search};
use storage::space::Work;
use tracing::{error, info, warn};

use super::answers::{Answers, Found, Miss, OwnLog};
use super::recurrence::Place;
use super::sources::Source;
use super::{Healing, on_disk};
use crate::partition::Partition;

/// One pass over a hole, from its first offset to its last.
struct HoleRepair<'a> {
    healing: &'a Healing,
    partition: &'a Partition,
    log: &'a Arc<Log>,
    /// How often the log had been truncated when this repair copied the log's leader epochs into `wanted`. Another
    /// truncation could make those epochs outdated, so the log refuses this repair's batches if the count has changed.
    truncations: u64,
    /// The sources to ask. The one that has supplied batches most recently comes first.
    sources: Vec<Source>,
    /// The part of the hole that this pass has not handled yet.
    wanted: Wanted,
    filled_bytes: u64,
}

impl Healing {
    /// Fills a hole (a range of damaged offsets) as far as good copies of its records can be found. For the offsets
    /// that stay missing, stores in the log whether they are lost or may still turn up.
    pub(super) async fn close_hole(&self, partition: &Partition, log: &Arc<Log>, hole: Hole) -> Result<(), CleanError> {
        let mut repair = HoleRepair::new(self, partition, log, &hole)?;
        let mut misses: Vec<Miss> = Vec::new();
        while !repair.wanted.offsets.is_empty() {
            let miss = match repair.find().await {
                Ok(found) => {
                    repair.fill(found).await?;
                    continue;
                }
                Err(miss) => miss,
            };
            repair.advance_to(miss.offsets.end);
            // The search may now continue at a source's log start offset, which can lie within a batch.
            repair.wanted.may_begin_earlier = true;
            if miss.is_deleted {
                repair.raise_start(miss.offsets.end).await?;
            } else if let Some(previous) = misses.last_mut()
                && previous.offsets.end == miss.offsets.start
            {
                previous.extend(miss);
            } else {
                misses.push(miss);
            }
        }
        // For each range that stays missing, store whether it is lost or may still turn up. This had to wait until now,
        // because the log stores one such state for each contiguous range of damage. The ranges became separate only
        // when the offsets between them were filled.
        for miss in &misses {
            repair.record(miss, &hole);
        }
        Ok(())
    }

    /// Gives up a hole that no replica can fill.
    pub(super) async fn skip(&self, partition: &Partition, offsets: Range<Offset>) -> Result<(), ErrorCode> {
        let log = partition.log();
        match self.skip_if_lost(partition, &log, offsets.clone()).await {
            Ok(()) => {}
            Err(CleanError::Interrupted) => return Err(ErrorCode::OffsetNotAvailable),
            Err(error) => {
                warn!(partition = %partition.id, %error, "lost offsets cannot be skipped");
                return Err(ErrorCode::KafkaStorageError);
            }
        }
        partition.wake();
        // The skip has succeeded if these offsets are no longer missing. That includes the case that they were filled
        // instead, perhaps from a replica that has already skipped them.
        let overlaps = |hole: &Hole| offsets.start < hole.offsets.end && hole.offsets.start < offsets.end;
        if log.repair().holes().iter().any(overlaps) {
            return Err(ErrorCode::OffsetNotAvailable);
        }
        Ok(())
    }

    async fn skip_if_lost(
        &self,
        partition: &Partition,
        log: &Arc<Log>,
        offsets: Range<Offset>,
    ) -> Result<(), CleanError> {
        let lost = Hole { offsets: offsets.clone(), search: Search::Lost };
        if !log.repair().holes().contains(&lost) {
            return Ok(());
        }
        // Search once more, because a replica with the records may have returned since the last search.
        self.close_hole(partition, log, lost.clone()).await?;
        if !log.repair().holes().contains(&lost) {
            return Ok(());
        }
        let first = offsets.start;
        let last = offsets.end.plus(-1);
        let log = log.clone();
        on_disk(move || Filling::skip_hole(&log, offsets, now())).await?;
        warn!(partition = %partition.id, %first, %last, "skipped lost offsets, as an operator has ordered");
        Ok(())
    }
}

impl<'a> HoleRepair<'a> {
    fn new(healing: &'a Healing, partition: &'a Partition, log: &'a Arc<Log>, hole: &Hole) -> Result<Self, CleanError> {
        let others = healing.others.of(partition.key()).ok_or(CleanError::Interrupted)?;
        let mut sources = Vec::from_iter(others.into_iter().map(Source::Broker));
        if log.is_tiered() {
            sources.push(Source::Tier);
        }
        if !log.repair().unreadable_files().is_empty() {
            sources.push(Source::SetAside);
        }
        let truncations = log.truncations();
        let wanted = Wanted {
            may_begin_earlier: hole.offsets.start == log.local_start_offset(),
            offsets: hole.offsets.clone(),
            allows_gaps: log.config().compact,
            trusted_below: Offset::NONE,
            epochs: log.leader_epochs(),
        };
        Ok(Self { healing, partition, log, truncations, sources, wanted, filled_bytes: 0 })
    }

    fn advance_to(&mut self, offset: Offset) {
        debug_assert!(offset > self.wanted.offsets.start, "each step of a repair should make progress");
        debug_assert!(offset <= self.wanted.offsets.end, "a repair should end within its hole");
        self.wanted.offsets.start = offset;
    }

    /// Asks the sources in turn for the first wanted offset.
    async fn find(&mut self) -> Result<Found, Miss> {
        let mut answers = Answers::new(&self.wanted);
        for (index, source) in self.sources.clone().into_iter().enumerate() {
            let answer = self.healing.ask(source, self.partition, &self.wanted).await;
            let own = OwnLog {
                start: self.log.start_offset(),
                high_watermark: self.log.high_watermark(),
                has_mirrored_tail: self.partition.has_mirrored_tail(),
            };
            if let Some(found) = answers.add(source, answer, own) {
                self.sources[..=index].rotate_right(1);
                return Ok(found);
            }
        }
        answers.conclude()
    }

    /// Writes one new segment into the hole, starting with the batches in `found`. The segment ends when the hole is
    /// filled, when no source has the next offset, or when it reaches `segment.bytes`.
    async fn fill(&mut self, mut found: Found) -> Result<(), CleanError> {
        let room = self.log.disk().volume.check_room(Work::Copy, self.filled_bytes, self.bytes_left(&found));
        room.map_err(|refused| CleanError::NoSpace(refused.into()))?;

        let place = Place::Hole(self.wanted.offsets.start);
        let first = found.offsets.start;
        let end = self.wanted.offsets.end;
        let log = self.log.clone();
        let truncations = self.truncations;
        let mut filling = on_disk(move || Filling::begin(&log, first..end, truncations, now())).await?;
        let mut size = 0;
        loop {
            let Found { batches, offsets } = found;
            let bytes = batches.len() as u64;
            filling = on_disk(move || filling.append(&batches).map(|()| filling)).await?;
            self.healing.repair_pace.after(bytes).await;
            size += bytes;
            self.advance_to(offsets.end);
            self.wanted.may_begin_earlier = false;
            if self.wanted.offsets.is_empty() || size >= self.log.config().segment_bytes {
                break;
            }
            let Ok(next) = self.find().await else { break };
            found = next;
        }
        let source = self.sources[0];
        // If the batches came from this replica's own old segment file, the offsets that are still wanted may never
        // have been in that file, because compaction had removed them. No later batch in the file can show that. So
        // consult the log's stored list of offset gaps. If that list explains the offsets, they are not missing.
        if source == Source::SetAside && self.log.repair().may_lack(self.wanted.offsets.clone()) {
            self.wanted.offsets.start = end;
        }
        let is_complete = self.wanted.offsets.is_empty();
        on_disk(move || filling.finish(is_complete)).await?;

        let partition = &self.partition.id;
        let last = self.wanted.offsets.start.plus(-1);
        warn!(%partition, %first, %last, bytes = size, %source, "repaired missing records from another copy");
        self.filled_bytes += size;
        self.healing.count_repair(self.partition, size);
        self.healing.count_recurrence(self.partition, place);
        Ok(())
    }

    /// Estimates how many bytes are still needed to fill the hole. The repair starts only if all of them fit on the
    /// disk. Otherwise, if an operator has deleted segments to free the disk, the repair would fill it up again. The
    /// estimate errs on the low side, which is safe because each write checks for room again.
    fn bytes_left(&self, found: &Found) -> u64 {
        let found_bytes = found.batches.len() as u64;
        // In a compacted log, the number of offsets says nothing about the size.
        if self.wanted.allows_gaps {
            return found_bytes;
        }
        let mut bytes_per_offset = found_bytes as f64 / count(&found.offsets);
        let missing: f64 = self.log.repair().holes().iter().map(|hole| count(&hole.offsets)).sum();
        let present = count(&(self.log.local_start_offset()..self.log.end_offset())) - missing;
        if present > 0.0 {
            bytes_per_offset = bytes_per_offset.min(self.log.size() as f64 / present);
        }
        let estimate = (bytes_per_offset * count(&self.wanted.offsets)) as u64;
        // An estimate above the disk's capacity must be wrong, because the records have been on this disk before.
        if estimate >= self.log.disk().volume.capacity() {
            return found_bytes;
        }
        estimate.max(found_bytes)
    }

    /// Raises the log start offset to `start`, because a source has deleted the records below it.
    async fn raise_start(&self, start: Offset) -> Result<(), CleanError> {
        let log = self.log.clone();
        info!(partition = %self.partition.id, %start, "the missing records are deleted elsewhere; raising the log start offset");
        on_disk(move || {
            // Another replica has deleted the records below `start`, and replicas delete only committed records. So the
            // high watermark may rise to `start`. This replica deletes its good records below `start` along with the
            // damaged ones.
            log.set_high_watermark(start);
            match log.increment_log_start_offset(start) {
                Ok(()) => Ok(()),
                Err(ReadError::Storage(error)) => Err(error.into()),
                Err(ReadError::OutOfRange { .. }) => Err(CleanError::Interrupted),
            }
        })
        .await
    }

    /// Stores in the log whether the offsets that no source has supplied (`miss`) are lost or may still turn up. Also
    /// writes a log message, unless the previous attempt at the repair (`before`) had the same result.
    fn record(&self, miss: &Miss, before: &Hole) {
        let id = &self.partition.id;
        let first = miss.offsets.start;
        let last = miss.offsets.end.plus(-1);
        let search = self.search_after(miss);
        self.log.repair().set_search(first, search);
        if before.offsets == miss.offsets && before.search == search {
            return;
        }
        if search == Search::Lost {
            error!(
                "no replica of {id} has a good copy of the offsets {first} to {last}, and readers stop there: restore \
                 a backup, or run `ottla partition skip --topic {} --partition {}`",
                id.topic, id.partition
            );
        } else if let Some((source, reason)) = miss.silent.first() {
            warn!(partition = %id, %first, %last, %source, reason, "the repair waits for a copy");
        }
    }

    fn search_after(&self, miss: &Miss) -> Search {
        debug_assert!(!miss.is_deleted, "deleted records should not count as missing");
        if miss.silent.is_empty() && !miss.awaits_repair {
            return Search::Lost;
        }
        // A leader that has not answered may have the records that this replica lacks. In that case this replica would
        // not be in sync. So return `Search::New`, which keeps it out of the ISR until the leader has answered.
        if let Some(leader) = self.healing.metadata.leader_of(self.partition.topic_id, self.partition.id.partition)
            && miss.silent.iter().any(|(source, _)| *source == Source::Broker(leader.0))
        {
            return Search::New;
        }
        Search::Waiting
    }
}

fn count(offsets: &Range<Offset>) -> f64 {
    (offsets.end.0 - offsets.start.0) as f64
}
