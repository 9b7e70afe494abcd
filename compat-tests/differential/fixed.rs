//! The fixed scripts. Each sends the same requests in every run, so Apache Kafka's responses to it are recorded.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::client::{Client, Step};
use super::*;
use crate::kit::Cluster;
use crate::recorded;

/// A fixed sequence of requests.
pub struct Script {
    pub name: &'static str,
    /// Starts brokers of this kind in a folder, and returns their responses.
    pub run: fn(Kind, &Path) -> Result<Vec<Step>>,
}

pub const SCRIPTS: &[Script] = &[
    Script { name: "script", run: every_api },
    Script { name: "restart", run: |kind, dir| restart::run(Broker::start(kind, dir, layout())?) },
    Script {
        name: "deadlines",
        run: |kind, dir| groups::deadlines::run(Broker::start(kind, dir, groups::deadlines::layout(layout()))?),
    },
    Script {
        name: "retention",
        run: |kind, dir| groups::retention::run(Broker::start(kind, dir, groups::retention::layout(layout()))?),
    },
    Script {
        name: "share fetches",
        run: |kind, dir| share_fetches::run(Broker::start(kind, dir, share_fetches::layout(layout()))?),
    },
    Script { name: "removed versions", run: |kind, dir| removed_versions::run(kind, dir, layout()) },
    Script { name: "bytes", run: unusual_bytes },
    Script { name: "cluster", run: |kind, dir| three_nodes::run(Cluster::start(kind, dir, &layout())?) },
    Script {
        name: "groups in trouble",
        run: |kind, dir| groups::trouble::run(Cluster::start(kind, dir, &groups::trouble::layout(layout()))?),
    },
    Script { name: "streams groups", run: |kind, dir| streams_groups::run(kind, dir, layout()) },
    Script { name: "controller", run: |kind, dir| controllers::run(Broker::start(kind, dir, layout())?) },
    Script { name: "share groups", run: |kind, dir| share_groups::run(kind, dir, layout()) },
    Script { name: "rights", run: permissions },
    Script { name: "bearer tokens", run: logins_with_tokens },
];

impl Script {
    /// Compares the responses of a broker of this kind with the recording.
    ///
    /// # Errors
    /// Responses differ in a way that `differences.rs` does not list, or a listed difference does not occur.
    pub fn compare(&self, actual: &[Step], judged: Kind, show: bool) -> Result<String> {
        let expected = recording::read(&recorded::read(self.name)?)?;
        compare::compare(&expected, actual, judged, show)
    }

    /// Records the responses of Apache Kafka.
    ///
    /// # Errors
    /// The script fails.
    pub fn record(&self, dir: &Path) -> Result<()> {
        recorded::write(self.name, &recording::write(&(self.run)(Kind::Kafka, dir)?)?)
    }
}

/// One part of [`every_api`].
type Part = fn(&mut Client) -> Result<()>;

/// The parts, in the order in which they run. A part may use topics that earlier parts created.
const PARTS: &[(&str, Part)] = &[
    ("headers", headers::run),
    ("topics", topics::run),
    ("produce", produces::run),
    ("fetch", fetches::run),
    ("offsets", offsets::run),
    ("producer ids", producer_ids::run),
    ("cluster", descriptions::run),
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

/// Sends every version of every API.
fn every_api(kind: Kind, dir: &Path) -> Result<Vec<Step>> {
    // Later parts list the groups of earlier parts, whose members no longer send heartbeats.
    let session_timeout = requests::LONG_TIMEOUT_MS.to_string();
    let layout = layout()
        .with("group.consumer.session.timeout.ms", &session_timeout)
        .with("group.consumer.max.session.timeout.ms", &session_timeout)
        // Retention first runs after 30 seconds. On a slow machine, it would delete the segments of trimmed partitions
        // before ListOffsets asks for their latest timestamp.
        .with("log.initial.task.delay.ms", "86400000");
    let mut client = Client::new(Broker::start(kind, dir, layout)?)?;
    let steps = run_parts(&mut client, PARTS)?;
    if kind == Kind::Ottla {
        compare::coverage(&steps, &client.advertised()?)?;
    }
    Ok(steps)
}

/// Sends what only non-Java clients send: records compressed by other encoders, and strings that are not UTF-8.
fn unusual_bytes(kind: Kind, dir: &Path) -> Result<Vec<Step>> {
    let mut client = Client::new(Broker::start(kind, dir, layout())?)?;
    run_parts(&mut client, &[("compression", compression::run), ("invalid UTF-8", invalid_utf8::run)])
}

fn run_parts(client: &mut Client, parts: &[(&str, Part)]) -> Result<Vec<Step>> {
    for (name, part) in parts {
        client.start_part(name);
        part(client).with_context(|| format!("in the part {name}"))?;
    }
    Ok(client.take_steps())
}

/// Tries the permissions that ACLs grant to a user.
fn permissions(kind: Kind, dir: &Path) -> Result<Vec<Step>> {
    let (steps, untested) = rights::run(kind, dir, layout())?;
    ensure!(kind == Kind::Kafka || untested.is_empty(), "ACLs are not tested for the APIs {untested:?}");
    Ok(steps)
}

fn logins_with_tokens(kind: Kind, dir: &Path) -> Result<Vec<Step>> {
    let keys = dir.join("keys.json");
    let signing = bearer_tokens::create_key(&keys)?;
    bearer_tokens::run(kind, dir, layout(), &keys, &signing)
}
