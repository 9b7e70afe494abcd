//! Moves replicas between the log directories of a node (AlterReplicaLogDirs) under load, until the node is killed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use kafka_protocol::messages::AlterReplicaLogDirsRequest;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::protocol::StrBytes;
use seed::Dice;

use super::{PARTITIONS, TOPIC};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};

/// Longest time between two requests, in milliseconds.
const MAX_INTERVAL_MS: u64 = 60;

/// A client that requests the moves. It requests none if `dirs` is `None`.
pub struct Moves {
    dirs: Option<Vec<PathBuf>>,
    rng: Dice,
    requested: u64,
    completed: u64,
}

impl Moves {
    pub fn new(dirs: Option<Vec<PathBuf>>, rng: &mut Dice) -> Self {
        Self { dirs, rng: Dice::new(rng.next_u64()), requested: 0, completed: 0 }
    }

    /// Moves partitions back and forth until the elapsed time on `watch` reaches `duration`.
    pub fn until(&mut self, address: &str, watch: Stopwatch, duration: Duration) {
        if let Some(dirs) = self.dirs.clone() {
            // Ignore errors: a broker that is still starting may not respond yet.
            let _ = self.request_moves(&dirs, address, watch, duration);
        }
        pause::until(watch, duration);
    }

    fn request_moves(&mut self, dirs: &[PathBuf], address: &str, watch: Stopwatch, duration: Duration) -> Result<()> {
        let mut connection = Connection::open(address)?;
        let mut targets = vec![None; usize::try_from(PARTITIONS)?];
        while watch.left_of(duration).is_some() {
            let index = self.rng.below(PARTITIONS.unsigned_abs().into());
            let Some(target) = targets.get_mut(usize::try_from(index)?) else { continue };
            let current_dir = dirs.iter().position(|dir| dir.join(format!("{TOPIC}-{index}")).is_dir());
            // Request a move if none is in progress. One time in eight, repeat the request for a move in progress.
            let is_under_way = target.is_some() && *target != current_dir;
            if !is_under_way || self.rng.below(8) == 0 {
                self.completed += u64::from(target.is_some() && *target == current_dir);
                let to = current_dir.map_or(0, |current_dir| (current_dir + 1) % dirs.len());
                let path = dirs.get(to).map(|dir| dir.display().to_string()).unwrap_or_default();
                let topic = AlterReplicaLogDirTopic::default().with_name(admin::name(TOPIC));
                let dir = AlterReplicaLogDir::default()
                    .with_path(StrBytes::from_string(path))
                    .with_topics(vec![topic.with_partitions(vec![i32::try_from(index)?])]);
                connection.call(2, &AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]))?;
                *target = Some(to);
                self.requested += 1;
            }
            let next = watch.elapsed() + Duration::from_millis(self.rng.below(MAX_INTERVAL_MS));
            pause::until(watch, next.min(duration));
        }
        Ok(())
    }

    /// Returns a line of text with the numbers of requested and completed moves.
    pub fn summary(&self) -> String {
        format!("{} moves requested, {} completed", self.requested, self.completed)
    }
}

/// Returns true if the directory holds any partition other than the metadata log.
pub fn has_logs(dir: &Path) -> bool {
    let names = std::fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok).map(|entry| entry.file_name());
    names.into_iter().any(|name| {
        let name = name.to_string_lossy();
        name.rsplit_once('-').is_some_and(|(_, index)| index.parse::<i32>().is_ok()) && !name.starts_with("__cluster")
    })
}
