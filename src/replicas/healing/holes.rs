//! Closes a hole with batches from whichever source has them, stretch by stretch.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::clock::now;
use model::batch::Batch;
use model::{ErrorCode, Offset};
use replication::repair::Wanted;
use storage::log::{CleanError, Hole, Log, ReadError, Search};
use storage::space::Work;
use tiering::Lineage;
use tracing::{error, info, warn};

use super::sources::{Answer, Source};
use super::{Healing, on_disk};
use crate::partition::Partition;

/// The pause before tiered logs are looked at again whose remote segments or other replicas were not known.
const HEAD_RETRY: Duration = Duration::from_secs(5);

/// The search for the records of one hole.
struct Quest<'a> {
    healing: &'a Healing,
    partition: &'a Partition,
    log: &'a Arc<Log>,
    truncations: u64,
    /// The one that has helped last comes first.
    sources: Vec<Source>,
    wanted: Wanted,
    /// The bytes that have been repaired so far.
    filled: u64,
}

/// Batches, and the offsets that they account for.
type Found = (Bytes, Range<Offset>);

/// What is known when no source has given the first wanted offset.
struct Miss {
    /// The next offset that some source may have.
    resume: Offset,
    /// True if a source has deleted the offset on purpose.
    is_deleted: bool,
    /// True if a source may know more after its own repair.
    awaits_repair: bool,
    /// The sources that may have it, and why they did not say.
    silent: Vec<(Source, String)>,
}

impl Healing {
    pub(super) async fn close_hole(&self, partition: &Partition, log: &Arc<Log>, hole: Hole) -> Result<(), CleanError> {
        let others = self.others.of(partition.key()).ok_or(CleanError::Interrupted)?;
        let mut sources = Vec::from_iter(others.into_iter().map(Source::Broker));
        sources.extend(log.is_tiered().then_some(Source::Tier));
        if !log.unreadable_files().is_empty() {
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
        let mut quest = Quest { healing: self, partition, log, truncations, sources, wanted, filled: 0 };
        let mut missed: Vec<(Range<Offset>, Miss)> = Vec::new();
        while !quest.wanted.offsets.is_empty() {
            let from = quest.wanted.offsets.start;
            let miss = match quest.find().await {
                Ok(found) => {
                    quest.fill(found).await?;
                    continue;
                }
                Err(miss) => miss,
            };
            (quest.wanted.offsets.start, quest.wanted.may_begin_earlier) = (miss.resume, true);
            match missed.last_mut() {
                _ if miss.is_deleted => quest.drop_head(miss.resume).await?,
                Some((offsets, earlier)) if offsets.end == from => {
                    offsets.end = miss.resume;
                    earlier.awaits_repair |= miss.awaits_repair;
                    earlier.silent.extend(miss.silent);
                }
                _ => missed.push((from..miss.resume, miss)),
            }
        }
        missed.into_iter().for_each(|(offsets, miss)| quest.conclude(&hole, offsets, &miss));
        Ok(())
    }

    /// Gives up a hole that no replica can fill.
    pub(super) async fn skip(&self, partition: &Partition, offsets: Range<Offset>) -> Result<(), ErrorCode> {
        let (log, first, last) = (partition.log(), offsets.start, offsets.end.plus(-1));
        // A replica may have returned since the last search.
        let hole = Hole { offsets: offsets.clone(), search: Search::Lost };
        let skip = async {
            if log.holes().contains(&hole) {
                self.close_hole(partition, &log, hole.clone()).await?;
            }
            let (own, is_lost) = (log.clone(), log.holes().contains(&hole));
            on_disk(move || is_lost.then(|| own.skip_hole(offsets, now())).transpose()).await
        };
        match skip.await {
            Ok(Some(())) => {
                warn!(partition = %partition.id, %first, %last, "skipped lost offsets, as an operator has ordered")
            }
            // It was filled, perhaps from a replica that has skipped it.
            Ok(None) if log.holes().iter().all(|it| it.offsets.end <= first || last < it.offsets.start) => {}
            Ok(None) | Err(CleanError::Interrupted) => return Err(ErrorCode::OffsetNotAvailable),
            Err(error) => {
                warn!(partition = %partition.id, %error, "lost offsets cannot be skipped");
                return Err(ErrorCode::KafkaStorageError);
            }
        }
        partition.wake();
        Ok(())
    }

    /// Finds tiered logs that have lost their first segments before those were copied.
    pub(super) async fn check_tiered_heads(self: Arc<Self>) {
        let mut unchecked =
            Vec::from_iter(self.partitions.all().iter().filter(|it| it.log().is_tiered()).map(|it| it.key()));
        while !unchecked.is_empty() {
            host::task::sleep(HEAD_RETRY).await;
            for (topic, index) in std::mem::take(&mut unchecked) {
                if let Some(partition) = self.partitions.get(topic, index)
                    && self.check_tiered_head(&partition).await.is_none()
                {
                    unchecked.push((topic, index));
                }
            }
        }
    }

    /// Returns `None` if that cannot be told yet.
    async fn check_tiered_head(&self, partition: &Partition) -> Option<()> {
        let (log, key) = (partition.log(), partition.key());
        let (start, local_start) = (log.start_offset(), log.local_start_offset());
        if start >= local_start {
            return Some(());
        }
        let segments = self.remote.current_segments(key.0, key.1).await.ok()?;
        let lineage = Lineage::new(&log.leader_epochs(), log.end_offset());
        // As a leader, this replica may have copied later segments meanwhile.
        let uncopied_from = |offset: Offset| segments.first_missing(&lineage, offset.max(start));
        let (mut from, has_gap) = (local_start, uncopied_from(start) < local_start);
        for node in self.others.of(key)?.into_iter().filter(|_| has_gap) {
            from = self.others.report(node, key).await.ok()?.map_or(from, |it| from.min(uncopied_from(it.local_start)));
        }
        if from < local_start {
            on_disk(move || Ok(log.report_missing_head(from, now())?)).await.ok()?;
        }
        Some(())
    }
}

impl Quest<'_> {
    async fn find(&mut self) -> Result<Found, Miss> {
        let mut miss =
            Miss { resume: self.wanted.offsets.end, is_deleted: false, awaits_repair: false, silent: Vec::new() };
        let cut = |wanted: &Wanted, bytes: &Bytes| wanted.usable(bytes).map(|it| (bytes.slice(..it.bytes), it.offsets));
        let (mut second_best, mut uncompared, mut starts_later) = (None, None, false);
        for (at, source) in self.sources.clone().into_iter().enumerate() {
            let resume = match self.healing.ask(source, self.partition, &self.wanted).await {
                Ok(Answer::Batches(bytes, high_watermark)) => {
                    if let Some(found) = cut(&self.wanted, &bytes) {
                        // That replica may have copied the offsets at another stage of the source's compaction.
                        if high_watermark < found.1.end && self.partition.has_mirrored_tail() {
                            uncompared.get_or_insert(found);
                            continue;
                        }
                        self.sources[..=at].rotate_right(1);
                        return Ok(found);
                    }
                    let trusted_below = high_watermark.min(self.log.high_watermark());
                    let lenient = Wanted { allows_gaps: true, trusted_below, ..self.wanted.clone() };
                    second_best = second_best.or_else(|| cut(&lenient, &bytes));
                    self.wanted.next_in(&bytes).unwrap_or(miss.resume)
                }
                Ok(Answer::MissingUpto(offset)) => offset,
                Ok(Answer::RepairingUpto(offset)) => {
                    miss.awaits_repair = true;
                    offset
                }
                Ok(Answer::DeletedUpto(offset)) => {
                    miss.is_deleted = true;
                    offset
                }
                Ok(Answer::StartsAt(offset)) => {
                    starts_later = self.wanted.offsets.start == self.log.start_offset();
                    offset
                }
                Err(error) => {
                    miss.silent.push((source, error.to_string()));
                    continue;
                }
            };
            miss.resume = miss.resume.min(resume);
        }
        miss.is_deleted |= starts_later && miss.silent.is_empty();
        // The topic may once have been compacted. But no gap may pass over what another source has.
        let skips_nothing =
            |(bytes, offsets): &Found| Batch::first(bytes).map_or(offsets.end, |it| it.base_offset()) <= miss.resume;
        uncompared.or(second_best.filter(|found| miss.silent.is_empty() && skips_nothing(found))).ok_or(miss)
    }

    /// Writes one segment: up to the end of the hole, the next offset that no source has, or `segment.bytes`.
    async fn fill(&mut self, first: Found) -> Result<(), CleanError> {
        let room = self.log.disk().volume.check_room(Work::Copy, self.filled, self.bytes_left(&first));
        room.map_err(|refused| CleanError::NoSpace(refused.into()))?;
        let (log, truncations, from, end) =
            (self.log.clone(), self.truncations, first.1.start, self.wanted.offsets.end);
        let mut filling = on_disk(move || log.begin_filling(from..end, truncations, now())).await?;
        let (mut next, mut size) = (Some(first), 0);
        while let Some((bytes, offsets)) = next.take() {
            let len = bytes.len() as u64;
            filling = on_disk(move || filling.append(&bytes).map(|()| filling)).await?;
            self.healing.repair_pace.after(len).await;
            (self.wanted.offsets.start, self.wanted.may_begin_earlier, size) = (offsets.end, false, size + len);
            if offsets.end < end && size < self.log.config().segment_bytes {
                next = self.find().await.ok();
            }
        }
        // The file of a compacted segment has no later batch that would account for its last offsets.
        if self.sources[0] == Source::SetAside && self.log.may_lack(self.wanted.offsets.clone()) {
            self.wanted.offsets.start = end;
        }
        let (is_complete, last) = (self.wanted.offsets.is_empty(), self.wanted.offsets.start.plus(-1));
        on_disk(move || filling.finish(is_complete)).await?;
        let (partition, source) = (&self.partition.id, self.sources[0]);
        warn!(%partition, first = %from, %last, bytes = size, %source, "repaired missing records from another copy");
        self.filled += size;
        self.healing.count_repair(self.partition, size);
        Ok(())
    }

    /// Estimates the size of the rest of the hole, so that segments which an operator has deleted to free the disk stay
    /// away until all of them fit. It errs on the low side: each write asks for room again.
    fn bytes_left(&self, (bytes, offsets): &Found) -> u64 {
        let count = |offsets: &Range<Offset>| (offsets.end.0 - offsets.start.0) as f64;
        let mut per_offset = bytes.len() as f64 / count(offsets);
        let missing: f64 = self.log.holes().iter().map(|hole| count(&hole.offsets)).sum();
        let present = count(&(self.log.local_start_offset()..self.log.end_offset())) - missing;
        if present > 0.0 {
            per_offset = per_offset.min(self.log.size() as f64 / present);
        }
        let estimate = (per_offset * count(&self.wanted.offsets)) as u64;
        // The offsets of a compacted log say nothing of its size, and the records have been on this disk before.
        let is_credible = !self.wanted.allows_gaps && estimate < self.log.disk().volume.capacity();
        if is_credible { estimate.max(bytes.len() as u64) } else { bytes.len() as u64 }
    }

    async fn drop_head(&self, start: Offset) -> Result<(), CleanError> {
        let log = self.log.clone();
        info!(partition = %self.partition.id, %start, "the missing records are deleted elsewhere; raising the log start offset");
        on_disk(move || {
            // A replica deletes only what is committed, and the records below go with it.
            log.set_high_watermark(start);
            log.increment_log_start_offset(start).map_err(|error| match error {
                ReadError::Storage(error) => error.into(),
                ReadError::OutOfRange { .. } => CleanError::Interrupted,
            })
        })
        .await
    }

    /// Records how the search for `offsets` has ended, and says so unless it has ended that way before.
    fn conclude(&self, before: &Hole, offsets: Range<Offset>, miss: &Miss) {
        let (id, first, last) = (&self.partition.id, offsets.start, offsets.end.plus(-1));
        let leader =
            self.healing.metadata.leader_of(self.partition.topic_id, id.partition).map(|it| Source::Broker(it.0));
        let search = match &miss.silent[..] {
            [] if !miss.awaits_repair => Search::Lost,
            silent if silent.iter().any(|(source, _)| Some(*source) == leader) => Search::New,
            _ => Search::Waiting,
        };
        self.log.set_search(first, search);
        match (search, miss.silent.first()) {
            _ if *before == (Hole { offsets, search }) => {}
            (Search::Lost, _) => error!(
                "no replica of {id} has a good copy of the offsets {first} to {last}, and readers stop there: restore \
                 a backup, or run `ottla partition skip --topic {} --partition {}`",
                id.topic, id.partition
            ),
            (_, Some((source, reason))) => {
                warn!(partition = %id, %first, %last, %source, reason, "the repair waits for a copy")
            }
            (_, None) => {}
        }
    }
}
