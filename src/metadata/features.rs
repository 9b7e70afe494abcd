//! Features and the levels that this release supports (`Feature`, KIP-584, KIP-1022).

use crate::MetadataVersion;

/// A feature and its supported levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// The name, such as `metadata.version`.
    pub name: &'static str,
    /// The lowest supported level.
    pub min: i16,
    /// The highest supported level.
    pub max: i16,
    /// The lowest `metadata.version` at which the feature's default level is `max` rather than 0.
    pub default_since: i16,
}

impl Feature {
    /// Returns the feature with this name, if it is supported.
    pub fn named(name: &str) -> Option<Self> {
        SUPPORTED.iter().find(|feature| feature.name == name).copied()
    }
}

const fn feature(name: &'static str, min: i16, max: i16, default_since: i16) -> Feature {
    Feature { name, min, max, default_since }
}

/// Eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";

/// The KRaft version, which the quorum keeps in a control record. Level 1 enables dynamic voters (KIP-853).
pub const KRAFT_VERSION: &str = "kraft.version";

/// All supported features. `metadata.version` is the first, as in Kafka's bootstrap records.
pub const SUPPORTED: &[Feature] = &[
    feature(MetadataVersion::FEATURE, MetadataVersion::MINIMUM.0, MetadataVersion::LATEST.0, 0),
    feature(ELR_VERSION, 0, 1, 26),
    feature("group.version", 0, 1, 22),
    feature(KRAFT_VERSION, 0, 1, 21),
    feature("share.version", 0, 1, 28),
    feature("streams.version", 0, 1, 29),
    feature("transaction.version", 0, 2, 24),
];
