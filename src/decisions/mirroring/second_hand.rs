//! What a copy tells a mirror that copies it in turn.
//!
//! A copy that has missed a tombstone drops the record later, without one. Its own mirror sees only the gap where the
//! tombstone was, however small its lag. So that mirror marks every gap, and compares when its source has.

use config::{ConfigSource, DescribedConfig};
use metadata::Image;

use crate::{Mark, SourceConfigs, State, Tag};

/// The name of a config that is never stored. Its value lists the partitions that have a [`Mark::MayLackTombstones`].
const UNCOMPARED: &str = "ottla.mirror.doubted";

/// Returns what DescribeConfigs adds for a mirror, if the topic is a copy that has not stopped.
pub fn describe_copy(image: &Image, topic: &str) -> Option<DescribedConfig> {
    if Tag::of(image, topic)?.state == State::Stopped {
        return None;
    }
    let partitions = Vec::from_iter(Mark::MayLackTombstones.all_of(image, topic).keys().map(i32::to_string));
    Some(DescribedConfig {
        name: UNCOMPARED.to_owned(),
        value: Some(partitions.join(",")),
        source: ConfigSource::Default,
        is_sensitive: false,
        read_only: true,
        synonyms: Vec::new(),
        kind: None,
        doc: None,
    })
}

/// Returns true if a source's topic is compacted, and itself a copy.
pub fn is_compacted_copy(configs: &SourceConfigs) -> bool {
    let is_compacted = configs.get("cleanup.policy").is_some_and(|(policy, _)| policy.contains("compact"));
    is_compacted && configs.contains_key(UNCOMPARED)
}

/// Returns true if a source's partition is a copy that may still drop records without a tombstone.
pub fn source_awaits_comparison(configs: &SourceConfigs, partition: i32) -> bool {
    configs.get(UNCOMPARED).is_some_and(|(list, _)| list.split(',').any(|index| index.parse() == Ok(partition)))
}
