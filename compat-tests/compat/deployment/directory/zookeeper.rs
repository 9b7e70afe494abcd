//! A broker and a controller that Apache Kafka 3.9 has migrated from ZooKeeper (KIP-866) move to Ottla and back.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::{same, write_first, write_more};
use crate::compat::harness::Harness;
use crate::compat::support::state;
use crate::kit::broker::Node;
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::{Broker, Kind, Layout, Output, Quorum, Stopwatch, port, programs};
use crate::pause;

const BROKER: i32 = 7;
const CONTROLLER: i32 = 3000;
const TIMEOUT: Duration = Duration::from_secs(180);
const MIGRATING: (&str, &str) = ("zookeeper.metadata.migration.enable", "true");

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let (broker_node, controller_node) = migrate_to_kraft(harness, &harness.folder(name)?)?;
    let state_of = |broker: &Broker| state::state(&harness.tools, &broker.address(), BROKER);
    let mut written: Option<String> = None;
    for kind in [Kind::Kafka, Kind::Ottla, Kind::Kafka] {
        let controller = controller_node.spawn(kind)?;
        let broker = broker_node.start(kind)?;
        match &written {
            None => drop(migrate_check(&broker)?.ok()?),
            Some(written) => same(written, &state_of(&broker)?, &format!("under {}", kind.name()))?,
        }
        if kind == Kind::Ottla {
            write_more(harness, &broker, true)?;
        }
        written = Some(state_of(&broker)?);
        broker.stop()?;
        controller.terminate(TIMEOUT)?;
    }
    Ok(format!("{} lines of state matched", written.unwrap_or_default().lines().count()))
}

/// Fills a broker that uses ZooKeeper, and migrates its metadata. Returns the stopped broker and controller, configured
/// for KRaft alone.
fn migrate_to_kraft(harness: &Harness, dir: &Path) -> Result<(Node, Node)> {
    let (zookeeper_port, port, controller_port) = (port::free()?, port::free()?, port::free()?);
    let _zookeeper = start_zookeeper(dir, zookeeper_port)?;
    let (zookeeper, voters) =
        (format!("127.0.0.1:{zookeeper_port}"), format!("{CONTROLLER}@127.0.0.1:{controller_port}"));
    let node = |node_id, cluster_id: &str, keys: &[(&str, &str)]| {
        let (role, listener) = match node_id {
            BROKER => ("broker", format!("PLAINTEXT://127.0.0.1:{port}")),
            _ => ("controller", format!("CONTROLLER://127.0.0.1:{controller_port}")),
        };
        let (release, cluster_id) = (Release::Second, cluster_id.to_owned());
        let layout = Layout { node_id, cluster_id, release, quorum: Quorum::Static, ..Layout::default() };
        let of_kraft = [
            ("process.roles", role),
            ("listeners", &listener),
            ("advertised.listeners", &listener),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("controller.quorum.voters", &voters),
        ];
        // Of two lines with one key, the later one counts.
        let layout = of_kraft.iter().chain(keys).fold(layout, |layout, (key, value)| layout.with(key, value));
        Node::at(&dir.join(role), layout, port, controller_port)
    };
    let (connect, no_role) = (("zookeeper.connect", zookeeper.as_str()), ("process.roles", ""));

    let without_kraft = [connect, no_role, ("controller.quorum.voters", ""), ("controller.listener.names", "")];
    let broker = node(BROKER, "", &without_kraft)?.start_without_format(Kind::Kafka)?;
    write_first(harness, &broker, true)?;
    let refusal = migrate_check(&broker)?.ok().err().context("`ottla migrate check` accepts ZooKeeper")?;
    ensure!(format!("{refusal:#}").contains("it uses ZooKeeper"), "`ottla migrate check`: {refusal:#}");
    let cluster_id = programs::ottla(&["cluster", "id", "-b", &broker.address()], b"")?.ok()?;
    let cluster_id = cluster_id.trim();
    broker.stop()?;

    let migrating = node(CONTROLLER, cluster_id, &[connect, MIGRATING])?;
    migrating.format(Kind::Kafka)?;
    let controller = migrating.spawn(Kind::Kafka)?;
    let broker = node(BROKER, cluster_id, &[connect, no_role, MIGRATING])?.start(Kind::Kafka)?;
    let since = Stopwatch::start();
    while !std::fs::read_to_string(migrating.log(Kind::Kafka))?.contains("Completed migration of metadata") {
        ensure!(since.left_of(TIMEOUT).is_some(), "the migration does not end:\n{}", controller.log_tail());
        controller.ensure_running()?;
        pause::short();
    }
    broker.stop()?;
    let broker = node(BROKER, cluster_id, &[])?.start(Kind::Kafka)?.stop()?;
    controller.terminate(TIMEOUT)?;
    Ok((broker, node(CONTROLLER, cluster_id, &[])?))
}

pub fn start_zookeeper(dir: &Path, port: u16) -> Result<Process> {
    let (file, data) = (dir.join("zookeeper.properties"), dir.join("zookeeper"));
    let address = format!("clientPortAddress=127.0.0.1\nclientPort={port}\nadmin.enableServer=false");
    std::fs::write(&file, format!("dataDir={}\npreAllocSize=64\n{address}\n", data.display()))?;
    let mut java = Release::Second.jars()?.java(128, "WARN");
    java.arg("org.apache.zookeeper.server.ZooKeeperServerMain").arg(file);
    Process::start(java, &dir.join("zookeeper.log"))
}

fn migrate_check(broker: &Broker) -> Result<Output> {
    programs::ottla(&["migrate", "check", "-b", &broker.address()], b"")
}
