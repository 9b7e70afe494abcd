//! `ottla topic alter` and `ottla topic delete`.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::topic_name;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{CreatePartitionsRequest, DeleteTopicsRequest};
use model::acl::AclOperation;
use model::{ErrorCode, InternalTopic};
use sorting::Collect as _;

use crate::commands::completion;
use crate::frame::error::{self, ToolError};
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::queries::configs::{self, ConfigChanges, Resource};
use crate::queries::consequences::{Forecast, key_order};
use crate::queries::schema::client::has_registry;
use crate::queries::{rights, rule};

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
    #[arg(long, value_name = "KEY=VALUE", value_parser = crate::frame::units::config_entry)]
    config: Vec<(String, String)>,
    /// A configuration to reset to its default; may be repeated.
    #[arg(long, value_name = "KEY")]
    delete_config: Vec<String>,
    /// Makes the change even if it removes records that a group has not read.
    #[arg(long)]
    force: bool,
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

/// The most metadata records that the controller writes for one request (`QuorumController.MAX_RECORDS_PER_USER_OP`).
const MAX_NEW_PARTITIONS: i64 = 10_000;

/// The result for each topic.
pub type Outcomes = BTreeMap<String, Result<(), ToolError>>;

/// Changes configurations, then adds partitions. No single request does both. So the new partition count is validated
/// first, to avoid changing the configuration of a topic whose partitions then cannot be added.
pub async fn alter(cluster: &mut Cluster, args: &AlterArgs) -> Result<Report, ToolError> {
    let mut outcomes: Outcomes = args.topics.iter().map(|topic| (topic.clone(), Ok(()))).collect_map();
    let has_configs = !args.config.is_empty() || !args.delete_config.is_empty();
    let mut forecast = Forecast::default();
    let mut shows_forecast = false;
    if has_configs {
        outcomes.extend(add_partitions(cluster, args.partitions, &succeeded(&outcomes), true).await?);
        let changes = config_changes(args, &succeeded(&outcomes));
        forecast = Forecast::of_configs(cluster, &changes).await;
        let (allowed, refused): (ConfigChanges, ConfigChanges) =
            changes.into_iter().partition(|(topic, _)| args.force || forecast.check(topic).is_ok());
        // Validate the refused changes too. If the cluster would not accept one, `--force` is the wrong advice.
        let mut results = Vec::new();
        for ((topic, _), validated) in refused.iter().zip(configs::alter_all(cluster, &refused, true).await?) {
            results.push(validated.and(forecast.check(topic)));
        }
        results.extend(configs::alter_all(cluster, &allowed, args.dry_run).await?);
        for ((topic, _), outcome) in refused.iter().chain(&allowed).zip(results) {
            if Forecast::is_shown(&outcome, args.dry_run) {
                shows_forecast = true;
            } else {
                forecast.forget_topic(&topic.name);
            }
            outcomes.insert(topic.name.clone(), outcome);
        }
    }
    let is_half_done = has_configs && !args.dry_run;
    let explain = |error: ToolError| match is_half_done {
        true => error.context("the configuration was changed, but adding partitions failed"),
        false => error,
    };
    // Look at the records first. New partitions may have no leader for a moment.
    let mut order_warnings = BTreeMap::new();
    if args.partitions.is_some() {
        order_warnings = key_order::warnings(cluster, &succeeded(&outcomes)).await;
    }
    let added = match add_partitions(cluster, args.partitions, &succeeded(&outcomes), args.dry_run).await {
        Err(error) if is_half_done => {
            succeeded(&outcomes).into_iter().map(|topic| (topic, Err(error.clone()))).collect_map()
        }
        added => added?,
    };
    outcomes.extend(added.into_iter().map(|(topic, outcome)| (topic, outcome.map_err(explain))));
    let mut changes = Changes::new(args.dry_run);
    for topic in succeeded(&outcomes) {
        changes.warn(order_warnings.remove(&topic));
    }
    outcomes.into_iter().for_each(|(topic, outcome)| changes.add(topic, outcome));
    if shows_forecast {
        changes.add_forecast(forecast.removals(), forecast.warnings());
    }
    Ok(changes.report("altered"))
}

fn succeeded(outcomes: &Outcomes) -> Vec<String> {
    outcomes.iter().filter(|(_, outcome)| outcome.is_ok()).map(|(topic, _)| topic.clone()).collect()
}

/// Raises the number of partitions to `count`. Does nothing if `count` is `None`.
async fn add_partitions(
    cluster: &mut Cluster,
    count: Option<i32>,
    topics: &[String],
    is_dry_run: bool,
) -> Result<Outcomes, ToolError> {
    match count {
        Some(count) if !topics.is_empty() => {
            grow_all(cluster, &Vec::from_iter(topics.iter().map(|topic| (topic.as_str(), count))), is_dry_run).await
        }
        _ => Ok(Outcomes::new()),
    }
}

/// Raises the number of partitions of each topic to its count.
pub async fn grow_all(cluster: &mut Cluster, topics: &[(&str, i32)], is_dry_run: bool) -> Result<Outcomes, ToolError> {
    let topic = |(name, count): &(&str, i32)| {
        CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(*count).with_assignments(None)
    };
    let request = CreatePartitionsRequest::default()
        .with_topics(topics.iter().map(topic).collect())
        .with_timeout_ms(cluster.timeout_ms())
        .with_validate_only(is_dry_run);
    let results = cluster.call(&request).await?.results.into_iter();
    let may_be_too_many = topics.iter().map(|(_, count)| i64::from(*count)).sum::<i64>() > MAX_NEW_PARTITIONS;
    let explain = |error: ToolError| {
        // The controller refuses too large a request with this code, and gives no reason in the response or its log.
        if may_be_too_many && error.is(ErrorCode::UnknownServerError) {
            let reason = format!("one request can add at most {MAX_NEW_PARTITIONS} partitions; add them in steps");
            return ToolError::kafka(ErrorCode::InvalidPartitions, reason);
        }
        error
    };
    let mut outcomes = Outcomes::new();
    for result in results {
        let outcome = error::check(result.error_code, result.error_message.as_deref());
        outcomes.insert(result.name.to_string(), outcome.map_err(explain));
    }
    Ok(outcomes)
}

fn config_changes(args: &AlterArgs, topics: &[String]) -> ConfigChanges {
    let set = args.config.iter().map(|(name, value)| (name.clone(), Some(value.clone())));
    let values = Vec::from_iter(set.chain(args.delete_config.iter().map(|name| (name.clone(), None))));
    topics.iter().map(|topic| (Resource::topic(topic), values.clone())).collect()
}

/// Fails if a broker has `delete.topic.enable=false`. Passes if the client may not see that setting.
async fn check_deletion_enabled(cluster: &mut Cluster) -> Result<(), ToolError> {
    const KEY: &str = "delete.topic.enable";
    match configs::of_bootstrap_broker(cluster, KEY).await {
        Some(config) if config.value.as_deref() == Some("false") => {
            Err(ToolError::kafka(ErrorCode::TopicDeletionDisabled, format!("{KEY} is false")))
        }
        _ => Ok(()),
    }
}

/// Fails if `topic` holds the schemas of the brokers' built-in schema registry.
async fn check_not_of_registry(cluster: &mut Cluster, topic: &str) -> Result<(), ToolError> {
    if topic == InternalTopic::Schemas.name() && has_registry(cluster).await? {
        return Err(ToolError::kafka(ErrorCode::PolicyViolation, "it has the schemas of the brokers' registry"));
    }
    Ok(())
}

pub async fn delete(cluster: &mut Cluster, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut forecast = Forecast::of_deletion(cluster, &args.topics).await;
    let mut changes = Changes::new(args.dry_run);
    for (topic, outcome) in delete_all(cluster, &args.topics, args.dry_run).await? {
        if outcome.is_err() {
            forecast.forget_topic(&topic);
        }
        changes.add(topic, outcome);
    }
    changes.add_forecast(forecast.removals(), forecast.warnings());
    Ok(changes.report("deleted"))
}

pub async fn delete_all(cluster: &mut Cluster, topics: &[String], is_dry_run: bool) -> Result<Outcomes, ToolError> {
    let mut outcomes = Outcomes::new();
    if is_dry_run {
        let enabled = check_deletion_enabled(cluster).await;
        let rights = rights::on_topics(cluster, topics, AclOperation::Delete).await?;
        let protection = rule::Protection::read(cluster).await;
        for (topic, right) in rights {
            let unused = check_not_of_registry(cluster, &topic).await;
            let unprotected = protection.check_deletion(&topic);
            outcomes.insert(topic, enabled.clone().and(right).and(unused).and(unprotected));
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
