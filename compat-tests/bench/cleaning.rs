//! The compaction of one large segment, whose keys are random and fit into the offset map.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::contender::{self, Contender, Running};
use super::load;
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::Sheet;
use crate::kit::{Layout, stopwatch};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin, frames};
use crate::wait::{self, ready_if};

/// About 16 KiB.
const RECORDS_PER_BATCH: u64 = 128;
/// The most records that fit into one segment, and whose keys fit into an offset map of the default size.
const MAX_RECORDS: u64 = 4 << 20;
/// The timestamp of the records. It is so old that a record with the current time rolls the segment.
const LONG_AGO: i64 = 1_700_000_000_000;
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
const TIMEOUT: Duration = Duration::from_secs(600);

/// # Errors
/// A broker fails, or does not compact the segment.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let batches = batches((plan.bytes / 256).min(MAX_RECORDS))?;
    let layout = Layout::default().with("log.cleaner.backoff.ms", "100");
    let mut topics = (0..).map(|number| format!("compaction-{number}"));
    contender::on_new_nodes(dir, &layout, contenders, |node| {
        settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
            let usage = compact(node, &topics.next().unwrap_or_default(), &batches)?;
            load::add_rates("compacted records", &usage, node.site.name, sheet);
            Ok(usage)
        })
    })
}

/// Returns batches with values of 100 bytes. Compaction removes about half of the records.
fn batches(records: u64) -> Result<Vec<Vec<u8>>> {
    let mut dice = Dice::new(0);
    let keys = records * 5 / 8;
    let mut batches = Vec::new();
    for _ in 0..records / RECORDS_PER_BATCH {
        let record = |_| {
            let key = format!("account-{:08}", dice.next_u64() % keys).into_bytes();
            NewRecord { timestamp: LONG_AGO, key, value: Some(vec![7; 100]) }
        };
        batches.push(encode_batch(&Vec::from_iter((0..RECORDS_PER_BATCH).map(record)), OPTIONS)?);
    }
    Ok(batches)
}

/// Fills a new topic, and measures from the change of its `cleanup.policy` until its first segment has shrunk.
fn compact(node: &Running, topic: &str, batches: &[Vec<u8>]) -> Result<Usage> {
    let mut connection = Connection::open(&node.address())?;
    admin::create_with(&mut connection, topic, 1, &[("retention.ms", "-1")])?;
    let last = NewRecord { timestamp: i64::try_from(stopwatch::now_ms())?, key: b"last".to_vec(), value: None };
    for batch in batches.iter().chain([&encode_batch(&[last], OPTIONS)?]) {
        let (_, parts) = frames::decode_produce(connection.exchange(frames::produce(topic, -1, &[(0, batch)])?)?)?;
        ensure!(matches!(parts[..], [(_, 0, _)]), "a batch was refused: {parts:?}");
    }
    let log_dir = node.site.log_dir().context("the broker has no log directory")?;
    let segment = log_dir.join(format!("{topic}-0/{:020}.log", 0));
    let written: u64 = batches.iter().map(|batch| batch.len() as u64).sum();
    ensure!(std::fs::metadata(&segment)?.len() == written, "the first segment should have all batches but the last");
    rustix::fs::sync();
    let meter = Meter::start([&node.process])?;
    admin::alter(&mut connection, topic, &[("cleanup.policy", "compact")])?;
    wait::until(TIMEOUT, || {
        // The file is missing for a moment while it is replaced.
        let has_shrunk = std::fs::metadata(&segment).is_ok_and(|file| file.len() < written);
        ready_if!(has_shrunk, "{topic} is not compacted")
    })?;
    let usage = meter.read((batches.len() as u64 * RECORDS_PER_BATCH) as f64)?;
    node.delete_topic(topic)?;
    Ok(usage)
}
