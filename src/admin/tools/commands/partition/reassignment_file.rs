//! The JSON files of `ReassignPartitionsCommand`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use planning::plan::Move;
use serde::{Deserialize, Serialize};
use sorting::Collect as _;

use super::log_dirs::DirMove;
use crate::frame::error::ToolError;
use crate::queries::partition::state::PartitionState;

/// The replicas of partitions, in the format of `--reassignment-json-file`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReassignmentFile {
    // Input files may omit the version. The generated JSON schema still requires it, because the tool's output always
    // includes it.
    #[serde(default = "default_version")]
    #[cfg_attr(test, schemars(!default))]
    version: i32,
    partitions: Vec<Assignment>,
}

fn default_version() -> i32 {
    1
}

/// The replicas of a partition.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Assignment {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    /// A log directory for each replica, or `any`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    log_dirs: Vec<String>,
}

impl ReassignmentFile {
    /// Builds a file from a plan. `side` selects the old or the new replicas of each move.
    pub fn new<'a>(plan: &'a [Move], side: impl Fn(&'a Move) -> &'a [i32]) -> Self {
        let assignment = |planned: &'a Move| Assignment {
            topic: planned.topic.clone(),
            partition: planned.partition,
            replicas: side(planned).to_vec(),
            log_dirs: Vec::new(),
        };
        Self { version: 1, partitions: plan.iter().map(assignment).collect() }
    }

    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read, is invalid, or lists a partition twice.
    pub fn read(path: &Path) -> Result<Self, ToolError> {
        let text = crate::frame::input::text(path)?;
        let file: Self = serde_json::from_str(&text).map_err(|error| ToolError::file(path, error))?;
        file.check().map_err(|reason| ToolError::file(path, reason))?;
        Ok(file)
    }

    fn check(&self) -> Result<(), String> {
        if self.version != 1 {
            return Err(format!("version {} is not supported", self.version));
        }
        let mut seen = BTreeSet::new();
        for Assignment { topic, partition, replicas, log_dirs } in &self.partitions {
            if !seen.insert((topic, partition)) {
                return Err(format!("{topic}-{partition} is listed twice"));
            }
            if replicas.is_empty() || replicas.iter().collect_set().len() < replicas.len() {
                return Err(format!("{topic}-{partition} has no replicas, or lists a broker twice"));
            }
            if !log_dirs.is_empty() && log_dirs.len() != replicas.len() {
                return Err(format!("{topic}-{partition}: log_dirs must have one entry per replica"));
            }
        }
        Ok(())
    }

    /// Returns the names of the topics.
    pub fn topics(&self) -> Vec<String> {
        self.partitions.iter().map(|it| it.topic.clone()).collect_set().into_iter().collect()
    }

    /// Returns a log directory move for each `log_dirs` entry other than `any`.
    pub fn dir_moves(&self) -> Vec<DirMove> {
        let moves_of = |it: &Assignment| -> Vec<DirMove> {
            let dirs = it.replicas.iter().zip(&it.log_dirs).filter(|(_, dir)| *dir != "any");
            let dir_move = |(broker, dir): (&i32, &String)| DirMove {
                topic: it.topic.clone(),
                partition: it.partition,
                broker: *broker,
                log_dir: dir.clone(),
            };
            dirs.map(dir_move).collect()
        };
        self.partitions.iter().flat_map(moves_of).collect()
    }

    /// Returns a plan that moves each partition from its current replicas to those in the file.
    ///
    /// # Errors
    /// A partition does not exist.
    pub fn plan(self, current: &[PartitionState]) -> Result<Vec<Move>, ToolError> {
        let current: BTreeMap<(&str, i32), &PartitionState> =
            current.iter().map(|it| ((it.topic.as_str(), it.partition), it)).collect_map();
        let to_move = |assignment: Assignment| {
            let Assignment { topic, partition, replicas, .. } = assignment;
            let found = current.get(&(topic.as_str(), partition));
            let found = found.ok_or_else(|| ToolError::Usage(format!("{topic}-{partition} does not exist")))?;
            Ok(found.move_to(replicas))
        };
        self.partitions.into_iter().map(to_move).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::ReassignmentFile;

    fn check(partitions: &str) -> Result<(), String> {
        let text = format!(r#"{{"version":1,"partitions":[{partitions}]}}"#);
        serde_json::from_str::<ReassignmentFile>(&text).map_err(|error| error.to_string())?.check()
    }

    #[test]
    fn duplicate_partitions_and_replicas_are_rejected() {
        let one = r#"{"topic":"a","partition":0,"replicas":[1,2],"log_dirs":["any","any"]}"#;
        assert_eq!(check(one), Ok(()));
        assert_eq!(check(&format!("{one},{one}")), Err("a-0 is listed twice".to_owned()));
        assert!(check(r#"{"topic":"a","partition":0,"replicas":[1,1]}"#).unwrap_err().contains("a broker twice"));
    }

    #[test]
    fn the_version_is_optional() {
        let text = r#"{"partitions":[{"topic":"a","partition":0,"replicas":[1]}]}"#;
        assert_eq!(serde_json::from_str::<ReassignmentFile>(text).unwrap().check(), Ok(()));
    }
}
