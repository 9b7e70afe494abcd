//! Drives the web console in a browser, as an administrator and as a consumer, and opens every page while a node is
//! frozen. The long form also opens them with 10,000 partitions and 2,000 groups. `clients/node/console.mjs` has the tasks.

mod forms;
mod pages;

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::Need;

use super::harness::Harness;
use super::metrics;
use super::{Entry, Tier};
use crate::bench::commits;
use crate::compat::libraries::clients::Installed;
use crate::kit::{Cluster, Kind, Layout, Stopwatch, programs, stopwatch};
use crate::raw::Connection;
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::{Transactional, produced};
use crate::wait::{self, ready_if};

const GROUPS: i32 = 2_000;
const RECORDS: u32 = 1_000_000;
/// A producer id that no coordinator has given out.
const PRODUCER_ID: i64 = 987_654;
const GROUP: &str = "billing";
/// Time limit for each polling or retry loop.
const TIMEOUT: Duration = Duration::from_secs(30);

pub fn entries() -> Vec<Entry> {
    let mut entries = vec![
        Entry::isolated("console", run).tier(Tier::Ci).needs(&[Need::Node, Need::Chromium, Need::Kcat]),
        Entry::isolated("console with a frozen node", frozen).tier(Tier::Slice).needs(&[Need::Node, Need::Chromium]),
    ];
    entries.extend(pages::entries());
    entries.extend(forms::entries());
    entries
}

/// Returns the layout of a cluster whose console needs a login. Clients of the first listener may do everything.
fn layout() -> Layout {
    let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"secret\";";
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    Layout::default()
        .with_listener("USERS", "SASL_PLAINTEXT", 0)
        .with("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .with("listener.name.users.plain.sasl.jaas.config", plain)
        .with("listener.name.users.scram-sha-512.sasl.jaas.config", scram)
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS;User:admin")
        .with("ottla.metrics.listener", "0")
        .with("ottla.console.enable", "true")
}

/// Freezes a broker that the controller then takes long to fence, so that each page has to give up on it.
fn frozen(harness: &Harness, name: &str) -> Result<String> {
    if harness.options.against == Kind::Kafka {
        return Ok("Apache Kafka has no console".to_owned());
    }
    let layout = layout().with("broker.session.timeout.ms", "600000").with("offsets.topic.num.partitions", "3");
    let cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout)?;
    let brokers = cluster.addresses();
    let ottla = |args: &[&str]| programs::ottla(&[args, &["--bootstrap-server", &brokers]].concat(), b"")?.ok();
    ottla(&["topic", "create", "orders", "--partitions", "3"])?;
    ottla(&["group", "seek", GROUP, "orders", "--to-earliest"])?;
    let console = metrics::addresses(&cluster)?.into_iter().next().context("no node has a console")?;
    let victim = cluster.running().last().context("no node runs")?.process();
    victim.pause();
    let timings = browse(harness, &console, "frozen");
    victim.resume();
    timings
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    if harness.options.against == Kind::Kafka {
        return Ok("Apache Kafka has no console".to_owned());
    }
    let layout = layout()
        .with("group.min.session.timeout.ms", "1000")
        .with("transaction.partition.verification.enable", "false");
    let folder = harness.folder(name)?;
    let cluster = Cluster::start(Kind::Ottla, &folder, &layout)?;
    let brokers = cluster.addresses();
    prepare(&brokers, &folder)?;
    let console = metrics::addresses(&cluster)?.into_iter().next().context("no node has a console")?;
    let timings = browse(harness, &console, "work")?;
    if !harness.options.all {
        return Ok(timings);
    }
    // Split the 10,000 partitions over two topics. A single topic would need 10,001 metadata records, and the
    // controller writes at most 10,000 per request.
    for topic in ["wide-0", "wide-1"] {
        let create = ["topic", "create", topic, "--partitions", "5000", "--replication-factor", "1"];
        programs::ottla(&[&create[..], &["--bootstrap-server", &brokers]].concat(), b"")?.ok()?;
    }
    create_groups(&brokers, "wide-0")?;
    Ok(format!("{timings}; {}", browse(harness, &console, "wide")?))
}

/// Creates groups that each have committed offsets for five partitions.
fn create_groups(brokers: &str, topic: &str) -> Result<()> {
    let mut connections = brokers.split(',').map(Connection::open).collect::<Result<Vec<_>>>()?;
    for number in 0..GROUPS {
        let frame = commits::commit(&format!("group-{number}"), topic, 2 * number..2 * number + 5, 0)?;
        let since = Stopwatch::start();
        // Try every broker: only the coordinator accepts the commit.
        while !connections.iter_mut().any(|it| it.exchange(frame.clone()).and_then(commits::check_committed).is_ok()) {
            ensure!(since.left_of(TIMEOUT).is_some(), "no broker accepts the offsets of group {number}");
        }
    }
    Ok(())
}

/// Runs a part of the browser script, and returns the timings that it prints.
fn browse(harness: &Harness, console: &str, part: &str) -> Result<String> {
    browse_with(harness, console, part, &[])
}

/// Does the same as [`browse`], with these environment variables.
fn browse_with(harness: &Harness, console: &str, part: &str, variables: &[(&str, String)]) -> Result<String> {
    let mut browser = Installed::Node("console").command()?;
    browser.envs(variables.iter().cloned());
    let limit = harness.allow(std::time::Duration::from_secs(5)).as_millis().to_string();
    browser.arg(format!("http://{console}")).arg(part).arg(limit).args(std::env::var_os("OTTLA_SCREENSHOTS"));
    let output = browser.output()?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "the browser script failed: {stderr}\nits output until then: {stdout}");
    Ok(stdout.lines().filter(|line| line.contains(" ms")).collect::<Vec<_>>().join("; "))
}

fn prepare(brokers: &str, folder: &Path) -> Result<()> {
    let ottla = |args: &[&str]| programs::ottla(&[args, &["--bootstrap-server", brokers]].concat(), b"")?.ok();
    ottla(&["topic", "create", "orders", "--partitions", "3", "--replication-factor", "2"])?;
    ottla(&["topic", "create", "payments", "--partitions", "1", "--replication-factor", "3"])?;
    ottla(&["topic", "create", "skewed", "--partitions", "6", "--replication-factor", "1"])?;
    ottla(&["partition", "move", "--topic", "skewed", "--broker-list", "3"])?;
    let mut lines = String::new();
    for number in 0..RECORDS {
        writeln!(lines, "order-{number}\t{{\"order\":{number}}}")?;
    }
    let produce = ["-P", "-t", "orders", "-K", "\t", "-z", "lz4", "-X", "linger.ms=50"];
    programs::kcat(brokers, &produce, lines.as_bytes())?.ok()?;

    write_hanging(brokers)?;
    lose_member(brokers, folder)
}

/// Creates a hanging transaction by writing transactional records without involving a coordinator.
fn write_hanging(brokers: &str) -> Result<()> {
    let producer = Transactional::new("payments", PRODUCER_ID, 0);
    // Backdate the records by an hour: old enough for the transaction to count as hanging, but within retention.
    let timestamp = i64::try_from(stopwatch::now_ms())? - 3_600_000;
    let records = vec![NewRecord { timestamp, key: b"key".to_vec(), value: None }; 2];
    let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };
    let request = producer.produce("payments", 0, &records, options)?;
    let since = Stopwatch::start();
    // Try every broker: only the leader accepts the batch.
    while !brokers.split(',').any(|broker| {
        let response = Connection::open(broker).and_then(|mut connection| connection.call(9, &request));
        response.is_ok_and(|response| produced(&response).0 == 0)
    }) {
        ensure!(since.left_of(TIMEOUT).is_some(), "no broker accepts the transaction");
    }
    Ok(())
}

/// Starts a member of a group, kills it once it has committed an offset, and waits until the group is empty.
fn lose_member(brokers: &str, folder: &Path) -> Result<()> {
    let output = folder.join("member.log");
    let mut member = Command::new("kcat");
    member.args(["-b", brokers, "-G", GROUP, "-X", "session.timeout.ms=4000", "-X", "heartbeat.interval.ms=500"]);
    member.args(["-X", "auto.offset.reset=earliest", "-X", "auto.commit.interval.ms=100", "orders"]);
    member.stdin(Stdio::null()).stdout(std::fs::File::create(&output)?).stderr(Stdio::null());
    let mut member = member.spawn()?;
    let describe = || programs::ottla(&["group", "describe", GROUP, "--json", "--bootstrap-server", brokers], b"");
    wait::until(TIMEOUT, || ready_if!(has_committed(&describe()?.stdout), "the group has committed nothing"))?;
    member.kill()?;
    member.wait()?;
    wait::until(TIMEOUT, || {
        let group = describe()?.stdout;
        ready_if!(group.contains("Empty"), "the killed member is still in the group: {group}")
    })
}

/// Returns true if this output of `ottla group describe --json` shows a committed offset above 0.
fn has_committed(group: &str) -> bool {
    group
        .split("\"committed_offset\":")
        .skip(1)
        .any(|rest| rest.starts_with(|first: char| ('1'..='9').contains(&first)))
}
