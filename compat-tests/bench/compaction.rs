//! Throughput, processor time and memory of log compaction with many keys.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::contender::{Contender, Site};
use super::sheet::{Aim, Sheet, Unit};
use crate::kit::Stopwatch;
use crate::kit::dump_log::cleaner_offsets;
use crate::kit::segments::{active_base, segments};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin, frames};

/// Number of records in a batch.
const BATCH: u64 = 1000;
const TIMEOUT: Duration = Duration::from_secs(600);

/// Measures the compaction of a log with `keys` keys, a quarter of which are written twice. Each round compacts one
/// uncompressed log and one lz4 log.
///
/// # Errors
/// The broker under test (`contender`) fails.
pub fn passes(dir: &Path, keys: u64, rounds: u64, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    let site = Site::new(contender, dir, &[("log.cleaner.backoff.ms", "10")])?;
    let running = site.start()?;
    let log_dir = site.log_dir().context("the broker has no log directory")?;
    let mut connection = Connection::open(&site.address())?;
    for round in 0..rounds {
        for (codec, name) in [(Codec::None, "uncompressed"), (Codec::Lz4, "lz4")] {
            let topic = format!("{name}-{round}");
            fill(&mut connection, &topic, keys, codec)?;
            let folder = log_dir.join(format!("{topic}-0"));
            let end = active_base(&folder)?;
            ensure!(end > 0, "{topic} has only the active segment, which is never compacted");
            let sizes = segments(&folder)?.into_values().map(|path| Ok(path.metadata()?.len()));
            let bytes = sizes.sum::<Result<u64>>()? as f64;
            rustix::fs::sync();
            let (resident, _) = running.process.resident_kib()?;
            let (cpu, watch, mut peak_kib) = (running.process.cpu()?, Stopwatch::start(), resident);
            admin::alter(&mut connection, &topic, &[("min.cleanable.dirty.ratio", "0")])?;
            // Wait until the cleaner's checkpoint reaches the active segment. Retry a failed read: the broker may be
            // replacing the checkpoint file.
            while cleaner_offsets(&log_dir).unwrap_or_default().get(&format!("{topic}-0")) != Some(&end) {
                peak_kib = peak_kib.max(running.process.resident_kib()?.0);
                ensure!(watch.left_of(TIMEOUT).is_some(), "{topic} is not compacted after {TIMEOUT:?}");
                pause::short();
            }
            let (took, cpu) = (watch.elapsed().as_secs_f64(), running.process.cpu()?.saturating_sub(cpu));
            let title = |what: &str| format!("compaction of {keys} keys, {name}{what}");
            sheet.add(&title(""), Unit::MegabytesPerSecond, Aim::AtLeast(1.0), contender, bytes / took / 1e6);
            let cpu = cpu.as_secs_f64() / bytes * (1u64 << 30) as f64;
            sheet.add(&title(", CPU"), Unit::CpuSecondsPerGib, Aim::AtMost(1.0), contender, cpu);
            let peak_mib = peak_kib as f64 / 1024.0;
            sheet.add(&title(", resident at most"), Unit::Mib, Aim::AtMost(1.0), contender, peak_mib);
            admin::delete(&mut connection, &topic)?;
        }
    }
    running.stop()?;
    Ok(())
}

/// Creates a compacted topic with 4 MiB segments, writes each key once, and then overwrites a quarter of the keys. The
/// cleaner skips the topic until the caller lowers `min.cleanable.dirty.ratio` from 1.
///
/// # Errors
/// A request is rejected.
pub fn fill(connection: &mut Connection, topic: &str, keys: u64, codec: Codec) -> Result<()> {
    let configs = [("cleanup.policy", "compact"), ("segment.bytes", "4194304"), ("min.cleanable.dirty.ratio", "1")];
    admin::create_with(connection, topic, 1, &configs)?;
    let every = |step: u64| (0..keys).step_by(usize::try_from(BATCH * step).unwrap_or(usize::MAX));
    for (pass, first) in every(1).map(|first| (1, first)).chain(every(4).map(|first| (2, first))) {
        let records: Vec<NewRecord> = (first..first + BATCH)
            .map(|key| NewRecord {
                timestamp: 1_700_000_000_000,
                key: format!("key-{key:012}").into_bytes(),
                // Use zero-padded random hex digits, so that the values compress to about half their size.
                value: Some(format!("{:032x}", Dice::new(key << 4 | pass).next_u64()).into_bytes()),
            })
            .collect();
        let batch = encode_batch(&records, BatchOptions { codec, producer: None, is_transactional: false })?;
        let response = connection.exchange(frames::produce(topic, -1, &[(0, &batch)])?)?;
        let (_, parts) = frames::decode_produce(response)?;
        ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned {parts:?}");
    }
    Ok(())
}
