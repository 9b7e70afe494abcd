//! Transaction coordination (Kafka's `transaction-coordinator` module, KIP-98, KIP-890): producer ids and epochs, open
//! transactions, and their commits and aborts.
//!
//! [`Transactions`] is the coordinator of one partition of `__transaction_state`, as a [`Machine`]. It reads no clock
//! and sends nothing: events go in, and records and effects come out. An [`Effect`] is work for the caller, such as
//! sending a response. [`machine::Shard`] drives the coordinator:
//!
//! 1. Load: replay the partition's records into a [`State`], then send [`Event::Loaded`], once.
//! 2. Send each [`Request`] as [`Event::Request`] with a [`Token`]. The response comes as [`Effect::Response`] with the
//!    same token, at once or after later events.
//! 3. Carry out [`Effect::WriteMarkers`]: write the markers with WriteTxnMarkers, one attempt for each partition, and
//!    send the results back as [`Event::MarkersWritten`], even if the attempt failed. The coordinator schedules a
//!    retry only when it receives this event.
//! 4. Carry out [`Effect::AllocateProducerIds`], and send the ids back as [`Event::ProducerIds`].
//! 5. After each event, ask [`Transactions::next_deadline`] when the next [`Event::Tick`] is due.
//! 6. Send [`Event::Expire`] periodically.
//!
//! [`TransactionState`] shows the states of a transaction and their transitions. A transaction is certain to commit
//! once its `PrepareCommit` record is below the high watermark. Every partition then gets a commit marker eventually,
//! even if the coordinator fails.
//!
//! Architecture invariant: an event changes each transactional id at most once. Records are applied to the [`State`]
//! only after the event has been handled, so a second change would be based on stale state.

mod end;
mod event;
mod init;
mod invariants;
mod manage;
mod markers;
mod partitions;
mod record;
#[cfg(test)]
mod tests;
mod timers;
mod transaction;
mod waiting;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use machine::{Call, EventContext, ExpiryClock, Machine, Outcome, Scope};
use model::{ErrorCode, ProducerId, Timestamp};
use twox_hash::XxHash3_64;

pub use event::*;
pub use markers::is_final;
pub use record::{Record, RecordError};
pub use transaction::{Transaction, TransactionState, TransactionVersion};

use markers::Markers;
use timers::Timers;
use waiting::Waiting;

/// An ordered map that is cheap to clone, because clones share their contents.
pub type Map<K, V> = rpds::RedBlackTreeMapSync<K, V>;
/// A `transactional.id`.
pub type TransactionalId = Arc<str>;

/// The retry backoff in milliseconds, used after a rejected append and when producer ids have run out.
const RETRY_MS: i64 = 500;

/// Configuration of a coordinator. The defaults are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `transaction.max.timeout.ms`.
    pub max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`.
    pub id_expiration_ms: i64,
    /// The finalized level of the feature `transaction.version`.
    pub version: TransactionVersion,
}

impl Default for Settings {
    fn default() -> Self {
        Self { max_timeout_ms: 900_000, id_expiration_ms: 604_800_000, version: TransactionVersion::V2 }
    }
}

/// The durable state: the latest transaction of each transactional id.
#[derive(Clone, Debug, Default)]
pub struct State {
    transactions: Map<TransactionalId, Arc<Transaction>>,
}

impl State {
    /// Returns the latest transaction of a transactional id.
    pub fn get(&self, id: &str) -> Option<&Arc<Transaction>> {
        self.transactions.get(id)
    }

    /// Returns all transactional ids with their latest transactions, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&TransactionalId, &Arc<Transaction>)> {
        self.transactions.iter()
    }
}

/// The coordinator of one partition of `__transaction_state` (`TransactionCoordinator`, `TransactionStateManager`).
///
/// Its fields exist only in memory. When partition leadership moves, the new leader rebuilds them on [`Event::Loaded`].
pub struct Transactions {
    settings: Settings,
    timers: Timers,
    markers: Markers,
    /// Producer ids that are reserved for this coordinator.
    producer_ids: Range<i64>,
    /// Requests that wait for [`Event::ProducerIds`].
    waiting: Vec<Waiting>,
    /// The earliest time at which to emit another [`Effect::AllocateProducerIds`].
    next_allocation: Timestamp,
    expiry_clock: ExpiryClock,
}

impl Transactions {
    /// Creates the coordinator of a partition that is not loaded yet.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            timers: Timers::default(),
            markers: Markers::default(),
            producer_ids: 0..0,
            waiting: Vec::new(),
            next_allocation: Timestamp::NONE,
            expiry_clock: ExpiryClock::default(),
        }
    }

    /// Returns when the next [`Event::Tick`] is due, if no other event comes first.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.timers.next()
    }

    /// Takes a producer id, or returns `None` if there is none left.
    fn take_producer_id(&mut self) -> Option<ProducerId> {
        self.producer_ids.next().map(ProducerId)
    }
}

/// The records and effects of the event that is being handled.
#[derive(Debug)]
pub(crate) struct Decision {
    pub(crate) records: Vec<Record>,
    pub(crate) effects: Vec<Effect>,
    /// The steady (monotonic) clock, for in-memory deadlines.
    pub(crate) now: Timestamp,
    /// The wall clock, for timestamps in records.
    pub(crate) wall: Timestamp,
    is_flexible: bool,
}

impl Decision {
    pub(crate) fn respond<C: Call<Request, Response>>(&mut self, to: ReplyTo<C>, reply: C::Reply) {
        self.effects.push(Effect::response(to, reply));
    }

    /// Handles a request that never has to wait for a later event.
    fn respond_with<C: Call<Request, Response>>(
        &mut self,
        to: Token,
        request: C,
        handle: impl FnOnce(C, &mut Self) -> C::Reply,
    ) {
        let reply = handle(request, self);
        self.respond(ReplyTo::<C>::new(to), reply);
    }

    /// Records a transition, or the deletion of a transactional id.
    pub(crate) fn write(&mut self, id: &TransactionalId, transaction: Option<Arc<Transaction>>) {
        self.records.push(Record { id: id.clone(), transaction, is_flexible: self.is_flexible });
    }
}

impl Machine for Transactions {
    type State = State;
    type Event = Event;
    type Record = Record;
    type Effect = Effect;

    fn decide(&mut self, state: &State, at: EventContext, event: Event) -> Outcome<Self> {
        self.expiry_clock.observe(at);
        let is_flexible = self.settings.version >= TransactionVersion::V1;
        let mut out = Decision { records: vec![], effects: vec![], now: at.now, wall: at.wall, is_flexible };
        let mut scope = Scope::Independent;
        match event {
            Event::Request { to, request } => {
                scope = request.id().map_or(Scope::Independent, scope_of);
                self.on_request(state, to, request, &mut out);
            }
            Event::ProducerIds(ids) => {
                scope = Scope::All;
                self.on_producer_ids(state, ids, &mut out);
            }
            Event::MarkersWritten(written) => {
                scope = scope_of(&written.id);
                self.on_markers_written(state, written, &mut out);
            }
            Event::Settings(settings) => self.settings = settings,
            Event::Loaded => {
                // A loaded record above the high watermark may still be lost, but a marker cannot be undone. So use
                // `Scope::All`, which holds the markers back until all loaded records are below the high watermark.
                scope = Scope::All;
                self.on_loaded(state, &mut out);
            }
            Event::Tick => {
                if let Some(id) = self.timers.pop_due(at.now) {
                    scope = scope_of(&id);
                    self.on_timer(state, &id, &mut out);
                }
            }
            Event::Expire => self.expire(state, &mut out),
        }
        let Decision { records, effects, .. } = out;
        invariants::assert_records(state, &records);
        // Append atomically if the event writes markers. Otherwise the log could accept some records and reject the
        // rest. A rejection drops all effects of the event, including the requests to write markers. A transaction
        // whose record was accepted would then stay in a prepared state, with nothing to trigger its markers.
        let atomic = effects.iter().any(|effect| matches!(effect, Effect::WriteMarkers(_)));
        Outcome { records, effects, atomic, scope }
    }

    fn on_append_rejected(&mut self, state: &State, at: EventContext, rejected: &[Record]) -> Vec<Effect> {
        for Record { id, transaction, .. } in rejected {
            let latest = state.get(id).map(|transaction| transaction.state);
            if !latest.is_some_and(TransactionState::is_prepared) {
                self.markers.remove(id);
            } else if transaction.as_ref().is_some_and(|rejected| !rejected.state.is_open()) {
                self.markers.set_written(id);
            }
            match latest {
                Some(latest) if latest.is_open() => self.timers.set(id, at.now.plus_ms(RETRY_MS)),
                _ => self.timers.cancel(id),
            }
        }
        // Fail the requests that wait for producer ids: `Effect::AllocateProducerIds` may have been dropped along with
        // the rejected records.
        self.next_allocation = Timestamp::NONE;
        let unavailable = ErrorCode::CoordinatorNotAvailable;
        std::mem::take(&mut self.waiting).into_iter().map(|waiting| waiting.fail(unavailable)).collect()
    }

    fn is_query(event: &Event) -> bool {
        matches!(event, Event::Request { request: Request::Describe(_) | Request::List(_), .. })
    }

    /// Returns the part of the state that a record changes: its transactional id. After a failover, responses for that
    /// id wait until the previous leader's records for it are below the high watermark. Otherwise a second failover
    /// could lose an acknowledged AddPartitionsToTxn, and the added partition would never get a marker.
    fn record_scope(record: &Record) -> Scope {
        scope_of(&record.id)
    }

    fn replay(state: &mut State, record: &Record) {
        match &record.transaction {
            Some(transaction) => state.transactions.insert_mut(record.id.clone(), transaction.clone()),
            None => {
                state.transactions.remove_mut(&record.id);
            }
        }
    }
}

fn scope_of(id: &TransactionalId) -> Scope {
    Scope::Part(XxHash3_64::oneshot(id.as_bytes()))
}

impl Transactions {
    fn on_request(&mut self, state: &State, to: Token, request: Request, out: &mut Decision) {
        match request {
            Request::InitProducerId(request) => self.init_producer_id(state, ReplyTo::new(to), request, out),
            Request::AddPartitions(request) => {
                out.respond_with(to, request, |it, out| self.add_partitions(state, it.0, out))
            }
            Request::VerifyPartitions(request) => {
                out.respond_with(to, request, |it, out| partitions::verify(state, it.0, out))
            }
            Request::EndTxn(request) => self.end_txn(state, ReplyTo::new(to), request, out),
            Request::Describe(request) => out.respond_with(to, request, |it, _| state.get(&it.0).cloned()),
            Request::List(request) => out.respond_with(to, request, |List, _| state.clone()),
        }
    }

    /// Handles the requests that waited for producer ids. If no ids were allocated, clients get
    /// COORDINATOR_LOAD_IN_PROGRESS and retry, as with Kafka's `RPCProducerIdManager`.
    fn on_producer_ids(&mut self, state: &State, ids: Range<i64>, out: &mut Decision) {
        // Do not ask for more producer ids while the waiting requests are handled. More ids are requested below, once
        // it is known how many requests still wait.
        self.next_allocation = out.now.plus_ms(RETRY_MS);
        let has_ids = !ids.is_empty();
        if has_ids {
            self.producer_ids = ids;
        }
        let mut seen = BTreeSet::new();
        for waiting in std::mem::take(&mut self.waiting) {
            // An event may change a transactional id only once, so handle the first request for each id and fail the
            // others.
            let is_first = seen.insert(waiting.id().clone());
            let error = match (has_ids, is_first) {
                (true, true) => {
                    match waiting {
                        Waiting::Init(to, request) => self.init_producer_id(state, to, request, out),
                        Waiting::End(to, request) => self.end_txn(state, to, request, out),
                    }
                    continue;
                }
                (true, false) => ErrorCode::ConcurrentTransactions,
                (false, _) => ErrorCode::CoordinatorLoadInProgress,
            };
            out.effects.push(waiting.fail(error));
        }
        self.next_allocation = Timestamp::NONE;
        if !self.waiting.is_empty() {
            self.allocate_producer_ids(out);
        }
    }

    /// Parks a request that needs a new producer id.
    fn wait_for_producer_ids(&mut self, waiting: Waiting, out: &mut Decision) {
        self.waiting.push(waiting);
        self.allocate_producer_ids(out);
    }

    fn allocate_producer_ids(&mut self, out: &mut Decision) {
        if out.now >= self.next_allocation {
            self.next_allocation = out.now.plus_ms(RETRY_MS);
            out.effects.push(Effect::AllocateProducerIds { count: self.waiting.len().max(1) });
        }
    }

    /// Starts the timeouts of ongoing transactions, and writes the markers that may be missing.
    fn on_loaded(&mut self, state: &State, out: &mut Decision) {
        for (id, transaction) in state.iter() {
            self.resume(id, transaction, out);
        }
    }

    /// Resumes a transaction: starts its timeout if it is ongoing, or writes its missing markers if it is prepared.
    fn resume(&mut self, id: &TransactionalId, transaction: &Arc<Transaction>, out: &mut Decision) {
        match transaction.state {
            TransactionState::Ongoing => self.set_timeout(id, transaction, out),
            state if state.is_prepared() => self.write_markers(id, transaction, out),
            _ => self.timers.cancel(id),
        }
    }

    /// Handles an expired timer: the transaction has timed out, or its marker writes are due for a retry.
    fn on_timer(&mut self, state: &State, id: &TransactionalId, out: &mut Decision) {
        let Some(transaction) = state.get(id) else { return };
        if transaction.state != TransactionState::Ongoing {
            return self.resume(id, transaction, out);
        }
        if transaction.start.plus_ms(transaction.timeout_ms.into()) > out.wall {
            // The transaction has not timed out yet, so set the timer again. The timer fires early if the wall clock
            // was set back, or if `on_append_rejected` has set it for a retry.
            return self.set_timeout(id, transaction, out);
        }
        if !self.fence(id, transaction, out) {
            self.timers.set(id, out.now.plus_ms(RETRY_MS));
        }
    }
}
