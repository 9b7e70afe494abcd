//! Features and the levels that this release supports (`Feature`, KIP-584, KIP-1022).

use crate::MetadataVersion;

/// The name of a feature in a broker's registration, which says that the broker reports on its replicas. Only Ottla
/// does. The feature serves only as this flag, and is never finalized. Apache Kafka's controllers do not record it.
pub const REPORTS_FEATURE: &str = "ottla.broker.reports";

/// A feature and its supported levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// The name, such as `metadata.version`.
    pub name: &'static str,
    /// The lowest supported level.
    pub min: i16,
    /// The highest supported level.
    pub max: i16,
    /// For each level from 1 on, the lowest `metadata.version` at which that level is the default for a new cluster.
    default_since: &'static [i16],
}

impl Feature {
    /// Returns the feature with this name, if it is supported.
    pub fn named(name: &str) -> Option<Self> {
        SUPPORTED.iter().find(|feature| feature.name == name).copied()
    }

    /// Returns the level that goes with a metadata version (`Feature.defaultLevel`).
    pub fn default_at(&self, version: MetadataVersion) -> i16 {
        match self.name {
            MetadataVersion::FEATURE => version.0,
            _ => self.default_since.iter().map(|since| i16::from(*since <= version.0)).sum(),
        }
    }
}

const fn feature(name: &'static str, min: i16, max: i16, default_since: &'static [i16]) -> Feature {
    Feature { name, min, max, default_since }
}

/// Eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";

/// The KRaft version, which the quorum keeps in a control record. Level 1 enables dynamic voters (KIP-853).
pub const KRAFT_VERSION: &str = "kraft.version";

/// All supported features. `metadata.version` is the first, as in Kafka's bootstrap records.
pub const SUPPORTED: &[Feature] = &[
    feature(MetadataVersion::FEATURE, MetadataVersion::MINIMUM.0, MetadataVersion::LATEST.0, &[]),
    feature(ELR_VERSION, 0, 1, &[26]),
    feature("group.version", 0, 1, &[22]),
    feature(KRAFT_VERSION, 0, 1, &[21]),
    feature("share.version", 0, 2, &[28, 31]),
    feature("streams.version", 0, 1, &[29]),
    feature("transaction.version", 0, 2, &[24, 24]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_levels_follow_the_metadata_version() {
        let levels = |name| [21, 24, 30, 31].map(|it| Feature::named(name).unwrap().default_at(MetadataVersion(it)));
        assert_eq!(levels("share.version"), [0, 0, 1, 2]);
        assert_eq!(levels("transaction.version"), [0, 2, 2, 2]);
        for feature in SUPPORTED {
            assert_eq!(feature.default_at(MetadataVersion::LATEST), feature.max, "{}", feature.name);
        }
    }
}
