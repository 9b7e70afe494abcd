//! `meta.properties`, with the cluster id, node id and directory id of a log directory (`MetaProperties`, KIP-858).

use std::path::Path;

use model::{ClusterId, DirectoryId, NodeId, Timestamp};
use sorting::Collect as _;

use crate::properties;

/// The file's name, in each log directory.
pub const FILE_NAME: &str = "meta.properties";

/// The content of `meta.properties`. Version 1, the KRaft format, is written. Version 0 is read too, because a
/// broker keeps it after a migration from ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The node id.
    pub node_id: NodeId,
    /// The directory id; `None` in files from before Kafka 3.7. A missing id is generated at startup.
    pub directory_id: Option<DirectoryId>,
}

/// An error in reading, parsing or writing `meta.properties`.
#[derive(Debug, thiserror::Error)]
pub enum MetaPropertiesError {
    /// The file cannot be read or written.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The file is not in the format of Java's properties.
    #[error("{FILE_NAME}: {0}")]
    Syntax(config::ConfigError),
    /// The version is not supported.
    #[error("{FILE_NAME} has version {0:?}; only versions 0 and 1 are known")]
    Version(String),
    /// A required key is missing.
    #[error("{FILE_NAME} has no {0}")]
    Missing(&'static str),
    /// A value is malformed.
    #[error("{FILE_NAME} has {key}={value:?}, which is not {expected}")]
    Malformed {
        /// The key.
        key: &'static str,
        /// The value in the file.
        value: String,
        /// The expected type of value.
        expected: &'static str,
    },
}

impl MetaProperties {
    /// Reads `meta.properties` from `dir`. Returns `None` if the directory is not formatted.
    pub fn read(dir: &Path) -> Result<Option<Self>, MetaPropertiesError> {
        match host::fs::read_to_string(dir.join(FILE_NAME)) {
            Ok(text) => Self::parse(&text).map(Some),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns true if a broker that used ZooKeeper has formatted `dir`; false also if the file cannot be read.
    pub fn is_from_zookeeper(dir: &Path) -> bool {
        let text = host::fs::read_to_string(dir.join(FILE_NAME)).unwrap_or_default();
        config::parse_properties(&text).is_ok_and(|pairs| pairs.iter().any(|(key, _)| key == "broker.id"))
    }

    /// Writes `meta.properties` to `dir` atomically. `now` goes into the date comment at the top, as in Java.
    pub fn write(&self, dir: &Path, now: Timestamp) -> Result<(), MetaPropertiesError> {
        host::fs::write_atomically(dir.join(FILE_NAME), self.to_text(now).as_bytes())?;
        // Sync the parent too: the directory itself may have just been created.
        let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
        Ok(host::fs::sync_dir(parent.unwrap_or_else(|| Path::new(".")))?)
    }

    /// Parses the content of the file.
    pub fn parse(text: &str) -> Result<Self, MetaPropertiesError> {
        let found = config::parse_properties(text).map_err(MetaPropertiesError::Syntax)?.collect_map();
        let get = |key: &'static str| found.get(key).ok_or(MetaPropertiesError::Missing(key));
        let version = found.get("version").map_or("0", String::as_str);
        let node_key = match version {
            "0" => "broker.id",
            "1" => "node.id",
            _ => return Err(MetaPropertiesError::Version(version.to_owned())),
        };
        let malformed =
            |key, value: &str, expected| MetaPropertiesError::Malformed { key, value: value.into(), expected };
        let node = get(node_key)?;
        let node_id = node.parse().map(NodeId).map_err(|_| malformed(node_key, node, "a number"))?;
        let directory_id = match found.get("directory.id") {
            Some(id) => Some(id.parse().map_err(|_| malformed("directory.id", id, "a directory's id"))?),
            None => None,
        };
        Ok(Self { cluster_id: ClusterId(get("cluster.id")?.clone()), node_id, directory_id })
    }

    /// Returns the content in the form that Kafka writes.
    pub fn to_text(&self, now: Timestamp) -> String {
        let directory = self.directory_id.map(|id| format!("directory.id={id}\n")).unwrap_or_default();
        let cluster = config::escape_property(&self.cluster_id.0);
        let (date, node) = (properties::java_date(now), self.node_id);
        format!("#\n#{date}\nnode.id={node}\n{directory}version=1\ncluster.id={cluster}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KAFKAS: &str = "#\n#Tue Nov 24 03:32:19 UTC 2026\nnode.id=7\ndirectory.id=Ou_g5_SlSPWt8nAMT5WQMQ\nversion=1\n\
                          cluster.id=MkU3OEVBNTcwNTJENDM2Qg\n";

    #[test]
    fn the_format_matches_kafka() {
        let meta = MetaProperties::parse(KAFKAS).unwrap();
        assert_eq!(meta.node_id, NodeId(7));
        assert_eq!(meta.directory_id, Some("Ou_g5_SlSPWt8nAMT5WQMQ".parse().unwrap()));
        assert_eq!(meta.to_text(Timestamp(1_795_491_139_000)), KAFKAS);
    }

    #[test]
    fn version_0_has_the_node_id_under_another_key() {
        let migrated = KAFKAS.replace("node.id", "broker.id").replace("version=1", "version=0");
        assert_eq!(MetaProperties::parse(&migrated).unwrap(), MetaProperties::parse(KAFKAS).unwrap());
    }

    #[test]
    fn special_characters_in_a_cluster_id_are_escaped() {
        let dir = tempfile::tempdir().unwrap();
        assert!(MetaProperties::read(dir.path()).unwrap().is_none());
        let meta =
            MetaProperties {
                cluster_id: ClusterId(" a=b:c#ü\\\r\n😀".into()), node_id: NodeId(0), directory_id: None
            };
        meta.write(dir.path(), Timestamp(0)).unwrap();
        assert_eq!(MetaProperties::read(dir.path()).unwrap(), Some(meta));
    }

    #[test]
    fn errors_name_the_invalid_key() {
        for (text, message) in [
            ("version=2\n", "has version \"2\""),
            ("node.id=1\n", "has no broker.id"),
            ("version=1\ncluster.id=\\u12\n", "meta.properties: Malformed"),
            ("version=1\nnode.id=1\n", "has no cluster.id"),
            ("version=1\ncluster.id=x\n", "has no node.id"),
            ("version=1\ncluster.id=x\nnode.id=one\n", "node.id=\"one\", which is not a number"),
            ("version=1\ncluster.id=x\nnode.id=1\ndirectory.id=?\n", "which is not a directory's id"),
        ] {
            let error = MetaProperties::parse(text).unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
    }
}
