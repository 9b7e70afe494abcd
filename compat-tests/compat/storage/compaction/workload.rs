//! Produces the same workload to compacted topics of each broker, and collects what the cleaner leaves after each pass.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::log_text::{LogText, Passes, wait_cleaned};
use crate::kit::segments::active_base;
use crate::kit::{Broker, Kind, Layout, Stopwatch, programs, stopwatch};
use crate::pause;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, Producer, admin, frames};

const MINUTE: i64 = 60_000;
const DAY: i64 = 24 * 60 * MINUTE;

/// Topics of the workload, with their `delete.retention.ms`.
const TOPICS: &[(&str, i64)] =
    &[("keys", 1), ("bulk", DAY), ("lag", DAY), ("overdue", DAY), ("both", DAY), ("ratio", DAY)];

/// The logs of a broker after each pass, as text.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    pub text: String,
    pub records: usize,
}

struct Workload {
    broker: Broker,
    connection: Connection,
    log_dir: PathBuf,
    /// Start of the workload in milliseconds since 1970.
    start: i64,
    passes: Passes,
    /// Id and epoch of the idle producer. The first pass removes all records from its last batch in the topic `keys`.
    idle_producer: (i64, i16),
    text: String,
    records: usize,
}

/// A batch: topic, time (minutes from the start of the workload), codec, producer, and records as `key=value` or `key-`
/// (tombstone).
struct BatchSpec<'a>(&'a str, i64, Codec, Option<Producer>, &'a str);

/// Runs the workload on a new broker of this kind. `start` must be the same for all brokers that are compared.
///
/// # Errors
/// The broker fails, or the cleaner does not reach an expected offset.
pub fn run(kind: Kind, dir: &Path, start: i64) -> Result<(Outcome, crate::kit::broker::Node)> {
    let layout = Layout::default()
        .with("log.cleaner.backoff.ms", "50")
        .with("log.segment.delete.delay.ms", "0")
        .with("log.retention.check.interval.ms", "1000");
    let broker = Broker::start(kind, dir, layout)?;
    let connection = Connection::open(&broker.address())?;
    let log_dir = broker.node().log_dirs().into_iter().next().context("no log directory")?;
    let mut workload = Workload {
        broker,
        connection,
        log_dir,
        start,
        passes: Vec::new(),
        idle_producer: (-1, -1),
        text: String::new(),
        records: 0,
    };
    workload.create()?;
    workload.first_pass()?;
    workload.second_pass()?;
    workload.third_pass()?;
    let Workload { broker, text, records, .. } = workload;
    std::fs::write(dir.join("compacted.txt"), &text)?;
    Ok((Outcome { text, records }, broker.stop()?))
}

impl Workload {
    /// Creates the topics with `min.cleanable.dirty.ratio=1`, so that the cleaner does not start while records are
    /// still being written.
    fn create(&mut self) -> Result<()> {
        let (day, five_days) = (DAY.to_string(), (5 * DAY).to_string());
        let overrides: &[(&str, &[(&str, &str)])] = &[
            ("keys", &[("delete.retention.ms", "1")]),
            ("bulk", &[("segment.bytes", "1048576"), ("index.interval.bytes", "2048"), ("segment.ms", "999999999")]),
            ("lag", &[("min.compaction.lag.ms", &day)]),
            ("overdue", &[]),
            ("both", &[("cleanup.policy", "compact,delete"), ("retention.ms", &five_days)]),
            ("ratio", &[]),
        ];
        for (topic, configs) in overrides {
            let mut all =
                vec![("cleanup.policy", "compact"), ("segment.ms", "60000"), ("min.cleanable.dirty.ratio", "1")];
            all.retain(|(key, _)| configs.iter().all(|(other, _)| other != key));
            all.extend(*configs);
            admin::create_with(&mut self.connection, topic, 1, &all)?;
        }
        Ok(())
    }

    fn first_pass(&mut self) -> Result<()> {
        let mut producers = Vec::new();
        for _ in 0..3 {
            let (id, epoch) = admin::producer_id(&mut self.connection)?;
            producers.push(move |sequence| Some(Producer { id, epoch, sequence }));
            self.idle_producer = (id, epoch);
        }
        let [first, second, idle] = producers.as_slice() else { return Ok(()) };
        self.produce_all(&[
            BatchSpec("keys", 0, Codec::None, None, "a=1 b=1 c=1 d=1"),
            BatchSpec("keys", 0, Codec::Gzip, None, "a=2 e=1 f=1"),
            BatchSpec("keys", 0, Codec::Snappy, None, "c=2 g=1 c=3 n=1"),
            BatchSpec("keys", 0, Codec::Lz4, None, "d=2 h=1 i=1 i=2"),
            BatchSpec("keys", 0, Codec::Zstd, None, "b=2 j=1 =1 o=1"),
            BatchSpec("keys", 0, Codec::None, first(0), "gone=1 gone=2"),
            BatchSpec("keys", 10, Codec::None, None, "c- k=1 c- never-"),
            BatchSpec("keys", 10, Codec::Gzip, None, "e- l=1 l=2"),
            BatchSpec("keys", 10, Codec::Snappy, None, "n- n=2 n-"),
            BatchSpec("keys", 10, Codec::Lz4, None, "h- i- h=2"),
            BatchSpec("keys", 10, Codec::Zstd, None, "m=1 a=3 =2 o-"),
            BatchSpec("keys", 20, Codec::None, first(2), "p=1 q=1"),
            BatchSpec("keys", 20, Codec::Zstd, first(4), "p=2 q=2 gone=3"),
            BatchSpec("keys", 20, Codec::Gzip, idle(0), "r=1 s=1"),
            BatchSpec("keys", 20, Codec::None, second(0), "t=1"),
            BatchSpec("keys", 20, Codec::None, second(1), "u=1"),
            BatchSpec("keys", 20, Codec::Lz4, None, "p=3 q=3 r=2 s=2 t=2 gone-"),
            BatchSpec("lag", 0, Codec::None, None, "a=1 b=1"),
            BatchSpec("lag", 10, Codec::Gzip, None, "a=2 c=1"),
            // The workload's start time is 240 hours ago, so these records are only 50 minutes old. That is less than
            // `min.compaction.lag.ms` (one day). Compaction must stop here, even though the next batch has an old
            // timestamp.
            BatchSpec("lag", 239 * 60 + 10, Codec::None, None, "a=3 b=2"),
            BatchSpec("lag", 20, Codec::None, None, "a=4"),
            BatchSpec("lag", 239 * 60 + 20, Codec::None, None, "a=5"),
            BatchSpec("overdue", 0, Codec::None, None, "a=1 b=1"),
            BatchSpec("overdue", 10, Codec::Snappy, None, "a=2 c-"),
            // This record is ten minutes old. If it were overdue, only Ottla would roll its segment and compact it.
            BatchSpec("overdue", 239 * 60 + 50, Codec::None, None, "a=3"),
            BatchSpec("both", 0, Codec::None, None, "a=1 b=1 old=1"),
            BatchSpec("both", 10, Codec::None, None, "a=2"),
            BatchSpec("both", 200 * 60, Codec::None, idle(0), "a=3 b=2"),
            BatchSpec("both", 201 * 60, Codec::Zstd, None, "a=4 c=1"),
            BatchSpec("both", 202 * 60, Codec::None, None, "c=2"),
            BatchSpec("ratio", 0, Codec::None, None, &records_with_long_values("a a b c d e f g h i j k", 1)),
            BatchSpec("ratio", 10, Codec::None, None, "a=3"),
        ])?;
        let keys_end = self.produce(&BatchSpec("keys", 30, Codec::None, None, "z=1"))?;
        let bulk_end = self.bulk(6, 7)?;
        // Wait until retention has deleted the old records of the topic `both`, so that only the rest is compacted.
        self.wait_start("both", 4)?;
        self.pass(
            &[
                ("keys", &[("min.cleanable.dirty.ratio", "0")]),
                ("bulk", &[("min.cleanable.dirty.ratio", "0")]),
                ("lag", &[("min.cleanable.dirty.ratio", "0")]),
                ("overdue", &[("max.compaction.lag.ms", "3600000")]),
                ("both", &[("min.cleanable.dirty.ratio", "0")]),
                ("ratio", &[("min.cleanable.dirty.ratio", "0.5")]),
            ],
            &[
                ("keys-0", keys_end),
                ("bulk-0", bulk_end),
                ("lag-0", 4),
                ("overdue-0", 4),
                ("both-0", 8),
                ("ratio-0", 12),
            ],
        )
    }

    /// Runs the second pass, which removes the tombstones that the first pass kept. The pass also removes the idle
    /// producer's empty batch, because that producer has written a newer batch by then.
    fn second_pass(&mut self) -> Result<()> {
        self.prevent_passes()?;
        let idle = Some(Producer { id: self.idle_producer.0, epoch: self.idle_producer.1, sequence: 2 });
        self.produce_all(&[
            BatchSpec("keys", 40, Codec::None, None, "v=1 a=4 c=9 b-"),
            BatchSpec("keys", 40, Codec::Gzip, idle, "w=1 f- j-"),
            BatchSpec("ratio", 20, Codec::None, None, "a=4"),
            BatchSpec("ratio", 30, Codec::None, None, "a=5"),
        ])?;
        let keys_end = self.produce(&BatchSpec("keys", 50, Codec::None, None, "x=1"))?;
        let bulk_end = self.bulk(3, 8)?;
        // This pass starts after the delete horizon that the first pass set, so it removes the old tombstones.
        self.pass(
            &[("keys", &[("min.cleanable.dirty.ratio", "0")]), ("bulk", &[("min.cleanable.dirty.ratio", "0")])],
            &[("keys-0", keys_end), ("bulk-0", bulk_end), ("ratio-0", 12)],
        )
    }

    /// Overwrites more keys, and runs the third pass. This time the topic `ratio` is dirty enough to be compacted.
    fn third_pass(&mut self) -> Result<()> {
        self.prevent_passes()?;
        self.produce_all(&[
            BatchSpec("keys", 60, Codec::Zstd, None, "v=2 w=2 a=5"),
            BatchSpec("keys", 60, Codec::None, None, "b=3 x- z-"),
            BatchSpec("ratio", 40, Codec::None, None, &records_with_long_values("a b c d e f g h i j k l m n", 2)),
        ])?;
        let keys_end = self.produce(&BatchSpec("keys", 70, Codec::None, None, "y=1"))?;
        let ratio_end = self.produce(&BatchSpec("ratio", 50, Codec::None, None, "z=1"))?;
        self.pass(&[("keys", &[("min.cleanable.dirty.ratio", "0")])], &[("keys-0", keys_end), ("ratio-0", ratio_end)])
    }

    /// Suspends compaction of the topics `keys` and `bulk` while the records for the next pass are written.
    fn prevent_passes(&mut self) -> Result<()> {
        for topic in ["keys", "bulk"] {
            admin::alter(&mut self.connection, topic, &[("min.cleanable.dirty.ratio", "1")])?;
        }
        Ok(())
    }

    /// Starts a pass by applying `configs`, waits until the cleaner has reached the offsets in `ends`, and collects the
    /// logs.
    fn pass(&mut self, configs: &[(&str, &[(&str, &str)])], ends: &[(&str, i64)]) -> Result<()> {
        // Pause to let the delete horizons of the previous pass expire, and to keep the passes' time ranges apart.
        pause::until(Stopwatch::start(), std::time::Duration::from_millis(20));
        let begin = now()?;
        for (topic, configs) in configs {
            admin::alter(&mut self.connection, topic, configs)?;
        }
        let number = self.passes.len() + 1;
        wait_cleaned(&self.log_dir, ends).with_context(|| format!("pass {number} of {}", self.broker.kind().name()))?;
        self.passes.push(begin..=now()?);
        self.text += &format!("pass {number}\n");
        for (topic, delete_retention_ms) in TOPICS {
            self.collect(topic, *delete_retention_ms)?;
        }
        Ok(())
    }

    fn collect(&mut self, topic: &str, delete_retention_ms: i64) -> Result<()> {
        let partition = format!("{topic}-0");
        let log_text = LogText {
            log_dir: &self.log_dir,
            partition: &partition,
            passes: &self.passes,
            delete_retention_ms,
            producer_ids: false,
        };
        let files = log_text.files()?;
        let start = admin::offsets_at(&mut self.connection, topic, 1, -2)?;
        let end = admin::offsets_at(&mut self.connection, topic, 1, -1)?;
        let fetched =
            log_text.fetched(&mut self.connection, start.first().copied().flatten().context("no start offset")?)?;
        let batches = log_text.stored()?;
        ensure!(fetched == batches, "{topic}: the batches on disk\n{batches}\ndiffer from those fetched\n{fetched}");
        let format = "%o %T %k %S %s %h\\n";
        let args = ["-C", "-e", "-q", "-Z", "-X", "check.crcs=true", "-t", topic, "-f", format];
        let consumed = programs::kcat(&self.broker.address(), &args, b"")?.ok()?;
        let records = files.lines().filter(|line| line.starts_with("    ")).count();
        self.records += records;
        ensure!(
            consumed.lines().count() == records,
            "{topic}: kcat read {} records, expected {records}",
            consumed.lines().count()
        );
        let checksum = crc32c::crc32c(consumed.as_bytes());
        self.text += &format!("{topic} from {start:?} to {end:?}, consumed {checksum:08x}\n{files}");
        Ok(())
    }

    fn produce_all(&mut self, batches: &[BatchSpec<'_>]) -> Result<()> {
        batches.iter().try_for_each(|batch| self.produce(batch).map(drop))
    }

    /// Produces a batch, and returns its first offset.
    fn produce(&mut self, BatchSpec(topic, minute, codec, producer, records): &BatchSpec<'_>) -> Result<i64> {
        let time = self.start + minute * MINUTE;
        let new_records = records.split(' ').zip(0..).map(|(word, n): (&str, i64)| {
            // The timestamps are deliberately out of order.
            let timestamp = time + n * 7919 % 100;
            match word.split_once('=') {
                Some((key, value)) => NewRecord { timestamp, key: key.into(), value: Some(value.into()) },
                None => NewRecord { timestamp, key: word.trim_end_matches('-').into(), value: None },
            }
        });
        let options = BatchOptions { codec: *codec, producer: *producer, is_transactional: false };
        self.send(topic, &encode_batch(&new_records.collect::<Vec<_>>(), options)?)
            .with_context(|| format!("{topic}: {records}"))
    }

    fn send(&mut self, topic: &str, batch: &[u8]) -> Result<i64> {
        let response = self.connection.exchange(frames::produce(topic, -1, &[(0, batch)])?)?;
        let (_, parts) = frames::decode_produce(response)?;
        let (_, code, offset) = parts.first().copied().context("the response has no partition")?;
        ensure!(code == 0, "Produce returned error {code}");
        Ok(offset)
    }

    /// Produces about `mib` MiB of 500-byte records with random, repeating keys. Returns the base offset of the active
    /// segment.
    fn bulk(&mut self, mib: u64, seed: u64) -> Result<i64> {
        let mut rng = Dice::new(seed);
        for n in 0..mib * 20 {
            let new_records: Vec<NewRecord> = (0..100)
                .map(|_| NewRecord {
                    timestamp: self.start + i64::try_from(n).unwrap_or(0),
                    key: rng.below(6000).to_string().into_bytes(),
                    // Use only letters: `collect` counts kcat's output lines, so a value must not contain a newline.
                    value: (rng.below(30) > 0).then(|| rng.bytes(500).iter().map(|byte| b'a' + byte % 16).collect()),
                })
                .collect();
            let batch = encode_batch(
                &new_records,
                BatchOptions { codec: Codec::None, producer: None, is_transactional: false },
            )?;
            self.send("bulk", &batch)?;
        }
        active_base(&self.log_dir.join("bulk-0"))
    }

    fn wait_start(&mut self, topic: &str, offset: i64) -> Result<()> {
        let since = Stopwatch::start();
        loop {
            let start = admin::offsets_at(&mut self.connection, topic, 1, -2)?;
            if start == [Some(offset)] {
                return Ok(());
            }
            ensure!(since.elapsed().as_secs() < 60, "{topic}: the log start offset is {start:?}, expected {offset}");
            pause::short();
        }
    }
}

/// Returns a `key=value` record for each key, with `value` padded to 30 bytes.
fn records_with_long_values(keys: &str, value: u8) -> String {
    let pairs: Vec<String> = keys.split(' ').map(|key| format!("{key}={value:030}")).collect();
    pairs.join(" ")
}

fn now() -> Result<i64> {
    Ok(i64::try_from(stopwatch::now_ms())?)
}

/// Returns the start time of the workload, ten days ago.
///
/// # Errors
/// The clock is out of range.
pub fn start() -> Result<i64> {
    Ok(now()? - 10 * DAY)
}
