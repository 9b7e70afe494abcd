//! Drives the real [`Leader`] and [`Follower`], as the crate `replicas` does.

use std::rc::Rc;

use model::{ErrorCode, LeaderEpoch, NodeId, Offset, Timestamp};
use replication::follower::{Backoff, Cost, Follower, FollowerStep, LogKind, LogView, PartitionResponse, Truncation};
use replication::head::Origin;
use replication::leader::{FollowerFetch, IsrChangeResult, IsrConfig, Leader, LeaderEffects, PartitionLeadership};

use super::cluster::{Cluster, Id, Leading, node};
use super::log::Log;
use super::metadata::{Call, Metadata, Outcome};

/// Time stands still. What it would bring about is a step of the search.
const NOW: Timestamp = Timestamp(0);
const LAG_MAX_MS: i64 = 1;
const SOURCE_EPOCH: LeaderEpoch = LeaderEpoch(0);

impl Cluster {
    /// Calls the controller. Returns true if the metadata has changed.
    pub(super) fn call(&mut self, call: Call) -> bool {
        match self.metadata.after(call) {
            Outcome::Unchanged => false,
            Outcome::Changed(next) => {
                self.metadata = next;
                self.take_roles();
                true
            }
            Outcome::RequiresStart(id, start) => {
                let log = self.log_mut(id);
                log.commit(start);
                log.advance(start);
                false
            }
        }
    }

    pub(super) fn take_roles(&mut self) {
        self.update_leader();
        let min_isr = self.left.min_isr;
        if self.metadata.partition.leader == NodeId::NONE {
            return;
        }
        for id in self.ids() {
            if self.runs(id) && self.brokers[id].log.intact_min_isr.is_none() && self.is_in_sync(id) {
                let log = self.log_mut(id);
                if let Some(had) = log.lost_end() {
                    log.head.give_up(log.end()..had, NOW);
                }
                log.intact_min_isr = Some(min_isr);
            }
        }
    }

    fn update_leader(&mut self) {
        let metadata = self.metadata.clone();
        let partition = &metadata.partition;
        let Some(id) = self.ids().find(|id| node(*id) == partition.leader && self.runs(*id)) else {
            self.leading = None;
            return;
        };
        let leadership = PartitionLeadership {
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.clone(),
            directories: partition.directories.clone(),
            isr: partition.isr.clone(),
            newcomers: partition.newcomers(),
        };
        if self.leading.as_ref().is_some_and(|it| it.leader.leader_epoch() == partition.leader_epoch) {
            self.lead(|leader, metadata| leader.on_metadata(leadership, NOW, metadata));
            self.lead(|leader, metadata| leader.on_brokers_changed(NOW, metadata));
            return;
        }
        let config = IsrConfig { min_insync: self.left.min_isr, lag_max_ms: LAG_MAX_MS, syncs_alone: false };
        let log = self.log_mut(id);
        let end = log.end();
        assert!(log.latest_epoch() < Some(partition.leader_epoch), "a new leader should have a new epoch");
        log.epochs.assign(partition.leader_epoch, end);
        let (mut leader, effects) = Leader::new(node(id), leadership, end, log.high_watermark, config, NOW, &*metadata);
        leader.require_start(log.start());
        self.leading = Some(Rc::new(Leading { id, leader, fetches: [None; 3], is_deleting: false }));
        self.carry_out(effects);
    }

    fn leading_mut(&mut self) -> &mut Leading {
        Rc::make_mut(self.leading.as_mut().unwrap())
    }

    /// Tells the leader of an event, and carries out its effects.
    fn lead(&mut self, event: impl FnOnce(&mut Leader, &Metadata) -> LeaderEffects) {
        let leading = Rc::make_mut(self.leading.as_mut().unwrap());
        let effects = event(&mut leading.leader, &self.metadata);
        self.carry_out(effects);
    }

    fn carry_out(&mut self, effects: LeaderEffects) {
        let leading = Rc::make_mut(self.leading.as_mut().unwrap());
        let id = leading.id;
        let start = self.brokers[id].log.start();
        if leading.is_deleting && leading.leader.low_watermark(start, &*self.metadata) >= start {
            leading.is_deleting = false;
            self.deleted = self.deleted.max(start);
        }
        if let Some(high_watermark) = effects.high_watermark {
            self.log_mut(id).commit(high_watermark);
            self.note_commit(id, high_watermark);
        }
        if let Some(change) = effects.isr_change
            && !self.call(Call::AlterIsr(change.clone()))
        {
            let refused = IsrChangeResult::Failed(ErrorCode::IneligibleReplica);
            self.lead(|leader, metadata| leader.on_isr_change_result(&change, refused, NOW, metadata));
        }
    }

    /// Appends a producer's record, or the next one of a mirror's source.
    pub(super) fn write(&mut self) {
        let id = self.leading_mut().id;
        let mut epoch = self.metadata.partition.leader_epoch;
        if self.left.is_mirror {
            self.skip_to_source();
            epoch = SOURCE_EPOCH;
        }
        self.log_mut(id).append(epoch);
        let end = self.brokers[id].log.end();
        self.lead(|leader, metadata| leader.on_appended(end, NOW, metadata));
    }

    /// Begins DeleteRecords up to the high watermark.
    pub(super) fn trim(&mut self) {
        let id = self.leading_mut().id;
        let start = self.brokers[id].log.high_watermark;
        self.log_mut(id).advance(start);
        self.leading_mut().leader.require_start(start);
        self.leading_mut().is_deleting = true;
        self.trimmed = self.trimmed.max(start);
    }

    /// Lets a mirror's source delete more than the leader has copied.
    pub(super) fn skip(&mut self) {
        let id = self.leading_mut().id;
        self.trimmed = self.trimmed.max(self.brokers[id].log.end().plus(1));
        self.call(Call::Skip(self.trimmed));
        self.skip_to_source();
    }

    fn skip_to_source(&mut self) {
        let id = self.leading_mut().id;
        let start = self.trimmed;
        if self.brokers[id].log.end() < start {
            self.log_mut(id).reset(start, Origin::Skipped);
            self.lead(|leader, metadata| leader.on_appended(start, NOW, metadata));
        }
    }

    /// Lets `replica.lag.time.max.ms` pass for the followers that are behind.
    pub(super) fn lag(&mut self) {
        self.lead(|leader, metadata| leader.on_tick(NOW.plus_ms(LAG_MAX_MS + 1), metadata));
    }

    /// Does the next thing that happens by itself: sessions expire, or else brokers report, or else followers fetch.
    pub(super) fn calm(&mut self) {
        let mut has_fenced = false;
        for id in self.ids() {
            if !self.runs(id) && self.metadata.is_unfenced[id] {
                has_fenced |= self.call(Call::Fence(id));
            }
        }
        if has_fenced {
            return;
        }
        if self.metadata.partition.leader == NodeId::NONE {
            let running = self.ids().filter(|id| self.runs(*id));
            let logs = running.map(|id| (id, self.brokers[id].log.summary())).collect();
            self.call(Call::Report(logs));
            return;
        }
        for id in self.ids() {
            if self.follows(id) {
                self.fetch(id);
            }
        }
    }

    pub(super) fn follows(&self, id: Id) -> bool {
        self.runs(id) && self.leading.as_ref().is_some_and(|leading| leading.id != id)
    }

    /// Sends one fetch, and handles its response (`replicas::fetchers`).
    pub(super) fn fetch(&mut self, id: Id) {
        let leader = self.leading_mut().id;
        let (mut follower, step) = Follower::new(self.metadata.partition.leader_epoch, &*self.brokers[id].log);
        assert_eq!(step, FollowerStep::Wait, "a log with records should have leader epochs");
        // The response has the high watermark from before the fetch.
        let theirs = self.brokers[leader].log.clone();
        let response = self.answer(id, &follower, &theirs);
        let origin = if self.left.is_mirror { Origin::Skipped } else { Origin::Trimmed };
        let log = self.log_mut(id);
        let mut step = follower.on_response(response, log, Backoff { now: NOW, max_ms: 0 });
        if step == FollowerStep::ListOffsets {
            step = follower.on_leader_offsets(theirs.start(), theirs.end(), log);
        }
        match step {
            FollowerStep::Append => {
                while let Some(record) = theirs.record(log.end()) {
                    log.append(record);
                }
                log.commit(theirs.high_watermark);
                self.assert_only_committed(id);
                self.log_mut(id).advance(theirs.start());
            }
            FollowerStep::Truncate(to) => {
                let (leader_end, leader_high_watermark) = match response {
                    PartitionResponse::Diverging { end, .. } => (end, theirs.high_watermark),
                    _ => (theirs.end(), Offset::NONE),
                };
                let leader_epoch = follower.leader_epoch();
                self.truncate_or_object(id, Truncation { to, leader_epoch, leader_end, leader_high_watermark });
            }
            FollowerStep::StartAt(offset) => log.reset(offset, origin),
            FollowerStep::ListOffsets | FollowerStep::Wait | FollowerStep::Stop => {}
        }
    }

    fn truncate_or_object(&mut self, id: Id, order: Truncation) {
        let kind = if self.left.is_mirror { LogKind::Mirrored } else { LogKind::Plain };
        let cost = order.cost(&*self.brokers[id].log, kind);
        if matches!(cost, Cost::Avoidable(_)) && self.call(Call::Object(id, self.brokers[id].log.summary())) {
            return;
        }
        let log = self.log_mut(id);
        log.truncate(order.to);
        if log.lost_end().is_some() {
            log.intact_min_isr = None;
        }
        if let Cost::Avoidable(offsets) | Cost::Unavoidable(offsets) = cost {
            log.head.give_up(offsets, NOW);
        }
    }

    /// Answers a fetch from the leader's `log` (`replicas::manager::fetch`).
    fn answer(&mut self, id: Id, follower: &Follower, log: &Log) -> PartitionResponse {
        const OUT_OF_RANGE: PartitionResponse = PartitionResponse::Failed(ErrorCode::OffsetOutOfRange);
        let fetch_offset = follower.fetch_offset();
        if fetch_offset < log.start() {
            return OUT_OF_RANGE;
        }
        if let Some(last) = follower.last_fetched_epoch() {
            let (epoch, end) = self.end_of_epoch(log, last);
            if end == Offset::NONE {
                return OUT_OF_RANGE;
            }
            if epoch < last || end < fetch_offset {
                return PartitionResponse::Diverging { epoch, end };
            }
        }
        if fetch_offset > log.end() {
            return OUT_OF_RANGE;
        }
        let log_start = self.brokers[id].log.start();
        let has_only_deleted = fetch_offset == log.start() && log_start < log.start();
        if !has_only_deleted || self.is_in_sync(id) {
            let broker_epoch = self.metadata.broker_epochs[id];
            let fetch = FollowerFetch { follower: node(id), broker_epoch, fetch_offset, log_start, is_spared: false };
            self.leading_mut().fetches[id] = Some(fetch);
            self.lead(|leader, metadata| leader.on_follower_fetch(fetch, NOW, metadata).unwrap());
        }
        PartitionResponse::Records { log_start: log.start() }
    }

    /// The log of a mirror lacks its leader's epoch, which begins at its end.
    fn end_of_epoch(&self, log: &Log, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        if !self.left.is_mirror {
            return log.end_of_epoch(epoch);
        }
        match log.latest_epoch() {
            Some(latest) => log.end_of_epoch(latest.min(epoch)),
            None => (epoch, log.end()),
        }
    }
}
