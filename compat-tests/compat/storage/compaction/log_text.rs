//! Formats a compacted log as text, so that two brokers' logs can be compared. The log is read from disk or fetched.

use std::fmt::Write;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::kit::dump_log::cleaner_offsets;
use crate::kit::segments::segments;
use crate::raw::record::{self, StoredBatch};
use crate::raw::{Connection, reader};
use crate::wait::{self, ready_if};

/// Long enough to compact these small logs, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Time range of each cleaner pass, in milliseconds since 1970. A batch's delete horizon depends on the clock, so
/// [`LogText`] does not print it. Instead it prints which pass set the horizon.
pub type Passes = Vec<RangeInclusive<i64>>;

/// Waits until each partition in `expected` is compacted up to exactly the given offset.
///
/// # Errors
/// The wait times out. The error includes the offsets in the cleaner checkpoint.
pub fn wait_cleaned(log_dir: &Path, expected: &[(&str, i64)]) -> Result<()> {
    wait::until(TIMEOUT, || {
        let found = cleaner_offsets(log_dir);
        let is_there = |(partition, offset): &(&str, i64)| {
            found.as_ref().is_ok_and(|found| found.get(*partition).copied() == Some(*offset))
        };
        ready_if!(expected.iter().all(is_there), "expected the cleaner offsets {expected:?}, found {found:?}")
    })
}

/// A partition's log, and how to format it.
pub struct LogText<'a> {
    pub log_dir: &'a Path,
    /// `TOPIC-PARTITION`, the name of the partition's directory.
    pub partition: &'a str,
    pub passes: &'a Passes,
    pub delete_retention_ms: i64,
    /// True to print the actual producer ids, which must then match on both brokers. Otherwise producers are numbered
    /// in order of appearance.
    pub producer_ids: bool,
}

impl LogText<'_> {
    /// Returns every segment with its batches and records, and the names of all files in the partition's directory.
    ///
    /// # Errors
    /// A file is damaged, or a delete horizon matches no cleaner pass.
    pub fn files(&self) -> Result<String> {
        let dir = self.log_dir.join(self.partition);
        let (mut text, mut producers) = (String::new(), Vec::new());
        for (base, path) in segments(&dir)? {
            writeln!(text, "segment {base}")?;
            let bytes = std::fs::read(&path)?;
            for batch in record::read(&bytes).with_context(|| path.display().to_string())? {
                self.batch(&mut text, &batch, &mut producers)?;
            }
            let aborted = std::fs::read(path.with_extension("txnindex")).unwrap_or_default();
            if !aborted.is_empty() {
                writeln!(text, "aborted {aborted:?}")?;
            }
        }
        let mut names: Vec<String> = std::fs::read_dir(&dir)?
            .map(|file| Ok(file?.file_name().to_string_lossy().into_owned()))
            .collect::<Result<_>>()?;
        // Ignore `.deleted` files, which are removed asynchronously.
        names.retain(|name| !name.ends_with(".deleted"));
        names.sort();
        writeln!(text, "{}", names.join(" "))?;
        Ok(text)
    }

    /// Returns the stored batches that have records, in the form of [`LogText::fetched`].
    ///
    /// # Errors
    /// The same as for [`LogText::files`].
    pub fn stored(&self) -> Result<String> {
        let mut batches = Vec::new();
        for (_, path) in segments(&self.log_dir.join(self.partition))? {
            batches.extend(record::read(&std::fs::read(&path)?)?);
        }
        self.with_records(&batches)
    }

    /// Returns the batches with records that a consumer fetches. The text does not show segment boundaries.
    ///
    /// # Errors
    /// The same as for [`LogText::files`], or the connection ends.
    pub fn fetched(&self, connection: &mut Connection, start: i64) -> Result<String> {
        let (topic, partition) = self.partition.rsplit_once('-').context("the name should be TOPIC-PARTITION")?;
        self.with_records(&reader::fetch_all(connection, topic, partition.parse()?, start, 1 << 20)?)
    }

    /// Leaves out the empty batches, because Apache Kafka sends them all to a consumer, and Ottla does not.
    fn with_records(&self, batches: &[StoredBatch]) -> Result<String> {
        let (mut text, mut producers) = (String::new(), Vec::new());
        for batch in batches.iter().filter(|batch| !batch.records.is_empty()) {
            self.batch(&mut text, batch, &mut producers)?;
        }
        Ok(text)
    }

    fn batch(&self, text: &mut String, batch: &StoredBatch, producers: &mut Vec<i64>) -> Result<()> {
        let id = batch.producer.id;
        let known = producers.iter().position(|other| *other == id);
        let number = known.unwrap_or(producers.len());
        if known.is_none() {
            producers.push(id);
        }
        let id = match id {
            -1 => "no producer".to_owned(),
            id if self.producer_ids => format!("producer {id}"),
            _ => format!("producer #{number}"),
        };
        let base_timestamp = match batch.delete_horizon() {
            None => format!("from {}", batch.base_timestamp),
            Some(horizon) => {
                let cleaned_at = horizon - self.delete_retention_ms;
                let pass = self.passes.iter().position(|pass| pass.contains(&cleaned_at));
                let pass =
                    pass.with_context(|| format!("delete horizon {horizon} fits no pass of {:?}", self.passes))?;
                format!("horizon of pass {}", pass + 1)
            }
        };
        writeln!(
            text,
            "  batch {} +{} attributes {:#x} epoch {} {id} epoch {} sequence {} {base_timestamp} to {}: {} records",
            batch.base,
            batch.last_delta,
            batch.attributes,
            batch.leader_epoch,
            batch.producer.epoch,
            batch.producer.sequence,
            batch.max_timestamp,
            batch.records.len()
        )?;
        for it in &batch.records {
            let show = |field: &Option<Vec<u8>>| field.as_ref().map_or("null".to_owned(), |bytes| short(bytes));
            let (key, value) = (show(&it.key), show(&it.value));
            writeln!(text, "    {} at {} {key} = {value} {:?}", it.offset, it.timestamp, it.headers)?;
        }
        Ok(())
    }
}

/// Returns `bytes` as text if they are short and printable. Otherwise returns their length and checksum.
fn short(bytes: &[u8]) -> String {
    let is_plain = bytes.len() <= 40 && bytes.iter().all(u8::is_ascii_graphic);
    match is_plain {
        true => format!("{:?}", String::from_utf8_lossy(bytes)),
        false => format!("{} bytes {:08x}", bytes.len(), crc32c::crc32c(bytes)),
    }
}
