//! `ottla topic alter` and `ottla topic delete`.

use std::collections::BTreeMap;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreatePartitionsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest};

use super::describe::TOPIC_RESOURCE;
use crate::changes::Changes;
use crate::cluster::Cluster;
use crate::completion;
use crate::error::{self, ToolError};
use crate::leaders;
use crate::protocol::{string, topic_name};
use crate::report::Report;

/// `AlterConfigOp.OpType.SET`.
const SET: i8 = 0;
/// `AlterConfigOp.OpType.DELETE`.
const DELETE: i8 = 1;

/// The options of `ottla topic alter`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change").args(["partitions", "config", "delete_config"]).multiple(true).required(true))]
pub struct AlterArgs {
    /// The names of the topics.
    #[arg(required = true, value_name = "TOPIC", add = completion::topics())]
    topics: Vec<String>,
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
    /// The names of the topics.
    #[arg(required = true, value_name = "TOPIC", add = completion::topics())]
    topics: Vec<String>,
    /// Only checks whether the topics exist.
    #[arg(long)]
    dry_run: bool,
}

/// Changes configurations, then adds partitions. If the configuration change fails for a topic, that topic gets no new
/// partitions.
pub async fn alter(cluster: &mut Cluster, args: &AlterArgs) -> Result<Report, ToolError> {
    let mut outcomes: BTreeMap<String, Result<(), ToolError>> =
        args.topics.iter().map(|topic| (topic.clone(), Ok(()))).collect();
    if !args.config.is_empty() || !args.delete_config.is_empty() {
        for resource in cluster.call(&config_changes(args)).await?.responses {
            let outcome = error::check(resource.error_code, resource.error_message.as_deref());
            outcomes.insert(resource.resource_name.to_string(), outcome);
        }
    }
    if let Some(count) = args.partitions {
        let altered = outcomes.iter().filter(|(_, outcome)| outcome.is_ok());
        let topic = |name: &String| {
            CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(count).with_assignments(None)
        };
        let request = CreatePartitionsRequest::default()
            .with_topics(altered.map(|(name, _)| topic(name)).collect())
            .with_timeout_ms(cluster.timeout_ms())
            .with_validate_only(args.dry_run);
        for topic in cluster.call(&request).await?.results {
            outcomes.insert(topic.name.to_string(), error::check(topic.error_code, topic.error_message.as_deref()));
        }
    }
    let mut changes = Changes::new(args.dry_run);
    outcomes.into_iter().for_each(|(topic, outcome)| changes.add(topic, outcome));
    Ok(changes.report("altered"))
}

fn config_changes(args: &AlterArgs) -> IncrementalAlterConfigsRequest {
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
    let resources = args.topics.iter().map(resource).collect();
    IncrementalAlterConfigsRequest::default().with_resources(resources).with_validate_only(args.dry_run)
}

pub async fn delete(cluster: &mut Cluster, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut changes = Changes::new(args.dry_run);
    if args.dry_run {
        for topic in &args.topics {
            changes.add(topic, leaders::topics(cluster, std::slice::from_ref(topic)).await.map(drop));
        }
        return Ok(changes.report("deleted"));
    }
    let topic = |name: &String| DeleteTopicState::default().with_name(Some(topic_name(name)));
    let request = DeleteTopicsRequest::default()
        .with_topics(args.topics.iter().map(topic).collect())
        .with_topic_names(args.topics.iter().map(|name| topic_name(name)).collect())
        .with_timeout_ms(cluster.timeout_ms());
    let mut results = cluster.call(&request).await?.responses;
    results.sort_by(|a, b| a.name.cmp(&b.name));
    for topic in results {
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        changes.add(name, error::check(topic.error_code, topic.error_message.as_deref()));
    }
    Ok(changes.report("deleted"))
}
