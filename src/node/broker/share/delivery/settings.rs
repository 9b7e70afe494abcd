//! The settings of a share group's deliveries. The group's configs override the broker's defaults
//! (`ShareGroupConfigProvider`).

use config::{NodeConfig, OffsetReset};
use metadata::{ConfigResource, Image, ResourceType};
use share::Rules;

pub const SHARE_VERSION: &str = "share.version";
/// The first `share.version` with dead letter queues.
const WITH_DEAD_LETTERS: i16 = 2;

/// The settings that every request needs.
#[derive(Clone, Copy, Debug)]
pub struct GroupSettings {
    pub rules: Rules,
    /// True for `share.isolation.level=read_committed`.
    pub committed_only: bool,
}

/// Where a group's dead letters go.
pub struct DeadLetterSettings {
    pub topic: String,
    /// True if a dead letter has the key and value of its original.
    pub copies_records: bool,
}

/// Returns a function that looks up the configs that are set for a group.
fn overrides<'a>(image: &'a Image, group: &str) -> impl Fn(&str) -> Option<&'a str> + use<'a> {
    let configs = image.config(&ConfigResource::new(ResourceType::GROUP, group));
    move |key| Some(configs?.get(key)?.trim())
}

impl GroupSettings {
    pub(super) fn of(node: &NodeConfig, image: &Image, group: &str) -> Self {
        let get = overrides(image, group);
        let number = |key: &str, default: i32| {
            let value = get(key).and_then(|value| value.parse().ok());
            value.map_or(default.into(), |value| config::bounded_group_value(node, key, value))
        };
        let defaults = &node.share_delivery;
        let rules = Rules {
            lock_ms: number("share.record.lock.duration.ms", defaults.record_lock_duration_ms) as i32,
            delivery_limit: number("share.delivery.count.limit", defaults.delivery_count_limit) as i16,
            max_in_flight: number("share.partition.max.record.locks", defaults.partition_max_record_locks),
            may_renew: get("share.renew.acknowledge.enable").is_none_or(is_true),
            has_dead_letter_queue: dead_letter_topic(image, &get).is_some(),
        };
        Self { rules, committed_only: get("share.isolation.level") == Some("read_committed") }
    }
}

impl DeadLetterSettings {
    /// Returns `None` if the group has no dead letter queue.
    pub fn of(image: &Image, group: &str) -> Option<Self> {
        let get = overrides(image, group);
        let copies_records = get("errors.deadletterqueue.copy.record.enable").is_some_and(is_true);
        Some(Self { topic: dead_letter_topic(image, &get)?.to_owned(), copies_records })
    }
}

/// Returns where a group starts in a partition that is new to it.
pub fn offset_reset(image: &Image, group: &str) -> OffsetReset {
    overrides(image, group)("share.auto.offset.reset").and_then(OffsetReset::parse).unwrap_or(OffsetReset::Latest)
}

fn dead_letter_topic<'a>(image: &Image, get: &impl Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
    let topic = get("errors.deadletterqueue.topic.name");
    topic.filter(|topic| !topic.is_empty() && image.feature(SHARE_VERSION) >= WITH_DEAD_LETTERS)
}

pub fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}
