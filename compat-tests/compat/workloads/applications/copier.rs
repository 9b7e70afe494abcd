//! Kafka's TransactionalMessageCopier: a group of copiers copies a topic, aborting transactions at random, while
//! brokers are killed. The copy must have the same records in the same order.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::super::harness::Harness;
use super::output;
use crate::compat::support::kills;
use crate::crash::node_failures::state;
use crate::kit::jars;
use crate::kit::process::Process;
use crate::raw::Connection;

const PARTITIONS: i32 = 4;
const COPIERS: usize = 2;

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let (records, timeout_secs) = if harness.options.all { (1_000_000, 1200) } else { (100_000, 180) };
    let mut nodes = kills::start(harness.options.against, &dir)?;
    let addresses = nodes.address_list();
    let mut connection = Connection::open(addresses.first().context("no nodes")?)?;
    for topic in ["original", "copy"] {
        state::create(&mut connection, topic, PARTITIONS)?;
    }
    let addresses = addresses.join(",");
    output::write_numbers(&addresses, "original", PARTITIONS, records)?;
    let ((), kills) = kills::during(&mut nodes, || {
        let copier = |n: usize| -> Result<Process> {
            let mut java = jars::ensure()?.java(256, "WARN");
            java.arg("org.apache.kafka.tools.TransactionalMessageCopier").args(["--broker-list", &addresses]);
            java.args(["--input-topic", "original", "--input-partition", "-1", "--output-topic", "copy"]);
            java.args(["--consumer-group", "copiers", "--transactional-id", &format!("copier-{n}")]);
            java.args(["--transaction-size", "500", "--group-mode", "--use-group-metadata", "--enable-random-aborts"]);
            Process::start(java, &dir.join(format!("copier-{n}.txt")))
        };
        let copiers = (0..COPIERS).map(copier).collect::<Result<Vec<_>>>()?;
        for copier in copiers {
            let status = copier.wait(Duration::from_secs(timeout_secs));
            ensure!(status.is_some_and(|it| it.success()), "a copier ended with {status:?}:\n{}", copier.log_tail());
        }
        Ok(())
    })?;
    output::check_numbers(&addresses, "copy", PARTITIONS, records)?;
    Ok(format!("copied {records} records in each of {PARTITIONS} partitions; killed a broker {kills} times"))
}
