//! The scenario `share`: a member of a share group accepts, releases and rejects records.

use anyhow::{Result, ensure};

use crate::compat::workloads::queues::produce;
use crate::raw::Connection;
use crate::raw::share::{self, Session};

const RECORDS: i64 = 100;

/// Calls `run_program` on a topic with records. Afterwards the group must have only a later record left.
pub fn run(address: &str, topic: &str, run_program: impl FnOnce() -> Result<()>) -> Result<()> {
    let mut connection = Connection::open(address)?;
    share::configure(&mut connection, topic, &[("share.auto.offset.reset", "earliest")])?;
    let id = share::initialize(&mut connection, topic, topic)?;
    produce(&mut connection, topic, (0..RECORDS).map(|offset| format!("job {offset}")))?;
    run_program()?;
    produce(&mut connection, topic, std::iter::once("later".to_owned()))?;
    let left = Session::new(address, (topic, "judge"), (id, 0))?.fetch_some(500)?;
    ensure!(left == [(RECORDS, RECORDS, 1)], "the program has left these records (first, last, deliveries): {left:?}");
    Ok(())
}
