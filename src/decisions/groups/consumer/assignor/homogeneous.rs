//! The `uniform` assignor for members with identical subscriptions (`UniformHomogeneousAssignmentBuilder`).
//!
//! Members keep their partitions up to a fair quota. The remaining partitions go to members that are below quota.
//! Balance comes before stickiness: partition counts differ by at most one between members.

use std::sync::Arc;

use model::{PartitionIndex, TopicId};
use sorting::Collect as _;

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
    let mut extras_left = total % members;

    let mut assignments = GroupAssignment::new();
    let mut unfilled = Vec::new();
    for (members_left, (id, member)) in (1..=members).rev().zip(&spec.members) {
        let mut extra = extras_left > 0;
        let mut room = quota + i64::from(extra);
        assignments.insert(id.clone(), keep_assigned(member, &mut room, &mut free));
        // If the partitions do not divide evenly, some members get one more than the quota. If this member does not own
        // that many already, pass the extra partition on to a later member, which may own that many and could then keep
        // them all. Do so only if enough members follow to take all the remaining extra partitions.
        if room > 0 && extra && members_left > extras_left {
            room -= 1;
            extra = false;
        }
        if room > 0 {
            unfilled.push((id.clone(), room));
        }
        extras_left -= i64::from(extra);
    }

    let mut free = free.into_iter();
    for (id, room) in unfilled {
        let Some(assignment) = assignments.get_mut(&id).map(Arc::make_mut) else { continue };
        for (topic, partition) in free.by_ref().take(room as usize) {
            assignment.entry(topic).or_default().insert(partition);
        }
    }
    assignments
}

/// Returns the unassigned partitions, in the order of the topics.
fn unassigned(spec: &GroupSpec, topics: impl Iterator<Item = TopicId>) -> Vec<(TopicId, PartitionIndex)> {
    let mut taken = topics.map(|topic| (topic, vec![false; spec.count(topic) as usize])).collect_map();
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

/// Returns the current partitions that a member keeps. `room` is how many partitions the member may still get, and is
/// reduced by the number that it keeps. The partitions that exceed `room` are added to `free`.
fn keep_assigned(
    member: &Subscriber,
    room: &mut i64,
    free: &mut Vec<(TopicId, PartitionIndex)>,
) -> Arc<super::Partitions> {
    let mut assignment = member.current.clone();
    for (topic, partitions) in member.current.iter() {
        if !member.topics.contains(topic) {
            Arc::make_mut(&mut assignment).remove(topic);
            continue;
        }
        let kept = (*room).min(partitions.len() as i64);
        *room -= kept;
        let Some(first_excess) = partitions.iter().nth(kept as usize) else { continue };
        let assignment = Arc::make_mut(&mut assignment);
        let excess = assignment.get_mut(topic).map(|partitions| partitions.split_off(first_excess)).unwrap_or_default();
        assignment.retain(|_, partitions| !partitions.is_empty());
        free.extend(excess.into_iter().map(|partition| (*topic, partition)));
    }
    assignment
}
