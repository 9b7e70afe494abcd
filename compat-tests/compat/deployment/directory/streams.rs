//! Checks that a Kafka Streams application with `group.protocol=streams` runs on while Apache Kafka and Ottla take
//! turns on one data directory: it stays the same member with the same tasks, and counts every word once.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use super::{create, same};
use crate::compat::harness::Harness;
use crate::compat::workloads::applications::{output, word_count};
use crate::kit::{Broker, Kind, Layout, programs};
use crate::raw::Connection;
use crate::schema::json::call;
use crate::wait::{self, not_yet};

const TIMEOUT: Duration = Duration::from_secs(120);
const WORDS: [&str; 5] = ["to", "be", "or", "not", "so"];

pub fn run(harness: &Harness, name: &str, (writer, reader): (Kind, Kind)) -> Result<String> {
    let dir = harness.folder(name)?;
    let layout = Layout::default()
        .with("offsets.topic.num.partitions", "1")
        .with("transaction.state.log.num.partitions", "1")
        .with("group.streams.min.heartbeat.interval.ms", "500")
        .with("group.streams.heartbeat.interval.ms", "500");
    let mut broker = Broker::start(writer, &dir.join("broker"), layout)?;
    let address = broker.address();
    for topic in ["lines", "counts"] {
        create(harness, &broker, topic, &["--partitions", "2"])?;
    }
    let application = word_count::start(&address, &dir, "application", "streams")?;
    let count = |round: usize| {
        programs::kcat(&address, &["-P", "-t", "lines"], WORDS.join(" ").as_bytes())?.ok()?;
        output::wait_for(&address, "counts", round * WORDS.len(), || application.ensure_running())?;
        stable_group(&address)
    };
    let first = count(1)?;
    for (round, next) in [(2, reader), (3, writer)] {
        broker = broker.stop()?.start(next)?;
        same(&first, &count(round)?, &format!("on {}", next.name()))?;
    }
    let counts = word_count::counts(&address)?;
    ensure!(counts == WORDS.iter().map(|word| ((*word).to_owned(), 3)).collect(), "counted {counts:?}");
    Ok(format!("{} lines of the group's description match after both exchanges", first.lines().count()))
}

/// Waits until the group is stable and its coordinator has had a heartbeat, which gives the internal topics their
/// partition counts. Returns the description, without the offsets that members report now and then.
fn stable_group(address: &str) -> Result<String> {
    wait::until(TIMEOUT, || {
        let mut lines = call(&mut Connection::open(address)?, 89, 0, &json!({"GroupIds": ["word-count"]}))?.lines();
        lines.retain(|line| !line.contains("offsets") && !line.contains("topicconfigs"));
        let described = lines.join("\n");
        if described.contains("groupstate: \"Stable\"") && described.contains("statechangelogtopics[0].partitions: 2") {
            return Ok(described);
        }
        Err(not_yet(format!("the group is not stable:\n{described}")))
    })
}
