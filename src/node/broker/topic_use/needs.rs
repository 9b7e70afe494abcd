//! Finds the topics that are needed even if no client has used them for a long time.

use std::collections::BTreeSet;
use std::time::Duration;

use coordinator_runtime::coordinator_result;
use groups::{FindUsedTopics, UsedTopics};
use metadata::{Image, ResourceType};
use mirroring::Tag;
use model::InternalTopic;
use sorting::Collect as _;
use wire::own_fields::{TopicNeed, TopicUseReport};

use crate::groups::GroupCoordinators;

/// The time that the group coordinators have to answer. A coordinator may be blocked on its disk.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Adds the needed topics to a report, and says which groups this broker has considered.
pub(super) async fn add(report: &mut TopicUseReport, image: &Image, groups: &GroupCoordinators) {
    let used = ask_coordinators(report, image, groups).await;
    let rules = controller::rules::rules(image);
    let dead_letter_topics = dead_letter_topics(image);
    for topic in image.topics() {
        let name = topic.name.as_str();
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
        } else {
            continue;
        };
        report.needs.push(TopicNeed { topic_id: topic.id, reason: reason.to_owned(), ..TopicNeed::default() });
    }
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
