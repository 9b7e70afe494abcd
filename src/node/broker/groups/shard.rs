//! Connects the group state machine to the partitions of `__consumer_offsets` (`GroupCoordinatorShard`).

use std::sync::Arc;

use bytes::BytesMut;
use controller_server::Controllers;
use coordinator_runtime::{CoordinatorShard, EncodedRecord, ShardEffect, leader_epoch_for};
use groups::share::{PartitionErrors, StateChange, StateOperation};
use groups::{
    BatchKind, Effect, Event, GroupId, Groups, LoweredOffset, Record, RegexRefresh, Request, Response, State, Token,
};
use metadata::Image;
use model::batch::{Batch, BatchSettings, EndTransactionMarker, Record as Stored};
use model::{LeaderEpoch, ProducerIdAndEpoch, Sequence, Timestamp, TransactionCheck};
use sorting::Collect as _;
use tokio::sync::Semaphore;

use crate::share::Persister;

/// Work that the broker does for the state machine, because it is slow or involves other brokers.
pub enum Command {
    RefreshRegexes(RegexRefresh),
    ChangeShareState(StateChange),
    ReportOverBudget(Vec<GroupId>),
    ReportLargeCommit(GroupId),
    ReportLowered(GroupId, Vec<LoweredOffset>),
}

/// What is needed to run a [`Command`].
pub struct Services {
    /// Allows one regex refresh at a time. A refresh finds the topics that match the consumers' regex subscriptions.
    /// Matching is slow, so concurrent refreshes could occupy all CPUs.
    regex_refreshes: Semaphore,
    persister: Arc<Persister>,
    controllers: Arc<Controllers>,
}

impl Services {
    pub fn new(persister: Arc<Persister>, controllers: Arc<Controllers>) -> Self {
        Self { regex_refreshes: Semaphore::new(1), persister, controllers }
    }

    async fn refresh_regexes(&self, refresh: RegexRefresh) -> Option<Event> {
        let _permit = self.regex_refreshes.acquire().await.ok()?;
        let refreshed = host::task::background(move || refresh.run()).await;
        refreshed.inspect_err(|error| tracing::error!(%error, "regular expressions could not be refreshed")).ok()
    }

    /// Asks the share coordinators to initialize or delete a group's state. Gives up as soon as the metadata shows a
    /// group coordinator with a later epoch than `epoch`. A delete request carries no epoch, so the share coordinators
    /// cannot fence it. If we kept retrying, it could delete state that the new group coordinator has just initialized.
    async fn change_share_state(&self, change: StateChange, epoch: LeaderEpoch) -> Option<Event> {
        let group = change.group.clone();
        let has_moved = |image: &Image| leader_epoch_for(image, GroupShard::TOPIC, &group) > Some(epoch);
        tokio::select! {
            biased;
            _ = self.controllers.until_applied(has_moved) => None,
            event = self.call_share_coordinators(change) => Some(event),
        }
    }

    async fn call_share_coordinators(&self, change: StateChange) -> Event {
        let group = &change.group;
        let results = match &change.operation {
            StateOperation::Initialize { state_epoch, partitions } => {
                self.persister.initialize(group, *state_epoch, partitions).await
            }
            StateOperation::Delete(partitions) => self.persister.delete(group, partitions).await,
        };
        let errors: PartitionErrors =
            results.into_iter().filter_map(|(at, result)| Some((at, result.err()?))).collect_map();
        if let Some(error) = errors.values().next() {
            tracing::warn!(?group, partitions = errors.len(), %error, "cannot initialize or delete share state");
        }
        change.done(errors)
    }
}

/// The kind of coordinator that runs groups.
pub struct GroupShard;

impl CoordinatorShard for GroupShard {
    type Machine = Groups;
    type State = State;
    type Event = Event;
    type Record = Record;
    type Effect = Effect;
    type Request = Request;
    type Reply = Response;
    type Command = Command;
    type Services = Services;

    const TOPIC: &'static str = "__consumer_offsets";

    fn request_event(to: u64, request: Request) -> Event {
        Event::Request { to: Token(to), request }
    }

    fn loaded_event() -> Event {
        Event::Loaded
    }

    fn tick_event() -> Event {
        Event::Tick
    }

    fn shard_effect(effect: Effect) -> ShardEffect<Self> {
        match effect {
            Effect::Response { to, body } => ShardEffect::Reply(to.0, body),
            Effect::RefreshRegexes(refresh) => ShardEffect::Command(Command::RefreshRegexes(refresh)),
            Effect::ChangeShareState(change) => ShardEffect::Command(Command::ChangeShareState(change)),
            Effect::ReportLargeCommit(group) => ShardEffect::Command(Command::ReportLargeCommit(group)),
            Effect::ReportLowered(group, offsets) => ShardEffect::Command(Command::ReportLowered(group, offsets)),
            Effect::ReportOverBudget(groups) => ShardEffect::Command(Command::ReportOverBudget(groups)),
        }
    }

    fn is_reply(effect: &Effect) -> bool {
        matches!(effect, Effect::Response { .. })
    }

    async fn run_command(command: Command, epoch: LeaderEpoch, services: Arc<Services>) -> Option<Event> {
        match command {
            Command::RefreshRegexes(refresh) => services.refresh_regexes(refresh).await,
            Command::ChangeShareState(change) => services.change_share_state(change, epoch).await,
            Command::ReportLargeCommit(group) => {
                tracing::warn!(
                    group = ?model::cut(&group, 200),
                    "refused an offset commit, because its records exceed max.message.bytes of __consumer_offsets"
                );
                None
            }
            Command::ReportLowered(group, offsets) => {
                let first = offsets.iter().take(10).map(|it| format!("{} from {} to {}", it.at, it.from, it.to));
                tracing::warn!(
                    group = ?model::cut(&group, 200),
                    partitions = offsets.len(),
                    first = ?Vec::from_iter(first),
                    "lowered committed offsets, because the log has lost the records below them"
                );
                None
            }
            Command::ReportOverBudget(groups) => {
                let first = Vec::from_iter(groups.iter().take(10).map(|group| model::cut(group, 200)));
                tracing::info!(
                    groups = groups.len(),
                    ?first,
                    "deleted offsets of idle groups, because too many are kept"
                );
                None
            }
        }
    }

    fn transaction_check(event: &Event) -> TransactionCheck {
        match event {
            Event::Request { request: Request::TxnOffsetCommit(commit), .. } => commit.check,
            Event::Request { request: Request::EndTransaction(end), .. } => end.check,
            _ => TransactionCheck::EpochOnly,
        }
    }

    fn set_max_batch_bytes(machine: &mut Groups, bytes: usize) {
        machine.set_max_batch_bytes(bytes);
    }

    fn is_heavy(machine: &Groups, state: &State, event: &Event) -> bool {
        machine.is_heavy(state, event)
    }

    fn next_deadline(machine: &Groups) -> Option<Timestamp> {
        machine.next_deadline()
    }

    fn encode<'a>(record: &Record, out: &'a mut BytesMut) -> Result<EncodedRecord<'a>, String> {
        let (key, value) = record.encode(out).map_err(|error| error.to_string())?;
        let transactional = |producer: ProducerIdAndEpoch, base_sequence| BatchSettings {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence,
            is_transactional: true,
            ..BatchSettings::default()
        };
        // Use the same sequence numbers as Kafka's `CoordinatorRuntime`. Kafka's cleaner fails on a transaction that
        // has no sequence number.
        let batch = match record.batch() {
            BatchKind::Plain => BatchSettings { base_sequence: Sequence(0), ..BatchSettings::default() },
            BatchKind::Transactional(producer) => transactional(producer, Sequence(0)),
            BatchKind::Marker { producer, .. } => {
                BatchSettings { is_control: true, ..transactional(producer, Sequence::NONE) }
            }
        };
        Ok(EncodedRecord { key, value, batch })
    }

    fn decode(batch: &Batch<'_>, record: &Stored<'_>) -> Result<Option<Record>, String> {
        let producer = ProducerIdAndEpoch { id: batch.producer_id(), epoch: batch.producer_epoch() };
        if batch.is_control() {
            let marker = EndTransactionMarker::of(batch).map_err(|error| error.to_string())?;
            return Ok(marker.map(|end| Record::EndTransaction(producer, end.commit, end.coordinator_epoch)));
        }
        let decoded =
            Record::decode(record.key.unwrap_or_default(), record.value).map_err(|error| error.to_string())?;
        Ok(decoded.map(|decoded| if batch.is_transactional() { decoded.in_transaction(producer) } else { decoded }))
    }
}
