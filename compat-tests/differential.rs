//! Differential tests: the same requests go to Apache Kafka and to the broker under test, and the decoded responses
//! must be equal. Fixed scripts are compared with recordings of Apache Kafka, the rest with a running one.
//! The parameter `judged` selects the broker under test.

mod authorizer;
mod batches;
pub mod bearer_tokens;
mod client;
mod client_quotas;
mod compare;
mod compression;
mod configs;
mod consumer_groups;
mod controllers;
mod credentials;
mod descriptions;
mod differences;
mod fetches;
mod fixed;
mod generated;
mod groups;
mod headers;
mod invalid_utf8;
mod leaders;
mod normalizer;
mod offsets;
mod producer_ids;
mod produces;
mod quorums;
mod random;
mod recording;
mod records;
mod removed_versions;
pub mod requests;
mod restart;
mod rights;
mod share_fetches;
mod share_groups;
mod startup;
mod streams_groups;
mod three_nodes;
mod topic_lifecycle;
mod topics;
mod transactions;
mod voters;

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};

use crate::kit::{Broker, Kind, Layout, Tools};
pub use compare::difference;
pub use fixed::{SCRIPTS, Script};
pub use generated::{Names, one_of_each_named};
pub use groups::requests as group_requests;

/// Compares broker startup with unusual lines in `server.properties`.
///
/// # Errors
/// A broker does not start, or the brokers behave differently.
pub fn starts(folder: &Path, judged: Kind) -> Result<String> {
    let expected = startup::run(Kind::Kafka, &folder.join("kafka"))?;
    let actual = startup::run(judged, &folder.join("judged"))?;
    let lines = compare::difference(&expected, &actual);
    ensure!(lines.is_empty(), "the startups differ (-: Apache Kafka, +: under test)\n    {}", lines.join("\n    "));
    Ok(format!("{} lines compared", actual.len()))
}

/// Compares seeded random sequences of requests on fresh topics.
///
/// # Errors
/// Responses differ; the error has the shortest sequence that reproduces the difference.
pub fn random_sequences(folder: &Path, judged: Kind) -> Result<String> {
    let expected = Broker::start(Kind::Kafka, &folder.join("kafka"), layout())?;
    let actual = Broker::start(judged, &folder.join("judged"), layout())?;
    random::run(&expected, &actual)
}

/// Compares the records that groups write to `__consumer_offsets`, as Kafka's own tool decodes them.
///
/// # Errors
/// Records differ.
pub fn records(folder: &Path, judged: Kind, tools: &Tools) -> Result<String> {
    let (actual, expected) =
        run_both(folder, judged, streams_groups::layout(layout()), |broker| records::run(broker, tools))?;
    records::compare(&expected, &actual)
}

/// Compares the authorizers of Ottla and Apache Kafka on 100,000 decisions, using random ACLs.
///
/// # Errors
/// A decision differs.
pub fn authorizer(folder: &Path) -> Result<String> {
    authorizer::run(folder, seed::get())
}

/// Returns the configuration of both brokers. It disables time-based retention, and keeps responses reproducible.
fn layout() -> Layout {
    Layout::default()
        .with("log.retention.ms", "-1")
        .with("transaction.state.log.num.partitions", "4")
        .with("offsets.topic.num.partitions", "4")
        // Compute a new assignment as soon as a subscription changes.
        .with("group.consumer.assignment.interval.ms", "0")
}

/// Calls `run` on both brokers in parallel. Returns the result of the broker under test, then that of Apache Kafka.
fn run_both<T: Send>(
    folder: &Path,
    judged: Kind,
    layout: Layout,
    run: impl Fn(Broker) -> Result<T> + Sync,
) -> Result<(T, T)> {
    let start = |kind, name| Broker::start(kind, &folder.join(name), layout.clone());
    let side = |kind, name| run(start(kind, name)?).with_context(|| format!("{name} side"));
    std::thread::scope(|scope| {
        let expected = scope.spawn(|| side(Kind::Kafka, "kafka"));
        let actual = side(judged, "judged");
        let expected = expected.join().map_err(|_| anyhow!("the script panicked"))?;
        Ok((actual?, expected?))
    })
}
