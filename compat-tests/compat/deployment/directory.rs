//! Exchanges a data directory between brokers: one writes it, the other serves it and writes more, and the first takes
//! it back.

mod groups;
mod share_groups;
mod streams;
mod three;
mod transactions;
pub mod zookeeper;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::Options;
use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::support::differences::ignored_lines;
use crate::compat::support::output_comparison::difference;
use crate::compat::support::{dump, state};
use crate::kit::broker::Node;
use crate::kit::jars::Release;
use crate::kit::{Broker, Kind, Layout, Quorum, Stopwatch, programs};

/// Time limit for a configuration change to reach the broker.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Who writes a directory, who opens it next, and how each of them stops.
#[derive(Clone, Copy)]
struct Exchange {
    writer: Kind,
    reader: Kind,
    /// True if the brokers are stopped with SIGTERM, false if they are killed.
    clean: bool,
}

pub fn entries(options: &Options) -> Vec<Entry> {
    let (ours, kafka) = (options.against, Kind::Kafka);
    let pairs = if ours == kafka { vec![(kafka, kafka)] } else { vec![(ours, kafka), (kafka, ours)] };
    let mut entries = Vec::new();
    for pair @ (writer, reader) in pairs {
        let way = format!("{} to {}", writer.name(), reader.name());
        let name = format!("directory with a streams group {way} and back");
        entries.push(Entry::isolated_with(name, pair, streams::run).tier(Tier::All));
        for (signal, clean) in [("SIGTERM", true), ("SIGKILL", false)] {
            let exchange = Exchange { writer, reader, clean };
            for (kind, quorum) in [("dynamic", Quorum::Dynamic), ("static", Quorum::Static)] {
                let name = format!("directory {way} and back, {kind} quorum, {signal}");
                let with = |release: Release| {
                    Entry::isolated_with(format!("{name}, {}", release.version()), (exchange, quorum, release), run)
                };
                let is_dynamic = quorum == Quorum::Dynamic;
                // Earlier releases format directories differently, and at lower feature levels.
                if ours != kafka && is_dynamic != clean {
                    entries.extend([with(Release::Second), with(Release::AllTools).tier(Tier::All)]);
                }
                let tier = if is_dynamic && !clean { Tier::Ci } else { Tier::Slice };
                entries.push(Entry::isolated_with(name, (exchange, quorum, Release::Judge), run).tier(tier));
            }
            let name = |subject: &str| format!("directory {subject} {way} and back, {signal}");
            entries.push(Entry::isolated_with(name("with groups"), exchange, groups::run));
            entries.push(Entry::isolated_with(name("with transactions"), exchange, transactions::run));
            // A three-node Kafka cluster is slow, so the slice has only one signal for each direction.
            let tier = if (writer == kafka) == clean { Tier::All } else { Tier::Slice };
            entries.push(Entry::isolated_with(name("three"), exchange, three::run).tier(tier));
        }
        let name = format!("directory with a share group {way} and back");
        entries.push(Entry::isolated_with(name, pair, share_groups::take_turns).tier(Tier::All));
        let name = format!("cluster mixed, share state from {way}");
        entries.push(Entry::isolated_with(name, pair, share_groups::mixed).tier(Tier::All));
    }
    if ours != kafka {
        entries.push(Entry::isolated("directory migrated from ZooKeeper", zookeeper::run).tier(Tier::All));
    }
    entries
}

fn run(harness: &Harness, name: &str, (exchange, quorum, release): (Exchange, Quorum, Release)) -> Result<String> {
    let Exchange { writer, reader, clean } = exchange;
    let stop_or_kill = |broker: Broker| if clean { broker.stop() } else { Ok(broker.kill()) };
    let layout = Layout { quorum, dirs: 2, release, ..Layout::default() };
    let node_id = layout.node_id;
    let state_of = |broker: &Broker| state::state(&harness.tools, &broker.address(), node_id);
    let check_files = |kind: Kind, node: &Node| {
        dump::dump(&harness.tools, &node.log_dirs(), clean).with_context(|| format!("files of {}", kind.name()))
    };

    let broker = Broker::start(writer, &harness.folder(name)?, layout)?;
    write_first(harness, &broker, clean)?;
    let written = state_of(&broker)?;
    let node = stop_or_kill(broker)?;
    let mut files_read = check_files(writer, &node)?;

    let broker = node.start(reader)?;
    same(&written, &state_of(&broker)?, "after the first exchange")?;
    write_more(harness, &broker, clean)?;
    let written = state_of(&broker)?;
    let node = stop_or_kill(broker)?;
    files_read += check_files(reader, &node)?;

    let broker = node.start(writer)?;
    same(&written, &state_of(&broker)?, "after the second exchange")?;
    broker.stop()?;
    Ok(format!("{} lines of state matched; read {files_read} files", written.lines().count()))
}

/// Writes the initial data. It covers topics with and without configs, every codec, keys, headers, tombstones, an
/// idempotent Java producer, several segments and a deleted topic. DeleteRecords is sent only if the shutdown will be
/// clean: Apache Kafka checkpoints log start offsets once a minute, so a kill could undo the deletion.
fn write_first(harness: &Harness, broker: &Broker, clean: bool) -> Result<()> {
    let node_id = broker.node().layout().node_id.to_string();
    create(harness, broker, "plain", &["--partitions", "3"])?;
    create(harness, broker, "rolls", &["--config", "segment.bytes=1048576", "--config", "index.interval.bytes=1024"])?;
    create(
        harness,
        broker,
        "stamped",
        &["--config", "message.timestamp.type=LogAppendTime", "--config", "compression.type=zstd"],
    )?;
    create(harness, broker, "gone", &[])?;
    create(harness, broker, "empty", &["--partitions", "2"])?;
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        produce(broker, "plain", &["-p", "0", "-z", codec, "-K", "\t", "-H", "codec=x"], "k\tv\nl\tw\n")?;
        produce(broker, "stamped", &["-p", "0", "-z", codec], "a\nb\nc\n")?;
    }
    produce(broker, "plain", &["-p", "1", "-Z", "-K", "\t"], "tombstone\t\n")?;
    produce(broker, "plain", &["-p", "2", "-X", "enable.idempotence=true"], "1\n2\n3\n")?;
    produce(broker, "gone", &["-p", "0"], "x\n")?;
    let props = ["--producer-props", "acks=all"];
    let load = ["--topic", "rolls", "--num-records", "2500", "--record-size", "1000", "--throughput", "-1"];
    tool(harness, broker, "org.apache.kafka.tools.ProducerPerformance", &[&load[..], &props[..]].concat())?;
    tool(harness, broker, "org.apache.kafka.tools.TopicCommand", &["--delete", "--topic", "gone"])?;
    if clean {
        delete_records(harness, broker, "rolls", 1700)?;
    }
    let configs = "org.apache.kafka.tools.ConfigCommand";
    let change = ["--alter", "--add-config", "retention.ms=86400000,max.message.bytes=2000000"];
    tool(
        harness,
        broker,
        configs,
        &[&["--entity-type", "topics", "--entity-name", "plain"][..], &change[..]].concat(),
    )?;
    let change = ["--alter", "--add-config", "background.threads=9"];
    tool(
        harness,
        broker,
        configs,
        &[&["--entity-type", "brokers", "--entity-name", &node_id][..], &change[..]].concat(),
    )?;
    let change = ["--alter", "--add-config", "log.cleaner.backoff.ms=14000"];
    tool(harness, broker, configs, &[&["--entity-type", "brokers", "--entity-default"][..], &change[..]].concat())
}

fn write_more(harness: &Harness, broker: &Broker, clean: bool) -> Result<()> {
    create(harness, broker, "more", &["--partitions", "2"])?;
    produce(broker, "more", &["-p", "1", "-X", "enable.idempotence=true", "-z", "lz4"], "1\n2\n3\n")?;
    produce(broker, "rolls", &["-p", "0", "-z", "zstd"], "after\n")?;
    produce(broker, "plain", &["-p", "0", "-K", "\t"], "k\t\n")?;
    tool(
        harness,
        broker,
        "org.apache.kafka.tools.TopicCommand",
        &["--alter", "--topic", "plain", "--partitions", "4"],
    )?;
    produce(broker, "plain", &["-p", "3"], "grown\n")?;
    tool(harness, broker, "org.apache.kafka.tools.TopicCommand", &["--delete", "--topic", "empty"])?;
    if clean {
        delete_records(harness, broker, "rolls", 2100)?;
    }
    let configs = "org.apache.kafka.tools.ConfigCommand";
    let change = ["--alter", "--delete-config", "retention.ms"];
    tool(
        harness,
        broker,
        configs,
        &[&["--entity-type", "topics", "--entity-name", "plain"][..], &change[..]].concat(),
    )?;
    // Apache Kafka's broker applies the change shortly after the controller has responded, so poll for it.
    let topics = "org.apache.kafka.tools.TopicCommand";
    let describe = ["--bootstrap-server", &broker.address(), "--describe", "--topic", "plain"];
    let since = Stopwatch::start();
    while harness.tools.run(topics, &describe)?.ok()?.contains("retention.ms") {
        ensure!(since.left_of(TIMEOUT).is_some(), "the topic still has the deleted config retention.ms");
    }
    Ok(())
}

fn create(harness: &Harness, broker: &Broker, topic: &str, options: &[&str]) -> Result<()> {
    let mut args = vec!["--create", "--topic", topic];
    if !options.contains(&"--partitions") {
        args.extend(["--partitions", "1"]);
    }
    args.extend(options);
    tool(harness, broker, "org.apache.kafka.tools.TopicCommand", &args)
}

fn delete_records(harness: &Harness, broker: &Broker, topic: &str, offset: u64) -> Result<()> {
    let file = harness.folder("delete-records")?.join("offsets.json");
    let json = format!(r#"{{"partitions":[{{"topic":"{topic}","partition":0,"offset":{offset}}}],"version":1}}"#);
    std::fs::write(&file, json)?;
    let file = file.display().to_string();
    tool(harness, broker, "org.apache.kafka.tools.DeleteRecordsCommand", &["--offset-json-file", &file])
}

fn tool(harness: &Harness, broker: &Broker, main: &str, args: &[&str]) -> Result<()> {
    let address = broker.address();
    let mut words = vec!["--bootstrap-server", address.as_str()];
    words.extend(args);
    let output = harness.tools.run(main, &words)?;
    output.ok().with_context(|| format!("{main} {args:?}"))?;
    Ok(())
}

fn produce(broker: &Broker, topic: &str, options: &[&str], input: &str) -> Result<()> {
    let mut args = vec!["-P", "-t", topic];
    args.extend(options);
    programs::kcat(&broker.address(), &args, input.as_bytes())?.ok().with_context(|| format!("kcat {args:?}"))?;
    Ok(())
}

fn same(before: &str, after: &str, when: &str) -> Result<()> {
    let ignored = ignored_lines("directory")?;
    let kept = |text: &str| -> String {
        text.lines().filter(|line| !ignored.iter().any(|it| it.is_match(line))).collect::<Vec<_>>().join("\n")
    };
    let (before, after) = (kept(before), kept(after));
    if before != after {
        bail!("the state differs {when} (-: before, +: after)\n{}", difference(&before, &after));
    }
    Ok(())
}
