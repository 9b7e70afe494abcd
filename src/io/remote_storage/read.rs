//! Reads of a segment's batches and indexes, through the cache.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use host::task::compiled_once;

use crate::cache::{Content, Download, Piece};
use crate::keys::{INDEXES, LOG, MANIFEST};
use crate::manifest::Manifest;
use crate::{IndexKind, RemoteSegment, RemoteStore, StoreError};

impl Content {
    fn into_bytes(self) -> Bytes {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Manifest(_) => unreachable!("only the piece `Manifest` holds a manifest"),
        }
    }
}

impl RemoteStore {
    /// Returns a byte range of the segment's original `.log` file, or fewer bytes if the file ends sooner. Does not
    /// check the batches.
    ///
    /// # Errors
    /// The store failed, or an object is missing, short or invalid.
    #[compiled_once]
    pub async fn read(&self, segment: &RemoteSegment, range: Range<u64>) -> Result<Bytes, StoreError> {
        let manifest = self.manifest(segment).await?;
        let (start, end) = (range.start, range.end.min(manifest.size));
        if start >= end {
            return Ok(Bytes::new());
        }
        let (first, last) = (start / manifest.block_bytes(), (end - 1) / manifest.block_bytes());
        let get = |block| self.0.cache.get((segment.id, Piece::Block(block)), || self.block(segment, &manifest, block));
        let blocks: Vec<Download> = (first..=last).map(get).collect();
        // Read ahead only for a sequential reader. A single look-up in the middle of a segment does not need the
        // following blocks.
        if last == 0 || self.0.cache.contains((segment.id, Piece::Block(last - 1))) {
            self.read_ahead(segment, &manifest, last + 1);
        }
        // Copy the range instead of slicing it. A slice would keep its whole block in memory after the cache has dropped
        // the block, and no pool would count that memory.
        let mut joined = Vec::new();
        for (block, content) in (first..).zip(blocks) {
            let (bytes, whole) = (content.await?.into_bytes(), manifest.original(block));
            let wanted = (start.max(whole.start) - whole.start) as usize..(end.min(whole.end) - whole.start) as usize;
            joined.reserve_exact((end - start) as usize - joined.len());
            joined.extend_from_slice(&bytes[wanted]);
        }
        Ok(joined.into())
    }

    /// Returns one of a segment's indexes; no bytes if it has no transaction index.
    ///
    /// # Errors
    /// As for [`Self::read`].
    #[compiled_once]
    pub async fn index(&self, segment: &RemoteSegment, kind: IndexKind) -> Result<Bytes, StoreError> {
        let range = self.manifest(segment).await?.index(kind);
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let download = || self.download(segment, INDEXES, Some(range), |_, bytes| Ok(Content::Bytes(bytes)));
        self.0.cache.get((segment.id, Piece::Index(kind)), download).await.map(Content::into_bytes)
    }

    /// Starts to download what a reader needs first when it reaches this segment.
    pub fn prefetch(&self, segment: &RemoteSegment) {
        if self.0.cache.contains((segment.id, Piece::Manifest)) {
            return;
        }
        let (store, segment) = (self.clone(), segment.clone());
        host::task::spawn(async move {
            // Ignore a failure here. It is reported when the segment is read.
            if let Ok(manifest) = store.manifest(&segment).await {
                store.read_ahead(&segment, &manifest, 0);
                let _ = store.index(&segment, IndexKind::Offset).await;
            }
        });
    }

    /// Drops what is cached of a segment, so that bytes that turned out to be wrong are downloaded again.
    pub fn forget(&self, segment: &RemoteSegment) {
        self.0.cache.forget(segment.id);
    }

    fn read_ahead(&self, segment: &RemoteSegment, manifest: &Manifest, first: u64) {
        const MAX_BLOCKS: u64 = 256;
        let count = self.0.config.read_ahead_bytes.div_ceil(manifest.block_bytes()).min(MAX_BLOCKS);
        for block in first..manifest.blocks().min(first + count) {
            let (key, whole) = ((segment.id, Piece::Block(block)), manifest.original(block));
            self.0.cache.read_ahead(key, whole.end - whole.start, || self.block(segment, manifest, block));
        }
    }

    async fn manifest(&self, segment: &RemoteSegment) -> Result<Arc<Manifest>, StoreError> {
        let parse = |key: &str, bytes: Bytes| Ok(Content::Manifest(Arc::new(Manifest::parse(key, &bytes)?)));
        match self.0.cache.get((segment.id, Piece::Manifest), || self.download(segment, MANIFEST, None, parse)).await? {
            Content::Manifest(manifest) => Ok(manifest),
            Content::Bytes(_) => unreachable!("the piece `Manifest` holds a manifest"),
        }
    }

    fn block(&self, segment: &RemoteSegment, manifest: &Manifest, block: u64) -> Download {
        let (whole, is_compressed) = (manifest.original(block), manifest.compressed_ends.is_some());
        let len = (whole.end - whole.start) as usize;
        let stored = manifest.stored(block);
        let needed_bytes = if is_compressed { len + (stored.end - stored.start) as usize } else { len };
        let download = self.download(segment, LOG, Some(stored), move |key, bytes| {
            if !is_compressed {
                return Ok(Content::Bytes(bytes));
            }
            match zstd::bulk::decompress(&bytes, len) {
                Ok(chunk) if chunk.len() == len => Ok(Content::Bytes(chunk.into())),
                Ok(chunk) => Err(StoreError::corrupt(key, format!("chunk {block} has {} of {len} bytes", chunk.len()))),
                Err(error) => Err(StoreError::corrupt(key, format!("chunk {block}: {error}"))),
            }
        });
        let budget = self.0.downloads.clone();
        Box::pin(async move {
            let _memory = budget.reserve(needed_bytes).await;
            download.await
        })
    }

    /// Downloads an object or exactly a range of it, and decodes it off the runtime's threads.
    fn download(
        &self,
        segment: &RemoteSegment,
        suffix: &str,
        range: Option<Range<u64>>,
        decode: impl FnOnce(&str, Bytes) -> Result<Content, StoreError> + Send + 'static,
    ) -> Download {
        let (store, key) = (self.clone(), self.key(segment, suffix));
        Box::pin(async move {
            let content = async {
                let key = key?;
                let bytes = store.0.backend.get(&key, range.clone()).await?;
                if let Some(range) = range.filter(|range| range.end - range.start != bytes.len() as u64) {
                    return Err(StoreError::corrupt(&key, format!("it is shorter than {} bytes", range.end)));
                }
                host::task::background(move || decode(&key, bytes)).await?
            };
            content.await.map_err(|error| store.masked(error))
        })
    }
}
