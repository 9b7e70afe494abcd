//! Predicts which batches of a segment a stopped broker will keep when it next starts.

use std::io;
use std::path::Path;
use std::sync::Arc;

use host::fs::File;
use model::Offset;
use model::batch::Batch;
use replication::epochs::EpochCache;

use super::torn::{Checkpointed, Flaw, is_torn};
use super::walk::{Expected, Found, Walk, mended};
use super::window::Window;

/// Calls `visit` with each batch of a segment that recovery would keep, including the good batches after any damage.
/// Returns false if recovery would cut the log off in this segment, at a torn write.
pub(crate) fn for_each_surviving(
    (base, path): (Offset, &Path),
    epochs: EpochCache,
    stored: Checkpointed,
    mut visit: impl FnMut(&Batch<'_>),
) -> io::Result<bool> {
    let file = File::open_read(path)?;
    let size = file.len()?;
    let stale_epochs_from = stored.recovery_point;
    let boundary = stored.high_watermark;
    let expected = Expected { end: None, epochs, stale_epochs_from, boundary, is_dense: false, is_replicated: true };
    let mut walk = Walk::new(Window::new(Some(Arc::new(file)), size), expected, 0, base);
    while let Some(found) = walk.advance(&[])? {
        match found {
            Found::Batch(bytes) => Batch::first(walk.window.bytes(bytes)?).iter().for_each(&mut visit),
            Found::Mendable(bytes, base, epoch) => {
                Batch::first(&mended(walk.window.bytes(bytes)?, base, epoch)).iter().for_each(&mut visit);
            }
            Found::Garbage(bytes) => {
                if is_torn(&mut walk.window, bytes, walk.next, Flaw::Garbage, stored)? {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}
