//! The interface between a coordinator's state machine and the runtime that drives it (`CoordinatorShard`).

use std::fmt::Debug;
use std::future::Future;
use std::sync::Arc;

use bytes::BytesMut;
use machine::Machine;
use model::batch::{Batch, BatchSettings, Record};
use model::{LeaderEpoch, Timestamp, TransactionCheck};

/// A record in the format of the internal topic.
pub struct EncodedRecord<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value; `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The kind of batch that this record needs: plain, transactional or a transaction marker. The code that writes the
    /// batch chooses the compression.
    pub batch: BatchSettings,
}

/// A reply or command that a state machine produces when it handles an event. The runtime sends the reply or runs the
/// command once the records that it depends on are committed.
pub enum ShardEffect<M: CoordinatorShard> {
    /// A reply to the request with this token.
    Reply(u64, M::Reply),
    /// Work outside of the state machine, whose result is fed back as an event.
    Command(M::Command),
}

/// Connects a state machine to the partitions of an internal topic. Each partition has its own instance of the state
/// machine (`CoordinatorShard`).
pub trait CoordinatorShard: Sized + 'static {
    /// The state machine. The next four types repeat its associated types.
    type Machine: Machine<State = Self::State, Event = Self::Event, Record = Self::Record, Effect = Self::Effect> + Send;
    /// The state that the records build.
    type State: Clone + Default + Send;
    /// The input of a decision.
    type Event: Send;
    /// What a decision stores.
    type Record: Clone + Debug + PartialEq + Send;
    /// What a decision asks for.
    type Effect: Debug + Send;
    /// The requests of clients.
    type Request: Send + 'static;
    /// The replies to requests.
    type Reply: Send + 'static;
    /// Work that is slow or involves other nodes.
    type Command: Send + 'static;
    /// The services that commands use, shared by all coordinators of the topic.
    type Services: Send + Sync + 'static;

    /// The internal topic that stores this coordinator's records.
    const TOPIC: &'static str;

    /// Wraps a request in an event; `to` is the token for its reply.
    fn request_event(to: u64, request: Self::Request) -> Self::Event;

    /// Returns the event to send once all records of the partition have been replayed, before any request.
    fn loaded_event() -> Self::Event;

    /// Returns the event to send when [`CoordinatorShard::next_deadline`] is reached.
    fn tick_event() -> Self::Event;

    /// Converts an effect (an action that the state machine requests) to a reply or a command for the runtime.
    fn shard_effect(effect: Self::Effect) -> ShardEffect<Self>;

    /// Returns true if an effect is a reply. A reply can time out while waiting for its records to be committed; a
    /// command cannot.
    fn is_reply(effect: &Self::Effect) -> bool;

    /// Runs a command concurrently with the state machine. Returns the command's result as an event, or `None` if there
    /// is no result. `epoch` is the leader epoch of the coordinator.
    fn run_command(
        command: Self::Command,
        epoch: LeaderEpoch,
        services: Arc<Self::Services>,
    ) -> impl Future<Output = Option<Self::Event>> + Send + 'static;

    /// Returns the check that the log runs before it appends this event's transactional records.
    fn transaction_check(_: &Self::Event) -> TransactionCheck {
        TransactionCheck::EpochOnly
    }

    /// Sets the size of the largest batch that the topic accepts. Called before each event, because `max.message.bytes`
    /// can change at any time.
    fn set_max_batch_bytes(_: &mut Self::Machine, _: usize) {}

    /// Returns true if processing an event may take more than a few microseconds. Such an event must not be processed
    /// on a network thread.
    fn is_heavy(machine: &Self::Machine, state: &Self::State, event: &Self::Event) -> bool;

    /// Returns the time of the next [`CoordinatorShard::tick_event`], if there is one.
    fn next_deadline(machine: &Self::Machine) -> Option<Timestamp>;

    /// Encodes a record in the format of the topic, using the buffer `out`, which is overwritten.
    fn encode<'a>(record: &Self::Record, out: &'a mut BytesMut) -> Result<EncodedRecord<'a>, String>;

    /// Decodes a record of `batch`. Returns `None` if its type is unknown; such records are ignored.
    fn decode(batch: &Batch<'_>, record: &Record<'_>) -> Result<Option<Self::Record>, String>;
}
