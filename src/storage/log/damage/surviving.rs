//! Foretells which batches of a stopped broker's segment its next start will keep.

use std::io;
use std::path::Path;
use std::sync::Arc;

use host::fs::File;
use model::Offset;
use model::batch::Batch;
use replication::epochs::EpochCache;

use super::at_load::may_be_unwritten;
use super::walk::{Expected, Found, Walk, mended};
use super::window::Window;

/// The stored offsets below which damage is no torn write.
#[derive(Clone, Copy)]
pub(crate) struct Checkpointed {
    pub(crate) recovery_point: Offset,
    pub(crate) high_watermark: Offset,
}

/// Calls `visit` with each batch that survives, also behind damage. Returns false if the log ends in this segment.
pub(crate) fn for_each_surviving(
    (base, path): (Offset, &Path),
    epochs: EpochCache,
    Checkpointed { recovery_point, high_watermark }: Checkpointed,
    mut visit: impl FnMut(&Batch<'_>),
) -> io::Result<bool> {
    let file = File::open_read(path)?;
    let (size, stale_epochs_from, boundary) = (file.len()?, recovery_point, high_watermark);
    let expected = Expected { end: None, epochs, stale_epochs_from, boundary, is_dense: false, is_replicated: true };
    let mut walk = Walk::new(Window::new(Some(Arc::new(file)), size), expected, 0, base);
    while let Some(found) = walk.advance(&[])? {
        match found {
            Found::Batch(bytes) => Batch::first(walk.window.bytes(bytes)?).iter().for_each(&mut visit),
            Found::Mendable(bytes, base, epoch) => {
                Batch::first(&mended(walk.window.bytes(bytes)?, base, epoch)).iter().for_each(&mut visit);
            }
            Found::Garbage(_) if walk.next < recovery_point => {}
            Found::Garbage(bytes) if walk.window.is_unreadable(&bytes) => {}
            Found::Garbage(bytes) => {
                if walk.next >= high_watermark || may_be_unwritten(&mut walk.window, bytes, walk.next)? {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}
