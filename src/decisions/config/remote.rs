//! The settings of tiered storage that Apache Kafka hands to plug-ins: where segments are stored (`rsm.config.*`, as
//! Aiven's plug-in defines them, or `ottla.remote.storage.*`), and the topic of their metadata (`rlmm.config.*`).

mod aiven;
mod options;
mod url;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

pub(crate) use options::{NO_CLIENTS, ONE_CACHE, why_ignored};

use crate::layers::Resolved;
use crate::{ConfigError, NodeConfig};
use options::PlugIn;

/// The key for the location of the remote segments.
pub const REMOTE_STORAGE_URL: &str = "ottla.remote.storage.url";

/// The prefix of the options for the store that [`REMOTE_STORAGE_URL`] names.
pub const REMOTE_STORAGE_OPTIONS: &str = "ottla.remote.storage.options.";

/// The plug-in whose objects Ottla reads and writes.
pub const AIVEN_STORAGE_MANAGER: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";

const CACHE_BYTES: &str = "ottla.remote.storage.cache.bytes";
const MIB: u64 = 1 << 20;

/// Where and how a broker stores remote segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteStoreConfig {
    /// The folder or bucket.
    pub location: StoreLocation,
    /// The start of every object's key. It need not end with a slash.
    pub prefix: String,
    /// True if messages must not show the prefix.
    pub masks_prefix: bool,
    /// The number of a segment's bytes that are compressed together.
    pub chunk_bytes: u64,
    /// Which segments are compressed.
    pub compression: StoreCompression,
    /// Three flags, which say whether the custom metadata of a remote segment includes the segment's size, its prefix
    /// in the store, and its object key.
    pub custom_fields: [bool; 3],
    /// The size of the parts of an upload.
    pub part_bytes: u64,
    /// The limit for all uploads of this broker together.
    pub upload_bytes_per_second: Option<u64>,
    /// The memory for downloaded batches, indexes and manifests, if it is configured.
    pub cache_bytes: Option<u64>,
    /// How far downloads run ahead of a reader.
    pub read_ahead_bytes: u64,
    /// The time for which a request may make no progress.
    pub timeout: Duration,
    /// The time after which a failed request is no longer retried.
    pub retry_timeout: Duration,
}

/// A folder or a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreLocation {
    /// A folder that is created if it is missing.
    Folder(String),
    /// A folder that must exist, as for Aiven's plug-in.
    ExistingFolder(String),
    /// The folder beside the first log directory, which is used if no store is configured.
    DefaultFolder(String),
    /// A bucket of an object store.
    Bucket(Bucket),
}

/// A bucket or a container, and how to reach it.
#[derive(Clone, PartialEq, Eq)]
pub struct Bucket {
    /// The protocol.
    pub service: StoreService,
    /// The name of the bucket.
    pub name: String,
    /// Options under the names of the `object_store` crate. The values include secrets.
    pub options: BTreeMap<String, String>,
    /// A properties file with the keys for S3, which may change while the node runs.
    pub credentials_file: Option<String>,
    /// The storage class of new objects in S3.
    pub storage_class: Option<String>,
}

impl Bucket {
    fn new(service: StoreService, name: &str, options: BTreeMap<String, String>) -> Self {
        Self { service, name: name.to_owned(), options, credentials_file: None, storage_class: None }
    }
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{} with {:?}", self.service.scheme(), self.name, self.options.keys())
    }
}

/// The protocol of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreService {
    /// Amazon S3, or a store with its API.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Gcs,
}

impl StoreService {
    /// Returns the scheme of the service's URLs.
    pub fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Azure => "az",
            Self::Gcs => "gs",
        }
    }
}

/// Which segments are compressed with zstd when they are copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreCompression {
    /// None.
    Never,
    /// Those whose first batch is not compressed.
    IfUncompressed,
    /// All.
    Always,
}

impl RemoteStoreConfig {
    /// Returns `None` unless the node is a broker with tiered storage.
    pub(crate) fn read(node: &NodeConfig) -> Result<Option<Self>, ConfigError> {
        if !(node.is_broker && node.logs.remote_storage_enable) {
            return Ok(None);
        }
        let resolved = &*node.resolved;
        check_class(resolved, "remote.log.storage.manager.class.name", AIVEN_STORAGE_MANAGER)?;
        let plug_in = PlugIn::new(resolved, "remote.log.storage.manager.impl.prefix");
        aiven::refuse_unsupported(&plug_in)?;
        let (location, mut prefix) = location(node, &plug_in)?;
        prefix.push_str(plug_in.text("key.prefix").unwrap_or_default());
        if !is_valid_key(&format!("{prefix}topic")) {
            return Err(ConfigError::Rule(format!(
                "the prefix in {REMOTE_STORAGE_URL} or {} must not start with a slash, \
                 or have an empty part, `.` or `..`",
                plug_in.full("key.prefix")
            )));
        }
        let mut cache_bytes = aiven::cache_bytes(&plug_in)?;
        if resolved.raw.contains_key(CACHE_BYTES) {
            cache_bytes = Some(own_number(resolved, CACHE_BYTES, None)?);
        }
        let attempt_ms = plug_in.number("storage.s3.api.call.attempt.timeout", 1..=i64::MAX as u64)?;
        let timeout = Duration::from_millis(own_number(resolved, "ottla.remote.storage.timeout.ms", attempt_ms)?);
        let call_ms = plug_in.number("storage.s3.api.call.timeout", 1..=i64::MAX as u64)?;
        let read_ahead = plug_in.number("fetch.chunk.cache.prefetch.max.size", 0..=i32::MAX as u64)?;
        Ok(Some(Self {
            part_bytes: aiven::part_bytes(&plug_in, &location)?.unwrap_or(8 * MIB),
            location,
            prefix,
            masks_prefix: plug_in.flag("key.prefix.mask")?.unwrap_or(false),
            chunk_bytes: plug_in.number("chunk.size", 1..=(1 << 30) - 1)?.unwrap_or(4 * MIB),
            compression: aiven::compression(&plug_in)?,
            custom_fields: aiven::custom_fields(&plug_in)?,
            upload_bytes_per_second: plug_in.number("upload.rate.limit.bytes.per.second", MIB..=1_000_000_000)?,
            cache_bytes,
            read_ahead_bytes: read_ahead.unwrap_or(8 * MIB),
            timeout,
            retry_timeout: call_ms.map_or(Duration::MAX, Duration::from_millis),
        }))
    }
}

/// Returns true if this object key is valid in every kind of remote store. The store may be a folder, so parts such as
/// `..`, which could lead outside the folder, are not allowed.
pub fn is_valid_key(key: &str) -> bool {
    key.split('/').all(|part| !matches!(part, "" | "." | "..")) && !key.contains(char::is_control)
}

/// Returns the store, and the prefix that its URL names.
fn location(node: &NodeConfig, plug_in: &PlugIn<'_>) -> Result<(StoreLocation, String), ConfigError> {
    let settings = node.settings();
    let url = settings.get(REMOTE_STORAGE_URL).map(|url| url.trim()).filter(|url| !url.is_empty());
    let backend = plug_in.full("storage.backend.class");
    let rule = |text: String| Err(ConfigError::Rule(text));
    let found = match (url, settings.contains_key(&backend)) {
        (Some(_), true) => return rule(format!("{REMOTE_STORAGE_URL} and {backend} both name a store; remove one")),
        (None, true) => (aiven::location(plug_in)?, String::new()),
        (_, false) if let Some(name) = plug_in.first_under("storage.") => {
            return rule(format!("{name} needs {backend}"));
        }
        (Some(url), false) => url::parse(url, settings)?,
        // No store is configured. Only a single-node cluster may fall back to a local folder. If each broker of a
        // cluster had its own folder, a new leader would not find the segments that the previous leader uploaded.
        (None, false) if !node.is_controller || node.voters.len().max(node.bootstrap_servers.len()) > 1 => {
            return rule(format!(
                "remote.log.storage.system.enable: set {REMOTE_STORAGE_URL} to a store that all brokers share"
            ));
        }
        (None, false) => {
            let log_dir = node.log_dirs.first().map_or("", |dir| dir.trim_end_matches('/'));
            (StoreLocation::DefaultFolder(format!("{log_dir}-remote")), String::new())
        }
    };
    let takes_options = url.is_some() && matches!(found.0, StoreLocation::Bucket(_));
    match settings.keys().find(|name| name.starts_with(REMOTE_STORAGE_OPTIONS)) {
        Some(name) if !takes_options => rule(format!("{name} needs a bucket in {REMOTE_STORAGE_URL}")),
        _ => Ok(found),
    }
}

/// Returns the value of `name`, which is one of Ottla's own keys. If that key is not set, returns `of_plug_in`, the
/// value of the equivalent setting of Aiven's plug-in. If neither is set, returns the key's default.
fn own_number(resolved: &Resolved, name: &'static str, of_plug_in: Option<u64>) -> Result<u64, ConfigError> {
    match of_plug_in.filter(|_| !resolved.raw.contains_key(name)) {
        Some(number) => Ok(number),
        None => u64::try_from(resolved.get::<i64>(name)?).map_err(|_| ConfigError::Missing { key: name }),
    }
}

fn check_class(resolved: &Resolved, key: &str, built_in: &str) -> Result<(), ConfigError> {
    match resolved.text(key) {
        Some(class) if class != built_in => Err(ConfigError::Rule(format!(
            "{key}: {class} is not supported; Java classes cannot be loaded, \
             and only the format of {built_in} is built in"
        ))),
        _ => Ok(()),
    }
}

/// How `__remote_log_metadata` is created (`TopicBasedRemoteLogMetadataManagerConfig`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteMetadataConfig {
    /// The number of partitions.
    pub num_partitions: i32,
    /// The replication factor. The default is 3, or that of `__consumer_offsets` if it is lower.
    pub replication_factor: i16,
    /// `min.insync.replicas`.
    pub min_isr: i16,
    /// `retention.ms`.
    pub retention_ms: i64,
}

impl RemoteMetadataConfig {
    /// Reads the settings. Those of the plug-in are used only if tiered storage is on.
    pub(crate) fn read(resolved: &Resolved) -> Result<Self, ConfigError> {
        const CLASS: &str = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager";
        let replicas = resolved.get::<i16>("offsets.topic.replication.factor")?.min(3);
        let defaults = |replication_factor: i16| Self {
            num_partitions: 50,
            replication_factor,
            min_isr: (replication_factor - 1).clamp(1, 2),
            retention_ms: -1,
        };
        if !resolved.get::<bool>("remote.log.storage.system.enable")? {
            return Ok(defaults(replicas));
        }
        check_class(resolved, "remote.log.metadata.manager.class.name", CLASS)?;
        let plug_in = PlugIn::new(resolved, "remote.log.metadata.manager.impl.prefix");
        let topic = |name: &str| format!("remote.log.metadata.topic.{name}");
        let defaults = defaults(plug_in.number(&topic("replication.factor"), 1..=i16::MAX)?.unwrap_or(replicas));
        Ok(Self {
            num_partitions: plug_in.number(&topic("num.partitions"), 1..=i32::MAX)?.unwrap_or(defaults.num_partitions),
            min_isr: plug_in.number(&topic("min.isr"), 1..=i16::MAX)?.unwrap_or(defaults.min_isr),
            retention_ms: plug_in.number(&topic("retention.ms"), -1..=i64::MAX)?.unwrap_or(defaults.retention_ms),
            ..defaults
        })
    }
}
