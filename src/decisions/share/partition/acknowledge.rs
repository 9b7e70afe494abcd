//! Applies a member's acknowledgements (`SharePartition.acknowledge`).

use model::{ApiError, ErrorCode, Offset, Timestamp};

use super::record::{State, Write};
use super::{Rules, SharePartition};
use crate::dead_letters::Cause;
use crate::{AcknowledgeType, Acknowledgement};

const NOT_ACQUIRED: &str = "The batch cannot be acknowledged. The batch is not in the acquired state.";

impl SharePartition {
    /// Applies either all acknowledgements or none. Returns true if the acknowledgements must be written to the share
    /// coordinator before they take effect. The caller must then answer the member with the result of the next write.
    /// Offsets below the start offset are ignored.
    ///
    /// # Errors
    /// INVALID_RECORD_STATE if the member does not hold a record; INVALID_REQUEST for offsets after those in flight.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        now: Timestamp,
        rules: &Rules,
    ) -> Result<bool, ApiError> {
        let (start, mut checked) = (self.window.start(), Offset::NONE);
        for acknowledgement in acknowledgements.iter().filter(|it| it.offsets.end > self.stored_start.min(start)) {
            // An acknowledgement of offsets below the start offset is normally ignored. But reject it if the share
            // coordinator has not stored that start offset yet, because a new leader could deliver those records again.
            let may_return = acknowledgement.offsets.start < start && self.stored_start < start;
            if may_return || acknowledgement.offsets.start < checked {
                return Err(ApiError::new(ErrorCode::InvalidRecordState, NOT_ACQUIRED));
            }
            self.check(member, acknowledgement, rules)?;
            checked = acknowledgement.offsets.end;
        }
        let (renewed_until, mut needs_write) = (now.plus_ms(rules.lock_ms.into()), false);
        for Acknowledgement { offsets, kind } in acknowledgements {
            self.window.update(offsets.clone(), |record| {
                let State::Acquired(lock) = &mut record.state else { return };
                let outcome = match kind {
                    AcknowledgeType::Renew => return lock.until = renewed_until,
                    AcknowledgeType::Gap => State::Archived,
                    AcknowledgeType::Accept => State::Acknowledged,
                    AcknowledgeType::Release => State::released(record.deliveries, rules),
                    AcknowledgeType::Reject => State::given_up(Cause::Rejected, rules),
                };
                lock.outcome = Some(Box::new(outcome));
                record.write = Write::Queued;
                needs_write = true;
            });
            if *kind == AcknowledgeType::Renew {
                self.watch(renewed_until);
            }
        }
        Ok(needs_write)
    }

    fn check(&self, member: &str, acknowledgement: &Acknowledgement, rules: &Rules) -> Result<(), ApiError> {
        let Acknowledgement { offsets, kind } = acknowledgement;
        let invalid_state = |message: &str| Err(ApiError::new(ErrorCode::InvalidRecordState, message));
        if self.window.range_count() == 0 {
            return invalid_state("Batch record not found. The request batch offsets are not found in the cache.");
        }
        if offsets.end > self.window.end() {
            let which = if offsets.start >= self.window.end() { "first" } else { "last" };
            let message = format!("Batch record not found. The {which} offset in request is past acquired records.");
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        for (_, record) in self.window.overlapping(offsets.clone()) {
            match record.open_lock() {
                // Accept an acknowledgement of offsets that have no record. A Kafka broker also acquires the offsets
                // that compaction has removed between two batches, so a client may acknowledge them.
                None if record.is_void() => {}
                None => return invalid_state(NOT_ACQUIRED),
                Some(lock) if *lock.member != *member => {
                    return invalid_state("Member is not the owner of batch record");
                }
                Some(_) if *kind == AcknowledgeType::Renew && !rules.may_renew => {
                    return invalid_state("Renewing acquisition locks is not enabled for the group.");
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}
