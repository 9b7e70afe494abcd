//! Drives a replicated state machine on the leader. Records are applied at once. Effects, such as responses, are parked
//! (held back) until the records they depend on are committed (`CoordinatorRuntime`, `SnapshottableCoordinator`).
//!
//! 1. [`Shard::new`] starts with an empty log; [`Shard::resume`] starts with the state loaded from an existing log,
//!    and [`Shard::restore`] switches an existing shard to such a state. Then call [`Shard::with_uncommitted`] if
//!    some loaded records may be uncommitted.
//! 2. [`Shard::on_event_written`] passes an event to the machine, and appends the records that the machine returns. The
//!    call returns the effects whose dependencies are committed, and parks the others.
//! 3. [`Shard::on_committed`] returns parked effects when the high watermark advances. [`Shard::on_timeout`] returns
//!    responses that were parked for too long.
//! 4. [`Shard::on_resigned`] returns all parked effects when leadership is lost.
//!
//! For a log that appends asynchronously, as the controllers' quorum does, [`Shard::on_event`] replaces step 2: it
//! returns the records to append, and [`Shard::on_append_rejected`] reverts them if the log rejects them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::{Offset, Timestamp};

use crate::loaded_records::LoadedRecords;
use crate::{Clocks, EventContext, Machine, Outcome, Scope};

/// Runs a machine and tracks which of its records are committed. The caller appends records, reports commits and
/// carries out effects.
pub struct Shard<M: Machine> {
    machine: M,
    latest: M::State,
    next: Offset,
    high_watermark: Offset,
    /// Records written by earlier leaders that might still be uncommitted.
    loaded: LoadedRecords,
    /// Appends whose records are not committed, oldest first.
    uncommitted: VecDeque<Uncommitted<M::State>>,
    /// Parked effects, keyed by the high watermark that releases them.
    parked: BTreeMap<Offset, Vec<Parked<M::Effect>>>,
}

/// An append whose records are not committed yet.
struct Uncommitted<S> {
    /// The offset after its last record.
    end: Offset,
    /// The state before the append.
    before: S,
    scope: Scope,
}

/// An effect that waits for a commit.
struct Parked<E> {
    /// The time at which it was parked; `None` if it waits without a timeout.
    since: Option<Timestamp>,
    effect: E,
}

/// Records that the caller has to append before it may call [`Shard::on_committed`].
#[derive(Debug, PartialEq)]
pub struct Append<R> {
    /// The offset of the first record.
    pub base: Offset,
    /// The records, in order.
    pub records: Vec<R>,
    /// True if the records must not be split into several batches.
    pub atomic: bool,
}

/// An append that the log rejected in whole or in part.
#[derive(Debug, PartialEq)]
pub struct RejectedAppend<E> {
    /// The number of records that were written before the log rejected the rest; 0 if the append is atomic.
    pub written: usize,
    /// The reason why the remaining records were rejected.
    pub error: E,
}

/// Effects to carry out, in this order.
pub type Effects<M> = Vec<<M as Machine>::Effect>;

/// The result of an event.
#[derive(Debug)]
pub struct Output<M: Machine> {
    /// Records to append.
    pub append: Option<Append<M::Record>>,
    /// Effects to carry out now: they depend on nothing that is uncommitted.
    pub effects: Vec<M::Effect>,
}

impl<M: Machine> Shard<M> {
    /// Creates a shard for an empty log.
    pub fn new(machine: M) -> Self {
        Self::resume(machine, M::State::default(), Offset(0))
    }

    /// Creates a shard that continues from `state`, which is the state of the log up to `next`.
    pub fn resume(machine: M, state: M::State, next: Offset) -> Self {
        let (loaded, uncommitted, parked) = (LoadedRecords::default(), VecDeque::new(), BTreeMap::new());
        Self { machine, latest: state, next, high_watermark: next, loaded, uncommitted, parked }
    }

    /// Sets the high watermark of the loaded log. `scopes` names the parts of the state that were changed by records
    /// above the high watermark ([`Machine::record_scope`]). Effects that depend on those parts wait until all loaded
    /// records are committed.
    ///
    /// Queries ([`Machine::is_query`]) do not wait, and see all loaded records. They must see these records because a
    /// new leader's high watermark can lag: the previous leader may have acknowledged records above it to clients.
    #[must_use]
    pub fn with_uncommitted(mut self, high_watermark: Offset, scopes: BTreeSet<Scope>) -> Self {
        self.high_watermark = high_watermark.min(self.next);
        self.loaded = LoadedRecords::new(scopes, self.next);
        self.loaded.on_committed(self.high_watermark);
        self
    }

    /// Replaces the state with `state`, the result of replaying the log up to `next`. Use it to catch up with records
    /// written by an earlier leader (possibly this node).
    ///
    /// The shard does not replay the records itself. The current state may have clones that share its data, so changing
    /// the state could force that data to be copied.
    pub fn restore(&mut self, state: M::State, next: Offset) {
        debug_assert!(
            self.uncommitted.is_empty() && next >= self.next,
            "all decisions should be committed or reverted before the state is restored"
        );
        self.latest = state;
        self.next = next;
        self.high_watermark = next;
        self.loaded = LoadedRecords::default();
    }

    /// Passes `event` to the machine, and returns the records to append. If everything that the machine's decision
    /// depends on is committed, also returns the effects. Otherwise, parks them until [`Shard::on_committed`].
    pub fn on_event(&mut self, at: impl Into<Clocks>, event: M::Event) -> Output<M> {
        let (at, base) = (self.moment(at), self.next);
        let Outcome { records, effects, atomic, scope } = match self.decide(at, event) {
            Ok(outcome) => outcome,
            Err(effects) => return Output { append: None, effects },
        };
        let before = self.latest.clone();
        self.replay(&records);
        self.uncommitted.push_back(Uncommitted { end: self.next, before, scope });
        self.park(self.next, at.now, effects);
        Output { append: Some(Append { base, records, atomic }), effects: vec![] }
    }

    /// Passes `event` to the machine, and calls `write` to append the resulting records. `write` returns the new high
    /// watermark.
    ///
    /// Unlike [`Shard::on_event`], this method does not clone the old state if the records are committed at once. The
    /// state is then changed in place, unless a clone of it exists elsewhere.
    ///
    /// # Errors
    /// `write` failed. The error comes with the effects of the rejected decision, which the caller handles as described
    /// in [`Shard::on_append_rejected`].
    pub fn on_event_written<E>(
        &mut self,
        at: impl Into<Clocks>,
        event: M::Event,
        write: impl FnOnce(&Append<M::Record>) -> Result<Offset, RejectedAppend<E>>,
    ) -> Result<Effects<M>, (Effects<M>, E)> {
        let (at, base) = (self.moment(at), self.next);
        let Outcome { records, effects, atomic, scope } = match self.decide(at, event) {
            Ok(outcome) => outcome,
            Err(effects) => return Ok(effects),
        };
        let append = Append { base, records, atomic };
        let high_watermark = match write(&append) {
            Ok(high_watermark) => high_watermark,
            Err(RejectedAppend { written, error }) => {
                let (written, rejected) = append.records.split_at(written.min(append.records.len()));
                if !written.is_empty() {
                    let before = self.latest.clone();
                    self.replay(written);
                    self.uncommitted.push_back(Uncommitted { end: self.next, before, scope });
                }
                return Err((self.revert_rejected(at, rejected, effects), error));
            }
        };
        let end = base.plus(append.records.len() as i64);
        if high_watermark < end {
            self.uncommitted.push_back(Uncommitted { end, before: self.latest.clone(), scope });
        }
        self.replay(&append.records);
        let mut released = self.on_committed(high_watermark);
        if high_watermark < end {
            self.park(end, at.now, effects);
        } else if released.is_empty() {
            released = effects;
        } else {
            released.extend(effects);
        }
        Ok(released)
    }

    fn moment(&self, at: impl Into<Clocks>) -> EventContext {
        let Clocks { steady, wall } = at.into();
        EventContext { now: steady, wall, next: self.next }
    }

    /// Passes `event` to the machine. Returns `Ok` if there are records to append, and `Err` if there are none. `Err`
    /// is not a failure: it holds the effects that can be released now. Effects that depend on uncommitted records are
    /// parked instead.
    fn decide(&mut self, at: EventContext, event: M::Event) -> Result<Outcome<M>, Effects<M>> {
        let is_query = M::is_query(&event);
        let state = match self.uncommitted.front() {
            Some(first) if is_query => &first.before,
            _ => &self.latest,
        };
        let outcome = self.machine.decide(state, at, event);
        debug_assert!(!is_query || outcome.records.is_empty(), "a query should write no records");
        if !outcome.records.is_empty() {
            return Ok(outcome);
        }
        let appended = self.uncommitted.iter().rev().find(|one| outcome.scope.depends_on(one.scope));
        let depends_on = appended.map(|one| one.end).or_else(|| self.loaded.dependency(outcome.scope));
        match depends_on.filter(|_| !is_query) {
            None => Err(outcome.effects),
            Some(end) => {
                self.park(end, at.now, outcome.effects);
                Err(vec![])
            }
        }
    }

    fn park(&mut self, until: Offset, since: Timestamp, effects: Vec<M::Effect>) {
        if !effects.is_empty() {
            let parked = effects.into_iter().map(|effect| Parked { since: Some(since), effect });
            self.parked.entry(until).or_default().extend(parked);
        }
    }

    fn replay(&mut self, records: &[M::Record]) {
        for record in records {
            M::replay(&mut self.latest, record);
        }
        self.next = self.next.plus(records.len() as i64);
    }

    /// Advances the high watermark to `offset` (exclusive). Returns the parked effects that are now released, in
    /// order.
    pub fn on_committed(&mut self, offset: Offset) -> Vec<M::Effect> {
        self.high_watermark = self.high_watermark.max(offset.min(self.next));
        while self.uncommitted.front().is_some_and(|first| first.end <= self.high_watermark) {
            self.uncommitted.pop_front();
        }
        self.loaded.on_committed(self.high_watermark);
        if self.parked.is_empty() {
            return vec![];
        }
        let later = self.parked.split_off(&self.high_watermark.plus(1));
        effects_of(std::mem::replace(&mut self.parked, later))
    }

    /// Returns the responses (the effects that match `is_response`) that were parked at or before `cutoff`. The caller
    /// turns them into errors, because it is not yet known whether their records will be committed. The decisions are
    /// not reverted, and their other effects still wait for the commit.
    pub fn on_timeout(&mut self, cutoff: Timestamp, is_response: impl Fn(&M::Effect) -> bool) -> Vec<M::Effect> {
        let mut late = Vec::new();
        self.parked.retain(|_, parked| {
            for one in parked.iter_mut().filter(|one| !is_response(&one.effect)) {
                one.since = None;
            }
            late.extend(
                parked.extract_if(.., |one| one.since.is_some_and(|since| since <= cutoff)).map(|it| it.effect),
            );
            !parked.is_empty()
        });
        late
    }

    /// Returns the time at which the oldest effect was parked. Ignores effects that have no timeout.
    pub fn parked_since(&self) -> Option<Timestamp> {
        self.parked.values().filter_map(|parked| parked.iter().find_map(|one| one.since)).min()
    }

    /// Reverts the last decision after the log rejected its whole `append`. Returns the decision's effects: the caller
    /// turns responses into errors and drops the rest.
    pub fn on_append_rejected(&mut self, at: impl Into<Clocks>, append: &Append<M::Record>) -> Vec<M::Effect> {
        let Some(Uncommitted { end, before, .. }) = self.uncommitted.pop_back() else { return vec![] };
        self.latest = before;
        self.next = append.base;
        let parked = self.parked.remove(&end).unwrap_or_default();
        let at = self.moment(at);
        self.revert_rejected(at, &append.records, parked.into_iter().map(|one| one.effect).collect())
    }

    fn revert_rejected(
        &mut self,
        at: EventContext,
        records: &[M::Record],
        mut effects: Vec<M::Effect>,
    ) -> Vec<M::Effect> {
        let at = EventContext { next: self.next, ..at };
        effects.extend(self.machine.on_append_rejected(&self.latest, at, records));
        effects
    }

    /// Reverts everything uncommitted when leadership is lost. Returns the parked effects: the caller turns responses
    /// into NOT_COORDINATOR or NOT_CONTROLLER and drops the rest.
    pub fn on_resigned(&mut self) -> Vec<M::Effect> {
        if let Some(first) = std::mem::take(&mut self.uncommitted).into_iter().next() {
            self.latest = first.before;
        }
        self.next = self.high_watermark;
        effects_of(std::mem::take(&mut self.parked))
    }

    /// Returns true if all records are committed.
    pub fn is_fully_committed(&self) -> bool {
        self.next == self.high_watermark
    }

    /// The state that queries read. It excludes the uncommitted records that this leader wrote.
    pub fn committed(&self) -> &M::State {
        self.uncommitted.front().map_or(&self.latest, |first| &first.before)
    }

    /// The state with all decisions, committed or not.
    pub fn latest(&self) -> &M::State {
        &self.latest
    }

    /// The offset of the next record.
    pub fn next_offset(&self) -> Offset {
        self.next
    }

    /// The machine with its soft state, which is not in the log.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The machine, for changing its soft state outside of an event.
    pub fn machine_mut(&mut self) -> &mut M {
        &mut self.machine
    }
}

fn effects_of<E>(parked: BTreeMap<Offset, Vec<Parked<E>>>) -> Vec<E> {
    parked.into_values().flatten().map(|one| one.effect).collect()
}
