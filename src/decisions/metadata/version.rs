//! The metadata version of a cluster, which determines the record types and record versions that may be written.

use std::fmt;

/// A level of the feature `metadata.version` (`org.apache.kafka.server.common.MetadataVersion`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetadataVersion(pub i16);

const NAMES: &[&str] = &[
    "3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1",
    "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0",
    "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1", "4.4-IV2",
];

/// The `metadata.version` levels that introduced a record type or a record version.
const CHANGES: &[i16] = &[7, 8, 11, 13, 14, 15, 17, 23, 30, 32, 33];

impl MetadataVersion {
    /// The name of the feature.
    pub const FEATURE: &str = "metadata.version";
    /// 3.3-IV3, the oldest supported level.
    pub const MINIMUM: Self = Self(7);
    /// 4.4-IV2, the level of a new cluster.
    pub const LATEST: Self = Self(33);

    /// Returns the name, such as `4.3-IV0`.
    pub fn name(self) -> Option<&'static str> {
        NAMES.get(usize::try_from(self.0.checked_sub(Self::MINIMUM.0)?).ok()?).copied()
    }

    /// Returns true if users may have SCRAM credentials (since 3.5-IV2, KIP-900).
    pub fn has_scram(self) -> bool {
        self.0 >= 11
    }

    /// Returns true if delegation tokens are supported (since 3.6-IV2, KIP-900).
    pub fn has_delegation_tokens(self) -> bool {
        self.0 >= 14
    }

    /// Returns true if the leader epoch does not change when the ISR shrinks (since 3.6-IV0).
    pub fn keeps_epoch_on_isr_shrink(self) -> bool {
        self.0 >= 12
    }

    /// Returns true if metadata transactions are supported (since 3.6-IV1, KIP-868).
    pub fn has_transactions(self) -> bool {
        self.0 >= 13
    }

    /// Returns true if controller registration is supported (since 3.7-IV0, KIP-919).
    pub fn has_controller_registration(self) -> bool {
        self.0 >= 15
    }

    /// Returns true if replicas are assigned to log directories (since 3.7-IV2, KIP-858).
    pub fn has_directories(self) -> bool {
        self.0 >= 17
    }

    /// Returns true if eligible leader replicas can be enabled (since 4.0-IV1, KIP-966).
    pub fn has_eligible_leader_replicas(self) -> bool {
        self.0 >= 23
    }

    /// Returns true if transaction markers have a transaction version (since 4.3-IV0, KIP-1228).
    pub fn has_marker_versions(self) -> bool {
        self.0 >= 30
    }

    /// Returns true if log directories can be cordoned (since 4.3-IV0, KIP-1066).
    pub fn has_cordoned_directories(self) -> bool {
        self.0 >= 30
    }

    /// Returns true if the host of a new ACL may be a subnet (since 4.4-IV1, KIP-1276).
    pub fn has_subnet_acls(self) -> bool {
        self.0 >= 32
    }

    /// Returns true if controllers can be unregistered (since 4.4-IV2, KIP-1312).
    pub fn has_controller_unregistration(self) -> bool {
        self.0 >= 33
    }

    /// Returns true if a downgrade to `earlier` would lose metadata (`MetadataVersion.checkIfMetadataChanged`).
    pub fn changed_metadata_since(self, earlier: Self) -> bool {
        CHANGES.iter().any(|level| (earlier.0 + 1..=self.0).contains(level))
    }

    /// Returns the version of `PartitionRecord` to write.
    pub(crate) fn partition_record(self) -> i16 {
        i16::from(self.has_directories()) + i16::from(self.has_eligible_leader_replicas())
    }

    /// Returns the version of `RegisterBrokerRecord` to write.
    pub(crate) fn register_broker_record(self) -> i16 {
        1 + i16::from(self.0 >= 8) + i16::from(self.has_directories()) + i16::from(self.has_cordoned_directories())
    }
}

/// Parses a name such as `4.1-IV0`. A release such as `4.1` or `4.1.2` means its latest metadata version
/// (`MetadataVersion.fromVersionString`).
impl std::str::FromStr for MetadataVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.match_indices('.').nth(1).map_or(text, |(at, _)| &text[..at]);
        let matches_text =
            |name: &str| name == text || name.split_once("-IV").is_some_and(|(release, _)| release == text);
        let found = (Self::MINIMUM.0..=Self::LATEST.0).rev().map(Self).find(|it| it.name().is_some_and(matches_text));
        found.ok_or_else(|| format!("it must be a version from {} to {}", Self::MINIMUM, Self::LATEST))
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => f.write_str(name),
            None => write!(f, "level {}", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MetadataVersion;

    #[test]
    fn a_release_resolves_to_its_latest_metadata_version() {
        let parsed = |text: &str| text.parse::<MetadataVersion>().map(|version| version.to_string());
        for (text, name) in [("4.1", "4.1-IV1"), ("4.1.2", "4.1-IV1"), ("4.1-IV0", "4.1-IV0")] {
            assert_eq!(parsed(text).unwrap(), name);
        }
        assert!(parsed("9.9").unwrap_err().contains("from 3.3-IV3 to 4.4-IV2"));
    }

    #[test]
    fn metadata_versions_have_kafkas_names() {
        assert_eq!(MetadataVersion::MINIMUM.to_string(), "3.3-IV3");
        assert_eq!(MetadataVersion(21).to_string(), "3.9-IV0");
        assert_eq!(MetadataVersion::LATEST.to_string(), "4.4-IV2");
        assert_eq!(MetadataVersion(34).name(), None);
        assert_eq!(MetadataVersion(-1).name(), None);
    }
}
