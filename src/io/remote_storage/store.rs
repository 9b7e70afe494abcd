//! Opens the configured store, and copies and deletes segments.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use config::{NodeConfig, REMOTE_STORAGE_URL, RemoteStoreConfig, StoreCompression, StoreLocation};
use host::fs;
use host::memory::{Budget, Pool};
use host::sync::Mutex;
use host::task::compiled_once;

use crate::backend::Backend;
use crate::bucket::BucketStore;
use crate::cache::Cache;
use crate::folder::Folder;
use crate::keys::{self, INDEXES, LOG, MANIFEST};
use crate::manifest::Manifest;
use crate::presence::Lookups;
use crate::upload::{LogParts, Pace};
use crate::{ErrorKind, RemoteSegment, SegmentData, SettingsError, StoreError};

/// The remote segments of all partitions (`RemoteStorageManager`). Clones share the cache and the connections.
#[derive(Clone)]
pub struct RemoteStore(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) config: RemoteStoreConfig,
    pub(crate) backend: Box<dyn Backend>,
    pub(crate) cache: Arc<Cache>,
    /// The memory of running downloads. The cache counts their content only once they have finished.
    pub(crate) downloads: Budget,
    pub(crate) lookups: Mutex<Lookups>,
    pace: Option<Pace>,
    location: String,
}

impl fmt::Debug for RemoteStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteStore({})", self.location())
    }
}

impl RemoteStore {
    /// Opens the configured store. Returns `None` if the node is not a broker with tiered storage. If the store is a
    /// missing folder, creates it. Makes no connection, so a store that is down does not keep a broker from starting.
    ///
    /// # Errors
    /// As for [`Self::check`], or the folder cannot be created.
    pub fn open(node: &NodeConfig) -> Result<Option<Self>, SettingsError> {
        let Some(config) = &node.remote_store else { return Ok(None) };
        let (backend, mut location) = backend(node, config)?;
        if let StoreLocation::Folder(_) | StoreLocation::DefaultFolder(_) = &config.location {
            fs::create_dir_all_durably(&location)
                .map_err(|error| SettingsError(format!("{error} ({REMOTE_STORAGE_URL})")))?;
        }
        if !config.masks_prefix && !config.prefix.is_empty() {
            location = format!("{location}/{}", config.prefix);
        }
        Ok(Some(Self(Arc::new(Shared {
            config: config.clone(),
            backend,
            cache: Cache::new(config.cache_bytes.unwrap_or(Pool::TierCache.bytes() as u64)),
            downloads: Budget::new(Pool::TierDownloads.bytes()),
            lookups: Mutex::default(),
            pace: config.upload_bytes_per_second.map(Pace::new),
            location,
        }))))
    }

    /// Checks the settings of the store, without contacting or changing the store.
    ///
    /// # Errors
    /// An option is unknown or invalid, a file of credentials cannot be read, or the folder is unsuitable.
    pub fn check(node: &NodeConfig) -> Result<(), SettingsError> {
        node.remote_store.iter().try_for_each(|config| backend(node, config).map(drop))
    }

    /// Returns the folder or the bucket, for messages.
    pub fn location(&self) -> &str {
        &self.0.location
    }

    /// Returns true if no store is configured, so that the segments go to a folder that only this broker has.
    pub fn is_private(&self) -> bool {
        matches!(self.0.config.location, StoreLocation::DefaultFolder(_))
    }

    /// Returns how many uploads fit into `bytes` of memory, but at least one.
    pub fn uploads_within(&self, bytes: usize) -> usize {
        let config = &self.0.config;
        // An upload reads its next part while it sends the previous one.
        let mut of_one = 2 * config.part_bytes;
        if config.compression != StoreCompression::Never {
            // It also holds a chunk before and after compression, and the bytes that did not fit into the last part.
            of_one += 3 * config.chunk_bytes;
        }
        (bytes / of_one as usize).max(1)
    }

    /// Uploads a segment, and returns its custom metadata if any is configured. If the call fails or is cancelled, some
    /// objects may remain, so the caller must [`delete`](Self::delete) the remote segment.
    ///
    /// # Errors
    /// The store failed, or the segment cannot be read.
    #[compiled_once]
    pub async fn copy(&self, segment: &RemoteSegment, data: SegmentData) -> Result<Option<Bytes>, StoreError> {
        Box::pin(self.upload(segment, &data)).await.map_err(|error| self.masked(error))
    }

    async fn upload(&self, segment: &RemoteSegment, data: &SegmentData) -> Result<Option<Bytes>, StoreError> {
        let Shared { config, backend, pace, .. } = &*self.0;
        let mut log = LogParts::new(data, config, pace.as_ref()).await?;
        backend.put(&self.key(segment, LOG)?, &mut log).await?;

        let always = [&data.offset_index, &data.time_index, &data.producer_snapshot, &data.leader_epoch_checkpoint];
        let (mut joined, mut indexes) = (Vec::new(), [const { None }; 5]);
        for (range, index) in indexes.iter_mut().zip(always.into_iter().chain(&data.transaction_index)) {
            *range = Some(joined.len() as u64..(joined.len() + index.len()) as u64);
            joined.extend_from_slice(index);
        }
        let log_bytes = log.compressed_ends.as_ref().and_then(|ends| ends.last().copied()).unwrap_or(data.size);
        let manifest = Manifest {
            size: data.size,
            chunk_bytes: config.chunk_bytes,
            compressed_ends: log.compressed_ends,
            indexes,
        };
        let json = manifest.to_json(segment, data).map_err(|error| StoreError::new(ErrorKind::Unsupported, error))?;
        let size = log_bytes + (joined.len() + json.len()) as u64;
        backend.put(&self.key(segment, INDEXES)?, &mut Bytes::from(joined)).await?;
        backend.put(&self.key(segment, MANIFEST)?, &mut Bytes::from(json)).await?;
        Ok(keys::custom_metadata(config, segment, size))
    }

    /// Removes whatever exists of a segment.
    ///
    /// # Errors
    /// The store failed; some objects may remain.
    #[compiled_once]
    pub async fn delete(&self, segment: &RemoteSegment) -> Result<(), StoreError> {
        let keys = [LOG, INDEXES, MANIFEST].iter().map(|suffix| self.key(segment, suffix)).collect::<Result<_, _>>()?;
        let deleted = self.0.backend.delete(keys).await;
        self.forget(segment);
        deleted.map_err(|error| self.masked(error))
    }

    pub(crate) fn key(&self, segment: &RemoteSegment, suffix: &str) -> Result<String, StoreError> {
        keys::key(&self.0.config.prefix, segment, suffix)
    }

    pub(crate) fn masked(&self, error: StoreError) -> StoreError {
        match &self.0.config {
            RemoteStoreConfig { masks_prefix: true, prefix, .. } if !prefix.is_empty() => {
                StoreError::new(error.kind, error.message.replace(prefix, "<prefix>/"))
            }
            _ => error,
        }
    }
}

/// Returns the backend and its name.
fn backend(node: &NodeConfig, config: &RemoteStoreConfig) -> Result<(Box<dyn Backend>, String), SettingsError> {
    let refuse = |why: String| Err(SettingsError(why));
    let root = match &config.location {
        StoreLocation::Bucket(bucket) => {
            let name = format!("{}://{}", bucket.service.scheme(), bucket.name);
            return Ok((Box::new(BucketStore::new(bucket, config)?), name));
        }
        StoreLocation::ExistingFolder(root) if !fs::exists(root) => {
            return refuse(format!("the folder {root} does not exist (rsm.config.storage.root)"));
        }
        // The default folder lies next to the log directory. If that directory is a volume mounted into a container,
        // the folder would be outside the volume, and would be lost with the container.
        StoreLocation::DefaultFolder(root)
            if !fs::exists(root) && node.log_dirs.iter().take(1).any(fs::is_mount_point) =>
        {
            return refuse(format!("{root} would not be on the volume of the log directory; set {REMOTE_STORAGE_URL}"));
        }
        StoreLocation::Folder(root) | StoreLocation::ExistingFolder(root) | StoreLocation::DefaultFolder(root) => root,
    };
    let root = fs::absolute(root).map_err(|error| SettingsError(format!("{root}: {error}")))?;
    let mut own_dirs = node.log_dirs.iter().chain([&node.metadata_log_dir]);
    if let Some(dir) = own_dirs.find(|dir| fs::absolute(dir).is_ok_and(|dir| root.starts_with(dir))) {
        return refuse(format!("the folder {} must be outside the log directory {dir}", root.display()));
    }
    let name = root.display().to_string();
    Ok((Box::new(Folder::new(root, config.timeout)), name))
}
