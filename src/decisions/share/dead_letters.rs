//! Builds the records of a dead letter queue (KIP-1191, `ShareGroupDLQStateManager`). Each record has headers that say
//! which original record was given up, and why. If the group asks for it, the record also has the original's key, value
//! and headers.

use std::ops::Range;

use bytes::Bytes;
use model::batch::{self, BatchBuilder, BatchError, BatchSettings, Batches, Header, Record};
use model::{Offset, Timestamp, TopicPartition};

/// An upper bound for a record's lengths, deltas and attributes, and for the lengths of its six headers.
const RECORD_OVERHEAD: usize = 64;
/// An upper bound for the two lengths of a copied header.
const HEADER_OVERHEAD: usize = 10;
/// The most bytes that are decompressed from one batch. Records beyond this limit are not copied.
const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

/// Why a record was given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A member rejected it.
    Rejected,
    /// It reached `share.delivery.count.limit`.
    DeliveryLimit,
}

/// Consecutive records for the dead letter queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// How often they were delivered.
    pub deliveries: i16,
    /// Why they were given up.
    pub cause: Cause,
}

/// The origin of the dead letters, and the settings for their batch.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a> {
    /// The share group.
    pub group: &'a str,
    /// The partition of the original records.
    pub source: &'a TopicPartition,
    /// `max.message.bytes` of the dead letter queue.
    pub max_bytes: usize,
    /// The timestamp of the new records.
    pub now: Timestamp,
}

/// The original records, as read from the log.
#[derive(Clone, Debug)]
pub struct Originals {
    /// Record batches.
    pub batches: Bytes,
    /// The offset at which the read of the log ended. If an offset below `end` is not in `batches`, its dead letter is
    /// written without a copy of the record. Offsets from `end` on need another read.
    pub end: Offset,
}

impl Originals {
    /// No originals. Use this if the dead letters should not copy the original records.
    pub const NONE: Self = Self { batches: Bytes::new(), end: Offset(i64::MAX) };
}

/// Builds a batch for the dead letter queue from as many of `letters` as fit, in order. Returns the batch, and the part
/// of `letters` that it contains. The batch has at least one record if the first of `letters` starts below
/// `originals.end`.
///
/// If a single record is too large for the queue, the original record's headers are left out. If it is still too large,
/// the original's key and value are left out too. Nothing is copied from an original that is damaged.
///
/// # Errors
/// The batch cannot be encoded.
pub fn build(
    envelope: Envelope<'_>,
    letters: &[DeadLetter],
    originals: &Originals,
) -> Result<(Bytes, Vec<DeadLetter>), BatchError> {
    let batch = BatchBuilder::new(BatchSettings::default());
    let mut writer = Writer { envelope, letters, batch, next: Offset(0), is_full: false };
    for batch in Batches::new(&originals.batches).map_while(Result::ok) {
        let is_wanted = writer.due().is_some_and(|(offset, _)| offset < batch.next_offset());
        if !is_wanted || batch.is_control() || batch.check_crc().is_err() {
            continue;
        }
        // Ignore a decoding error: the damaged record and the rest of its batch then count as missing.
        let _ = batch::for_each_record::<BatchError>(&batch, MAX_DECOMPRESSED_BYTES, |record| {
            let offset = batch.base_offset().plus(record.offset_delta.into());
            writer.add_missing(offset);
            if writer.due().is_some_and(|(due, _)| due == offset) {
                writer.add(Some(record));
            }
            Ok(())
        });
    }
    writer.add_missing(originals.end);
    let covered = letters.iter().take_while(|letter| letter.offsets.start < writer.next).map(|letter| DeadLetter {
        offsets: letter.offsets.start..letter.offsets.end.min(writer.next),
        ..letter.clone()
    });
    let covered = covered.collect();
    Ok((writer.batch.build()?, covered))
}

struct Writer<'a> {
    envelope: Envelope<'a>,
    /// The letters that are not completely in the batch.
    letters: &'a [DeadLetter],
    batch: BatchBuilder,
    /// The letters below this offset are in the batch.
    next: Offset,
    is_full: bool,
}

impl<'a> Writer<'a> {
    /// Returns the next record to add.
    fn due(&self) -> Option<(Offset, &'a DeadLetter)> {
        self.letters.first().filter(|_| !self.is_full).map(|letter| (letter.offsets.start.max(self.next), letter))
    }

    /// Adds dead letters for the offsets below `end`, without the content of their originals.
    fn add_missing(&mut self, end: Offset) {
        while self.due().is_some_and(|(offset, _)| offset < end) {
            self.add(None);
        }
    }

    fn add(&mut self, original: Option<Record<'_>>) {
        let Some((offset, letter)) = self.due() else { return };
        let Envelope { group, source, max_bytes, now, .. } = self.envelope;
        let numbers = [source.partition.to_string(), offset.to_string(), letter.deliveries.to_string()];
        let message = match letter.cause {
            Cause::Rejected => "Offset rejected by client.",
            Cause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let own = [
            ("__dlq.errors.topic", source.topic.as_str()),
            ("__dlq.errors.partition", &numbers[0]),
            ("__dlq.errors.offset", &numbers[1]),
            ("__dlq.errors.group", group),
            ("__dlq.errors.delivery.count", &numbers[2]),
            ("__dlq.errors.message", message),
        ];
        let own = own.map(|(key, value)| Header { key: key.as_bytes(), value: Some(value.as_bytes()) });
        let key = original.and_then(|record| record.key);
        let value = original.and_then(|record| record.value);
        // The original may be a dead letter too. The new headers replace those of the same name (KAFKA-21197).
        let is_kept = |header: &Header<'_>| own.iter().all(|own| own.key != header.key);
        let copied = || original.iter().flat_map(|record| record.headers.iter()).filter(is_kept);

        let bare = RECORD_OVERHEAD + own.into_iter().map(header_len).sum::<usize>();
        let with_content = bare + key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len);
        let whole = with_content + copied().map(|header| HEADER_OVERHEAD + header_len(header)).sum::<usize>();
        let room = max_bytes.saturating_sub(self.batch.uncompressed_len());
        if whole <= room {
            // The broker's headers come first, so that they have the same positions in every letter.
            let headers: Vec<_> = own.into_iter().chain(copied()).collect();
            self.batch.append(key, value, &headers, now);
        } else if !self.batch.is_empty() {
            self.is_full = true;
            return;
        } else if with_content <= room {
            self.batch.append(key, value, &own, now);
        } else {
            self.batch.append(None, None, &own, now);
        }
        self.next = offset.plus(1);
        if self.next == letter.offsets.end {
            self.letters = &self.letters[1..];
        }
    }
}

fn header_len(header: Header<'_>) -> usize {
    header.key.len() + header.value.map_or(0, <[u8]>::len)
}
