//! Verifies the log, index and snapshot files of a log directory with Kafka's DumpLogSegments, or with
//! `ottla log verify` where there is no Java.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::kit::dump_log::{self, Compacted};
use crate::kit::{Tools, programs};

/// Number of files in one call of the tool.
const AT_ONCE: usize = 50;

/// Runs DumpLogSegments on the log directory. An offset gap is accepted in two places: where the cleaner's checkpoint
/// shows that the log was compacted, and anywhere in the topics of `also_compacted`. Each of its entries is a topic
/// name and a partition count.
///
/// # Errors
/// The tool reports a fault; the error quotes that line of the output.
pub fn all(log_dir: &Path, also_compacted: &[(&str, i32)], with_java: bool) -> Result<String> {
    if !with_java {
        return Ok(programs::ottla(&["log", "verify", &log_dir.to_string_lossy()], &[])?.ok()?.trim().to_owned());
    }
    let mut files = Vec::new();
    for partition in std::fs::read_dir(log_dir)? {
        let partition = partition?.path();
        // Skip deleted partitions (`-delete`) and those being moved (`-future`): their indexes are never read.
        let is_current = partition.extension().is_none_or(|ext| {
            !ext.to_string_lossy().ends_with("-delete") && !ext.to_string_lossy().ends_with("-future")
        });
        if partition.is_dir() && is_current && !partition.ends_with("__cluster_metadata-0") {
            for file in std::fs::read_dir(&partition)? {
                files.push(file?.path());
            }
        }
    }
    files.sort();
    let files_with = |extensions: &[&str]| -> Vec<PathBuf> {
        let fits = |path: &&PathBuf| path.extension().is_some_and(|ext| extensions.iter().any(|it| ext == *it));
        files.iter().filter(fits).cloned().collect()
    };
    let compacted =
        also_compacted.iter().fold(Compacted::of([log_dir])?, |all, (topic, partitions)| all.and(topic, *partitions));
    let tools = Tools::default();
    let (logs, indexes) = (files_with(&["log"]), files_with(&["index", "timeindex", "txnindex", "snapshot"]));
    ensure!(!logs.is_empty(), "no logs in {}", log_dir.display());
    // Make three passes: read the records of the segments, sanity-check the indexes, then dump the indexes and
    // snapshots.
    for (files, flags) in [(&logs, &["--deep-iteration"][..]), (&indexes, &["--index-sanity-check"]), (&indexes, &[])] {
        for chunk in files.chunks(AT_ONCE) {
            let list: Vec<String> = chunk.iter().map(|path| path.display().to_string()).collect();
            let list = list.join(",");
            let output = tools.run(dump_log::MAIN, &[flags, &["--files", &list]].concat())?;
            let text = format!("{}{}", output.stdout, output.stderr);
            let fault = dump_log::faults(&text, &compacted).first().copied();
            ensure!(output.status == 0 && fault.is_none(), "DumpLogSegments {flags:?}: {}", fault.unwrap_or(&text));
        }
    }
    Ok(format!("DumpLogSegments accepted {} segments and {} index and snapshot files", logs.len(), indexes.len()))
}
