//! Reads the parts of a cluster that a file can describe.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use config::automatic::{MIN_ISR, MIN_ISR_MARK};
use config::state_keys;
use model::ErrorCode;

use super::keys;
use crate::frame::error::ToolError;
use crate::queries::configs::{self, Query, Resource};
use crate::queries::partition::state;
use crate::queries::topic;

/// The size of a topic.
#[derive(Debug, Default)]
pub struct Topic {
    pub partitions: usize,
    /// The distinct numbers of replicas that the topic's partitions will have once their moves are done.
    pub replication_factors: BTreeSet<usize>,
}

/// The values that are set on a resource itself; `None` for a secret.
pub type OwnConfigs = BTreeMap<String, Option<String>>;

/// Returns the topics that the client may describe, without the internal ones.
pub async fn topics(cluster: &mut Cluster) -> Result<BTreeMap<String, Topic>, ToolError> {
    let mut partitions = state::read_metadata(cluster, None).await?;
    // A reassignment ends as soon as its new replicas are in sync. So if all replicas are in sync, there is no need to
    // ask for reassignments.
    if partitions.iter().any(|partition| !partition.lagging().is_empty()) {
        match state::add_known_reassignments(cluster, &mut partitions).await {
            // The owner of a few topics need not have rights on the cluster.
            Err(error) if error.is(ErrorCode::ClusterAuthorizationFailed) => {}
            result => result?,
        }
    }
    let mut topics = BTreeMap::<String, Topic>::new();
    for partition in partitions.iter().filter(|partition| !topic::is_internal(&partition.topic)) {
        let topic = topics.entry(partition.topic.clone()).or_default();
        topic.partitions += 1;
        topic.replication_factors.insert(partition.target().len());
    }
    Ok(topics)
}

pub async fn configs(
    cluster: &mut Cluster,
    resources: Vec<Resource>,
) -> Result<BTreeMap<Resource, OwnConfigs>, ToolError> {
    let described = configs::describe_each(cluster, &resources, &Query::default()).await?;
    let mut all = BTreeMap::new();
    for (resource, result) in resources.into_iter().zip(described) {
        let mut own = OwnConfigs::new();
        for config in
            configs::required(result).map_err(|error| error.context(format!("the configuration of {resource}")))?
        {
            if state_keys::is_exported(&config.name) && configs::is_set_on(&resource, &config) {
                let is_secret = config.is_sensitive || keys::is_secret(&resource, &config.name);
                own.insert(config.name.to_string(), config.value.filter(|_| !is_secret).map(|value| value.to_string()));
            }
        }
        all.insert(resource, own);
    }
    remove_automatic_min_isrs(cluster, &mut all).await?;
    Ok(all)
}

/// Leaves out each minimum ISR that the controller has chosen. Nobody has set such a value, so it is neither exported
/// nor pruned, and a file with the same value still has to set it.
async fn remove_automatic_min_isrs(
    cluster: &mut Cluster,
    all: &mut BTreeMap<Resource, OwnConfigs>,
) -> Result<(), ToolError> {
    let with_minimum = all.iter().filter(|(_, own)| own.contains_key(MIN_ISR));
    let resources = Vec::from_iter(with_minimum.map(|(resource, _)| resource.clone()));
    if resources.is_empty() {
        return Ok(());
    }
    let marks = configs::describe(cluster, &resources, Some(&[MIN_ISR_MARK])).await?;
    for (resource, mut marks) in resources.iter().zip(marks) {
        let Some(marked) = marks.remove(MIN_ISR_MARK) else { continue };
        if let Some(own) = all.get_mut(resource)
            && own.get(MIN_ISR) == Some(&Some(marked))
        {
            own.remove(MIN_ISR);
        }
    }
    Ok(())
}
