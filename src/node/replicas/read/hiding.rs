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
//! If the log ends with empty batches, the consumer gets the last one alone. Without that batch, the consumer's
//! position would never reach the end of the log, and an application that waits for the end, such as Kafka Streams,
//! would hang.

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::Offset;
use model::batch::{Batch, BatchError, for_each_record};
use storage::log::{Boundary, Log, ReadSize};

use super::{Batches, Pending, Purpose, Read, Reads, Records, Wanted, local};
use crate::partition::Partition;

/// The maximum number of reads in one search for the next batch that a consumer may see. It is enough to skip more than
/// 60,000 empty batches, or 64 segments. At this limit the consumer gets the last empty batch alone, and its next fetch
/// continues from there.
const MAX_SEARCH_READS: usize = 64;
/// Most searches end after a few batches, so the first read is small. Each further read is twice as large, up to the
/// limit.
const FIRST_SEARCH_BYTES: usize = 1 << 10;
const MAX_SEARCH_BYTES: usize = 64 << 10;

/// The maximum number of bytes that [`is_used_up`] decompresses.
const MAX_DECOMPRESSED_BYTES: usize = 16 << 20;

/// The batches that a consumer must not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hidden {
    /// Hides only the empty batches at the start of a response. Clients with Fetch v11 or later cope with empty batches
    /// that follow a record, so the broker need not look at every batch header for them.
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

/// What comes before the first hidden batch.
enum BeforeHidden {
    /// The outcome of the read, without hidden batches.
    Read(Read),
    /// The consumer has no record to get below this offset, and the next batch is hidden.
    NoRecordBelow(Offset),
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
    /// As [`Reads::read`], but leaves out the batches that `hidden` selects. The read skips any such batches at its
    /// start, and ends before the next one. Also returns the offset at which the read has really begun.
    pub(crate) fn read_without(&self, hidden: Hidden, partition: &Arc<Partition>, wanted: &Wanted) -> (Offset, Read) {
        let from = wanted.offsets.start;
        let wanted_from = |start| Wanted { offsets: start..wanted.offsets.end, ..*wanted };
        let after_hidden = match self.read_up_to_hidden(hidden, partition, wanted) {
            BeforeHidden::Read(read) => return (from, read),
            BeforeHidden::NoRecordBelow(start) => self.pass_hidden(hidden, partition, wanted_from(start)),
        };
        match after_hidden {
            AfterHidden::Batch(start) => match self.read_up_to_hidden(hidden, partition, &wanted_from(start)) {
                BeforeHidden::Read(read) => (start, read),
                // The cleaner has emptied that batch since the search. The fetch tries again shortly.
                BeforeHidden::NoRecordBelow(_) => (from, Read::Pending(Pending::Disk)),
            },
            AfterHidden::OnlyEmpty(last) => {
                let start = from.max(*last.start());
                (start, self.read(partition, &Wanted { offsets: start..last.end().plus(1), ..*wanted }))
            }
            AfterHidden::Nothing(end) => (end, Read::AtEnd),
            AfterHidden::Unknown(read) => (from, read),
        }
    }

    /// Reads up to the first hidden batch.
    fn read_up_to_hidden(&self, hidden: Hidden, partition: &Arc<Partition>, wanted: &Wanted) -> BeforeHidden {
        let from = wanted.offsets.start;
        let records = match self.read(partition, wanted) {
            Read::Batches(records) if !records.is_known_ordinary => records,
            other => return BeforeHidden::Read(other),
        };
        let examined_upto = match hidden {
            Hidden::LeadingEmpty => from,
            Hidden::AllEmptyAndStopRecords => wanted.offsets.end,
        };
        let boundaries = match self.boundaries(partition, &records.batches, examined_upto) {
            Ok(Some(boundaries)) => boundaries,
            Ok(None) => return BeforeHidden::Read(Read::Pending(Pending::Disk)),
            // Ignore the error. The batches before the damage must still be served, and the damage has been reported.
            Err(_) => return BeforeHidden::Read(Read::Batches(records)),
        };
        let Some(shown) = boundaries.iter().position(|batch| hidden.contains(batch)) else {
            return BeforeHidden::Read(Read::Batches(records));
        };
        if shown == 0 {
            return BeforeHidden::NoRecordBelow(from);
        }
        let batches = records.batches.part(0..boundaries[shown].bytes.start);
        let first = &boundaries[0].offsets;
        if shown == 1 && *first.start() < from && is_used_up(&partition.log(), &batches, from) {
            return BeforeHidden::NoRecordBelow(first.end().plus(1));
        }
        // Without a next offset the response is sent at once. Waiting would add nothing to these batches.
        BeforeHidden::Read(Read::Batches(Records { batches, next_offset: None, ..records }))
    }

    /// Passes over the hidden batches at the start of the wanted offsets, also across segments.
    fn pass_hidden(&self, hidden: Hidden, partition: &Arc<Partition>, wanted: Wanted) -> AfterHidden {
        let mut search = Wanted { size: ReadSize::at_most(FIRST_SEARCH_BYTES), purpose: Purpose::Search, ..wanted };
        let mut last_empty = None;
        let mut is_after_stop_record = false;
        for _ in 0..MAX_SEARCH_READS {
            let records = match self.read(partition, &search) {
                Read::Batches(records) => records,
                // The log ends with a mirror's stop record, which this consumer must not see, so send nothing. Normally
                // the last empty batch is sent, to move the consumer to the end of the log. That would not work here,
                // because the stop record comes after that batch.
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
            search.size.max_bytes = MAX_SEARCH_BYTES.min(2 * search.size.max_bytes);
        }
        last_empty.map_or(AfterHidden::Nothing(search.offsets.start), AfterHidden::OnlyEmpty)
    }
}

/// Returns true if compaction has removed all of this batch's records at or after the offset `from`. Returns false if
/// that cannot be found out quickly.
///
/// Such a batch must be skipped. Suppose that only record 10 is left of a batch with the offsets 10 to 12. After that
/// record, the client rskafka fetches offset 11. If the response had only the same batch again, rskafka would fetch
/// offset 11 for ever.
fn is_used_up(log: &Log, one_batch: &Batches, from: Offset) -> bool {
    let bytes = match one_batch {
        Batches::File(slice) => local::in_turn(log, || slice.read_all()),
        Batches::Memory(bytes) => Ok(bytes.clone()),
    };
    let Ok(bytes) = bytes else { return false };
    let Ok(batch) = Batch::first(&bytes) else { return false };
    let has_all_records = batch.count() > batch.last_offset_delta();
    if has_all_records || batch.check_crc().is_err() {
        return false;
    }
    let mut last_record = Offset::NONE;
    let read = host::task::may_block(|| {
        for_each_record(&batch, MAX_DECOMPRESSED_BYTES, |record| -> Result<(), BatchError> {
            last_record = batch.base_offset().plus(record.offset_delta.into());
            Ok(())
        })
    });
    read.is_ok() && last_record < from
}
