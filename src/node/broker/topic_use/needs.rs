//! Finds the topics that are needed even if no client has used them for a long time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use config::{NodeConfig, Settings, TopicConfig};
use coordinator_runtime::coordinator_result;
use groups::{FindUsedTopics, UsedTopics};
use metadata::{ConfigResource, Image, ResourceType};
use mirroring::Tag;
use model::InternalTopic;
use sorting::Collect as _;
use wire::own_fields::{TopicNeed, TopicUseReport};

use crate::groups::GroupCoordinators;

/// The time that the group coordinators have to answer. A coordinator may be blocked on its disk.
const TIMEOUT: Duration = Duration::from_secs(3);
/// A `retention.ms` of five years or more means "for ever". Debezium, for example, gives its schema history the highest
/// possible value rather than -1, and accepts any value from five years on.
const FOR_EVER_MS: i64 = 5 * 365 * 24 * 60 * 60 * 1_000;

/// Adds the needed topics to a report, and says which groups this broker has considered.
pub(super) async fn add(report: &mut TopicUseReport, image: &Image, node: &NodeConfig, groups: &GroupCoordinators) {
    let used = ask_coordinators(report, image, groups).await;
    let rules = controller::rules::rules(image);
    let dead_letter_topics = dead_letter_topics(image);
    // Topics have few distinct retentions, so resolve each only once.
    let mut permanence = BTreeMap::new();
    report.covers_permanent_topics = true;
    for topic in image.topics() {
        let name = topic.name.as_str();
        let retention = retention_overrides(image, name);
        let is_permanent = *permanence.entry(retention).or_insert_with_key(|retention| keeps_for_ever(node, retention));
        let mut need = TopicNeed { topic_id: topic.id, ..TopicNeed::default() };
        let reason = if rules.values().any(|rule| rule.protects(name)) {
            "a rule protects it"
        } else if Tag::of(image, name).is_some_and(|tag| !tag.state.has_ended()) {
            "a mirror writes it"
        } else if used.topics.contains(name) {
            "a group has offsets for it or subscribes to it"
        } else if used.is_of_streams_application(name) {
            "it belongs to a Kafka Streams application"
        } else if dead_letter_topics.contains(name) {
            "it is a group's dead-letter topic"
        } else if is_permanent {
            need.is_only_permanent = true;
            "it keeps its records for ever"
        } else {
            continue;
        };
        need.reason = reason.to_owned();
        report.needs.push(need);
    }
}

/// Returns those of a topic's own configs that decide whether its records expire. `retention.bytes` is not among them,
/// because it deletes nothing more once nobody writes.
fn retention_overrides(image: &Image, topic: &str) -> Settings {
    let mut overrides = Settings::new();
    let Some(configs) = image.config(&ConfigResource::topic(topic)) else { return overrides };
    for key in ["cleanup.policy", "retention.ms"] {
        if let Some(value) = configs.get(key) {
            overrides.insert(key.to_owned(), value.clone());
        }
    }
    overrides
}

/// Returns true if a topic's records never expire, or if its configs are invalid. An application may read such a topic
/// only when it starts, and may be unable to start without it.
fn keeps_for_ever(node: &NodeConfig, overrides: &Settings) -> bool {
    let Ok(topic) = TopicConfig::new(node, overrides) else { return true };
    !topic.delete || topic.retention_ms < 0 || topic.retention_ms >= FOR_EVER_MS
}

async fn ask_coordinators(report: &mut TopicUseReport, image: &Image, groups: &GroupCoordinators) -> UsedTopics {
    let mut all = UsedTopics::default();
    let Some(offsets) = image.topic(InternalTopic::Offsets.name()) else { return all };
    let mut asked = Vec::new();
    for index in offsets.partitions.keys() {
        report.offsets_partitions += 1;
        asked.push((*index, groups.send_to_partition(*index, FindUsedTopics)));
    }
    let deadline = host::clock::monotonic().plus(TIMEOUT);
    for (index, pending) in asked {
        if let Ok(Ok(Some(used))) = host::task::timeout_at(deadline, coordinator_result(pending)).await {
            report.covered_offsets_partitions.push(index.0);
            all.topics.extend(used.topics);
            all.groups.extend(used.groups);
        }
    }
    all
}

/// Returns the topics to which share groups send the records that they cannot deliver.
fn dead_letter_topics(image: &Image) -> BTreeSet<&str> {
    let of_groups = image.configs.iter().filter(|(resource, _)| resource.kind == ResourceType::GROUP);
    let names = of_groups.filter_map(|(_, configs)| configs.get("errors.deadletterqueue.topic.name"));
    names.map(|name| name.trim()).collect_set()
}
