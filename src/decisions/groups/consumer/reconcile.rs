//! Reconciliation: the next step of a member towards its target assignment (`CurrentAssignmentBuilder`).
//!
//! A member stays in its epoch until it has revoked all partitions that are not in its target. Then it advances to the
//! target's epoch and is assigned the target partitions that no other member owns. It receives the remaining target
//! partitions once their owners have revoked them. Its [`MemberState`] changes as follows:
//!
//! - It becomes `UnrevokedPartitions` if the member owns partitions that are not in its target, or whose topic it no
//!   longer subscribes to.
//! - It becomes `UnreleasedPartitions` if nothing is left to revoke, but other members still own some partitions of the
//!   target.
//! - It becomes `Stable` once the member has its whole target.
//! - `Unknown` is a state that a later version of Kafka has written. A member in that state has to rejoin, unless it
//!   owns no partitions.

use std::sync::Arc;

use model::{PartitionIndex, TopicId};

use super::member::Member;
use super::partitions::{AssignedPartitions, Partitions};
use crate::modern::MemberState;

/// The target assignment of a member, and the input from its heartbeat.
pub struct ReconcileInput<'a> {
    /// The epoch of the target assignment.
    pub epoch: i32,
    /// The member's target assignment.
    pub target: &'a Partitions,
    /// True if the member's subscription has just changed. The member must then revoke the partitions of any topics
    /// that it dropped.
    pub subscription_changed: bool,
    /// True if the member subscribes to any topic.
    pub subscribes: bool,
    /// Returns true if the member subscribes to this topic and the topic exists.
    pub subscribes_to: &'a dyn Fn(TopicId) -> bool,
    /// Returns true if any member owns this partition.
    pub is_owned: &'a dyn Fn(TopicId, PartitionIndex) -> bool,
    /// The partitions that the member reports as owned, if its request contains them.
    pub owned: Option<&'a Partitions>,
}

/// The error for a member in [`MemberState::Unknown`]. The member has to give up its partitions and rejoin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MustRejoin;

/// Returns the member after its next reconciliation step, or unchanged if it has no step to take.
pub fn reconcile(member: &Member, input: &ReconcileInput<'_>) -> Result<Member, MustRejoin> {
    match member.state {
        MemberState::Stable if member.epoch != input.epoch => Ok(next(member, input)),
        MemberState::Stable if input.subscription_changed => Ok(revoke_unsubscribed(member, input)),
        MemberState::Stable => Ok(member.clone()),
        MemberState::UnrevokedPartitions if owns_any(input.owned, &member.revoking) => {
            Ok(if input.subscription_changed { revoke_unsubscribed(member, input) } else { member.clone() })
        }
        MemberState::UnrevokedPartitions | MemberState::UnreleasedPartitions => Ok(next(member, input)),
        MemberState::Unknown if input.owned.is_some_and(Partitions::is_empty) => {
            Ok(next(&Member { epoch: input.epoch, ..member.clone() }, input))
        }
        MemberState::Unknown => Err(MustRejoin),
    }
}

/// Returns true if the member still owns any of `revoking`, or did not report which partitions it owns.
fn owns_any(owned: Option<&Partitions>, revoking: &AssignedPartitions) -> bool {
    owned.is_none_or(|owned| {
        let overlaps = |(topic, partitions): (_, &std::collections::BTreeSet<_>)| {
            revoking
                .get(topic)
                .is_some_and(|revoking| partitions.iter().any(|partition| revoking.contains_key(partition)))
        };
        owned.iter().any(overlaps)
    })
}

/// Revokes partitions of topics that the member no longer subscribes to, regardless of the target assignment
/// (`updateCurrentAssignment`).
fn revoke_unsubscribed(member: &Member, input: &ReconcileInput<'_>) -> Member {
    let mut next = member.clone();
    let kept = |topic: &TopicId| input.subscribes && (input.subscribes_to)(*topic);
    let unsubscribed: Vec<_> = member.assigned.keys().filter(|topic| !kept(topic)).copied().collect();
    if unsubscribed.is_empty() && (input.subscribes || !member.revoking.is_empty()) {
        return next;
    }
    let mut revoking = member.revoking.clone();
    for topic in unsubscribed {
        let partitions = Arc::make_mut(&mut next.assigned).remove(&topic).unwrap_or_default();
        revoking.entry(topic).or_default().extend(partitions);
    }
    if !revoking.is_empty() && owns_any(input.owned, &revoking) {
        next.state = MemberState::UnrevokedPartitions;
        next.revoking = revoking;
    }
    next.advance_to(member.epoch);
    next
}

/// Computes the member's next assignment (`computeNextAssignment`).
fn next(member: &Member, input: &ReconcileInput<'_>) -> Member {
    let mut kept = AssignedPartitions::new();
    let mut revoking = AssignedPartitions::new();
    for (topic, partitions) in member.assigned.iter() {
        let target = input.target.get(topic).filter(|_| (input.subscribes_to)(*topic));
        for (partition, epoch) in partitions {
            let stays = target.is_some_and(|target| target.contains(partition));
            let to = if stays { &mut kept } else { &mut revoking };
            to.entry(*topic).or_default().insert(*partition, *epoch);
        }
    }
    let mut next = member.clone();
    if !revoking.is_empty() && owns_any(input.owned, &revoking) {
        next.state = MemberState::UnrevokedPartitions;
        next.advance_to(member.epoch);
        next.assigned = Arc::new(kept);
        next.revoking = revoking;
        return next;
    }
    let mut unreleased = false;
    for (topic, partitions) in input.target.iter().filter(|(topic, _)| (input.subscribes_to)(**topic)) {
        for partition in partitions {
            if kept.get(topic).is_some_and(|kept| kept.contains_key(partition)) {
                continue;
            }
            // Assign the partition only if no other member owns it. `is_owned` is also true for a partition that this
            // member itself was revoking, but the member may get such a partition back.
            let was_revoking = member.revoking.get(topic).is_some_and(|revoking| revoking.contains_key(partition));
            if was_revoking || !(input.is_owned)(*topic, *partition) {
                kept.entry(*topic).or_default().insert(*partition, input.epoch);
            } else {
                unreleased = true;
            }
        }
    }
    next.state = if unreleased { MemberState::UnreleasedPartitions } else { MemberState::Stable };
    next.advance_to(input.epoch);
    next.assigned = Arc::new(kept);
    next.revoking = AssignedPartitions::new();
    next
}
