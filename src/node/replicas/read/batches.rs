//! The record batches that a read returns.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use model::{Offset, batch};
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

    /// Returns the batches within the byte range `bytes`, which must begin and end at batch boundaries. For batches in
    /// a file, only the position and the length of the slice are adjusted. Its record offsets stay those of the
    /// original.
    pub fn part(&self, bytes: Range<usize>) -> Self {
        match self {
            Self::File(slice) => Self::File(Slice {
                position: slice.position + bytes.start as u64,
                len: bytes.len() as u32,
                ..slice.clone()
            }),
            Self::Memory(all) => Self::Memory(all.slice(bytes)),
        }
    }

    /// Returns the offsets and the byte range of each batch, up to the first batch that reaches `upto` (exclusive). For
    /// a file, reads only the headers, and blocks on the disk.
    ///
    /// # Errors
    /// The disk has failed, or a header is damaged.
    pub fn boundaries(&self, upto: Offset) -> io::Result<Vec<Boundary>> {
        let bytes = match self {
            Self::File(slice) => return slice.boundaries(upto),
            Self::Memory(bytes) => bytes,
        };
        let mut end = 0;
        let boundaries = batch::Batches::new(bytes).map(|batch| {
            let batch = batch.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            let start = end;
            end += batch.bytes().len();
            Ok(Boundary {
                offsets: batch.base_offset()..=batch.last_offset(),
                bytes: start..end,
                transaction_of: batch.is_transactional().then(|| batch.producer_id()),
                is_control: batch.is_control(),
                is_empty: batch.len() == batch::HEADER_LENGTH,
                is_full: i64::from(batch.count()) == i64::from(batch.last_offset_delta()) + 1,
            })
        });
        Boundary::collect(boundaries, upto)
    }
}
