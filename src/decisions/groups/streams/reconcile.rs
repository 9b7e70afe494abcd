//! Moves a member one step towards its target assignment (`CurrentAssignmentBuilder`).
//!
//! A member first gives up the tasks that are not in its target. It stays in its epoch until it reports that it has
//! given them up. Then it advances to the target's epoch, and gets each new task once the previous holder has given
//! that task up.
//!
//! If a task only changes its role on a member, for example from standby to active, the member holds it throughout.
//! That lets the member keep its state stores open.

use std::sync::Arc;

use model::{ApiError, ErrorCode};

use super::group::StreamsGroup;
use super::member::Member;
use super::tasks::{HeldTasks, Role, Task, Tasks};
use crate::modern::MemberState;

/// Returns the member after its next step; `None` if it cannot take one. `owned` is what its heartbeat reports.
///
/// # Errors
/// FENCED_MEMBER_EPOCH if the member's state is unknown and it may still have tasks.
pub(super) fn reconcile(
    group: &StreamsGroup,
    member: &Member,
    owned: Option<&Tasks>,
) -> Result<Option<Member>, ApiError> {
    let epoch = match member.state {
        MemberState::Stable if member.epoch == group.assignment_epoch => return Ok(None),
        MemberState::Stable | MemberState::UnreleasedPartitions => member.epoch,
        MemberState::UnrevokedPartitions if may_own_any(owned, &member.revoking) => return Ok(None),
        MemberState::UnrevokedPartitions => member.epoch.saturating_add(1),
        MemberState::Unknown if owned.is_some_and(Tasks::is_empty) => group.assignment_epoch,
        MemberState::Unknown => {
            let message =
                "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.";
            return Err(ApiError::new(ErrorCode::FencedMemberEpoch, message));
        }
    };
    let next = step(group, member, epoch, owned);
    debug_assert!(
        next.held().all(|task| member.assigned.contains_key(task) || !group.is_unreleased(member, task)),
        "a member should get a task only after its previous holder has given it up"
    );
    Ok(Some(next).filter(|next| next != member))
}

/// Returns true unless the member has reported that it has none of `tasks`.
fn may_own_any(owned: Option<&Tasks>, tasks: &HeldTasks) -> bool {
    owned.is_none_or(|owned| tasks.keys().any(|task| owned.contains(task)))
}

/// Computes the member's next state. If the member has to give up tasks first, its member epoch is `epoch`.
fn step(group: &StreamsGroup, member: &Member, epoch: i32, owned: Option<&Tasks>) -> Member {
    let target = group.target(&member.id);
    let (mut assigned, surplus): (HeldTasks, HeldTasks) =
        HeldTasks::clone(&member.assigned).into_iter().partition(|(task, _)| target.contains(task));
    let (unreleased, mut free): (Tasks, Tasks) = target
        .iter()
        .filter(|task| !assigned.contains_key(*task))
        .cloned()
        .partition(|task| group.is_unreleased(member, task));

    let (mut revoking, mut promoted) = (HeldTasks::new(), Vec::<Task>::new());
    for ((role, id), assigned_in) in surplus {
        let new_role = if role == Role::Standby { Role::Warmup } else { Role::Standby };
        let is_converted = free.take(&(new_role, id.clone())).map(|task| assigned.insert(task, 0)).is_some();
        if role != Role::Active && target.contains(&(Role::Active, id.clone())) {
            promoted.push((role, id));
        } else if role == Role::Active || !is_converted {
            // Revoke an active task even if this member keeps it as a standby. The task's next owner must wait until
            // this member reports that it has stopped running the task.
            revoking.insert((role, id), assigned_in);
        }
    }
    let must_revoke = !revoking.is_empty() && may_own_any(owned, &revoking);
    // A standby or warm-up task that is to become active stays assigned until it can be made active.
    promoted.retain(|(_, id)| must_revoke || !free.contains(&(Role::Active, id.clone())));
    assigned.extend(promoted.into_iter().map(|task| (task, 0)));

    let (state, epoch) = if must_revoke {
        (MemberState::UnrevokedPartitions, epoch)
    } else {
        let epoch = group.assignment_epoch;
        revoking.clear();
        assigned.extend(free.into_iter().map(|(role, id)| ((role, id), if role == Role::Active { epoch } else { 0 })));
        (if unreleased.is_empty() { MemberState::Stable } else { MemberState::UnreleasedPartitions }, epoch)
    };
    let (assigned, revoking) = (Arc::new(assigned), Arc::new(revoking));
    Member { state, epoch, previous_epoch: member.epoch, assigned, revoking, ..member.clone() }
}
