//! The topic that gets the records: checks an existing one, or plans and creates a new one.

use std::collections::BTreeMap;
use std::ops::Range;

use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST};
use client::producer::Written;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use super::delivery::TargetArgs;
use super::manifest::Outline;
use super::settings::{self, MAX_MESSAGE_BYTES, POLICY, RETENTION_BYTES, RETENTION_MS, Settings, Site, TIMESTAMP_TYPE};
use super::source;
use crate::commands::topic;
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::report::counted;
use crate::queries::configs::{self, Configs, Resource};
use crate::queries::rights;
use crate::queries::schema::client::has_registry;

/// The default of `max.message.bytes`.
const DEFAULT_MAX_BATCH_BYTES: usize = 1_048_588;

/// Topics with up to this many partitions in all are created in one request.
const PARTITIONS_AT_ONCE: i32 = 2_000;

pub struct Target {
    pub name: String,
    partition_count: i32,
    /// The settings of a topic that does not exist yet.
    new: Option<Settings>,
    /// True if the new topic was created together with others, before its turn.
    pub is_created_ahead: bool,
    /// The configs that are in effect while the records are written.
    configs: Configs,
    /// The offsets that the partitions of an existing topic have before the copy.
    pub offsets: BTreeMap<i32, Range<i64>>,
    pub warnings: Vec<String>,
}

impl Target {
    /// Checks that the topic `name` can take the records of `source`. Changes nothing.
    pub async fn plan(
        cluster: &mut Cluster,
        source: &Outline,
        name: &str,
        args: &TargetArgs,
    ) -> Result<Self, ToolError> {
        let mut target = Self {
            name: name.to_owned(),
            partition_count: source.partition_count,
            new: None,
            is_created_ahead: false,
            configs: Configs::new(),
            offsets: BTreeMap::new(),
            warnings: Vec::new(),
        };
        match source::metadata(cluster, name).await {
            Ok(found) => target.check_existing(cluster, source, &found, args).await?,
            Err(error) if error.is(ErrorCode::UnknownTopicOrPartition) => {
                let site = site(cluster, name, source.partition_count).await?;
                let mut settings = settings::fit(source, &site, args.replication_factor, &args.config);
                target.warnings = std::mem::take(&mut settings.warnings);
                target.configs = site.defaults;
                target.configs.extend(settings.initial.clone());
                target.new = Some(settings);
                target.create(cluster, true).await?;
            }
            Err(error) => return Err(error),
        }
        Ok(target)
    }

    async fn check_existing(
        &mut self,
        cluster: &mut Cluster,
        source: &Outline,
        found: &MetadataResponseTopic,
        args: &TargetArgs,
    ) -> Result<(), ToolError> {
        let name = self.name.clone();
        let partitions = leaders::partitions_of(found).collect_set();
        let ends = source::offsets(cluster, &partitions, LATEST, false).await?;
        for (partition, start) in source::offsets(cluster, &partitions, EARLIEST, false).await? {
            self.offsets.insert(partition, start..ends[&partition]);
        }
        if self.has_records() && !args.append {
            let message = format!("{name} already has records: name another topic, or add --append");
            return Err(ToolError::kafka(ErrorCode::TopicAlreadyExists, message));
        }
        if partitions.len() as i32 != source.partition_count {
            return Err(ToolError::Usage(format!(
                "{name} has {}, but the source has {}, so keys would not be in their partitions",
                counted(partitions.len(), "partition"),
                source.partition_count
            )));
        }
        if !args.config.is_empty() || args.replication_factor.is_some() {
            return Err(ToolError::Usage(format!(
                "{name} exists and keeps its settings: --config and --replication-factor are for a new topic"
            )));
        }
        rights::on_topic(cluster, &name, AclOperation::Write).await?;
        let described = configs::describe(cluster, &[Resource::topic(&name)], None).await;
        self.configs = described.map_err(|error| error.context(format!("the configs of {name}")))?.remove(0);
        if self.configs.get(TIMESTAMP_TYPE).is_some_and(|value| value == "LogAppendTime") {
            let finding = format!("{name} has {TIMESTAMP_TYPE}=LogAppendTime, which replaces the records' timestamps");
            if !args.append {
                return Err(ToolError::Usage(format!("{finding}: delete it first, or accept that with --append")));
            }
            self.warnings.push(finding);
        }
        for key in [POLICY, RETENTION_MS, RETENTION_BYTES] {
            if let (Some(own), Some(wanted)) = (self.configs.get(key), source.config(key))
                && own != wanted
            {
                self.warnings.push(format!("{name} exists and keeps {key}={own}, while the source has {wanted}"));
            }
        }
        Ok(())
    }

    pub fn is_new(&self) -> bool {
        self.new.is_some()
    }

    /// Returns true if the topic had records before the copy.
    pub fn has_records(&self) -> bool {
        self.offsets.values().any(|range| !range.is_empty())
    }

    pub fn is_compacted(&self) -> bool {
        self.configs.get(POLICY).is_some_and(|policy| policy.contains("compact"))
    }

    pub fn max_batch_bytes(&self) -> usize {
        self.configs.get(MAX_MESSAGE_BYTES).and_then(|value| value.parse().ok()).unwrap_or(DEFAULT_MAX_BATCH_BYTES)
    }

    /// Returns the topic's `retention.ms` or `retention.bytes`; `None` if it deletes nothing for that reason.
    pub fn retention(&self, key: &str) -> Option<i64> {
        retention(self.configs.get(POLICY), self.configs.get(key))
    }

    /// Works like [`Target::retention`], but returns only a limit that is lower than the source's.
    pub fn lower_retention(&self, key: &str, source: &Outline) -> Option<i64> {
        let own = self.retention(key)?;
        match retention(source.config(POLICY), source.config(key)) {
            Some(theirs) if theirs <= own => None,
            _ => Some(own),
        }
    }

    /// Returns the refusal for records that the retention config `key` would delete.
    pub fn would_delete(&self, key: &str) -> ToolError {
        let name = &self.name;
        let value = self.retention(key).unwrap_or_default();
        let remedy = match self.is_new() {
            true => format!("add `--config {key}=-1`"),
            false => format!("first run `ottla config set --topic {name} {key}=-1` for the target's cluster"),
        };
        ToolError::Usage(format!("{key}={value} would delete records of {name} at once. To keep them, {remedy}"))
    }

    fn creatable(&self, new: &Settings) -> CreatableTopic {
        let configs = Vec::from_iter(new.initial.clone());
        topic::creatable(&self.name, self.partition_count, new.replication_factor, &configs)
    }

    /// Returns the topic's entry for a CreateTopics request, if the topic may be created before its turn. It may not if
    /// some of its configs are deferred, because a second attempt would find it empty, and keep its configs.
    fn creatable_ahead(&self) -> Option<CreatableTopic> {
        let new = self.new.as_ref()?;
        if self.is_created_ahead || !new.deferred.is_empty() {
            return None;
        }
        Some(self.creatable(new))
    }

    /// Creates this topic together with some of the `later` ones. In a large cluster, followers take up to half a
    /// second to fetch a new partition, so topics that are created one by one would each wait that long.
    ///
    /// A topic that is refused stays as it was, and [`Target::create`] reports the cause in its turn.
    pub async fn create_ahead(&mut self, cluster: &mut Cluster, later: Vec<&mut Self>) -> Result<(), ToolError> {
        let Some(first) = self.creatable_ahead() else { return Ok(()) };
        let mut partitions = self.partition_count;
        let mut records = metadata_records(&first);
        let mut topics = vec![first];
        let mut targets = BTreeMap::from([(self.name.clone(), self)]);
        for target in later {
            let Some(topic) = target.creatable_ahead() else { continue };
            partitions += target.partition_count;
            records += metadata_records(&topic);
            if partitions > PARTITIONS_AT_ONCE || records > configs::RECORDS_PER_REQUEST {
                break;
            }
            topics.push(topic);
            targets.insert(target.name.clone(), target);
        }
        if topics.len() == 1 {
            return Ok(());
        }
        let mut outcome = Ok(());
        for (name, result) in topic::create_patiently(cluster, topics, false).await? {
            if let Some(target) = targets.get_mut(&name) {
                target.is_created_ahead = result.is_ok();
            }
            // After a timeout the topic may exist. A second attempt would then hide the cause behind "already exists".
            if let Err(error) = result
                && error.is(ErrorCode::RequestTimedOut)
            {
                outcome = Err(error.context(format!("{name} and other topics may or may not have been created")));
            }
        }
        outcome
    }

    /// Creates the topic, unless it exists already.
    pub async fn create(&self, cluster: &mut Cluster, is_dry_run: bool) -> Result<(), ToolError> {
        let Some(new) = &self.new else { return Ok(()) };
        if self.is_created_ahead {
            return Ok(());
        }
        let topic = self.creatable(new);
        for (name, result) in topic::create_patiently(cluster, vec![topic], is_dry_run).await? {
            result.map_err(|error| error.context(format!("{name} cannot be created")))?;
        }
        Ok(())
    }

    /// Fails if a partition ends before the records that were written to it. If the topic is deleted during a copy, a
    /// broker may create it again automatically, and then acknowledges the remaining records.
    pub async fn check_ends(&self, cluster: &mut Cluster, written: &[Written]) -> Result<(), ToolError> {
        let partitions = written.iter().map(|it| TopicPartition::new(self.name.as_str(), it.partition)).collect_set();
        let ends = source::offsets(cluster, &partitions, LATEST, false).await?;
        if written.iter().any(|it| ends[&it.partition] < it.first_offset + it.records as i64) {
            let message = format!("{} was truncated or created anew while it was written", self.name);
            return Err(ToolError::kafka(ErrorCode::OffsetOutOfRange, message));
        }
        Ok(())
    }

    /// Sets the configs that would have changed or refused the records.
    pub async fn apply_deferred(&self, cluster: &mut Cluster) -> Result<(), ToolError> {
        let Some(Settings { deferred, .. }) = &self.new else { return Ok(()) };
        if deferred.is_empty() {
            return Ok(());
        }
        let Err(error) = configs::alter(cluster, &Resource::topic(&self.name), deferred, false).await else {
            return Ok(());
        };
        let commands = deferred.iter().map(|(key, value)| match value {
            Some(value) => format!(
                "config set --topic {} {}",
                self.name,
                crate::frame::escapes::shell_word(&format!("{key}={value}"))
            ),
            None => format!("config unset --topic {} {key}", self.name),
        });
        let commands = Vec::from_iter(commands.map(|arguments| command_line(cluster, &arguments))).join("; ");
        Err(error.context(format!("run `{commands}`, because the last configs were refused")))
    }
}

/// Returns the number of records that the creation of a topic adds to the metadata log.
fn metadata_records(topic: &CreatableTopic) -> usize {
    1 + usize::try_from(topic.num_partitions).unwrap_or_default() + topic.configs.len()
}

fn retention(policy: Option<&String>, limit: Option<&String>) -> Option<i64> {
    if !policy?.contains("delete") {
        return None;
    }
    limit?.parse::<i64>().ok().filter(|limit| *limit >= 0)
}

/// Asks the cluster which settings the topic would get by default.
async fn site(cluster: &mut Cluster, name: &str, partition_count: i32) -> Result<Site, ToolError> {
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic::creatable(name, partition_count, -1, &[])])
        .with_timeout_ms(cluster.timeout_ms())
        .with_validate_only(true);
    // An old broker tells no defaults, and neither does one whose policy refuses a topic without configs.
    let answer = cluster.call(&request).await?.topics.pop().unwrap_or_default();
    let configs = answer.configs.unwrap_or_default().into_iter();
    Ok(Site {
        brokers: i16::try_from(cluster.broker_ids().await?.len()).unwrap_or(i16::MAX),
        default_replicas: Some(answer.replication_factor).filter(|factor| *factor > 0),
        defaults: configs.filter_map(|config| Some((config.name.to_string(), config.value?.to_string()))).collect_map(),
        has_registry: has_registry(cluster).await?,
    })
}
