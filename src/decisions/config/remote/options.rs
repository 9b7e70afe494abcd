//! Reads the settings of a plug-in, and says which of them have no effect.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::effect::{FIXED_TIME, find};
use crate::layers::Resolved;
use crate::{ConfigError, Settings};

/// The options that Ottla acts on or refuses. An entry that ends with a dot is a prefix.
const READ: &[&str] = &[
    "rlmm.config.remote.log.metadata.topic.min.isr",
    "rlmm.config.remote.log.metadata.topic.num.partitions",
    "rlmm.config.remote.log.metadata.topic.replication.factor",
    "rlmm.config.remote.log.metadata.topic.retention.ms",
    "rsm.config.chunk.size",
    "rsm.config.compression.enabled",
    "rsm.config.compression.heuristic.enabled",
    "rsm.config.custom.metadata.fields.include",
    "rsm.config.encryption.enabled",
    "rsm.config.fetch.chunk.cache.class",
    "rsm.config.fetch.chunk.cache.prefetch.max.size",
    "rsm.config.fetch.chunk.cache.size",
    "rsm.config.key.prefix",
    "rsm.config.key.prefix.mask",
    "rsm.config.segment.format",
    "rsm.config.storage.aws.access.key.id",
    "rsm.config.storage.aws.certificate.check.enabled",
    "rsm.config.storage.aws.checksum.check.enabled",
    "rsm.config.storage.aws.credentials.file",
    "rsm.config.storage.aws.credentials.provider.class",
    "rsm.config.storage.aws.secret.access.key",
    "rsm.config.storage.aws.session.token",
    "rsm.config.storage.azure.account.key",
    "rsm.config.storage.azure.account.name",
    "rsm.config.storage.azure.connection.string",
    "rsm.config.storage.azure.container.name",
    "rsm.config.storage.azure.endpoint.url",
    "rsm.config.storage.azure.sas.token",
    "rsm.config.storage.azure.upload.block.size",
    "rsm.config.storage.backend.class",
    "rsm.config.storage.gcs.bucket.name",
    "rsm.config.storage.gcs.credentials.default",
    "rsm.config.storage.gcs.credentials.json",
    "rsm.config.storage.gcs.credentials.path",
    "rsm.config.storage.gcs.endpoint.url",
    "rsm.config.storage.gcs.resumable.upload.chunk.size",
    "rsm.config.storage.proxy.",
    "rsm.config.storage.root",
    "rsm.config.storage.s3.api.call.attempt.timeout",
    "rsm.config.storage.s3.api.call.timeout",
    "rsm.config.storage.s3.bucket.name",
    "rsm.config.storage.s3.endpoint.url",
    "rsm.config.storage.s3.multipart.upload.part.size",
    "rsm.config.storage.s3.path.style.access.enabled",
    "rsm.config.storage.s3.region",
    "rsm.config.storage.s3.storage.class",
    "rsm.config.upload.rate.limit.bytes.per.second",
];

pub(crate) const ONE_CACHE: &str = "remote segments have one cache, in memory, of ottla.remote.storage.cache.bytes";
pub(crate) const NO_CLIENTS: &str = "the metadata of remote segments travels on the connections between brokers";
const NO_ICEBERG: &str = "segments are not stored as Iceberg tables";

/// The other options, with the reason why they have no effect. The first match counts.
const IGNORED: &[(&str, &str)] = &[
    ("rlmm.config.remote.log.metadata.common.client.", NO_CLIENTS),
    ("rlmm.config.remote.log.metadata.admin.", NO_CLIENTS),
    ("rlmm.config.remote.log.metadata.consumer.", NO_CLIENTS),
    ("rlmm.config.remote.log.metadata.producer.", NO_CLIENTS),
    ("rlmm.config.remote.log.metadata.consume.wait.ms", FIXED_TIME),
    ("rlmm.config.remote.log.metadata.initialization.", FIXED_TIME),
    ("rlmm.config.", "the metadata of remote segments has no such option"),
    ("rsm.config.encryption.", "segments are not encrypted"),
    ("rsm.config.fetch.", ONE_CACHE),
    ("rsm.config.iceberg.", NO_ICEBERG),
    ("rsm.config.structure.provider.", NO_ICEBERG),
    ("rsm.config.metrics.", "the sampling of metrics is not configurable"),
    ("rsm.config.storage.overwrite.enabled", "each copy of a segment has names of its own"),
    ("rsm.config.storage.s3.legacy.md5.plugin.enabled", "requests that need an MD5 sum always have one"),
    ("rsm.config.", "remote storage has no such option"),
];

/// Returns why a setting with the default prefix of a plug-in has no effect.
pub(crate) fn why_ignored(name: &str) -> Option<&'static str> {
    let is_read = READ.iter().any(|entry| name == *entry || entry.ends_with('.') && name.starts_with(entry));
    find(IGNORED, name).filter(|_| !is_read)
}

/// The settings that start with a plug-in's prefix. Names are given without it.
pub(super) struct PlugIn<'a> {
    settings: &'a Settings,
    prefix: &'a str,
}

impl<'a> PlugIn<'a> {
    pub(super) fn new(resolved: &'a Resolved, prefix_key: &str) -> Self {
        Self { settings: &resolved.raw, prefix: resolved.text(prefix_key).unwrap_or_default() }
    }

    /// Returns the name as it is written in `server.properties`.
    pub(super) fn full(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Returns the full name of a setting that starts with `start`.
    pub(super) fn first_under(&self, start: &str) -> Option<&'a String> {
        let start = self.full(start);
        self.settings.keys().find(|name| name.starts_with(&start))
    }

    /// Returns a value, unless it is empty.
    pub(super) fn text(&self, name: &str) -> Option<&'a str> {
        self.settings.get(&self.full(name)).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn required(&self, name: &str) -> Result<&'a str, ConfigError> {
        self.text(name).ok_or_else(|| ConfigError::Rule(format!("{} must be set", self.full(name))))
    }

    pub(super) fn flag(&self, name: &str) -> Result<Option<bool>, ConfigError> {
        let parse = |text: &str| text.to_lowercase().parse().map_err(|_| self.invalid(name, "Expected true or false"));
        self.text(name).map(parse).transpose()
    }

    pub(super) fn number<T>(&self, name: &str, range: RangeInclusive<T>) -> Result<Option<T>, ConfigError>
    where
        T: FromStr + PartialOrd + Display,
    {
        let expected = || self.invalid(name, &format!("Expected a number from {} to {}", range.start(), range.end()));
        let parse = |text: &str| text.parse().ok().filter(|number| range.contains(number)).ok_or_else(expected);
        self.text(name).map(parse).transpose()
    }

    /// Returns an error that quotes the value, which therefore must not be a secret.
    pub(super) fn invalid(&self, name: &str, why: &str) -> ConfigError {
        ConfigError::invalid(&self.full(name), self.text(name).unwrap_or_default(), why)
    }

    /// Like [`Self::invalid`], for a value that only the plug-in supports.
    pub(super) fn unsupported(&self, name: &str, why: &str) -> ConfigError {
        let value = self.text(name).unwrap_or_default();
        ConfigError::Rule(format!("{}: {value} is not supported; {why}", self.full(name)))
    }
}
