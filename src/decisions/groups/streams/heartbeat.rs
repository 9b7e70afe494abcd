//! StreamsGroupHeartbeat: a member joins the group, reports its tasks, and receives its assignment.

use std::sync::Arc;

use model::{ApiError, ErrorCode, Timestamp};

use super::StreamsSettings;
use super::configured::Configured;
use super::endpoints::endpoints;
use super::group::StreamsGroup;
use super::member::Member;
use super::reconcile::reconcile;
use super::request::{StreamsGroupHeartbeat, StreamsGroupHeartbeatResult};
use super::soft_state::ReportedOffsets;
use super::status::{Status, StatusCode};
use super::tasks::Tasks;
use super::topology::Topology;
use crate::history::JOINED;
use crate::modern::{Draft, GroupMember, LEAVE, STATIC_LEAVE};
use crate::{Decision, Groups, State, Timer};

/// The maximum number of members in a group, even if `group.streams.max.size` allows more. This limits the size of the
/// endpoint list.
const MAX_MEMBERS: i32 = 10_000;

impl Groups {
    /// Handles a heartbeat that has passed [`StreamsGroupHeartbeat::check`].
    pub(crate) fn streams_heartbeat(
        &mut self,
        state: &State,
        now: Timestamp,
        mut request: StreamsGroupHeartbeat,
        out: &mut Decision,
    ) -> Result<StreamsGroupHeartbeatResult, ApiError> {
        if matches!(request.member_epoch, LEAVE | STATIC_LEAVE) {
            return self.streams_leave(state, &request, out);
        }
        let (joins, settings) = (request.member_epoch == 0, self.streams_settings(&request.group).clone());
        let mut draft = self.open_streams_draft(state, &request.group, joins)?;
        let (id, was) = (draft.id.clone(), draft.group.clone());
        if joins {
            let max_size = settings.max_size.min(MAX_MEMBERS);
            was.check_size("streams", max_size, &request.member, request.instance.as_deref())?;
        }

        // 1. Update the member, the topology and the group epoch.
        let before = draft.sender(&request)?;
        let mut member = Member { metadata: request.apply_to(&before.metadata)?, ..before.clone() };
        if joins && member.metadata.process != before.metadata.process {
            draft.drop_doubled_tasks(&mut member);
        }
        let member_changed = draft.update_metadata(&before, &member, request.instance.is_some());
        let topology = draft.adopt_topology(request.topology.as_ref())?;
        let checked = self.check_topology(&id, &topology)?;
        let configured = checked.configured.clone();
        check_tasks(&configured, request.owned.as_ref())?;
        let began_rebalance = draft.refresh_epoch(&topology, &checked, &settings, member_changed);

        // 2. Compute the target assignment, if there is none for this epoch.
        let reported = self.reported_offsets(&mut request);
        let delayed_until = self.streams.get(&id).and_then(|it| it.delayed_until).filter(|until| now < *until);
        let delayed_until = delayed_until.or_else(|| {
            let delay = settings.initial_rebalance_delay_ms;
            (was.is_empty() && delay > 0).then(|| now.plus_ms(delay.into()))
        });
        if delayed_until.is_none() && draft.group.is_target_due(out.wall, settings.assignment_interval_ms) {
            self.assign_tasks(out.wall, &mut draft, &configured, (&request.member, reported.as_ref()));
        }

        // 3. Reconcile the member's assignment with its target assignment.
        let next = reconcile(&draft.group, &member, request.owned.as_ref())?;
        let has_moved = next.is_some();
        if let Some(next) = next {
            draft.write_assignment(&next);
            member = next;
        }
        let group = draft.group.clone();
        self.close_draft(draft, out)?;

        // 4. Nothing can fail any more: update the timers and the soft state.
        let is_new = state.find::<StreamsGroup>(&id).is_err();
        if is_new {
            self.drop_classic_group(&id);
        }
        if let Some(old) = member.instance().and_then(|it| was.static_member(it)).filter(|old| old.id != member.id) {
            self.forget_streams_member(&id, &old.id);
        }
        self.timers.set(&id, Timer::Session(member.id.clone()), now.plus_ms(settings.session_timeout_ms.into()));
        if has_moved {
            self.set_revocation_timer(now, &id, &member);
        }
        let tasks_changed = member.assigned != before.assigned;
        let transient = self.streams.entry(&id);
        if transient.checked.is_none() {
            // This coordinator sees the group for the first time. A member may have missed the response with its
            // assignment, and the previous coordinator may have put off resending it until the next epoch. We cannot
            // know which members that affects, so assume it of every member whose epoch is older than the group's.
            let rebalancing = was.members().filter(|other| other.epoch < was.epoch);
            transient.behind.extend(rebalancing.map(|other| other.id.clone()));
        }
        (transient.checked, transient.delayed_until) = (Some(checked), delayed_until);
        if was.is_empty() {
            transient.shutdown_by = None;
        }
        if request.shutdown_application {
            transient.shutdown_by.get_or_insert_with(|| member.id.clone());
        }
        let endpoint = &member.metadata.endpoint;
        let endpoints_changed = *endpoint != before.metadata.endpoint || (tasks_changed && endpoint.is_some());
        // The first endpoints of a group have version 0.
        transient.endpoint_epoch = transient.endpoint_epoch.wrapping_add((endpoints_changed && !is_new).into());
        let (endpoint_epoch, shutdown_by) = (transient.endpoint_epoch, transient.shutdown_by.clone());
        // When a member's heartbeat has failed, its next heartbeat lists the tasks that it owns. If those tasks differ
        // from its assignment, the member has missed the response that carried the assignment.
        let was_behind = transient.behind.remove(&member.id);
        let is_behind = request.owned.map_or(was_behind, |owned| !owned.iter().eq(member.assigned.keys()));
        // While a new target assignment is pending, do not resend the member's old assignment: the member would mistake
        // it for the result of the rebalance. The exception is a member that must give up tasks, which has to be told
        // at once.
        let may_repeat = group.assignment_epoch >= group.epoch || !member.revoking.is_empty();
        let sends_tasks = joins || tasks_changed || (is_behind && may_repeat);
        if is_behind && !sends_tasks {
            transient.behind.insert(member.id.clone());
        }
        if reported.is_some() {
            self.streams.set_offsets(&id, &member.id, reported);
        }

        let status = [
            stale_topology(&member, &topology),
            assignment_delayed(&group, &member, delayed_until.is_some()),
            configured.problem.clone(),
            shutdown_by.as_deref().map(shutdown_application),
            missing_tags(&member, &settings).filter(|_| request.knows_missing_tags),
        ];
        let sends_endpoints = endpoints_changed || request.endpoint_epoch != endpoint_epoch;
        Ok(StreamsGroupHeartbeatResult {
            member: request.member,
            epoch: member.epoch,
            heartbeat_interval_ms: settings.heartbeat_interval_ms,
            task_offset_interval_ms: settings.task_offset_interval_ms,
            acceptable_recovery_lag: settings.acceptable_recovery_lag,
            status: status.into_iter().flatten().collect(),
            assignment: sends_tasks.then_some(member.assigned),
            endpoint_epoch,
            endpoints: sends_endpoints.then(|| endpoints(&group, &self.cluster)),
            missing_topics: configured.missing.clone(),
            began_rebalance,
        })
    }

    /// Takes the task offsets and end offsets out of a request. If the request has only one of the two, the other comes
    /// from the member's last report. Returns `None` if the request has neither.
    fn reported_offsets(&self, request: &mut StreamsGroupHeartbeat) -> Option<ReportedOffsets> {
        request.offsets.as_ref().or(request.end_offsets.as_ref())?;
        let last = self.streams.offsets(&request.group, &request.member).cloned().unwrap_or_default();
        Some(ReportedOffsets {
            offsets: request.offsets.take().map_or(last.offsets, Arc::new),
            end_offsets: request.end_offsets.take().map_or(last.end_offsets, Arc::new),
        })
    }
}

impl Draft<StreamsGroup> {
    /// Handles a member that rejoins from a different process than before. A process may hold each task only once, so
    /// the member loses any task that another member of its new process already holds (KAFKA-21306). A joining member
    /// runs no tasks, so there is no need to ask it to give them up.
    fn drop_doubled_tasks(&mut self, member: &mut Member) {
        let doubled: Vec<_> = member.held().filter(|task| self.group.is_unreleased(member, task)).cloned().collect();
        if doubled.is_empty() {
            return;
        }
        for task in &doubled {
            Arc::make_mut(&mut member.assigned).remove(task);
            Arc::make_mut(&mut member.revoking).remove(task);
        }
        self.write_assignment(member);
    }

    /// Writes a member's metadata if it has changed. Returns true if the change needs a rebalance. A static member
    /// causes a rebalance only if it changes something that the assignor could use.
    fn update_metadata(&mut self, before: &Member, after: &Member, is_static: bool) -> bool {
        if before.metadata == after.metadata {
            return false;
        }
        let is_new = self.group.member(&after.id).is_none();
        let reason = if is_new { JOINED } else { "changed its process, tags or address".into() };
        self.write_metadata(after);
        let needs_rebalance = !is_static || before.metadata.differs_for_assignor(&after.metadata);
        if needs_rebalance {
            self.explain(after.names(), reason);
        }
        needs_rebalance
    }

    /// Returns the group's topology. If the group has none yet, it adopts `brought`, the topology in the member's
    /// request.
    fn adopt_topology(&mut self, brought: Option<&Topology>) -> Result<Arc<Topology>, ApiError> {
        match (&self.group.topology, brought) {
            (None, Some(brought)) => self.write_topology(brought),
            (Some(own), Some(brought)) if brought.epoch >= own.epoch && !own.is_same(brought) => {
                let message = "Topology updates are not supported yet.";
                return Err(ApiError::new(ErrorCode::StreamsInvalidTopologyEpoch, message));
            }
            _ => {}
        }
        let message = "The streams group has no topology. The member must abandon all its tasks and rejoin.";
        self.group.topology.clone().ok_or_else(|| ApiError::new(ErrorCode::FencedMemberEpoch, message))
    }
}

/// Returns INVALID_REQUEST if the topology is ready and lacks one of the tasks.
fn check_tasks(configured: &Configured, owned: Option<&Tasks>) -> Result<(), ApiError> {
    for (_, task) in owned.into_iter().flatten().filter(|_| configured.is_ready()) {
        let (id, partition) = (&task.subtopology, task.partition.0);
        let message = match configured.workloads.get(id).map(|workload| workload.tasks) {
            Some(tasks) if (0..tasks).contains(&partition) => continue,
            Some(tasks) => format!(
                "Task {partition} for subtopology {id} is invalid. Number of tasks for this subtopology: {tasks}"
            ),
            None => format!("Subtopology {} does not exist in the topology.", model::cut(id, 300)),
        };
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

fn stale_topology(member: &Member, topology: &Topology) -> Option<Status> {
    let (own, current) = (member.metadata.topology_epoch, topology.epoch);
    let detail = || format!("The member's topology epoch {own} is behind the group's topology epoch {current}.");
    (own < current).then(|| StatusCode::StaleTopology.with(detail()))
}

fn assignment_delayed(group: &StreamsGroup, member: &Member, is_initial: bool) -> Option<Status> {
    // Do not send this status to a member with tasks: Kafka Streams stops processing while it gets the status
    // (KAFKA-21389).
    if !member.assigned.is_empty() {
        return None;
    }
    let cause = if is_initial { "initial rebalance delay" } else { "assignment interval" };
    let detail = || format!("Assignment delayed due to the configured {cause}.");
    (is_initial || group.assignment_epoch < group.epoch).then(|| StatusCode::AssignmentDelayed.with(detail()))
}

fn shutdown_application(member: &str) -> Status {
    StatusCode::ShutdownApplication.with(format!(
        "Streams group member {member} encountered a fatal error and requested a shutdown for the entire application."
    ))
}

fn missing_tags(member: &Member, settings: &StreamsSettings) -> Option<Status> {
    let missing = settings.rack_aware_tags.iter().filter(|tag| !member.metadata.tags.contains_key(*tag));
    let missing: Vec<_> = missing.map(String::as_str).collect();
    (!missing.is_empty()).then(|| {
        StatusCode::MissingClientTags.with(format!(
            "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via \
             'client.tag.<tagKey>' in your Streams config.",
            missing.join(", ")
        ))
    })
}
