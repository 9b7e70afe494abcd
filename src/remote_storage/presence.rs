//! Asks the store itself, past the cache, whether it has a segment or a cluster's mark.

use bytes::Bytes;
use host::task::compiled_once;

use crate::keys::MANIFEST;
use crate::{ErrorKind, RemoteSegment, RemoteStore, StoreError};

const MARK: &str = "ottla-store-";
/// For whoever finds the object. Only its name counts.
const MARK_TEXT: &str = "Ottla's brokers know their store by this object. Keep it with the segments.\n";

/// What earlier look-ups have shown of the store.
#[derive(Default)]
pub(crate) struct Lookups {
    /// The key of the object that was found last.
    last_found: Option<String>,
    denies_missing_objects: bool,
}

impl RemoteStore {
    /// Returns true once a missing object was denied, as S3 does for a caller without `s3:ListBucket`.
    pub fn denies_missing_objects(&self) -> bool {
        self.0.lookups.lock().denies_missing_objects
    }

    /// Returns true if the store has the object that an upload writes last.
    ///
    /// # Errors
    /// The store failed.
    #[compiled_once]
    pub async fn has(&self, segment: &RemoteSegment) -> Result<bool, StoreError> {
        self.has_key(&self.key(segment, MANIFEST)?).await
    }

    /// Returns true if the store has the mark with this id.
    ///
    /// # Errors
    /// The store failed.
    #[compiled_once]
    pub async fn has_mark(&self, id: &str) -> Result<bool, StoreError> {
        self.has_key(&self.mark_key(id)).await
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

    async fn has_key(&self, key: &str) -> Result<bool, StoreError> {
        let Err(error) = self.0.backend.get(key, None).await else {
            self.0.lookups.lock().last_found = Some(key.to_owned());
            return Ok(true);
        };
        if error.kind == ErrorKind::Missing {
            return Ok(false);
        }
        // Without `s3:ListBucket`, a missing object is denied too. If another one can still be read, the credentials are
        // not the cause. A wrong guess is safe: nothing is deleted because an object is absent.
        let may_be_missing = error.kind == ErrorKind::Denied && error.message.contains("AccessDenied");
        if may_be_missing && self.can_still_read().await {
            self.0.lookups.lock().denies_missing_objects = true;
            return Ok(false);
        }
        Err(self.masked(error))
    }

    async fn can_still_read(&self) -> bool {
        let Some(key) = self.0.lookups.lock().last_found.clone() else { return false };
        self.0.backend.get(&key, None).await.is_ok()
    }
}
