//! Transactions in compacted topics. Apache Kafka writes the log directory; then Apache Kafka and the broker under
//! test each compact a copy of it.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::log_text::{LogText, Passes, wait_cleaned};
use crate::kit::broker::Node;
use crate::kit::segments::active_base;
use crate::kit::{Broker, Kind, Layout, Stopwatch, programs, stopwatch};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{Connection, admin, frames};

/// The timestamp difference between one `step` of the test and the next. It is large enough to roll a segment. Record
/// timestamps start at the current time and run into the future. If they were in the past, transaction markers would
/// roll extra segments, because a marker carries the broker's current time.
const STEP_MS: i64 = 120_000;
const TOPICS: [&str; 2] = ["ended", "open"];

/// Lets Apache Kafka and `other` each compact a copy of one directory. Returns their logs as text, in that order.
///
/// # Errors
/// A broker fails, or the cleaner does not reach an expected offset.
pub fn compact_copies(dir: &Path, other: Kind) -> Result<(String, String)> {
    let layout = Layout::default()
        .with("log.cleaner.backoff.ms", "50")
        .with("log.segment.delete.delay.ms", "0")
        .with("offsets.topic.num.partitions", "1")
        .with("transaction.state.log.num.partitions", "1");
    let start = i64::try_from(stopwatch::now_ms())?;
    let broker = Broker::start(Kind::Kafka, dir, layout)?;
    let open_segment_base = write(&mut Writer::new(&broker, start)?)?;
    let node = broker.stop()?;
    let data = node.log_dirs().into_iter().next().context("no log directory")?;
    let (copy, kafka_result) = (data.with_extension("copy"), data.with_extension("kafka"));
    copy_all(&data, &copy)?;
    let expected = compact(&node, Kind::Kafka, start, open_segment_base)?;
    std::fs::rename(&data, &kafka_result)?;
    std::fs::rename(&copy, &data)?;
    let actual = compact(&node, other, start, open_segment_base)?;
    // Save the dump of `other`'s logs, for debugging if it differs from Apache Kafka's.
    std::fs::write(dir.join("compacted.txt"), &actual)?;
    Ok((expected, actual))
}

struct Writer {
    connection: Connection,
    start: i64,
}

impl Writer {
    fn new(broker: &Broker, start: i64) -> Result<Self> {
        Ok(Self { connection: Connection::open(&broker.address())?, start })
    }

    /// Builds one record per word of `text`: `key=value`, or `key-` for a tombstone.
    fn records(&self, step: i64, text: &str) -> Vec<NewRecord> {
        let record = |(word, n): (&str, i64)| {
            let timestamp = self.start + step * STEP_MS + n;
            let (key, value) = word.split_once('=').map_or((word.trim_end_matches('-'), None), |(k, v)| (k, Some(v)));
            NewRecord { timestamp, key: key.into(), value: value.map(Into::into) }
        };
        text.split(' ').zip(0..).map(record).collect()
    }

    /// Produces without a transaction, and returns the first offset.
    fn plain(&mut self, topic: &str, step: i64, text: &str) -> Result<i64> {
        let batch = encode_batch(&self.records(step, text), PLAIN)?;
        let response = self.connection.exchange(frames::produce(topic, -1, &[(0, &batch)])?)?;
        let (_, parts) = frames::decode_produce(response)?;
        let (_, code, offset) = parts.first().copied().context("the Produce response has no partition")?;
        ensure!(code == 0, "Produce returned error {code}");
        Ok(offset)
    }

    fn in_transaction(
        &mut self,
        producer: &mut TransactionalProducer,
        topic: &str,
        step: i64,
        options: BatchOptions,
        text: &str,
    ) -> Result<i64> {
        let records = self.records(step, text);
        producer.write(&mut self.connection, topic, &records, options)
    }
}

const PLAIN: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
const LZ4: BatchOptions = BatchOptions { codec: Codec::Lz4, ..PLAIN };

/// Writes consecutive and concurrent transactions over several segments. Some commit, some abort, some have all their
/// keys overwritten later, and one stays open. Returns the base offset of the segment that holds the open transaction.
/// Compaction must stop at that offset.
fn write(writer: &mut Writer) -> Result<i64> {
    for topic in TOPICS {
        let configs = [
            ("cleanup.policy", "compact"),
            ("segment.ms", "60000"),
            ("min.cleanable.dirty.ratio", "1"),
            ("delete.retention.ms", "1"),
        ];
        admin::create_with(&mut writer.connection, topic, 1, &configs)?;
    }
    let mut a = TransactionalProducer::new(&mut writer.connection, "a")?;
    let mut b = TransactionalProducer::new(&mut writer.connection, "b")?;
    let mut c = TransactionalProducer::new(&mut writer.connection, "c")?;
    writer.plain("ended", 0, "a=0 b=0 c=0 d=0 e=0")?;
    writer.in_transaction(&mut a, "ended", 0, PLAIN, "a=1 b=1")?;
    a.end(&mut writer.connection, true)?;
    writer.in_transaction(&mut b, "ended", 1, LZ4, "c=bad d=bad x=bad")?;
    writer.plain("ended", 1, "e=1")?;
    b.end(&mut writer.connection, false)?;
    writer.in_transaction(&mut a, "ended", 1, LZ4, "f=1 g=1")?;
    writer.in_transaction(&mut b, "ended", 2, PLAIN, "h=bad a=bad")?;
    writer.in_transaction(&mut a, "ended", 2, PLAIN, "a=2 f=2")?;
    a.end(&mut writer.connection, true)?;
    writer.plain("ended", 3, "h=1 n=1")?;
    b.end(&mut writer.connection, false)?;
    writer.in_transaction(&mut a, "ended", 3, PLAIN, "i=1 j=1")?;
    a.end(&mut writer.connection, true)?;
    writer.plain("ended", 4, "i=2 j=2 n=2")?;
    writer.in_transaction(&mut b, "ended", 4, PLAIN, "k=bad i=bad")?;
    writer.in_transaction(&mut a, "ended", 4, LZ4, "l- d- m=1")?;
    b.end(&mut writer.connection, false)?;
    a.end(&mut writer.connection, true)?;
    writer.plain("ended", 5, "z=1")?;
    writer.plain("open", 0, "a=0 b=0")?;
    writer.in_transaction(&mut a, "open", 0, PLAIN, "a=1")?;
    a.end(&mut writer.connection, true)?;
    writer.plain("open", 1, "a=2")?;
    let open_segment_base = writer.plain("open", 2, "b=2")?;
    writer.in_transaction(&mut c, "open", 2, PLAIN, "a=3")?;
    writer.plain("open", 3, "a=4 b=4")?;
    writer.plain("open", 4, "z=1")?;
    Ok(open_segment_base)
}

/// Runs the cleaner repeatedly. One pass sets a delete horizon on each marker whose transaction has no records left,
/// and the next pass removes that marker.
fn compact(node: &Node, kind: Kind, start: i64, open_segment_base: i64) -> Result<String> {
    let broker = node.start(kind)?;
    let log_dir = node.log_dirs().into_iter().next().context("no log directory")?;
    let mut writer = Writer::new(&broker, start)?;
    for topic in TOPICS {
        admin::wait_served(&mut writer.connection, topic, 1)?;
    }
    let (mut passes, mut text): (Passes, _) = (Vec::new(), String::new());
    for number in 1..=3 {
        let begin = i64::try_from(stopwatch::now_ms())?;
        for topic in TOPICS {
            admin::alter(&mut writer.connection, topic, &[("min.cleanable.dirty.ratio", "0")])?;
        }
        let active_segment_base = active_base(&log_dir.join("ended-0"))?;
        wait_cleaned(&log_dir, &[("ended-0", active_segment_base), ("open-0", open_segment_base)])
            .with_context(|| format!("pass {number} of {}", kind.name()))?;
        passes.push(begin..=i64::try_from(stopwatch::now_ms())?);
        text += &format!("pass {number}\n");
        for topic in TOPICS {
            let partition = format!("{topic}-0");
            let log_text = LogText {
                log_dir: &log_dir,
                partition: &partition,
                passes: &passes,
                delete_retention_ms: 1,
                producer_ids: true,
            };
            text += &format!("{topic}\n{}", log_text.files()?);
            for isolation in ["read_committed", "read_uncommitted"] {
                let isolation = format!("isolation.level={isolation}");
                let args = ["-C", "-e", "-q", "-Z", "-X", &isolation, "-t", topic, "-f", "%o %T %k %s\\n"];
                text += &format!("{isolation}\n{}", programs::kcat(&broker.address(), &args, b"")?.ok()?);
            }
        }
        for topic in TOPICS {
            admin::alter(&mut writer.connection, topic, &[("min.cleanable.dirty.ratio", "1")])?;
        }
        writer.plain("ended", 4 + 2 * number, "y=1 m=2")?;
        writer.plain("ended", 5 + 2 * number, "z=1")?;
        // This pass set a delete horizon on some markers. Wait until it expires, so that the next pass can remove them.
        pause::until(Stopwatch::start(), std::time::Duration::from_millis(20));
    }
    broker.stop()?;
    Ok(text)
}

fn copy_all(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let path = entry?.path();
        let target = to.join(path.file_name().context("a file without a name")?);
        match path.is_dir() {
            true => copy_all(&path, &target)?,
            false => drop(std::fs::copy(&path, &target)?),
        }
    }
    Ok(())
}
