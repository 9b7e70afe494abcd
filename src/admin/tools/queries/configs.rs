//! The configurations of resources, in the forms that commands need.

use std::collections::BTreeMap;

use client::admin::Answer;
use client::admin::configs::{self, Change};
pub use client::admin::configs::{
    Entry, Query, RESOURCES_PER_REQUEST, Resource, ResourceType, describe as describe_each,
};
use client::cluster::Cluster;
use model::ErrorCode;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::counted;

/// The maximum number of metadata records that one request should cause. Each topic, partition and changed key is one
/// record. Kafka's controller refuses the whole request above 10,000.
pub const RECORDS_PER_REQUEST: usize = 8_000;

/// Values by key.
pub type Configs = BTreeMap<String, String>;

/// Returns the configurations of a resource that must exist.
///
/// # Errors
/// The resource does not exist, is hidden, or its broker does not respond.
pub fn required(answer: Answer<Vec<Entry>>) -> Result<Vec<Entry>, ToolError> {
    answer.proven()?.ok_or(ToolError::Kafka { code: ErrorCode::UnknownTopicOrPartition.code(), message: None })
}

/// Returns the configurations of each resource, with their sources. Returns only `keys`, if given.
///
/// # Errors
/// As for [`required`].
pub async fn describe_all(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Vec<Entry>>, ToolError> {
    describe_each(cluster, resources, &Query { keys, ..Query::default() }).await?.into_iter().map(required).collect()
}

/// Returns the configurations of listed topics, with `None` for a topic that was deleted or whose configurations are
/// hidden. The hidden ones are counted in [`Cluster::missing`], where `what` says what is unknown about them.
///
/// # Errors
/// The broker does not respond, or reports any other error.
pub async fn of_topics(
    cluster: &mut Cluster,
    what: &str,
    topics: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Option<Vec<Entry>>>, ToolError> {
    let answers = describe_each(cluster, topics, &Query { keys, ..Query::default() }).await?;
    let hidden = answers.iter().filter(|answer| matches!(answer, Answer::Hidden(_))).count();
    if hidden > 0 {
        let what = format!("{what} of {}", counted(hidden, "topic"));
        cluster.missing().add_detail(what, &"the login lacks the right DescribeConfigs");
    }
    answers.into_iter().map(|it| if let Answer::Hidden(_) = it { Ok(None) } else { Ok(it.proven()?) }).collect()
}

/// Returns the configuration values of each resource, omitting null and secret values.
///
/// # Errors
/// As for [`describe_all`].
pub async fn describe(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Configs>, ToolError> {
    let described = describe_all(cluster, resources, keys).await?;
    Ok(described.into_iter().map(values).collect())
}

/// Returns a setting of the bootstrap broker, with its synonyms; `None` if the client may not see it, or the broker
/// does not respond.
pub async fn of_bootstrap_broker(cluster: &mut Cluster, key: &str) -> Option<Entry> {
    let broker = Resource::broker(cluster.bootstrap_id().await.ok()??);
    let query = Query { keys: Some(&[key]), with_synonyms: true, ..Query::default() };
    required(describe_each(cluster, &[broker], &query).await.ok()?.pop()?).ok()?.pop()
}

/// Returns the values by key, omitting null and secret values.
pub fn values(configs: Vec<Entry>) -> Configs {
    let value = |config: Entry| Some((config.name.to_string(), config.value?.to_string()));
    configs.into_iter().filter_map(value).collect_map()
}

/// Sets values, or removes them if they are `None`. The update is atomic.
///
/// # Errors
/// A key or value is invalid, or the client may not alter the resource.
pub async fn alter(
    cluster: &mut Cluster,
    resource: &Resource,
    changes: &[(String, Option<String>)],
    is_dry_run: bool,
) -> Result<(), ToolError> {
    let results = alter_all(cluster, &[(resource.clone(), changes.to_vec())], is_dry_run).await?;
    results.into_iter().collect()
}

/// Works like [`configs::alter`], with the errors of a command.
///
/// # Errors
/// The broker does not respond.
pub async fn alter_all(
    cluster: &mut Cluster,
    changes: &[Change],
    is_dry_run: bool,
) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    Ok(configs::alter(cluster, changes, is_dry_run).await?.into_iter().map(|result| Ok(result?)).collect())
}

/// The new values of a resource; `None` removes a key.
pub type ConfigChanges = Vec<Change>;

/// Returns true if the value is set on the resource itself, rather than inherited.
pub fn is_set_on(resource: &Resource, config: &Entry) -> bool {
    let own_source = match resource.kind {
        ResourceType::Topic => 1,
        ResourceType::Broker if resource.name.is_empty() => 3,
        ResourceType::Broker => 2,
        ResourceType::BrokerLogger => 6,
        ResourceType::ClientMetrics => 7,
        ResourceType::Group => 8,
    };
    config.config_source == own_source
}

/// Formats a value for display.
pub fn text(value: Option<&str>) -> String {
    value.map_or("(null)".to_owned(), |value| if value.is_empty() { "\"\"".to_owned() } else { value.to_owned() })
}
