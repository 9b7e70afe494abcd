//! The header of a batch without records. Compaction keeps such a header to preserve a producer's last sequence number
//! (`DefaultRecordBatch.writeEmptyHeader`).

use super::header::{ATTRIBUTES_AT, CRC_AT};
use super::{Batch, HEADER_LENGTH, LOG_OVERHEAD, crc32c};
use crate::Timestamp;

/// Attributes that are kept: the timestamp type, and the transactional and control flags.
const KEPT_ATTRIBUTES: u8 = 0x38;
const BASE_TIMESTAMP_AT: usize = 27;
const COUNT_AT: usize = 57;

/// Returns the header that `batch` would have without its records: offsets, epochs, sequence numbers and the largest
/// timestamp are preserved.
pub fn empty_batch_header(batch: &Batch<'_>) -> [u8; HEADER_LENGTH] {
    let mut header = [0; HEADER_LENGTH];
    header.copy_from_slice(&batch.bytes()[..HEADER_LENGTH]);
    header[8..LOG_OVERHEAD].copy_from_slice(&((HEADER_LENGTH - LOG_OVERHEAD) as i32).to_be_bytes());
    header[ATTRIBUTES_AT] = 0;
    header[ATTRIBUTES_AT + 1] &= KEPT_ATTRIBUTES;
    header[BASE_TIMESTAMP_AT..BASE_TIMESTAMP_AT + 8].copy_from_slice(&Timestamp::NONE.0.to_be_bytes());
    header[COUNT_AT..].copy_from_slice(&0i32.to_be_bytes());
    let crc = crc32c(&header[ATTRIBUTES_AT..]);
    header[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
    header
}
