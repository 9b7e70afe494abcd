//! Replicated state machines: the framework shared by all coordinators and the controller.
//!
//! A [`Machine`] handles an event by returning records to write and effects (work for the caller, such as responses to
//! send). Its state changes only by replaying records. A [`Shard`] drives one machine on the leader of its log;
//! `shard.rs` describes the order in which to call its methods. [`transcript`] holds helpers for testing a machine.
//! [`calls!`] pairs each request of a machine with the type of its reply.
//!
//! Architecture invariant: nothing in this crate, nor in a crate that implements [`Machine`], reads a clock, draws a
//! random number, spawns a task or touches a socket.

mod call;
mod expiry_clock;
mod loaded_records;
pub mod own_logs;
mod shard;
#[cfg(test)]
mod tests;
pub mod transcript;

use std::fmt::Debug;

use model::{Offset, Timestamp};

pub use call::{Call, ForCall};
pub use expiry_clock::ExpiryClock;
pub use shard::{Append, Effects, Output, RejectedAppend, Shard};

/// A replicated state machine: it handles events, and its durable state changes only by replaying records.
pub trait Machine {
    /// The durable state. Snapshots are taken by cloning, so `Clone` must be cheap: use persistent maps, not `Vec`s.
    type State: Clone + Default;
    /// An input: a request, a timer that is due, a new metadata image.
    type Event;
    /// A log record, which makes a state change durable.
    type Record: Clone + Debug + PartialEq;
    /// Work for the caller once the records are committed: sending a response, starting a background task.
    type Effect: Debug;

    /// Decides which records and effects an event produces. Only reads `state`, but may change the machine's soft
    /// state. Soft state is never written to the log. Examples are session deadlines and parked requests (requests that
    /// are waiting for a response).
    fn decide(&mut self, state: &Self::State, at: EventContext, event: Self::Event) -> Outcome<Self>;

    /// Reverts the last decision's changes to soft state, because the log has rejected some or all of its records.
    ///
    /// `rejected` holds the records that were not appended, and `state` is the state without them. If a timer triggered
    /// those records, re-arm the timer. If reverting removes any parked requests, return their responses. The caller
    /// turns these responses into errors, as it does with the decision's own responses.
    fn on_append_rejected(
        &mut self,
        state: &Self::State,
        at: EventContext,
        rejected: &[Self::Record],
    ) -> Vec<Self::Effect> {
        let _ = (state, at, rejected);
        vec![]
    }

    /// Returns true if an event only reads. A query runs on the committed state and does not wait for uncommitted
    /// records; it must write nothing.
    fn is_query(event: &Self::Event) -> bool {
        let _ = event;
        false
    }

    /// Returns the part of the state that a record changes. Called for records written by an earlier leader. Responses
    /// that depend on this part wait until the record is committed; see [`Shard::with_uncommitted`].
    fn record_scope(record: &Self::Record) -> Scope {
        let _ = record;
        Scope::All
    }

    /// Applies a record to the state. Cannot fail. This is the only way to change `state`, whether on the leader, on a
    /// new leader that is loading the log, on a follower, or in a test.
    fn replay(state: &mut Self::State, record: &Self::Record);
}

/// The steady (monotonic) clock and the wall clock at the time of an event. They differ for a while after the system
/// time was changed or the host was suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clocks {
    /// The clock for in-memory deadlines. It never jumps.
    pub steady: Timestamp,
    /// The wall clock, for timestamps in records and comparisons with them.
    pub wall: Timestamp,
}

/// Sets both clocks to the same time.
impl From<Timestamp> for Clocks {
    fn from(now: Timestamp) -> Self {
        Self { steady: now, wall: now }
    }
}

/// The time and the log position at which a decision is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventContext {
    /// The time for in-memory deadlines ([`Clocks::steady`]).
    pub now: Timestamp,
    /// The time for timestamps in records ([`Clocks::wall`]).
    pub wall: Timestamp,
    /// The offset of the decision's first record.
    pub next: Offset,
}

/// The result of a decision (Kafka's `CoordinatorResult`, `ControllerResult`).
#[derive(Debug)]
pub struct Outcome<M: Machine + ?Sized> {
    /// Records to append.
    pub records: Vec<M::Record>,
    /// Effects to carry out once the records are committed.
    pub effects: Vec<M::Effect>,
    /// True if the records must not be split into several batches: they take effect together or not at all.
    pub atomic: bool,
    /// The part of the state that the decision read or wrote, such as one group.
    pub scope: Scope,
}

/// The part of a machine's state that a decision concerns. If the decision writes no records, its response waits only
/// for uncommitted records that change this part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The whole state. Overlaps with every scope except `Independent`.
    #[default]
    All,
    /// One part, identified by a hash. Parts whose hashes collide wait for each other needlessly, which is harmless.
    Part(u64),
    /// The decision does not depend on other decisions, and none depends on it.
    Independent,
}

impl Scope {
    /// Returns true if a response in this scope depends on records written in `other`.
    fn depends_on(self, other: Self) -> bool {
        match (self, other) {
            (Self::Independent, _) | (_, Self::Independent) => false,
            (Self::All, _) | (_, Self::All) => true,
            (Self::Part(one), Self::Part(other)) => one == other,
        }
    }
}

impl<M: Machine + ?Sized> Outcome<M> {
    /// Creates an outcome whose records must be written as one batch.
    pub fn atomic(records: Vec<M::Record>, effect: M::Effect) -> Self {
        Self { records, effects: vec![effect], atomic: true, scope: Scope::All }
    }

    /// Creates an outcome whose records may be split into several batches.
    pub fn of(records: Vec<M::Record>, effect: M::Effect) -> Self {
        Self { records, effects: vec![effect], atomic: false, scope: Scope::All }
    }

    /// Creates an outcome with one effect and no records.
    pub fn effect(effect: M::Effect) -> Self {
        Self::of(vec![], effect)
    }
}
