//! The syncs of a *lone* leader, which is the only replica in its ISR.
//!
//! A record with acks=all must never be committed while one power cut could take it. Usually a follower in the ISR has a
//! second copy. A lone leader has no such follower, so its high watermark waits for a sync instead. Producers,
//! coordinators and consumers all wait for the high watermark, so none of them relies on an unsynced acks=all record.
//! The rule is applied when the high watermark moves, not at the append. So it also covers the records that were
//! waiting for a follower when the ISR shrank.
//!
//! Records with acks=1 or acks=0 ask for no sync, and their writers do not wait for the high watermark. Consumers see
//! such a record at once, unless it lies behind or between acks=all records that are waiting for their sync.

use model::{Offset, Timestamp};

use super::{BrokerView, Leader, LeaderEffects};

/// Why a lone leader syncs its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoneSync {
    /// The high watermark waits for the sync.
    Awaited,
    /// Nothing waits for the sync. The records were committed while a follower had them, but that follower has left the
    /// ISR. After a power cut, this replica would be elected again, and the follower would truncate its copy.
    Precaution,
}

/// Which records need a second copy or a sync, and how far the log is synced.
#[derive(Clone, Debug)]
pub(super) struct Protection {
    /// The end of the last append with acks=all.
    end: Offset,
    /// The records below this offset are known to be on the disk.
    synced: Offset,
    /// The two kinds of sync run independently, so that a writer never waits in the queue of the precautions.
    is_awaited_running: bool,
    is_precaution_running: bool,
}

impl Protection {
    /// Protects all records that a new leader finds in its log. The log does not say which of them had acks=all, and a
    /// producer's retry of one of them is acknowledged as soon as the high watermark has passed it.
    pub(super) fn of_inherited(end: Offset) -> Self {
        Self { end, synced: Offset(0), is_awaited_running: false, is_precaution_running: false }
    }

    fn is_running(&mut self, sync: LoneSync) -> &mut bool {
        match sync {
            LoneSync::Awaited => &mut self.is_awaited_running,
            LoneSync::Precaution => &mut self.is_precaution_running,
        }
    }
}

impl Leader {
    /// Notes that an append with acks=all ends at `end`. This must come before any call of [`Leader::on_appended`] with
    /// this offset or a higher one.
    pub fn protect(&mut self, end: Offset) {
        self.protection.end = self.protection.end.max(end);
    }

    /// Returns the sync that the caller must start now, if there is one. No other sync of that kind is returned until
    /// the caller has passed it to [`Leader::on_synced`].
    pub fn next_sync(&mut self) -> Option<LoneSync> {
        let sync = self.needed_sync()?;
        let is_running = self.protection.is_running(sync);
        if *is_running {
            return None;
        }
        *is_running = true;
        Some(sync)
    }

    /// Notes that the records below `synced` are on the disk. `ended` is the sync from [`Leader::next_sync`] that has
    /// put them there, or `None` if they were there already.
    pub fn on_synced(
        &mut self,
        ended: Option<LoneSync>,
        synced: Offset,
        now: Timestamp,
        brokers: &impl BrokerView,
    ) -> LeaderEffects {
        if let Some(sync) = ended {
            *self.protection.is_running(sync) = false;
        }
        self.protection.synced = self.protection.synced.max(synced);
        self.advance_high_watermark(now, brokers)
    }

    /// Returns true if the acks=all append that ends at `end` is waiting for a lone leader's sync.
    pub fn awaits_sync(&self, end: Offset) -> bool {
        self.commit_limit() < end && self.check_min_isr().is_ok()
    }

    /// Returns the offset up to which this replica's own log lets the high watermark advance.
    pub(super) fn commit_limit(&self) -> Offset {
        match self.needed_sync() {
            // A sync may have covered an append that has not been passed to `on_appended` yet.
            Some(LoneSync::Awaited) => self.protection.synced.min(self.end),
            Some(LoneSync::Precaution) | None => self.end,
        }
    }

    fn needed_sync(&self) -> Option<LoneSync> {
        if !self.syncs_alone || !self.is_alone() || self.protection.synced >= self.protection.end {
            return None;
        }
        if self.high_watermark < self.protection.end { Some(LoneSync::Awaited) } else { Some(LoneSync::Precaution) }
    }

    /// Returns true if the controller's ISR may have no follower.
    ///
    /// This is the opposite of the maximal ISR, because a follower's copy helps only if that follower can be elected. A
    /// follower that is joining does not count until the controller has accepted it. One that is leaving stops counting
    /// as soon as the change is proposed, because the controller may commit it before the leader finds out.
    fn is_alone(&self) -> bool {
        let is_becoming_alone = self.pending.as_ref().is_some_and(|pending| pending.isr_change.isr.len() <= 1);
        self.isr.len() <= 1 || is_becoming_alone
    }
}
