//! Compares the segments of a copy with those of its source.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use crate::kit::broker::Node;
use crate::kit::segments::segments;
use crate::raw::record::{self, Record, StoredBatch};
use crate::raw::split_batches;

/// The keys of control records.
pub const ABORT: &[u8] = &[0, 0, 0, 0];
pub const END_OF_MIRROR: &[u8] = &[0, 0, 0x4f, 0x6d];
const IS_CONTROL: i16 = 0x20;

/// The complete batches of a replica.
pub struct Log(Vec<Vec<u8>>);

impl Log {
    pub fn read(node: &Node, partition: &str) -> Result<Self> {
        let (dir, mut batches) = (node.log_dirs().pop().context("no log directory")?.join(partition), Vec::new());
        for path in segments(&dir).with_context(|| dir.display().to_string())?.values() {
            batches.extend(split_batches(&std::fs::read(path)?).map(|batch| batch.bytes.to_vec()));
        }
        Ok(Self(batches))
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn batches(&self) -> Result<Vec<StoredBatch>> {
        record::read(&self.0.concat())
    }

    pub fn records(&self) -> Result<BTreeMap<i64, Record>> {
        Ok(self.batches()?.into_iter().flat_map(|batch| batch.records).map(|it| (it.offset, it)).collect())
    }

    pub fn end(&self) -> i64 {
        self.0.last().and_then(|bytes| split_batches(bytes).next()).map_or(0, |batch| batch.base + batch.offsets)
    }

    /// Removes the control batches with this key from the end, and returns their number.
    pub fn strip(&mut self, key: &[u8]) -> Result<usize> {
        let has_key = |batch: &&StoredBatch| {
            batch.attributes & IS_CONTROL != 0 && batch.records.iter().any(|it| it.key.as_deref() == Some(key))
        };
        let count = self.batches()?.iter().rev().take_while(has_key).count();
        self.0.truncate(self.count() - count);
        Ok(count)
    }

    /// Compares all bytes, also offsets and leader epochs.
    pub fn check_prefix_of(&self, source: &Self) -> Result<()> {
        ensure!(self.count() <= source.count(), "it has {} batches, and the source {}", self.count(), source.count());
        for (copy, original) in self.0.iter().zip(&source.0) {
            ensure!(copy == original, "it has {:?} for {:?}", record::read(copy), record::read(original));
        }
        Ok(())
    }

    /// Compares the records that the cleaners of both sides have left.
    pub fn check_common_records(&self, source: &Self) -> Result<()> {
        let (mut copies, originals) = (self.records()?, source.records()?);
        copies.retain(|offset, _| originals.contains_key(offset));
        ensure!(!copies.is_empty(), "it has no record of the source");
        for (offset, copy) in copies {
            ensure!(copy == originals[&offset], "it has {copy:?} for {:?}", originals[&offset]);
        }
        Ok(())
    }
}

pub fn check_gaps(node: &Node, partition: &str) -> Result<()> {
    let log = Log::read(node, partition)?;
    ensure!((log.records()?.len() as i64) < log.end(), "{partition} has all its records");
    Ok(())
}
