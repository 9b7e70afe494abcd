//! Applies changed configurations: topic configurations to logs and leaders, dynamic broker configurations to the
//! broker (`DynamicConfigPublisher`).

use std::sync::Arc;

use metadata::{ConfigResource, Delta, Image, ResourceType, Topic};

use crate::directories;
use crate::dynamic_config;
use crate::handlers::client_telemetry::subscriptions;
use crate::node::Node;
use crate::topic_settings::TopicSettings;

impl Node {
    /// Applies a changed `min.insync.replicas` to the partitions in `delta`. Runs before the delta's partition changes
    /// are applied, because a new leader must not advance the high watermark based on the old value.
    pub(super) fn prepare_min_isr(&self, image: &Image, delta: &Delta, has_new_defaults: bool) {
        let config = self.config();
        for (id, partitions) in &delta.topics {
            let Some(topic) = image.topic_by_id(*id) else { continue };
            let resource = ConfigResource { kind: ResourceType::TOPIC, name: topic.name.to_string() };
            if has_new_defaults || delta.configs.contains(&resource) {
                let min_isr = TopicSettings::of(&config, image, &topic.name).min_insync_replicas;
                let hosted = partitions.iter().filter_map(|index| self.partitions.get(*id, *index));
                hosted.for_each(|partition| partition.set_min_isr(min_isr));
            }
        }
    }

    /// Applies changed topic configurations and client metrics subscriptions. If the broker configuration has changed
    /// (`has_new_defaults`), all topics are updated, because they inherit their defaults from it.
    pub(super) fn apply_configs(&self, image: &Image, delta: &Delta, has_new_defaults: bool) {
        dynamic_config::log_without_effect(image, &delta.configs);
        if delta.configs.iter().any(|resource| resource.kind == ResourceType::CLIENT_METRICS) {
            self.metrics.clients.set_subscriptions(subscriptions(image));
        }
        if has_new_defaults {
            self.apply_topic_configs(image, image.topics());
        } else {
            let changed = delta.configs.iter().filter(|resource| resource.kind == ResourceType::TOPIC);
            self.apply_topic_configs(image, changed.filter_map(|resource| image.topic(&resource.name)));
        }
    }

    fn apply_topic_configs<'a>(&self, image: &Image, topics: impl Iterator<Item = &'a Topic>) {
        let config = self.config();
        for topic in topics {
            let settings = TopicSettings::of(&config, image, &topic.name);
            for index in topic.partitions.keys() {
                let Some(partition) = self.partitions.get(topic.id, *index) else { continue };
                partition.log().set_config(settings.log.clone());
                if let Some(future) = partition.future() {
                    future.log.set_config(settings.log.clone());
                }
                partition.rules.store(Arc::new(settings.rules.clone()));
                partition.set_isr_config(settings.min_insync_replicas, config.replication.lag_time_max_ms);
                partition.set_throttled(settings.throttled.of(*index));
            }
        }
    }

    /// Applies changed dynamic broker configurations. Returns true if there were any.
    pub(super) fn apply_broker_configs(&self, image: &Image, delta: &Delta) -> bool {
        let own_id = self.id().to_string();
        let affects_this_broker = |resource: &&ConfigResource| {
            resource.kind == ResourceType::BROKER && (resource.name.is_empty() || resource.name == own_id)
        };
        if !delta.configs.iter().any(|resource| affects_this_broker(&resource)) {
            return false;
        }
        self.apply_dynamic(image);
        true
    }

    /// Applies the dynamic broker configurations in `image`: both this broker's own and the cluster-wide defaults.
    pub fn apply_dynamic(&self, image: &Image) {
        let Some(config) = dynamic_config::resolve(&self.config(), image) else { return };
        self.throttles.apply_config(&config);
        if self.logs.set_cordoned_dirs(&directories::cordoned(&config)) {
            self.lifecycle.wake();
        }
        self.set_config(config);
    }
}
