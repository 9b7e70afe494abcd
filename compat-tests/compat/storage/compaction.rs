//! Log compaction: runs the same workload on Apache Kafka and on the broker under test, and compares the records that
//! remain. Also has Kafka compact what Ottla wrote.

mod beside_kafka;
mod by_kafka;
mod files;
mod log_text;
mod memory;
mod readers;
mod transactions;
mod workload;

use anyhow::{Context, Result, bail, ensure};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::support::dump;
use crate::compat::support::output_comparison::difference;
use crate::kit::{Kind, Layout};

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("compaction of a workload leaves the same records", same_workload),
        Entry::isolated("compaction of transactions leaves the same records", same_transactions),
        Entry::isolated("compaction with concurrent consumers", |harness, name| {
            readers::beside(harness.options.against, &harness.folder(name)?)
        }),
        Entry::isolated("compaction in bounded memory", |harness, name| {
            memory::bounded(harness.options.against, &harness.folder(name)?)
        }),
        Entry::shared_with("compaction by LogCompactionTester, none", "none", tester),
        Entry::shared_with("compaction by LogCompactionTester, zstd", "zstd", tester),
        Entry::isolated("compaction and retention by Kafka of what Ottla wrote", by_kafka::all_work).tier(Tier::All),
        Entry::isolated("compaction by Kafka of corrected offset commits", by_kafka::after_correction).tier(Tier::All),
        Entry::isolated("compaction finds Kafka's headers in the coordinators' batches", by_kafka::same_headers)
            .tier(Tier::All),
        Entry::isolated("compaction of tombstones beside a replica on Kafka", beside_kafka::tombstones).tier(Tier::All),
    ]
}

fn same_workload(harness: &Harness, name: &str) -> Result<String> {
    let start = workload::start()?;
    let (expected, node) = workload::run(Kind::Kafka, &harness.folder(name)?, start)?;
    dump::dump(&harness.tools, &node.log_dirs(), true)?;
    let (actual, node) = workload::run(harness.options.against, &harness.folder(name)?, start)?;
    let files = dump::dump(&harness.tools, &node.log_dirs(), true)?;
    if actual.text != expected.text {
        bail!(
            "the records differ (-: Apache Kafka, +: broker under test)\n{}",
            difference(&expected.text, &actual.text)
        );
    }
    Ok(format!("{} records match Kafka's after three cleaner passes; {files} files checked", actual.records))
}

fn same_transactions(harness: &Harness, name: &str) -> Result<String> {
    let (expected, actual) = transactions::compact_copies(&harness.folder(name)?, harness.options.against)?;
    if actual != expected {
        bail!("the records differ (-: Apache Kafka, +: broker under test)\n{}", difference(&expected, &actual));
    }
    let markers = actual.lines().filter(|line| line.contains("attributes 0x30") || line.contains("attributes 0x70"));
    Ok(format!(
        "{} lines match Kafka's after three cleaner passes; {} are transaction markers",
        actual.lines().count(),
        markers.count()
    ))
}

/// Runs Apache Kafka's `LogCompactionTester`: it updates and deletes many keys and verifies the last value of each.
fn tester(harness: &Harness, _: &str, codec: &str) -> Result<String> {
    let layout = Layout::default()
        .with("log.segment.bytes", "1048576")
        .with("log.cleaner.min.cleanable.ratio", "0.01")
        .with("log.cleaner.backoff.ms", "50");
    harness.with_broker("compacting", layout, |target| {
        let load = ["--messages", "300000", "--duplicates", "10", "--percent-deletes", "10", "--sleep", "2"];
        let args = [&load[..], &["--bootstrap-server", &target.address, "--compression-type", codec]].concat();
        let output = harness.tools.run("org.apache.kafka.tools.LogCompactionTester", &args)?.ok()?;
        ensure!(output.contains("Data verification is completed"), "the tool did not verify the data:\n{output}");
        let produced =
            output.lines().find(|line| line.contains("rows of data produced")).context("row count missing")?;
        let percent_removed =
            produced.rsplit_once('(').and_then(|(_, rest)| rest.split('.').next()?.parse::<u32>().ok());
        ensure!(percent_removed >= Some(20), "too few records were removed: {produced}");
        target.ensure_running()?;
        Ok(produced.to_owned())
    })
}
