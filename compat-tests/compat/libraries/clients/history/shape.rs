//! The batches in a replica's segment files, as one letter each.
//!
//! | letter | batch |
//! |---|---|
//! | `r` | has records, also at its last offset |
//! | `t` | is thinned: it has records, but compaction has removed its last one |
//! | `h` | is only a header, without records or a producer |
//! | `p` | is only a header, and has a producer |
//! | `m` | is a transaction marker |
//! | `s` | is the stop record of a mirror |
//!
//! Each segment is in brackets. So `[rhh][h][r]` has two empty batches in a row, and then one alone in its segment.

use std::fmt;
use std::path::Path;

use anyhow::Result;

use crate::kit::segments::segments;
use crate::raw::record::{self, StoredBatch};

const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;

/// The batches of each segment of a replica.
pub struct Shape(Vec<Vec<StoredBatch>>);

impl Shape {
    /// Reads a partition's directory. That can fail while the broker writes or compacts.
    pub fn read(partition: &Path) -> Result<Self> {
        let mut batches = Vec::new();
        for path in segments(partition)?.into_values() {
            batches.push(record::read(&std::fs::read(path)?)?);
        }
        Ok(Self(batches))
    }

    pub fn batches(&self) -> impl Iterator<Item = &StoredBatch> {
        self.0.iter().flatten()
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for segment in &self.0 {
            write!(formatter, "[{}]", String::from_iter(segment.iter().map(letter)))?;
        }
        Ok(())
    }
}

fn letter(batch: &StoredBatch) -> char {
    let is_control = batch.attributes & CONTROL != 0;
    match batch.records.last() {
        None if batch.producer.id >= 0 => 'p',
        None => 'h',
        Some(_) if is_control && batch.attributes & TRANSACTIONAL != 0 => 'm',
        Some(_) if is_control => 's',
        Some(last) if last.offset < batch.base + i64::from(batch.last_delta) => 't',
        Some(_) => 'r',
    }
}
