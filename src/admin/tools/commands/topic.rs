//! `ottla topic` (`TopicCommand`).

mod alter;
pub mod copy;
pub mod describe;
pub mod list;
mod trim;
pub mod usage;

use client::cluster::Cluster;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use model::ErrorCode;

use crate::commands::running::ClusterCommand;
use crate::frame::error::{self, ToolError};
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::queries::patterns::TopicArguments;
pub use alter::{Outcomes, delete_all, grow_all};

/// The commands of `ottla topic`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists topics with their partition counts, sizes and last use, or only the unused topics.
    List(list::ListArgs),
    /// Shows the partitions of topics, and the configurations that are not Kafka's defaults.
    Describe(describe::DescribeArgs),
    /// Creates topics.
    Create(CreateArgs),
    /// Adds partitions to topics, and changes configurations.
    Alter(alter::AlterArgs),
    /// Deletes topics.
    Delete(alter::DeleteArgs),
    /// Deletes the oldest records of partitions.
    Trim(trim::TrimArgs),
}

/// The options of `ottla topic create`.
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// The names of the topics.
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// The number of partitions; -1 uses the cluster default.
    #[arg(long, short, default_value_t = -1, allow_negative_numbers = true)]
    partitions: i32,
    /// The number of replicas of each partition; -1 uses the cluster default.
    #[arg(long, short, default_value_t = -1, allow_negative_numbers = true)]
    replication_factor: i16,
    /// A topic configuration to set; may be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = crate::frame::units::config_entry)]
    config: Vec<(String, String)>,
    /// Does not fail if a topic already exists. That topic is not changed, even if its settings differ.
    #[arg(long)]
    if_not_exists: bool,
    /// Only checks whether the topics could be created.
    #[arg(long)]
    dry_run: bool,
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Delete(_) | Self::Trim(_))
    }

    fn topics(&mut self) -> Option<TopicArguments<'_>> {
        match self {
            Self::Describe(args) => Some(TopicArguments::Names(&mut args.topics)),
            Self::Alter(args) => Some(TopicArguments::Names(&mut args.topics)),
            Self::Delete(args) => Some(TopicArguments::Names(&mut args.topics)),
            Self::Trim(args) => Some(TopicArguments::Partitions(&mut args.partitions)),
            Self::List(_) | Self::Create(_) => None,
        }
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List(args) => list::list(cluster, &args).await,
            Self::Describe(args) => describe::describe(cluster, &args).await,
            Self::Create(args) => create(cluster, &args).await,
            Self::Alter(args) => alter::alter(cluster, &args).await,
            Self::Delete(args) => alter::delete(cluster, &args).await,
            Self::Trim(args) => trim::trim(cluster, &args).await,
        }
    }
}

async fn create(cluster: &mut Cluster, args: &CreateArgs) -> Result<Report, ToolError> {
    let topics = args.topics.iter().map(|name| creatable(name, args.partitions, args.replication_factor, &args.config));
    let mut changes = Changes::new(args.dry_run);
    for (name, result) in create_patiently(cluster, topics.collect(), args.dry_run).await? {
        match result {
            Err(error) if args.if_not_exists && error.is(ErrorCode::TopicAlreadyExists) => {
                changes.skip(name, "already exists");
            }
            result => changes.add(name, result),
        }
    }
    Ok(changes.report("created"))
}

/// Works like [`create_all`], but asks again for the topics that the cluster puts off, until the timeout. A new cluster
/// does that while it waits for its brokers.
pub(crate) async fn create_patiently(
    cluster: &mut Cluster,
    mut topics: Vec<CreatableTopic>,
    is_dry_run: bool,
) -> Result<Vec<(String, Result<(), ToolError>)>, ToolError> {
    let retries = cluster.patience.start_retries();
    let mut results = Vec::new();
    loop {
        let mut put_off = Vec::new();
        for (name, result) in create_all(cluster, topics.clone(), is_dry_run).await? {
            match &result {
                Err(error) if error.is(ErrorCode::ThrottlingQuotaExceeded) => put_off.push((name, result)),
                _ => results.push((name, result)),
            }
        }
        if put_off.is_empty() || !cluster.patience.backs_off(retries).await {
            results.extend(put_off);
            return Ok(results);
        }
        topics.retain(|topic| put_off.iter().any(|(name, _)| name == topic.name.as_str()));
    }
}

/// Returns the replication factor that the new topic `name` would get by default, or `None` if the cluster does not
/// tell. DescribeConfigs cannot answer this: it reports 1 if `default.replication.factor` is not set.
pub(crate) async fn default_replicas(cluster: &mut Cluster, name: &str) -> Option<i16> {
    let request = CreateTopicsRequest::default()
        .with_topics(vec![creatable(name, 1, -1, &[])])
        .with_timeout_ms(cluster.timeout_ms())
        .with_validate_only(true);
    let response = cluster.call(&request).await.ok()?;
    Some(response.topics.first()?.replication_factor).filter(|factor| *factor > 0)
}

/// Describes a new topic. A count of -1 stands for the cluster's default.
pub fn creatable(name: &str, partitions: i32, replication_factor: i16, configs: &[(String, String)]) -> CreatableTopic {
    let config = |(key, value): &(String, String)| {
        CreatableTopicConfig::default().with_name(string(key)).with_value(Some(string(value)))
    };
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor)
        .with_configs(configs.iter().map(config).collect())
}

/// Creates topics, and returns the name and the result of each.
pub async fn create_all(
    cluster: &mut Cluster,
    topics: Vec<CreatableTopic>,
    is_dry_run: bool,
) -> Result<Vec<(String, Result<(), ToolError>)>, ToolError> {
    let request = CreateTopicsRequest::default()
        .with_topics(topics)
        .with_timeout_ms(cluster.timeout_ms())
        .with_validate_only(is_dry_run);
    let topics = cluster.call(&request).await?.topics.into_iter();
    Ok(topics
        .map(|topic| (topic.name.to_string(), error::check(topic.error_code, topic.error_message.as_deref())))
        .collect())
}
