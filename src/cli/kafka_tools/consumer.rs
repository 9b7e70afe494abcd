//! `kafka-console-consumer` (`ConsoleConsumer`). Unlike `ottla consume`, it waits for its topic, and can end when idle.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{IsTerminal as _, Write as _};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use client::consumer::{ConsumedRecord, Fetcher, GroupConsumer, Position, Sink};
use host::clock::{Instant, monotonic};
use host::signals::Stop;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;
use tools::queries::{self, Cluster, Options, Resource, ToolError};

use super::formatter::Formatter;
use super::properties::Properties;
use super::{RETRY_INTERVAL, failure, wait_for};

/// The keys of a client's file that the script obeys, apart from those of the connection.
const CLIENT_KEYS: [&str; 5] =
    ["group.id", "auto.offset.reset", "isolation.level", "enable.auto.commit", "allow.auto.create.topics"];

/// Prints the records of a topic.
#[derive(Debug, clap::Args)]
pub struct Consumer {
    #[arg(long, required = true)]
    bootstrap_server: Vec<String>,
    #[arg(long, alias = "consumer.config")]
    command_config: Option<PathBuf>,
    #[arg(long, alias = "consumer-property")]
    command_property: Vec<String>,
    #[arg(long)]
    topic: String,
    #[arg(long, conflicts_with = "partition")]
    group: Option<String>,
    #[arg(long)]
    partition: Option<i32>,
    /// earliest, latest or a number.
    #[arg(long, requires = "partition", conflicts_with = "from_beginning")]
    offset: Option<String>,
    #[arg(long)]
    from_beginning: bool,
    #[arg(long)]
    max_messages: Option<u64>,
    /// Ends when no record has arrived for this long.
    #[arg(long)]
    timeout_ms: Option<u32>,
    #[arg(long)]
    isolation_level: Option<String>,
    /// print.key, print.headers, key.separator, and so on.
    #[arg(long, alias = "property")]
    formatter_property: Vec<String>,
    /// `enable.auto.commit`.
    #[arg(skip)]
    commits: bool,
    /// `allow.auto.create.topics`.
    #[arg(skip)]
    may_create_topic: bool,
}

impl Consumer {
    pub async fn run(mut self) -> Result<String> {
        let mut client =
            Properties::parse(&self.command_property)?.with_defaults(self.command_config.as_ref(), &CLIENT_KEYS)?;
        self.group = self.group.or(client.take("group.id"));
        self.offset = self.offset.or(client.take("auto.offset.reset"));
        self.isolation_level = self.isolation_level.or(client.take("isolation.level"));
        self.commits = client.take_flag("enable.auto.commit", true);
        self.may_create_topic = client.take_flag("allow.auto.create.topics", true);
        ensure!(self.group.is_none() || self.partition.is_none(), "a member of a group cannot choose its --partition");
        let options = client.into_options(self.bootstrap_server.clone(), self.command_config.clone());
        let formatter = Formatter::new(Properties::parse(&self.formatter_property)?)?;
        let cluster = wait_for(&options).await?;

        let last_record = Cell::new(monotonic());
        let is_terminal = std::io::stdout().is_terminal();
        let mut printer = Printer { formatter, is_terminal, out: Vec::new(), count: 0, last_record: &last_record };
        let mut stop = Stop::listen().context("signal handlers cannot be installed")?;
        let mut member = None;
        let consumed = tokio::select! {
            biased;
            _ = stop.requested() => Ok(()),
            consumed = self.consume(cluster, &options, &mut member, &mut printer) => consumed,
            () = idle(&last_record, self.timeout_ms) => Ok(()),
        };
        let left = match &mut member {
            Some(member) => member.leave().await,
            None => Ok(()),
        };
        // Scripts look for this line. There is nowhere to report that stderr is closed.
        let _ = writeln!(std::io::stderr(), "Processed a total of {} messages", printer.count);
        consumed?;
        left?;
        Ok(String::new())
    }

    /// Prints records up to the limit. The consumer of a group is stored in `member`, so that the caller can make it
    /// leave the group if this future is cancelled.
    async fn consume(
        &self,
        mut cluster: Cluster,
        options: &Options,
        member: &mut Option<GroupConsumer>,
        printer: &mut Printer<'_>,
    ) -> Result<()> {
        let (from, limit) = (self.start()?, self.max_messages.unwrap_or(u64::MAX));
        let is_read_committed = match self.isolation_level.as_deref() {
            None | Some("read_uncommitted") => false,
            Some("read_committed") => true,
            Some(other) => bail!("the isolation level {other} is neither read_committed nor read_uncommitted"),
        };
        let partitions = self.partitions(&mut cluster).await?;
        if printer.formatter.prints_timestamps() {
            // A consumer need not have the right to read the topic's configuration. Timestamps then keep the default
            // label.
            let configs = queries::compared_configs(&mut cluster, &Resource::topic(&self.topic)).await;
            let config = configs.into_iter().flatten().find(|config| config.key == "message.timestamp.type");
            if let Some(name) = config.and_then(|config| config.value) {
                printer.formatter.timestamp_type = name;
            }
        }
        if let Some(group) = self.group.clone() {
            let (heartbeats, topics) = (queries::connect(options).await?, vec![self.topic.clone()]);
            let mut joined = GroupConsumer::join(cluster, heartbeats, group, topics, from, is_read_committed);
            joined.set_auto_commit(self.commits);
            return Ok(member.insert(joined).consume(limit, printer).await?);
        }
        let starts = from.resolve(&mut cluster, &partitions, is_read_committed).await?;
        let mut fetcher = Fetcher::new(cluster, starts, None, is_read_committed);
        while printer.flush()? && printer.count < limit {
            let visit = |record: ConsumedRecord<'_>| {
                if printer.count < limit {
                    printer.write(record);
                }
            };
            fetcher.next(visit).await?;
        }
        Ok(())
    }

    fn start(&self) -> Result<Position> {
        Ok(match self.offset.as_deref() {
            _ if self.from_beginning => Position::Earliest,
            Some("earliest") => Position::Earliest,
            Some("latest") | None => Position::Latest,
            Some(text) => match text.parse() {
                Ok(offset @ 0..) => Position::Offset(offset),
                _ => bail!("the start {text} is not earliest, latest or an offset; see `ottla consume --help`"),
            },
        })
    }

    /// Waits until the topic exists. As with Kafka's consumer, the request may make the broker create it.
    async fn partitions(&self, cluster: &mut Cluster) -> Result<BTreeSet<TopicPartition>> {
        let topic = MetadataRequestTopic::default().with_name(Some(client::protocol::topic_name(&self.topic)));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(self.may_create_topic);
        let absent = [ErrorCode::UnknownTopicOrPartition.code(), ErrorCode::LeaderNotAvailable.code()];
        let mut has_warned = false;
        loop {
            let topic = cluster.call(&request).await?.topics.pop().context("the response has no topic")?;
            if topic.error_code == 0 {
                let mut partitions = client::leaders::partitions_of(&topic).collect_set();
                partitions.retain(|found| self.partition.is_none_or(|wanted| found.partition.0 == wanted));
                ensure!(!partitions.is_empty(), "topic {} has no such partition", self.topic);
                return Ok(partitions);
            }
            ensure!(absent.contains(&topic.error_code), "topic {}: {}", self.topic, failure(topic.error_code, None));
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!("waiting for topic {}, which does not exist yet", self.topic);
            }
            host::task::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns when the last record is older than the timeout.
async fn idle(last_record: &Cell<Instant>, timeout_ms: Option<u32>) {
    let Some(timeout_ms) = timeout_ms.map(u64::from) else { return std::future::pending().await };
    while last_record.get().elapsed_ms() < timeout_ms {
        host::task::sleep_until(last_record.get().plus_ms(timeout_ms)).await;
    }
}

struct Printer<'a> {
    formatter: Formatter,
    is_terminal: bool,
    out: Vec<u8>,
    count: u64,
    last_record: &'a Cell<Instant>,
}

impl Sink for Printer<'_> {
    type Error = ToolError;

    fn write(&mut self, record: ConsumedRecord<'_>) {
        self.count += 1;
        self.formatter.write(&record, self.is_terminal, &mut self.out);
    }

    fn flush(&mut self) -> Result<bool, ToolError> {
        if self.out.is_empty() {
            return Ok(true);
        }
        let is_open = queries::write_stdout(&std::mem::take(&mut self.out))?;
        // The time that a slow reader of the output takes is not idle time.
        self.last_record.set(monotonic());
        Ok(is_open)
    }
}
