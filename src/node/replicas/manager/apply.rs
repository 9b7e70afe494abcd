//! Applies metadata to the replicas, in the order that keeps them consistent with what clients see.

use std::collections::BTreeSet;
use std::sync::Arc;

use metadata::{ConfigResource, Delta, Image, ResourceType, Topic};
use model::{TopicId, TopicName, TopicPartition};
use sorting::Collect as _;

use super::ReplicaManager;
use crate::metadata_cache::Published;
use crate::start_error::StartError;
use crate::tiered_storage;
use crate::topic_settings::TopicSettings;

impl ReplicaManager {
    /// Opens the logs of all partitions in the published metadata that have a replica here, and makes each replica a
    /// leader or a follower. Blocks on the disk.
    ///
    /// # Errors
    /// The logs cannot be loaded. The message is meant for the operator.
    pub fn load(&self) -> Result<(), StartError> {
        let (published, config) = (self.metadata.published(), self.metadata.config());
        let image = &published.image;
        tiered_storage::refuse(&config, image)?;
        let config_of = |topic: &TopicName| TopicSettings::of(&config, image, topic).log;
        let is_stray = |at: &TopicPartition, id: Option<TopicId>| {
            let is_assigned = image.topic(&at.topic).is_some_and(|topic| {
                topic
                    .partitions
                    .get(&at.partition)
                    .is_some_and(|partition| partition.replicas.contains(&config.node_id))
                    && id.is_none_or(|id| id == topic.id)
            });
            !is_assigned
        };
        let assigned_dir =
            |at: &TopicPartition| image.topic(&at.topic)?.partitions.get(&at.partition)?.directory(config.node_id);
        let mut in_sync_elsewhere = BTreeSet::new();
        for topic in image.topics() {
            for (index, partition) in topic.partitions.iter() {
                if partition.isr.iter().any(|node| *node != config.node_id) {
                    in_sync_elsewhere.insert(TopicPartition { topic: topic.name.clone(), partition: *index });
                }
            }
        }
        self.logs.set_in_sync_elsewhere(in_sync_elsewhere);
        self.logs.set_topic_ids(image.topics().map(|topic| (topic.name.clone(), topic.id)).collect_map());
        self.logs.load(config_of, is_stray, assigned_dir, host::clock::now());
        self.brokers.update(image);
        let all = image.topics().map(|topic| (topic.id, topic.partitions.keys().copied().collect_set()));
        self.fetchers.add_partitions(&self.apply_topics(image, all.collect_map(), &BTreeSet::new()));
        Ok(())
    }

    /// Applies `delta`, the changes from the published metadata to `next`, and publishes `next`. Also tries again to
    /// open logs that failed to open. Blocks on the disk.
    ///
    /// `has_new_defaults` says that the broker's configuration, from which all topics inherit, has changed.
    /// `on_published` is called once `next` is published, before the logs of reassigned replicas are deleted.
    pub fn apply_delta(&self, next: Published, delta: &Delta, has_new_defaults: bool, on_published: impl FnOnce()) {
        let (before, image) = (self.metadata.published(), next.image.clone());
        if self.brokers.update(&image) {
            self.partitions.all().iter().for_each(|partition| partition.on_brokers_changed());
        }
        // Delete logs before creating new ones: a topic may have been created again under the same name.
        self.delete_logs(&before.image, &image, delta);
        self.prepare_min_isr(&image, delta, has_new_defaults);
        self.partitions.unfit.end_needless_pauses(self.metadata.id(), &before.image, &image);
        let to_fetch = self.apply_topics(&image, delta.topics.clone(), &self.partitions.take_postponed());
        if has_new_defaults {
            self.apply_topic_configs(&image, image.topics());
        } else {
            let changed = delta.configs.iter().filter(|resource| resource.kind == ResourceType::TOPIC);
            self.apply_topic_configs(&image, changed.filter_map(|resource| image.topic(&resource.name)));
        }
        // Publish the image only after the logs are open, so that no handler finds a topic without its log.
        self.metadata.publish(next);
        // Start fetching only now, because fetchers look up the leaders' addresses in the published image.
        self.fetchers.add_partitions(&to_fetch);
        if has_new_defaults {
            self.fetchers.redistribute();
        }
        self.moves.metadata_watchers.wake();
        on_published();
        self.remove_stopped_replicas(&before.image, &image, delta);
    }

    /// Applies a changed `min.insync.replicas` to the partitions in `delta`. Runs before the delta's partition changes
    /// are applied, because a new leader must not advance the high watermark based on the old value.
    fn prepare_min_isr(&self, image: &Image, delta: &Delta, has_new_defaults: bool) {
        let config = self.metadata.config();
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

    fn apply_topic_configs<'a>(&self, image: &Image, topics: impl Iterator<Item = &'a Topic>) {
        let config = self.metadata.config();
        for topic in topics {
            let settings = TopicSettings::of(&config, image, &topic.name);
            for (index, registered) in topic.partitions.iter() {
                let Some(partition) = self.partitions.get(topic.id, *index) else { continue };
                partition.log().set_config(settings.log.clone());
                if let Some(future) = partition.future() {
                    future.log.set_config(settings.log.clone());
                }
                partition.rules.store(Arc::new(settings.rules.clone()));
                partition.set_isr_config(settings.min_insync_replicas, config.replication.lag_time_max_ms);
                partition.set_throttled(settings.throttled.of(*index));
                self.note_if_in_sync(&partition, registered);
            }
        }
    }
}
