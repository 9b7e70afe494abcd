//! The group coordinators' view of the cluster: topics, racks of their partitions, and group configurations.

use std::sync::Arc;

use config::NodeConfig;
use groups::{ClusterView, GroupConfig, Topic};
use metadata::{ConfigResource, Delta, Image, ResourceType};

/// Builds the view from the node's configuration and from `image`, whose metadata offset is `offset`. Returns `None` if
/// the view equals `before`. Without a `delta`, all topics and group configurations are read again.
pub fn update(
    before: &ClusterView,
    node: &NodeConfig,
    image: &Image,
    offset: i64,
    delta: Option<&Delta>,
) -> Option<Arc<ClusterView>> {
    // Start from a copy of the previous view to keep its change counters, which coordinators use to detect changes.
    let mut view = before.clone();
    view.share_assignment_interval_ms = Some(node.share_groups.share_assignment_interval_ms);
    view.consumer_assignment_interval_ms = Some(node.groups.consumer_assignment_interval_ms);
    match delta {
        // Update incrementally only if no broker has changed: a broker's new rack may affect any topic.
        Some(delta) if delta.brokers.is_empty() => {
            for id in delta.topics.keys() {
                match (image.topic_by_id(*id), view.name(*id).cloned()) {
                    (Some(topic), _) => view.insert(topic.name.clone(), describe(image, topic)),
                    (None, Some(name)) => view.remove(&name),
                    (None, None) => {}
                }
            }
            for resource in delta.configs.iter().filter(|resource| resource.kind == ResourceType::GROUP) {
                configure(&mut view, node, image, resource);
            }
        }
        _ => {
            for (name, topic) in before.topics() {
                if image.topic_by_id(topic.id).is_none() {
                    view.remove(name);
                }
            }
            for topic in image.topics() {
                view.insert(topic.name.clone(), describe(image, topic));
            }
            view.configs = groups::Map::default();
            for resource in image.configs.keys().filter(|resource| resource.kind == ResourceType::GROUP) {
                configure(&mut view, node, image, resource);
            }
        }
    }
    if view == *before {
        return None;
    }
    view.version = offset;
    Some(Arc::new(view))
}

fn describe(image: &Image, topic: &metadata::Topic) -> Topic {
    let racks = topic.partitions.values().map(|partition| {
        let replica_racks = partition.replicas.iter().filter_map(|replica| image.brokers.get(replica)?.rack.as_deref());
        replica_racks.map(Arc::from).collect()
    });
    Topic { id: topic.id, racks: racks.collect() }
}

fn configure(view: &mut ClusterView, node: &NodeConfig, image: &Image, resource: &ConfigResource) {
    let Some(settings) = image.config(resource) else {
        view.configs.remove_mut(&resource.name);
        return;
    };
    let number = |key: &str| {
        let value = settings.get(key)?.parse().ok()?;
        i32::try_from(config::bounded_group_value(node, key, value)).ok()
    };
    let config = GroupConfig {
        share_session_timeout_ms: number("share.session.timeout.ms"),
        share_heartbeat_interval_ms: number("share.heartbeat.interval.ms"),
        share_assignment_interval_ms: number("share.assignment.interval.ms"),
        consumer_session_timeout_ms: number("consumer.session.timeout.ms"),
        consumer_heartbeat_interval_ms: number("consumer.heartbeat.interval.ms"),
        consumer_assignment_interval_ms: number("consumer.assignment.interval.ms"),
    };
    view.configs.insert_mut(resource.name.clone(), config);
}
