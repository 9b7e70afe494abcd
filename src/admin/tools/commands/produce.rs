//! `ottla produce` (`ConsoleProducer`).
//!
//! [`LineReader`] parses lines into records, and the [`Sender`] writes them.

mod encoders;
mod expiry;
mod json;
mod lines;
pub mod placement;
mod rest;
mod source;

use std::path::PathBuf;

use bytes::Bytes;
use client::producer::{Accumulator, Sender, Written};
use model::batch::Compression;
use serde::Serialize;

use crate::commands::completion;
use crate::commands::running::Run;
use crate::frame::connect::connect_with_behaviour;
use crate::frame::error::ToolError;
use crate::frame::escapes::unescape;
use crate::frame::options::Options;
use crate::frame::partitioner::Partitioner;
use crate::frame::report::{Report, counted, note};
use crate::frame::units;
use encoders::SubjectArgs;
use expiry::Expired;
use lines::LineReader;
use placement::Placement;
use rest::Rest;
use source::Source;

/// The options of `ottla produce`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("keys").args(["key_separator", "from_json", "key"]))]
pub struct ProduceArgs {
    /// The topic. If it does not exist, the broker may create it (`auto.create.topics.enable`).
    #[arg(add = completion::topics())]
    topic: String,
    /// The file with the records, one per line. Without a file, or with `-`, reads stdin.
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Sends the whole input as the value of one record, byte for byte.
    #[arg(long, conflicts_with_all = ["from_json", "key_separator", "headers_separator", "null_marker"])]
    whole_file: bool,
    /// The key of all records.
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    key: Option<String>,
    /// Reads the lines of `ottla consume --json`, and keeps their keys, values, headers, timestamps and partitions.
    ///
    /// A line is refused if its schema id means something else in the target's registry. The command fails if a
    /// partition then holds only records that are older than the topic's `retention.ms`.
    #[arg(long, conflicts_with_all = ["key_separator", "headers_separator", "null_marker"])]
    from_json: bool,
    /// With --from-json, chooses each record's partition by its key, instead of using the partition in the input.
    #[arg(long, requires = "from_json", conflicts_with = "partition")]
    repartition: bool,
    /// The separator between key and value, such as `\t`. Without this option or --key, records have no key.
    #[arg(long, short, value_name = "TEXT", value_parser = unescape)]
    key_separator: Option<Bytes>,
    /// Reads headers (`NAME:VALUE,...`) from the start of each line, up to this separator.
    #[arg(long, value_name = "TEXT", value_parser = unescape)]
    headers_separator: Option<Bytes>,
    /// A header for all records; may be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = units::key_value)]
    header: Vec<(String, String)>,
    /// A key or value equal to this text is sent as null. A record with a key and a null value is a tombstone.
    #[arg(long, value_name = "TEXT")]
    null_marker: Option<String>,
    #[command(flatten)]
    subjects: Box<SubjectArgs>,
    /// The compression codec: none, gzip, snappy, lz4 or zstd.
    #[arg(long, short = 'z', default_value = "none", value_parser = compression)]
    compression: Compression,
    /// The producer's `acks` setting: `all` waits for all in-sync replicas, `1` only for the leader.
    #[arg(long, default_value = "all", value_parser = acks, allow_negative_numbers = true)]
    acks: i16,
    /// The partition for all records. By default records are partitioned by key.
    #[arg(long, short, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// How a key chooses its partition. The default is murmur2, as in Kafka's Java client; librdkafka uses crc32.
    ///
    /// Without this option, tombstones are refused if a compacted topic has its keys in other partitions than murmur2
    /// chooses, because they would delete nothing. A line of --from-json keeps its partition, unless you add
    /// --repartition.
    #[arg(long, value_enum, value_name = "NAME", conflicts_with = "partition")]
    partitioner: Option<Partitioner>,
    /// The maximum batch size in bytes, before compression. Batches also keep within the topic's `max.message.bytes`.
    #[arg(long, value_name = "BYTES", default_value = "512KiB", value_parser = crate::frame::units::parse_size::<usize>)]
    batch_size: usize,
}

/// The output of `ottla produce`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Produced {
    topic: String,
    /// The number of records that were written.
    records: u64,
    partitions: Vec<ProducedPartition>,
    /// After an error or a signal, the input lines that were not written, or may not have been.
    #[serde(skip_serializing_if = "Option::is_none")]
    rest: Option<Rest>,
    /// The written partitions that hold only records older than `retention.ms`, which the broker is about to delete.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    expired_partitions: Vec<i32>,
}

/// The records that were written to a partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProducedPartition {
    partition: i32,
    records: u64,
    /// The offset of the first record.
    first_offset: i64,
}

impl Run for ProduceArgs {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        let mut source = Source::open(self.file.as_deref(), LineReader::new(&self))?;
        let (mut cluster, behaviour) = connect_with_behaviour(options).await?;
        let has_keys = self.key.is_some() || self.key_separator.is_some() || self.from_json;
        if has_keys && self.partition.is_none() {
            let named = if self.partitioner.is_some() { Ok(self.partitioner) } else { behaviour.partitioner() };
            source.lines.placement = match named {
                Ok(named) => Placement::examine(&mut cluster, &self.topic, named).await,
                // Lines of JSON that have their partitions need no partitioner.
                Err(error) if self.from_json => Placement::refusing(error.to_string()),
                Err(error) => return Err(error),
            };
        }
        source.lines.encoders = self.subjects.load(&cluster, &self.topic).await?;
        let accumulator = Accumulator::new(self.compression, self.batch_size, self.partition);
        let sender = Sender::start(cluster, &self.topic, self.acks, accumulator).await?;
        let produced =
            |Written { partition, records, first_offset, .. }| ProducedPartition { partition, records, first_offset };
        let mut signals = crate::frame::report::interruption::take_over();
        let stop = async { ToolError::Interrupted(format!("interrupted by {}", signals.requested().await)) };
        let started = host::clock::now();
        let delivery = sender.run(source, stop).await;
        let mut expired = Expired::default();
        if self.from_json && delivery.failure.is_none() {
            match expiry::check(options, &self.topic, &delivery.written, started).await {
                Ok(found) => expired = found,
                // The records are written. A failure would make a script write them a second time.
                Err(error) => note(format!("warning: cannot check whether retention.ms keeps the records: {error}")),
            }
        }
        let rest = delivery.failure.is_some().then(|| Rest::of(&delivery));
        let partitions: Vec<_> = delivery.written.into_iter().map(produced).collect();
        let records: u64 = partitions.iter().map(|partition| partition.records).sum();
        let mut text = format!("{}: {} written\n", self.topic, counted(records, "record"));
        text.extend(rest.as_ref().map(Rest::text));
        text += &expired.text;
        let has_expired = !expired.partitions.is_empty();
        let error = delivery.failure.map(|(error, line)| match line {
            Some(line) => error.context(format!("line {line} is refused")),
            None => error,
        });
        let produced =
            Produced { topic: self.topic, records, partitions, rest, expired_partitions: expired.partitions };
        Ok(Report::new(text, &produced).failed_if(has_expired).ended_by(error))
    }
}

fn compression(name: &str) -> Result<Compression, String> {
    match name {
        "none" => Ok(Compression::None),
        "gzip" => Ok(Compression::Gzip),
        "snappy" => Ok(Compression::Snappy),
        "lz4" => Ok(Compression::Lz4),
        "zstd" => Ok(Compression::Zstd),
        _ => Err("it must be none, gzip, snappy, lz4 or zstd".to_owned()),
    }
}

fn acks(text: &str) -> Result<i16, String> {
    match text {
        "all" | "-1" => Ok(-1),
        "1" => Ok(1),
        _ => Err("it must be all or 1; acks=0 is not supported, because lost records would go unnoticed".to_owned()),
    }
}
