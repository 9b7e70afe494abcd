//! Group coordination: membership, assignments and committed offsets (Kafka's `group-coordinator` module).
//!
//! [`Groups`] is the coordinator of one partition of `__consumer_offsets`. It is a state machine ([`Machine`]) that
//! reads no clock and sends nothing. It takes events, and returns records and effects. An effect is work for the
//! caller, such as a response to send. [`machine::Shard`] drives the state machine:
//!
//! 1. Load: replay the partition's records into a [`State`], then send [`Event::ClusterView`],
//!    [`Event::DeleteOrphanedOffsets`] and [`Event::Loaded`], once.
//! 2. Send each [`Request`] as [`Event::Request`] with a [`Token`]. The response comes as [`Effect::Response`] with the
//!    same token. It may come only after later events, because JoinGroup and SyncGroup wait for the other members.
//!    `calls.rs` lists the type of each request's reply.
//! 3. Carry out [`Effect::RefreshRegexes`] on a blocking thread and send back the event that [`RegexRefresh::run`]
//!    returns. Carry out [`Effect::ChangeShareState`] and send back the event of [`share::StateChange::done`].
//! 4. After each event, ask [`Groups::next_deadline`] when the next [`Event::Tick`] is due.
//! 5. Send [`Event::ClusterView`] when topics or group configurations change, [`Event::TopicsDeleted`] when topics are
//!    deleted, and [`Event::Expire`] periodically.
//!
//! `classic/` holds the classic protocol, `consumer/` the consumer protocol (KIP-848), and `offsets/` the committed
//! offsets. `share/` holds share groups (KIP-932), and `streams/` holds streams groups (KIP-1071). `modern/` has the
//! code that consumer, share and streams groups have in common. [`watch`] finds groups that are stuck, lose records or
//! keep rebalancing.
//!
//! Architecture invariant: an event must change each group at most once. Records are applied to the [`State`] only
//! after the event has been handled, so a second change would not see the first. If a change must be visible within the
//! same event, store it in a field of [`Groups`]. Those fields are soft state: they are kept only in memory.

mod calls;
mod classic;
pub mod consumer;
mod cost;
mod deleted_topics;
mod event;
mod history;
mod manage;
pub mod modern;
mod observe;
mod offsets;
pub mod protocol;
mod record;
pub mod records;
mod request;
mod response;
mod revert;
mod settings;
pub mod share;
mod state;
pub mod streams;
mod subscription;
#[cfg(test)]
mod tests;
mod timers;
mod used_topics;
pub mod watch;

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::own_logs::{NoLogs, OwnLogs};
use machine::{Call, EventContext, ExpiryClock, Machine, Outcome, Scope};
use model::Timestamp;

pub use calls::{Request, Response};
pub use consumer::RegexRefresh;
pub use event::*;
pub use history::GroupEvent;
use history::{Histories, NOT_REJOINED, NOT_SYNCED, SESSION_EXPIRED};
pub use observe::{
    Client, CountGroups, FindOwner, GroupCount, GroupsReport, ObserveGroups, ObservedGroup, ReportGroups, ReportedGroup,
};
pub use offsets::{CommittedOffset, LogStarts, LoweredOffset, Offsets, OverduePartitions};
pub use record::{BatchKind, Record, RecordError};
pub use request::*;
pub use response::*;
pub use settings::{ConsumerSettings, MigrationPolicy, Settings};
pub use state::{Group, State};
pub use subscription::Subscription;
use timers::{Timer, Timers};
use twox_hash::XxHash3_64;
pub use used_topics::{FindUsedTopics, UsedTopics};

/// A persistent ordered map: clones share their contents.
pub type Map<K, V> = rpds::RedBlackTreeMapSync<K, V>;
/// A `group.id`.
pub type GroupId = Arc<str>;
/// A member id.
pub type MemberId = Arc<str>;

/// The coordinator of one partition of `__consumer_offsets` (`GroupCoordinatorShard`, `GroupMetadataManager`).
///
/// Its fields exist only in memory: they are lost when the partition's leader changes, and rebuilt at
/// [`Event::Loaded`].
pub struct Groups {
    settings: Settings,
    cluster: Arc<ClusterView>,
    logs: Arc<dyn OwnLogs>,
    timers: Timers,
    /// Classic groups with members or pending members. Any other classic group exists only as its record in [`State`].
    classic_groups: BTreeMap<GroupId, Box<classic::ClassicGroup>>,
    consumer: consumer::SoftState,
    streams: streams::SoftState,
    topic_checks: modern::TopicChecks,
    share_changes: share::PendingChanges,
    history: Histories,
    /// The wall-clock time at which this coordinator finished loading its partition.
    loaded_at: Timestamp,
    expiry_clock: ExpiryClock,
    /// The groups that exist only because their offsets are kept beyond their retention.
    kept_groups: BTreeMap<GroupId, offsets::Kept>,
    /// The timer that fired in the last event. If the log rejects that event's records, the timer is set again.
    fired_timer: Option<(GroupId, Timer)>,
}

impl Groups {
    /// Creates the coordinator of a partition that is not loaded yet.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            cluster: Arc::default(),
            logs: Arc::new(NoLogs),
            timers: Timers::default(),
            classic_groups: BTreeMap::new(),
            consumer: consumer::SoftState::default(),
            streams: streams::SoftState::default(),
            topic_checks: modern::TopicChecks::default(),
            share_changes: share::PendingChanges::default(),
            history: Histories::new(Timestamp(0)),
            loaded_at: Timestamp(0),
            expiry_clock: ExpiryClock::default(),
            kept_groups: BTreeMap::new(),
            fired_timer: None,
        }
    }

    /// Lets the coordinator compare committed offsets with the logs of its node.
    #[must_use]
    pub fn with_logs(self, logs: Arc<dyn OwnLogs>) -> Self {
        Self { logs, ..self }
    }

    /// Applies the current `max.message.bytes` of the offsets topic.
    pub fn set_max_batch_bytes(&mut self, bytes: usize) {
        self.settings.max_batch_bytes = bytes;
    }

    /// Returns when the next [`Event::Tick`] is due, if no other event comes first. Any event can change the deadline.
    /// If it is in the past, a tick is due immediately.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.timers.next()
    }
}

/// Work that the caller must do after the event's records are committed.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a response.
    Response {
        /// The token of the request.
        to: Token,
        /// The response.
        body: Response,
    },
    /// Match regular expressions against the cluster's topics, on a thread that may block.
    RefreshRegexes(RegexRefresh),
    /// Ask the share coordinators to initialize or delete the state of a share group's partitions.
    ChangeShareState(share::StateChange),
    /// Log that these idle groups have lost offsets, because the budget for kept offsets is used up.
    ReportOverBudget(Vec<GroupId>),
    /// Log that a commit of this group was refused, because its records do not fit in one batch.
    ReportLargeCommit(GroupId),
    /// Log that these offsets of a group were lowered, because their records were lost.
    ReportLowered(GroupId, Vec<LoweredOffset>),
}

/// The records and effects of the event that is being handled.
#[derive(Debug)]
pub(crate) struct Decision {
    pub(crate) records: Vec<Record>,
    pub(crate) effects: Vec<Effect>,
    /// The entries to add to the groups' rebalance histories.
    pub(crate) events: Vec<(GroupId, history::Entry)>,
    /// The groups that are deleted, and whose histories end.
    pub(crate) deleted: Vec<GroupId>,
    /// The wall-clock time, for timestamps in records. Deadlines use the steady clock, which handlers receive as `now`.
    pub(crate) wall: Timestamp,
}

impl Decision {
    fn new(wall: Timestamp) -> Self {
        Self { records: vec![], effects: Vec::with_capacity(1), events: vec![], deleted: vec![], wall }
    }

    pub(crate) fn respond<C: Call<Request, Response>>(&mut self, to: ReplyTo<C>, reply: C::Reply) {
        self.effects.push(Effect::Response { to: to.into_inner(), body: C::response(reply) });
    }

    /// Handles a request that never has to wait for a later event.
    fn respond_with<C: Call<Request, Response>>(
        &mut self,
        to: Token,
        request: C,
        handle: impl FnOnce(C, &mut Self) -> C::Reply,
    ) {
        let reply = handle(request, self);
        self.respond(ReplyTo::<C>::new(to), reply);
    }
}

impl Machine for Groups {
    type State = State;
    type Event = Event;
    type Record = Record;
    type Effect = Effect;

    fn decide(&mut self, state: &State, at: EventContext, event: Event) -> Outcome<Self> {
        self.expiry_clock.observe(at);
        let mut out = Decision::new(at.wall);
        let atomic = matches!(event, Event::Request { .. } | Event::ShareStateChanged(_));
        let mut scope = scope(&event);
        self.fired_timer = None;
        self.share_changes.just_started = None;
        match event {
            Event::Request { to, request } => self.on_request(state, at.now, to, request, &mut out),
            Event::Loaded => self.on_loaded(state, at.now, &mut out),
            Event::Tick => {
                if let Some((group, timer)) = self.timers.pop_due(at.now) {
                    scope = if timer == Timer::Lowering { scope_of_offsets(&group) } else { scope_of(&group) };
                    self.fired_timer = Some((group.clone(), timer.clone()));
                    self.on_timer(state, at.now, group, timer, &mut out);
                }
            }
            Event::RegexesResolved(resolved) => self.on_regexes_resolved(state, resolved, &mut out),
            Event::ShareStateChanged(changed) => self.on_state_changed(state, changed, &mut out),
            Event::ClusterView(cluster) => {
                self.consumer.on_cluster_view(&self.cluster, &cluster);
                self.topic_checks.on_cluster_view(&self.cluster, &cluster);
                self.cluster = cluster;
            }
            Event::TopicsDeleted(topics) => {
                offsets::delete_topic_offsets(state, &topics, &mut out);
                share::forget_topics(state, topics.iter().map(|(_, id)| *id), &mut out);
            }
            Event::DeleteOrphanedOffsets => self.delete_orphans(state, &mut out),
            Event::Expire(log_starts) => {
                self.delete_orphans(state, &mut out);
                self.find_lost_offsets(state, at.now);
                self.topic_checks.retain_modern_groups(state);
                self.expire(state, &log_starts, &mut out);
            }
        }
        let Decision { records, effects, events, deleted, .. } = out;
        consumer::invariants::assert_epochs_rise(state, &records);
        self.update_kept_groups(&records);
        self.history.add(at.wall, events, deleted);
        Outcome { records, effects, atomic, scope }
    }

    fn on_append_rejected(&mut self, state: &State, at: EventContext, rejected: &[Record]) -> Vec<Effect> {
        self.revert_rejected(state, at, rejected)
    }

    fn is_query(event: &Event) -> bool {
        let Event::Request { request, .. } = event else { return false };
        match request {
            // A query sees only the records that have been replicated. An OffsetFetch with `require_stable` must see
            // transactional offsets as soon as they are written, even before they are replicated (KIP-447). So it
            // cannot be treated as a query.
            Request::OffsetFetch(fetch) => !fetch.require_stable,
            Request::DescribeGroup(_)
            | Request::ShareGroupDescribe(_)
            | Request::ShareGroupPartitions(_)
            | Request::ListGroups(_)
            | Request::ConsumerGroupDescribe(_)
            | Request::StreamsGroupDescribe(_)
            | Request::ObserveGroups(_)
            | Request::ReportGroups(_)
            | Request::FindOwner(_)
            | Request::FindUsedTopics(_)
            | Request::OverduePartitions(_)
            | Request::GroupHistory(_) => true,
            _ => false,
        }
    }

    /// Decides which responses must wait for a record that an earlier coordinator wrote. After loading, such a record
    /// may still be above the high watermark, and so may still be lost.
    ///
    /// A group's responses wait only for the records that give its members their partitions. If those records were
    /// lost, the next coordinator could make a different assignment under the same generation or epoch.
    ///
    /// No response waits for any other record. While the ISR is below `min.insync.replicas`, the high watermark does
    /// not advance, so the wait could be long. New consumers must be able to fetch their offsets even then.
    fn record_scope(record: &Record) -> Scope {
        match record {
            Record::GroupMetadata(key, _) => scope_of(&key.group),
            Record::ConsumerGroupCurrentMemberAssignment(key, _) => scope_of(&key.group_id),
            Record::StreamsGroupCurrentMemberAssignment(key, _) => scope_of(&key.group_id),
            _ => Scope::Independent,
        }
    }

    fn replay(state: &mut State, record: &Record) {
        state.replay(record);
    }
}

/// Returns the [`Scope`] of an event: the part of the state that it concerns. The event's responses wait until the
/// records in that scope are committed. A group's members and its offsets are separate scopes, so that heartbeats and
/// joins do not wait for offset commits to replicate.
fn scope(event: &Event) -> Scope {
    let request = match event {
        Event::Request { request, .. } => request,
        Event::RegexesResolved(resolved) => return scope_of(&resolved.group),
        Event::ShareStateChanged(changed) => return scope_of(&changed.change.group),
        Event::Expire(_) | Event::TopicsDeleted(_) | Event::DeleteOrphanedOffsets => return Scope::Independent,
        Event::Loaded | Event::Tick | Event::ClusterView(_) => return Scope::All,
    };
    match request {
        Request::JoinGroup(request) => scope_of(&request.group),
        Request::SyncGroup(request) => scope_of(&request.group),
        Request::Heartbeat(request) => scope_of(&request.group),
        Request::LeaveGroup(request) => scope_of(&request.group),
        Request::ConsumerGroupHeartbeat(request) => scope_of(&request.group),
        Request::StreamsGroupHeartbeat(request) => scope_of(&request.group),
        Request::DeleteGroup(DeleteGroup(group)) => scope_of(group),
        Request::ShareGroupHeartbeat(request) => scope_of(&request.group),
        Request::AlterShareGroupOffsets(request) => scope_of(&request.group),
        Request::DeleteShareGroupOffsets(request) => scope_of(&request.group),
        Request::OffsetCommit(request) => scope_of_offsets(&request.group),
        Request::TxnOffsetCommit(request) => scope_of_offsets(&request.group),
        Request::OffsetFetch(request) => scope_of_offsets(&request.group),
        // Any group may have offsets in the transaction, so ending the transaction affects all scopes.
        Request::EndTransaction(_) => Scope::All,
        Request::OffsetDelete(_)
        | Request::ShareGroupDescribe(_)
        | Request::ShareGroupPartitions(_)
        | Request::DescribeGroup(_)
        | Request::ListGroups(_)
        | Request::ConsumerGroupDescribe(_)
        | Request::StreamsGroupDescribe(_)
        | Request::CountGroups(_)
        | Request::ObserveGroups(_)
        | Request::ReportGroups(_)
        | Request::FindOwner(_)
        | Request::FindUsedTopics(_)
        | Request::OverduePartitions(_)
        | Request::GroupHistory(_) => Scope::Independent,
    }
}

fn scope_of(group: &str) -> Scope {
    Scope::Part(XxHash3_64::oneshot(group.as_bytes()))
}

fn scope_of_offsets(group: &str) -> Scope {
    const SEED: u64 = 1; // Keeps the scope of a group's offsets distinct from the scope of its members.
    Scope::Part(XxHash3_64::oneshot_with_seed(SEED, group.as_bytes()))
}

impl Groups {
    fn on_request(&mut self, state: &State, now: Timestamp, to: Token, request: Request, out: &mut Decision) {
        match request {
            Request::JoinGroup(request) => self.join_group(state, now, ReplyTo::new(to), request, out),
            Request::SyncGroup(request) => self.sync_group(state, now, ReplyTo::new(to), request, out),
            Request::Heartbeat(request) => {
                out.respond_with(to, request, |it, out| self.heartbeat(state, now, &it, out))
            }
            Request::LeaveGroup(request) => {
                out.respond_with(to, request, |it, out| self.leave_group(state, now, it, out))
            }
            Request::DescribeGroup(request) => out.respond_with(to, request, |it, _| self.describe(state, &it)),
            Request::ListGroups(request) => out.respond_with(to, request, |it, _| self.list(state, &it)),
            Request::DeleteGroup(DeleteGroup(id)) => self.on_delete_group(state, now, ReplyTo::new(to), &id, out),
            Request::ShareGroupHeartbeat(request) => {
                out.respond_with(to, request, |it, out| self.share_heartbeat(state, now, *it, out))
            }
            Request::ShareGroupDescribe(request) => {
                out.respond_with(to, request, |it, _| self.describe_share(state, &it.0))
            }
            Request::ShareGroupPartitions(request) => {
                out.respond_with(to, request, |it, _| self.share_partitions(state, &it.0))
            }
            Request::AlterShareGroupOffsets(request) => {
                self.alter_share_offsets(state, now, ReplyTo::new(to), request, out)
            }
            Request::DeleteShareGroupOffsets(request) => {
                self.delete_share_offsets(state, now, ReplyTo::new(to), request, out)
            }
            Request::OffsetCommit(request) => {
                out.respond_with(to, request, |it, out| self.offset_commit(state, now, it, out))
            }
            Request::TxnOffsetCommit(request) => {
                out.respond_with(to, request, |it, out| self.txn_offset_commit(state, it, out))
            }
            Request::EndTransaction(request) => out.respond_with(to, request, |it, out| {
                self.find_lost_offsets_of_transaction(state, now, it.producer.id);
                out.records.push(Record::EndTransaction(it.producer, it.commit, it.coordinator_epoch));
                model::ErrorCode::None
            }),
            Request::OffsetFetch(request) => {
                out.respond_with(to, request, |it, _| self.checked_offset_fetch(state, now, &it))
            }
            Request::OffsetDelete(request) => {
                out.respond_with(to, request, |it, out| self.offset_delete(state, it, out))
            }
            Request::ConsumerGroupHeartbeat(request) => {
                out.respond_with(to, request, |it, out| self.consumer_heartbeat(state, now, *it, out))
            }
            Request::ConsumerGroupDescribe(request) => {
                out.respond_with(to, request, |it, _| self.describe_consumer(state, &it.0))
            }
            Request::StreamsGroupHeartbeat(request) => {
                out.respond_with(to, request, |it, out| self.streams_heartbeat(state, now, *it, out))
            }
            Request::StreamsGroupDescribe(request) => {
                out.respond_with(to, request, |it, _| self.describe_streams(state, &it.0))
            }
            Request::GroupHistory(request) => out.respond_with(to, request, |it, _| self.history.of(&it.0)),
            Request::CountGroups(request) => out.respond_with(to, request, |it, _| GroupCount {
                exists: state.group(&it.0).is_some(),
                groups: state.groups.size().saturating_sub(self.kept_groups.len()),
            }),
            Request::ObserveGroups(request) => out.respond_with(to, request, |it, _| self.observe(state, it.0)),
            Request::ReportGroups(request) => out.respond_with(to, request, |_, _| self.report(state)),
            Request::FindOwner(request) => out.respond_with(to, request, |it, _| self.find_owner(state, &it)),
            Request::FindUsedTopics(request) => out.respond_with(to, request, |_, _| self.used_topics(state)),
            Request::OverduePartitions(request) => out.respond_with(to, request, |_, _| self.overdue_partitions(state)),
        }
    }

    /// Deletes the committed offsets and the share group entries that still refer to recently deleted topics.
    fn delete_orphans(&self, state: &State, out: &mut Decision) {
        offsets::delete_orphaned_offsets(state, &self.cluster, out);
        share::forget_topics(state, self.cluster.deleted_topics(), out);
    }

    /// Handles a timer that is due.
    fn on_timer(&mut self, state: &State, now: Timestamp, group: GroupId, timer: Timer, out: &mut Decision) {
        match (state.group(&group), timer) {
            (_, Timer::Lowering) => self.lower_offsets(state, &group, out),
            (Some(Group::Streams(streams)), timer) => self.on_streams_timer(&group, streams, &timer, out),
            (_, Timer::Join) => self.on_join_deadline(now, &group, out),
            (_, Timer::Sync) => self.on_sync_deadline(now, &group, out),
            (None | Some(Group::Classic(_)), Timer::Session(member)) => {
                self.on_session_deadline(now, &group, &member, out);
            }
            (Some(Group::Consumer(_)), Timer::Session(member)) => {
                self.on_member_deadline(state, now, &group, &member, SESSION_EXPIRED, out);
            }
            (Some(Group::Share(share)), Timer::Session(member)) => {
                self.on_share_session_deadline(&group, share, &member, out);
            }
            (_, Timer::ShareState) => self.on_state_change_deadline(&group, out),
            (None | Some(Group::Classic(_) | Group::Share(_)), Timer::Revocation(_)) => {}
            (Some(Group::Consumer(_)), Timer::Revocation(member)) => {
                self.on_revocation_deadline(state, now, &group, &member, out);
            }
            (_, Timer::Rejoin(member)) => self.on_member_deadline(state, now, &group, &member, NOT_REJOINED, out),
            (_, Timer::Resync(member)) => self.on_member_deadline(state, now, &group, &member, NOT_SYNCED, out),
        }
    }

    /// Starts the sessions of all members after the partition was loaded.
    fn on_loaded(&mut self, state: &State, now: Timestamp, out: &mut Decision) {
        self.history = Histories::new(out.wall);
        self.loaded_at = out.wall;
        for (id, group) in &state.groups {
            match group {
                Group::Classic(saved) => self.load_classic_group(now, id, saved, out),
                Group::Share(group) => self.load_share_group(now, id, group),
                Group::Consumer(group) => self.load_consumer_group(now, id, group),
                Group::Streams(group) => self.load_streams_group(now, id, group),
            }
        }
        self.find_kept_groups(state);
        self.find_lost_offsets(state, now);
    }
}
