//! `ottla topic alter` and `ottla topic delete`.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreatePartitionsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest};
use model::ErrorCode;
use model::acl::AclOperation;

use super::describe::TOPIC_RESOURCE;
use crate::changes::Changes;
use crate::completion;
use crate::configs::{self, Resource};
use crate::error::{self, ToolError};
use crate::report::Report;
use crate::rights;

/// `AlterConfigOp.OpType.SET`.
const SET: i8 = 0;
/// `AlterConfigOp.OpType.DELETE`.
const DELETE: i8 = 1;

/// The options of `ottla topic alter`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change").args(["partitions", "config", "delete_config"]).multiple(true).required(true))]
pub struct AlterArgs {
    /// Topics, or patterns such as 'orders-*'.
    #[arg(required = true, value_name = "TOPIC", add = completion::topics())]
    pub(super) topics: Vec<String>,
    /// The new number of partitions. Record keys may then map to different partitions.
    #[arg(long, short)]
    partitions: Option<i32>,
    /// A configuration to set; may be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = crate::units::config_entry)]
    config: Vec<(String, String)>,
    /// A configuration to reset to its default; may be repeated.
    #[arg(long, value_name = "KEY")]
    delete_config: Vec<String>,
    /// Only checks whether the topics could be altered.
    #[arg(long)]
    dry_run: bool,
}

/// The options of `ottla topic delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// Topics, or patterns such as 'orders-*'.
    #[arg(required = true, value_name = "TOPIC", add = completion::topics())]
    pub(super) topics: Vec<String>,
    /// Only checks whether the topics could be deleted.
    #[arg(long)]
    dry_run: bool,
}

/// The result for each topic.
pub type Outcomes = BTreeMap<String, Result<(), ToolError>>;

/// Changes configurations, then adds partitions. No request does both, so the partitions are validated first: a topic
/// gets both changes or neither.
pub async fn alter(cluster: &mut Cluster, args: &AlterArgs) -> Result<Report, ToolError> {
    let mut outcomes: Outcomes = args.topics.iter().map(|topic| (topic.clone(), Ok(()))).collect();
    let has_configs = !args.config.is_empty() || !args.delete_config.is_empty();
    if has_configs {
        outcomes.extend(add_partitions(cluster, args.partitions, succeeded(&outcomes), true).await?);
        let topics = succeeded(&outcomes);
        if !topics.is_empty() {
            for resource in cluster.call(&config_changes(args, &topics)).await?.responses {
                let outcome = error::check(resource.error_code, resource.error_message.as_deref());
                outcomes.insert(resource.resource_name.to_string(), outcome);
            }
        }
    }
    let is_half_done = has_configs && !args.dry_run;
    let explain = |error: ToolError| match is_half_done {
        true => error.context("the configuration was changed, but adding partitions failed"),
        false => error,
    };
    let added = match add_partitions(cluster, args.partitions, succeeded(&outcomes), args.dry_run).await {
        Err(error) if is_half_done => {
            succeeded(&outcomes).into_iter().map(|topic| (topic, Err(error.clone()))).collect()
        }
        added => added?,
    };
    outcomes.extend(added.into_iter().map(|(topic, outcome)| (topic, outcome.map_err(explain))));
    let mut changes = Changes::new(args.dry_run);
    outcomes.into_iter().for_each(|(topic, outcome)| changes.add(topic, outcome));
    Ok(changes.report("altered"))
}

fn succeeded(outcomes: &Outcomes) -> Vec<String> {
    outcomes.iter().filter(|(_, outcome)| outcome.is_ok()).map(|(topic, _)| topic.clone()).collect()
}

/// Raises the number of partitions to `count`, if there is one.
pub async fn add_partitions(
    cluster: &mut Cluster,
    count: Option<i32>,
    topics: Vec<String>,
    is_dry_run: bool,
) -> Result<Outcomes, ToolError> {
    let Some(count) = count.filter(|_| !topics.is_empty()) else { return Ok(Outcomes::new()) };
    let topic = |name: &String| {
        CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(count).with_assignments(None)
    };
    let request = CreatePartitionsRequest::default()
        .with_topics(topics.iter().map(topic).collect())
        .with_timeout_ms(cluster.timeout_ms())
        .with_validate_only(is_dry_run);
    let results = cluster.call(&request).await?.results.into_iter();
    Ok(results.map(|it| (it.name.to_string(), error::check(it.error_code, it.error_message.as_deref()))).collect())
}

fn config_changes(args: &AlterArgs, topics: &[String]) -> IncrementalAlterConfigsRequest {
    let config = |name: &str, operation, value: Option<&str>| {
        AlterableConfig::default()
            .with_name(string(name))
            .with_config_operation(operation)
            .with_value(value.map(string))
    };
    let set = args.config.iter().map(|(name, value)| config(name, SET, Some(value)));
    let deleted = args.delete_config.iter().map(|name| config(name, DELETE, None));
    let configs: Vec<AlterableConfig> = set.chain(deleted).collect();
    let resource = |topic: &String| {
        AlterConfigsResource::default()
            .with_resource_type(TOPIC_RESOURCE)
            .with_resource_name(string(topic))
            .with_configs(configs.clone())
    };
    let resources = topics.iter().map(resource).collect();
    IncrementalAlterConfigsRequest::default().with_resources(resources).with_validate_only(args.dry_run)
}

/// Fails if a broker has `delete.topic.enable=false`. Passes if the client may not see that setting.
async fn check_deletion_enabled(cluster: &mut Cluster) -> Result<(), ToolError> {
    const KEY: &str = "delete.topic.enable";
    let broker = Resource::broker(cluster.bootstrap_id().await?.unwrap_or_default());
    let described = configs::describe(cluster, &[broker], Some(&[KEY])).await.unwrap_or_default();
    match described.iter().any(|configs| configs.get(KEY).is_some_and(|value| value == "false")) {
        true => Err(ToolError::kafka(ErrorCode::TopicDeletionDisabled, format!("{KEY} is false"))),
        false => Ok(()),
    }
}

pub async fn delete(cluster: &mut Cluster, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut changes = Changes::new(args.dry_run);
    for (topic, outcome) in delete_all(cluster, &args.topics, args.dry_run).await? {
        changes.add(topic, outcome);
    }
    Ok(changes.report("deleted"))
}

pub async fn delete_all(cluster: &mut Cluster, topics: &[String], is_dry_run: bool) -> Result<Outcomes, ToolError> {
    let mut outcomes = Outcomes::new();
    if is_dry_run {
        let enabled = check_deletion_enabled(cluster).await;
        for topic in topics {
            let right = rights::on_topic(cluster, topic, AclOperation::Delete).await;
            outcomes.insert(topic.clone(), enabled.clone().and(right));
        }
        return Ok(outcomes);
    }
    let topic = |name: &String| DeleteTopicState::default().with_name(Some(topic_name(name)));
    let request = DeleteTopicsRequest::default()
        .with_topics(topics.iter().map(topic).collect())
        .with_timeout_ms(cluster.timeout_ms());
    for topic in cluster.call(&request).await?.responses {
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        outcomes.insert(name, error::check(topic.error_code, topic.error_message.as_deref()));
    }
    Ok(outcomes)
}
