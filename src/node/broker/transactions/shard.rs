//! Connects the transaction state machine to the partitions of `__transaction_state` (`TransactionStateManager`).

use std::sync::Arc;

use bytes::BytesMut;
use coordinator_runtime::{CoordinatorShard, EncodedRecord, ShardEffect};
use model::batch::{Batch, BatchSettings, Record as Stored};
use model::{LeaderEpoch, Timestamp};
use transactions::{Effect, Event, MarkerRequest, Record, Request, Response, State, Token, Transactions};

use super::markers::MarkerSender;
use super::producer_ids::ProducerIds;

/// Requests with more partitions than this are handled on a blocking thread.
const MANY_PARTITIONS: usize = 1000;

/// Work that the broker does for the state machine, because it requires requests to other nodes.
pub enum Command {
    /// Writes the markers of a transaction.
    WriteMarkers(MarkerRequest),
    /// Allocates up to this many producer ids.
    AllocateProducerIds(usize),
}

/// The parts of the broker that are needed to run a [`Command`].
pub struct Services {
    pub markers: MarkerSender,
    pub producer_ids: Arc<ProducerIds>,
}

/// The kind of coordinator that runs transactions.
pub struct TransactionShard;

impl CoordinatorShard for TransactionShard {
    type Machine = Transactions;
    type State = State;
    type Event = Event;
    type Record = Record;
    type Effect = Effect;
    type Request = Request;
    type Reply = Response;
    type Command = Command;
    type Services = Services;

    const TOPIC: &'static str = "__transaction_state";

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
            Effect::WriteMarkers(request) => ShardEffect::Command(Command::WriteMarkers(request)),
            Effect::AllocateProducerIds { count } => ShardEffect::Command(Command::AllocateProducerIds(count)),
        }
    }

    fn is_reply(effect: &Effect) -> bool {
        matches!(effect, Effect::Response { .. })
    }

    async fn run_command(command: Command, epoch: LeaderEpoch, services: Arc<Services>) -> Option<Event> {
        match command {
            Command::WriteMarkers(request) => Some(Event::MarkersWritten(services.markers.write(request, epoch).await)),
            // Take no more than are needed: the broker's block of ids is shared by all its transaction coordinators.
            Command::AllocateProducerIds(count) => {
                Some(Event::ProducerIds(match services.producer_ids.take(count).await {
                    Ok(ids) => ids,
                    Err(error) => {
                        tracing::warn!(%error, "failed to allocate a producer id");
                        0..0
                    }
                }))
            }
        }
    }

    fn is_heavy(_: &Transactions, _: &State, event: &Event) -> bool {
        match event {
            Event::Expire | Event::Loaded => true,
            Event::Request { request: Request::AddPartitions(add), .. } => add.0.partitions.len() > MANY_PARTITIONS,
            Event::Request { request: Request::VerifyPartitions(verify), .. } => {
                verify.0.partitions.len() > MANY_PARTITIONS
            }
            _ => false,
        }
    }

    fn next_deadline(machine: &Transactions) -> Option<Timestamp> {
        machine.next_deadline()
    }

    fn encode<'a>(record: &Record, out: &'a mut BytesMut) -> Result<EncodedRecord<'a>, String> {
        let (key, value) = record.encode(out).map_err(|error| error.to_string())?;
        Ok(EncodedRecord { key, value, batch: BatchSettings::default() })
    }

    fn decode(_: &Batch<'_>, record: &Stored<'_>) -> Result<Option<Record>, String> {
        Record::decode(record.key.unwrap_or_default(), record.value).map_err(|error| error.to_string())
    }
}
