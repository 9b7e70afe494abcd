//! Reads one remote segment. Nothing that the store returns is trusted. If a segment turns out to be damaged, it is
//! dropped from the store's cache.

use std::fmt::Display;

use bytes::{Buf, Bytes};
use model::batch::{Batch, BatchError, Batches, HEADER_LENGTH, LOG_OVERHEAD};
use model::{Offset, Timestamp};
use remote_storage::{IndexKind, RemoteSegment, RemoteStore, StoreError};
use storage::log::{AbortedTxn, TimestampAndOffset, remote_index};
use tiering::SegmentMetadata;

use super::RemoteReadError;
use crate::gaps::confirmed_len;

/// The read size in bytes when scanning headers. It usually exceeds the distance between two index entries.
const WINDOW: u64 = 8192;

pub struct SegmentReader<'a> {
    store: &'a RemoteStore,
    metadata: &'a SegmentMetadata,
    name: RemoteSegment,
}

/// The place of a batch, and the fields by which it is searched.
pub struct Header {
    position: u64,
    pub len: u64,
    base_offset: Offset,
    last_offset: Offset,
    max_timestamp: Timestamp,
}

impl<'a> SegmentReader<'a> {
    pub fn new(store: &'a RemoteStore, metadata: &'a SegmentMetadata) -> Self {
        Self { store, metadata, name: crate::remote::stored(metadata) }
    }

    pub fn prefetch(&self) {
        self.store.prefetch(&self.name);
    }

    pub fn damaged(&self, what: impl Display) -> RemoteReadError {
        self.store.forget(&self.name);
        RemoteReadError::Damaged(self.metadata.id.clone(), what.to_string())
    }

    fn failed(&self, error: StoreError) -> RemoteReadError {
        RemoteReadError::Store(self.metadata.id.clone(), error)
    }

    pub async fn index(&self, kind: IndexKind) -> Result<Bytes, RemoteReadError> {
        self.store.index(&self.name, kind).await.map_err(|error| self.failed(error))
    }

    pub async fn aborted(&self) -> Result<Vec<AbortedTxn>, RemoteReadError> {
        if self.metadata.txn_index_empty {
            return Ok(Vec::new());
        }
        remote_index::aborted(&self.index(IndexKind::Transaction).await?).map_err(|error| self.damaged(error))
    }

    /// Reads batches below `upto`, starting with the one that contains `from`. Reads up to `max_bytes`, but at least
    /// one batch. Returns the batches, the offset after them, and the number of bytes that follow in the segment.
    /// Returns `None` if there is no such batch.
    pub async fn batches(
        &self,
        from: Offset,
        upto: Offset,
        max_bytes: usize,
    ) -> Result<Option<(Bytes, Offset, u64)>, RemoteReadError> {
        let Some(first) = self.first_batch(from, upto).await? else { return Ok(None) };
        self.batches_from(&first, upto, max_bytes).await.map(Some)
    }

    /// Finds the batch with which [`Self::batches`] would start.
    pub async fn first_batch(&self, from: Offset, upto: Offset) -> Result<Option<Header>, RemoteReadError> {
        Ok(self.find(from, Timestamp(i64::MIN)).await?.filter(|it| it.last_offset < upto))
    }

    /// As [`Self::batches`], once the first batch has been found.
    pub async fn batches_from(
        &self,
        first: &Header,
        upto: Offset,
        max_bytes: usize,
    ) -> Result<(Bytes, Offset, u64), RemoteReadError> {
        let bytes = self.bytes(first.position, first.len.max(max_bytes as u64)).await?;
        let (mut len, mut next_offset) = (0, first.base_offset);
        // `find` has checked the offsets of the first batch.
        let confirmed = confirmed_len(&bytes, first.base_offset).unwrap_or(0).max(first.len as usize);
        for batch in Batches::new(&bytes[..confirmed.min(bytes.len())]) {
            let checked = batch.and_then(|batch| batch.check_crc().map(|()| batch));
            let is_in_order = |batch: &Batch<'_>| {
                (next_offset..=self.metadata.end_offset).contains(&batch.base_offset())
                    && (batch.base_offset()..=self.metadata.end_offset).contains(&batch.last_offset())
            };
            match checked {
                Ok(batch) if is_in_order(&batch) && batch.last_offset() < upto => {
                    (len, next_offset) = (len + batch.len(), batch.next_offset());
                }
                // Damage behind the first batch is reported to the read that begins there.
                _ if len > 0 => break,
                Ok(_) => return Err(self.damaged(format!("the batch at position {} is out of order", first.position))),
                Err(error) => return Err(self.damaged(format!("at position {}: {error}", first.position))),
            }
        }
        Ok((bytes.slice(..len), next_offset, self.metadata.size - first.position - len as u64))
    }

    /// Finds the first record among the offsets `first..=last` with a timestamp of at least `timestamp`.
    pub async fn offset_for_timestamp(
        &self,
        timestamp: Timestamp,
        first: Offset,
        last: Offset,
    ) -> Result<TimestampAndOffset, RemoteReadError> {
        let index = self.index(IndexKind::Time).await?;
        let indexed = remote_index::offset_before(&index, self.metadata.start_offset, timestamp);
        let mut from = indexed.map_err(|error| self.damaged(error))?.max(first);
        while let Some(header) = self.find(from, timestamp).await?.filter(|it| it.last_offset <= last) {
            let bytes = self.bytes(header.position, header.len).await?;
            let search = move || -> Result<TimestampAndOffset, BatchError> {
                storage::log::first_record_in(&Batch::first(&bytes)?, |time, offset| {
                    time >= timestamp && offset >= first
                })
            };
            let found = host::task::blocking(search).await.map_err(|error| self.damaged(error))?;
            if let Some(found) = found.map_err(|error| self.damaged(error))? {
                return Ok(Some(found));
            }
            from = header.last_offset.plus(1);
        }
        Ok(None)
    }

    /// Returns the first batch that ends at or after `offset` and has a timestamp of at least `timestamp`.
    async fn find(&self, offset: Offset, timestamp: Timestamp) -> Result<Option<Header>, RemoteReadError> {
        let (index, size) = (self.index(IndexKind::Offset).await?, self.metadata.size);
        let indexed = remote_index::position_before(&index, self.metadata.start_offset, offset);
        let indexed = indexed.map_err(|error| self.damaged(error))?;
        let too_far = || self.damaged(format!("the index entry for offset {offset} points too far"));
        if indexed > 0 && indexed >= size {
            return Err(too_far());
        }
        let (mut position, mut window, mut min_offset) = (indexed, Bytes::new(), self.metadata.start_offset);
        let mut previous = None;
        while position < size {
            if window.len() < HEADER_LENGTH {
                window = self.bytes(position, WINDOW).await?;
            }
            let fits = |it: &Header| {
                it.len <= size - position && it.base_offset >= min_offset && it.last_offset <= self.metadata.end_offset
            };
            let header = Header::parse(&window, position).filter(fits);
            let header = header.ok_or_else(|| self.damaged(format!("there is no batch at position {position}")))?;
            if position == indexed && indexed > 0 && header.base_offset > offset {
                return Err(too_far());
            }
            if (min_offset..header.base_offset).contains(&offset) {
                self.check_before_gap(previous.as_ref()).await?;
                self.check_after_gap(&header).await?;
            }
            if header.last_offset >= offset && header.max_timestamp >= timestamp {
                return Ok(Some(header));
            }
            window.advance(window.len().min(header.len as usize));
            (position, min_offset) = (position + header.len, header.last_offset.plus(1));
            previous = Some(header);
        }
        if (min_offset..=self.metadata.end_offset).contains(&offset) {
            self.check_before_gap(previous.as_ref()).await?;
        }
        Ok(None)
    }

    /// Verifies the checksum of the batch before a gap in the offsets, if there is such a batch. If damage has lowered
    /// its last offset, its last records only look like a gap.
    async fn check_before_gap(&self, header: Option<&Header>) -> Result<(), RemoteReadError> {
        let Some(header) = header else { return Ok(()) };
        let bytes = self.bytes(header.position, header.len).await?;
        let checked = Batch::first(&bytes).and_then(|batch| batch.check_crc());
        checked.map_err(|error| self.damaged(format!("at position {}: {error}", header.position)))
    }

    /// Fails if the batch after a gap in the offsets overlaps the next batch. Its base offset, which no checksum
    /// covers, may then be damaged.
    async fn check_after_gap(&self, header: &Header) -> Result<(), RemoteReadError> {
        let position = header.position + header.len;
        if position >= self.metadata.size {
            return Ok(());
        }
        let next = Header::parse(&self.bytes(position, HEADER_LENGTH as u64).await?, position);
        if next.is_some_and(|next| next.base_offset <= header.last_offset) {
            return Err(self.damaged(format!("the batch at position {} overlaps the next one", header.position)));
        }
        Ok(())
    }

    /// Returns `len` bytes, or those up to the end of the segment.
    async fn bytes(&self, position: u64, len: u64) -> Result<Bytes, RemoteReadError> {
        let end = self.metadata.size.min(position + len);
        let bytes = self.store.read(&self.name, position..end).await.map_err(|error| self.failed(error))?;
        if bytes.len() as u64 != end - position {
            return Err(self.damaged(format!("it is shorter than {end} bytes")));
        }
        Ok(bytes)
    }
}

impl Header {
    fn parse(bytes: &[u8], position: u64) -> Option<Self> {
        let header = bytes.get(..HEADER_LENGTH)?;
        let (base_offset, length) = (header.get(..)?.get_i64(), header.get(8..)?.get_i32());
        let (magic, delta, max_timestamp) =
            (*header.get(16)?, header.get(23..)?.get_i32(), header.get(35..)?.get_i64());
        let len = u64::try_from(length).ok()? + LOG_OVERHEAD as u64;
        (magic == 2 && delta >= 0 && len >= HEADER_LENGTH as u64).then_some(Self {
            position,
            len,
            base_offset: Offset(base_offset),
            last_offset: Offset(base_offset.checked_add(delta.into())?),
            max_timestamp: Timestamp(max_timestamp),
        })
    }
}
