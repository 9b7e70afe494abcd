//! The share coordinator, which stores the delivery state of each share group's records (KIP-932,
//! `ShareCoordinatorShard`).
//!
//! [`ShareStates`] is the coordinator of one partition of `__share_group_state`. It is a state machine ([`Machine`])
//! without timers, driven by [`machine::Shard`]. Each [`Request`] concerns one share partition, that is, one topic
//! partition as one group consumes it:
//!
//! - The group coordinator initializes and deletes the state. An initialization with a higher state epoch
//!   fences writes that are based on the earlier state.
//! - The partition's leader reads the state once, and then writes its changes. The read records the leader epoch, which
//!   fences earlier leaders.
//!
//! The topic `__share_group_state` is not compacted. A share partition is stored as a snapshot followed by updates. The
//! log is pruned by deleting the records before the oldest snapshot that is still needed: see [`Inventory`] and
//! [`Event::SnapshotCold`].

mod batches;
mod calls;
pub mod in_flight;
mod key;
mod lower;
mod record;
pub mod records;
mod requests;
mod state;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use machine::own_logs::OwnLogs;
use machine::{EventContext, Machine, Outcome, Scope};
use model::TopicId;

pub use batches::StateBatch;
pub use calls::*;
pub use key::SharePartitionKey;
pub use lower::Lowered;
pub use record::{Change, Record, RecordError};
use requests::Decision;
pub use state::{SharePartition, State};

/// The coordinator's configuration (`ShareCoordinatorConfig`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: i32,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`.
    pub cold_snapshot_interval_ms: i64,
}

/// An input of the coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A request, with the token that its [`Effect::Reply`] will carry.
    Request(u64, Request),
    /// Topics were deleted, so the state of their share partitions is deleted too.
    TopicsDeleted(BTreeSet<TopicId>),
    /// Writes a new snapshot of each share partition whose snapshot is old. The log can be pruned only up to the oldest
    /// snapshot that is still needed, so an idle share partition would otherwise hold back pruning. Sent periodically.
    SnapshotCold,
    /// The partition has finished loading, so the coordinator lowers the states whose records were lost.
    Loaded,
    /// Changes nothing. This is the runtime's event for a timer, and this coordinator has none.
    Nothing,
}

/// Work that the caller must do after the event's records are committed.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send the response to the request with this token.
    Reply(u64, Response),
    /// Log that these states were lowered, because their records were lost.
    ReportLowered(Vec<Lowered>),
}

/// The coordinator of one partition of `__share_group_state`. It has no soft state.
pub struct ShareStates {
    /// The configuration.
    pub settings: Settings,
    /// The logs of the coordinator's node.
    pub logs: Arc<dyn OwnLogs>,
}

impl Machine for ShareStates {
    type State = State;
    type Event = Event;
    type Record = Record;
    type Effect = Effect;

    fn decide(&mut self, state: &State, at: EventContext, event: Event) -> Outcome<Self> {
        let mut lowered_state;
        let settings = self.settings;
        let logs = &*self.logs;
        let mut decision = Decision { settings, logs, state, at, records: vec![], lowered: vec![] };
        let (mut effects, mut scope) = (vec![], Scope::All);
        match event {
            Event::Request(to, request) => {
                scope = request.key().map_or(Scope::All, SharePartitionKey::scope);
                if let Request::Read(Addressed { key, .. }) | Request::Summarize(Addressed { key, .. }) = &request {
                    decision.lower(key);
                }
                // The request must see the lowered state.
                if let Some(lowering) = decision.records.first() {
                    lowered_state = state.clone();
                    lowered_state.replay(lowering);
                    decision.state = &lowered_state;
                }
                effects.push(Effect::Reply(to, decision.handle(request)));
            }
            Event::Loaded => {
                for key in state.partitions.keys() {
                    decision.lower(key);
                }
            }
            Event::TopicsDeleted(topics) => {
                let keys = state.partitions.keys().filter(|key| topics.contains(&key.topic_id));
                keys.for_each(|key| decision.push(key, Change::Delete));
            }
            Event::SnapshotCold => snapshot_cold(&mut decision),
            Event::Nothing => {}
        }
        if !decision.lowered.is_empty() {
            effects.push(Effect::ReportLowered(decision.lowered));
        }
        Outcome { records: decision.records, effects, atomic: false, scope }
    }

    fn record_scope(record: &Record) -> Scope {
        record.key.scope()
    }

    fn replay(state: &mut State, record: &Record) {
        state.replay(record);
    }
}

fn snapshot_cold(decision: &mut Decision<'_>) {
    let (state, wall) = (decision.state, decision.at.wall);
    // Write nothing if all share partitions have been idle since this function last rewrote their snapshots, because
    // new snapshots would only repeat the same state. A rewritten snapshot keeps its old creation time, so we recognize
    // it by a write time that differs from the creation time.
    if state.partitions.values().all(|it| it.created_at != it.written_at && it.updates == 0) {
        return;
    }
    for (key, partition) in &state.partitions {
        // Also renew a snapshot whose time is in the future. That time comes from another coordinator's clock, and must
        // not hold back pruning.
        if !(0..decision.settings.cold_snapshot_interval_ms).contains(&wall.ms_since(partition.written_at)) {
            decision.push(key, Change::Snapshot(partition.next_snapshot(partition.created_at, wall)));
        }
    }
}
