//! CreateTopics.

use std::collections::{BTreeMap, BTreeSet};

use metadata::records::{ConfigRecord, PartitionRecord, TopicRecord};
use metadata::{ConfigResource, Image, Record};
use model::{CLUSTER_METADATA, ErrorCode, NodeId, TopicName};
use sorting::Collect as _;

use super::{MAX_PARTITIONS, MAX_RECORDS, assignment, duplicate, policy};
use crate::configs::ConfigOperation;
use crate::default_replicas::Factor;
use crate::partition_cap::PartitionRoom;
use crate::placement::{Random, place};
use crate::rules::Size;
use crate::{
    ApiError, Controller, CreateTopicResult, CreateTopics, CreatedConfig, CreatedTopic, Decision, NewTopic, Reply,
    batch_too_large,
};

impl Controller {
    pub(crate) fn create_topics(&mut self, image: &Image, request: CreateTopics) -> Decision {
        let names = request.topics.iter().map(|topic| topic.name.as_str());
        let duplicates = repeated(names);
        let (candidates, disallowed): (Vec<&NewTopic>, Vec<&NewTopic>) = request
            .topics
            .iter()
            .partition(|topic| !duplicates.contains(topic.name.as_str()) && topic.name != CLUSTER_METADATA);
        if self.too_many(&candidates) {
            let error = policy("Excessively large number of partitions per request.");
            return Decision::reply(Reply::CreateTopics(Err(error)));
        }
        let mut random = Random::new(request.seed);
        let mut records = Vec::new();
        let mut results = Vec::new();
        let mut room = self.partition_room(image);
        for topic in candidates {
            let result = self.create_topic(image, topic, &mut random, &mut room).map(|(created, topic_records)| {
                records.extend(topic_records);
                created
            });
            results.push(CreateTopicResult { name: topic.name.clone(), result });
        }
        if records.len() > MAX_RECORDS {
            let error = batch_too_large();
            return Decision::reply(Reply::CreateTopics(Err(error)));
        }
        results.extend(rejected(&duplicates, &disallowed));
        if request.validate_only {
            records.clear();
        }
        Decision::atomic(records, Reply::CreateTopics(Ok(results)))
    }

    fn too_many(&self, topics: &[&NewTopic]) -> bool {
        let partitions = |topic: &&NewTopic| match topic {
            topic if !topic.assignments.is_empty() => topic.assignments.len() as i64,
            topic if topic.partitions == -1 => i64::from(self.config.node.topics.num_partitions),
            // Treat an invalid partition count as 1, so that `MAX_PARTITIONS` also caps the number of invalid topics.
            topic => i64::from(topic.partitions.max(1)),
        };
        topics.iter().map(partitions).sum::<i64>() > MAX_PARTITIONS
    }

    fn create_topic(
        &mut self,
        image: &Image,
        topic: &NewTopic,
        random: &mut Random,
        room: &mut PartitionRoom,
    ) -> Result<(CreatedTopic, Vec<Record>), ApiError> {
        check_name(image, &topic.name)?;
        let mut configs = self.new_configs(image, topic)?;
        let partitions = match topic.assignments.is_empty() {
            true => self.placed(image, topic, random)?,
            false => assigned(image, topic)?,
        };
        if partitions.len() > 1 || topic.configs.is_empty() {
            crate::schemas_topic::guard(image, &topic.name, "must have one partition and cleanup.policy=compact")?;
        }
        let replicas = partitions.first().map_or(0, |it| it.replicas.len());
        let size = Size { partitions: partitions.len(), replicas };
        let mut overrides = overrides(topic);
        self.check_size(image, &topic.name, &overrides, None, size)?;
        configs.extend(self.add_min_isr_of_new_topic(image, &topic.name, &mut overrides, size));
        self.partition_quota.take(image, partitions.len())?;
        room.take(&topic.name, partitions.len())?;
        let created = CreatedTopic {
            id: topic.id,
            partitions: partitions.len() as i32,
            replication_factor: replicas as i16,
            configs: topic.describable.then(|| self.effective_configs(image, &overrides)),
        };
        let name = TopicName::from(topic.name.as_str());
        let mut records = vec![TopicRecord { name, topic_id: topic.id, ..Default::default() }.into()];
        records.extend(configs);
        records.extend(partitions.into_iter().map(Record::from));
        Ok((created, records))
    }

    fn new_configs(&mut self, image: &Image, topic: &NewTopic) -> Result<Vec<Record>, ApiError> {
        let nulls: Vec<_> = topic.configs.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| &**key).collect();
        if !nulls.is_empty() {
            let message = format!("Null value not supported for topic configs: {}", nulls.join(","));
            return Err(ApiError::new(ErrorCode::InvalidConfig, message));
        }
        if topic.configs.is_empty() {
            return Ok(vec![]);
        }
        let resource = ConfigResource::topic(&topic.name);
        let changes: BTreeMap<&str, ConfigOperation<'_>> = topic
            .configs
            .iter()
            .map(|(key, value)| (key.as_str(), ConfigOperation::Set(value.as_deref().unwrap_or_default())))
            .collect_map();
        let records: Vec<ConfigRecord> = self.alter_resource(image, &resource, &changes, true)?;
        Ok(self.with_cleared_elr(image, records))
    }

    fn placed(&self, image: &Image, topic: &NewTopic, random: &mut Random) -> Result<Vec<PartitionRecord>, ApiError> {
        if topic.replication_factor < -1 || topic.replication_factor == 0 {
            return Err(ApiError::new(
                ErrorCode::InvalidReplicationFactor,
                "Replication factor must be larger than 0, or -1 to use the default value.",
            ));
        }
        if topic.partitions < -1 || topic.partitions == 0 {
            return Err(ApiError::new(
                ErrorCode::InvalidPartitions,
                "Number of partitions was set to an invalid non-positive value.",
            ));
        }
        let defaults = &self.config.node.topics;
        let count = if topic.partitions == -1 { defaults.num_partitions } else { topic.partitions };
        let factor = match topic.replication_factor {
            -1 => self.default_factor(image)?,
            factor => Factor::Named(factor),
        };
        let replicas = factor.replicas();
        let low_on_space = self.reports.low_on_space(image);
        let placed = place(image, &low_on_space, count as usize, factor, random).map_err(|error| {
            let why = error.message.unwrap_or_default();
            ApiError::new(error.code, format!("Unable to replicate the partition {replicas} time(s): {why}"))
        })?;
        let partition = |(index, replicas): (usize, Vec<NodeId>)| {
            let isr = assignment::active_replicas(image, &replicas);
            if isr.is_empty() {
                return Err(assignment::none_active(factor.replicas()));
            }
            Ok(assignment::partition(image, topic.id, index, replicas, isr))
        };
        placed.into_iter().enumerate().map(partition).collect()
    }

    fn effective_configs(&mut self, image: &Image, overrides: &config::Settings) -> Vec<CreatedConfig> {
        let node = self.effective_config.node_config(image);
        let described = config::describe_new_topic(&node, overrides).into_iter();
        let created = described.map(|it| CreatedConfig {
            name: it.name,
            value: it.value,
            source: it.source.code(),
            read_only: it.read_only,
            sensitive: it.is_sensitive,
        });
        created.collect()
    }
}

fn overrides(topic: &NewTopic) -> config::Settings {
    topic.configs.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect_map()
}

fn assigned(image: &Image, topic: &NewTopic) -> Result<Vec<PartitionRecord>, ApiError> {
    let reject = |message: &str| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    if topic.replication_factor != -1 {
        return reject("A manual partition assignment was specified, but replication factor was not set to -1.");
    }
    if topic.partitions != -1 {
        return reject("A manual partition assignment was specified, but numPartitions was not set to -1.");
    }
    let mut partitions = BTreeMap::new();
    let mut factor = None;
    for (index, replicas) in &topic.assignments {
        if partitions.contains_key(index) {
            return Err(assignment::invalid(format!(
                "Found multiple manual partition assignments for partition {index}"
            )));
        }
        assignment::check_manual(image, replicas, &[], factor)?;
        factor = Some(replicas.len());
        let isr = assignment::active_replicas(image, replicas);
        if isr.is_empty() {
            return Err(assignment::all_fenced(index));
        }
        let number = usize::try_from(*index).unwrap_or(usize::MAX);
        partitions.insert(index, assignment::partition(image, topic.id, number, replicas.clone(), isr));
    }
    if !partitions.keys().copied().copied().eq(0..partitions.len() as i32) {
        return Err(assignment::invalid("partitions should be a consecutive 0-based integer sequence"));
    }
    Ok(partitions.into_values().collect())
}

/// Returns an existing topic whose name differs from this one only in `.` versus `_`. Metric names do not
/// distinguish the two (`Topic.hasCollision`).
fn colliding(image: &Image, name: &str) -> Option<String> {
    let mut parts = name.split(['.', '_']);
    // Build the possible spellings part by part, and keep only those that are a prefix of some topic's name.
    let mut spellings = vec![parts.next()?.to_owned()];
    for part in parts {
        spellings = spellings.iter().flat_map(|start| [format!("{start}.{part}"), format!("{start}_{part}")]).collect();
        spellings.retain(|start| image.has_topic_starting_with(start));
    }
    spellings.into_iter().find(|spelling| image.topic(spelling).is_some())
}

fn check_name(image: &Image, name: &str) -> Result<(), ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::InvalidTopicException, message));
    if image.topic(name).is_some() {
        return Err(ApiError::new(ErrorCode::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
    }
    if let Err(why) = TopicName::check(name) {
        return invalid(why.to_string());
    }
    if let Some(other) = colliding(image, name) {
        return invalid(format!("Topic '{name}' collides with existing topic: {other}"));
    }
    Ok(())
}

/// Returns the names that occur more than once.
pub(super) fn repeated<'a>(names: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    let mut seen = BTreeSet::new();
    names.filter(|name| !seen.insert(*name)).collect_set()
}

fn rejected(duplicates: &BTreeSet<&str>, disallowed: &[&NewTopic]) -> Vec<CreateTopicResult> {
    let repeated =
        duplicates.iter().map(|name| CreateTopicResult { name: (*name).to_owned(), result: Err(duplicate()) });
    let internal =
        disallowed.iter().filter(|topic| !duplicates.contains(topic.name.as_str())).map(|topic| CreateTopicResult {
            name: topic.name.clone(),
            result: Err(ApiError::new(
                ErrorCode::InvalidRequest,
                format!("Creation of internal topic {CLUSTER_METADATA} is prohibited."),
            )),
        });
    repeated.chain(internal).collect()
}
