//! The manifest of a backup. Every later release must be able to read what is declared here.
//!
//! ```text
//! manifest.json          written last, so a folder without it is an incomplete backup
//! manifest.crc32c        the checksum of manifest.json, as eight hexadecimal digits
//! topics/orders/0.log    the batches of partition 0, with the offsets that they had in the topic
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use model::batch::crc32c;
use serde::{Deserialize, Serialize};

use crate::frame::error::ToolError;
use crate::queries::configs::Configs;
use crate::queries::schema::transfer::TopicSchemas;

/// Raise this number if an earlier release would restore a new backup wrongly.
pub const VERSION: u64 = 1;

const FILE: &str = "manifest.json";

const CHECKSUM_FILE: &str = "manifest.crc32c";

#[derive(Debug, Deserialize, Serialize)]
pub struct Manifest {
    pub version: u64,
    /// When the backup began, in milliseconds since the Unix epoch.
    pub created_at_ms: i64,
    pub topics: Vec<StoredTopic>,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct StoredTopic {
    #[serde(flatten)]
    pub outline: Outline,
    /// The files, in the order of their partitions.
    pub partitions: Vec<StoredPartition>,
}

/// All that travels with the records of a topic.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Outline {
    pub name: String,
    pub partition_count: i32,
    pub replication_factor: i16,
    /// The configs that are set on the topic itself.
    pub configs: Configs,
    /// The brokers' defaults that decide which records the topic keeps and accepts.
    pub inherited_configs: Configs,
    pub groups: Vec<GroupOffsets>,
    pub schemas: TopicSchemas,
}

impl Outline {
    /// Returns the value that is in effect for the topic.
    pub fn config(&self, key: &str) -> Option<&String> {
        self.configs.get(key).or(self.inherited_configs.get(key))
    }
}

/// The offsets of a group in one topic.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct GroupOffsets {
    pub name: String,
    /// True for a share group, whose offsets are its start offsets.
    pub is_share: bool,
    /// Pairs of a partition and an offset.
    pub offsets: Vec<(i32, i64)>,
}

/// The file of a partition.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct StoredPartition {
    /// The first offset of the range that was read.
    pub start_offset: i64,
    /// The offset after that range.
    pub end_offset: i64,
    pub records: u64,
    /// The length of the file.
    pub bytes: u64,
    /// The checksum of the whole file. Those of its batches do not cover their offsets.
    pub crc32c: u32,
    /// The size that the batches had in the topic.
    pub log_bytes: u64,
    /// The time from which retention counts the age of the oldest batch; null if no batch has a timestamp.
    pub oldest_timestamp_ms: Option<i64>,
}

impl Manifest {
    /// Writes the manifest durably, which completes the backup.
    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        for (name, content) in [(CHECKSUM_FILE, checksum(text.as_bytes())), (FILE, text)] {
            host::fs::write_atomically(dir.join(name), content.as_bytes())?;
            host::fs::close_to_others(dir.join(name))?;
        }
        Ok(())
    }

    /// Reads and checks the manifest in a folder.
    pub fn read(dir: &Path) -> Result<Self, ToolError> {
        std::fs::read_dir(dir).map_err(|error| ToolError::file(dir, error))?;
        let path = dir.join(FILE);
        if !host::fs::exists(&path) {
            return Err(ToolError::file(dir, format!("it has no {FILE}, so it is no backup, or an incomplete one")));
        }
        let read = |path: &Path| std::fs::read(path).map_err(|error| ToolError::file(path, error));
        let damaged = |reason: &dyn std::fmt::Display| ToolError::file(&path, format!("it is damaged: {reason}"));
        let bytes = read(&path)?;
        let fields: BTreeMap<String, serde_json::Value> = serde_json::from_slice(&bytes).map_err(|it| damaged(&it))?;
        // Look at the version first, because a later version may have another kind of checksum.
        if let Some(version) = fields.get("version").and_then(serde_json::Value::as_u64)
            && version > VERSION
        {
            return Err(ToolError::file(
                &path,
                format!("it has version {version}, which needs a later release of ottla"),
            ));
        }
        if read(&dir.join(CHECKSUM_FILE))? != checksum(&bytes).as_bytes() {
            return Err(damaged(&format!("it does not match {CHECKSUM_FILE}")));
        }
        let manifest: Self = serde_json::from_slice(&bytes).map_err(|error| damaged(&error))?;
        for StoredTopic { outline, partitions } in &manifest.topics {
            // The name becomes a part of a path.
            super::topic_name(&outline.name).map_err(|reason| damaged(&reason))?;
            if usize::try_from(outline.partition_count) != Ok(partitions.len()) {
                return Err(damaged(&format!("it lacks partitions of {}", outline.name)));
            }
            let is_range = |it: &StoredPartition| 0 <= it.start_offset && it.start_offset <= it.end_offset;
            let mut group_offsets = outline.groups.iter().flat_map(|group| &group.offsets);
            let has_partitions = group_offsets.all(|(index, _)| (0..outline.partition_count).contains(index));
            if !partitions.iter().all(is_range) || !has_partitions {
                return Err(damaged(&format!("it has impossible offsets for {}", outline.name)));
            }
        }
        Ok(manifest)
    }
}

fn checksum(bytes: &[u8]) -> String {
    format!("{:08x}\n", crc32c(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_with_a_right_checksum_must_still_make_sense() {
        let dir = tempfile::tempdir().unwrap();
        for (name, start_offset, group_partition, cause) in [
            ("../t", 0, 0, "name is invalid"),
            ("t", 9, 0, "impossible offsets"),
            ("t", i64::MIN, 0, "impossible offsets"),
            ("t", 0, 1, "impossible offsets"),
        ] {
            let group = GroupOffsets { name: "g".to_owned(), is_share: false, offsets: vec![(group_partition, 0)] };
            let outline =
                Outline { name: name.to_owned(), partition_count: 1, groups: vec![group], ..Outline::default() };
            let partitions = vec![StoredPartition { start_offset, end_offset: 5, ..StoredPartition::default() }];
            let topics = vec![StoredTopic { outline, partitions }];
            Manifest { version: VERSION, created_at_ms: 0, topics }.write(dir.path()).unwrap();
            assert!(Manifest::read(dir.path()).unwrap_err().to_string().contains(cause));
        }
    }
}
