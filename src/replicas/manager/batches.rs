//! The record batches that a read returns.

use std::io;

use bytes::Bytes;
use model::batch;
use storage::log::{Boundary, Slice};

/// Complete batches, in the order of their offsets.
#[derive(Clone, Debug)]
pub enum Batches {
    /// A range of a segment file, which can be sent without a copy.
    File(Slice),
    /// Batches in memory.
    Memory(Bytes),
}

impl Batches {
    /// Returns the size in bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::File(slice) => slice.len as usize,
            Self::Memory(bytes) => bytes.len(),
        }
    }

    /// Returns the offsets and the place of each batch. For a file, reads only the headers, and blocks on the disk.
    ///
    /// # Errors
    /// The disk has failed, or a header is damaged.
    pub fn boundaries(&self) -> io::Result<Vec<Boundary>> {
        let bytes = match self {
            Self::File(slice) => return slice.boundaries(),
            Self::Memory(bytes) => bytes,
        };
        let mut end = 0;
        let boundaries = batch::Batches::new(bytes).map(|batch| {
            let batch = batch.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            let start = end;
            end += batch.bytes().len();
            Ok(Boundary { offsets: batch.base_offset()..=batch.last_offset(), bytes: start..end })
        });
        boundaries.collect()
    }
}
