//! Describes the machine and the programs that are measured.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::kit::jars::Release;
use crate::kit::paths;

/// Returns one sentence on one line.
///
/// # Errors
/// The system is not Linux, or a program is missing.
pub fn describe() -> Result<String> {
    let memory_kib: f64 = field("/proc/meminfo", "MemTotal")?.trim_end_matches(" kB").parse()?;
    Ok(format!(
        "{} and Apache Kafka {} on {}; {} cores ({}), {:.0} GiB of memory, Linux {}.",
        version(&paths::ottla()?)?,
        Release::Judge.version(),
        version(Path::new("java"))?,
        std::thread::available_parallelism()?,
        field("/proc/cpuinfo", "model name")?,
        memory_kib / f64::from(1 << 20),
        read("/proc/sys/kernel/osrelease")?.trim().split('-').next().unwrap_or_default(),
    ))
}

fn read(path: &str) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("cannot read {path}"))
}

fn field(path: &str, name: &str) -> Result<String> {
    let text = read(path)?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_once(':'));
    Ok(value.map_or("unknown", |(_, value)| value.trim()).to_owned())
}

fn version(program: &Path) -> Result<String> {
    let output = Command::new(program).arg("--version").output()?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
}
