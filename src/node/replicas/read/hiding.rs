//! Hides from a consumer the batches that its client library may not cope with.
//!
//! Compaction and `ottla partition skip` leave *empty batches*, which are headers without records. Replicas need these
//! headers, but several clients fail on them. kafka-go panics at two in a row. A response that has nothing else stalls
//! KafkaJS and sarama 1.38, and makes kafka-python 2.0 raise an error.
//!
//! For example, a log has records at the offsets 0 and 9, and empty batches at 3 and 5. An old client that fetches
//! offset 0 gets only that record. When it then fetches offset 1, the response begins with the record at offset 9, even
//! if that record is in another segment. To the client, this looks like any gap that compaction has left.
//!
//! If the log ends with empty batches, the consumer gets the last one alone. Without that batch, the consumer's position
//! would never reach the end of the log, and an application that waits for the end, such as Kafka Streams, would hang.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use model::Offset;
use storage::log::{Boundary, ReadSize};

use super::{Pending, Purpose, Read, Reads, Records, Wanted};
use crate::partition::Partition;

/// One fetch passes over at most 64 reads of 64 KiB in a partition: about 68,000 empty batches, or 64 segments. The
/// consumer then gets the last of those batches alone, and its next fetch goes on from there.
const MAX_SEARCH_READS: usize = 64;
const SEARCH_SIZE: ReadSize = ReadSize { max_bytes: 64 << 10, min_bytes: 1, min_one_batch: true };

/// The batches that a consumer must not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hidden {
    /// The empty batches at the start of a response. Clients with Fetch v11 or later cope with empty batches that follow
    /// a record, so their responses need no search through all headers.
    LeadingEmpty,
    /// All empty batches, and the stop record of a mirror. The stop record is a control batch, which kafka-go and
    /// kafka-python 2.0 would deliver to the application as data.
    AllEmptyAndStopRecords,
}

impl Hidden {
    fn contains(self, batch: &Boundary) -> bool {
        match self {
            Self::LeadingEmpty => batch.is_empty,
            Self::AllEmptyAndStopRecords => batch.is_empty || is_stop_record(batch),
        }
    }
}

fn is_stop_record(batch: &Boundary) -> bool {
    batch.is_control && batch.transaction_of.is_none()
}

/// What follows a run of hidden batches.
enum AfterHidden {
    /// The consumer may get the first batch from this offset on.
    Batch(Offset),
    /// The search has found no such batch. The last empty batch has these offsets.
    OnlyEmpty(RangeInclusive<Offset>),
    /// There is nothing to send below this offset.
    Nothing(Offset),
    /// The search has to wait, or has failed.
    Unknown(Read),
}

impl Reads {
    /// As [`Reads::read`], but begins after any `hidden` batches, and ends before the next one. Also returns the offset
    /// at which the read has begun.
    pub(crate) fn read_without(&self, hidden: Hidden, partition: &Arc<Partition>, wanted: &Wanted) -> (Offset, Read) {
        let Range { start: from, end: upto } = wanted.offsets;
        if let Some(read) = self.read_up_to_hidden(hidden, partition, wanted) {
            return (from, read);
        }
        match self.pass_hidden(hidden, partition, wanted) {
            AfterHidden::Batch(start) => {
                let read = self.read_up_to_hidden(hidden, partition, &Wanted { offsets: start..upto, ..*wanted });
                // The cleaner may have emptied that batch since the search. The fetch then tries again shortly.
                (start, read.unwrap_or(Read::Pending(Pending::Disk)))
            }
            AfterHidden::OnlyEmpty(last) => {
                let start = from.max(*last.start());
                (start, self.read(partition, &Wanted { offsets: start..last.end().plus(1), ..*wanted }))
            }
            AfterHidden::Nothing(end) => (end, Read::AtEnd),
            AfterHidden::Unknown(read) => (from, read),
        }
    }

    /// Reads up to the first hidden batch. Returns `None` if the read begins with one.
    fn read_up_to_hidden(&self, hidden: Hidden, partition: &Arc<Partition>, wanted: &Wanted) -> Option<Read> {
        let records = match self.read(partition, wanted) {
            Read::Batches(records) if !records.is_known_ordinary => records,
            other => return Some(other),
        };
        let examined_upto = match hidden {
            Hidden::LeadingEmpty => wanted.offsets.start,
            Hidden::AllEmptyAndStopRecords => wanted.offsets.end,
        };
        let boundaries = match self.boundaries(partition, &records.batches, examined_upto) {
            Ok(Some(boundaries)) => boundaries,
            Ok(None) => return Some(Read::Pending(Pending::Disk)),
            // The batches before the damage must be served, and the damage has been reported.
            Err(_) => return Some(Read::Batches(records)),
        };
        match boundaries.iter().find(|batch| hidden.contains(batch)) {
            None => Some(Read::Batches(records)),
            Some(first_hidden) if first_hidden.bytes.start == 0 => None,
            Some(first_hidden) => {
                let batches = records.batches.part(0..first_hidden.bytes.start);
                // Without a next offset the response is sent at once. Waiting would add nothing to these batches.
                Some(Read::Batches(Records { batches, next_offset: None, ..records }))
            }
        }
    }

    /// Passes over the hidden batches at the start of the wanted offsets, also across segments.
    fn pass_hidden(&self, hidden: Hidden, partition: &Arc<Partition>, wanted: &Wanted) -> AfterHidden {
        let mut search = Wanted { size: SEARCH_SIZE, purpose: Purpose::Search, ..wanted.clone() };
        let mut last_empty = None;
        let mut is_after_stop_record = false;
        for _ in 0..MAX_SEARCH_READS {
            let records = match self.read(partition, &search) {
                Read::Batches(records) => records,
                // With the stop record hidden, no empty batch before it would take the consumer to the end.
                Read::AtEnd if is_after_stop_record => return AfterHidden::Nothing(search.offsets.start),
                Read::AtEnd => break,
                other => return AfterHidden::Unknown(other),
            };
            let boundaries = match self.boundaries(partition, &records.batches, search.offsets.end) {
                Ok(Some(boundaries)) => boundaries,
                Ok(None) => return AfterHidden::Unknown(Read::Pending(Pending::Disk)),
                Err(failure) => return AfterHidden::Unknown(Read::Failed(failure)),
            };
            for batch in boundaries {
                if !hidden.contains(&batch) {
                    return AfterHidden::Batch(search.offsets.start);
                }
                search.offsets.start = batch.offsets.end().plus(1);
                is_after_stop_record = !batch.is_empty;
                if batch.is_empty {
                    last_empty = Some(batch.offsets);
                }
            }
        }
        last_empty.map_or(AfterHidden::Nothing(search.offsets.start), AfterHidden::OnlyEmpty)
    }
}
