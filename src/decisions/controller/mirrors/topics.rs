//! Creates and changes the topics of a mirror. The same checks apply as for topics that clients create or change.

use metadata::{ConfigResource, Image, Record};
use mirroring::{Changed, DELETE_RETENTION, Definition, Refusal, State, Tag, TopicCopy, chosen_config};
use model::{Timestamp, TopicId};
use sorting::Collect as _;

use super::tag_record;
use crate::configs::ConfigOperation;
use crate::default_min_isr::is_automatic_topic_config;
use crate::draft::Draft;
use crate::placement::Random;
use crate::topics::{MAX_RECORDS, new_partitions, policy};
use crate::{ApiError, Controller, CreateTopics, DeleteTopics, NewPartitions, NewTopic, Reply, TopicRef};

/// The maximum number of partitions that are added to a topic in one change.
const STEP: i32 = 2_000;

impl Controller {
    pub(super) fn copy_topics<'a>(
        &mut self,
        image: &Image,
        mirror: &str,
        topics: impl Iterator<Item = (&'a TopicCopy, TopicId)>,
        failures: &mut Changed,
    ) -> Result<Vec<Record>, Refusal> {
        let definition = Definition::of(image, mirror)?;
        let (takes_new, mut draft) = (definition.state == State::Mirroring, Draft::new(image));
        for (topic, id) in topics {
            let (image, records) = draft.next_step();
            if records.len() > MAX_RECORDS / 2 {
                break;
            }
            let (source_id, seed) = (topic.source_id.parse().unwrap_or_default(), id.0.as_u64_pair().1);
            let result = match Tag::of(image, &topic.name).filter(|tag| tag.mirror == mirror) {
                Some(tag) if topic.replaces.is_some() && !tag.state.has_ended() => {
                    self.refill(image, topic, id, new_tag(mirror, tag.state, topic))
                }
                Some(tag) if tag.state == State::Mirroring && !tag.is_replaced_by(source_id) => {
                    self.change_copy(image, topic, seed).map(|mut records| {
                        let changed = changed_tag(tag, topic);
                        if changed != tag {
                            records.push(tag_record(&topic.name, Some(changed)));
                        }
                        records
                    })
                }
                None if takes_new => {
                    let replication_factor = self.factor_of_copy(image, &definition, topic);
                    let topic = &TopicCopy { replication_factor, ..topic.clone() };
                    self.create_copy(image, topic, id, seed).map(|mut records| {
                        records.push(tag_record(&topic.name, Some(new_tag(mirror, State::Mirroring, topic))));
                        records
                    })
                }
                _ => Err(policy("it is not being mirrored")),
            };
            match result {
                Ok(more) => records.extend(more),
                Err(error) => failures.push((topic.name.clone(), Refusal::from(error).message)),
            }
        }
        Ok(draft.into_records())
    }

    /// Returns the replication factor to create a copy with, or -1 for the cluster's default. A copy gets fewer replicas
    /// than that default only if the mirror names a factor.
    fn factor_of_copy(&self, image: &Image, mirror: &Definition, topic: &TopicCopy) -> i16 {
        let exceeds_default = self.default_factor(image).is_ok_and(|it| topic.replication_factor > it.replicas());
        if mirror.settings.replication_factor.is_some() || exceeds_default { topic.replication_factor } else { -1 }
    }

    /// Replaces a mirrored topic with an empty topic that has the same configs and the same number of replicas. The
    /// topic gets a new id, which makes every replica drop its log, including a replica that is down now.
    fn refill(&mut self, image: &Image, topic: &TopicCopy, id: TopicId, tag: Tag<'_>) -> Result<Vec<Record>, ApiError> {
        let Some(old) = image.topic(&topic.name).filter(|old| Some(old.id.to_string()) == topic.replaces) else {
            return Ok(Vec::new());
        };
        let mut new = topic.clone();
        for (key, value) in image.config(&ConfigResource::topic(&topic.name)).into_iter().flatten() {
            if config::state_keys::is_mirrored(key) && !is_automatic_topic_config(key, value) {
                new.configs.entry(key.clone()).or_insert_with(|| Some(value.clone()));
            }
        }
        // Use the smallest replica count of any partition, because a reassignment temporarily adds replicas.
        if let Some(count) = old.partitions.values().map(|partition| partition.replicas.len()).min() {
            new.replication_factor = count as i16;
        }
        // Go through the normal deletion, so that whatever protects a topic from deletion also protects it from a
        // refill.
        let deletion = self.delete_topics(image, DeleteTopics { topics: vec![TopicRef { name: None, id: old.id }] });
        if let Reply::DeleteTopics(results) = deletion.reply {
            results?.into_iter().try_for_each(|it| it.result)?;
        }
        let mut draft = Draft::new(image);
        draft.next_step().1.extend(deletion.records);
        let (without_old, records) = draft.next_step();
        records.extend(self.create_copy(without_old, &new, id, id.0.as_u64_pair().1)?);
        records.push(tag_record(&topic.name, Some(tag)));
        Ok(draft.into_records())
    }

    fn create_copy(
        &mut self,
        image: &Image,
        topic: &TopicCopy,
        id: TopicId,
        seed: u64,
    ) -> Result<Vec<Record>, ApiError> {
        let new = NewTopic {
            name: topic.name.clone(),
            id,
            partitions: topic.partitions.min(STEP),
            replication_factor: topic.replication_factor,
            assignments: vec![],
            configs: topic.configs.clone().into_iter().filter(|(_, value)| value.is_some()).collect(),
            describable: false,
        };
        let decision = self.create_topics(image, CreateTopics { topics: vec![new], validate_only: false, seed });
        if let Reply::CreateTopics(results) = decision.reply {
            results?.into_iter().try_for_each(|it| it.result.map(drop))?;
        }
        Ok(decision.records)
    }

    fn change_copy(&mut self, image: &Image, topic: &TopicCopy, seed: u64) -> Result<Vec<Record>, ApiError> {
        // If the source topic has more partitions, only add those, and leave config changes to a later request.
        // Otherwise a config that this cluster rejects would keep the new partitions from being created and copied.
        let current = image.topic(&topic.name).map_or(0, |it| it.partitions.size() as i32);
        if topic.partitions > current {
            let wanted = NewPartitions {
                topic: topic.name.clone(),
                count: topic.partitions.min(current + STEP),
                assignments: None,
            };
            let low_on_space = self.reports.low_on_space(image);
            let mut random = Random::new(seed);
            let new =
                new_partitions(image, &low_on_space, &wanted, MAX_RECORDS, &mut random, &mut self.partition_quota)?;
            return Ok(new.into_iter().map(Record::from).collect());
        }
        if topic.configs.is_empty() {
            return Ok(Vec::new());
        }
        let changes = topic
            .configs
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_deref().map_or(ConfigOperation::Delete, ConfigOperation::Set)));
        let records = self.alter_resource(image, &ConfigResource::topic(&topic.name), &changes.collect_map(), false)?;
        Ok(self.with_cleared_elr(image, records))
    }

    /// Returns the records that give a topic the configs for its source's durability. A config that is refused goes to
    /// `failures`, and holds up neither the others nor the failover.
    pub(super) fn raise_durability(
        &mut self,
        image: &Image,
        topic: &str,
        configs: &config::Settings,
        failures: &mut Changed,
    ) -> Vec<Record> {
        let mut records = Vec::new();
        for (key, value) in configs {
            // A client may have set the config since the broker chose this value.
            if chosen_config(image, topic, key).is_some() {
                continue;
            }
            let change = [(key.as_str(), ConfigOperation::Set(value))].collect_map();
            match self.alter_resource(image, &ConfigResource::topic(topic), &change, false) {
                Ok(more) => records.extend(more),
                Err(error) => failures.push((topic.to_owned(), Refusal::from(error).message)),
            }
        }
        self.with_cleared_elr(image, records)
    }
}

/// Returns the tag of an existing copy after a change.
fn changed_tag<'a>(mut tag: Tag<'a>, topic: &TopicCopy) -> Tag<'a> {
    if topic.configs.contains_key(DELETE_RETENTION) {
        tag.horizon = tag.horizon.max(Timestamp(topic.horizon_ms));
    }
    tag.source_durability = Some(topic.source_durability);
    tag
}

fn new_tag<'a>(mirror: &'a str, state: State, topic: &TopicCopy) -> Tag<'a> {
    Tag {
        mirror,
        state,
        source_id: topic.source_id.parse().unwrap_or_default(),
        since: Timestamp(topic.now_ms),
        horizon: Timestamp(0),
        may_lack_deletes: false,
        is_orphan: false,
        is_second_hand: false,
        source_durability: Some(topic.source_durability),
    }
}
