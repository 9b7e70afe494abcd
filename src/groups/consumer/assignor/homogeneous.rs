//! The `uniform` assignor for members with identical subscriptions (`UniformHomogeneousAssignmentBuilder`).
//!
//! Members keep their partitions up to a fair quota, and the rest go to members that are below quota. Balance comes
//! before stickiness: partition counts differ by at most one between members.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{PartitionIndex, TopicId};

use super::{GroupAssignment, GroupSpec, Subscriber};

pub(super) fn assign(spec: &GroupSpec) -> GroupAssignment {
    let topics = spec.members.values().next().map(|first| first.topics.clone()).unwrap_or_default();
    if topics.is_empty() {
        return GroupAssignment::new();
    }
    let mut free = unassigned(spec, topics.iter().copied());
    let total: i64 = topics.iter().map(|topic| i64::from(spec.count(*topic))).sum();
    let members = spec.members.len() as i64;
    let quota = total / members;
    let mut with_extra = total % members;

    let mut shares = GroupAssignment::new();
    let mut unfilled = Vec::new();
    for (left, (id, member)) in (1..=members).rev().zip(&spec.members) {
        let mut extra = with_extra > 0;
        let mut room = quota + i64::from(extra);
        shares.insert(id.clone(), keep_assigned(member, &mut room, &mut free));
        // If the partitions do not divide evenly, some members get an extra one. If this member does not already own an
        // extra partition, leave the extra to a later member, unless all remaining members must take one.
        if room > 0 && extra && left > with_extra {
            room -= 1;
            extra = false;
        }
        if room > 0 {
            unfilled.push((id.clone(), room));
        }
        with_extra -= i64::from(extra);
    }

    let mut free = free.into_iter();
    for (id, room) in unfilled {
        let Some(share) = shares.get_mut(&id).map(Arc::make_mut) else { continue };
        for (topic, partition) in free.by_ref().take(room as usize) {
            share.entry(topic).or_default().insert(partition);
        }
    }
    shares
}

/// Returns the unassigned partitions, in the order of the topics.
fn unassigned(spec: &GroupSpec, topics: impl Iterator<Item = TopicId>) -> Vec<(TopicId, PartitionIndex)> {
    let mut taken: BTreeMap<_, _> = topics.map(|topic| (topic, vec![false; spec.count(topic) as usize])).collect();
    for (topic, partitions) in spec.members.values().flat_map(|member| member.current.iter()) {
        let Some(taken) = taken.get_mut(topic) else { continue };
        for partition in partitions {
            if let Some(taken) = taken.get_mut(partition.0 as usize) {
                *taken = true;
            }
        }
    }
    let free = |(topic, taken): (TopicId, Vec<bool>)| {
        let numbered = taken.into_iter().zip(0..);
        numbered.filter(|(taken, _)| !taken).map(move |(_, number)| (topic, PartitionIndex(number)))
    };
    taken.into_iter().flat_map(free).collect()
}

/// Returns the partitions that a member keeps, and subtracts their count from `room`. Partitions that do not fit are
/// added to `free`.
fn keep_assigned(
    member: &Subscriber,
    room: &mut i64,
    free: &mut Vec<(TopicId, PartitionIndex)>,
) -> Arc<super::Partitions> {
    let mut share = member.current.clone();
    for (topic, partitions) in member.current.iter() {
        if !member.topics.contains(topic) {
            Arc::make_mut(&mut share).remove(topic);
            continue;
        }
        let kept = (*room).min(partitions.len() as i64);
        *room -= kept;
        let Some(first_out) = partitions.iter().nth(kept as usize) else { continue };
        let share = Arc::make_mut(&mut share);
        let too_many = share.get_mut(topic).map(|partitions| partitions.split_off(first_out)).unwrap_or_default();
        share.retain(|_, partitions| !partitions.is_empty());
        free.extend(too_many.into_iter().map(|partition| (*topic, partition)));
    }
    share
}
