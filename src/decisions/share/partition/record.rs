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
    /// The length of the range of offsets in which this record was first delivered. If these records keep failing, they
    /// are redelivered in smaller groups to isolate the poison record. The group size starts from this number, and is
    /// halved with each further attempt.
    pub cohort: i64,
    pub write: Write,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    Available,
    Acquired(Lock),
    Acknowledged,
    /// The record waits to be written to the dead letter queue.
    Archiving(Cause),
    Archived,
}

/// An acquisition lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub member: Arc<str>,
    pub until: Timestamp,
    /// The state that the record gets once the member's acknowledgement is stored. Until then, the lock stays and does
    /// not expire. So if the write fails, only this field has to be undone.
    pub outcome: Option<Box<State>>,
}

/// Whether the share coordinator has a record's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Write {
    Stored,
    /// The state has changed, and will be in the next write.
    Queued,
    /// The state is in the write that is in progress.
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

    /// Returns the state of a record that is released, or whose lock expires, after `deliveries` deliveries.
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
            // Only available records need their cohort. Clear it, so that ranges that differ in nothing else can be
            // joined.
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

    /// Returns the state id and the delivery count to store. The stored count excludes a delivery that is still in
    /// progress.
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
