//! Checks that a share group continues where it was when Apache Kafka and Ottla take turns on one data directory, and
//! when one of them leads a partition while the other is its share coordinator.

use std::ops::Range;

use anyhow::{Result, ensure};

use super::{create, produce, same, tool};
use crate::compat::harness::Harness;
use crate::kit::cluster::IDS;
use crate::kit::{Broker, Kind, Layout, topology};

const GROUP: &str = "workers";
const TOPIC: &str = "jobs";

fn layout() -> Layout {
    Layout::default()
        .with("offsets.topic.num.partitions", "1")
        .with("share.coordinator.state.topic.num.partitions", "1")
        .with("share.coordinator.snapshot.update.records.per.snapshot", "1")
        .with("share.coordinator.state.topic.prune.interval.ms", "500")
        .with("group.share.min.heartbeat.interval.ms", "500")
        .with("group.share.heartbeat.interval.ms", "500")
}

pub fn take_turns(harness: &Harness, name: &str, (writer, reader): (Kind, Kind)) -> Result<String> {
    let mut broker = Broker::start(writer, &harness.folder(name)?, layout())?;
    create(harness, &broker, TOPIC, &[])?;
    start_group(harness, &broker)?;
    work(harness, &broker, 0..10)?;
    for (jobs, next) in [(10..20, reader), (20..30, writer)] {
        let before = described(harness, &broker)?;
        broker = broker.stop()?.start(next)?;
        same(&before, &described(harness, &broker)?, &format!("on {}", next.name()))?;
        work(harness, &broker, jobs)?;
    }
    share_groups(harness, &broker, &["--delete"])?;
    // Apache Kafka refuses to load the tombstones of a group if they are incomplete or out of order.
    let broker = broker.stop()?.start(reader)?;
    start_group(harness, &broker)?;
    ensure!(described(harness, &broker)?.contains(" 30"), "a new group of the same name should have all records ahead");
    Ok("30 records were delivered once each, across two exchanges".to_owned())
}

/// The first broker in the name leads the topic and coordinates the group. The second is the share coordinator.
pub fn mixed(harness: &Harness, name: &str, (leader, coordinator): (Kind, Kind)) -> Result<String> {
    let nodes = topology::three(&harness.folder(name)?, &layout().with("min.insync.replicas", "1"))?;
    // Controllers of both kinds cannot form a quorum, so the first node is the only one.
    let voters = format!("{}@127.0.0.1:{}", IDS[0], nodes[0].controller_port());
    let mut brokers = Vec::new();
    for (node, kind, roles) in [(&nodes[0], leader, "broker,controller"), (&nodes[1], coordinator, "broker")] {
        let mut text = std::fs::read_to_string(node.properties())?;
        text += &format!("process.roles={roles}\ncontroller.quorum.voters={voters}\n");
        if roles == "broker" {
            text += &format!("listeners=PLAINTEXT://{0}\nadvertised.listeners=PLAINTEXT://{0}\n", node.address());
        }
        std::fs::write(node.properties(), text)?;
        brokers.push(node.start(kind)?);
    }
    let broker = &brokers[0];
    for (topic, id) in [(TOPIC, IDS[0]), ("__consumer_offsets", IDS[0]), ("__share_group_state", IDS[1])] {
        let args = ["--create", "--topic", topic, "--replica-assignment", &id.to_string()];
        tool(harness, broker, "org.apache.kafka.tools.TopicCommand", &args)?;
    }
    start_group(harness, broker)?;
    work(harness, broker, 0..10)?;
    // After a restart, the leader knows only what the share coordinator tells it.
    let before = described(harness, broker)?;
    let broker = &brokers.remove(0).stop()?.start(leader)?;
    same(&before, &described(harness, broker)?, "after the restart")?;
    work(harness, broker, 10..20)?;
    share_groups(harness, broker, &["--delete"])?;
    Ok("20 records were delivered once each, across a restart of the leader".to_owned())
}

/// Creates the group, which begins with the first record.
fn start_group(harness: &Harness, broker: &Broker) -> Result<()> {
    share_groups(harness, broker, &["--reset-offsets", "--topic", TOPIC, "--to-earliest", "--execute"]).map(drop)
}

/// Produces the numbers in `jobs`, and checks that a new member of the group gets exactly these.
fn work(harness: &Harness, broker: &Broker, jobs: Range<usize>) -> Result<()> {
    let expected: String = jobs.clone().map(|job| format!("{job}\n")).collect();
    produce(broker, TOPIC, &[], &expected)?;
    let (address, count) = (broker.address(), jobs.len().to_string());
    let args = ["--bootstrap-server", &address, "--group", GROUP, "--topic", TOPIC, "--max-messages", &count];
    let args = [&args[..], &["--timeout-ms", "90000"]].concat();
    let printed = harness.tools.run("org.apache.kafka.tools.consumer.ConsoleShareConsumer", &args)?.ok()?;
    ensure!(printed == expected, "on {}, the jobs {jobs:?} were delivered as {printed:?}", broker.kind().name());
    Ok(())
}

/// Returns the group's offsets with their lag, and its epochs.
fn described(harness: &Harness, broker: &Broker) -> Result<String> {
    let offsets = share_groups(harness, broker, &["--describe"])?;
    ensure!(offsets.contains(TOPIC), "the group has no offsets:\n{offsets}");
    Ok(offsets + &share_groups(harness, broker, &["--describe", "--state", "--verbose"])?)
}

fn share_groups(harness: &Harness, broker: &Broker, args: &[&str]) -> Result<String> {
    let address = broker.address();
    let args = [&["--bootstrap-server", &address, "--group", GROUP], args].concat();
    let printed = harness.tools.run("org.apache.kafka.tools.consumer.group.ShareGroupCommand", &args)?.ok()?;
    ensure!(!printed.contains("Error"), "{args:?} printed {printed}");
    Ok(printed)
}
