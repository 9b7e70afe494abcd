//! Checks that consumer groups survive when Apache Kafka and Ottla take turns on one data directory. Every member,
//! group state and committed offset must be kept, even after compaction.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{DescribeGroupsRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::{Exchange, create, produce, same, tool};
use crate::compat::harness::Harness;
use crate::compat::support::dump;
use crate::kit::broker::Node;
use crate::kit::dump_log::cleaner_offsets;
use crate::kit::process::Process;
use crate::kit::segments::{active_base, segments};
use crate::kit::{Broker, Layout, Stopwatch, programs};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet, ready_if};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Partition count of the topic `many`. Committing all its offsets `COMMITS` times fills more than one segment of
/// `__consumer_offsets`.
const PARTITIONS: i32 = 100;
const COMMITS: i64 = 25;
/// Error codes of a coordinator that is not available yet or is loading its groups.
const RETRIABLE: [i16; 3] = [14, 15, 16];
/// Text that the output of [`state_of`] must contain after [`write_first`].
const EXPECTED_LINES: &[&str] = &[
    "classic t-0: 4 epoch",
    "modern t-2: 4 epoch",
    "simple t-0: 2 epoch",
    "bulk many-99: 1024099 epoch -1 error 0 1 24 99 long",
    "\"--state\"]: killed Stable",
    "\"--type\"]: modern Consumer",
    "killed one-",
];
const OFFSETS: &str = "__consumer_offsets-0";

pub(super) fn run(harness: &Harness, name: &str, Exchange { writer, reader, clean }: Exchange) -> Result<String> {
    let stop = |broker: Broker| if clean { broker.stop() } else { Ok(broker.kill()) };
    let layout = Layout::default()
        .with("offsets.topic.num.partitions", "1")
        .with("offsets.topic.segment.bytes", "1048576")
        .with("log.cleaner.backoff.ms", "100")
        .with("log.cleaner.min.cleanable.ratio", "0.01")
        .with("log.segment.delete.delay.ms", "0");
    let dump_files = |node: &Node| dump::dump(&harness.tools, &node.log_dirs(), clean);

    let broker = Broker::start(writer, &harness.folder(name)?, layout)?;
    write_first(harness, &broker)?;
    let first = compacted(&broker)?;
    let written = state_of(harness, &broker)?;
    for row in EXPECTED_LINES {
        ensure!(written.contains(row), "{row:?} is missing in\n{written}");
    }
    let node = stop(broker)?;
    let mut dumped = dump_files(&node).with_context(|| format!("files of {}", writer.name()))?;

    let broker = node.start(reader)?;
    same(&written, &state_of(harness, &broker)?, "after the first exchange")?;
    write_more(harness, &broker)?;
    let second = compacted(&broker)?;
    ensure!(second > first, "the second compaction made no progress: it reached {second}, the first {first}");
    let written = state_of(harness, &broker)?;
    let node = stop(broker)?;
    dumped += dump_files(&node).with_context(|| format!("files of {}", reader.name()))?;

    let broker = node.start(writer)?;
    same(&written, &state_of(harness, &broker)?, "after the second exchange")?;
    commit(&broker, "bulk", 3)?;
    let third = compacted(&broker)?;
    ensure!(third > second, "the third compaction made no progress: it reached {third}, the second {second}");
    state_of(harness, &broker)?;
    broker.stop()?;
    Ok(format!(
        "{} lines of group state match; compaction reached offsets {first}, {second}, {third}; dumped {dumped} files",
        written.lines().count()
    ))
}

/// Creates groups of both protocols. Some end up empty, some only store offsets, one has a static member that was
/// killed, and one is deleted.
fn write_first(harness: &Harness, broker: &Broker) -> Result<()> {
    create(harness, broker, "t", &["--partitions", "3"])?;
    create(harness, broker, "many", &["--partitions", &PARTITIONS.to_string()])?;
    for partition in ["0", "1", "2"] {
        produce(broker, "t", &["-p", partition], "1\n2\n3\n4\n")?;
    }
    consume(broker, "classic")?;
    consume(broker, "deleted")?;
    consume_848(harness, broker, "modern")?;
    kill_static_member(broker)?;
    reset(harness, broker, "simple", &["--to-offset", "2", "--topic", "t"])?;
    delete(harness, broker, "deleted")?;
    let offsets = ["--delete-offsets", "--group", "simple", "--topic", "t:1"];
    tool(harness, broker, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", &offsets)?;
    commit(broker, "bulk", 1)
}

fn write_more(harness: &Harness, broker: &Broker) -> Result<()> {
    produce(broker, "t", &["-p", "1"], "5\n6\n")?;
    consume(broker, "other")?;
    consume_848(harness, broker, "modern")?;
    consume_848(harness, broker, "modern-too")?;
    reset(harness, broker, "classic", &["--shift-by", "-1", "--topic", "t:0"])?;
    reset(harness, broker, "simple", &["--to-latest", "--topic", "t"])?;
    commit(broker, "bulk", 2)
}

/// Runs a member of the classic protocol that reads up to 12 records, commits and leaves.
fn consume(broker: &Broker, group: &str) -> Result<()> {
    let args = ["-G", group, "-e", "-c", "12", "-q", "-X", "auto.offset.reset=earliest", "t"];
    programs::kcat(&broker.address(), &args, b"")?.ok().with_context(|| format!("group {group}"))?;
    Ok(())
}

/// Runs a member of the consumer protocol (KIP-848).
fn consume_848(harness: &Harness, broker: &Broker, group: &str) -> Result<()> {
    let args = [
        ["--topic", "t"],
        ["--group", group],
        ["--timeout-ms", "6000"],
        ["--command-property", "group.protocol=consumer"],
        ["--command-property", "auto.offset.reset=earliest"],
    ];
    tool(harness, broker, "org.apache.kafka.tools.consumer.ConsoleConsumer", args.as_flattened())
}

/// Starts a static member and kills it: it stays in its group until its long session expires.
fn kill_static_member(broker: &Broker) -> Result<()> {
    let mut command = Command::new("kcat");
    command.args(["-b", &broker.address(), "-G", "killed", "-q", "-X", "group.instance.id=one"]);
    command.args(["-X", "session.timeout.ms=300000", "t"]);
    let output = broker.node().properties().with_file_name("killed.txt");
    let member = Process::start(command, &output)?;
    let mut connection = Connection::open(&broker.address())?;
    wait::until(TIMEOUT, || {
        member.ensure_running()?;
        let request = DescribeGroupsRequest::default().with_groups(vec![id("killed")]);
        let state = connection.call(5, &request)?.groups.pop().context("no group in the response")?.group_state;
        ready_if!(&*state == "Stable", "the group did not become stable: it is {state:?}")
    })?;
    member.kill();
    Ok(())
}

fn reset(harness: &Harness, broker: &Broker, group: &str, options: &[&str]) -> Result<()> {
    let args = [&["--reset-offsets", "--execute", "--group", group], options].concat();
    tool(harness, broker, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", &args)
}

fn delete(harness: &Harness, broker: &Broker, group: &str) -> Result<()> {
    let args = ["--delete", "--group", group];
    tool(harness, broker, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", &args)
}

/// Commits offsets for all partitions of the topic `many` repeatedly, each time with new offsets and long metadata.
fn commit(broker: &Broker, group: &str, round: i64) -> Result<()> {
    let mut connection = Connection::open(&broker.address())?;
    for n in 0..COMMITS {
        let partition = |at: i32| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(at)
                .with_committed_offset(round * 1_000_000 + n * 1000 + i64::from(at))
                .with_committed_leader_epoch(at % 3 - 1)
                .with_committed_metadata(Some(StrBytes::from_string(format!("{round} {n} {at} {:900}", "long"))))
        };
        let topic = OffsetCommitRequestTopic::default()
            .with_name(admin::name("many"))
            .with_partitions((0..PARTITIONS).map(partition).collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(id(group))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        let since = Stopwatch::start();
        loop {
            let response = connection.call(8, &request)?;
            let codes: BTreeSet<i16> =
                response.topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.error_code).collect();
            if codes == BTreeSet::from([0]) {
                break;
            }
            let may_retry = codes.iter().all(|code| RETRIABLE.contains(code)) && since.left_of(TIMEOUT).is_some();
            ensure!(may_retry, "OffsetCommit returned errors {codes:?}");
            pause::short();
        }
    }
    Ok(())
}

/// Waits until `__consumer_offsets` is compacted up to its active segment. Returns the base offset of the active
/// segment.
fn compacted(broker: &Broker) -> Result<i64> {
    let log_dir = broker.node().log_dirs().into_iter().next().context("no log directory")?;
    wait::until(TIMEOUT, || {
        let (active, cleaned_offset) =
            (active_base(&log_dir.join(OFFSETS))?, cleaner_offsets(&log_dir)?.get(OFFSETS).copied());
        // Require a second segment, so that a log that has never rolled does not count as compacted.
        if cleaned_offset == Some(active) && active > 0 && segments(&log_dir.join(OFFSETS))?.len() > 1 {
            return Ok(active);
        }
        Err(not_yet(format!("compaction of {OFFSETS} is at offset {cleaned_offset:?}; it should reach {active}")))
    })
}

/// Returns everything that a broker reports about its groups, as text.
fn state_of(harness: &Harness, broker: &Broker) -> Result<String> {
    let address = broker.address();
    let mut connection = Connection::open(&address)?;
    let mut lines = Vec::new();
    for group in ["bulk", "classic", "deleted", "killed", "modern", "modern-too", "other", "simple"] {
        lines.extend(committed(&mut connection, group)?);
    }
    lines.sort();
    for options in [
        &["--list", "--state"][..],
        &["--list", "--type"],
        &["--describe", "--all-groups", "--offsets"],
        &["--describe", "--all-groups", "--state"],
        &["--describe", "--all-groups", "--members", "--verbose"],
    ] {
        let args = [&["--bootstrap-server", &address], options].concat();
        let output = harness.tools.run("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", &args)?.ok()?;
        // Ignore column widths.
        let mut rows: Vec<String> =
            output.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        rows.retain(|row| !row.is_empty());
        rows.sort();
        lines.extend(rows.into_iter().map(|row| format!("{options:?}: {row}")));
    }
    Ok(lines.join("\n"))
}

/// Returns every committed offset of a group, with its leader epoch and metadata.
fn committed(connection: &mut Connection, group: &str) -> Result<Vec<String>> {
    let since = Stopwatch::start();
    let group = loop {
        let wanted = OffsetFetchRequestGroup::default().with_group_id(id(group)).with_topics(None);
        let request = OffsetFetchRequest::default().with_groups(vec![wanted]).with_require_stable(true);
        let found = connection.call(8, &request)?.groups.pop().context("no group in the response")?;
        if found.error_code == 0 {
            break found;
        }
        let may_retry = RETRIABLE.contains(&found.error_code) && since.left_of(TIMEOUT).is_some();
        ensure!(may_retry, "OffsetFetch returned error {} for {group}", found.error_code);
        pause::short();
    };
    let mut lines = Vec::new();
    for topic in &group.topics {
        for part in &topic.partitions {
            let text = part.metadata.as_ref().map_or("", |text| text.trim());
            lines.push(format!(
                "{} {}-{}: {} epoch {} error {} {text}",
                *group.group_id,
                *topic.name,
                part.partition_index,
                part.committed_offset,
                part.committed_leader_epoch,
                part.error_code
            ));
        }
    }
    Ok(lines)
}

fn id(group: &str) -> GroupId {
    GroupId(StrBytes::from_string(group.to_owned()))
}
