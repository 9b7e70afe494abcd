//! Reads the complete batches of a segment in chunks.

use std::io;
use std::sync::Arc;

use host::fs::File;
use model::batch::{Batches, LOG_OVERHEAD};

use crate::log::scan::check_large;

/// A reader of a segment's batches that starts at a given file position.
pub(super) struct SegmentReader {
    file: Arc<File>,
    position: u64,
    /// The end position of the segment.
    size: u64,
}

impl SegmentReader {
    pub(super) fn new(file: Arc<File>, position: u64, size: u64) -> Self {
        Self { file, position, size }
    }

    /// Returns whether all batches have been read.
    pub(super) fn is_over(&self) -> bool {
        self.position >= self.size
    }

    /// Reads the next complete batches, up to `max_bytes` in total. A batch larger than `max_bytes` is returned alone,
    /// and `buffer` grows to hold it. Returns an empty slice at the end of the segment.
    ///
    /// # Errors
    /// `InvalidData` if there is no valid batch, or the segment ends in the middle of one.
    pub(super) fn next<'b>(&mut self, buffer: &'b mut Vec<u8>, max_bytes: usize) -> io::Result<&'b [u8]> {
        let mut needed = (max_bytes.max(LOG_OVERHEAD) as u64).min(self.size - self.position);
        loop {
            buffer.resize(usize::try_from(needed).map_err(io::Error::other)?, 0);
            self.file.read_exact_at(buffer, self.position)?;
            let complete_len = complete(buffer);
            if complete_len > 0 || needed == 0 {
                self.position += complete_len as u64;
                return Ok(buffer.get(..complete_len).unwrap_or_default());
            }
            let length = buffer.get(8..LOG_OVERHEAD).and_then(|bytes| bytes.first_chunk()).copied();
            let length = length.and_then(|bytes| u64::try_from(i32::from_be_bytes(bytes)).ok());
            match length.map(|length| length + LOG_OVERHEAD as u64) {
                Some(length) if length > needed && length <= self.size - self.position => {
                    let corrupt = |error| io::Error::new(io::ErrorKind::InvalidData, error);
                    check_large(&self.file, self.position, length)?.map_err(corrupt)?;
                    needed = length;
                }
                _ => {
                    let message = format!("no complete batch at position {} of a segment", self.position);
                    return Err(io::Error::new(io::ErrorKind::InvalidData, message));
                }
            }
        }
    }
}

/// Returns the size of the complete batches at the start of `bytes`.
fn complete(bytes: &[u8]) -> usize {
    Batches::new(bytes).map_while(Result::ok).map(|batch| batch.len()).sum()
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    #[test]
    fn batches_are_complete_with_any_buffer_size() {
        let dir = tempfile::tempdir().unwrap();
        let file = Arc::new(File::create_new(dir.path().join("x.log")).unwrap());
        let mut all = Vec::new();
        for len in [10usize, 10, 500, 10, 2000, 10] {
            let mut builder = BatchBuilder::new(BatchSettings::default());
            builder.append(None, Some(&vec![7; len]), &[], Timestamp(1));
            all.extend_from_slice(&builder.build().unwrap());
        }
        file.write_all_at(&all, 0).unwrap();
        for max_bytes in [0, 1, 61, 100, 700, 10_000] {
            let (mut reader, mut buffer, mut read) =
                (SegmentReader::new(file.clone(), 0, all.len() as u64), Vec::new(), Vec::new());
            while !reader.is_over() {
                read.extend_from_slice(reader.next(&mut buffer, max_bytes).unwrap());
            }
            assert_eq!(read, all, "{max_bytes}");
            assert!(reader.next(&mut buffer, max_bytes).unwrap().is_empty());
        }
        let mut incomplete = SegmentReader::new(file, 0, all.len() as u64 - 1);
        let mut buffer = Vec::new();
        assert!(!incomplete.next(&mut buffer, 10_000).unwrap().is_empty());
        assert_eq!(incomplete.next(&mut buffer, 10_000).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
