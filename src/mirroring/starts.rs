//! The offsets that copies have skipped to, because the source's log starts there.
//!
//! A replica that starts over has no record, so no leader epoch shows whether it fits its leader. Therefore the offset
//! is stored before any replica moves, and no leader ends the copy below it.

use std::collections::BTreeMap;

use metadata::{ConfigResource, Image};
use model::{Offset, TopicName, TopicPartition};

/// With a number, the name of a topic config that has the offsets of [`PER_KEY`] partitions, as a JSON object.
pub(crate) const PREFIX: &str = "ottla.mirror.starts.";
const PER_KEY: i32 = 100;

fn key(of: &TopicPartition) -> String {
    format!("{PREFIX}{}", of.partition.0 / PER_KEY)
}

fn stored_with(image: &Image, of: &TopicPartition) -> BTreeMap<i32, i64> {
    image.topic_config(&of.topic, &key(of)).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the highest offset that a replica of the partition may have skipped to.
pub fn skipped_to(image: &Image, of: &TopicPartition) -> Offset {
    Offset(stored_with(image, of).get(&of.partition.0).copied().unwrap_or(0))
}

/// Returns the topic, the name and the value of each config that stores these offsets. None is lowered.
pub fn raised(image: &Image, offsets: Vec<(TopicPartition, i64)>) -> Vec<(TopicName, String, String)> {
    let mut configs = BTreeMap::new();
    for (of, offset) in offsets {
        let all = configs.entry((of.topic.clone(), key(&of))).or_insert_with(|| stored_with(image, &of));
        let stored = all.entry(of.partition.0).or_default();
        *stored = offset.max(*stored);
    }
    configs.into_iter().map(|((topic, key), all)| (topic, key, serde_json::json!(all).to_string())).collect()
}

/// Returns the names of these configs of a topic.
pub fn keys<'a>(image: &'a Image, topic: &str) -> Vec<&'a str> {
    let all = image.config(&ConfigResource::topic(topic)).into_iter().flatten();
    all.map(|(key, _)| key.as_str()).filter(|key| key.starts_with(PREFIX)).collect()
}
