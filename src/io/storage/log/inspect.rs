//! Read-only access to the files of a log that is not open, for command-line tools.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;

use host::fs::File;
use model::batch::{Batch, BatchError};
use model::{Offset, Timestamp};
use replication::epochs::EpochCache;

pub(crate) use super::damage::aborted::AbortedCheck;
pub(crate) use super::damage::gap_file::{GAP_FILE, GapFile};
pub(crate) use super::damage::surviving::for_each_surviving;
pub(crate) use super::damage::torn::Checkpointed;
pub use super::files::parse as parse_file_name;
use super::index::Entry;
use super::offset_index::OffsetEntry;
use super::time_index::TimeEntry;
pub use super::txn_index::read as aborted_txns;

/// Calls `visit` with the position and content of each batch in a segment or metadata snapshot, until `visit` returns
/// `Break`. Returns the position where the scan stopped, and the parse error if it stopped at invalid bytes. Checking
/// the checksums is up to `visit`.
///
/// # Errors
/// The file cannot be read, or `visit` fails.
pub fn for_each_batch(
    path: &Path,
    visit: impl FnMut(u64, Batch<'_>) -> io::Result<ControlFlow<()>>,
) -> io::Result<(u64, Option<BatchError>)> {
    let file = File::open_read(path)?;
    super::scan::batches(&file, 0, file.len()?, visit)
}

/// Returns the stored leader epochs of the log in `dir`; none if their file is missing or damaged.
pub(crate) fn leader_epochs(dir: &Path) -> EpochCache {
    let text = host::fs::read_to_string(dir.join(super::files::EPOCHS)).unwrap_or_default();
    EpochCache::from_checkpoint(&text).ok().filter(|_| text.ends_with('\n')).unwrap_or_default()
}

/// Returns the entries of an offset index. Each holds a batch's last offset and the batch's position in the segment.
///
/// # Errors
/// The file cannot be read.
pub fn offset_index(path: &Path, base: Offset) -> io::Result<Vec<(Offset, u64)>> {
    Ok(entries::<OffsetEntry>(path, base)?.iter().map(|entry| (entry.last_offset, entry.position)).collect())
}

/// Returns the entries of a time index: increasing timestamps, each with the last offset of its batch.
///
/// # Errors
/// The file cannot be read.
pub fn time_index(path: &Path, base: Offset) -> io::Result<Vec<(Timestamp, Offset)>> {
    Ok(entries::<TimeEntry>(path, base)?.iter().map(|entry| (entry.timestamp, entry.offset)).collect())
}

/// Reads the entries up to the first all-zero entry, because Apache Kafka preallocates the indexes of active segments
/// and leaves the unused part zeroed.
fn entries<E: Entry>(path: &Path, base: Offset) -> io::Result<Vec<E>> {
    let bytes = host::fs::read(path)?;
    let used = bytes.chunks_exact(E::LEN).take_while(|entry| entry.iter().any(|byte| *byte != 0));
    let parse = |entry| E::read(entry, base).ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData));
    used.map(parse).collect()
}
