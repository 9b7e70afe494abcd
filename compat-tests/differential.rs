//! Differential tests: the same requests go to Apache Kafka and to the broker under test, and the decoded responses
//! must be equal. The parameter `judged` selects the broker under test.

mod authorizer;
mod batches;
mod bearer_tokens;
mod client;
mod client_quotas;
mod cluster;
mod compare;
mod compression;
mod configs;
mod consumer_groups;
mod controllers;
mod credentials;
mod differences;
mod fetches;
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
mod records;
mod requests;
mod restart;
mod rights;
mod startup;
mod three_nodes;
mod topic_lifecycle;
mod topics;
mod transactions;

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};

use crate::kit::stopwatch::now_ms;
use crate::kit::{Broker, Cluster, Kind, Layout, Tools};
use client::Client;
pub use generated::{Names, one_of_each_named};

/// One part of the fixed request sequence that [`script`] sends. Each part runs separately against each of the two
/// brokers.
type Part = fn(&mut Client) -> Result<()>;

/// The parts, in the order in which they run. A part may use topics that earlier parts created.
const PARTS: &[(&str, Part)] = &[
    ("headers", headers::run),
    ("topics", topics::run),
    ("produce", produces::run),
    ("fetch", fetches::run),
    ("offsets", offsets::run),
    ("producer ids", producer_ids::run),
    ("cluster", cluster::run),
    ("credentials", credentials::run),
    ("quotas", client_quotas::run),
    ("leaders", leaders::run),
    ("quorum", quorums::run),
    ("transactions", transactions::run),
    ("groups", groups::run),
    ("consumers", consumer_groups::run),
    ("lifecycle", topic_lifecycle::run),
    ("generated", generated::run),
    // Must run last: its retention settings would delete the records of the other parts.
    ("configs", configs::run),
];

/// Sends the fixed request sequence in `PARTS` to a fresh pair of brokers, and compares the responses.
///
/// # Errors
/// Responses differ in a way that `differences.rs` does not list, or a listed difference does not occur.
pub fn script(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    // Later parts list the groups of earlier parts, whose members no longer send heartbeats.
    let session_timeout = requests::LONG_TIMEOUT_MS.to_string();
    let layout = layout()
        .with("group.consumer.session.timeout.ms", &session_timeout)
        .with("group.consumer.max.session.timeout.ms", &session_timeout);
    let (actual, expected) = run_both(folder, judged, layout, |broker| {
        let mut client = Client::new(broker)?;
        for (name, part) in PARTS {
            client.start_part(name);
            part(&mut client).with_context(|| format!("in the part {name}"))?;
        }
        Ok((client.take_steps(), client.advertised()?))
    })?;
    let ((expected, _), (actual, advertised)) = (expected, actual);
    if judged == Kind::Ottla {
        compare::coverage(&actual, &advertised)?;
    }
    compare::compare(&expected, &actual, judged, show)
}

/// Writes records to both brokers, restarts them, and compares the data that survived.
///
/// # Errors
/// The same as for [`script`].
pub fn restarted(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_both(folder, judged, layout(), restart::run)?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares how the brokers handle expired session timeouts and rebalance timeouts in groups.
///
/// # Errors
/// The same as for [`script`].
pub fn deadlines(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_both(folder, judged, groups::deadlines::layout(layout()), groups::deadlines::run)?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares the expiration of committed offsets.
///
/// # Errors
/// The same as for [`script`].
pub fn retention(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_both(folder, judged, groups::retention::layout(layout()), groups::retention::run)?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares the responses to requests that only non-Java clients send: records compressed by other encoders, and
/// strings that are not UTF-8.
///
/// # Errors
/// The same as for [`script`].
pub fn bytes(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_both(folder, judged, layout(), |broker| {
        let mut client = Client::new(broker)?;
        client.start_part("compression");
        compression::run(&mut client)?;
        client.start_part("invalid UTF-8");
        invalid_utf8::run(&mut client)?;
        Ok(client.take_steps())
    })?;
    compare::compare(&expected, &actual, judged, show)
}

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
    let (actual, expected) = run_both(folder, judged, layout(), |broker| records::run(broker, tools))?;
    records::compare(&expected, &actual)
}

/// Compares the controller listeners of two single-node clusters.
///
/// # Errors
/// The same as for [`script`].
pub fn controller(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_both(folder, judged, layout(), controllers::run)?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares clusters of three nodes.
///
/// # Errors
/// The same as for [`script`].
pub fn cluster(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_clusters(folder, judged, layout(), three_nodes::run)?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares the responses to group requests on three-node clusters while a node is paused or down.
///
/// # Errors
/// The same as for [`script`].
pub fn trouble(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = run_clusters(folder, judged, groups::trouble::layout(layout()), groups::trouble::run)?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares the authorizers of Ottla and Apache Kafka on 100,000 decisions, using random ACLs.
///
/// # Errors
/// A decision differs.
pub fn authorizer(folder: &Path) -> Result<String> {
    authorizer::run(folder, now_ms())
}

/// Compares logins with OAUTHBEARER.
///
/// # Errors
/// A node does not start, or a response differs.
pub fn bearer_tokens(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let keys = folder.join("keys.json");
    let signing = bearer_tokens::create_key(&keys)?;
    let run = |kind, dir| bearer_tokens::run(kind, &folder.join(dir), layout(), &keys, &signing);
    let (actual, expected) = std::thread::scope(|scope| {
        let expected = scope.spawn(|| run(Kind::Kafka, "kafka"));
        let actual = run(judged, "judged");
        anyhow::Ok((actual?, expected.join().map_err(|_| anyhow!("the script panicked"))??))
    })?;
    compare::compare(&expected, &actual, judged, show)
}

/// Compares the permissions that ACLs grant to a user.
///
/// # Errors
/// The same as for [`script`].
pub fn rights(folder: &Path, judged: Kind, show: bool) -> Result<String> {
    let (actual, expected) = std::thread::scope(|scope| {
        let expected = scope.spawn(|| rights::run(Kind::Kafka, &folder.join("kafka"), layout()));
        let actual = rights::run(judged, &folder.join("judged"), layout());
        anyhow::Ok((actual?, expected.join().map_err(|_| anyhow!("the script panicked"))??))
    })?;
    let ((actual, untested), (expected, _)) = (actual, expected);
    ensure!(judged == Kind::Kafka || untested.is_empty(), "ACLs are not tested for the APIs {untested:?}");
    compare::compare(&expected, &actual, judged, show)
}

/// Like [`run_both`], but with two clusters of three nodes.
fn run_clusters<T: Send>(
    folder: &Path,
    judged: Kind,
    layout: Layout,
    run: impl Fn(Cluster) -> Result<T> + Sync,
) -> Result<(T, T)> {
    let side = |kind, name| -> Result<_> {
        run(Cluster::start(kind, &folder.join(name), &layout)?).with_context(|| format!("{name} side"))
    };
    std::thread::scope(|scope| {
        let expected = scope.spawn(|| side(Kind::Kafka, "kafka"));
        let actual = side(judged, "judged");
        let expected = expected.join().map_err(|_| anyhow!("the script panicked"))?;
        Ok((actual?, expected?))
    })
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
