//! Verifies which records survive a power cut under load. Uses two topics: one is flushed after every record, and the
//! other has Kafka's default flush policy.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::crash::load::{Load, Workload, raw};
use crate::crash::verify;
use crate::kit::segments;
use crate::raw::{Connection, admin};

const PARTITIONS: i32 = 2;
/// Number of producers per topic. Two of them share the first partition, so that their batches interleave.
const PRODUCERS: usize = 3;

/// A topic that is flushed after every record: each acknowledged record is on disk.
pub const SYNCED: Workload = Workload { topic: "synced", partitions: PARTITIONS, max_batch: 20, make: raw };
/// A topic with Kafka's default flush policy: it is flushed when a segment rolls, and during a controlled shutdown. A power
/// cut may lose acknowledged records, but only from the end of the log.
pub const PLAIN: Workload = Workload { topic: "plain", partitions: PARTITIONS, max_batch: 20, make: raw };

/// Small segments, because most bugs show only after segments have rolled.
const SMALL_SEGMENTS: (&str, &str) = ("internal.segment.bytes", "49152");

/// Producers of both topics, and the offset below which each partition is known to be on disk.
#[derive(Debug, Default)]
pub struct Records {
    pub loads: Vec<Load>,
    on_disk: BTreeMap<(&'static str, i32), i64>,
    /// Number of acknowledged records of [`PLAIN`] that were lost, which is permitted.
    pub lost: u64,
}

impl Records {
    /// Creates a topic and its producers. If a topic with the same name existed before, drops its old producers.
    ///
    /// # Errors
    /// The broker rejects the request.
    pub fn create(&mut self, connection: &mut Connection, workload: Workload) -> Result<()> {
        // Kafka's default is spelled out. Otherwise a single node of Ottla would sync, and leave no torn end to recover.
        let flush_messages = if workload.topic == SYNCED.topic { "1" } else { "9223372036854775807" };
        admin::create_with(
            connection,
            workload.topic,
            PARTITIONS,
            &[SMALL_SEGMENTS, ("flush.messages", flush_messages)],
        )?;
        self.loads.retain(|load| load.topic() != workload.topic);
        self.on_disk.retain(|(topic, _), _| *topic != workload.topic);
        for n in 0..PRODUCERS {
            self.loads.push(Load::new(workload, n, connection)?);
        }
        Ok(())
    }

    /// Returns the number of acknowledged records.
    pub fn acknowledged(&self) -> u64 {
        self.loads.iter().map(Load::acknowledged).sum()
    }

    /// Marks all acknowledged records as written to disk, as after a controlled shutdown.
    pub fn all_on_disk(&mut self) {
        for load in &self.loads {
            let end = load.acks().last().map_or(0, |(_, count, base)| base + i64::try_from(*count).unwrap_or(i64::MAX));
            let known = self.on_disk.entry((load.topic(), load.partition)).or_default();
            *known = end.max(*known);
        }
    }

    /// Marks all records below the active segment as written to disk. Kafka flushes them soon after a segment rolls
    /// (`UnifiedLog.roll`).
    ///
    /// # Errors
    /// A partition has no segment.
    pub fn sealed_on_disk(&mut self, log_dir: &Path) -> Result<()> {
        for load in &self.loads {
            let partition = log_dir.join(format!("{}-{}", load.topic(), load.partition));
            let known = self.on_disk.entry((load.topic(), load.partition)).or_default();
            *known = segments::active_base(&partition)?.max(*known);
        }
        Ok(())
    }

    /// Reads both topics and compares them with the acknowledgements. Every record that is still there counts as
    /// written to disk, so it must survive later power cuts too. Returns the number of records read.
    ///
    /// # Errors
    /// A record is lost, duplicated, at the wrong offset or out of order.
    pub fn check(&mut self, connection: &mut Connection) -> Result<u64> {
        let mut total = 0;
        for workload in [SYNCED, PLAIN] {
            let starts = admin::offsets_at(connection, workload.topic, PARTITIONS, -2)?;
            let starts_at_zero = starts.iter().all(|start| *start == Some(0));
            ensure!(
                starts_at_zero,
                "{}: the log start offsets are {starts:?}, although no record was deleted",
                workload.topic
            );
            for partition in 0..PARTITIONS {
                let found = verify::read(connection, workload.topic, partition)?;
                total += found.len() as u64;
                self.verify_partition(workload, partition, &found)
                    .with_context(|| format!("{}-{partition}", workload.topic))?;
            }
        }
        Ok(total)
    }

    fn verify_partition(&mut self, workload: Workload, partition: i32, found: &[(i64, Vec<u8>)]) -> Result<()> {
        let end = i64::try_from(found.len())?;
        let known = self.on_disk.entry((workload.topic, partition)).or_default();
        ensure!(end >= *known, "the log ends at {end}, but everything below {known} was on disk");
        *known = end;
        let writes_here = |load: &&mut Load| load.topic() == workload.topic && load.partition == partition;
        let mut loads: Vec<&mut Load> = self.loads.iter_mut().filter(writes_here).collect();
        let before: u64 = loads.iter().map(|load| load.acknowledged()).sum();
        if workload.topic == PLAIN.topic {
            loads.iter_mut().for_each(|load| load.forget_from(end));
            let after: u64 = loads.iter().map(|load| load.acknowledged()).sum();
            self.lost += before - after;
        }
        verify::verify_partition(found, &loads.iter().map(|load| &**load).collect::<Vec<_>>())?;
        if workload.topic == PLAIN.topic {
            for load in loads {
                let prefix = format!("{}:", load.number).into_bytes();
                let of_load = found.iter().filter(|(_, value)| value.starts_with(&prefix));
                load.resume_after(&of_load.map(|(offset, _)| *offset).collect::<Vec<_>>());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Verifies a partition with one producer. Three batches with a total of four records are acknowledged; the first
    /// record is known to be on disk.
    fn check(workload: Workload, surviving: &[&str]) -> Result<(u64, u64), String> {
        let load = Load::remembered(workload, 0, 5, vec![(0, 2, 0), (2, 1, 2), (3, 1, 3)]);
        let mut records = Records { loads: vec![load], ..Records::default() };
        records.on_disk.insert((workload.topic, 0), 1);
        let found: Vec<(i64, Vec<u8>)> = (0..).zip(surviving.iter().map(|value| value.as_bytes().to_vec())).collect();
        records.verify_partition(workload, 0, &found).map_err(|error| error.to_string())?;
        Ok((records.lost, records.loads.iter().map(Load::sent).sum()))
    }

    #[test]
    fn a_plain_topic_may_lose_its_last_records_but_a_synced_topic_may_not() {
        let all = ["0:0:", "0:1:", "0:2:", "0:3:", "0:4:"];
        assert_eq!(check(PLAIN, &all[..3]), Ok((1, 3)), "the producer should resume after the surviving records");
        assert_eq!(check(PLAIN, &all), Ok((0, 5)), "an unacknowledged record should be allowed to survive");
        assert_eq!(check(SYNCED, &all[..4]), Ok((0, 5)));
        assert!(check(SYNCED, &all[..3]).is_err_and(|error| error.contains("acknowledged at offset 3")));
        assert!(check(PLAIN, &all[..0]).is_err_and(|error| error.contains("was on disk")));
        assert!(
            check(PLAIN, &all[..1]).is_err_and(|error| error.contains("acknowledged at offset 1")),
            "a partial batch should be detected"
        );
        assert!(check(PLAIN, &["0:0:", "0:1:", "0:3:"]).is_err_and(|error| error.contains("one is lost")));
    }
}
