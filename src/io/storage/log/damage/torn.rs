//! Decides whether bytes that are not an intact batch are a torn write from a crash, or damage.
//!
//! The log is cut off at a torn write, because the later writes may not have reached the disk either. After damage, the
//! later batches are kept. The damaged batch is repaired, or its offsets are marked as lost.

use std::io;
use std::ops::Range;

use model::Offset;
use model::batch::LOG_OVERHEAD;

use super::window::Window;

/// The size of a sector. After a power cut, the zeros of an unwritten range extend to a multiple of this size.
const SECTOR: u64 = 512;

/// An intact batch may begin or end with this many zeros.
const OWN_ZEROS: u64 = 8;

/// The stored offsets of a log.
#[derive(Clone, Copy)]
pub(crate) struct Checkpointed {
    pub(crate) recovery_point: Offset,
    pub(crate) high_watermark: Offset,
}

/// What is wrong with the bytes.
#[derive(Clone, Copy)]
pub(super) enum Flaw {
    /// The checksum is right, but a field that it does not cover is wrong.
    Header,
    /// The bytes contain no usable batch.
    Garbage,
    /// Garbage at the end of the last segment. No later batch tells how many offsets these bytes held.
    GarbageAtEnd,
}

/// Where invalid bytes lie in the log, judged by the offset that a batch in their place would have. `Synced` means
/// below the recovery point. `Committed` means at or above the recovery point, but below the stored high watermark.
/// `Recent` means at or above both.
enum Place {
    Synced,
    Committed,
    Recent,
}

/// Returns true if the log ends at `bytes`, which should begin at the offset `due`.
pub(super) fn is_torn(
    window: &mut Window,
    bytes: Range<u64>,
    due: Offset,
    flaw: Flaw,
    stored: Checkpointed,
) -> io::Result<bool> {
    let place = if due < stored.recovery_point {
        Place::Synced
    } else if due < stored.high_watermark {
        Place::Committed
    } else {
        Place::Recent
    };
    match (place, flaw) {
        // Bytes that the disk refuses may be good.
        (_, Flaw::Garbage | Flaw::GarbageAtEnd) if window.is_unreadable(&bytes) => Ok(false),
        // Cut the log off here. The records cannot be tracked as a range of lost offsets, because nothing tells where
        // that range ends. If the log then ends below its checkpointed offsets, the loss is recorded in its head file.
        (_, Flaw::GarbageAtEnd) => Ok(true),
        (Place::Synced, _) => Ok(false),
        // The checksum is right, so a torn write can only have zeroed the first fields, which it does not cover: the
        // base offset, the length and then the leader epoch. A repair can restore the first two. But if both are all
        // zeros, the zeros may extend into the leader epoch, so count the batch as torn.
        (Place::Committed, Flaw::Header) => is_zero(window, bytes.start..bytes.start + LOG_OVERHEAD as u64),
        (Place::Committed, Flaw::Garbage) => may_be_unwritten(window, bytes, due),
        (Place::Recent, _) => Ok(true),
    }
}

fn is_zero(window: &mut Window, bytes: Range<u64>) -> io::Result<bool> {
    Ok(window.bytes(bytes)?.iter().all(|byte| *byte == 0))
}

/// Returns true if a part of `bytes` may never have reached the disk. There are two signs of that: all of these bytes
/// that lie in one sector are zeros, or the file ends with an incomplete batch.
fn may_be_unwritten(window: &mut Window, bytes: Range<u64>, due: Offset) -> io::Result<bool> {
    let mut start = bytes.start;
    while start < bytes.end {
        let end = (start + 1).next_multiple_of(SECTOR).min(bytes.end);
        let has_own_zeros = if end - start > OWN_ZEROS {
            false
        } else if start == bytes.start {
            window.claimed_base(start)? == Some(due)
        } else {
            // If an intact batch follows in the same sector, the sector was written, and these few zeros are data.
            window.intact_at(end)?.is_some()
        };
        if !has_own_zeros && is_zero(window, start..end)? {
            return Ok(true);
        }
        start = end;
    }
    Ok(bytes.end == window.size && window.end_of_batch(bytes.start)?.is_none())
}
