//! Share groups as work queues, with Apache Kafka's Java consumer and with the manual's worker.

use std::process::Command;

use anyhow::{Result, ensure};
use checks::Need;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::libraries::clients::Installed;
use crate::compat::operations::manual;
use crate::compat::support::kills;
use crate::kit::cache::run;
use crate::kit::{Broker, Layout, jars, paths};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin, frames, share};

const PAGE: &str = "docs/queues.md";
const PYTHON: Installed = Installed::Python("confluent_kafka_client");
/// For how long records are produced while brokers are killed.
const SECONDS: &str = "60";

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::shared("queue with the console share consumer", console_consumer).needs(&[Need::Java]),
        Entry::isolated("queue of the manual", worker_of_the_manual).needs(PYTHON.needs()),
        Entry::isolated("queue with twenty workers under kills", workers).tier(Tier::All).needs(&[Need::Java]),
    ]
}

/// Appends one batch to partition 0.
pub fn produce(connection: &mut Connection, topic: &str, values: impl Iterator<Item = String>) -> Result<()> {
    let timestamp = i64::try_from(crate::kit::stopwatch::now_ms())?;
    let records: Vec<_> =
        values.map(|value| NewRecord { timestamp, key: Vec::new(), value: Some(value.into()) }).collect();
    let batch = encode_batch(&records, BatchOptions { codec: Codec::None, producer: None, is_transactional: false })?;
    let (_, parts) = frames::decode_produce(connection.exchange(frames::produce(topic, -1, &[(0, &batch)])?)?)?;
    ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned an error: {parts:?}");
    Ok(())
}

/// One run of `kafka-console-share-consumer` releases its records, so the next gets them again and accepts them.
fn console_consumer(harness: &Harness, _: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    let (mut connection, name) = (Connection::open(address)?, format!("console-{}", crate::kit::stopwatch::now_ms()));
    admin::create(&mut connection, &name, 1)?;
    share::configure(&mut connection, &name, &[("share.auto.offset.reset", "earliest")])?;
    produce(&mut connection, &name, ["one", "two"].map(str::to_owned).into_iter())?;
    let consume = |count: &str, more: &[&str], expected: &str| {
        let common = ["--bootstrap-server", address, "--topic", &name, "--group", &name, "--max-messages", count];
        let args = [&common[..], &["--formatter-property", "print.delivery=true"], more].concat();
        let printed = harness.tools.run("org.apache.kafka.tools.consumer.ConsoleShareConsumer", &args)?.ok()?;
        ensure!(printed == expected, "expected {expected:?}, but the consumer printed {printed:?}");
        Ok(())
    };
    consume("2", &["--release"], "Delivery:1\tone\nDelivery:1\ttwo\n")?;
    consume("2", &[], "Delivery:2\tone\nDelivery:2\ttwo\n")?;
    produce(&mut connection, &name, std::iter::once("three".to_owned()))?;
    consume("1", &[], "Delivery:1\tthree\n")?;
    admin::delete(&mut connection, &name).map(|()| String::new())
}

/// Runs the blocks of the page, and compares their output with the lines that the page shows.
fn worker_of_the_manual(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let broker = Broker::start(harness.options.against, &folder.join("broker"), Layout::default())?;
    let page = std::fs::read_to_string(paths::checkout()?.join(PAGE))?;
    std::os::unix::fs::symlink(std::path::absolute(paths::ottla()?)?, folder.join("ottla"))?;
    let python = PYTHON.command()?;
    // The installed packages fit only one version of Python.
    let preamble = format!("PATH=$PWD:$PATH\npython3() {{ {} \"$@\"; }}\n", python.get_program().display());
    std::fs::write(folder.join("script.sh"), preamble + &manual::blocks(&page)?.concat())?;
    let mut bash = Command::new("timeout");
    bash.args(["--signal=KILL", "200", "bash", "-euo", "pipefail", "script.sh"]);
    bash.envs(python.get_envs().filter_map(|(key, value)| Some((key, value?))));
    bash.env("KAFKA_BOOTSTRAP_SERVERS", broker.address()).env_remove("OTTLA_PROFILE");
    let output = run(bash, &folder)?;
    let shown = page.split("\n```text\n").skip(1).flat_map(|block| block.lines().take_while(|line| *line != "```"));
    let shown: Vec<&str> = shown.collect();
    let is_printed = |line: &&str| output.lines().any(|printed| printed == *line);
    ensure!(!shown.is_empty() && shown.iter().all(is_printed), "{PAGE} shows {shown:#?}, but the output is\n{output}");
    broker.stop().map(|_| String::new())
}

/// `Workers.java` says what is checked.
fn workers(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let mut nodes = kills::start(harness.options.against, &folder.join("nodes"))?;
    let mut java = jars::ensure()?.java(512, "ERROR");
    java.args(["Workers", &nodes.addresses(), SECONDS]);
    let (output, kills) = kills::during(&mut nodes, || run(java, &folder))?;
    Ok(format!("brokers were killed {kills} times; {}", output.trim()))
}
