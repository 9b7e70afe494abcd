//! Runs three nodes under load, with TLS and SASL configured as in `docs/security.md`. Meanwhile their certificates are
//! replaced, and the nodes are killed one at a time.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::secure::Authority;
use crate::kit::{Cluster, Layout, Stopwatch};
use crate::pause;

const DOCUMENTATION: &str = include_str!("../../../docs/security.md");
const RECORDS: u32 = 15_000;
const RECORDS_PER_SECOND: u32 = 1_000;
const LIMIT: Duration = Duration::from_secs(90);

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("secure cluster", run).tier(Tier::Ci)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let authority = Authority::new(&folder)?;
    authority.issue("node")?;
    // Make clients and nodes re-authenticate frequently.
    let layout = Layout::default().with("connections.max.reauth.ms", "3000");
    let mut layout = layout.with_listener("CLIENTS", "SASL_SSL", 0);
    for (key, value) in documented()? {
        let value = match value.as_str() {
            "node.pem" => folder.join("node-all.pem").display().to_string(),
            "ca.pem" => folder.join("ca.pem").display().to_string(),
            // Keep a PLAINTEXT listener for the test harness's readiness checks.
            value if key == "listener.security.protocol.map" => format!("PLAINTEXT:PLAINTEXT,{value}"),
            value => value.to_owned(),
        };
        layout = layout.with(&key, &value);
    }
    layout.users.push("SCRAM-SHA-512=[name=node,password=secret]".to_owned());
    let mut cluster = Cluster::start(harness.options.against, &folder.join("nodes"), &layout)?;

    let client_config = folder.join("client.properties");
    let authority_file = folder.join("ca.pem");
    std::fs::write(
        &client_config,
        format!(
            "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
             sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule \
             required username=\"node\" password=\"secret\";\n",
            authority_file.display()
        ),
    )?;
    let addresses: Vec<String> = cluster
        .nodes()
        .iter()
        .flat_map(|node| node.layout().listeners.iter().map(|listener| format!("localhost:{}", listener.port)))
        .collect();
    let (addresses, client_config) = (addresses.join(","), client_config.display().to_string());
    let common = ["--bootstrap-server", &addresses, "--command-config", &client_config];
    let run = |tool: &str, args: &[&str]| {
        harness.tools.run(&format!("org.apache.kafka.tools.{tool}"), &[&common[..], args].concat())?.ok()
    };
    run("TopicCommand", &["--create", "--topic", "t", "--partitions", "6"])?;
    let (records, rate) = (RECORDS.to_string(), RECORDS_PER_SECOND.to_string());
    let load = ["--topic", "t", "--num-records", &records, "--throughput", &rate, "--record-size", "100"];
    let producer = harness.tools.begin("org.apache.kafka.tools.ProducerPerformance", &[&common[..], &load].concat())?;

    let since = Stopwatch::start();
    for (second, node) in [2_u64, 6, 10].into_iter().zip(crate::kit::cluster::IDS) {
        pause::until(since, Duration::from_secs(second));
        authority.issue("node")?;
        // New connections get the new certificate, so check that a client can still connect.
        run("TopicCommand", &["--describe", "--topic", "t"])?;
        cluster.kill(node)?;
        run("TopicCommand", &["--describe", "--topic", "t"])?;
        cluster.start_again(node)?;
    }
    // Expect each record exactly once: the producer is idempotent, and resends unacknowledged batches.
    let report = producer.recv_timeout(LIMIT).context("the producer did not exit in time")?.ok()?;
    let offsets = run("GetOffsetShell", &["--topic", "t"])?;
    let stored: u32 = offsets.lines().filter_map(|line| line.rsplit(':').next()?.parse::<u32>().ok()).sum();
    ensure!(stored == RECORDS, "records were lost or duplicated: {stored} are stored\n{offsets}{report}");
    cluster.end(true)?;
    Ok(format!("stored {stored} records across 3 node kills and 3 certificate replacements"))
}

/// Returns the keys and values of the documented configuration.
fn documented() -> Result<Vec<(String, String)>> {
    let (_, block) = DOCUMENTATION
        .split_once("title=\"security.properties\"\n")
        .context("the documentation has no secure configuration")?;
    // The authorizer follows a blank line. It would deny the harness, which has no login.
    let lines = block.lines().take_while(|line| !line.is_empty());
    let text = lines.map(str::trim).collect::<Vec<_>>().join("\n").replace("\\\n", "");
    let pairs: Vec<(String, String)> = text
        .lines()
        .filter_map(|line| line.split_once('='))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    if pairs.len() < 10 {
        bail!("the documented configuration has only {} keys", pairs.len());
    }
    Ok(pairs)
}
