//! Chooses the records of a fetch, and locks them (`SharePartition.acquire`).

use std::ops::Range;
use std::sync::Arc;

use model::{Offset, Timestamp};

use super::record::{Lock, Record, State};
use super::{Rules, SharePartition, length};
use crate::LogRead;

/// The maximum number of records that one fetch acquires in a partition. A batch is normally acquired whole, but a
/// compressed batch can have millions of records, and each record may end up in a different state. All these states
/// must fit into one record of the share coordinator.
const MAX_ACQUIRED: i64 = 20_000;

/// What a member asks for.
#[derive(Clone, Debug)]
pub struct Demand {
    /// The member id.
    pub member: Arc<str>,
    /// The number of records.
    pub max_records: i64,
    /// True if `max_records` is exact (`share.acquire.mode=record_limit`, KIP-1206). Otherwise the last batch is
    /// acquired whole.
    pub is_strict: bool,
    /// The preferred length of each range of acquired records.
    pub batch_size: i64,
}

/// Consecutive records with one delivery count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquiredRecords {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// The delivery count, this delivery included.
    pub deliveries: i16,
}

/// The records that a member has acquired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acquisition {
    /// The records, in order.
    pub records: Vec<AcquiredRecords>,
    /// Their number.
    pub count: i64,
    /// The positions in [`LogRead::batches`] of the batches to send.
    pub batches: Range<usize>,
}

/// Available records.
struct Candidates {
    offsets: Range<Offset>,
    deliveries: i16,
    cohort: i64,
    /// True for records that are not in flight yet. Acquiring them counts against the limit on records in flight.
    are_new: bool,
}

/// An acquisition that is being built.
struct Plan<'a> {
    demand: &'a Demand,
    rules: &'a Rules,
    acquisition: Acquisition,
    /// How many more records may be put in flight.
    room: i64,
    /// Set if the first acquired records are suspected of crashing their consumers (see `isolation`). Holds their
    /// delivery count, and how many of them may be delivered together.
    isolated: Option<(i16, i64)>,
    /// Offsets without a record to deliver.
    voids: Vec<Range<Offset>>,
}

impl SharePartition {
    /// Returns the offsets that a fetch of `max_records` should read, if the log has them. Returns `None` while writes
    /// to the share coordinator fail. Also returns `None` if nothing more can be delivered: the limit on records in
    /// flight is reached, and none of those records is available for redelivery.
    pub fn wanted(&self, max_records: i64, rules: &Rules) -> Option<Range<Offset>> {
        if self.is_unwritable {
            return None;
        }
        let (mut wanted, mut missing) = (None::<Range<Offset>>, max_records.min(MAX_ACQUIRED));
        let room = rules.max_in_flight - self.in_flight();
        for Candidates { offsets, are_new, .. } in self.candidates() {
            let count = missing.min(if are_new { room } else { length(&offsets) });
            if count <= 0 {
                break;
            }
            let end = Offset(offsets.start.0.saturating_add(count));
            wanted = Some(wanted.map_or(offsets.start, |wanted| wanted.start)..end);
            missing -= count;
        }
        wanted
    }

    /// Locks available records of `read` for a member. The read must have started at an offset that an earlier call of
    /// [`Self::wanted`] returned. Offsets that compaction has removed, and records of aborted transactions, are
    /// archived along the way. So the start offset may advance even if no record is acquired.
    pub fn acquire(&mut self, demand: &Demand, read: &LogRead, now: Timestamp, rules: &Rules) -> Acquisition {
        self.give_up_beyond_limit(rules);
        let room = rules.max_in_flight - self.in_flight();
        let mut plan =
            Plan { demand, rules, acquisition: Acquisition::default(), room, isolated: None, voids: Vec::new() };
        plan.fill(read, self.candidates());
        let Plan { acquisition, voids, .. } = plan;
        let until = now.plus_ms(rules.lock_ms.into());
        for AcquiredRecords { offsets, deliveries } in &acquisition.records {
            self.window.extend(offsets.end, Record::NEW);
            self.window.update(offsets.clone(), |record| {
                debug_assert!(record.state == State::Available, "{record:?} in {offsets:?} is acquired twice");
                record.state = State::Acquired(Lock { member: demand.member.clone(), until, outcome: None });
                record.deliveries = *deliveries;
                if *deliveries == 1 {
                    record.cohort = length(offsets);
                }
            });
            self.watch(until);
        }
        voids.into_iter().for_each(|offsets| self.skip(offsets));
        self.window.advance();
        acquisition
    }

    fn candidates(&self) -> impl Iterator<Item = Candidates> {
        let available = self.window.iter().filter(|(_, record)| record.state == State::Available);
        let available = available.map(|(offsets, record)| Candidates {
            offsets,
            deliveries: record.deliveries,
            cohort: record.cohort,
            are_new: false,
        });
        let offsets = self.window.end()..Offset(i64::MAX);
        available.chain([Candidates { offsets, deliveries: 0, cohort: 0, are_new: true }])
    }

    /// Gives up the available records that have reached the delivery limit. Such records exist if the limit was
    /// lowered.
    fn give_up_beyond_limit(&mut self, rules: &Rules) {
        if self.candidates().any(|candidates| candidates.deliveries >= rules.delivery_limit) {
            self.window.update_all(|_, record| {
                if record.state == State::Available && record.deliveries >= rules.delivery_limit {
                    record.change_to(State::released(record.deliveries, rules));
                }
            });
        }
    }
}

impl Plan<'_> {
    /// Walks through the batches, and stops at the first available record that cannot be taken.
    fn fill(&mut self, read: &LogRead, candidates: impl Iterator<Item = Candidates>) {
        let (mut candidates, mut at) = (candidates.peekable(), read.from);
        for (position, (batch, is_aborted)) in read.with_aborts().enumerate() {
            // Never begin an acquisition with a control batch, because the fetch might then return nothing else.
            // librdkafka does not acknowledge such a fetch, so the batch would stay locked and hold up the queue.
            let is_leading_control = batch.is_control && self.acquisition.count == 0;
            let is_void = is_aborted || batch.is_empty || is_leading_control;
            let first_record = if is_void { batch.offsets.end } else { batch.offsets.start };
            if at < first_record {
                self.voids.push(at..first_record);
                at = first_record;
            }
            while at < batch.offsets.end {
                while candidates.next_if(|next| next.offsets.end <= at).is_some() {}
                let Some(next) = candidates.peek().filter(|next| next.offsets.start < batch.offsets.end) else {
                    at = batch.offsets.end;
                    break;
                };
                let offsets = next.offsets.start.max(at)..next.offsets.end.min(batch.offsets.end);
                at = offsets.end;
                if !self.take(offsets, next, position) {
                    return;
                }
            }
        }
    }

    /// Acquires as many of `offsets` as the limits allow, and returns true if it acquired all of them. The offsets must
    /// lie within `candidates`, and within the batch at `position`.
    fn take(&mut self, offsets: Range<Offset>, candidates: &Candidates, position: usize) -> bool {
        let begins_batch = self.acquisition.batches.end <= position;
        if self.acquisition.count == 0 {
            self.isolated = isolation(candidates, self.rules).map(|count| (candidates.deliveries, count));
        }
        let count = length(&offsets).min(self.allowance(candidates, begins_batch));
        if count <= 0 {
            return false;
        }
        let (end, deliveries) = (offsets.start.plus(count), candidates.deliveries + 1);
        let Acquisition { records, batches, count: total } = &mut self.acquisition;
        *batches = if records.is_empty() { position } else { batches.start }..position + 1;
        *total += count;
        self.room -= if candidates.are_new { count } else { 0 };
        let splits = begins_batch && !self.demand.is_strict;
        match records.last_mut() {
            Some(last)
                if (last.offsets.end, last.deliveries) == (offsets.start, deliveries)
                    && !(splits && length(&last.offsets) >= self.demand.batch_size) =>
            {
                last.offsets.end = end;
            }
            _ => records.push(AcquiredRecords { offsets: offsets.start..end, deliveries }),
        }
        end == offsets.end
    }

    /// Returns how many more records may be taken from `candidates` within one batch.
    fn allowance(&self, candidates: &Candidates, begins_batch: bool) -> i64 {
        let taken = self.acquisition.count;
        let hard = match self.isolated {
            Some((deliveries, count)) if deliveries == candidates.deliveries => count.min(MAX_ACQUIRED) - taken,
            None if isolation(candidates, self.rules).is_none() => MAX_ACQUIRED - taken,
            // Records that are suspected of crashing their consumers are never delivered together with other records.
            _ => 0,
        };
        let demanded = self.demand.max_records - taken;
        let room = if candidates.are_new { self.room } else { i64::MAX };
        match self.demand.is_strict {
            true => hard.min(demanded).min(room),
            false if room <= 0 || begins_batch && demanded <= 0 => 0,
            false => hard,
        }
    }
}

/// Returns how many of these records may be delivered together, or `None` if they are not suspected of crashing their
/// consumers.
///
/// Records become suspects at half the delivery limit. From then on, each attempt has half as many records as the one
/// before, and the last attempt has a single record. So a poison record does not take the rest of its batch to the
/// delivery limit. For example, with a limit of 5, a batch of 100 records is delivered whole three times, then 50
/// records at a time, and finally one at a time.
fn isolation(candidates: &Candidates, rules: &Rules) -> Option<i64> {
    let threshold = ((rules.delivery_limit + 1) / 2).max(2);
    let halvings = u32::try_from(candidates.deliveries - threshold).ok()? + 1;
    let is_last_attempt = candidates.deliveries + 1 >= rules.delivery_limit;
    Some(if is_last_attempt { 1 } else { candidates.cohort.checked_shr(halvings).unwrap_or(0).max(1) })
}
