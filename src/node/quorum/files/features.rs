//! Feature levels of a new cluster (`Feature`, KIP-584, KIP-1022).

pub(crate) use metadata::features::KRAFT_VERSION;
pub use metadata::features::{Feature, SUPPORTED};
use metadata::records::FeatureLevelRecord;
use metadata::{MetadataVersion, Record};

/// A requested feature level that is not supported.
pub(crate) struct Unsupported {
    pub(crate) feature: String,
    pub(crate) level: i16,
    /// The lowest and the highest supported level; `None` if there is no such feature.
    pub(crate) known: Option<(i16, i16)>,
}

/// Returns the bootstrap records of a new cluster. Each feature gets its requested level, or else its default for the
/// requested metadata version.
pub(crate) fn bootstrap(requested: &[(String, i16)]) -> Result<Vec<Record>, Unsupported> {
    for (name, level) in requested {
        let known = SUPPORTED.iter().find(|f| f.name == name).map(|f| (f.min, f.max));
        if !known.is_some_and(|(min, max)| (min..=max).contains(level)) {
            return Err(Unsupported { feature: name.clone(), level: *level, known });
        }
    }
    let requested_level = |feature: &str| requested.iter().rfind(|(name, _)| name == feature).map(|(_, level)| *level);
    let version = requested_level(MetadataVersion::FEATURE).map_or(MetadataVersion::LATEST, MetadataVersion);
    let level = |f: &Feature| requested_level(f.name).unwrap_or_else(|| f.default_at(version));
    // Skip features at level 0, because a missing record already means level 0 (`BootstrapMetadata.fromVersions`). Also
    // skip `kraft.version`, which is stored in a control record.
    let chosen =
        SUPPORTED.iter().map(|f| (f.name, level(f))).filter(|(name, level)| *name != KRAFT_VERSION && *level > 0);
    let record = |(name, level): (&str, i16)| FeatureLevelRecord {
        name: name.into(),
        feature_level: level,
        ..Default::default()
    };
    Ok(chosen.map(|chosen| record(chosen).into()).collect())
}

/// Returns the level of a feature in these records.
pub(crate) fn level_of(records: &[Record], feature: &str) -> Option<i16> {
    records.iter().rev().find_map(|record| match record {
        Record::FeatureLevel(level) if level.name == feature => Some(level.feature_level),
        _ => None,
    })
}

/// Returns the metadata version in these records; the latest if there is none.
pub(crate) fn metadata_version(records: &[Record]) -> MetadataVersion {
    level_of(records, MetadataVersion::FEATURE).map_or(MetadataVersion::LATEST, MetadataVersion)
}
