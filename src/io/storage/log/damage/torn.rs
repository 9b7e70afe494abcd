//! Decides whether bytes that are not an intact batch are a torn write from a crash, or damage.
//!
//! The log ends at a torn write, because the later writes may not have reached the disk either. Damage is mended or
//! becomes a hole, and the batches after it are kept.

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

/// Where the first offset of the bytes lies: below the recovery point, else below the stored high watermark, or above
/// both.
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
        // These bytes cannot become a hole, because their end offset is unknown. If the log then ends below its
        // checkpoints, its head records that it has lost records.
        (_, Flaw::GarbageAtEnd) => Ok(true),
        (Place::Synced, _) => Ok(false),
        // The checksum is right, so a torn write can only have zeroed the start of the header. That loses information
        // only if the zeros cover the base offset and the length, and so reach the leader epoch.
        (Place::Committed, Flaw::Header) => is_zero(window, bytes.start..bytes.start + LOG_OVERHEAD as u64),
        (Place::Committed, Flaw::Garbage) => may_be_unwritten(window, bytes, due),
        (Place::Recent, _) => Ok(true),
    }
}

fn is_zero(window: &mut Window, bytes: Range<u64>) -> io::Result<bool> {
    Ok(window.bytes(bytes)?.iter().all(|byte| *byte == 0))
}

/// Returns true if a part of `bytes` may never have been written: their share of some sector is all zeros, or they end
/// the file with an incomplete batch.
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
