//! Compacts a log with more keys than the cleaner's offset map can hold. The cleaner must make several passes and stay
//! within a memory limit.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::bench::compaction;
use crate::kit::dump_log::cleaner_offsets;
use crate::kit::segments::active_base;
use crate::kit::{Broker, Kind, Layout, Stopwatch};
use crate::raw::record::Codec;
use crate::raw::{Connection, admin, reader};
use crate::wait::{self, ready_if};

/// The number of distinct keys. Each key is written once, and a quarter of the keys are then overwritten.
const KEYS: u64 = 1_000_000;
const MAP_MIB: u64 = 4;
/// Allowed growth of resident memory: the offset map plus the allocator's per-thread overhead. A cleaner that held all
/// keys at once would need another 24 MiB.
const MAX_GROWTH_MIB: u64 = MAP_MIB + 28;
/// Time limit. The check takes half a minute on an idle machine, and up to ten minutes on a busy one.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Compacts the log, and checks the number of passes, the memory and the keys that are left.
///
/// # Errors
/// The compaction takes more memory than allowed, does not end, or loses a key.
pub fn bounded(kind: Kind, dir: &Path) -> Result<String> {
    let map_bytes = (MAP_MIB << 20).to_string();
    let layout =
        Layout::default().with("log.cleaner.dedupe.buffer.size", &map_bytes).with("log.cleaner.backoff.ms", "50");
    let broker = Broker::start(kind, dir, layout)?;
    let log_dir = broker.node().log_dirs().into_iter().next().context("no log directory")?;
    let mut connection = Connection::open(&broker.address())?;
    compaction::fill(&mut connection, "many", KEYS, Codec::None)?;
    let end = active_base(&log_dir.join("many-0"))?;
    let (before_kib, _) = broker.process().resident_kib()?;
    let since = Stopwatch::start();
    admin::alter(&mut connection, "many", &[("min.cleanable.dirty.ratio", "0")])?;
    let (mut checkpoints, mut peak_kib) = (BTreeSet::new(), before_kib);
    wait::until(TIMEOUT.saturating_sub(since.elapsed()), || {
        peak_kib = peak_kib.max(broker.process().resident_kib()?.0);
        checkpoints.extend(cleaner_offsets(&log_dir).unwrap_or_default().into_values());
        ready_if!(checkpoints.contains(&end), "cleaner at offset {:?} of {end}", checkpoints.last())
    })?;
    let took = since.elapsed();
    // Passes are counted by their cleaner checkpoints, so leave out the initial checkpoint at offset 0.
    checkpoints.remove(&0);
    let growth_mib = peak_kib.saturating_sub(before_kib) / 1024;
    let keys_per_pass = (MAP_MIB << 20) / 24 * 9 / 10;
    ensure!(
        checkpoints.len() as u64 >= KEYS / keys_per_pass,
        "{} keys took only {} passes: {checkpoints:?}",
        KEYS,
        checkpoints.len()
    );
    ensure!(
        kind == Kind::Kafka || growth_mib <= MAX_GROWTH_MIB,
        "resident memory grew by {growth_mib} MiB, but the limit is {MAX_GROWTH_MIB} MiB"
    );
    let mut keys = BTreeSet::new();
    for batch in reader::fetch_all(&mut connection, "many", 0, 0, 8 << 20)? {
        keys.extend(batch.records.into_iter().filter_map(|record| record.key));
    }
    ensure!(keys.len() as u64 == KEYS, "{} of {KEYS} keys are left", keys.len());
    Ok(format!("{} passes took {:.1} s; memory grew by {growth_mib} MiB", checkpoints.len(), took.as_secs_f64()))
}
