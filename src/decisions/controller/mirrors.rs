//! Applies the changes that brokers request to the state of mirrors and of their topics.

mod marks;
mod topics;

use std::collections::BTreeMap;

use metadata::records::{BrokerFeature, PartitionRecord, ProducerIdsRecord};
use metadata::{ConfigResource, Image, Record};
use mirroring::producer_ids::raised_next_id;
use mirroring::{Change, Changed, Definition, Leadership, Mark, Refusal, SchemasOrigin, State, Tag};
use model::{
    BrokerEpoch, ErrorCode, InternalTopic, LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex, ProducerId, TopicId,
    TopicPartition,
};

use crate::configs::config_record;
use crate::topics::policy;
use crate::{ApiError, Controller, Decision, Reply};

/// The name of the feature by which a broker's registration says that it can run mirrors.
pub const MIRRORS_FEATURE: &str = "ottla.mirrors";

/// How far a copy's leader epoch is raised above the source's. The margin means that not every election at the source
/// needs a change here.
const EPOCH_LEAD: i32 = 10;

/// A change that a broker asks for.
#[derive(Clone, Debug, PartialEq)]
pub struct ChangeMirror {
    /// The broker.
    pub broker: NodeId,
    /// Its epoch.
    pub epoch: BrokerEpoch,
    /// The change.
    pub change: Change,
    /// An id for each topic that may be created.
    pub topic_ids: Vec<TopicId>,
}

impl Controller {
    pub(crate) fn change_mirror(&mut self, image: &Image, request: ChangeMirror) -> Decision {
        let mut failures = Changed::new();
        // Write these changes atomically. A topic must not exist without the tag that names its mirror, nor a mirror's
        // definition without its certificates. A topic that is flagged as the copy of a copy must at once be marked for
        // a comparison with the source.
        let atomic = matches!(request.change, Change::Copy { .. } | Change::Define { .. } | Change::SecondHand { .. });
        match self.mirror_records(image, request, &mut failures) {
            Ok(records) => Decision { records, reply: Reply::ChangeMirror(Ok(failures)), atomic },
            Err(refusal) => Decision::reply(Reply::ChangeMirror(Err(refusal))),
        }
    }

    fn mirror_records(
        &mut self,
        image: &Image,
        request: ChangeMirror,
        failures: &mut Changed,
    ) -> Result<Vec<Record>, Refusal> {
        let ChangeMirror { broker, epoch, change, topic_ids } = request;
        crate::brokers::check_epoch(image, broker, epoch)?;
        match change {
            Change::Define { mirror, definition, replaces } => define(image, &mirror, *definition, replaces),
            Change::Delete { mirror } => delete(image, &mirror),
            Change::Copy { mirror, topics } => self.copy_topics(image, &mirror, topics.iter().zip(topic_ids), failures),
            Change::TryCopy { mirror, topics } => {
                self.copy_topics(image, &mirror, topics.iter().zip(topic_ids), failures)?;
                Ok(Vec::new())
            }
            Change::Move { mirror, topics, to } => move_to(image, &mirror, &topics, to),
            Change::Open { mirror, topics, ends, aborted, configs } => {
                let mut records = Vec::new();
                for (name, epochs) in &topics {
                    let ends = ends.get(name).map(Vec::as_slice).unwrap_or_default();
                    let aborted = aborted.get(name).map(Vec::as_slice).unwrap_or_default();
                    let opening = open(image, &mirror, name, epochs, ends, aborted);
                    // The configs come first, so that they apply to the first record that a producer writes.
                    if !opening.is_empty()
                        && let Some(configs) = configs.get(name)
                    {
                        records.extend(self.raise_durability(image, name, configs, failures));
                    }
                    records.extend(opening);
                }
                Ok(records)
            }
            Change::Skip { mirror, starts, ends } => Ok(marks::skip(image, &mirror, &starts, &ends)),
            Change::MayLackTombstones { mirror, by, below } => {
                Ok(marks::require_comparison(image, &mirror, &by, below))
            }
            Change::Trust { mirror, compared } => Ok(marks::trust(image, &mirror, &compared)),
            Change::Diverged { mirror, ends } => Ok(marks::set_diverged(image, &mirror, &ends)),
            Change::Orphan { mirror, topic_ids } => {
                Ok(topic_ids.iter().filter_map(|id| orphan(image, &mirror, id)).collect())
            }
            Change::SecondHand { mirror, topic_id } => {
                let compares = !Definition::of(image, &mirror)?.settings.skips_deleted;
                Ok(second_hand(image, &mirror, &topic_id, compares))
            }
            Change::SkipDeletes { mirror, by } => {
                let current = copied(image, &mirror, &by).into_iter();
                Ok(current
                    .map(|(id, tag)| tag_record(&id.topic, Some(Tag { may_lack_deletes: true, ..tag })))
                    .collect())
            }
            Change::Raise { mirror, epochs, producer_id } => {
                let mut records = Vec::from_iter(epochs.iter().filter_map(|it| raise_epoch(image, &mirror, it)));
                let next_id = image.next_producer_id.map_or(0, |id| id.0);
                if let Some(next_producer_id) = raised_next_id(next_id, producer_id).map(ProducerId) {
                    records.push(
                        ProducerIdsRecord {
                            broker_id: broker,
                            broker_epoch: epoch,
                            next_producer_id,
                            ..Default::default()
                        }
                        .into(),
                    );
                }
                Ok(records)
            }
        }
    }
}

fn runs_mirrors(features: &[BrokerFeature]) -> bool {
    features.iter().any(|feature| feature.name == MIRRORS_FEATURE)
}

/// While a mirror exists, refuses the registration of a broker that does not know mirrors. Such a broker would let
/// producers write to a copy.
pub(crate) fn check_broker(image: &Image, features: &[BrokerFeature]) -> Result<(), ApiError> {
    match Definition::names(image).next().filter(|_| !runs_mirrors(features)) {
        Some(name) => Err(ApiError::new(
            ErrorCode::UnsupportedVersion,
            format!("The broker cannot run the mirror {name}. Stop and delete that first."),
        )),
        None => Ok(()),
    }
}

/// Refuses to add partitions to a copy that has not stopped, because it would then have more partitions than its
/// source.
pub(crate) fn check_growth(image: &Image, topic: &str) -> Result<(), ApiError> {
    match Tag::of(image, topic).filter(|tag| tag.state != State::Stopped) {
        Some(tag) => Err(policy(&format!("The mirror {} copies {topic}: add partitions at its source.", tag.mirror))),
        None => Ok(()),
    }
}

/// Returns the records that leave the mirror `name` with exactly these configs.
fn definition_records(image: &Image, name: &str, wanted: BTreeMap<String, String>) -> Vec<Record> {
    let stored = Definition::stored(image, name);
    let mut records = Vec::new();
    for key in stored.keys().filter(|key| !wanted.contains_key(**key)) {
        records.push(config_record(&Definition::resource(), key, None).into());
    }
    for (key, value) in wanted {
        if stored.get(key.as_str()) != Some(&value.as_str()) {
            records.push(config_record(&Definition::resource(), &key, Some(value)).into());
        }
    }
    records
}

fn orphan(image: &Image, mirror: &str, topic_id: &str) -> Option<Record> {
    let topic = image.topic_by_id(topic_id.parse().ok()?)?;
    let tag = Tag::of(image, &topic.name).filter(|tag| tag.mirror == mirror && !tag.state.has_ended())?;
    Some(tag_record(&topic.name, Some(Tag { is_orphan: true, ..tag })))
}

/// Marks a topic as the copy of a copy. From now on, every gap that compaction has left at the source counts as a
/// possibly missed tombstone. If `compares` is true, the topic is also compared with the source once, to cover the gaps
/// in what it has already copied.
fn second_hand(image: &Image, mirror: &str, topic_id: &str, compares: bool) -> Vec<Record> {
    let Some(topic) = topic_id.parse().ok().and_then(|id| image.topic_by_id(id)) else { return Vec::new() };
    let Some(tag) = Tag::of(image, &topic.name) else { return Vec::new() };
    if tag.mirror != mirror || tag.state.has_ended() || tag.is_second_hand {
        return Vec::new();
    }
    let mut records = vec![tag_record(&topic.name, Some(Tag { is_second_hand: true, ..tag }))];
    if compares {
        records.extend(marks::require_comparison_of_all(image, topic));
    }
    records
}

fn tag_record(topic: &str, tag: Option<Tag<'_>>) -> Record {
    topic_record(topic, Tag::KEY, tag.map(|tag| tag.to_string()))
}

fn topic_record(topic: &str, key: &str, value: Option<String>) -> Record {
    config_record(&ConfigResource::topic(topic), key, value).into()
}

/// Returns the partition that `by` names, if it is still being copied and is still in that leader epoch.
fn copied<'a>(image: &'a Image, mirror: &str, by: &Leadership) -> Option<(TopicPartition, Tag<'a>)> {
    let topic = image.topic_by_id(by.topic_id.parse().ok()?)?;
    topic.partitions.get(&PartitionIndex(by.partition)).filter(|it| it.leader_epoch.0 == by.epoch)?;
    let tag = Tag::of(image, &topic.name).filter(|tag| tag.mirror == mirror && tag.state == State::Mirroring)?;
    Some((TopicPartition::new(topic.name.clone(), by.partition), tag))
}

fn define(image: &Image, name: &str, mut definition: Definition, replaces: bool) -> Result<Vec<Record>, Refusal> {
    mirroring::check_name(name)?;
    if let Some(broker) = image.brokers.values().find(|broker| !runs_mirrors(&broker.features)) {
        let id = broker.broker_id;
        return Err(Refusal::invalid(format!(
            "broker {id} has not registered as one that runs mirrors: upgrade it, or restart it if the controllers were upgraded after it"
        )));
    }
    match Definition::of(image, name) {
        Ok(old) if old == definition => return Ok(vec![]),
        Ok(_) if !replaces => {
            return Err(Refusal::invalid(format!("the mirror {name} exists; --replace gives it new settings")));
        }
        Ok(old) if old.source_cluster_id != definition.source_cluster_id => {
            let (old, new) = (old.source_cluster_id, definition.source_cluster_id);
            return Err(Refusal::invalid(format!("the mirror {name} copies the cluster {old}, and this is {new}")));
        }
        Ok(old) => definition.state = old.state,
        Err(_) => {}
    }
    Ok(definition_records(image, name, definition.to_configs(name)?))
}

fn delete(image: &Image, name: &str) -> Result<Vec<Record>, Refusal> {
    if Definition::names(image).all(|known| known != name) {
        Definition::of(image, name)?;
    }
    let topics = Tag::all_of(image, name);
    if let Some((topic, tag)) = topics.iter().find(|(_, tag)| tag.state != State::Stopped) {
        let (topic, state) = (&topic.name, tag.state.name());
        return Err(Refusal::invalid(format!(
            "the topic {topic} is {state}: run `ottla mirror promote` or `failover` first"
        )));
    }
    let mut records = Vec::new();
    for (topic, _) in topics {
        if topic.name.as_str() == InternalTopic::Schemas.name()
            && let Some(origin) = SchemasOrigin::of(image)
        {
            records.push(topic_record(&topic.name, SchemasOrigin::KEY, Some(origin.to_text())));
        }
        records.extend(marks::forget(image, &topic.name, &Mark::ALL));
        records.push(tag_record(&topic.name, None));
    }
    records.extend(definition_records(image, name, BTreeMap::new()));
    Ok(records)
}

fn move_to(image: &Image, name: &str, names: &[String], to: State) -> Result<Vec<Record>, Refusal> {
    let (definition, to, mut records) = (Definition::of(image, name)?, to.min(State::Stopping), Vec::new());
    let ended = |what: &str| Err(Refusal::invalid(format!("{what} has stopped, and cannot be mirrored again")));
    let state = if to.has_ended() { State::Stopped } else { to };
    if names.is_empty() && definition.state != state {
        if definition.state.has_ended() {
            return ended(name);
        }
        records.extend(definition_records(image, name, Definition { state, ..definition }.to_configs(name)?));
    }
    for (topic, tag) in Definition::topics(image, name, names)? {
        if tag.state.has_ended() && !to.has_ended() && !names.is_empty() {
            return ended(&topic.name);
        }
        if !tag.state.has_ended() && tag.state != to {
            records.push(tag_record(&topic.name, Some(Tag { state: to, ..tag })));
        }
    }
    Ok(records)
}

/// Opens a stopping topic for writes, unless a leader epoch has changed since the stop records were written. A new
/// leader appends its own stop record. If the topic were already open, that record would make the replicas forget the
/// first new producers.
fn open(
    image: &Image,
    mirror: &str,
    name: &str,
    stopped_in: &[i32],
    ends: &[i64],
    aborted: &[(i32, i64)],
) -> Vec<Record> {
    let Some(topic) = image.topic(name) else { return Vec::new() };
    let Some(tag) = Tag::of(image, name) else { return Vec::new() };
    let is_stopping = tag.mirror == mirror && tag.state == State::Stopping;
    let has_same_leaders = topic.partitions.values().map(|partition| &partition.leader_epoch.0).eq(stopped_in);
    if !is_stopping || !has_same_leaders {
        return Vec::new();
    }
    // Nothing is compared with the source after the stop. So if a comparison is still pending, record permanently that
    // deletes may be missing.
    let may_lack_deletes = tag.may_lack_deletes || !Mark::MayLackTombstones.all_of(image, name).is_empty();
    let mut records = marks::end(image, &topic.name, ends, aborted);
    records.push(tag_record(name, Some(Tag { state: State::Stopped, may_lack_deletes, ..tag })));
    // The stop records are committed, so no leader needs the stored start offsets any more. The other two marks
    // matter only while the topic is being copied.
    records.extend(marks::forget(image, name, &[Mark::Start, Mark::MayLackTombstones, Mark::Diverged]));
    records
}

/// Raises a partition's leader epoch above the given one. This rewrites the PartitionRecord, because a
/// PartitionChangeRecord can raise the epoch only by one.
fn raise_epoch(image: &Image, mirror: &str, (name, index, above): &(String, i32, i32)) -> Option<Record> {
    Tag::of(image, name).filter(|tag| tag.mirror == mirror && !tag.state.has_ended())?;
    let (topic, partition_id) = (image.topic(name)?, PartitionIndex(*index));
    let partition = topic.partitions.get(&partition_id)?;
    (partition.leader_epoch.0..i32::MAX / 2).contains(above).then_some(())?;
    let (leader_epoch, partition_epoch) =
        (LeaderEpoch(above + EPOCH_LEAD), PartitionEpoch(partition.partition_epoch.0 + 1));
    Some(
        PartitionRecord { topic_id: topic.id, partition_id, leader_epoch, partition_epoch, ..partition.to_record() }
            .into(),
    )
}
