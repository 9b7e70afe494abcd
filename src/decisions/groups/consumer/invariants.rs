//! The invariants of consumer groups, as debug assertions.
//!
//! The assertions check only that each step of this coordinator preserves the invariants. They cannot assume that a
//! group was consistent to begin with: a loaded group may lack records that compaction has removed, and Kafka 4.4.0
//! upgrades a group with whatever its classic leader assigned.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::assignor::{GroupAssignment, GroupSpec};
use super::group::ConsumerGroup;
use super::member::Member;
use super::partitions::{Partitions, each, epoch_of};
use crate::modern::ModernGroup;
use crate::{Group, Record, State};

/// Checks the epochs in the records of one event against the state before it.
pub(crate) fn assert_epochs_rise(state: &State, records: &[Record]) {
    if !cfg!(debug_assertions) {
        return;
    }
    for record in records {
        let Some(Group::Consumer(before)) = ConsumerGroup::group_id(record).and_then(|(id, _)| state.group(id)) else {
            continue;
        };
        match record {
            Record::ConsumerGroupMetadata(_, Some(value)) => {
                debug_assert!(value.epoch >= before.epoch, "the group epoch should only rise");
            }
            Record::ConsumerGroupTargetAssignmentMetadata(_, Some(value)) => {
                debug_assert!(
                    value.assignment_epoch > before.assignment_epoch,
                    "the assignment epoch should only rise"
                );
            }
            _ => {}
        }
    }
}

/// Checks a member's step towards its target assignment. `group` is the state before the step.
pub(super) fn assert_step(group: &ConsumerGroup, before: &Member, after: &Member) {
    debug_assert!(
        before.epoch > group.assignment_epoch || (before.epoch..=group.assignment_epoch).contains(&after.epoch),
        "a member epoch should only rise, and not pass the assignment epoch"
    );
    debug_assert!(
        after.epoch == before.epoch || after.revoking.is_empty(),
        "a member should stay in its epoch until it has revoked its partitions"
    );
    debug_assert!(
        each(&after.assigned).chain(each(&after.revoking)).all(|(topic, partition)| {
            let was_its_own =
                [&*before.assigned, &before.revoking].iter().any(|it| epoch_of(it, topic, partition).is_some());
            was_its_own || !group.is_owned(topic, partition)
        }),
        "a partition should have one owner: a member should get it only after the previous owner has revoked it"
    );
}

/// Checks the result of an assignor.
pub(super) fn assert_target(spec: &GroupSpec, assignment: &GroupAssignment) {
    debug_assert!(
        are_disjoint(assignment.values()) || !are_disjoint(spec.members.values().map(|member| &member.current)),
        "a partition should be in the target assignment of one member"
    );
    debug_assert!(
        assignment.iter().all(|(id, target)| {
            spec.members.get(id).is_some_and(|member| target.keys().all(|topic| member.topics.contains(topic)))
        }),
        "a member's target assignment should have only topics that it subscribes to"
    );
}

fn are_disjoint<'a>(targets: impl Iterator<Item = &'a Arc<Partitions>>) -> bool {
    let mut seen = BTreeSet::new();
    let mut topics = targets.flat_map(|target| target.iter());
    topics.all(|(topic, partitions)| partitions.iter().all(|partition| seen.insert((*partition, *topic))))
}
