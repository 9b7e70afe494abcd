//! Record batches (magic 2, KIP-98) as borrowed bytes.
//!
//! To read: [`Batches`] iterates over the batches in a buffer, and [`Batch`] returns the header fields. Read the
//! records all at once with [`payload`], or one at a time with [`for_each_record`]. [`for_each_partial_record`]
//! validates the records without copying their keys and values. To write: [`BatchBuilder`].

mod builder;
pub mod compression;
mod control;
mod cursor;
mod empty_header;
mod gzip;
mod header;
mod iterate;
mod lz4;
mod patch;
mod record;
mod stream;
#[cfg(test)]
mod tests;
mod xerial;

pub use builder::{BatchBuilder, BatchSettings};
pub use control::{ControlRecord, ControlRecordType, EndTransactionMarker};
pub use empty_header::empty_batch_header;
pub use header::{
    Batch, BatchError, Batches, Compression, HEADER_LENGTH, LEADER_EPOCH_AT, LOG_OVERHEAD, TimestampType,
};
pub use iterate::{PartialRecord, for_each_partial_record, for_each_record};
pub use patch::{patch_base_offset_and_epoch, patch_max_timestamp};
pub use record::{Header, Headers, Payload, Record, Records, payload};

/// Returns the CRC-32C (Castagnoli) of `bytes`, the checksum used in record batches and producer snapshots.
pub fn crc32c(bytes: &[u8]) -> u32 {
    ::crc32c::crc32c(bytes)
}

/// Computes a checksum incrementally: `crc` is the checksum of the previous pieces, or 0 for the first piece.
pub fn crc32c_append(crc: u32, piece: &[u8]) -> u32 {
    ::crc32c::crc32c_append(crc, piece)
}
