//! Conversion of classic groups to consumer groups and back (KIP-848): the classic side.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::{ErrorCode, Timestamp};
use sorting::Collect as _;

use super::{ClassicGroup, GroupContext, GroupState, Member};
use crate::timers::Timer;
use crate::{Decision, GroupId, Groups, JoinGroupResult, MemberId, Protocol, SyncGroupResult, consumer};

impl Groups {
    /// Removes the in-memory state of a classic group after its upgrade to a consumer group. JoinGroup and SyncGroup
    /// requests that still wait for a response fail with REBALANCE_IN_PROGRESS, so that their members rejoin. Returns
    /// the ids of the former members.
    pub(crate) fn close_classic_group(&mut self, id: &GroupId, out: &mut Decision) -> BTreeSet<MemberId> {
        let Some(group) = self.classic_groups.remove(id) else { return BTreeSet::new() };
        let error = ErrorCode::RebalanceInProgress;
        for member in group.members.values() {
            if let Some(to) = member.join {
                out.respond(to, JoinGroupResult::failed(error, &member.id));
            }
            if let Some(to) = member.sync {
                out.respond(to, SyncGroupResult::failed(error));
            }
        }
        self.timers.cancel(id, Timer::Join);
        self.timers.cancel(id, Timer::Sync);
        for pending in group.pending_join {
            self.timers.cancel(id, Timer::Session(pending));
        }
        group.members.into_keys().collect_set()
    }

    /// Builds a classic group from consumer group members that all use the classic protocol. The `assignment` callback
    /// takes a member's id and its metadata for the selected protocol, and returns its encoded assignment. Returns
    /// `None` if `assignment` fails for any member.
    pub(crate) fn build_classic_group<'a>(
        &self,
        now: Timestamp,
        id: &GroupId,
        generation: i32,
        members: impl Iterator<Item = &'a consumer::Member>,
        assignment: impl Fn(&MemberId, &Bytes) -> Option<Bytes>,
    ) -> Option<Box<ClassicGroup>> {
        let mut group = Box::new(ClassicGroup::new(id.clone(), now));
        group.protocol_type = Some("consumer".to_owned());
        group.generation = generation;
        group.transition_to(GroupState::Stable, now);
        members.for_each(|member| group.insert(classic_member(member)));
        group.protocol = group.select_protocol();
        group.subscribed = group.subscribed_topics();
        let protocol = group.protocol.clone();
        for member in group.members.values_mut() {
            member.assignment = assignment(&member.id, &member.metadata(protocol.as_deref()))?;
        }
        Some(group)
    }

    /// Completes the downgrade of a consumer group: installs the classic group, writes its record and starts the
    /// members' sessions. The members have to rejoin if `rebalance` is true, or if they do not all use the protocol
    /// that the classic group has selected.
    pub(crate) fn install_classic_group(
        &mut self,
        now: Timestamp,
        mut group: Box<ClassicGroup>,
        rebalance: bool,
        out: &mut Decision,
    ) {
        let id = group.id.clone();
        self.timers.cancel_all(&id);
        self.forget(&id);
        // The consumer group has told each member to use its own first protocol, and its SyncGroup will name that one.
        let uses_selected = |member: &Member| member.protocols.first().map(|it| &it.name) == group.protocol.as_ref();
        let rebalance = rebalance || !group.members.values().all(uses_selected);
        if rebalance {
            // The rebalance elects a leader. Until then, the record shows that a rebalance is due (`load.rs`).
            group.leader = None;
        }
        out.records.push(group.record(|member| member.assignment.clone()));
        self.classic_groups.insert(id.clone(), group);
        self.with_classic(now, &id, out, |group, ctx| {
            for member in group.members.keys() {
                group.renew_session(ctx, member);
            }
            if rebalance {
                group.prepare_rebalance(ctx);
            }
        });
    }

    /// Returns true if the group's record fits in a batch of the offsets topic.
    pub(crate) fn classic_record_fits(&mut self, now: Timestamp, group: &ClassicGroup, out: &mut Decision) -> bool {
        let ctx = GroupContext { settings: &self.settings, timers: &mut self.timers, now, out };
        ctx.fits_in_batch(&group.record(|member| member.assignment.clone()))
    }
}

fn classic_member(member: &consumer::Member) -> Member {
    let classic = member.classic.clone().unwrap_or_default();
    let protocols = classic.supported_protocols.into_iter();
    Member {
        id: member.id.clone(),
        instance: member.instance.as_deref().map(str::to_owned),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        session_timeout_ms: classic.session_timeout_ms,
        protocols: protocols.map(|it| Protocol { name: it.name, metadata: it.metadata }).collect(),
        assignment: Bytes::new(),
        join: None,
        sync: None,
        is_new: false,
    }
}
