//! Asks the store directly, bypassing the cache, whether it has a segment or a cluster's *mark*. The mark is a small
//! object by which brokers recognize their store.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use host::task::compiled_once;

use crate::keys::{INDEXES, LOG, MANIFEST};
use crate::manifest::Manifest;
use crate::{ErrorKind, IndexKind, RemoteSegment, RemoteStore, StoreError};

const MARK: &str = "ottla-store-";
/// The content of the object `ottla-store-ID`, which explains the object to anyone who finds it. Brokers look only at
/// the object's name.
const MARK_TEXT: &str = "Ottla's brokers know their store by this object. Keep it with the segments.\n";

/// What earlier look-ups have shown of the store.
#[derive(Default)]
pub(crate) struct Lookups {
    /// The key of the small object that was found last.
    last_found: Option<String>,
    denies_missing_objects: bool,
}

impl RemoteStore {
    /// Returns true once the store has answered "access denied" for a missing object, as S3 does for a caller without
    /// `s3:ListBucket`.
    pub fn denies_missing_objects(&self) -> bool {
        self.0.lookups.lock().denies_missing_objects
    }

    /// Returns true if the store has the segment's manifest, which is the object that an upload writes last.
    ///
    /// # Errors
    /// The store failed.
    #[compiled_once]
    pub async fn has_manifest(&self, segment: &RemoteSegment) -> Result<bool, StoreError> {
        Ok(self.look_up(&self.key(segment, MANIFEST)?, None, None).await?.is_some())
    }

    /// Returns true if the store has all three objects of a segment: the manifest, the indexes, and the records up to
    /// their last byte. A bucket's lifecycle rule or a restore from a backup may have left only some of them.
    ///
    /// # Errors
    /// The store failed.
    pub async fn has(&self, segment: &RemoteSegment) -> Result<bool, StoreError> {
        self.has_within(segment, None).await
    }

    /// As [`Self::has`]. If there is a `limit`, each of the three reads gets that much time, including its retries.
    ///
    /// # Errors
    /// The store failed, or a read took too long.
    #[compiled_once]
    pub async fn has_within(&self, segment: &RemoteSegment, limit: Option<Duration>) -> Result<bool, StoreError> {
        let key = self.key(segment, MANIFEST)?;
        let Some(bytes) = self.look_up(&key, None, limit).await? else { return Ok(false) };
        let manifest = Manifest::parse(&key, &bytes).map_err(|error| self.masked(error))?;
        let records = manifest.blocks().checked_sub(1).map(|last| manifest.stored(last)).unwrap_or_default();
        for (suffix, range) in [(LOG, records), (INDEXES, manifest.index(IndexKind::LeaderEpoch))] {
            if range.is_empty() {
                continue;
            }
            let last_byte = self.look_up(&self.key(segment, suffix)?, Some(range.end - 1..range.end), limit).await?;
            if last_byte.is_none_or(|bytes| bytes.is_empty()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns true if the store has the mark with this id.
    ///
    /// # Errors
    /// The store failed.
    #[compiled_once]
    pub async fn has_mark(&self, id: &str) -> Result<bool, StoreError> {
        Ok(self.look_up(&self.mark_key(id), None, None).await?.is_some())
    }

    /// Writes the mark with this id.
    ///
    /// # Errors
    /// The store failed.
    #[compiled_once]
    pub async fn mark(&self, id: &str) -> Result<(), StoreError> {
        self.0.backend.put(&self.mark_key(id), &mut Bytes::from(MARK_TEXT)).await.map_err(|error| self.masked(error))
    }

    /// Removes the mark with this id.
    ///
    /// # Errors
    /// The store failed.
    #[compiled_once]
    pub async fn unmark(&self, id: &str) -> Result<(), StoreError> {
        self.0.backend.delete(vec![self.mark_key(id)]).await.map_err(|error| self.masked(error))
    }

    /// Returns the path or the URL of the mark with this id, for messages.
    pub fn mark_location(&self, id: &str) -> String {
        let between = match (self.0.config.prefix.is_empty(), self.0.config.masks_prefix) {
            (true, _) => "/",
            (false, true) => "/<prefix>/",
            (false, false) => "",
        };
        format!("{}{between}{MARK}{id}", self.location())
    }

    fn mark_key(&self, id: &str) -> String {
        format!("{}{MARK}{id}", self.0.config.prefix)
    }

    pub(crate) async fn look_up(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        limit: Option<Duration>,
    ) -> Result<Option<Bytes>, StoreError> {
        let is_small = range.is_none();
        let error = match self.get_within(key, range, limit).await {
            Ok(bytes) => {
                if is_small {
                    self.0.lookups.lock().last_found = Some(key.to_owned());
                }
                return Ok(Some(bytes));
            }
            Err(error) => error,
        };
        if error.kind == ErrorKind::Missing {
            return Ok(None);
        }
        // Without `s3:ListBucket`, S3 answers "access denied" for a missing object. If another object can still be
        // read, the credentials work, so assume that the denied object is missing. A wrong guess is safe, because the
        // broker never deletes data on finding an object missing.
        let may_be_missing = error.kind == ErrorKind::Denied && error.message.contains("AccessDenied");
        if may_be_missing && self.can_still_read(limit).await {
            self.0.lookups.lock().denies_missing_objects = true;
            return Ok(None);
        }
        Err(self.masked(error))
    }

    async fn can_still_read(&self, limit: Option<Duration>) -> bool {
        let Some(key) = self.0.lookups.lock().last_found.clone() else { return false };
        self.get_within(&key, None, limit).await.is_ok()
    }

    async fn get_within(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        limit: Option<Duration>,
    ) -> Result<Bytes, StoreError> {
        let read = self.0.backend.get(key, range);
        let Some(limit) = limit else { return read.await };
        match host::task::timeout(limit, read).await {
            Ok(answer) => answer,
            Err(_) => Err(StoreError::new(ErrorKind::Timeout, format!("{key}: no answer in {limit:?}"))),
        }
    }
}
