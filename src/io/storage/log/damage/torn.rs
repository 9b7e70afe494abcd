//! Tells a write that a crash has torn from damage, for bytes that are no intact batch.
//!
//! The log ends at a torn write, since nothing behind it need have reached the disk. Damage is mended or becomes a hole,
//! and the batches behind it stay.

use std::io;
use std::ops::Range;

use model::Offset;
use model::batch::LOG_OVERHEAD;

use super::window::Window;

/// A power cut leaves zeros up to a multiple of this many bytes.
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
    /// A field outside of a right checksum.
    Header,
    /// They have no usable batch.
    Garbage,
    /// The same at the end of the last segment, so that nothing tells how many offsets they have had.
    GarbageAtEnd,
}

/// What the checkpoints say of the first offset in the bytes.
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
        // A hole needs an end. If the log then ends below its checkpoints, its head says that it is short.
        (_, Flaw::GarbageAtEnd) => Ok(true),
        (Place::Synced, _) => Ok(false),
        // The checksum is right, so only zeros that reach the leader epoch can have taken anything.
        (Place::Committed, Flaw::Header) => is_zero(window, bytes.start..bytes.start + LOG_OVERHEAD as u64),
        (Place::Committed, Flaw::Garbage) => may_be_unwritten(window, bytes, due),
        (Place::Recent, _) => Ok(true),
    }
}

fn is_zero(window: &mut Window, bytes: Range<u64>) -> io::Result<bool> {
    Ok(window.bytes(bytes)?.iter().all(|byte| *byte == 0))
}

/// Returns true if `bytes` have zeros before the end of a sector, or end in an incomplete batch.
fn may_be_unwritten(window: &mut Window, bytes: Range<u64>, due: Offset) -> io::Result<bool> {
    let mut start = bytes.start;
    while start < bytes.end {
        let end = (start + 1).next_multiple_of(SECTOR).min(bytes.end);
        let has_own_zeros = if end - start > OWN_ZEROS {
            false
        } else if start == bytes.start {
            window.claimed_base(start)? == Some(due)
        } else {
            // The next batch has reached the same sector.
            window.intact_at(end)?.is_some()
        };
        if !has_own_zeros && is_zero(window, start..end)? {
            return Ok(true);
        }
        start = end;
    }
    Ok(bytes.end == window.size && window.end_of_batch(bytes.start)?.is_none())
}
