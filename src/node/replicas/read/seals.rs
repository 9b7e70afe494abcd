//! Keeps the batches that have ended mirrors from consumers that would hand them to the application.
//!
//! kafka-go and kafka-python 2.0 deliver control records. A batch without records is no way out: if a response has
//! nothing else, kafka-go goes back to offset 1. Newer clients must get the batch, or they never reach the log's end.

use std::sync::Arc;

use model::Offset;

use super::{Pending, Read, Reads, Wanted};
use crate::partition::Partition;

impl Reads {
    /// As [`Reads::read`], but ends before a seal, and begins after one. Also returns where the read has begun.
    pub(crate) fn read_around_seals(&self, partition: &Arc<Partition>, mut wanted: Wanted) -> (Offset, Read) {
        loop {
            let from = wanted.offsets.start;
            let read = self.read(partition, &wanted);
            let Read::Batches(records) = &read else { return (from, read) };
            let upto = records.next_offset.unwrap_or(wanted.offsets.end);
            // A seal begins a leader epoch, unless markers precede it, which such a consumer delivers too.
            let log = partition.log();
            if log.epoch_at(from.plus(-1)) == log.epoch_at(upto.plus(-1)) {
                return (from, read);
            }
            let boundaries = match self.boundaries(partition, &records.batches, upto) {
                Ok(Some(boundaries)) => boundaries,
                Ok(None) => return (from, Read::Pending(Pending::Disk)),
                // The batches before the damage must be served, and it has been reported.
                Err(_) => return (from, read),
            };
            let Some(at) = boundaries.iter().position(|it| it.is_control && it.transaction_of.is_none()) else {
                return (from, read);
            };
            let seal = &boundaries[at].offsets;
            if at == 0 {
                wanted.offsets.start = seal.end().plus(1);
                continue;
            }
            wanted.offsets.end = *seal.start();
            let mut read = self.read(partition, &wanted);
            if let Read::Batches(records) = &mut read {
                // Waiting would add nothing to them.
                records.next_offset = None;
            }
            return (from, read);
        }
    }
}
