//! `ottla consume` (`ConsoleConsumer`).
//!
//! A [`Position`] says where to start or stop reading. The [`Fetcher`] keeps one request in flight to each leader. A
//! [`Printer`] writes the records of each response that pass the [`Filter`]. Partitions are read in parallel, so records
//! are ordered only within a partition.

mod blocked;
mod client_file;
mod decoder;
pub mod filter;
pub mod format;
mod group;
mod printer;
pub mod search;

use std::io::{self, IsTerminal as _};

use client::consumer::{Fetcher, GroupConsumer, Position, Progress, ShareConsumer, Sink as _};
use sorting::Collect as _;

use crate::commands::completion;
use crate::commands::running::Run;
use crate::frame::connect::{connect, connect_with_behaviour};
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::position;
use crate::frame::report::{Report, counted, note, note_missing};
use crate::frame::selection::{self, TopicPartitions};
use crate::frame::sides::Decoders;
use crate::queries::patterns::TopicArguments;
use crate::queries::schema::client::RegistryClient;
use decoder::RecordDecoder;
use filter::Filter;
use format::{Format, Style};
use group::Consumer;
use printer::Printer;

/// The options of `ottla consume`.
#[derive(Debug, clap::Args)]
pub struct ConsumeArgs {
    /// The topics, by name or by a pattern such as 'orders-*'. Write orders:0,2 to select partitions.
    #[arg(required = true, value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    partitions: Vec<TopicPartitions>,
    /// Joins this consumer group, reads the assigned partitions from their committed offsets, and commits its progress.
    /// `--from` applies only to partitions without a committed offset.
    #[arg(long, short, value_name = "GROUP", conflicts_with_all = ["until", "filter"], add = completion::groups())]
    group: Option<String>,
    /// True if the client's file has `enable.auto.commit=false`.
    #[arg(skip)]
    never_commits: bool,
    /// Joins this share group, and acknowledges each record that is printed.
    ///
    /// The group's `share.auto.offset.reset` and `share.isolation.level` decide which records are delivered. A new
    /// group starts at the end of each partition.
    #[arg(long, value_name = "GROUP", add = completion::groups())]
    #[arg(conflicts_with_all = ["group", "from", "from_beginning", "until", "isolation_level", "filter"])]
    share: Option<String>,
    /// The start position in each partition: earliest, latest, an offset, -10 for ten offsets before the end,
    /// @2026-01-31T12:00:00 for a time, or @2h for two hours ago. The default is latest.
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true, value_parser = position::parse)]
    from: Option<Position>,
    /// The same as `--from earliest`.
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Stops at this position, which has the same syntax as `--from`. `latest` means the end of the partition when the
    /// command starts. Without this option, the command keeps waiting for new records.
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true, value_parser = position::parse)]
    until: Option<Position>,
    /// Exits after printing this many records.
    #[arg(long, value_name = "NUMBER")]
    max_messages: Option<u64>,
    /// The output format of each record.
    ///
    /// Use %t for the topic, %p partition, %o offset, %T timestamp, %k key, %v value, %h headers, and escapes such as
    /// `\n`. On a terminal, control characters in records are escaped.
    #[arg(long, short, default_value = "%v\\n", conflicts_with = "json")]
    format: Format,
    /// The text to print for a null key, value or header.
    ///
    /// The default is `<tombstone>` or `<null>` on a terminal, and `null` elsewhere.
    #[arg(long, value_name = "TEXT", conflicts_with = "json")]
    null_marker: Option<String>,
    #[command(flatten)]
    filter: Box<Filter>,
    #[command(flatten)]
    decoders: Decoders,
    /// The schema registry for decoding records; by default, the cluster's built-in registry if it has one.
    ///
    /// Avro, Protobuf and JSON Schema keys and values are printed as JSON. With `--json`, they are added as
    /// `decoded_key` and `decoded_value`.
    #[arg(long, value_name = "URL", value_parser = crate::queries::schema::client::url)]
    schema_registry: Option<String>,
    /// `read_committed` leaves out aborted transactions, and does not read past an open one.
    ///
    /// It is the default if both --json and --until are given, and the command then fails if an open transaction keeps
    /// it from reading to the end. Otherwise the default is `read_uncommitted`. An `isolation.level` in the client
    /// properties replaces either default.
    #[arg(long, value_enum)]
    isolation_level: Option<IsolationLevel>,
}

/// The consumer's `isolation.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "snake_case")]
enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
}

impl Run for ConsumeArgs {
    async fn run(mut self, options: &Options) -> Result<Report, ToolError> {
        let (mut cluster, behaviour) = connect_with_behaviour(options).await?;
        self.obey(&behaviour)?;
        TopicArguments::Partitions(&mut self.partitions).expand(&mut cluster).await?;
        let selected = selection::select(&mut cluster, &self.partitions).await?;
        // These lines are what `produce --from-json` copies, and it would turn aborted records into committed ones.
        let is_export = options.json && self.until.is_some();
        let is_read_committed = self.isolation_level.map_or(is_export, |level| level == IsolationLevel::ReadCommitted);
        let from = if self.from_beginning { Position::Earliest } else { self.from.unwrap_or(Position::Latest) };
        let style = Style { is_terminal: io::stdout().is_terminal(), null_marker: self.null_marker };
        let format = (!options.json).then_some((self.format, style));
        let registry = RegistryClient::new(self.schema_registry.as_deref(), &cluster);
        let mut printer = Printer::new(RecordDecoder::new(self.decoders, registry), format);
        let mut left = self.max_messages.unwrap_or(u64::MAX);
        let whole_topics = |option: &str| {
            selection::whole_topics(&self.partitions).ok_or_else(|| {
                ToolError::Usage(format!("partitions cannot be specified with {option}: give only topic names"))
            })
        };
        if let Some(group) = self.share {
            let (topics, heartbeats) = (whole_topics("--share")?, connect(options).await?);
            let consumer = ShareConsumer::join(cluster, heartbeats, group, topics, group::note_unacknowledged);
            return group::run(Consumer::Share(Box::new(consumer)), left, printer).await;
        }
        if let Some(group) = self.group {
            let (topics, heartbeats) = (whole_topics("--group")?, connect(options).await?);
            let mut consumer = GroupConsumer::join(cluster, heartbeats, group, topics, from, is_read_committed);
            consumer.set_auto_commit(!self.never_commits);
            return group::run(Consumer::Group(Box::new(consumer)), left, printer).await;
        }
        if from == Position::Latest && self.until.is_some() {
            note(
                "hint: reading starts at the end, so --until leaves nothing to print: add --from-beginning or --from -10",
            );
        }
        // Tolerate unavailable partitions only with `--until`. Without `--until`, the command runs forever, and would
        // never read a partition that was unavailable at the start.
        if self.until.is_some() {
            cluster.accept_partial_results();
        }
        // The range of an export does not depend on open transactions. Otherwise it could be cut short unnoticed.
        let ends_at_stable = is_read_committed && !is_export;
        let mut starts = from.resolve(&mut cluster, &selected, ends_at_stable).await?;
        let started = starts.keys().cloned().collect_set();
        let mut ends = match self.until {
            Some(until) if ends_at_stable => Some(blocked::stable_ends(&mut cluster, &started, until).await?),
            Some(until) => Some(until.resolve(&mut cluster, &started, false).await?),
            None => None,
        };
        let blocked = match &mut ends {
            Some(ends) if is_export && is_read_committed => blocked::limit_ends(&mut cluster, &starts, ends).await?,
            _ => None,
        };
        starts.retain(|partition, _| ends.as_ref().is_none_or(|ends| ends.contains_key(partition)));
        // Report missing partitions before the records are printed, because the command may take long.
        let (missing, unread) = (cluster.missing(), cluster.missing().take());
        note_missing(&unread);
        // Unless the user has set `--timeout`, keep waiting while a leader restarts.
        if options.timeout.is_none() {
            cluster.require_complete_results();
        }
        let mut fetcher = Fetcher::new(cluster, starts, ends, is_read_committed);
        let wanted = left;
        while left > 0 {
            crate::frame::report::interruption::record_printed(wanted - left);
            let progress = fetcher
                .next(|record| {
                    if left > 0 && printer.decoder.matches(&record, &self.filter) {
                        left -= 1;
                        printer.write(record);
                    }
                })
                .await?;
            // Stop without an error if the reader, such as `head`, closes the pipe early.
            if !printer.flush()? {
                break;
            }
            if progress == Progress::Ended {
                if let Some(blocked) = blocked
                    && left > 0
                {
                    missing.add_entries(blocked, &blocked::REASON);
                }
                break;
            }
        }
        if let Some(gaps) = fetcher.note_of_gaps() {
            note(gaps);
        }
        if is_export && fetcher.aborted_records() > 0 {
            note(format!("left out: {} of aborted transactions", counted(fetcher.aborted_records(), "record")));
        }
        let report = printer.report();
        let has_failures = report.has_failures() || !unread.is_empty();
        Ok(report.failed_if(has_failures).with_missing(missing.take()))
    }
}
