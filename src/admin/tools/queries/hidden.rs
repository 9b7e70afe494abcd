//! Finds the topics that the client may not describe.
//!
//! A Metadata response silently leaves such topics out. A command that concludes "none" or "healthy" from all topics,
//! such as a drain, must therefore look for them here first. DescribeLogDirs names them, because it needs only Describe
//! on the cluster.

use std::collections::BTreeSet;

use client::admin::configs::{self, Resource, ResourceType};
use client::admin::log_dirs::{self, LogDirs, Query};
use client::cluster::Cluster;
use client::protocol::topic_name;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use model::ErrorCode;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::counted;
use crate::queries::partition::state::PartitionState;

/// The names of topics that the client may not describe. They are counted, and never shown.
#[derive(Default)]
pub struct HiddenTopics(BTreeSet<String>);

impl HiddenTopics {
    /// Returns the hidden topics in these log directories. `visible` has the partitions that Metadata has listed.
    ///
    /// # Errors
    /// The metadata cannot be read.
    pub async fn in_log_dirs(
        cluster: &mut Cluster,
        dirs: &[&LogDirs],
        visible: &[PartitionState],
    ) -> Result<Self, ToolError> {
        let names = dirs.iter().flat_map(|dirs| dirs.replicas().partial().0).map(|(topic, _)| topic).collect_set();
        Self::among(cluster, names, visible).await
    }

    /// Returns the hidden topics of the whole cluster. `is_known` tells which topics the client has already seen.
    ///
    /// # Errors
    /// As for [`all_topics`].
    pub async fn in_cluster(cluster: &mut Cluster, is_known: impl Fn(&str) -> bool) -> Result<Self, ToolError> {
        let mut all = all_topics(cluster).await?;
        all.retain(|topic| !is_known(&topic.name));
        Self::among(cluster, all.iter().map(|topic| topic.name.as_str()).collect_set(), &[]).await
    }

    async fn among(
        cluster: &mut Cluster,
        mut names: BTreeSet<&str>,
        visible: &[PartitionState],
    ) -> Result<Self, ToolError> {
        for partitions in visible.chunk_by(|a, b| a.topic == b.topic) {
            names.remove(partitions[0].topic.as_str());
        }
        if names.is_empty() {
            return Ok(Self::default());
        }
        // Ask for the others by name, because a topic may also be absent for having just been created or deleted.
        let named = names.into_iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
        let request =
            MetadataRequest::default().with_topics(Some(named.collect())).with_allow_auto_topic_creation(false);
        let mut topics = cluster.metadata(&request).await?.topics;
        topics.retain(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code());
        Ok(Self(topics.into_iter().filter_map(|topic| Some(topic.name?.to_string())).collect_set()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts a broker's replicas of the hidden topics.
    pub fn replicas(&self, dirs: &LogDirs) -> usize {
        let (replicas, _) = dirs.replicas().partial();
        replicas.iter().filter(|(topic, replica)| self.0.contains(*topic) && !replica.is_future_key).count()
    }

    /// Returns an error that says how many topics are hidden, and what the login needs. `holder` is the subject of its
    /// sentence, such as `the cluster has`.
    pub fn refusal(&self, holder: &str) -> ToolError {
        let message = format!("{holder} {self}; use a login with Describe on all topics");
        ToolError::kafka(ErrorCode::TopicAuthorizationFailed, message)
    }
}

impl std::fmt::Display for HiddenTopics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} that this login may not describe", counted(self.0.len(), "topic"))
    }
}

/// Returns all topics, also those that the client may not describe. Apache Kafka before 4.1 cannot list them, so there
/// this returns the topics that have a replica on a running broker.
///
/// # Errors
/// The client lacks DescribeConfigs on the cluster, or Describe for an older release. A broker does not respond.
pub async fn all_topics(cluster: &mut Cluster) -> Result<Vec<Resource>, ToolError> {
    match configs::list(cluster, &[ResourceType::Topic]).await {
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => {}
        listing => return Ok(listing?.complete()?),
    }
    let running = cluster.broker_ids().await?;
    let mut topics = BTreeSet::new();
    for dirs in log_dirs::describe(cluster, &running, &Query::default()).await.into_values() {
        topics.extend(dirs?.replicas().partial().0.into_iter().map(|(topic, _)| Resource::topic(topic)));
    }
    Ok(Vec::from_iter(topics))
}

/// Checks that `visible` has all the partitions that have a replica on one of `brokers`.
///
/// # Errors
/// A broker has a hidden topic, or that cannot be ruled out.
pub async fn ensure_none_on(
    cluster: &mut Cluster,
    brokers: &BTreeSet<i32>,
    visible: &[PartitionState],
) -> Result<(), ToolError> {
    let mut running = cluster.broker_ids().await?;
    running.retain(|id| brokers.contains(id));
    let mut unchecked = brokers.clone();
    for (id, dirs) in log_dirs::describe(cluster, &running, &Query::default()).await {
        let dirs = match dirs {
            Ok(dirs) => dirs,
            Err(error) if error.is_transient() => continue,
            Err(error) => return Err(ToolError::from(error).context(format!("the replicas of broker {id}"))),
        };
        let hidden = HiddenTopics::in_log_dirs(cluster, &[&dirs], visible).await?;
        if !hidden.is_empty() {
            return Err(hidden.refusal(&format!("broker {id} has")));
        }
        if dirs.replicas().complete().is_ok() {
            unchecked.remove(&id);
        }
    }
    // A broker that is down, or has an offline directory, does not list all its replicas. Any hidden topic of the
    // cluster could be among them.
    let Some(id) = unchecked.first() else { return Ok(()) };
    let subject = format!("broker {id} does not list its replicas");
    let all = all_topics(cluster).await.map_err(|error| {
        error.context(format!("{subject}, and listing all topics instead needs DescribeConfigs on the cluster"))
    })?;
    let hidden =
        HiddenTopics::among(cluster, all.iter().map(|topic| topic.name.as_str()).collect_set(), visible).await?;
    if hidden.is_empty() { Ok(()) } else { Err(hidden.refusal(&format!("{subject}, and the cluster has"))) }
}
