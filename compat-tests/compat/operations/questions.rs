//! Asks an operator's questions of three nodes with known traffic, after a rolling restart, and compares the answers
//! with what the clients did.

mod groups;
mod usage;

use std::path::PathBuf;

use anyhow::{Context, Result};
use serde_json::Value;

use super::Entry;
use super::entry::{Phase, Tier};
use super::harness::Harness;
use crate::kit::tools::Output;
use crate::kit::{Cluster, Kind, Layout, programs};
use crate::wait::eventually;

/// The listener on which the users `shop` and `billing` log in. Their password is `secret`.
const LOGIN_LISTENER: &str = "USERS";

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("questions of an operator", run).needs(&[]).tier(Tier::All).in_phase(Phase::Waiting)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let mut layout = Layout::default()
        .with_listener(LOGIN_LISTENER, "SASL_PLAINTEXT", 0)
        .with("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .with("listener.name.users.scram-sha-256.sasl.jaas.config", "x.ScramLoginModule required;")
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS;User:shop;User:billing")
        .with("offsets.topic.num.partitions", "3")
        .with("ottla.metrics.listener", "127.0.0.1:0");
    for user in ["shop", "billing"] {
        layout.users.push(format!("SCRAM-SHA-256=[name={user},password=secret]"));
    }
    let dir = harness.folder(name)?;
    let mut site = Site { cluster: Cluster::start(Kind::Ottla, &dir, &layout)?, dir };

    let traffic = usage::make_traffic(&site)?;
    groups::make_traffic(&site)?;
    site.restart_one_by_one()?;
    let remarks = [usage::ask(&site, &traffic)?, groups::ask(&site)?];
    // This comes last, because it moves the nodes' clocks on.
    usage::ask_eight_days_later(&mut site)?;

    site.cluster.end(false)?;
    Ok(remarks.join("; "))
}

/// The three nodes, as their operator sees them.
struct Site {
    cluster: Cluster,
    dir: PathBuf,
}

impl Site {
    /// Runs `ottla` as a super user. The words of `line` are separated by single spaces.
    fn run(&self, line: &str, input: &[u8]) -> Result<Output> {
        let addresses = self.cluster.addresses();
        programs::ottla(&Vec::from_iter(line.split(' ').chain(["-b", &addresses])), input)
    }

    /// Runs a command that must succeed, and returns its JSON output.
    fn json(&self, line: &str) -> Result<Value> {
        let output = self.run(&format!("{line} --json"), b"")?.ok()?;
        serde_json::from_str(&output).with_context(|| format!("ottla {line}: {output}"))
    }

    fn restart_one_by_one(&mut self) -> Result<()> {
        for id in self.cluster.ids() {
            self.wait_until_in_sync()?;
            self.cluster.stop(id)?;
            self.cluster.start_again(id)?;
        }
        self.wait_until_in_sync()
    }

    fn wait_until_in_sync(&self) -> Result<()> {
        self.cluster.wait_for_brokers()?;
        for id in self.cluster.ids() {
            eventually("each broker can stop", || self.json(&format!("broker can-stop {id}")))?;
        }
        Ok(())
    }
}
