//! The first start of a node, its memory when idle, and restarts with many partitions.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::contender::{Contender, Running, Site};
use super::plan::Plan;
use super::sheet::{A_TENTH, A_TWENTIETH, Sheet, Unit};
use super::throughput;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin, frames};
use crate::wait::{self, ready_if};

const TOPICS: [&str; 2] = ["many-0", "many-1"];
/// Number of partitions of each topic.
const EACH: i32 = 100;
/// Number of records in each partition.
const RECORDS: usize = 16;
/// The time after the start at which a node counts as idle.
const CALM: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(60);

/// Measures a new node of each contender in each round.
///
/// # Errors
/// A node does not start, or has lost records.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for _ in 0..plan.rounds {
        for contender in contenders {
            starts(dir, *contender, sheet).with_context(|| contender.text())?;
            std::fs::remove_dir_all(dir)?;
        }
    }
    Ok(())
}

fn starts(dir: &Path, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    let node = Site::new(contender, dir, &[])?.start()?;
    pause::until(node.process.started(), node.ready + CALM);
    sheet.add("memory idle", Unit::Mib, A_TENTH, contender, node.resident_mib()?);
    let mut add = |title: &str, took: Duration| {
        sheet.add(title, Unit::Milliseconds, A_TWENTIETH, contender, took.as_secs_f64() * 1000.0);
    };
    add("start, empty directory", node.ready);
    fill(&node)?;
    let (site, _) = node.stop()?;
    let node = site.start()?;
    add("start after SIGTERM, 200 partitions, all serving", served(&node)?);
    let node = node.kill().start()?;
    add("start after SIGKILL, 200 partitions, all serving", served(&node)?);
    Ok(())
}

fn fill(node: &Running) -> Result<()> {
    let mut connection = Connection::open(&node.address())?;
    let batch = throughput::filled(RECORDS)?;
    let batches: Vec<(i32, &[u8])> = (0..EACH).map(|partition| (partition, batch.as_slice())).collect();
    for topic in TOPICS {
        admin::create(&mut connection, topic, EACH)?;
        let (_, results) = frames::decode_produce(connection.exchange(frames::produce(topic, -1, &batches)?)?)?;
        ensure!(results.iter().all(|(_, code, _)| *code == 0), "Produce returned {results:?}");
    }
    Ok(())
}

/// Returns the time from the start of the process until ListOffsets returns the right end offset for every partition.
fn served(node: &Running) -> Result<Duration> {
    let waited = Stopwatch::start();
    let mut connection = Connection::open(&node.address())?;
    for topic in TOPICS {
        wait::until(TIMEOUT.saturating_sub(waited.elapsed()), || {
            let ends = admin::end_offsets(&mut connection, topic, EACH)?;
            ready_if!(ends.iter().all(|end| *end == Some(RECORDS as i64)), "{topic}: wrong end offsets {ends:?}")
        })?;
    }
    Ok(node.process.started().elapsed())
}
