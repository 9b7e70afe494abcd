//! Supports chains of mirrors, in which the source of a mirror is itself a copy. The last copy is then *second-hand*.
//!
//! Suppose that cluster B mirrors A, and C mirrors B. If B has missed a tombstone, it later removes the deleted record
//! without writing a tombstone. C sees only a gap where the tombstone would have been, however small its own lag is. So
//! C treats every gap as a possibly missed delete, and compares its copy with B once B has finished its own comparison
//! with A.

use config::{ConfigSource, DescribedConfig};
use metadata::Image;

use crate::{Mark, SourceConfigs, State, Tag};

/// The name of a config that exists only in DescribeConfigs responses. Its value lists the partitions that have a
/// [`Mark::MayLackTombstones`].
const UNCOMPARED: &str = "ottla.mirror.doubted";

/// Returns the extra config that DescribeConfigs shows to a mirror, if the topic is a copy that has not stopped.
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

/// Returns true if the source's partition is itself a copy, and may still remove records without writing tombstones.
pub fn source_awaits_comparison(configs: &SourceConfigs, partition: i32) -> bool {
    configs.get(UNCOMPARED).is_some_and(|(list, _)| list.split(',').any(|index| index.parse() == Ok(partition)))
}
