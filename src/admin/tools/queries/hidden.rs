//! Finds the topics that the client may not describe.
//!
//! A Metadata response silently leaves such topics out. A command that concludes "none" or "healthy" from all topics,
//! such as a drain, must therefore look for them here first. DescribeLogDirs names them, because it needs only Describe
//! on the cluster.

use std::collections::BTreeSet;

use client::cluster::Cluster;
use client::protocol::topic_name;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, MetadataRequest};
use model::ErrorCode;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::counted;
use crate::queries::configs::all_topics;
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
        responses: &[&DescribeLogDirsResponse],
        visible: &[PartitionState],
    ) -> Result<Self, ToolError> {
        let topics = responses.iter().flat_map(|response| &response.results).flat_map(|dir| &dir.topics);
        let names = topics.map(|topic| topic.name.as_str()).collect_set();
        Self::among(cluster, names, visible).await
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
    pub fn replicas(&self, response: &DescribeLogDirsResponse) -> usize {
        let topics = response.results.iter().flat_map(|dir| &dir.topics);
        let hidden = topics.filter(|topic| self.0.contains(topic.name.as_str()));
        hidden.flat_map(|topic| &topic.partitions).filter(|replica| !replica.is_future_key).count()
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
    let request = DescribeLogDirsRequest::default().with_topics(None);
    for (id, response) in cluster.call_each(running, &request, |response| response.error_code).await {
        let response = match response {
            Ok(response) => response,
            Err(error) if error.is_transient() => continue,
            Err(error) => return Err(ToolError::from(error).context(format!("the replicas of broker {id}"))),
        };
        let hidden = HiddenTopics::in_log_dirs(cluster, &[&response], visible).await?;
        if !hidden.is_empty() {
            return Err(hidden.refusal(&format!("broker {id} has")));
        }
        if response.results.iter().all(|dir| dir.error_code == 0) {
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
