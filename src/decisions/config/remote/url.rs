//! Parses `ottla.remote.storage.url` and its options. Errors do not quote the URL, because it may contain a password by
//! mistake.

use sorting::Collect as _;

use super::{Bucket, REMOTE_STORAGE_OPTIONS, REMOTE_STORAGE_URL, StoreLocation, StoreService};
use crate::{ConfigError, Settings};

/// Returns the store, and the prefix of the keys in it.
pub(super) fn parse(url: &str, settings: &Settings) -> Result<(StoreLocation, String), ConfigError> {
    let invalid = |why: &str| Err(ConfigError::Rule(format!("{REMOTE_STORAGE_URL}: {why}")));
    let (scheme, rest) = url.split_once("://").unwrap_or(("file", url));
    let service = match scheme.to_lowercase().as_str() {
        "file" if rest.starts_with('/') => return Ok((StoreLocation::Folder(rest.to_owned()), String::new())),
        "s3" => StoreService::S3,
        "az" | "azure" => StoreService::Azure,
        "gs" => StoreService::Gcs,
        _ => return invalid("expected s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or file:///PATH"),
    };
    let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    if rest.contains(['@', '?', '#']) || name.contains(':') {
        return invalid(&format!(
            "it names only a bucket and a prefix; the endpoint and credentials go in {REMOTE_STORAGE_OPTIONS}*"
        ));
    }
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) {
        return invalid("the name of a bucket consists of letters, digits, `-`, `.` and `_`");
    }
    // Dots may stand for underscores, so that the options look like other keys and can come from `KAFKA_*` variables.
    let options = settings.iter().filter_map(|(name, value)| {
        Some((name.strip_prefix(REMOTE_STORAGE_OPTIONS)?.replace('.', "_"), value.trim().to_owned()))
    });
    let prefix = match prefix.trim_end_matches('/') {
        "" => String::new(),
        folder => format!("{folder}/"),
    };
    Ok((StoreLocation::Bucket(Bucket::new(service, name, options.collect_map())), prefix))
}
