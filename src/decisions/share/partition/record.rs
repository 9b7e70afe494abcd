//! The state of a record in flight (`InFlightState`, `RecordState`).
//!
//! ```text
//!             acquire             accept
//! Available ----------> Acquired --------> Acknowledged
//!   |  ^                 |  |
//!   |  +-----------------+  | reject; release or expiry at the delivery limit
//!   |   release, expiry     +--> Archiving (only with a dead letter queue) --> Archived
//!   |                                                                             ^
//!   +---- compacted, aborted or deleted ------------------------------------------+
//! ```

use std::sync::Arc;

use model::Timestamp;

use super::Rules;
use crate::dead_letters::Cause;

/// The ids of the states that the share coordinator stores. An acquired record is stored as available.
pub(super) mod id {
    pub const AVAILABLE: i8 = 0;
    pub const ACKNOWLEDGED: i8 = 2;
    pub const ARCHIVING: i8 = 3;
    pub const ARCHIVED: i8 = 4;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub state: State,
    /// The delivery count.
    pub deliveries: i16,
    /// The number of records with which this one was first delivered. The search for a poison record halves it.
    pub cohort: i64,
    pub write: Write,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    Available,
    Acquired(Lock),
    Acknowledged,
    /// On its way to the dead letter queue.
    Archiving(Cause),
    Archived,
}

/// An acquisition lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub member: Arc<str>,
    pub until: Timestamp,
    /// The state that the member's acknowledgement leads to once it is stored. Until then the lock stays, and does not
    /// expire, so a refused write has nothing to undo but this field.
    pub outcome: Option<Box<State>>,
}

/// Whether the share coordinator has a record's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Write {
    Stored,
    /// The next write carries it.
    Queued,
    /// The write in progress carries it.
    Sent,
}

impl State {
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Acknowledged | Self::Archived)
    }

    /// Returns the state of a record that will not be delivered again although it was not processed.
    pub fn given_up(cause: Cause, rules: &Rules) -> Self {
        if rules.has_dead_letter_queue { Self::Archiving(cause) } else { Self::Archived }
    }

    /// Returns the state of a record that comes back after its `deliveries`-th delivery.
    pub fn released(deliveries: i16, rules: &Rules) -> Self {
        if deliveries < rules.delivery_limit { Self::Available } else { Self::given_up(Cause::DeliveryLimit, rules) }
    }
}

impl Record {
    /// A record that was never delivered.
    pub const NEW: Self = Self { state: State::Available, deliveries: 0, cohort: 0, write: Write::Stored };

    /// Changes the state at once, and queues the write.
    pub fn change_to(&mut self, state: State) {
        self.set(state);
        self.write = Write::Queued;
    }

    pub fn set(&mut self, state: State) {
        if state != State::Available {
            // Ranges that differ only in their cohorts can then be joined.
            self.cohort = 0;
        }
        self.state = state;
    }

    /// Returns the lock, unless its holder has acknowledged the record.
    pub fn open_lock(&self) -> Option<&Lock> {
        match &self.state {
            State::Acquired(lock) if lock.outcome.is_none() => Some(lock),
            _ => None,
        }
    }

    /// Returns the state that the record has once all writes have succeeded.
    pub fn intended(&self) -> &State {
        match &self.state {
            State::Acquired(Lock { outcome: Some(outcome), .. }) => outcome,
            state => state,
        }
    }

    /// Returns the state id and the delivery count to store. A delivery counts there only when it has ended.
    pub fn stored_form(&self) -> (i8, i16) {
        match self.intended() {
            State::Available => (id::AVAILABLE, self.deliveries),
            State::Acquired(_) => (id::AVAILABLE, self.deliveries - 1),
            State::Acknowledged => (id::ACKNOWLEDGED, self.deliveries),
            State::Archiving(_) => (id::ARCHIVING, self.deliveries),
            State::Archived => (id::ARCHIVED, self.deliveries),
        }
    }

    /// Returns true for offsets that had nothing to deliver. They do not count as in flight.
    pub fn is_void(&self) -> bool {
        self.state == State::Archived && self.deliveries == 0
    }
}
