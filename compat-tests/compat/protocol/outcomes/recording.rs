//! Apache Kafka's counts. A line has the name of a row, a checksum of its definition, and the counts.

use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

use super::counts::Counts;
use super::row::Row;
use super::{RECORDING, table};
use crate::recorded;

const FILE: &str = "outcomes";

static WRITING: Mutex<()> = Mutex::new(());

fn prefix(row: &Row) -> String {
    format!("{} | {:08x} | ", row.name, crc32c::crc32c(row.definition().as_bytes()))
}

fn counts_in<'a>(text: &'a str, row: &Row) -> Option<&'a str> {
    let prefix = prefix(row);
    text.lines().find_map(|line| line.strip_prefix(&prefix))
}

pub fn read(row: &Row) -> Result<Counts> {
    let advice = || format!("the row is new or has changed: run `cargo x compat --record '{RECORDING}{}'`", row.name);
    Counts::parse(counts_in(&recorded::read(FILE)?, row).with_context(advice)?)
}

/// Replaces the line of a row, and drops those of rows that have changed or are gone.
pub fn write(renewed: &Row, counts: &Counts) -> Result<()> {
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let all = format!("{}{counts}\n{}", prefix(renewed), recorded::read(FILE)?);
    let mut text = String::new();
    for row in table::rows() {
        if let Some(counts) = counts_in(&all, &row) {
            text += &format!("{}{counts}\n", prefix(&row));
        }
    }
    recorded::write(FILE, &text)
}
