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
use super::differences::ignored_lines;
use super::harness::Harness;
use super::script::difference;
use super::{Entry, Tier, dump, state};
use crate::kit::broker::Node;
use crate::kit::jars::Release;
use crate::kit::{Broker, Kind, Layout, Quorum, Stopwatch, programs};

/// Time limit for a configuration change to reach the broker.
const TIMEOUT: Duration = Duration::from_secs(30);

pub fn entries(options: &Options) -> Vec<Entry> {
    let (ours, kafka) = (options.against, Kind::Kafka);
    let pairs = if ours == kafka { vec![(kafka, kafka)] } else { vec![(ours, kafka), (kafka, ours)] };
    let mut entries = Vec::new();
    for (writer, reader) in pairs {
        let name = format!("directory with a streams group {} to {} and back", writer.name(), reader.name());
        entries.push(Entry::isolated(name, streams::run).tier(Tier::All));
        for signal in ["SIGTERM", "SIGKILL"] {
            for quorum in ["dynamic", "static"] {
                let name = check_name(writer, reader, quorum, signal);
                // Earlier releases format directories differently, and at lower feature levels.
                if ours != kafka && (quorum == "dynamic") == (signal == "SIGKILL") {
                    entries.push(Entry::isolated(format!("{name}, {}", Release::Second.version()), run));
                    let with_4_3 = format!("{name}, {}", Release::AllTools.version());
                    entries.push(Entry::isolated(with_4_3, run).tier(Tier::All));
                }
                let tier = if (quorum, signal) == ("dynamic", "SIGKILL") { Tier::Ci } else { Tier::Slice };
                entries.push(Entry::isolated(name, run).tier(tier));
            }
            let way = format!("{} to {} and back, {signal}", writer.name(), reader.name());
            entries.push(Entry::isolated(format!("directory with groups {way}"), groups::run));
            entries.push(Entry::isolated(format!("directory with transactions {way}"), transactions::run));
            // A three-node Kafka cluster is slow, so the slice has only one signal for each direction.
            let tier = if (writer == kafka) == (signal == "SIGKILL") { Tier::Slice } else { Tier::All };
            entries.push(Entry::isolated(format!("directory three {way}"), three::run).tier(tier));
        }
        let way = format!("{} to {}", writer.name(), reader.name());
        let turns = Entry::isolated(format!("directory with a share group {way} and back"), share_groups::take_turns);
        let mixed = Entry::isolated(format!("cluster mixed, share state from {way}"), share_groups::mixed);
        entries.extend([turns, mixed].map(|entry| entry.tier(Tier::All)));
    }
    if ours != kafka {
        entries.push(Entry::isolated("directory migrated from ZooKeeper", zookeeper::run).tier(Tier::All));
    }
    entries
}

fn check_name(writer: Kind, reader: Kind, quorum: &str, signal: &str) -> String {
    format!("directory {} to {} and back, {quorum} quorum, {signal}", writer.name(), reader.name())
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let words: Vec<&str> = name.split([' ', ',']).collect();
    let (writer, reader) = writer_and_reader(name);
    let quorum = if words.contains(&"dynamic") { Quorum::Dynamic } else { Quorum::Static };
    let clean = words.contains(&"SIGTERM");
    let stop_or_kill = |broker: Broker| if clean { broker.stop() } else { Ok(broker.kill()) };
    let release = Release::of(name);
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

/// Returns the writer and the reader of a check: the words before and after `to` in its name.
fn writer_and_reader(name: &str) -> (Kind, Kind) {
    let kind = |word: Option<&str>| if word == Some("kafka") { Kind::Kafka } else { Kind::Ottla };
    let (writer, reader) = name.split_once(" to ").unwrap_or_default();
    (kind(writer.rsplit(' ').next()), kind(reader.split(' ').next()))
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
