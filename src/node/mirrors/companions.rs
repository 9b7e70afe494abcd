//! Warns of the topics that applications depend on without writing to them: dead letter queues, and `_schemas`. Such
//! topics are easily forgotten when only some topics are promoted.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{ConfigResource, ResourceType};
use mirroring::{Notice, Tag, TopicStatus};
use model::{InternalTopic, TopicName};

use crate::Mirror;
use crate::groups::DEAD_LETTER_TOPIC;

const SCHEMAS: &str = InternalTopic::Schemas.name();

fn advice(tag: Tag<'_>, topic: &str) -> String {
    format!("`ottla mirror promote {} --topic {topic}` opens it", tag.mirror)
}

impl Mirror {
    /// Warns of the dead letter queues that cannot take letters once the `promoted` topics are open. `groups` are the
    /// groups that read those topics, and `at_source` has the dead letter queue of each group at the source.
    pub(crate) fn dead_letter_warnings(
        &self,
        promoted: &BTreeSet<TopicName>,
        groups: &BTreeSet<String>,
        at_source: &BTreeMap<String, String>,
    ) -> Vec<Notice> {
        let published = self.all.metadata.published();
        let image = &published.image;
        let creates_queues = self.all.metadata.config().share_delivery.dead_letter_auto_create;
        let mut warnings = Vec::new();
        for group in groups {
            let own_configs = image.config(&ConfigResource::new(ResourceType::GROUP, group));
            let own_queue = own_configs.and_then(|configs| configs.get(DEAD_LETTER_TOPIC));
            let queue = at_source.get(group).or(own_queue).map_or("", |name| name.trim());
            if queue.is_empty() || promoted.contains(&TopicName::from(queue)) {
                continue;
            }
            let finding = match Tag::of(image, queue) {
                Some(tag) if !tag.state.has_ended() => format!(
                    "stays a copy, so its dead letters wait, and too many of them stall the group: {}",
                    advice(tag, queue)
                ),
                None if image.topic(queue).is_none() && !creates_queues => {
                    "does not exist here, so its dead letters are dropped".to_owned()
                }
                _ => continue,
            };
            warnings.push(Notice::group(group, format!("its dead letter queue {queue} {finding}")));
        }
        warnings
    }

    /// Warns if the promotion of these topics separates `_schemas` from topics whose records may need it.
    pub(crate) fn schemas_warning(&self, promoted: &BTreeSet<TopicName>) -> Option<Notice> {
        let published = self.all.metadata.published();
        let tag = Tag::of(&published.image, SCHEMAS).filter(|tag| !tag.state.has_ended())?;
        if !promoted.contains(&TopicName::from(SCHEMAS)) {
            let finding = "it stays a copy, so the applications that move cannot register new schemas here";
            return Some(Notice::topic(SCHEMAS, format!("{finding}: {}", advice(tag, SCHEMAS))));
        }
        let copies = Tag::all_of(&published.image, &self.name);
        if copies.iter().all(|(topic, tag)| tag.state.has_ended() || promoted.contains(&topic.name)) {
            return None;
        }
        let text = "other topics are still being copied, but the schemas that the source gets from now on are not: \
                    records with such a schema cannot be decoded here until you import it (see docs/mirrors.md)";
        Some(Notice::topic(SCHEMAS, text))
    }

    /// Warns if `_schemas` is among `topics` and is still being mirrored, and its schema ids are too high to jump ahead
    /// when the mirror stops. Without that jump, this registry and the source's could give out the same ids.
    pub(crate) fn schema_id_warning(&self, topics: &[TopicStatus]) -> Option<Notice> {
        if !topics.iter().any(|topic| topic.name == SCHEMAS && !topic.state.has_ended()) {
            return None;
        }
        let contexts = self.all.link.schema_contexts_without_room();
        if contexts.is_empty() {
            return None;
        }
        let text = format!(
            "the schema ids of the context '{}' are near the end of their range, and will not jump ahead at the \
             stop: register no more schemas at the source afterwards, or both registries give out the same ids",
            contexts.join("' and of '")
        );
        Some(Notice::topic(SCHEMAS, text))
    }
}
