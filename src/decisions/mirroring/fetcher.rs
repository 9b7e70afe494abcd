//! Decides what a mirror fetches from one broker of its source, and what it does with each answer.
//!
//! [`Fetcher`] has a state for each partition; `partition.rs` has the states and all transitions. It owns no log and no
//! connection. Drive it as follows:
//!
//! 1. After each lookup of the source's leaders, call [`Fetcher::assign`].
//! 2. Start the [`Job`]s from [`Fetcher::take_jobs`]. They run beside the fetches, on connections of their own. Report
//!    their outcomes to [`Fetcher::on_searched`] and [`Fetcher::on_read`].
//! 3. Before each fetch, apply [`Fetcher::take_changes`] to the fetch session. Pass the response to
//!    [`Fetcher::on_fetched`], or call [`Fetcher::on_disconnected`].
//! 4. After any of these calls, carry out [`Fetcher::take_effects`]. Some effects have a [`Reply`], for
//!    [`Fetcher::on_reply`].
//!
//! # What must never happen
//!
//! A copy must not be *spliced*: continued with records of a source that has lost the copy's last records, and has
//! others in their place. A source that was restored from a snapshot uses its topic ids and leader epochs again, so
//! only the records can show that. But a restore needs a restart, which breaks the connection. So on each connection, a
//! partition takes these steps:
//!
//! 1. The source accepts a fetch at the end of the copy. That shows that its log is long enough to be compared. The
//!    records of this response are dropped.
//! 2. The copy's last records are compared with the source's ([`Tail`](crate::Tail)).
//! 3. The partition is fetched again, and only these records are appended.
//!
//! Steps 1 and 3 use the same connection. So the source has not restarted in between, and step 2 has seen the log that
//! is being copied.

mod messages;
mod partition;
mod schedule;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use model::Timestamp;
use model::batch::Batch;

pub use messages::{
    Copies, DeleteRisk, Effect, Fetched, Found, Key, Leaders, Obstacle, Position, Prerequisite, Reply, SessionChange,
    Ticket,
};
use partition::{Context, Event, Partition};
pub use schedule::{Job, Lane, Place, Read, ReadOutcome, Search};
use schedule::{Patience, Schedule};

/// What the fetcher's decisions depend on, besides their events.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// The copies of all assigned partitions.
    pub copies: &'a dyn Copies,
    /// A monotonic time.
    pub now: Timestamp,
}

/// All partitions that a mirror fetches from one broker of its source.
#[derive(Debug, Default)]
pub struct Fetcher {
    partitions: BTreeMap<Key, Partition>,
    schedule: Schedule,
    effects: Vec<(Ticket, Effect)>,
    changes: BTreeMap<Key, SessionChange>,
    last_turn: u64,
    /// False if no partition can have a new job. Like the next field, it saves a pass over all partitions per fetch.
    may_have_jobs: bool,
    /// False if no partition waits to follow the source's log start offset.
    may_have_starts: bool,
}

impl Fetcher {
    /// Sets the partitions to fetch. `asked_at` is when the source was asked for their leaders.
    pub fn assign(&mut self, assigned: &BTreeMap<Key, Leaders>, asked_at: Timestamp, inputs: Inputs<'_>) {
        for key in self.keys() {
            if !assigned.contains_key(&key) {
                self.partitions.remove(&key);
                self.changes.insert(key, SessionChange::Remove);
            }
        }
        for (&key, &leaders) in assigned {
            self.partitions.entry(key).or_insert_with(|| Partition::new(leaders));
            self.apply(key, Event::Assigned { leaders, asked_at }, inputs);
        }
    }

    /// Returns how the fetch session must change before the next request.
    pub fn take_changes(&mut self) -> BTreeMap<Key, SessionChange> {
        std::mem::take(&mut self.changes)
    }

    /// Returns what must be done, in this order.
    pub fn take_effects(&mut self) -> Vec<(Ticket, Effect)> {
        std::mem::take(&mut self.effects)
    }

    /// Returns the jobs to start.
    pub fn take_jobs(&mut self, now: Timestamp) -> Vec<Job> {
        if !std::mem::take(&mut self.may_have_jobs) {
            return Vec::new();
        }
        let mut needs = Vec::new();
        let mut retries = BTreeSet::new();
        for (&key, partition) in &mut self.partitions {
            let ticket = Ticket { key, turn: partition.turn };
            self.effects.extend(partition.report_delay(now).map(|effect| (ticket, effect)));
            needs.extend(partition.need().map(|(lane, need)| (ticket, lane, need)));
            if partition.is_retry {
                retries.insert(key);
            }
        }
        self.schedule.plan(needs, &retries)
    }

    /// Returns true while a job is running.
    pub fn has_jobs(&self) -> bool {
        self.schedule.is_busy()
    }

    /// Returns true if a partition with new records will probably be fetched again in a moment. The next fetch should
    /// then not wait long at the source.
    pub fn is_in_a_hurry(&self) -> bool {
        self.schedule.is_in_a_hurry()
    }

    /// Returns true if a partition has passed its comparison, and is being fetched.
    pub fn is_copying(&self, key: Key) -> bool {
        self.partitions.get(&key).is_some_and(Partition::is_copying)
    }

    /// Handles a Fetch response. `is_throttled` is true if the source's quota has slowed it down.
    pub fn on_fetched(&mut self, answers: Vec<(Key, Fetched)>, is_throttled: bool, inputs: Inputs<'_>) {
        if is_throttled {
            self.schedule.on_quota_used();
        }
        if std::mem::take(&mut self.may_have_starts) {
            for key in self.keys() {
                self.apply(key, Event::Tick, inputs);
            }
        }
        for (key, fetched) in answers {
            // Ignore the answer if the partition has changed since the request was sent. For example, records that
            // were fetched before the end of a comparison must not be appended.
            if !self.changes.contains_key(&key) {
                self.apply(key, Event::Fetched(fetched), inputs);
            }
        }
    }

    /// Handles the end of the connection for fetches. Without a `problem`, it was closed in order to open a new one.
    pub fn on_disconnected(&mut self, problem: Option<&str>, inputs: Inputs<'_>) {
        for key in self.keys() {
            self.apply(key, Event::Disconnected(problem), inputs);
        }
    }

    /// Handles the reply to an effect.
    pub fn on_reply(&mut self, ticket: Ticket, reply: Reply, inputs: Inputs<'_>) {
        self.apply_if_current(ticket, Event::Reply(reply), inputs);
    }

    /// Handles the outcome of a [`Job::Search`].
    pub fn on_searched(&mut self, search: &Search, found: Vec<(Ticket, Found)>, inputs: Inputs<'_>) {
        self.schedule.on_searched(search);
        self.may_have_jobs = true;
        for (ticket, found) in found {
            self.apply_if_current(ticket, Event::Found(found), inputs);
        }
    }

    /// Handles the outcome of a [`Job::Read`]. It decompresses the batches, which may take a while.
    pub fn on_read(&mut self, read: &Read, outcome: ReadOutcome, inputs: Inputs<'_>) {
        let patience = self.schedule.on_read(read, &outcome, inputs.now);
        self.may_have_jobs = true;
        let asked = read.wanted.iter().map(|(ticket, ..)| *ticket);
        match (outcome, patience) {
            (ReadOutcome::Answered(mut answers), _) => {
                let has_batches = answers.values().any(|fetched| Batch::first(&fetched.records).is_ok());
                for (at, (ticket, offset, _)) in read.wanted.iter().enumerate() {
                    let Some(fetched) = answers.remove(&ticket.key) else {
                        self.apply_if_current(*ticket, Event::ReadFailed("the source does not answer for it"), inputs);
                        continue;
                    };
                    let is_empty = fetched.error == 0 && Batch::first(&fetched.records).is_err();
                    // Only the first partition with records is sure to get a batch, so ask for the others again. Kafka
                    // reserves that batch for a read of remote storage even if the read times out. So even a response
                    // without any batch proves nothing about a later partition that has records at the offset.
                    let may_lack_room = has_batches || (at > 0 && fetched.high_watermark > *offset);
                    if !(is_empty && may_lack_room) {
                        self.apply_if_current(*ticket, Event::Read(fetched), inputs);
                    }
                }
            }
            (ReadOutcome::Failed(problem), _) => {
                for ticket in asked {
                    self.apply_if_current(ticket, Event::ReadFailed(&problem), inputs);
                }
            }
            (ReadOutcome::Withheld, Patience::Lasts) => {}
            (ReadOutcome::Withheld, Patience::EndsForRead) => {
                for ticket in asked {
                    self.apply_if_current(ticket, Event::Withheld(read.lane), inputs);
                }
            }
            (ReadOutcome::Withheld, Patience::EndsForLane) => {
                for key in self.keys() {
                    self.apply(key, Event::Withheld(read.lane), inputs);
                }
            }
        }
    }

    fn keys(&self) -> Vec<Key> {
        self.partitions.keys().copied().collect()
    }

    fn apply_if_current(&mut self, ticket: Ticket, event: Event<'_>, inputs: Inputs<'_>) {
        if self.partitions.get(&ticket.key).is_some_and(|partition| partition.turn == ticket.turn) {
            self.apply(ticket.key, event, inputs);
        }
    }

    fn apply(&mut self, key: Key, event: Event<'_>, Inputs { copies, now }: Inputs<'_>) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        let mut context = Context { key, copies, now, effects: Vec::new(), change: None };
        let (step, was_fetched) = (partition.step(), partition.is_fetched());
        partition.on(event, &mut context);
        if partition.step() != step {
            self.last_turn += 1;
            partition.turn = self.last_turn;
        }
        if was_fetched && !partition.is_fetched() {
            context.change = Some(SessionChange::Remove);
        }
        self.changes.extend(context.change.map(|change| (key, change)));
        let ticket = Ticket { key, turn: partition.turn };
        self.effects.extend(context.effects.into_iter().map(|effect| (ticket, effect)));
        self.may_have_jobs |= partition.need().is_some();
        self.may_have_starts |= partition.awaits_start();
    }
}
