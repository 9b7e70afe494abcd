//! *Marks*: numbers that the metadata stores for each partition of a copy. They are kept in topic configs.

use std::collections::BTreeMap;

use metadata::{ConfigResource, Image};
use model::{Offset, TopicName, TopicPartition};
use sorting::Collect as _;

/// The prefix of the config keys for all kinds of marks. Every release protects and removes the configs with this
/// prefix, even those of a kind that it does not know. So every kind must use it.
const PREFIX: &str = config::state_keys::MIRROR_MARKS;
/// One config holds the marks of this many partitions, as a JSON object.
const PER_KEY: i32 = 100;

/// A kind of mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The offset that the copy has skipped to, because the source's log starts there. The mark is removed when the
    /// topic has stopped.
    ///
    /// A replica that starts over at this offset has no records, and so no leader epoch that could show a divergence
    /// from its leader. Therefore the offset is stored before any replica skips to it, and no leader writes a stop
    /// record below it.
    Start,
    /// How many offsets the source has deleted before they were copied.
    Skipped,
    /// The offset below which the copy may have missed tombstones or markers. The mark is removed once all replicas
    /// have been compared with the source.
    MayLackTombstones,
    /// The offset at which the copied records end. It is set when the topic stops.
    End,
    /// The first offset of the open transactions that the stop has aborted. The source may have committed them. The
    /// mark is set when the topic stops.
    Aborted,
    /// The end offset of a copy whose source has lost some of its records, or has other records at their offsets. While
    /// the mark stands, no skip and no comparison removes records from the copy. The mark is removed when the source
    /// has the copy's last records again, or when the topic has stopped.
    Diverged,
}

/// The topic, the name and the new value of a config.
pub type MarkConfig = (TopicName, String, Option<String>);

impl Mark {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Start, Self::Skipped, Self::MayLackTombstones, Self::End, Self::Aborted, Self::Diverged];

    fn prefix(self) -> String {
        let kind = match self {
            Self::Start => "",
            Self::Skipped => "skipped.",
            Self::MayLackTombstones => "doubts.",
            Self::End => "ends.",
            Self::Aborted => "aborted.",
            Self::Diverged => "diverged.",
        };
        format!("{PREFIX}{kind}")
    }

    fn key(self, of: &TopicPartition) -> String {
        format!("{}{}", self.prefix(), of.partition.0 / PER_KEY)
    }

    /// Returns a partition's mark of this kind.
    pub fn of(self, image: &Image, of: &TopicPartition) -> Option<i64> {
        stored(image, &of.topic, &self.key(of)).get(&of.partition.0).copied()
    }

    /// Returns a topic's marks of this kind, by partition.
    pub fn all_of(self, image: &Image, topic: &str) -> BTreeMap<i32, i64> {
        self.keys(image, topic).into_iter().flat_map(|key| stored(image, topic, key)).collect_map()
    }

    /// Returns the keys of the configs that hold a topic's marks of this kind.
    pub fn keys<'a>(self, image: &'a Image, topic: &str) -> Vec<&'a str> {
        let prefix = self.prefix();
        let is_own = |key: &&str| key.strip_prefix(&prefix).is_some_and(|number| number.parse::<i32>().is_ok());
        let all = image.config(&ConfigResource::topic(topic)).into_iter().flatten();
        all.map(|(key, _)| key.as_str()).filter(is_own).collect()
    }

    /// Returns the config changes that set these marks. `None` removes a partition's mark.
    pub fn set(self, image: &Image, numbers: Vec<(TopicPartition, Option<i64>)>) -> Vec<MarkConfig> {
        let mut configs = BTreeMap::new();
        for (of, number) in numbers {
            let key = self.key(&of);
            let all = configs.entry((of.topic.clone(), key.clone())).or_insert_with(|| stored(image, &of.topic, &key));
            match number {
                Some(number) => all.insert(of.partition.0, number),
                None => all.remove(&of.partition.0),
            };
        }
        let mut changed = Vec::new();
        for ((topic, key), all) in configs {
            let value = if all.is_empty() { None } else { Some(serde_json::json!(all).to_string()) };
            changed.push((topic, key, value));
        }
        changed
    }
}

fn stored(image: &Image, topic: &str, key: &str) -> BTreeMap<i32, i64> {
    image.topic_config(topic, key).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the highest offset that a replica of the partition may have skipped to.
pub fn skipped_to(image: &Image, of: &TopicPartition) -> Offset {
    Offset(Mark::Start.of(image, of).unwrap_or(0))
}
