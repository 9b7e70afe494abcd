//! The memory that many connections cost one node.

use std::path::Path;

use anyhow::{Context, Result};

use super::contender::{Contender, Running, Site};
use super::plan::Plan;
use super::sheet::{NOT_MORE, Sheet, Unit};
use super::throughput;
use crate::raw::{Connection, admin, leader};

const TOPIC: &str = "connections";
const COUNT: usize = 10_000;

/// Measures a new node of each contender in each round.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for _ in 0..plan.rounds {
        for contender in contenders {
            let node = Site::new(*contender, dir, &[])?.start()?;
            let mib = added_memory(&node).with_context(|| contender.text())?;
            sheet.add(&format!("{COUNT} connections: added memory"), Unit::Mib, NOT_MORE, *contender, mib);
            node.kill();
            std::fs::remove_dir_all(dir)?;
        }
    }
    Ok(())
}

fn added_memory(node: &Running) -> Result<f64> {
    let batch = throughput::filled(1)?;
    admin::create(&mut Connection::open(&node.address())?, TOPIC, 1)?;
    let before = node.resident_mib()?;
    let mut open = Vec::new();
    while open.len() < COUNT {
        let mut connection = Connection::open(&node.address())?;
        leader::produce(&mut connection, TOPIC, &batch)?;
        open.push(connection);
    }
    Ok(node.resident_mib()? - before)
}
