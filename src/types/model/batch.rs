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
mod ratio;
mod record;
mod scan;
mod stream;
mod tagged;
#[cfg(test)]
mod tests;
mod xerial;
mod zstandard;

pub use builder::{BatchBuilder, BatchSettings};
pub use control::{ControlRecord, ControlRecordType, EndTransactionMarker};
pub use empty_header::empty_batch_header;
pub use header::{
    Batch, BatchError, Batches, Compression, HEADER_LENGTH, LEADER_EPOCH_AT, LOG_OVERHEAD, TimestampType,
};
pub use iterate::for_each_record;
pub use patch::{patch_base_offset_and_epoch, patch_max_timestamp};
pub use ratio::CompressionRatio;
pub use record::{Header, Headers, Payload, Record, Records, payload};
pub use scan::{PartialRecord, Scan, for_each_partial_record};
pub use tagged::for_each_tagged_record;

/// Returns the CRC-32C (Castagnoli) of `bytes`, the checksum used in record batches and producer snapshots.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Computes a checksum incrementally: `crc` is the checksum of the previous pieces, or 0 for the first piece.
pub fn crc32c_append(crc: u32, piece: &[u8]) -> u32 {
    let mut digest = crc_fast::Digest::new_with_init_state(crc_fast::CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(piece);
    digest.finalize() as u32
}

#[cfg(test)]
mod checksum_tests {
    #[test]
    fn checksums_of_any_length_and_split_equal_those_of_another_library() {
        let bytes: Vec<u8> = (0..70_000u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        for len in (0..600).chain([4095, 16_001, 69_990]) {
            let whole = &bytes[len % 9..][..len];
            let (first, second) = whole.split_at(len / 3);
            assert_eq!(super::crc32c(whole), ::crc32c::crc32c(whole));
            assert_eq!(super::crc32c_append(super::crc32c_append(0, first), second), ::crc32c::crc32c(whole));
        }
    }
}
