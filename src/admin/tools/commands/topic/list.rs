//! `ottla topic list`.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::{Cluster, Patience};
use client::leaders;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use model::TopicPartition;
use model::acl::AclOperation;
use serde::Serialize;

use super::usage::{self, KeptTopic, Unused};
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::frame::units::format_size;
use crate::queries::inventory::cluster_rights;
use crate::queries::topic::{ListedTopic, is_internal, metadata, sizes};

/// The timeout for the sizes and times in a plain list. Scripts often want only the names, so a broker that hangs
/// should not hold them up for long.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(9);

/// The options of `ottla topic list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Only topics that match one of these patterns, such as 'orders-*'.
    #[arg(value_name = "PATTERN", value_parser = crate::queries::patterns::compile)]
    patterns: Vec<regex::Regex>,
    /// Includes Kafka's internal topics.
    #[arg(long)]
    internal: bool,
    /// Only topics that no client has written or read for this long, such as 30d.
    ///
    /// A topic is left out if its name starts with `_`, if it is protected or mirrored, if a group needs it, if it keeps
    /// its records for ever, or if its brokers have not watched it for the whole time.
    #[arg(long, value_name = "DURATION", value_parser = crate::frame::time::parse_duration, conflicts_with = "internal")]
    unused: Option<i64>,
    /// With --unused, also lists topics that keep their records for ever, such as compacted ones.
    ///
    /// An application may read such a topic only when it starts, as Debezium reads its schema history.
    #[arg(long, requires = "unused")]
    include_permanent: bool,
}

/// The output of `ottla topic list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TopicList {
    topics: Vec<MeasuredTopic>,
    /// With `--unused`, the topics that are not listed although no use of them is known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kept: Vec<KeptTopic>,
}

/// A topic, with its size and its last use. Times are in milliseconds since 1970.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MeasuredTopic {
    #[serde(flatten)]
    topic: ListedTopic,
    /// The size of the leaders' logs on their disks; null unless all are known. It needs Describe on the cluster.
    size_bytes: Option<i64>,
    /// The size of the segments in remote storage; null unless the topic is tiered and all sizes are known.
    remote_size_bytes: Option<i64>,
    /// The time of the last write that the brokers know of; null if there is none.
    last_write: Option<i64>,
    /// The time of the last fetch by a consumer that the brokers know of, even an empty one; null if there is none.
    last_read: Option<i64>,
    /// The brokers have noticed every write and read since this time; null unless each replica has answered.
    watched_since: Option<i64>,
}

/// The size of one copy of a topic.
#[derive(Clone, Copy, Default)]
struct TopicSize {
    local: Option<i64>,
    remote: Option<i64>,
}

pub(super) async fn list(cluster: &mut Cluster, args: &ListArgs) -> Result<Report, ToolError> {
    let mut topics = metadata(cluster).await?;
    topics.retain(|topic| args.selects(topic));
    let timeout = cluster.patience.timeout();
    cluster.patience = Patience::partial(if args.unused.is_some() { timeout } else { timeout.min(DETAILS_TIMEOUT) });
    let unused = args.unused.map(|for_ms| Unused { for_ms, includes_permanent: args.include_permanent });
    let usage = usage::read(cluster, &topics, unused).await?;
    if args.unused.is_some() {
        topics.retain(|topic| usage.unused.contains(leaders::name(topic).as_str()));
    }
    let sizes = sizes_of(cluster, &topics).await.unwrap_or_else(|error| {
        cluster.missing().add_detail("the sizes", &error);
        BTreeMap::new()
    });
    let mut table = Table::new(["TOPIC", "PARTITIONS", "REPLICAS", "SIZE", "LAST WRITE", "LAST READ", "WATCHED FOR"]);
    let mut measured = Vec::new();
    for topic in topics.iter().map(ListedTopic::of) {
        let used = usage.topics.get(&topic.name).copied().unwrap_or_default();
        let size = sizes.get(&topic.name).copied().unwrap_or_default();
        table.row([
            topic.name.clone(),
            topic.partitions.to_string(),
            topic.replication_factor.to_string(),
            size.format(),
            used.format(used.last_write),
            used.format(used.last_read),
            used.format_watched(),
        ]);
        measured.push(MeasuredTopic {
            topic,
            size_bytes: size.local,
            remote_size_bytes: size.remote,
            last_write: used.last_write.map(|it| it.timestamp),
            last_read: used.last_read.map(|it| it.timestamp),
            watched_since: used.watched_since.map(|it| it.timestamp),
        });
    }
    let mut notes = usage.notes();
    if usage.has_permanent {
        notes.push("an application may need records that are kept for ever when it starts; --include-permanent lists those topics".to_owned());
    }
    Ok(Report::new(table.to_string(), &TopicList { topics: measured, kept: usage.kept }).with_warnings(notes))
}

impl ListArgs {
    fn selects(&self, topic: &MetadataResponseTopic) -> bool {
        let name = leaders::name(topic);
        let is_hidden = !self.internal && (topic.is_internal || is_internal(&name));
        !is_hidden && (self.patterns.is_empty() || self.patterns.iter().any(|pattern| pattern.is_match(&name)))
    }
}

impl TopicSize {
    fn format(self) -> String {
        let local = self.local.map(format_size).unwrap_or_default();
        match self.remote {
            Some(remote) => format!("{local}, {} remote", format_size(remote)),
            None => local,
        }
    }
}

/// Returns no sizes to a client that may not describe the cluster.
async fn sizes_of(
    cluster: &mut Cluster,
    topics: &[MetadataResponseTopic],
) -> Result<BTreeMap<String, TopicSize>, ToolError> {
    let mut by_topic = BTreeMap::new();
    if topics.is_empty() || !cluster_rights(cluster).await?.allow(AclOperation::Describe) {
        return Ok(by_topic);
    }
    let sizes = sizes::sizes(cluster, topics.iter().flat_map(leaders::partitions_of).collect()).await?;
    cluster.missing().add_partitions("the sizes", true, leaders::failures(&sizes));
    for topic in topics {
        let known = |partition: TopicPartition| sizes.get(&partition)?.as_ref().ok();
        let local = leaders::partitions_of(topic).map(|partition| Some(known(partition)?.local_bytes)).sum();
        let remote = leaders::partitions_of(topic).map(|partition| known(partition)?.remote?.size_bytes).sum();
        by_topic.insert(leaders::name(topic).to_string(), TopicSize { local, remote });
    }
    Ok(by_topic)
}
