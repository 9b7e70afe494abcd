//! Writes numbers to an application's input topic, and reads the application's output topic with `read_committed`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::kit::programs;
use crate::wait::{self, not_yet};

/// Time limit for the expected records to be committed to the output topic.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Time between two reads of a topic that does not have all expected records yet.
const PAUSE: Duration = Duration::from_millis(200);

/// A record of the output topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRecord {
    pub partition: i32,
    pub key: String,
    pub value: String,
}

/// Returns the committed records of a topic, in offset order within each partition.
///
/// # Errors
/// kcat fails.
pub fn committed(address: &str, topic: &str) -> Result<Vec<OutputRecord>> {
    let args = ["-C", "-t", topic, "-o", "beginning", "-e", "-q", "-f", "%p\t%k\t%s\n"];
    let isolation = ["-X", "isolation.level=read_committed"];
    // kcat ends at the first empty response. With the default wait of 500 ms, a busy application would keep it reading.
    let short_wait = ["-X", "fetch.wait.max.ms=10"];
    let text = programs::kcat(address, &[&args[..], &isolation, &short_wait].concat(), b"")?.ok()?;
    let parse_line = |line: &str| -> Result<OutputRecord> {
        let mut parts = line.splitn(3, '\t');
        let mut next = || parts.next().with_context(|| format!("too few fields in kcat's output: {line:?}"));
        Ok(OutputRecord { partition: next()?.parse()?, key: next()?.to_owned(), value: next()?.to_owned() })
    };
    text.lines().map(parse_line).collect()
}

/// Writes the numbers from 0 to `count - 1` to each partition.
///
/// # Errors
/// kcat fails.
pub fn write_numbers(address: &str, topic: &str, partitions: i32, count: usize) -> Result<()> {
    let text: String = (0..count).map(|n| format!("{n}\n")).collect();
    for partition in 0..partitions {
        let args = ["-P", "-t", topic, "-p", &partition.to_string(), "-X", "enable.idempotence=true"];
        programs::kcat(address, &args, text.as_bytes())?.ok()?;
    }
    Ok(())
}

/// Checks that each partition has committed records with the numbers from 0 to `count - 1`, in order.
///
/// # Errors
/// A record is missing, duplicated or out of order.
pub fn check_numbers(address: &str, topic: &str, partitions: i32, count: usize) -> Result<()> {
    let records = committed(address, topic)?;
    for partition in 0..partitions {
        let values = records.iter().filter(|record| record.partition == partition).map(|record| &record.value);
        let found = values.clone().count();
        let wrong = values.zip(0..).find(|(value, n)| **value != n.to_string());
        ensure!(wrong.is_none(), "{topic}-{partition} has a wrong record: (value, expected) = {wrong:?}");
        ensure!(found == count, "{topic}-{partition} has {found} of {count} records");
    }
    Ok(())
}

/// Waits until a topic has at least `count` committed records. `check` runs between polls, and should fail if the
/// application has died.
///
/// # Errors
/// `check` fails, or there are fewer records after the time limit.
pub fn wait_for(address: &str, topic: &str, count: usize, check: impl Fn() -> Result<()>) -> Result<()> {
    wait::until_every(TIMEOUT, PAUSE, || {
        let found = committed(address, topic)?.len();
        if found >= count {
            return Ok(());
        }
        check()?;
        Err(not_yet(format!("{topic} has {found} of {count} records")))
    })
}
