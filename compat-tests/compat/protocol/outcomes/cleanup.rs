//! Loads for compaction and retention.

use anyhow::{Result, ensure};

use super::counts::{Count, Counts};
use super::producer::Producer;
use super::stage::{LEADER, Stage, TOPIC};
use super::{backlog, consumer};
use crate::kit::segments;
use crate::raw::admin;
use crate::raw::leader::{EARLIEST, list_offset};
use crate::wait::eventually;

pub fn compaction(stage: &Stage<'_>, keys: usize, rounds: usize) -> Result<Counts> {
    let mut producer = Producer::new(stage)?;
    for _ in 0..rounds {
        producer.write(keys)?;
    }
    let active = segments::active_base(&stage.partition_dir(LEADER, 0)?)?;
    ensure!(active > 0, "no segment has rolled");
    let before = stage.kib_read()?;
    admin::alter(&mut stage.connect()?, TOPIC, &[("cleanup.policy", "compact")])?;
    eventually("all sealed segments are compacted", || {
        let checkpoint = std::fs::read_to_string(stage.nodes.log_dir(LEADER)?.join("cleaner-offset-checkpoint"))?;
        ensure!(checkpoint.contains(&format!("{TOPIC} 0 {active}\n")), "the checkpoint is {checkpoint:?}");
        Ok(())
    })?;
    let read = stage.kib_read()? - before;
    let counts = consumer::read(stage, &producer.written)?;
    Ok(counts.with(Count::KibRead, read).with(Count::KibKept, stage.kib_kept(LEADER)?))
}

pub fn retention(stage: &Stage<'_>, kib: usize) -> Result<Counts> {
    let written = backlog::write(stage, kib)?.written;
    let half = stage.kib_kept(LEADER)? << 9;
    admin::alter(&mut stage.connect()?, TOPIC, &[("retention.bytes", &half.to_string())])?;
    eventually("segments are deleted", || {
        let start = list_offset(&mut stage.connect()?, TOPIC, EARLIEST)?;
        let first = segments::segments(&stage.partition_dir(LEADER, 0)?)?.into_keys().next();
        ensure!(start > 0 && first == Some(start), "the log starts at {start}, and its files at {first:?}");
        Ok(())
    })?;
    Ok(consumer::read(stage, &written[written.len() / 2..])?.with(Count::KibKept, stage.kib_kept(LEADER)?))
}
