//! Formats the log directories of a node, as `kafka-storage format` does (`Formatter`, KIP-631, KIP-853).

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use metadata::Record;
use metadata::features::ELR_VERSION;
use metadata::records::UserScramCredentialRecord;
use model::{ClusterId, NodeId, Timestamp};
pub use storage::dirs::METADATA_DIR;
use storage::dirs::{FORMAT_MARK, GIVEN_UP_FILE};
use storage::meta_properties::{self, MetaProperties, MetaPropertiesError};

use super::control::Voter;
use super::features;
use super::initial_voters::InitialVoters;
use super::snapshot::{self, KraftState, SnapshotId};

/// The file with the bootstrap records, in each log directory.
pub const BOOTSTRAP_FILE: &str = "bootstrap.checkpoint";
/// The lowest and the highest kraft.version that a voter supports.
pub(crate) const KRAFT_VERSIONS: (i16, i16) = (0, 1);

/// Parameters of [`format`].
#[derive(Clone, Debug)]
pub struct Format {
    /// The cluster's id.
    pub cluster_id: ClusterId,
    /// The node's id.
    pub node_id: NodeId,
    /// All log directories (`log.dirs`).
    pub log_dirs: Vec<PathBuf>,
    /// The log directory that contains the metadata log (`metadata.log.dir`), if it is not the first log directory.
    pub metadata_log_dir: Option<PathBuf>,
    /// The voters with which the quorum starts.
    pub voters: InitialVoters,
    /// `--ignore-formatted`: skip directories that are already formatted.
    pub ignore_formatted: bool,
    /// Feature levels that differ from the defaults (`--feature`).
    pub features: Vec<(String, i16)>,
    /// SCRAM credentials of the initial users (`--add-scram`).
    pub credentials: Vec<UserScramCredentialRecord>,
}

/// Failure to format; some directories may have been formatted.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A directory's `meta.properties` is unreadable.
    #[error("{path}: {error}", path = .0.display(), error = .1)]
    MetaProperties(PathBuf, MetaPropertiesError),
    /// The metadata version does not support SCRAM credentials.
    #[error("SCRAM is only supported in metadata.version 3.5-IV2 or later.")]
    NoScram,
    /// The metadata version does not support eligible leader replicas.
    #[error("eligible.leader.replicas.version could not be set to 1 because it depends on metadata.version level 23")]
    NoEligibleLeaderReplicas,
    /// A directory is already formatted.
    #[error(
        "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the others.",
        .0.display()
    )]
    AlreadyFormatted(PathBuf),
    /// A directory belongs to another cluster.
    #[error("{} belongs to cluster {found}, not to {expected}: use its cluster id or another directory", .dir.display())]
    OtherCluster {
        /// The directory.
        dir: PathBuf,
        /// Its cluster.
        found: ClusterId,
        /// The requested cluster.
        expected: ClusterId,
    },
    /// A directory belongs to another node.
    #[error("{} belongs to node {found}, not to node {expected}: use its node.id or another directory", .dir.display())]
    OtherNode {
        /// The directory.
        dir: PathBuf,
        /// Its node.
        found: NodeId,
        /// The requested node.
        expected: NodeId,
    },
    /// The feature does not exist, or does not have this level.
    #[error("feature {0} has no level {1}: {2}")]
    Feature(String, i16, Levels),
    /// The requested kraft.version does not match the kind of quorum, static or dynamic.
    #[error(
        "kraft.version cannot be {0} here: it is 1 with --standalone or --initial-controllers, and 0 with \
         controller.quorum.voters"
    )]
    KraftVersion(i16),
    /// A bootstrap record cannot be encoded at the requested metadata version.
    #[error("the bootstrap records cannot be encoded: {0}")]
    Encode(String),
    /// No directory was given.
    #[error("You must specify at least one directory to format")]
    NoDirectories,
}

/// The lowest and the highest level of a feature; `None` if there is no such feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels(Option<(i16, i16)>);

impl fmt::Display for Levels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some((min, max)) => write!(f, "its levels are {min} to {max}"),
            None => {
                let names: Vec<_> = features::SUPPORTED.iter().map(|feature| feature.name).collect();
                write!(f, "there is no such feature, only {}", names.join(", "))
            }
        }
    }
}

/// Formats every directory that is not formatted yet. Returns the lines to print, worded as in `kafka-storage`.
pub fn format(what: &Format, now: Timestamp) -> Result<Vec<String>, FormatError> {
    let metadata_dir = what.metadata_log_dir.as_ref().or(what.log_dirs.first()).ok_or(FormatError::NoDirectories)?;
    let mut dirs: Vec<&PathBuf> = what.log_dirs.iter().collect();
    if !dirs.contains(&metadata_dir) {
        dirs.push(metadata_dir);
    }
    let mut records = features::bootstrap(&what.features)
        .map_err(|error| FormatError::Feature(error.feature, error.level, Levels(error.known)))?;
    if let Some((_, level)) =
        what.features.iter().find(|(name, level)| name == features::KRAFT_VERSION && !what.voters.allows(*level))
    {
        return Err(FormatError::KraftVersion(*level));
    }
    let version = features::metadata_version(&records);
    if !what.credentials.is_empty() && !version.has_scram() {
        return Err(FormatError::NoScram);
    }
    if features::level_of(&records, ELR_VERSION).is_some() && !version.has_eligible_leader_replicas() {
        return Err(FormatError::NoEligibleLeaderReplicas);
    }
    records.extend(what.credentials.iter().cloned().map(Record::from));
    let encode = |record: &Record| record.encode(version).map_err(|e| FormatError::Encode(e.to_string()));
    let encoded: Vec<Bytes> = records.iter().map(encode).collect::<Result<_, _>>()?;
    let mut unformatted = Vec::new();
    for dir in dirs {
        let found = MetaProperties::read(dir).map_err(|e| FormatError::MetaProperties(dir.clone(), e))?;
        match found {
            None => unformatted.push(dir),
            Some(found) => {
                check(dir, &found, &what.cluster_id, what.node_id)?;
                if !what.ignore_formatted {
                    return Err(FormatError::AlreadyFormatted(dir.clone()));
                }
            }
        }
    }
    if unformatted.is_empty() {
        return Ok(vec!["All of the log directories are already formatted.".to_owned()]);
    }
    let mut lines = Vec::new();
    for dir in unformatted {
        let voters = if dir == metadata_dir { what.voters.of(what.node_id) } else { Vec::new() };
        let kind = match voters.iter().any(|voter| voter.id == what.node_id) {
            _ if dir != metadata_dir => "data directory",
            _ if voters.is_empty() => "metadata directory",
            true => "dynamic metadata voter directory",
            false => "dynamic metadata directory",
        };
        format_dir(dir, what, voters, &encoded, now)?;
        lines.push(format!("Formatting {kind} {} with metadata.version {version}.", dir.display()));
    }
    Ok(lines)
}

fn format_dir(
    dir: &Path,
    what: &Format,
    voters: Vec<Voter>,
    records: &[Bytes],
    now: Timestamp,
) -> Result<(), FormatError> {
    let own = voters.iter().find(|voter| voter.id == what.node_id);
    let directory_id = own.map_or_else(host::random::uuid, |voter| voter.directory_id);
    host::fs::create_dir_all_durably(dir)?;
    if what.log_dirs.iter().any(|log_dir| log_dir == dir) {
        // The next step syncs the directory.
        host::fs::write_whole(dir.join(GIVEN_UP_FILE), FORMAT_MARK.as_bytes())?;
    }
    write_bootstrap(dir, records, now)?;
    if !voters.is_empty() {
        write_voters(dir, voters, now)?;
    }
    // Write `meta.properties` last: a directory with this file counts as formatted.
    let meta =
        MetaProperties { cluster_id: what.cluster_id.clone(), node_id: what.node_id, directory_id: Some(directory_id) };
    meta.write(dir, now).map_err(|e| FormatError::MetaProperties(dir.join(meta_properties::FILE_NAME), e))
}

/// Writes the bootstrap snapshot of a dynamic quorum, which contains only the voters. The bootstrap records go in a
/// separate file, `bootstrap.checkpoint`.
fn write_voters(dir: &Path, voters: Vec<Voter>, now: Timestamp) -> io::Result<()> {
    let metadata = dir.join(METADATA_DIR);
    host::fs::create_dir_all(&metadata)?;
    let kraft_state = KraftState { kraft_version: KRAFT_VERSIONS.1, voters: Some(voters) };
    snapshot::write(&metadata, SnapshotId::BOOTSTRAP, (now, now), &kraft_state, [])?;
    host::fs::sync_dir(dir)
}

fn write_bootstrap(dir: &Path, records: &[Bytes], now: Timestamp) -> io::Result<()> {
    let no_timestamp = Timestamp(0);
    let encoded = records.iter().cloned();
    let temporary = dir.join(format!("{BOOTSTRAP_FILE}.tmp"));
    snapshot::write_file(
        &temporary,
        SnapshotId::BOOTSTRAP.epoch,
        (no_timestamp, now),
        &KraftState::default(),
        encoded,
    )?;
    host::fs::rename(&temporary, dir.join(BOOTSTRAP_FILE))?;
    host::fs::sync_dir(dir)
}

/// Checks that a directory belongs to this cluster and node.
pub(crate) fn check(
    dir: &Path,
    found: &MetaProperties,
    cluster_id: &ClusterId,
    node_id: NodeId,
) -> Result<(), FormatError> {
    if found.cluster_id != *cluster_id {
        let (found, expected) = (found.cluster_id.clone(), cluster_id.clone());
        return Err(FormatError::OtherCluster { dir: dir.to_owned(), found, expected });
    }
    if found.node_id != node_id {
        return Err(FormatError::OtherNode { dir: dir.to_owned(), found: found.node_id, expected: node_id });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::DirectoryId;
    use model::batch::Batches;

    use super::*;
    use crate::files::control::Endpoint;

    /// The timestamp in `testdata/kafka-4.3.1-voters.checkpoint`, which Apache Kafka wrote.
    const NOW: Timestamp = Timestamp(0x1a2_0b9c_90fd);

    fn what(dir: &Path, standalone: bool) -> Format {
        let endpoint = Endpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port: 29093 };
        Format {
            cluster_id: ClusterId("MkU3OEVBNTcwNTJENDM2Qg".into()),
            node_id: NodeId(7),
            log_dirs: vec![dir.join("a"), dir.join("b")],
            metadata_log_dir: None,
            voters: if standalone { InitialVoters::Standalone(endpoint) } else { InitialVoters::Static },
            ignore_formatted: false,
            features: Vec::new(),
            credentials: Vec::new(),
        }
    }

    /// Returns the batches without the header fields that differ from run to run: the checksum and the two timestamps.
    fn timeless(bytes: &[u8]) -> Vec<Vec<u8>> {
        let strip = |batch: &[u8]| [&batch[..17], &batch[21..27], &batch[43..]].concat();
        Batches::new(bytes).map(|batch| strip(batch.unwrap().bytes())).collect()
    }

    #[test]
    fn a_directory_is_formatted_byte_for_byte_as_apache_kafka_does() {
        let dir = tempfile::tempdir().unwrap();
        let features = vec![("metadata.version".to_owned(), 30)];
        let lines = format(&Format { features, ..what(dir.path(), true) }, NOW).unwrap();
        let (a, b) = (dir.path().join("a"), dir.path().join("b"));
        let expected = [("dynamic metadata voter directory", &a), ("data directory", &b)]
            .map(|(kind, dir)| format!("Formatting {kind} {} with metadata.version 4.3-IV0.", dir.display()));
        assert_eq!(lines, expected);

        let bootstrap = include_bytes!("../testdata/kafka-4.3.1-bootstrap.checkpoint");
        for dir in [&a, &b] {
            assert_eq!(timeless(&host::fs::read(dir.join(BOOTSTRAP_FILE)).unwrap()), timeless(bootstrap));
        }
        let meta = MetaProperties::read(&a).unwrap().unwrap();
        assert_ne!(meta.directory_id, MetaProperties::read(&b).unwrap().unwrap().directory_id);
        let kafka_directory_id: DirectoryId = "Ou_g5_SlSPWt8nAMT5WQMQ".parse().unwrap();
        let voters = host::fs::read(a.join(METADATA_DIR).join(SnapshotId::BOOTSTRAP.file_name())).unwrap();
        let at = voters.windows(16).position(|w| w == meta.directory_id.unwrap().as_bytes()).unwrap();
        let voters = [&voters[..at], kafka_directory_id.as_bytes(), &voters[at + 16..]].concat();
        assert_eq!(timeless(&voters), timeless(include_bytes!("../testdata/kafka-4.3.1-voters.checkpoint")));
        assert!(!host::fs::exists(b.join(METADATA_DIR)));
    }

    #[test]
    fn formatting_for_a_static_quorum_writes_no_bootstrap_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let lines = format(&what(dir.path(), false), NOW).unwrap();
        assert!(lines.first().unwrap().starts_with("Formatting metadata directory "), "{lines:?}");
        assert!(!host::fs::exists(dir.path().join("a").join(METADATA_DIR)));
    }

    #[test]
    fn a_formatted_directory_is_not_formatted_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut what = what(dir.path(), true);
        format(&what, NOW).unwrap();
        assert!(matches!(format(&what, NOW), Err(FormatError::AlreadyFormatted(_))));
        what.ignore_formatted = true;
        assert_eq!(format(&what, NOW).unwrap(), ["All of the log directories are already formatted."]);
        what.log_dirs.push(dir.path().join("c"));
        assert_eq!(format(&what, NOW).unwrap().len(), 1);
        let other = Format { node_id: NodeId(8), ..what.clone() };
        assert!(matches!(format(&other, NOW), Err(FormatError::OtherNode { .. })));
        let other = Format { cluster_id: ClusterId("x".into()), ..what };
        assert!(matches!(format(&other, NOW), Err(FormatError::OtherCluster { .. })));
    }

    #[test]
    fn allowed_and_default_feature_levels_depend_on_the_metadata_version() {
        let dir = tempfile::tempdir().unwrap();
        let mut what = what(dir.path(), false);
        what.features = vec![("metadata.version".into(), 22), ("eligible.leader.replicas.version".into(), 1)];
        let error = format(&what, NOW).unwrap_err().to_string();
        assert!(error.ends_with("depends on metadata.version level 23"), "{error}");

        what.features.pop();
        format(&what, NOW).unwrap();
        let records = crate::voter::activation::bootstrap(&dir.path().join("a")).unwrap();
        assert_eq!((records.len(), features::level_of(&records, "group.version")), (2, Some(1)), "{records:?}");
    }

    #[test]
    fn unsupported_feature_levels_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let with = |feature: &str, level| Format { features: vec![(feature.into(), level)], ..what(dir.path(), true) };
        for (feature, level, message) in [
            ("group.version", 9, "feature group.version has no level 9: its levels are 0 to 1"),
            ("x", 1, "feature x has no level 1: there is no such feature, only metadata.version, "),
        ] {
            let error = format(&with(feature, level), NOW).unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
        }
        assert!(matches!(format(&with("kraft.version", 0), NOW), Err(FormatError::KraftVersion(0))));
        let lines = format(&with("metadata.version", 25), NOW).unwrap();
        assert!(lines.iter().all(|line| line.ends_with("metadata.version 4.0-IV3.")), "{lines:?}");
    }
}
