//! Consumers that read from random offsets while the log is compacted continuously.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use seed::Dice;

use crate::crash::compaction::{BROKER, CONFIGS};
use crate::crash::keyed::{self, KEPT, PARTITIONS, TOPIC};
use crate::crash::load::Load;
use crate::crash::{load_faults, run_loads};
use crate::kit::dump_log::cleaner_offsets;
use crate::kit::{Broker, Kind, Layout, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin, reader};

const PRODUCERS: usize = 2;
const READERS: u64 = 4;
/// Minimum number of compactions during the reads.
const PASSES: usize = 20;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Reads until enough compactions have run, and returns a summary.
///
/// # Errors
/// A response is an error, a record is out of order, or the last value of a key is lost.
pub fn beside(kind: Kind, dir: &Path) -> Result<String> {
    let layout = BROKER.iter().fold(Layout::default(), |layout, (key, value)| layout.with(key, value));
    let broker = Broker::start(kind, dir, layout)?;
    let log_dir = broker.node().log_dirs().into_iter().next().context("no log directory")?;
    let address = broker.address();
    let mut connection = Connection::open(&address)?;
    admin::create_with(&mut connection, TOPIC, PARTITIONS, CONFIGS)?;
    let mut loads = (0..PRODUCERS).map(|n| Load::new(KEPT, n, &mut connection)).collect::<Result<Vec<_>>>()?;
    let progress: Vec<_> = loads.iter().map(|load| (load.partition, load.progress())).collect();
    let (stop, reads, passes) = (AtomicBool::new(false), AtomicUsize::new(0), &mut BTreeSet::new());
    let errors = std::thread::scope(|scope| {
        let reader = |n: u64| {
            let (address, progress, stop, reads) = (&address, &progress, &stop, &reads);
            scope.spawn(move || {
                let result = read_until_stopped(address, progress, &mut Dice::new(n), stop, reads);
                stop.store(true, Ordering::Relaxed);
                result.with_context(|| format!("reader {n}"))
            })
        };
        let readers: Vec<_> = (0..READERS).map(reader).collect();
        run_loads(&mut loads, &address, &[1; PRODUCERS], &stop, |stop| {
            let since = Stopwatch::start();
            while passes.len() < PASSES && since.left_of(TIMEOUT).is_some() && !stop.load(Ordering::Relaxed) {
                // Count each new offset in the cleaner checkpoint file as a compaction. Ignore errors: the file may be
                // replaced while it is read.
                passes.extend(cleaner_offsets(&log_dir).unwrap_or_default());
                pause::short();
            }
            stop.store(true, Ordering::Relaxed);
        });
        let joined = readers.into_iter().map(|reader| reader.join().unwrap_or_else(|_| bail!("a reader panicked")));
        joined.filter_map(Result::err).map(|error| format!("{error:#}")).chain(load_faults(&loads)).collect::<Vec<_>>()
    });
    ensure!(errors.is_empty(), "{}", errors.join("; "));
    ensure!(passes.len() >= PASSES, "only {} compactions ran during the reads", passes.len());
    let records: u64 = loads.iter().map(Load::acknowledged).sum();
    Ok(format!("{} reads ran during {} compactions of {records} records", reads.load(Ordering::Relaxed), passes.len()))
}

fn read_until_stopped(
    address: &str,
    progress: &[(i32, Arc<AtomicU64>)],
    rng: &mut Dice,
    stop: &AtomicBool,
    reads: &AtomicUsize,
) -> Result<()> {
    let mut connection = Connection::open(address)?;
    while !stop.load(Ordering::Relaxed) {
        let partition = i32::try_from(rng.below(PARTITIONS.cast_unsigned().into()))?;
        let expected: Vec<(usize, u64)> = (0..)
            .zip(progress)
            .filter(|(_, (load_partition, _))| *load_partition == partition)
            .map(|(producer, (_, acknowledged))| (producer, acknowledged.load(Ordering::Acquire)))
            .collect();
        let end = admin::end_offsets(&mut connection, TOPIC, PARTITIONS)?;
        let end = end.get(usize::try_from(partition)?).copied().flatten().context("the partition has no end offset")?;
        // Start half of the reads at offset 0, so that the last value of every key can be checked. Vary the fetch size:
        // with small fetches, a read spans several compactions.
        let start = if rng.below(2) == 0 { 0 } else { i64::try_from(rng.below(end.unsigned_abs() + 1))? };
        let max_bytes = 1 << (8 + rng.below(10));
        let batches = reader::fetch_all(&mut connection, TOPIC, partition, start, max_bytes)?;
        let seen = keyed::last_records(&batches, false)?;
        if start == 0 {
            for (producer, acknowledged) in expected {
                for (key, n) in keyed::expected(producer, acknowledged) {
                    let last = seen.get(&producer).and_then(|last| last.get(&key)).copied();
                    ensure!(last >= Some(n), "producer {producer}, key {key}: read {last:?}, but {n} was acked");
                }
            }
        }
        reads.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}
