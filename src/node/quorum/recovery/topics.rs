//! Makes the topics in a copy of the metadata agree with the salvaged logs, which may be newer than the copy.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use metadata::records::{PartitionRecord, RemoveTopicRecord, TopicRecord};
use metadata::{ConfigResource, Image, Map, MetadataVersion, Partition, Topic};
use model::{InternalTopic, PartitionIndex, TopicId, TopicName};
use sorting::Collect as _;

use super::archive::{SalvagedLog, SalvagedNode};
use super::partitions::{self, Replica};
use super::rebuild::{EPOCH_MARGIN, joined};

const TIERED: &str = "remote.storage.enable";
const NO_RETENTION: [(&str, &str); 2] = [("retention.ms", "-1"), ("retention.bytes", "-1")];
const FOR_EVER: &str = "9223372036854775807";
const NO_COMPACTION: [(&str, &str); 2] = [("min.compaction.lag.ms", FOR_EVER), ("max.compaction.lag.ms", FOR_EVER)];

/// The salvaged replicas of a topic's partitions.
type Logs<'a> = BTreeMap<PartitionIndex, Vec<Replica<'a>>>;

/// Adds the topics and partitions that have logs but are missing from `image`, and resets the state of all partitions.
/// `copies` holds the images of all known copies of the metadata.
pub(super) fn reconcile(
    image: &mut Image,
    copies: &[&Image],
    nodes: &[SalvagedNode],
    chosen_ids: &[String],
    notes: &mut Vec<String>,
) -> anyhow::Result<()> {
    let mut by_name: BTreeMap<&TopicName, BTreeMap<TopicId, Logs<'_>>> = BTreeMap::new();
    for node in nodes {
        for log in &node.logs {
            let logs = by_name.entry(&log.topic).or_default().entry(log.topic_id).or_default();
            logs.entry(log.partition).or_default().push((node.id, log));
        }
    }
    for (name, by_id) in &by_name {
        let kept = choose_id(image.topic(name).map(|topic| topic.id), by_id, copies, chosen_ids);
        let Some(kept) = kept.with_context(|| name.to_string())? else { continue };
        for id in by_id.keys() {
            if *id != kept {
                notes.push(format!("{name}: the logs of another topic of this name ({id}) will be renamed to *-stray"));
            } else if image.topic_by_id(*id).is_none() {
                let known = copies.iter().find(|copy| copy.topic_by_id(*id).is_some());
                let configs = match known {
                    Some(copy) => copy.configs.get(&ConfigResource::topic(name)).cloned().unwrap_or_default(),
                    None => cautious_configs(name),
                };
                add_topic(image, name, *id, configs);
                let origin = if known.is_some() { "another copy's configuration" } else { "unlimited retention" };
                notes.push(format!(
                    "{name}: added from its logs, with {origin}; check its settings, partitions and replicas"
                ));
            }
        }
    }
    for topic in image.clone().topics() {
        let logs = by_name.get_mut(&topic.name).and_then(|by_id| by_id.remove(&topic.id)).unwrap_or_default();
        reset_partitions(image, (topic, logs), copies, nodes, notes)?;
    }
    Ok(())
}

/// Turns off retention and compaction for all topics but the internal ones. The copy of the metadata may be older than
/// a change that raised a topic's retention, and the old limit would delete records. Adds the commands that restore the
/// settings to `notes`.
pub(super) fn suspend_retention(image: &mut Image, notes: &mut Vec<String>) {
    notes.push("the copy may be out of date, so retention and compaction are off; check each topic, then run:".into());
    for Topic { name, .. } in image.clone().topics().filter(|topic| InternalTopic::named(&topic.name).is_none()) {
        let resource = ConfigResource::topic(name);
        let mut configs = image.configs.get(&resource).cloned().unwrap_or_default();
        // A topic without its own `cleanup.policy` uses the brokers' default, which may be `compact`.
        let may_compact = configs.get("cleanup.policy").is_none_or(|policy| policy.contains("compact"));
        for (key, lifted) in NO_RETENTION.into_iter().chain(NO_COMPACTION.into_iter().filter(|_| may_compact)) {
            notes.push(match configs.get(key) {
                Some(value) => format!("  ottla config set --topic={name} {key}={value}"),
                None => format!("  ottla config unset --topic={name} {key}"),
            });
            configs.insert_mut(key.to_owned(), lifted.to_owned());
        }
        image.configs.insert_mut(resource, configs);
    }
}

/// Decides which topic id a name belongs to. Logs with several ids may exist, because a broker that was down still has
/// the logs of a deleted topic of that name.
fn choose_id(
    current: Option<TopicId>,
    by_id: &BTreeMap<TopicId, Logs<'_>>,
    copies: &[&Image],
    chosen: &[String],
) -> anyhow::Result<Option<TopicId>> {
    if let Some(id) = by_id.keys().find(|id| chosen.contains(&id.to_string())) {
        return Ok(Some(*id));
    }
    // A topic id that no copy of the metadata knows may be that of a live topic, which was created after all copies
    // were made. It may also be that of a topic deleted before then, but we cannot tell.
    let may_be_live = |id: &TopicId| Some(*id) == current || copies.iter().all(|copy| copy.topic_by_id(*id).is_none());
    let mut rivals = Vec::from_iter(by_id.iter().filter(|(id, _)| may_be_live(id)));
    if rivals.is_empty() && current.is_none() {
        rivals.extend(by_id);
    }
    let describe = |(id, logs): &(&TopicId, &Logs<'_>)| {
        let brokers = joined(logs.values().flatten().map(|(broker, _)| *broker).collect_set());
        format!("{id} on the brokers {brokers}{}", if Some(**id) == current { ", which the copy has" } else { "" })
    };
    ensure!(
        rivals.len() < 2,
        "several topics of this name have logs, so choose the live one with --topic-id: {}",
        Vec::from_iter(rivals.iter().map(describe)).join("; ")
    );
    Ok(rivals.first().map(|(id, _)| **id).or(current))
}

/// Returns true if a log has leader epochs that begin before its first local segment. This indicates that its earlier
/// records are in tiered storage.
fn has_remote_part(log: &SalvagedLog) -> bool {
    log.epochs.first().is_some_and(|first| first.offset < log.start)
}

/// Enables tiered storage for the topics whose logs show that it is in use, although the copy of the metadata is too
/// old to say so. Otherwise these logs would start at their first local segment, and lose their remote records.
pub(super) fn keep_tiers(image: &mut Image, nodes: &[SalvagedNode], notes: &mut Vec<String>) {
    let logs = || nodes.iter().flat_map(|node| &node.logs);
    if logs().all(|log| InternalTopic::named(&log.topic) != Some(InternalTopic::RemoteLogMetadata)) {
        return;
    }
    for log in logs().filter(|log| has_remote_part(log) && InternalTopic::named(&log.topic).is_none()) {
        let resource = ConfigResource::topic(&log.topic);
        let mut configs = image.configs.get(&resource).cloned().unwrap_or_default();
        let is_tiered = configs.get(TIERED).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        if !is_tiered && image.topic_by_id(log.topic_id).is_some() {
            for (key, value) in [(TIERED, "true"), ("cleanup.policy", "delete")].into_iter().chain(NO_RETENTION) {
                configs.insert_mut(key.to_owned(), value.to_owned());
            }
            image.configs.insert_mut(resource, configs);
            notes.push(format!("{}: its logs begin in the tier, so it is tiered, with unlimited retention", log.topic));
        }
    }
}

/// Returns the configuration for a topic whose own configuration is lost. It turns retention off, so that the topic
/// keeps its records.
fn cautious_configs(name: &str) -> Map<String, String> {
    let policy = match InternalTopic::named(name) {
        Some(InternalTopic::Offsets | InternalTopic::Transactions) => "compact",
        _ => "delete",
    };
    let configs = [("cleanup.policy", policy)].into_iter().chain(NO_RETENTION);
    configs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn add_topic(image: &mut Image, name: &TopicName, topic_id: TopicId, configs: Map<String, String>) {
    if let Some(topic_id) = image.topic(name).map(|former| former.id) {
        image.replay(&RemoveTopicRecord { topic_id, ..Default::default() }.into());
    }
    image.replay(&TopicRecord { name: name.clone(), topic_id, ..Default::default() }.into());
    image.configs.insert_mut(ConfigResource::topic(name), configs);
}

fn reset_partitions(
    image: &mut Image,
    (topic, mut logs): (&Topic, Logs<'_>),
    copies: &[&Image],
    nodes: &[SalvagedNode],
    notes: &mut Vec<String>,
) -> anyhow::Result<()> {
    let versions = Vec::from_iter(copies.iter().filter_map(|copy| copy.topic_by_id(topic.id)));
    let indexes = versions.iter().flat_map(|version| version.partitions.keys()).chain(logs.keys());
    let Some(last) = indexes.max().copied() else { return Ok(()) };
    let mut usual = topic.partitions.values().next().map(|first| first.replicas.clone()).unwrap_or_default();
    if let Some(widest) = logs.values().max_by_key(|replicas| replicas.len()).filter(|_| usual.is_empty()) {
        usual = widest.iter().map(|(broker, _)| *broker).collect();
        usual.dedup();
    }
    for index in (0..=last.0).map(PartitionIndex) {
        let (name, replicas) = (format!("{}-{index}", topic.name), logs.remove(&index).unwrap_or_default());
        let known = topic.partitions.get(&index);
        let mut partition = known.cloned().unwrap_or_else(|| partitions::unknown(&usual, &replicas));
        let risk = partitions::reset(&mut partition, replicas.clone(), nodes, image.has_elr());
        notes.extend(risk.map(|risk| format!("{name}: {risk}")));
        if known.is_none_or(|known| known.replicas != partition.replicas) && !topic.partitions.is_empty() {
            notes.push(format!("{name}: assigned to the brokers {}", joined(partition.replicas.iter().copied())));
        }
        let others = versions.iter().filter_map(|version| version.partitions.get(&index));
        raise_epochs(&mut partition, others, &replicas).with_context(|| format!("no epochs are left for {name}"))?;
        let mut record = PartitionRecord { topic_id: topic.id, partition_id: index, ..partition.to_record() };
        if !image.metadata_version().is_some_and(MetadataVersion::has_directories) {
            record.directories.clear();
        }
        image.replay(&record.into());
    }
    Ok(())
}

fn raise_epochs<'a>(
    partition: &mut Partition,
    others: impl Iterator<Item = &'a Partition>,
    replicas: &[Replica<'_>],
) -> Option<()> {
    let in_copies = others.flat_map(|other| [other.leader_epoch.0, other.partition_epoch.0]);
    let highest = in_copies.chain(replicas.iter().map(|(_, log)| log.leader_epoch.0)).fold(0, Ord::max);
    partition.leader_epoch.0 = highest.checked_add(EPOCH_MARGIN)?;
    partition.partition_epoch.0 = partition.leader_epoch.0;
    Some(())
}
