//! The writes of a share partition's state to the share coordinator (`SharePartition.writeShareGroupState`).

use share_state::{StateBatch, StateUpdate};

use super::record::{State, Write};
use super::{SharePartition, length};

impl SharePartition {
    /// Returns true if there is a change that is neither stored nor in the write in progress.
    pub fn has_unwritten_changes(&self) -> bool {
        self.writing.unwrap_or(self.stored_start) < self.window.start()
            || self.window.iter().any(|(_, record)| record.write == Write::Queued)
    }

    /// Returns the next update to write to the share coordinator. Returns `None` if nothing has changed, or if a write
    /// is in progress.
    ///
    /// The update's start offset already takes the update's own acknowledgements into account. So records that are
    /// acknowledged in order need no state batch, because they lie below the new start offset.
    pub fn begin_write(&mut self) -> Option<StateUpdate> {
        if self.writing.is_some() || !self.has_unwritten_changes() {
            return None;
        }
        let mut unfinished = self.window.iter().skip_while(|(_, record)| record.intended().is_done()).peekable();
        let start_offset = unfinished.peek().map_or(self.window.end(), |(offsets, _)| offsets.start);
        let (mut batches, mut complete) = (Vec::<StateBatch>::new(), 0);
        for (offsets, record) in unfinished {
            complete += if record.intended().is_done() { length(&offsets) } else { 0 };
            if record.write != Write::Queued {
                continue;
            }
            let ((delivery_state, delivery_count), last_offset) = (record.stored_form(), offsets.end.plus(-1));
            match batches.last_mut() {
                Some(last)
                    if (last.last_offset.plus(1), last.delivery_state, last.delivery_count)
                        == (offsets.start, delivery_state, delivery_count) =>
                {
                    last.last_offset = last_offset;
                }
                _ => batches.push(StateBatch {
                    first_offset: offsets.start,
                    last_offset,
                    delivery_state,
                    delivery_count,
                }),
            }
        }
        self.window.update_all(|_, record| {
            if record.write == Write::Queued {
                record.write = Write::Sent;
            }
        });
        self.writing = Some(start_offset);
        Some(StateUpdate {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset,
            delivery_complete_count: i32::try_from(complete).unwrap_or(i32::MAX),
            batches,
        })
    }

    /// Ends the write to the share coordinator that is in progress. If the write failed, the acknowledgements in it are
    /// undone, so the members hold those records again. All other changes in it go into the next write.
    pub fn end_write(&mut self, is_stored: bool) {
        let Some(start_offset) = self.writing.take() else { return };
        self.is_unwritable = !is_stored;
        let mut restored = None;
        self.window.update_all(|_, record| {
            if record.write != Write::Sent {
                return;
            }
            record.write = if is_stored { Write::Stored } else { Write::Queued };
            let State::Acquired(lock) = &mut record.state else { return };
            match lock.outcome.take() {
                Some(outcome) if is_stored => record.set(*outcome),
                _ => restored = Some(restored.map_or(lock.until, |until| lock.until.min(until))),
            }
        });
        if let Some(until) = restored {
            self.watch(until);
        }
        if is_stored {
            self.stored_start = self.stored_start.max(start_offset);
        }
        self.window.advance();
    }
}
