//! One partition as one share group sees it (`SharePartition`).

mod acknowledge;
mod acquire;
mod record;
mod window;
mod writes;

use std::ops::Range;

use model::{ApiError, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicPartition};
use share_state::PartitionState;
use share_state::in_flight::{InFlightRange, InFlightReport};

use crate::dead_letters::{Cause, DeadLetter};
pub use acquire::{AcquiredRecords, Acquisition, Demand};
use record::{Record, State, Write, id};
use window::Window;

/// The settings of a group. They may change between any two calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// `share.record.lock.duration.ms`.
    pub lock_ms: i32,
    /// `share.delivery.count.limit`.
    pub delivery_limit: i16,
    /// `share.partition.max.record.locks`.
    pub max_in_flight: i64,
    /// `share.renew.acknowledge.enable`.
    pub may_renew: bool,
    /// True if rejected records, and those at the delivery limit, go to a dead letter queue.
    pub has_dead_letter_queue: bool,
}

/// The records of a partition that a share group has in flight. Drive it as follows:
///
/// - To serve a fetch, read the log at [`Self::wanted`], and pass the batches to [`Self::acquire`].
/// - Pass acknowledgements to [`Self::acknowledge`], and answer them when the next write has ended.
/// - After every call, send the result of [`Self::begin_write`] to the share coordinator, and report the outcome to
///   [`Self::end_write`]. Only one write is in progress at a time. The next write carries all changes that were made in
///   the meantime.
/// - Call [`Self::expire`] at [`Self::next_expiry`].
/// - Write [`Self::dead_letters`] to their topic, and then call [`Self::archive`].
/// - Drop the share partition if the coordinator fences a write, or if the broker stops leading.
#[derive(Clone, Debug)]
pub struct SharePartition {
    window: Window,
    state_epoch: i32,
    leader_epoch: LeaderEpoch,
    /// The start offset that the share coordinator has.
    stored_start: Offset,
    /// The start offset in the write that is in progress.
    writing: Option<Offset>,
    /// True from a failed write to the share coordinator until a write succeeds. No records are delivered during that
    /// time, because their acknowledgements could not be stored. Records that a consumer had processed would then be
    /// redelivered until they reach the delivery limit.
    is_unwritable: bool,
    /// No lock expires before this time.
    next_expiry: Option<Timestamp>,
}

impl SharePartition {
    /// Continues from the state that the share coordinator has stored, which must have a start offset.
    ///
    /// # Errors
    /// UNKNOWN_SERVER_ERROR if the state's batches overlap, are out of order or have an unknown state.
    pub fn load(stored: &PartitionState, leader_epoch: LeaderEpoch, rules: &Rules) -> Result<Self, ApiError> {
        let mut window = Window::at(stored.start_offset);
        for batch in &stored.batches {
            let invalid = || ApiError::new(ErrorCode::UnknownServerError, format!("Invalid share state: {batch:?}"));
            let (first, last, deliveries) = (batch.first_offset, batch.last_offset, batch.delivery_count);
            if first < window.end() || last < first || last.0 == i64::MAX || deliveries < 0 {
                return Err(invalid());
            }
            let mut record = Record { deliveries, cohort: (last.0 - first.0).saturating_add(1), ..Record::NEW };
            record.set(match batch.delivery_state {
                id::AVAILABLE => State::Available,
                id::ACKNOWLEDGED => State::Acknowledged,
                // The cause is not stored, so infer it from the delivery count, as Kafka does.
                id::ARCHIVING if deliveries >= rules.delivery_limit => State::Archiving(Cause::DeliveryLimit),
                id::ARCHIVING => State::Archiving(Cause::Rejected),
                id::ARCHIVED => State::Archived,
                _ => return Err(invalid()),
            });
            window.extend(first, Record::NEW);
            window.extend(last.plus(1), record);
        }
        window.advance();
        let (state_epoch, stored_start) = (stored.state_epoch, stored.start_offset);
        Ok(Self {
            window,
            state_epoch,
            leader_epoch,
            stored_start,
            writing: None,
            is_unwritable: false,
            next_expiry: None,
        })
    }

    /// Returns the start offset. All records below it are acknowledged or archived.
    pub fn start_offset(&self) -> Offset {
        self.window.start()
    }

    /// Returns the number of records from the start offset to the last one that was delivered.
    pub fn in_flight(&self) -> i64 {
        self.window.iter().filter(|(_, record)| !record.is_void()).map(|(range, _)| length(&range)).sum()
    }

    /// Describes the records that were delivered, but are neither acknowledged nor archived.
    pub fn report(&self, partition: &TopicPartition) -> InFlightReport {
        let mut report = InFlightReport { partitions: vec![partition.to_string()], ..InFlightReport::default() };
        for (range, record) in self.window.iter().filter(|(_, record)| record.deliveries > 0) {
            let (member, is_redelivery) = match &record.state {
                State::Acknowledged | State::Archived => continue,
                State::Acquired(lock) => (Some(lock.member.to_string()), record.deliveries > 1),
                State::Available => (None, true),
                State::Archiving(_) => (None, false),
            };
            report.records += length(&range);
            if is_redelivery {
                report.redeliveries += length(&range);
            }
            report.ranges.push(InFlightRange {
                topic: partition.topic.to_string(),
                partition: partition.partition.0,
                first_offset: range.start.0,
                last_offset: range.end.0 - 1,
                deliveries: record.deliveries,
                member,
                is_archiving: matches!(record.state, State::Archiving(_)),
                ..InFlightRange::default()
            });
        }
        report
    }

    /// Returns the number of ranges in which the records in flight are kept.
    pub fn range_count(&self) -> usize {
        self.window.range_count()
    }

    /// Returns when to call [`Self::expire`] next; no lock expires earlier. Returns `None` if no lock can expire.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        self.next_expiry
    }

    /// Takes back the records whose locks have expired, and returns their number.
    pub fn expire(&mut self, now: Timestamp, rules: &Rules) -> i64 {
        let mut expired = 0;
        self.window.update_all(|length, record| {
            if record.open_lock().is_some_and(|lock| lock.until <= now) {
                record.change_to(State::released(record.deliveries, rules));
                expired += length;
            }
        });
        self.window.advance();
        self.next_expiry = self.window.iter().filter_map(|(_, record)| Some(record.open_lock()?.until)).min();
        expired
    }

    /// Takes back the records of a member whose session has ended, and returns true if it had any.
    pub fn release(&mut self, member: &str, now: Timestamp, rules: &Rules) -> bool {
        let mut had_records = false;
        self.window.update_all(|_, record| match &mut record.state {
            State::Acquired(lock) if *lock.member != *member => {}
            // The member has acknowledged this record, but the share coordinator has not stored that yet. If the write
            // fails, the member holds the record again. But the member's session has ended, so set the lock to expire
            // now, which frees the record in that case.
            State::Acquired(lock) if lock.outcome.is_some() => lock.until = now,
            State::Acquired(_) => {
                record.change_to(State::released(record.deliveries, rules));
                had_records = true;
            }
            _ => {}
        });
        self.window.advance();
        had_records
    }

    /// Archives the available records below the log start offset. Acquired records can still be acknowledged.
    pub fn move_log_start(&mut self, log_start: Offset) {
        self.skip(self.window.start()..log_start);
        self.window.advance();
    }

    /// Returns the records that should now be written to the dead letter queue. A record is returned only after the
    /// share coordinator has stored its state as archiving. Otherwise the partition's next leader could deliver a
    /// record that is already in the dead letter queue.
    pub fn dead_letters(&self) -> Vec<DeadLetter> {
        let due = self.window.iter().filter_map(|(offsets, record)| match (&record.state, record.write) {
            (State::Archiving(cause), Write::Stored) => {
                Some(DeadLetter { offsets, deliveries: record.deliveries, cause: *cause })
            }
            _ => None,
        });
        due.collect()
    }

    /// Archives records from [`Self::dead_letters`], after they have been written to the dead letter queue.
    pub fn archive(&mut self, letters: &[DeadLetter]) {
        for letter in letters {
            self.window.update(letter.offsets.clone(), |record| record.change_to(State::Archived));
        }
        self.window.advance();
    }

    /// Returns true if nothing would be lost by dropping the share partition.
    pub fn is_settled(&self) -> bool {
        let is_at_rest = |record: &Record| {
            record.write == Write::Stored && !matches!(record.state, State::Acquired(_) | State::Archiving(_))
        };
        self.writing.is_none()
            && self.stored_start >= self.window.start()
            && self.window.iter().all(|(_, record)| is_at_rest(record))
    }

    /// Skips `offsets`, which have nothing to deliver, by archiving those that are still available.
    fn skip(&mut self, offsets: Range<Offset>) {
        debug_assert!(offsets.start <= self.window.end(), "records before {offsets:?} were passed over");
        self.window.extend(offsets.end, Record::NEW);
        self.window.update(offsets, |record| {
            if record.state == State::Available {
                record.change_to(State::Archived);
            }
        });
    }

    fn watch(&mut self, expiry: Timestamp) {
        self.next_expiry = Some(self.next_expiry.map_or(expiry, |next| next.min(expiry)));
    }
}

fn length(offsets: &Range<Offset>) -> i64 {
    offsets.end.0 - offsets.start.0
}
