//! Handles the requests about one share partition. The checks run in the same order as in Kafka, because the order
//! decides which error a client gets.

use machine::EventContext;
use machine::own_logs::OwnLogs;
use model::{ApiError, ErrorCode, LeaderEpoch, Offset};
use sorting::Collect as _;

use crate::batches::combine;
use crate::calls::*;
use crate::lower::{Lowered, end_of};
use crate::records::{ShareSnapshotValue, ShareUpdateValue};
use crate::state::stored;
use crate::{Change, Record, Settings, SharePartition, SharePartitionKey, State};

/// The event that is being handled.
pub(crate) struct Decision<'a> {
    pub settings: Settings,
    pub logs: &'a dyn OwnLogs,
    pub state: &'a State,
    pub at: EventContext,
    pub records: Vec<Record>,
    pub lowered: Vec<Lowered>,
}

impl<'a> Decision<'a> {
    pub(crate) fn push(&mut self, key: &SharePartitionKey, change: Change) {
        let offset = self.at.next.plus(self.records.len() as i64);
        self.records.push(Record { key: key.clone(), change, offset });
    }

    pub(crate) fn handle(&mut self, request: Request) -> Response {
        match request {
            Request::Initialize(request) => Response::Initialize(self.initialize(&request)),
            Request::Read(request) => Response::Read(self.read(&request)),
            Request::Write(request) => Response::Write(self.write(&request)),
            Request::Delete(request) => Response::Delete(self.delete(&request)),
            Request::Summarize(request) => Response::Summarize(self.summarize(&request)),
            Request::TakeInventory(TakeInventory) => {
                let partitions = &self.state.partitions;
                let first_needed = partitions.values().map(|it| it.snapshot_at).min().unwrap_or(self.at.next);
                let topics = partitions.keys().map(|key| key.topic_id).collect_set();
                Response::TakeInventory(Inventory { topics, first_needed })
            }
        }
    }

    fn initialize(&mut self, request: &Addressed<Initialize>) -> Result<(), ApiError> {
        let Initialize { state_epoch, start_offset } = request.operation;
        not_negative("partition id", request.key.partition.0)?;
        not_negative("state epoch", state_epoch)?;
        let old = self.state.partitions.get(&request.key);
        require(old.is_none_or(|old| old.state_epoch <= state_epoch), ErrorCode::FencedStateEpoch)?;
        require(request.exists, ErrorCode::UnknownTopicOrPartition)?;
        // Replace the state even if the state epoch is unchanged. Apache Kafka alters a group's offsets with this
        // request, and does not bump the group's epoch, which serves as the state epoch.
        let snapshot = ShareSnapshotValue {
            snapshot_epoch: old.map_or(0, |old| old.snapshot_epoch.wrapping_add(1)),
            state_epoch,
            leader_epoch: LeaderEpoch(0),
            start_offset,
            delivery_complete_count: if start_offset == Offset(-1) { -1 } else { 0 },
            create_timestamp: self.at.wall,
            write_timestamp: self.at.wall,
            unknown_tags: self.tags_for(&request.key, start_offset),
            ..Default::default()
        };
        self.push(&request.key, Change::Snapshot(snapshot));
        Ok(())
    }

    fn read(&mut self, request: &Addressed<Read>) -> Result<PartitionState, ApiError> {
        let Read(leader_epoch) = request.operation;
        not_negative("partition id", request.key.partition.0)?;
        not_negative("leader epoch", leader_epoch.0)?;
        let current = self.as_leader("Read", &request.key, leader_epoch)?;
        require(request.exists, ErrorCode::UnknownTopicOrPartition)?;
        let SharePartition { state_epoch, start_offset, delivery_complete_count, .. } = *current;
        if leader_epoch != current.highest_leader_epoch {
            let update = ShareUpdateValue {
                leader_epoch,
                start_offset,
                delivery_complete_count,
                unknown_tags: self.tags_for(&request.key, end_of(start_offset, &current.batches)),
                ..Default::default()
            };
            self.update(&request.key, current, update);
        }
        Ok(PartitionState { state_epoch, start_offset, batches: current.batches.to_vec() })
    }

    fn write(&mut self, request: &Addressed<StateUpdate>) -> Result<(), ApiError> {
        let update = &request.operation;
        not_negative("partition id", request.key.partition.0)?;
        not_negative("leader epoch", update.leader_epoch.0)?;
        not_negative("state epoch", update.state_epoch)?;
        let current = self.as_leader("Write", &request.key, update.leader_epoch)?;
        // Unlike Kafka, reject a higher state epoch too. A leader learns the state epoch by reading the state, and the
        // epoch never falls while the state exists. So a higher epoch can only have been read for an earlier group with
        // the same id, which has since been deleted. That group's start offset would make the new group skip records.
        require(current.state_epoch == update.state_epoch, ErrorCode::FencedStateEpoch)?;
        require(request.exists, ErrorCode::UnknownTopicOrPartition)?;
        let (start_offset, count) = update.after(current.start_offset, current.delivery_complete_count);
        let batches = combine(update.batches.iter().copied(), start_offset);
        let end = end_of(start_offset, &current.batches).max(end_of(start_offset, &batches));
        let value = ShareUpdateValue {
            leader_epoch: current.leader_epoch,
            start_offset,
            delivery_complete_count: count,
            state_batches: stored(&batches),
            unknown_tags: self.tags_for(&request.key, end),
            ..Default::default()
        };
        self.update(&request.key, current, value);
        Ok(())
    }

    fn delete(&mut self, request: &Addressed<Delete>) -> Result<(), ApiError> {
        not_negative("partition id", request.key.partition.0)?;
        require(request.exists, ErrorCode::UnknownTopicOrPartition)?;
        if self.state.partitions.contains_key(&request.key) {
            self.push(&request.key, Change::Delete);
        }
        Ok(())
    }

    fn summarize(&self, request: &Addressed<Summarize>) -> Result<Summary, ApiError> {
        not_negative("partition id", request.key.partition.0)?;
        require(request.exists, ErrorCode::UnknownTopicOrPartition)?;
        Ok(self.state.partitions.get(&request.key).map_or(Summary::ABSENT, |it| Summary {
            state_epoch: it.state_epoch,
            leader_epoch: it.leader_epoch,
            start_offset: it.start_offset,
            delivery_complete_count: it.delivery_complete_count,
        }))
    }

    /// Returns the state of a share partition, unless the leader with this epoch is fenced. `verb` names the operation
    /// in an error message.
    fn as_leader(
        &self,
        verb: &str,
        key: &SharePartitionKey,
        epoch: LeaderEpoch,
    ) -> Result<&'a SharePartition, ApiError> {
        let Some(current) = self.state.partitions.get(key) else {
            let message = format!("{verb} operation on uninitialized share partition not allowed.");
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        };
        require(current.highest_leader_epoch <= epoch, ErrorCode::FencedLeaderEpoch)?;
        Ok(current)
    }

    /// Writes an update. If enough updates have followed the last snapshot, writes a new snapshot that includes the
    /// update instead.
    fn update(&mut self, key: &SharePartitionKey, current: &SharePartition, value: ShareUpdateValue) {
        let change = match current.updates >= self.settings.updates_per_snapshot {
            true => Change::Snapshot(current.updated(&value).next_snapshot(self.at.wall, self.at.wall)),
            false => Change::Update(ShareUpdateValue { snapshot_epoch: current.snapshot_epoch, ..value }),
        };
        self.push(key, change);
    }
}

fn require(holds: bool, error: ErrorCode) -> Result<(), ApiError> {
    if holds { Ok(()) } else { Err(ApiError::new(error, error.message())) }
}

fn not_negative(name: &str, value: i32) -> Result<(), ApiError> {
    if value < 0 {
        return Err(ApiError::new(ErrorCode::InvalidRequest, format!("The {name} cannot be a negative number.")));
    }
    Ok(())
}
