//! Switches a three-node cluster between Ottla and Apache Kafka, and back, on the same data directories. Checks that
//! topics, records, groups and ISRs survive each switch, and that writes still succeed.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::{Exchange, same};
use crate::compat::harness::Harness;
use crate::compat::support::output_comparison::sort_isr;
use crate::compat::support::{dump, state};
use crate::kit::broker::Node;
use crate::kit::cluster::IDS;
use crate::kit::{Cluster, Kind, Layout, programs};
use crate::wait::{self, ready_if};

const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";
const GROUPS: &str = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
const CONFIGS: &str = "org.apache.kafka.tools.ConfigCommand";
/// Time limit for followers to catch up and for broker sessions to expire.
const TIMEOUT: Duration = Duration::from_secs(90);

pub(super) fn run(harness: &Harness, name: &str, Exchange { writer, reader, clean }: Exchange) -> Result<String> {
    // Always check Apache Kafka's files as if after a crash: `Cluster::end` kills two of Kafka's nodes even in a clean
    // shutdown.
    let check_files = |kind: Kind, nodes: &[Node]| -> Result<usize> {
        let clean = clean && kind == Kind::Ottla;
        nodes
            .iter()
            .map(|node| dump::dump(&harness.tools, &node.log_dirs(), clean))
            .sum::<Result<usize>>()
            .with_context(|| format!("files of {}", kind.name()))
    };
    let layout = Layout { dirs: 2, ..Layout::default() }
        .with("offsets.topic.num.partitions", "5")
        .with("log.retention.ms", "-1");

    let mut cluster = Cluster::start(writer, &harness.folder(name)?, &layout)?;
    write_first(harness, &mut cluster)?;
    let written = state_of(harness, &cluster)?;
    let nodes = cluster.end(clean)?;
    let mut files_read = check_files(writer, &nodes)?;

    let mut cluster = Cluster::start_on(reader, nodes)?;
    same(&written, &state_of(harness, &cluster)?, "after the first exchange")?;
    write_more(harness, &mut cluster)?;
    let written = state_of(harness, &cluster)?;
    let nodes = cluster.end(clean)?;
    files_read += check_files(reader, &nodes)?;

    let cluster = Cluster::start_on(writer, nodes)?;
    same(&written, &state_of(harness, &cluster)?, "after the second exchange")?;
    produce(&cluster, "wide", &["-p", "0"], "still\n")?;
    consume(&cluster, "classic", 1)?;
    cluster.end(clean)?;
    Ok(format!("{} lines of cluster state matched, and {files_read} files were read", written.lines().count()))
}

/// Writes the initial data. It covers leader changes, a reassignment, every codec, an idempotent producer, and both
/// group protocols.
fn write_first(harness: &Harness, cluster: &mut Cluster) -> Result<()> {
    let [a, b, c] = IDS;
    create(harness, cluster, "wide", &["--partitions", "6", "--replication-factor", "3"])?;
    create(harness, cluster, "narrow", &["--replica-assignment", &format!("{a}:{b},{b}:{c},{c}:{a}")])?;
    create(harness, cluster, "single", &["--replica-assignment", &format!("{a},{b},{c}")])?;
    create(harness, cluster, "gone", &["--partitions", "3"])?;
    create(
        harness,
        cluster,
        "rolls",
        &["--partitions", "1", "--config", "segment.bytes=1048576", "--config", "retention.ms=86400000"],
    )?;
    for (index, codec) in ["none", "gzip", "snappy", "lz4", "zstd"].into_iter().enumerate() {
        produce(
            cluster,
            "wide",
            &["-p", &index.to_string(), "-z", codec, "-K", "\t", "-H", "codec=x"],
            "k\tv\nl\tw\n",
        )?;
        produce(cluster, "narrow", &["-p", &(index % 3).to_string(), "-z", codec], "a\nb\nc\n")?;
    }
    produce(cluster, "single", &["-p", "1", "-X", "enable.idempotence=true"], "1\n2\n3\n")?;
    produce(cluster, "gone", &["-p", "0"], "x\n")?;
    let load = ["--topic", "rolls", "--num-records", "2500", "--record-size", "1000", "--throughput", "-1"];
    tool(
        harness,
        cluster,
        "org.apache.kafka.tools.ProducerPerformance",
        &[&load[..], &["--producer-props", "acks=all"]].concat(),
    )?;
    tool(harness, cluster, TOPICS, &["--delete", "--topic", "gone"])?;
    // Kill a node to bump leader epochs. Produce while it is down, so that it has to catch up after its restart.
    cluster.kill(c)?;
    produce(cluster, "wide", &["-X", "enable.idempotence=true"], "while\none\nis\ndown\n")?;
    cluster.start_again(c)?;
    reassign(harness, cluster, &format!(r#"{{"topic":"narrow","partition":0,"replicas":[{c},{a},{b}]}}"#))?;
    let change = ["--entity-type", "brokers", "--entity-name", "5", "--alter", "--add-config", "background.threads=9"];
    tool(harness, cluster, CONFIGS, &change)?;
    consume(cluster, "classic", 14)?;
    consume_848(harness, cluster, "modern")?;
    tool(
        harness,
        cluster,
        GROUPS,
        &["--reset-offsets", "--execute", "--group", "simple", "--to-offset", "1", "--topic", "narrow"],
    )
}

fn write_more(harness: &Harness, cluster: &mut Cluster) -> Result<()> {
    let [a, b, c] = IDS;
    create(harness, cluster, "more", &["--partitions", "4"])?;
    cluster.kill(a)?;
    produce(cluster, "more", &["-X", "enable.idempotence=true", "-z", "lz4"], "1\n2\n3\n")?;
    produce(cluster, "rolls", &["-p", "0", "-z", "zstd"], "after\n")?;
    produce(cluster, "wide", &["-p", "0"], "after\n")?;
    cluster.start_again(a)?;
    reassign(harness, cluster, &format!(r#"{{"topic":"narrow","partition":1,"replicas":[{a},{b}]}}"#))?;
    reassign(harness, cluster, &format!(r#"{{"topic":"single","partition":0,"replicas":[{c}]}}"#))?;
    tool(harness, cluster, TOPICS, &["--alter", "--topic", "narrow", "--partitions", "5"])?;
    let change = ["--entity-type", "topics", "--entity-name", "rolls", "--alter", "--delete-config", "retention.ms"];
    tool(harness, cluster, CONFIGS, &change)?;
    consume(cluster, "other", 10)?;
    consume_848(harness, cluster, "modern")
}

/// Reassigns a partition and waits until that is complete.
fn reassign(harness: &Harness, cluster: &Cluster, partition: &str) -> Result<()> {
    let file = harness.folder("reassign")?.join("plan.json");
    std::fs::write(&file, format!(r#"{{"version":1,"partitions":[{partition}]}}"#))?;
    let main = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
    let file = file.display().to_string();
    tool(harness, cluster, main, &["--reassignment-json-file", &file, "--execute"])?;
    wait::until(TIMEOUT, || {
        let output = output_of(harness, cluster, main, &["--reassignment-json-file", &file, "--verify"])?;
        ready_if!(output.contains("is completed"), "the reassignment is not complete: {output}")
    })
}

/// Returns the cluster's state as text, once all replicas are in sync and the preferred replicas lead.
fn state_of(harness: &Harness, cluster: &Cluster) -> Result<String> {
    wait::until(TIMEOUT, || {
        let under_replicated = output_of(harness, cluster, TOPICS, &["--describe", "--under-replicated-partitions"])?;
        ready_if!(under_replicated.trim().is_empty(), "partitions are still under-replicated: {under_replicated}")
    })?;
    let elect = ["--election-type", "preferred", "--all-topic-partitions"];
    tool(harness, cluster, "org.apache.kafka.tools.LeaderElectionCommand", &elect)?;
    let mut lines = Vec::new();
    let [_, middle, _] = IDS;
    let cluster_state = state::state(&harness.tools, &cluster.addresses(), middle)?;
    for options in
        [&["--list", "--type"][..], &["--describe", "--all-groups"], &["--describe", "--all-groups", "--state"]]
    {
        let output = output_of(harness, cluster, GROUPS, options)?;
        lines.extend(output.lines().map(|line| format!("{options:?}: {}", collapse_spaces(line))));
    }
    // Normalize what may differ between equal states: ISR order, stale ELR entries, line order and broker addresses.
    lines.extend(cluster_state.lines().map(|line| without_former_replicas(&sort_isr(line))));
    lines.sort();
    let mut text = lines.join("\n");
    for node in cluster.nodes() {
        text = text.replace(&node.address(), "ADDRESS");
    }
    let missing = [": wide", "classic", "modern", "simple"].into_iter().find(|it| !text.contains(it));
    if let Some(missing) = missing {
        bail!("{missing:?} is missing in\n{text}");
    }
    Ok(text)
}

/// Removes former replicas from the eligible leader replicas (ELR) in a line of `kafka-topics.sh --describe` output.
///
/// When a reassignment removes a replica, Apache Kafka keeps it in the ELR until the partition's next change.
fn without_former_replicas(line: &str) -> String {
    let ids = |name: &str| line.split('\t').find_map(|field| field.strip_prefix(name)).map(|it| it.trim().split(','));
    let (Some(replicas), Some(eligible)) = (ids("Replicas: "), ids("Elr: ")) else { return line.to_owned() };
    let replicas: Vec<&str> = replicas.collect();
    let kept: Vec<&str> = eligible.filter(|id| replicas.contains(id)).collect();
    let field = |it: &str| if it.starts_with("Elr: ") { format!("Elr: {}", kept.join(",")) } else { it.to_owned() };
    line.split('\t').map(field).collect::<Vec<_>>().join("\t")
}

fn collapse_spaces(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn create(harness: &Harness, cluster: &Cluster, topic: &str, options: &[&str]) -> Result<()> {
    tool(harness, cluster, TOPICS, &[&["--create", "--topic", topic], options].concat())
}

/// Runs a group member that uses the classic protocol. It reads up to `count` records, commits and leaves.
fn consume(cluster: &Cluster, group: &str, count: u32) -> Result<()> {
    let args = ["-G", group, "-e", "-c", &count.to_string(), "-q", "-X", "auto.offset.reset=earliest", "wide"];
    programs::kcat(&cluster.addresses(), &args, b"")?.ok().with_context(|| format!("group {group}"))?;
    Ok(())
}

/// Runs a group member that uses the consumer protocol (KIP-848).
fn consume_848(harness: &Harness, cluster: &Cluster, group: &str) -> Result<()> {
    let args = [
        ["--topic", "narrow"],
        ["--group", group],
        ["--timeout-ms", "6000"],
        ["--command-property", "group.protocol=consumer"],
        ["--command-property", "auto.offset.reset=earliest"],
    ];
    tool(harness, cluster, "org.apache.kafka.tools.consumer.ConsoleConsumer", args.as_flattened())
}

fn tool(harness: &Harness, cluster: &Cluster, main: &str, args: &[&str]) -> Result<()> {
    output_of(harness, cluster, main, args).map(drop)
}

fn output_of(harness: &Harness, cluster: &Cluster, main: &str, args: &[&str]) -> Result<String> {
    let addresses = cluster.addresses();
    let all_args = [&["--bootstrap-server", &addresses], args].concat();
    let kind = cluster.server(IDS[0])?.kind;
    harness.tools.run(main, &all_args)?.ok().with_context(|| format!("{main} {args:?} on {}", kind.name()))
}

fn produce(cluster: &Cluster, topic: &str, options: &[&str], input: &str) -> Result<()> {
    let args = [&["-P", "-t", topic, "-X", "acks=all"], options].concat();
    programs::kcat(&cluster.addresses(), &args, input.as_bytes())?.ok().with_context(|| format!("kcat {args:?}"))?;
    Ok(())
}
