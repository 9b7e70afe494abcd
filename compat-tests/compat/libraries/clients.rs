//! Runs common client libraries through the same short scenarios. Then checks that the broker has stored what each
//! scenario expects.

mod expected_records;
mod group;
mod history;
mod install;
mod matrix;
mod partitioner;
mod program;
mod share;
mod table;
mod topic_state;

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

use super::Options;
use super::harness::{Harness, Target};
use super::{Entry, Tier};
use crate::compat::support::page;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::stopwatch::now_ms;
use crate::kit::{Broker, Kind, Layout};
use crate::raw::{Connection, admin, stored};
use group::GroupScenario;
pub use history::OldCluster;
pub use install::Program as Installed;
use matrix::Outcomes;
use program::Program;
use table::{CLIENTS, Client, NOT_YET, SCENARIOS, unsupported_reason};

/// Partitions of each scenario's topic.
const PARTITIONS: i32 = 4;

/// The clients that `cargo x ci` runs in all scenarios, and the scenarios in which it runs all clients.
const IN_FULL: [&str; 3] = ["java-4.4", "confluent-kafka", "kgo"];
const BRIEFLY: [&str; 2] = ["none", "group"];

static OUTCOMES: Mutex<Outcomes> = Mutex::new(Outcomes::new());

/// Returns one check per client and scenario, named `client CLIENT SCENARIO`, and those of [`history`].
pub fn entries(options: &Options) -> Vec<Entry> {
    let not_yet = |scenario: &str| NOT_YET.iter().any(|(it, _)| *it == scenario);
    let is_wanted = |client: &str, scenario: &str| {
        unsupported_reason(client, scenario).is_none() && (options.against == Kind::Kafka || !not_yet(scenario))
    };
    let mut entries = history::entries(options.against);
    for client in CLIENTS {
        for scenario in SCENARIOS.iter().filter(|scenario| is_wanted(client.name, scenario)) {
            let name = format!("client {} {scenario}", client.name);
            // Scenarios that stop the broker, or need another listener or old logs, get brokers of their own.
            let entry = if matches!(*scenario, "reconnect" | "sasl-ssl" | "mtls" | "history") {
                Entry::isolated_with(name, (client, *scenario), run)
            } else {
                Entry::shared_with(name, (client, *scenario), run)
            };
            entries.push(entry.tier(tier(client, scenario)).needs(client.program.needs()));
        }
    }
    entries
}

fn tier(client: &Client, scenario: &str) -> Tier {
    if scenario == "history" || client.name == "kafka-python-2.0" {
        Tier::All
    } else if IN_FULL.contains(&client.name) || BRIEFLY.contains(&scenario) {
        Tier::Ci
    } else {
        Tier::Slice
    }
}

/// Writes the matrix of clients and scenarios into `docs/compatibility.md`.
///
/// # Errors
/// The run did not cover all clients and scenarios.
pub fn write_page(date: &str) -> Result<()> {
    let outcomes = OUTCOMES.lock().unwrap_or_else(PoisonError::into_inner);
    page::replace("clients", &matrix::markdown(date, &outcomes)?)
}

fn run(harness: &Harness, _: &str, (client, scenario): (&'static Client, &'static str)) -> Result<String> {
    let result = run_scenario(harness, client, scenario);
    OUTCOMES.lock().unwrap_or_else(PoisonError::into_inner).insert((client.name, scenario), result.is_ok());
    result
}

fn run_scenario(harness: &Harness, client: &Client, scenario: &'static str) -> Result<String> {
    // Install the program before connecting: the build can take so long that the broker closes an idle connection.
    client.program.command()?;
    let folder = harness.folder(&format!("client {} {scenario}", client.name))?;
    // Add the time to the topic name, because an external broker may still have topics from an earlier run.
    let topic = format!("client-{}-{scenario}-{}", client.name, now_ms());
    match scenario {
        "history" => harness.old_cluster()?.check(client, &folder),
        "reconnect" => reconnect(harness, client, &topic, &folder).map(|()| String::new()),
        "sasl-ssl" | "mtls" => authenticate(harness, client, scenario, &topic, &folder).map(|()| String::new()),
        // With KIP-848, the broker sets the heartbeat interval. Shorten it, because by default a member takes up to 5 s
        // to learn of a rebalance.
        "group-848" => {
            let intervals = ["group.consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms"];
            let layout = intervals.iter().fold(Layout::default(), |layout, key| layout.with(key, "300"));
            harness.with_broker("clients", layout, |target| run_shared(target, client, scenario, &topic, &folder))
        }
        _ => run_shared(harness.judged()?, client, scenario, &topic, &folder),
    }
}

/// Runs a scenario on a broker that is already running.
fn run_shared(target: &Target, client: &Client, scenario: &'static str, topic: &str, folder: &Path) -> Result<String> {
    let address = target.address.as_str();
    let mut connection = Connection::open(address)?;
    admin::create(&mut connection, topic, PARTITIONS)?;
    let start = || Program::start(client.program.command()?, &[address, topic, scenario], folder, "program");
    let remark = match scenario {
        "group" | "group-848" => {
            // When kcat is interrupted, it drops the record that it has just polled but still commits the offset. So
            // with kcat, produce no records while a member is leaving.
            let without_load = client.name == "kcat";
            GroupScenario { address, topic, scenario, folder, without_load }.run(|| client.program.command())?
        }
        "share" => {
            share::run(address, topic, || start()?.end().map(drop))?;
            String::new()
        }
        "admin" => {
            topic_state::check(&mut start()?, address, &format!("{topic}-made"))?;
            String::new()
        }
        _ => {
            start()?.end()?;
            check_stored(&mut connection, client, scenario, topic)?;
            String::new()
        }
    };
    admin::delete(&mut connection, topic)?;
    target.ensure_running()?;
    Ok(remark)
}

/// Stops the broker while the client is paused. Then lets the client produce, and restarts the broker on the same port.
fn reconnect(harness: &Harness, client: &Client, topic: &str, folder: &Path) -> Result<()> {
    let kind = harness.options.against;
    let broker = Broker::start(kind, &folder.join("broker"), Layout::default())?;
    let address = broker.address();
    admin::create(&mut Connection::open(&address)?, topic, PARTITIONS)?;
    let mut program = Program::start(client.program.command()?, &[&address, topic, "reconnect"], folder, "program")?;
    program.ready(1)?;
    let node = broker.stop()?;
    program.resume()?;
    let broker = node.start(kind)?;
    program.end()?;
    check_stored(&mut Connection::open(&address)?, client, "reconnect", topic)?;
    broker.stop().map(drop)
}

/// Runs a scenario in which the client authenticates with SASL or with its certificate. The client also verifies the
/// broker's certificate.
fn authenticate(harness: &Harness, client: &Client, scenario: &str, topic: &str, folder: &Path) -> Result<()> {
    let login = if scenario == "mtls" { Login::Certificate } else { Login::Password };
    let secure = SecureNode::new(folder, Layout::default(), login)?;
    let broker = secure.node.start(harness.options.against)?;
    let mut connection = Connection::open(&broker.address())?;
    admin::create(&mut connection, topic, PARTITIONS)?;
    let mut command = client.program.command()?;
    command.env("OTTLA_CERTIFICATES", &secure.certificates);
    Program::start(command, &[&secure.address, topic, scenario], folder, "program")?.end()?;
    // Expect the same records as in the scenario "none" (no compression).
    check_stored(&mut connection, client, "none", topic)?;
    broker.stop().map(drop)
}

fn check_stored(connection: &mut Connection, client: &Client, scenario: &str, topic: &str) -> Result<()> {
    let stored = stored::topic(connection, topic, PARTITIONS)?;
    expected_records::check(client, scenario, &stored).context("the stored records are not as expected")
}
