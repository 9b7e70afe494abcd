//! Changes the *marks* of mirrored partitions: offsets and counts that the metadata stores for each partition.

use std::collections::BTreeMap;

use metadata::{Image, Record, Topic};
use mirroring::{ComparedReplica, Leadership, Mark, Tag};
use model::{PartitionIndex, TopicName, TopicPartition};

use super::{copied, topic_record};

fn set(image: &Image, mark: Mark, numbers: Vec<(TopicPartition, Option<i64>)>) -> Vec<Record> {
    mark.set(image, numbers).into_iter().map(|(topic, key, value)| topic_record(&topic, &key, value)).collect()
}

/// Handles mirrored partitions whose next records the source cluster has already deleted. For each partition, stores
/// the offset at which the mirror continues, and adds the number of missed offsets to the partition's total. Repeating
/// the request changes nothing.
pub(super) fn skip(image: &Image, mirror: &str, starts: &[(Leadership, i64)], ends: &[i64]) -> Vec<Record> {
    let mut raised = Vec::new();
    let mut counts = Vec::new();
    for (at, (by, start)) in starts.iter().enumerate() {
        let Some((partition, _)) = copied(image, mirror, by) else { continue };
        // A diverged copy may hold records that the source has lost, and a skip would delete them all. A leader that
        // runs an earlier release does not know `Mark::Diverged`, and asks for the skip anyway.
        if Mark::Diverged.of(image, &partition).is_some() {
            continue;
        }
        let before = Mark::Start.of(image, &partition).unwrap_or(0);
        if *start <= before {
            continue;
        }
        // A partition that is still empty just begins at the source's log start offset. It has missed nothing, so count
        // no skipped offsets for it.
        let end = ends.get(at).copied().unwrap_or(0);
        if (1..*start).contains(&end) {
            let earlier = Mark::Skipped.of(image, &partition).unwrap_or(0);
            counts.push((partition.clone(), Some(earlier.saturating_add(start - end.max(before)))));
        }
        raised.push((partition, Some(*start)));
    }
    let mut records = set(image, Mark::Start, raised);
    records.extend(set(image, Mark::Skipped, counts));
    records
}

/// Stores or removes the marks of partitions that have diverged from their source.
pub(super) fn set_diverged(image: &Image, mirror: &str, ends: &[(Leadership, Option<i64>)]) -> Vec<Record> {
    let mut changed = Vec::new();
    for (by, end) in ends {
        if let Some((partition, _)) = copied(image, mirror, by)
            && Mark::Diverged.of(image, &partition) != *end
        {
            changed.push((partition, *end));
        }
    }
    set(image, Mark::Diverged, changed)
}

pub(super) fn require_comparison(image: &Image, mirror: &str, by: &Leadership, below: i64) -> Vec<Record> {
    match copied(image, mirror, by) {
        Some((partition, _)) if Mark::MayLackTombstones.of(image, &partition) < Some(below) => {
            set(image, Mark::MayLackTombstones, vec![(partition, Some(below))])
        }
        _ => Vec::new(),
    }
}

/// Flags all partitions of a mirrored topic as possibly lacking tombstones, so that their replicas are compared with
/// the source cluster. A flag holds the offset that a replica's high watermark must reach before the comparison. New
/// flags get the offset 0, so those replicas are compared at once.
pub(super) fn require_comparison_of_all(image: &Image, topic: &Topic) -> Vec<Record> {
    let known = Mark::MayLackTombstones.all_of(image, &topic.name);
    let others = topic.partitions.keys().filter(|index| !known.contains_key(&index.0));
    set(
        image,
        Mark::MayLackTombstones,
        others.map(|index| (TopicPartition::new(topic.name.clone(), index.0), Some(0))).collect(),
    )
}

/// Clears the flag that says that a mirrored partition may lack tombstones, once all its replicas have been compared
/// with the source cluster. All replicas are required, because any of them may become the leader.
pub(super) fn trust(image: &Image, mirror: &str, compared: &[ComparedReplica]) -> Vec<Record> {
    let mut by_partition = BTreeMap::<(&str, i32), Vec<&ComparedReplica>>::new();
    for replica in compared {
        by_partition.entry((&replica.topic_id, replica.partition)).or_default().push(replica);
    }
    let mut trusted = Vec::new();
    for ((topic_id, index), done) in by_partition {
        let Some(topic) = topic_id.parse().ok().and_then(|id| image.topic_by_id(id)) else { continue };
        let Some(registered) = topic.partitions.get(&PartitionIndex(index)) else { continue };
        let partition = TopicPartition::new(topic.name.clone(), index);
        let Some(below) = Mark::MayLackTombstones.of(image, &partition) else { continue };
        let is_done = |broker: i32| done.iter().any(|it| it.broker == broker && it.below >= below);
        let is_own = Tag::of(image, &topic.name).is_some_and(|tag| tag.mirror == mirror);
        if is_own && registered.replicas.iter().all(|replica| is_done(replica.0)) {
            trusted.push((partition, None));
        }
    }
    set(image, Mark::MayLackTombstones, trusted)
}

pub(super) fn end(image: &Image, topic: &TopicName, ends: &[i64], aborted: &[(i32, i64)]) -> Vec<Record> {
    let numbers = (0..).zip(ends).map(|(index, end)| (TopicPartition::new(topic.clone(), index), Some(*end)));
    let mut records = set(image, Mark::End, numbers.collect());
    let numbers = aborted.iter().map(|(index, first)| (TopicPartition::new(topic.clone(), *index), Some(*first)));
    records.extend(set(image, Mark::Aborted, numbers.collect()));
    records
}

pub(super) fn forget(image: &Image, topic: &str, marks: &[Mark]) -> Vec<Record> {
    let keys = marks.iter().flat_map(|mark| mark.keys(image, topic));
    keys.map(|key| topic_record(topic, key, None)).collect()
}
