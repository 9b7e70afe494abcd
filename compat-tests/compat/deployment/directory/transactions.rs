//! Apache Kafka and Ottla take turns running on a data directory that contains transactions. After each switch,
//! completed transactions must be unchanged, and a producer must be able to continue its open transaction.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, OffsetFetchRequest, TransactionalId,
};

use super::{Exchange, create, same};
use crate::compat::harness::Harness;
use crate::compat::support::dump;
use crate::kit::broker::Node;
use crate::kit::{Broker, Layout, Stopwatch, programs, stopwatch};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{Connection, admin};

const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);
const TOPIC: &str = "t";
const IDS: [&str; 3] = ["committed", "aborted", "open"];
/// Error codes of a coordinator that is not available yet or is loading its transactions.
const RETRIABLE: [i16; 3] = [14, 15, 16];

pub(super) fn run(harness: &Harness, name: &str, Exchange { writer, reader, clean }: Exchange) -> Result<String> {
    let stop = |broker: Broker| if clean { broker.stop() } else { Ok(broker.kill()) };
    let layout =
        Layout::default().with("offsets.topic.num.partitions", "1").with("transaction.state.log.num.partitions", "2");
    let check_files = |node: &Node| {
        let log_dirs = node.log_dirs();
        let log_dir = log_dirs.first().context("no log directory")?;
        let index_bytes = size(&log_dir.join(format!("{TOPIC}-0")), "txnindex")?;
        ensure!(index_bytes > 0, "the transaction index of {TOPIC}-0 lists no aborted transaction");
        let snapshot_bytes = size(&log_dir.join(format!("{TOPIC}-0")), "snapshot")?;
        ensure!(snapshot_bytes > 0 || !clean, "{TOPIC}-0 has no producer snapshot after a clean shutdown");
        dump::dump(&harness.tools, &log_dirs, clean)
    };

    let broker = Broker::start(writer, &harness.folder(name)?, layout)?;
    create(harness, &broker, TOPIC, &[])?;
    let mut open = write(&broker, 0)?;
    let written = state(&broker)?;
    for row in ["group-committed: 10 error 0", "group-open: -1 error 88", "open Ongoing", "committed CompleteCommit"] {
        ensure!(written.contains(row), "{row:?} is missing in\n{written}");
    }
    ensure!(values(&written) == ["committed-0"], "only committed-0 should be committed in\n{written}");
    let node = stop(broker)?;
    let mut files_read = check_files(&node).with_context(|| format!("files of {}", writer.name()))?;

    let broker = node.start(reader)?;
    same(&written, &state(&broker)?, "after the first exchange")?;
    commit(&broker, &mut open, 0)?;
    ensure!(
        values(&state(&broker)?) == ["committed-0", "open-0", "continued-0"],
        "wrong committed records after the open transaction was committed"
    );
    let mut open = write(&broker, 1)?;
    let written = state(&broker)?;
    let node = stop(broker)?;
    files_read += check_files(&node).with_context(|| format!("files of {}", reader.name()))?;

    let broker = node.start(writer)?;
    same(&written, &state(&broker)?, "after the second exchange")?;
    commit(&broker, &mut open, 1)?;
    let last = state(&broker)?;
    let expected = ["committed-0", "open-0", "continued-0", "committed-1", "open-1", "continued-1"];
    ensure!(values(&last) == expected, "wrong committed records after the last commit: {:?}", values(&last));
    ensure!(last.contains("group-open: 21 error 0"), "the pending offset is not committed in\n{last}");
    broker.stop()?;
    Ok(format!("compared {} lines of state, read {files_read} files", written.lines().count()))
}

/// Writes a committed, an aborted and an open transaction, each of which includes an offset commit. Returns the
/// producer of the open one.
fn write(broker: &Broker, round: i64) -> Result<TransactionalProducer> {
    let mut connection = Connection::open(&broker.address())?;
    let mut write = |id: &str| -> Result<TransactionalProducer> {
        let mut producer = TransactionalProducer::new(&mut connection, id)?;
        write_record(&mut connection, &mut producer, &format!("{id}-{round}"))?;
        producer.commit_offset(&mut connection, &format!("group-{id}"), TOPIC, 10 + round)?;
        match id {
            "open" => {}
            id => producer.end(&mut connection, id == "committed")?,
        }
        Ok(producer)
    };
    write("committed")?;
    write("aborted")?;
    write("open")
}

/// Continues an open transaction, and commits it.
fn commit(broker: &Broker, producer: &mut TransactionalProducer, round: i64) -> Result<()> {
    let mut connection = Connection::open(&broker.address())?;
    admin::wait_served(&mut connection, TOPIC, 1)?;
    write_record(&mut connection, producer, &format!("continued-{round}"))?;
    producer.commit_offset(&mut connection, "group-open", TOPIC, 20 + round)?;
    producer.end(&mut connection, true)
}

fn write_record(connection: &mut Connection, producer: &mut TransactionalProducer, value: &str) -> Result<()> {
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    let record = NewRecord { timestamp, key: b"key".to_vec(), value: Some(value.as_bytes().to_vec()) };
    let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };
    producer.write(connection, TOPIC, &[record], options).map(drop)
}

/// Returns what clients see of the transactions: the records at both isolation levels, committed offsets, and the
/// states of transactions and producers.
fn state(broker: &Broker) -> Result<String> {
    let mut connection = Connection::open(&broker.address())?;
    admin::wait_served(&mut connection, TOPIC, 1)?;
    let mut lines = Vec::new();
    for level in ["read_committed", "read_uncommitted"] {
        let isolation = format!("isolation.level={level}");
        let args = ["-C", "-q", "-e", "-t", TOPIC, "-p", "0", "-o", "beginning", "-X", &isolation, "-f", "%o %s\n"];
        let records = programs::kcat(&broker.address(), &args, b"")?.ok()?;
        lines.extend(records.lines().map(|record| format!("{level}: {record}")));
    }
    for id in IDS {
        let group = format!("group-{id}");
        admin::wait_for_coordinator(&mut connection, &group)?;
        lines.push(stable_offset(&mut connection, &group)?);
        lines.push(transaction(&mut connection, id)?);
    }
    let topic = TopicRequest::default().with_name(admin::name(TOPIC)).with_partition_indexes(vec![0]);
    let response = connection.call(0, &DescribeProducersRequest::default().with_topics(vec![topic]))?;
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut producers: Vec<String> =
        partitions.flat_map(|it| &it.active_producers).map(|producer| format!("{producer:?}")).collect();
    producers.sort();
    lines.extend(producers);
    Ok(lines.join("\n"))
}

/// Returns the values of the committed records in the output of [`state`].
fn values(state: &str) -> Vec<&str> {
    let records = state.lines().filter_map(|line| line.strip_prefix("read_committed: "));
    records.filter_map(|record| record.split_once(' ')).map(|(_, value)| value).collect()
}

/// Returns the committed offset of a group. Error 88 (UNSTABLE_OFFSET_COMMIT) means that an open transaction has a
/// pending offset commit.
fn stable_offset(connection: &mut Connection, group: &str) -> Result<String> {
    let topic = OffsetFetchRequestTopic::default().with_name(admin::name(TOPIC)).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default()
        .with_group_id(admin::group(group))
        .with_topics(Some(vec![topic]))
        .with_require_stable(true);
    let response = connection.call(7, &request)?;
    let part = response.topics.iter().flat_map(|topic| &topic.partitions).next().context("no partition")?;
    Ok(format!("{group}: {} error {}", part.committed_offset, part.error_code))
}

fn transaction(connection: &mut Connection, id: &str) -> Result<String> {
    let since = Stopwatch::start();
    let id = TransactionalId(id.to_owned().into());
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id.clone()]);
    loop {
        let found = connection.call(0, &request)?.transaction_states.pop().context("no transaction in the response")?;
        if found.error_code == 0 {
            return Ok(format!("{} {} {found:?}", id.0, found.transaction_state));
        }
        let may_retry = RETRIABLE.contains(&found.error_code) && since.left_of(TIMEOUT).is_some();
        ensure!(may_retry, "DescribeTransactions returned error {} for {id:?}", found.error_code);
        pause::short();
    }
}

/// Returns the total size of all files with this extension.
fn size(folder: &Path, extension: &str) -> Result<u64> {
    let mut size = 0;
    for file in std::fs::read_dir(folder)? {
        let file = file?;
        if file.path().extension().is_some_and(|it| it == extension) {
            size += file.metadata()?.len();
        }
    }
    Ok(size)
}
