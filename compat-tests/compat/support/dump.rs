//! Runs Kafka's `DumpLogSegments` over every file that a broker wrote.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use crate::kit::Tools;
use crate::kit::dump_log::{self, Compacted};

/// Checks logs, snapshots and the metadata log, and returns the number of files. Indexes are checked only after a clean
/// shutdown, because both Ottla and Kafka preallocate index files while running. Offset gaps are accepted only where a
/// cleaner checkpoint shows that the partition was compacted.
pub fn dump(tools: &Tools, log_dirs: &[PathBuf], is_clean_shutdown: bool) -> Result<usize> {
    let (mut logs, mut indexes, mut metadata) = (Vec::new(), Vec::new(), Vec::new());
    for dir in log_dirs {
        for file in files(dir)? {
            let is_metadata = file.contains("__cluster_metadata");
            match file.rsplit('.').next() {
                Some("log" | "checkpoint") if is_metadata => metadata.push(file),
                Some("log" | "snapshot" | "txnindex") => logs.push(file),
                // Apache Kafka 4.4.0 leaves these preallocated even after a clean shutdown.
                Some("index" | "timeindex") if is_metadata && std::fs::metadata(&file)?.len() > 10_000_000 => {}
                Some("index" | "timeindex") if is_clean_shutdown => indexes.push(file),
                _ => {}
            }
        }
    }
    if logs.is_empty() || metadata.is_empty() {
        bail!("log files are missing in {log_dirs:?}: found partition files {logs:?}, metadata files {metadata:?}");
    }
    let compacted = Compacted::of(log_dirs.iter().map(PathBuf::as_path))?;
    let check = |flags: &[&str], files: &[String]| check(tools, &compacted, flags, files);
    let offset_indexes: Vec<String> = indexes.iter().filter(|file| file.ends_with(".index")).cloned().collect();
    let logs_of = |topic: &str| -> Vec<String> {
        logs.iter().filter(|file| file.contains(&format!("/{topic}-")) && file.ends_with(".log")).cloned().collect()
    };
    check(&["--deep-iteration", "--print-data-log"], &logs)?;
    check(&["--offsets-decoder", "--deep-iteration"], &logs_of("__consumer_offsets"))?;
    check(&["--transaction-log-decoder", "--deep-iteration"], &logs_of("__transaction_state"))?;
    check(&["--cluster-metadata-decoder", "--deep-iteration"], &metadata)?;
    check(&["--deep-iteration"], &indexes)?;
    check(&["--index-sanity-check"], &indexes)?;
    check(&["--verify-index-only"], &offset_indexes)?;
    Ok(logs.len() + metadata.len() + indexes.len())
}

fn check(tools: &Tools, compacted: &Compacted, flags: &[&str], files: &[String]) -> Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let list = files.join(",");
    let mut args = vec!["--files", &list];
    args.extend(flags);
    let output = tools.run(dump_log::MAIN, &args)?;
    let text = format!("{}\n{}", output.stdout, output.stderr);
    let faults = dump_log::faults(&text, compacted);
    if output.status != 0 || !faults.is_empty() {
        bail!(
            "DumpLogSegments {flags:?} exited with status {} and printed\n{}",
            output.status,
            faults.get(..20).unwrap_or(&faults).join("\n")
        );
    }
    Ok(())
}

/// Returns all files in the partition directories, except those of deleted (`-delete`) and stray (`-stray`) partitions.
fn files(dir: &Path) -> Result<Vec<String>> {
    let mut files = Vec::new();
    for folder in std::fs::read_dir(dir)? {
        let folder = folder?.path();
        let name = folder.to_string_lossy();
        if !folder.is_dir() || name.ends_with("-delete") || name.ends_with("-stray") {
            continue;
        }
        for file in std::fs::read_dir(folder)? {
            files.push(file?.path().display().to_string());
        }
    }
    files.sort();
    Ok(files)
}
