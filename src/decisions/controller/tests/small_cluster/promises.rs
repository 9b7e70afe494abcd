//! The promises of docs/reliability.md: which faults a cluster survives, and what holds if it does.

use model::Offset;
use replication::follower::LogView;

use super::cluster::{Cluster, Id, node};
use super::log::Log;
use super::steps::{Exit, Loss};

/// The promise that a state breaks.
pub(super) type Verdict = Result<(), &'static str>;

impl Cluster {
    /// Records may be lost if a broker loses unsynced ones, and another one crashes.
    pub(super) fn survives_exit(&self, exit: Exit) -> bool {
        exit == Exit::Stop || self.brokers.iter().all(|broker| broker.loss != Some(Loss::Unsynced))
    }

    /// One broker at a time may lose records.
    pub(super) fn survives_loss(&self, id: Id, loss: Loss) -> bool {
        if self.brokers.iter().any(|broker| broker.loss.is_some()) {
            return false;
        }
        // With a minimum of 1, the metadata vouches for one replica alone. Only a loss that shows can be made up for.
        if self.left.min_isr == 1 {
            let has_copy = self.ids().any(|other| {
                other != id && self.has_committed(other) && self.brokers[other].log.start() >= self.trimmed
            });
            if !has_copy || matches!(loss, Loss::Unsynced | Loss::RolledBack) {
                return false;
            }
        }
        let exit = self.brokers[id].exit;
        // A backup that lacks no record is not short, and brings back those that were deleted since.
        let log = &self.brokers[id].log;
        let undeletes = self.backup.start() < log.start();
        let has_all_committed = self.committed.iter().all(|(offset, _)| *offset < self.backup.end());
        match loss {
            Loss::Restored if undeletes && self.backup.end() >= log.end() => false,
            Loss::RolledBack if undeletes && has_all_committed && !self.left.has_elr => false,
            Loss::Wiped => true,
            // Only the checkpoints of a clean stop tell how long the log was.
            Loss::Restored | Loss::Emptied => exit == Some(Exit::Stop),
            // Another replica must know of the commits, and object before any other record takes their place.
            Loss::RolledBack => {
                let Some((last, _)) = self.committed.last() else { return false };
                let knows = |other: Id| other != id && self.brokers[other].log.high_watermark > *last;
                self.left.faults == 0 && self.ids().any(knows)
            }
            Loss::Unsynced => {
                let crashed = self.brokers.iter().filter(|broker| broker.worst_exit > Some(Exit::Stop));
                exit == Some(Exit::PowerCut) && crashed.count() == 1 && self.left.has_elr
            }
        }
    }

    /// Forgets the faults of the brokers that are in a working ISR again.
    pub(super) fn note_recoveries(&mut self) {
        if self.leading.as_ref().is_none_or(|leading| leading.leader.check_min_isr().is_err()) {
            return;
        }
        for id in self.ids() {
            if self.runs(id) && self.is_in_sync(id) {
                self.brokers[id].worst_exit = None;
                self.brokers[id].loss = None;
            }
        }
    }

    pub(super) fn note_commit(&mut self, leader: Id, high_watermark: Offset) {
        let log = &self.brokers[leader].log;
        let next = self.committed.last().map_or(Offset(0), |(offset, _)| offset.plus(1));
        for offset in (next.max(log.start()).0..high_watermark.0).map(Offset) {
            self.committed.push((offset, log.record(offset).unwrap()));
        }
        self.assert_only_committed(leader);
    }

    /// Checks a high watermark that has just risen. Even a record that is deleted at once leaves its producer's state.
    pub(super) fn assert_only_committed(&self, id: Id) {
        let log = &self.brokers[id].log;
        // The source has committed the records that a mirror skips.
        let first = if self.left.is_mirror { log.start().max(self.trimmed) } else { log.start() };
        for offset in (first.0..log.high_watermark.0).map(Offset) {
            let record = (offset, log.record(offset).unwrap());
            assert!(self.committed.contains(&record), "the high watermark of {id} has passed an uncommitted record");
        }
    }

    /// Checks what holds in every state.
    pub(super) fn check_safety(&self) -> Verdict {
        if !self.ids().any(|id| self.has_committed(id)) {
            return Err("no replica has all committed records");
        }
        // A replica with a hidden loss may lead until a follower objects.
        if self.has_hidden_loss { Ok(()) } else { self.check_leadership() }
    }

    fn check_leadership(&self) -> Verdict {
        let Some(leading) = &self.leading else { return Ok(()) };
        if self.metadata.partition.recovering {
            return Err("an election is unclean");
        }
        let leaders_log = &self.brokers[leading.id].log;
        if !self.has_committed(leading.id) {
            return Err("the leader lacks a committed record");
        }
        if leaders_log.start() < self.deleted {
            return Err("the leader has deleted records");
        }
        if leaders_log.end() < self.trimmed && !self.left.is_mirror {
            return Err("the leader would use the offset of a committed record again");
        }
        if self.ids().any(|id| self.is_in_sync(id) && !self.has_committed(id)) {
            return Err("a replica in the ISR lacks a committed record");
        }
        Ok(())
    }

    fn has_committed(&self, id: Id) -> bool {
        let log = &self.brokers[id].log;
        self.committed.iter().all(|(offset, epoch)| *offset < self.trimmed || log.record(*offset) == Some(*epoch))
    }

    /// Returns true if other faults, with other committed records, would have left the same logs.
    fn is_undecidable(&self) -> bool {
        let mut kept = Vec::from_iter(self.ids());
        kept.retain(|id| self.runs(*id) && self.brokers[*id].loss.is_none());
        // A replica that has lost its log may have committed records alone.
        if self.left.min_isr == 1 && self.brokers.iter().any(|broker| broker.loss.is_some()) {
            return true;
        }
        // After a power cut, a log that no record has reached looks like a new disk.
        let looks_wiped = |id: &Id| {
            let log = &self.brokers[*id].log;
            log.end() == Offset(0) && self.brokers[*id].worst_exit == Some(Exit::PowerCut)
        };
        if kept.len() + 1 == self.left.replicas && kept.iter().any(looks_wiped) {
            return true;
        }
        kept.retain(|id| !looks_wiped(id));
        // Either branch of a fork may have been committed together with the third replica. The last leader would know.
        let [one, other] = kept[..] else { return false };
        let has_last_leader = kept.iter().any(|id| self.metadata.partition.last_known_elr.contains(&node(*id)));
        let one = &self.brokers[one].log;
        let other = &self.brokers[other].log;
        !has_last_leader && (may_fork(one, other) || may_fork(other, one))
    }

    /// Returns true if Apache Kafka would elect this broker as the last leader, and no replica has lost anything.
    fn is_trusted_last_leader(&self, id: Id) -> bool {
        let partition = &self.metadata.partition;
        let has_no_loss = self.brokers.iter().all(|broker| broker.loss.is_none());
        // An empty log beside one with records may have been removed.
        let is_doubted = self.brokers[id].log.end() == Offset(0)
            && self.ids().any(|other| self.brokers[other].log.end() > Offset(0));
        partition.last_known_elr == [node(id)] && partition.elr.is_empty() && has_no_loss && !is_doubted
    }

    /// Checks a state in which nothing more happens by itself.
    pub(super) fn check_progress(&self) -> Verdict {
        let running = Vec::from_iter(self.ids().filter(|id| self.runs(*id)));
        let Some(leading) = &self.leading else {
            if running.iter().any(|id| self.is_trusted_last_leader(*id)) {
                return Err("the last leader is back with its log, and none leads");
            }
            if self.is_undecidable() {
                return Ok(());
            }
            if running.len() == self.left.replicas {
                return Err("all brokers run, and none leads");
            }
            let brokers = running.iter().map(|id| &self.brokers[*id]);
            let whole = brokers.filter(|it| it.loss.is_none() && it.worst_exit < Some(Exit::PowerCut));
            if self.left.replicas - whole.count() < self.left.min_isr {
                return Err("enough brokers run that have lost nothing, and none leads");
            }
            return Ok(());
        };
        if running.len() == self.left.replicas {
            self.check_leadership()?;
        }
        let end = self.brokers[leading.id].log.end();
        for id in &running {
            let log = &self.brokers[*id].log;
            if !self.is_in_sync(*id) || log.end() != end {
                return Err("a follower does not catch up");
            }
            if log.lost_end().is_some() {
                return Err("a replica stays short");
            }
            if running.len() >= self.left.min_isr && log.high_watermark < end {
                return Err("a record is never committed");
            }
        }
        if running.len() > 1 && leading.is_deleting {
            return Err("DeleteRecords never succeeds");
        }
        Ok(())
    }
}

/// Returns true if `log` may be on another branch than `other`, and no high watermark tells which one is committed.
fn may_fork(log: &Log, other: &Log) -> bool {
    if other.records.is_empty() {
        // No leader epoch is left to compare.
        return log.high_watermark < other.end() && other.end() < log.end();
    }
    let common = log.start().max(other.start()).0..log.end().min(other.end()).0;
    let fork = common.map(Offset).find(|offset| log.record(*offset) != other.record(*offset));
    fork.is_some_and(|fork| fork >= log.high_watermark.max(other.high_watermark))
}
