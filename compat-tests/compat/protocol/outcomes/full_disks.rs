//! Loads on a disk that is nearly full, but has room for them.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::consumer;
use super::counts::{Count, Counts};
use super::producer::Producer;
use super::stage::{LEADER, Stage};
use crate::kit::Stopwatch;
use crate::pause;
use crate::wait::eventually;

/// The smallest disk on which Ottla's marks are the usual 1 and 2 %.
pub const DISK_BYTES: u64 = 1_700 << 20;
/// What the topic has before other files fill the disk.
const FIRST_BYTES: usize = 96 << 20;
const FREE_BYTES: u64 = 160 << 20;
const ROUND_BYTES: usize = 8 << 20;
/// A compacted topic waits for the cleaner at this size.
const MAX_KIB: u64 = 205 << 10;

/// Writes the first keys again in each round.
pub fn write_and_read(stage: &mut Stage<'_>, rounds: usize) -> Result<Counts> {
    let mut first = Producer::new(stage)?;
    first.write(FIRST_BYTES / stage.row.record_bytes)?;
    // After a restart, XFS allocates ahead of all active segments at once.
    stage.nodes.stop(LEADER)?;
    let dir = stage.nodes.log_dir(LEADER)?;
    let space = rustix::fs::statvfs(&dir)?;
    let free = space.f_bavail * space.f_frsize;
    let mut filler = Command::new("fallocate");
    filler.args(["-l", &(free - FREE_BYTES).to_string()]).arg(dir.join("other-files"));
    checks::shell::output(filler)?;
    stage.nodes.start_nodes(&[LEADER])?;
    eventually("the topic is served", || stage.committed())?;

    let mut producer = Producer::new(stage)?;
    for _ in 0..rounds {
        producer.write(ROUND_BYTES / stage.row.record_bytes)?;
        pause::until(Stopwatch::start(), Duration::from_millis(500));
        eventually("the cleaner has caught up", || {
            ensure!(stage.kib_kept(LEADER)? < MAX_KIB, "the topic is too large");
            Ok(())
        })?;
    }
    let counts = consumer::read(stage, &first.written)?.only(Count::Lost);
    Ok(counts.with(Count::Refused, first.refused + producer.refused))
}
