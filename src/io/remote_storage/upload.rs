//! Turns a `.log` file into the parts of its object, a few at a time.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use config::{RemoteStoreConfig, StoreCompression};
use host::clock::{Instant, monotonic};
use host::fs::File;
use host::sync::Mutex;

use crate::backend::Parts;
use crate::{ErrorKind, SegmentData, StoreError};

/// The position of the byte of a batch's attributes whose lowest three bits name its codec.
const CODEC_POSITION: u64 = 22;

/// Spaces the parts of all uploads so that they keep to a rate.
pub(crate) struct Pace {
    bytes_per_second: u64,
    next: Mutex<Instant>,
}

impl Pace {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, next: Mutex::new(monotonic()) }
    }

    fn delay_of(&self, bytes: usize) -> Duration {
        let (now, mut next) = (monotonic(), self.next.lock());
        let start = now.max(*next);
        *next = start.plus(Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64));
        start.duration_since(now)
    }
}

pub(crate) struct LogParts<'a> {
    file: Arc<File>,
    size: u64,
    position: u64,
    config: &'a RemoteStoreConfig,
    pace: Option<&'a Pace>,
    /// Compressed bytes that no part has taken yet.
    pending: Vec<u8>,
    /// Where each chunk ends in the object; `None` if the segment is stored as it is.
    pub(crate) compressed_ends: Option<Vec<u64>>,
}

impl<'a> LogParts<'a> {
    pub(crate) async fn new(
        data: &SegmentData,
        config: &'a RemoteStoreConfig,
        pace: Option<&'a Pace>,
    ) -> Result<Self, StoreError> {
        let (file, size) = (data.log.clone(), data.size);
        let compresses = match config.compression {
            StoreCompression::Never => false,
            StoreCompression::Always => true,
            StoreCompression::IfUncompressed => {
                size > CODEC_POSITION && read(&file, CODEC_POSITION, 1, Ok).await?[0] & 7 == 0
            }
        };
        Ok(Self {
            file,
            size,
            position: 0,
            config,
            pace,
            pending: Vec::new(),
            compressed_ends: compresses.then(Vec::new),
        })
    }
}

async fn read(
    file: &Arc<File>,
    position: u64,
    len: u64,
    transform: fn(Vec<u8>) -> io::Result<Vec<u8>>,
) -> Result<Vec<u8>, StoreError> {
    let file = file.clone();
    let call = move || {
        let mut bytes = vec![0; len as usize];
        file.read_exact_at(&mut bytes, position)?;
        transform(bytes)
    };
    host::task::background(call).await?.map_err(|error| StoreError::new(ErrorKind::LocalFile, error))
}

/// Compresses a chunk. The zstd frame includes the original size, which Aiven's plug-in needs.
fn compress(chunk: Vec<u8>) -> io::Result<Vec<u8>> {
    let mut compressor = zstd::bulk::Compressor::new(zstd::DEFAULT_COMPRESSION_LEVEL)?;
    compressor.include_checksum(true)?;
    compressor.compress(&chunk)
}

#[async_trait]
impl Parts for LogParts<'_> {
    async fn next(&mut self) -> Result<(Bytes, bool), StoreError> {
        let part_bytes = self.config.part_bytes;
        let part = if let Some(ends) = &mut self.compressed_ends {
            while self.position < self.size && (self.pending.len() as u64) < part_bytes {
                let len = self.config.chunk_bytes.min(self.size - self.position);
                let chunk = read(&self.file, self.position, len, compress).await?;
                ends.push(ends.last().unwrap_or(&0) + chunk.len() as u64);
                self.pending.extend_from_slice(&chunk);
                self.position += len;
            }
            let rest = self.pending.split_off(self.pending.len().min(part_bytes as usize));
            std::mem::replace(&mut self.pending, rest)
        } else {
            let len = part_bytes.min(self.size - self.position);
            self.position += len;
            read(&self.file, self.position - len, len, Ok).await?
        };
        if let Some(pace) = self.pace {
            host::task::sleep(pace.delay_of(part.len())).await;
        }
        Ok((part.into(), self.position == self.size && self.pending.is_empty()))
    }
}
