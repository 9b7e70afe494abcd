//! Changes to the log of a leader whose partition a mirror copies from another cluster, the *source*.
//!
//! The copied batches keep the source's leader epochs, and this partition's own leader epoch is higher than all of
//! those. So when this cluster writes its own first batch, that batch begins a new epoch, which cannot be confused with
//! any copied one.

use std::sync::Arc;

use model::batch::{Batch, BatchError, EndTransactionMarker, LEADER_EPOCH_AT};
use model::{ErrorCode, InternalTopic, LeaderEpoch, Offset, Timestamp};
use replication::producers::end_of_mirror;
use replication::validate::Writers;
use storage::log::{AppendError, Beginning, Log, LogAppendInfo};

use super::{Acks, LeaderAppend, LeaderAppendError, Partition, Role};

/// What the source has sent for one partition.
pub struct Copied<'a> {
    /// The end of this log when the fetch was sent.
    pub end: Offset,
    /// The offset that was fetched from the source cluster. If it is above `end`, the source's log begins at this
    /// offset, so this log is emptied and starts over there.
    pub from: Offset,
    /// Record batches; the last one may be incomplete.
    pub bytes: &'a [u8],
}

impl Partition {
    /// Appends the source's batches unchanged, as the leader of `epoch`.
    ///
    /// # Errors
    /// The leader, the log or the topic's state has changed since the fetch, or the log refuses the first batch.
    pub fn append_copied(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        copied: &Copied<'_>,
        now: Timestamp,
    ) -> Result<LeaderAppend, LeaderAppendError> {
        debug_assert!(copied.from >= copied.end, "a mirror should not fetch what it has copied");
        self.as_mirror(epoch, Writers::Mirror, copied.end, |log| {
            // The source's log may start within a batch.
            let first = Batch::first(copied.bytes).ok().filter(|batch| batch.last_offset() >= copied.from);
            let start = first.map_or(copied.from, |batch| batch.base_offset().clamp(Offset(0), copied.from));
            if start > copied.end {
                if let Some(batch) = first {
                    batch.check_crc()?;
                }
                log.reset(Beginning::after(log.producers_below(start)).skipped(), now)?;
            }
            log.set_mirrored_tail(self.is_compacted_copy(log))?;
            let uptime = host::clock::uptime();
            self.traffic.add_in(copied.bytes.len() as u64, uptime);
            self.last_use.note_write(uptime);
            let appended = log.append_fetched(copied.bytes, log.start_offset(), LeaderEpoch(epoch.0 - 1), now)?;
            log.sync_if_needed()?;
            Ok(appended)
        })
    }

    /// Ends the mirroring of this partition: aborts the open transactions that were copied, and makes all replicas
    /// forget the source cluster's producers. Returns the append and the number of aborted transactions. A log that
    /// never had a record stays empty, except that of `_schemas`: the schema registry needs the stop record to keep its
    /// ids apart from the source's.
    ///
    /// `skipped_to` is the highest offset to which the mirror may have jumped because the source had deleted the
    /// records below it. Some replica may have started its log over at that offset, and would never fetch a record
    /// below it. So if this log ends below `skipped_to`, it starts over there first.
    ///
    /// # Errors
    /// The leader, the log or the topic's state has changed, the producers are not known yet, or the disk has failed.
    pub fn stop_copy(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        skipped_to: Offset,
        now: Timestamp,
    ) -> Result<(LeaderAppend, usize), LeaderAppendError> {
        if self.log().repair().producers_invalid_from().is_some() {
            return Err(LeaderAppendError::Rejected(ErrorCode::KafkaStorageError));
        }
        let (end, mut aborted) = (self.log().end_offset(), 0);
        let append = self.as_mirror(epoch, Writers::EndingMirror, end, |log| {
            if end < skipped_to {
                log.reset(Beginning::at(skipped_to).skipped(), now)?;
            }
            let (end, batches, mut bytes) = (log.end_offset(), last_batches(log, now)?, Vec::new());
            aborted = batches.len() - 1;
            if end > Offset(0) || self.id.topic.as_str() == InternalTopic::Schemas.name() {
                for (offset, batch) in (end.0..).zip(batches) {
                    let (length, rest) = (&batch[8..LEADER_EPOCH_AT], &batch[LEADER_EPOCH_AT + 4..]);
                    bytes.extend([&offset.to_be_bytes()[..], length, &epoch.0.to_be_bytes(), rest].concat());
                }
            }
            let appended = log.append_as_follower(&bytes, epoch, now)?;
            assert_stopped(log, epoch, skipped_to);
            Ok(appended)
        })?;
        Ok((append, aborted))
    }

    /// Returns true if leader epochs may not show where replicas differ above their high watermarks.
    pub(crate) fn has_mirrored_tail(&self) -> bool {
        let log = self.log();
        log.repair().has_mirrored_tail() || self.is_compacted_copy(&log)
    }

    /// Returns true if a mirror is copying this partition from a topic that is or was compacted, so that its batches
    /// may have offset gaps from the source cluster. Returns false once the mirror has stopped, because everything that
    /// it copied is committed by then.
    pub(super) fn is_compacted_copy(&self, log: &Log) -> bool {
        self.writers() != Writers::Clients && (log.repair().has_mirrored_tail() || log.config().compact)
    }

    /// Returns the offset that all in-sync replicas have reached, or `None` if this broker does not lead. This can be
    /// lower than the log's own high watermark. When a mirror starts the log over at the source's log start offset, the
    /// log's high watermark jumps there before the followers do.
    pub fn replicated_end(&self) -> Option<Offset> {
        match &*self.role.read() {
            Role::Leader { leader, .. } if !self.is_suspended() => Some(leader.lock().high_watermark()),
            _ => None,
        }
    }

    /// Like [`Log::end_offset_for_epoch`], but also works for a partition that a mirror copies. Such a log contains
    /// only the source cluster's leader epochs, and not the partition's current one. The current epoch is treated as if
    /// it began at the end of the log.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let log = self.log();
        let found = log.end_offset_for_epoch(epoch);
        if found.1 != Offset::NONE
            || self.writers() == Writers::Clients
            || !(0..=self.leader_epoch().0).contains(&epoch.0)
        {
            return found;
        }
        log.latest_epoch().map_or((epoch, log.end_offset()), |latest| log.end_offset_for_epoch(latest.min(epoch)))
    }

    /// Returns who may write.
    pub fn writers(&self) -> Writers {
        self.rules.load().writers
    }

    fn as_mirror(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        writers: Writers,
        end: Offset,
        write: impl FnOnce(&Log) -> Result<LogAppendInfo, AppendError>,
    ) -> Result<LeaderAppend, LeaderAppendError> {
        let stale = Err(LeaderAppendError::Rejected(ErrorCode::NotLeaderOrFollower));
        let (_fetching, role) = (self.fetching.lock(), self.role.hold());
        let (Role::Leader { leader, leader_term, .. }, log) = (&*role, self.log()) else { return stale };
        if (self.leader_epoch(), self.writers(), log.end_offset()) != (epoch, writers, end)
            || self.refuses_writes(Acks::All)
        {
            return stale;
        }
        let start = log.start_offset();
        let appended = write(&log).map_err(LeaderAppendError::Log)?;
        debug_assert!(log.start_offset() >= start, "a copy's start should not go back on its leader");
        debug_assert!(log.end_offset() >= end, "a copy's end should not go back on its leader");
        let (end, mut leader) = (log.end_offset(), leader.lock());
        leader.protect(end);
        let mut effects = leader.on_appended(end, host::clock::uptime(), &*self.brokers);
        self.start_lone_sync(&mut leader, *leader_term);
        // Wake the requests that wait for the high watermark, even if `leader` has not advanced it. The log keeps a
        // high watermark of its own, which jumps if `write` has started the log over at a later offset.
        effects.high_watermark = Some(leader.high_watermark());
        let acknowledged = leader.check_min_isr().err().map(Err).or(leader.acknowledged(end));
        let awaits_sync = leader.awaits_sync(end);
        drop(leader);
        self.apply_effects(&log, &effects);
        self.wake_followers();
        self.log_dir_move.wake();
        let leader_term = *leader_term;
        Ok(LeaderAppend { appended, acknowledged, acks: Acks::All, needs_sync: false, awaits_sync, leader_term })
    }
}

/// Checks what clients rely on when a copy becomes an ordinary partition.
fn assert_stopped(log: &Log, epoch: LeaderEpoch, skipped_to: Offset) {
    debug_assert!(log.end_offset() >= skipped_to, "a stopped copy should not end below a replica's start");
    debug_assert!(
        log.end_offset() == Offset(0) || log.latest_epoch() == Some(epoch),
        "a stopped copy should end in its leader's epoch"
    );
    debug_assert!(
        log.active_producers().iter().all(|producer| producer.transaction_start == Offset::NONE),
        "a stopped copy should have no open transaction"
    );
}

fn last_batches(log: &Log, timestamp: Timestamp) -> Result<Vec<bytes::Bytes>, BatchError> {
    let open = log.active_producers().into_iter().filter(|producer| producer.transaction_start != Offset::NONE);
    let aborts = open.map(|it| {
        EndTransactionMarker { commit: false, coordinator_epoch: it.coordinator_epoch.max(0), timestamp }
            .batch(it.producer_id, it.producer_epoch)
    });
    let last = end_of_mirror(log.start_offset(), log.end_offset().plus(aborts.clone().count() as i64), timestamp);
    aborts.chain([last]).collect()
}
