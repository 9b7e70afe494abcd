//! Finds the topics that a new `min.insync.replicas` leaves without a spare replica. They reject acks=all while any one
//! of their brokers is down.

use client::cluster::Cluster;
use client::leaders;
use config::ConfigSource;
use config::automatic::MIN_ISR;

use super::connect;
use crate::frame::error::ToolError;
use crate::frame::report::{counted, first_few};
use crate::queries::configs::{self, ConfigChanges, Query, Resource, ResourceType};
use crate::queries::hidden::all_topics;

/// The topics that lose their spare replica.
#[derive(Debug, Default)]
pub(super) struct SpareReplicas {
    pub(super) lost: Vec<String>,
    /// Why some topics could not be checked.
    gap: Option<String>,
}

impl SpareReplicas {
    pub(super) async fn after(cluster: &Cluster, changes: &ConfigChanges) -> Self {
        let unknown = |error: ToolError| Self { lost: Vec::new(), gap: Some(error.to_string()) };
        Self::find(cluster, changes).await.unwrap_or_else(unknown)
    }

    async fn find(cluster: &Cluster, changes: &ConfigChanges) -> Result<Self, ToolError> {
        let mut minimums = Vec::new();
        for (resource, values) in changes {
            let minimum = values.iter().find(|(key, _)| key == MIN_ISR).and_then(|(_, value)| value.as_ref());
            if let Some(Ok(minimum @ 2..)) = minimum.map(|value| value.trim().parse::<usize>()) {
                minimums.push((resource, minimum));
            }
        }
        let mut found = Self::default();
        if minimums.is_empty() {
            return Ok(found);
        }
        let new_default = minimums.iter().find(|(it, _)| it.kind == ResourceType::Broker).map(|(_, minimum)| *minimum);
        let new_own = |topic: &Resource| minimums.iter().find(|(it, _)| *it == topic).map(|(_, minimum)| *minimum);

        let mut cluster = connect(cluster).await?;
        let visible = leaders::topics(&mut cluster, &[]).await?;
        let mut resources = Vec::new();
        let mut replica_counts = Vec::new();
        for topic in &visible {
            let resource = Resource::topic(&leaders::name(topic));
            let replicas = topic.partitions.iter().map(|it| it.replica_nodes.len()).min().unwrap_or(0);
            let minimum = new_own(&resource).or(new_default).unwrap_or(0);
            if replicas > 1 && replicas <= minimum {
                resources.push(resource);
                replica_counts.push(replicas);
            }
        }
        let described = configs::describe_each(&mut cluster, &resources, &Query::of(&[MIN_ISR])).await?;
        for ((resource, replicas), described) in resources.into_iter().zip(replica_counts).zip(described) {
            let config = match configs::required(described) {
                Ok(mut configs) => configs.pop().unwrap_or_default(),
                Err(error) => {
                    found.gap = Some(error.context(resource).to_string());
                    continue;
                }
            };
            let keeps_own = config.config_source == ConfigSource::Topic.code() && new_own(&resource).is_none();
            let old: usize = config.value.and_then(|value| value.parse().ok()).unwrap_or(1);
            if !keeps_own && old < replicas {
                found.lost.push(resource.name);
            }
        }
        for (named, _) in minimums.iter().filter(|(it, _)| it.kind == ResourceType::Topic) {
            if !visible.iter().any(|topic| leaders::name(topic).as_str() == named.name) {
                found.gap = Some(format!("{named} does not exist, or this login may not describe it"));
            }
        }
        if new_default.is_some() {
            match all_topics(&mut cluster).await.map(|all| all.len().saturating_sub(visible.len())) {
                Ok(0) => {}
                Ok(hidden) => found.gap = Some(format!("this login may not describe {}", counted(hidden, "topic"))),
                Err(error) => found.gap = Some(error.to_string()),
            }
        }
        Ok(found)
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.lost.is_empty() {
            warnings.push(format!(
                "the new {MIN_ISR} leaves no replica to spare in {}, so acks=all is rejected there while one broker is \
                 down: {}; give each more replicas, or a lower {MIN_ISR} of its own",
                counted(self.lost.len(), "topic"),
                first_few(&self.lost)
            ));
        }
        if let Some(gap) = &self.gap {
            warnings
                .push(format!("it is not known whether the new {MIN_ISR} leaves each topic a spare replica: {gap}"));
        }
        warnings
    }
}
