//! The group coordinators' view of the cluster: topics, racks of their partitions, and group configurations.

use std::sync::Arc;

use config::NodeConfig;
use groups::streams::StreamsSettings;
use groups::{ClusterView, GroupConfig, Topic};
use metadata::{ConfigResource, Delta, Image, ResourceType};

/// Builds the group coordinators' view of the cluster from the node's configuration and from `image`, the metadata as
/// of `offset`. Returns `None` if the new view equals `before`. `delta` says what has changed in the metadata; without
/// it, all topics and group configurations are read again.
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
    view.streams = streams_defaults(node);
    match delta {
        // The settings of streams groups include the broker's defaults.
        Some(delta) if view.streams == before.streams => {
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

/// Returns true if a broker's rack has changed, which may affect any topic.
pub fn has_new_racks(before: &Image, image: &Image, delta: &Delta) -> bool {
    let rack = |image: &Image, id| image.brokers.get(id).and_then(|broker| broker.rack.clone());
    delta.brokers.iter().any(|id| rack(before, id) != rack(image, id))
}

fn describe(image: &Image, topic: &metadata::Topic) -> Topic {
    let racks = topic.partitions.values().map(|partition| {
        let replica_racks = partition.replicas.iter().filter_map(|replica| image.brokers.get(replica)?.rack.as_deref());
        replica_racks.map(Arc::from).collect()
    });
    Topic { id: topic.id, racks: racks.collect() }
}

fn streams_defaults(node: &NodeConfig) -> StreamsSettings {
    let config = &node.streams_groups;
    StreamsSettings {
        session_timeout_ms: config.streams_session_timeout_ms,
        heartbeat_interval_ms: config.streams_heartbeat_interval_ms,
        assignment_interval_ms: config.streams_assignment_interval_ms,
        initial_rebalance_delay_ms: config.streams_initial_rebalance_delay_ms,
        standbys: config.num_standby_replicas,
        rack_aware_tags: config.rack_aware_assignment_tags.clone(),
        task_offset_interval_ms: config.streams_task_offset_interval_ms,
        acceptable_recovery_lag: config.streams_acceptable_recovery_lag,
        max_size: config.streams_max_size,
    }
}

fn configure(view: &mut ClusterView, node: &NodeConfig, image: &Image, resource: &ConfigResource) {
    let Some(settings) = image.config(resource) else {
        view.configs.remove_mut(&resource.name);
        return;
    };
    let long = |key: &str| Some(config::bounded_group_value(node, key, settings.get(key)?.trim().parse().ok()?));
    let number = |key: &str| i32::try_from(long(key)?).ok();
    let list = |text: &String| text.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect();
    let base = view.streams.clone();
    let streams = StreamsSettings {
        session_timeout_ms: number("streams.session.timeout.ms").unwrap_or(base.session_timeout_ms),
        heartbeat_interval_ms: number("streams.heartbeat.interval.ms").unwrap_or(base.heartbeat_interval_ms),
        assignment_interval_ms: number("streams.assignment.interval.ms").unwrap_or(base.assignment_interval_ms),
        initial_rebalance_delay_ms: number("streams.initial.rebalance.delay.ms")
            .unwrap_or(base.initial_rebalance_delay_ms),
        standbys: number("streams.num.standby.replicas").unwrap_or(base.standbys),
        rack_aware_tags: settings.get("streams.rack.aware.assignment.tags").map_or(base.rack_aware_tags, list),
        task_offset_interval_ms: number("streams.task.offset.interval.ms").unwrap_or(base.task_offset_interval_ms),
        acceptable_recovery_lag: long("streams.acceptable.recovery.lag").unwrap_or(base.acceptable_recovery_lag),
        max_size: base.max_size,
    };
    let config = GroupConfig {
        share_session_timeout_ms: number("share.session.timeout.ms"),
        share_heartbeat_interval_ms: number("share.heartbeat.interval.ms"),
        share_assignment_interval_ms: number("share.assignment.interval.ms"),
        consumer_session_timeout_ms: number("consumer.session.timeout.ms"),
        consumer_heartbeat_interval_ms: number("consumer.heartbeat.interval.ms"),
        consumer_assignment_interval_ms: number("consumer.assignment.interval.ms"),
        streams: Some(streams),
    };
    view.configs.insert_mut(resource.name.clone(), config);
}
