//! Queries that the broker uses to monitor its groups and to limit their number.

use model::{PartitionIndex, Timestamp, TopicName, TopicPartition};

use crate::history::Entry;
use crate::modern::{GroupMember, Membership};
use crate::offsets::ByTopic;
use crate::protocol::ConsumerProtocolAssignment;
use crate::streams::tasks::{Role, TaskId};
use crate::{CommittedOffset, Group, GroupId, Groups, Map, State, Subscription};

/// Asks whether a group exists, and how many groups its coordinator has.
#[derive(Clone, Debug, PartialEq)]
pub struct CountGroups(pub String);

/// The reply to [`CountGroups`]. It includes groups whose records are not committed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupCount {
    /// True if the group exists.
    pub exists: bool,
    /// The number of groups, except those that exist only because their offsets are kept beyond their retention.
    pub groups: usize,
}

/// Asks for the committed offsets of a coordinator's groups.
#[derive(Clone, Debug, PartialEq)]
pub struct ReportGroups;

/// The reply to [`ReportGroups`]. It does not cover share groups, which have no committed offsets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupsReport {
    /// The groups, except for the leftovers.
    pub groups: Vec<ReportedGroup>,
    /// The number of groups that ran only once, and have been idle for longer than Kafka's retention.
    pub leftovers: usize,
}

/// A group as the metrics need it.
#[derive(Clone, Debug, PartialEq)]
pub struct ReportedGroup {
    /// The group id.
    pub id: GroupId,
    /// The number of members.
    pub members: usize,
    /// The committed offsets.
    pub offsets: ByTopic<CommittedOffset>,
}

/// Asks for the groups of a coordinator, except for the [leftovers](GroupsReport::leftovers). The reply includes only
/// the events after the given time.
#[derive(Clone, Debug, PartialEq)]
pub struct ObserveGroups(pub Timestamp);

/// A group as [`crate::watch`] needs it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedGroup {
    /// The group id.
    pub id: GroupId,
    /// The members.
    pub members: Vec<Client>,
    /// The generation, or the group epoch.
    pub epoch: i32,
    /// The shortest rebalance timeout of the members. Consumers send their `max.poll.interval.ms`.
    pub rebalance_timeout_ms: Option<i32>,
    /// The committed offsets. If the group has members, only the topics that they subscribe to are included.
    pub offsets: Vec<(TopicName, Map<PartitionIndex, CommittedOffset>)>,
    /// The partitions that the group should read; `None` if that is unknown, as for consumers that assign their own.
    pub subscription: Option<Box<Subscription>>,
    /// True if an open transaction contains offsets of the group.
    pub has_pending_offsets: bool,
    /// The recent events, oldest first.
    pub events: Vec<Entry>,
    /// The wall-clock time at which this broker became the coordinator. An earlier commit was made elsewhere.
    pub coordinated_since: Timestamp,
}

/// Identifies a client across rejoins: unlike the member id, these fields stay the same when it leaves and joins again.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client {
    /// The `client.id`.
    pub id: String,
    /// The address.
    pub host: String,
}

/// Asks for the member of a group to which a partition is assigned.
#[derive(Clone, Debug, PartialEq)]
pub struct FindOwner(pub GroupId, pub TopicPartition);

impl Client {
    pub(crate) fn new(id: &str, host: &str) -> Self {
        const MAX_BYTES: usize = 200;
        Self { id: model::cut(id, MAX_BYTES).to_owned(), host: host.trim_start_matches('/').to_owned() }
    }

    fn of_member([_, id, host]: [&str; 3]) -> Self {
        Self::new(id, host)
    }
}

impl ObservedGroup {
    /// Removes the offsets that a mirror keeps copying from its source cluster. A copied offset lags behind the group's
    /// real position in the source cluster. It may lie below the log start offset here, although the group has long
    /// since read those records in the source cluster. The group would then wrongly seem to have lost records.
    pub fn drop_copied_offsets(&mut self, is_mirrored: impl Fn(&TopicName) -> bool) {
        for (topic, partitions) in &mut self.offsets {
            if !is_mirrored(topic) {
                continue;
            }
            for (index, offset) in &partitions.clone() {
                if offset.is_copy {
                    partitions.remove_mut(index);
                }
            }
        }
    }

    fn add_member(&mut self, names: [&str; 3], rebalance_timeout_ms: i32) {
        self.members.push(Client::of_member(names));
        if rebalance_timeout_ms > 0 && self.rebalance_timeout_ms.is_none_or(|known| rebalance_timeout_ms < known) {
            self.rebalance_timeout_ms = Some(rebalance_timeout_ms);
        }
    }

    fn add_members<M: GroupMember, T>(&mut self, group: &Membership<M, T>) {
        self.epoch = group.epoch;
        for member in group.members() {
            self.add_member(member.names(), member.rebalance_timeout_ms());
        }
    }
}

impl Groups {
    pub(crate) fn observe(&self, state: &State, events_after: Timestamp) -> Vec<ObservedGroup> {
        let watched = state.groups.iter().filter(|(id, _)| !self.is_leftover(id));
        watched.map(|(id, group)| self.observe_group(state, id, group, events_after)).collect()
    }

    pub(crate) fn report(&self, state: &State) -> GroupsReport {
        let mut report = GroupsReport::default();
        for (id, group) in &state.groups {
            if self.is_leftover(id) {
                report.leftovers += 1;
                continue;
            }
            let members = match group {
                Group::Share(_) => continue,
                Group::Classic(_) => self.classic_group(id).map_or(0, |classic| classic.members.len()),
                Group::Consumer(group) => group.len(),
                Group::Streams(group) => group.len(),
            };
            let offsets = state.offsets.of_group(id).cloned().unwrap_or_default();
            report.groups.push(ReportedGroup { id: id.clone(), members, offsets });
        }
        report
    }

    fn observe_group(&self, state: &State, id: &GroupId, group: &Group, events_after: Timestamp) -> ObservedGroup {
        let events = self.history.after(id, events_after);
        let has_pending_offsets = state.offsets.has_open(id);
        let mut observed = ObservedGroup { id: id.clone(), has_pending_offsets, events, ..ObservedGroup::default() };
        observed.coordinated_since = self.loaded_at;
        observed.subscription = self.subscription(state, id, group).map(Box::new);
        match (self.classic_group(id), group) {
            (Some(classic), _) => {
                observed.epoch = classic.generation;
                for member in classic.members.values() {
                    let names = [&*member.id, &member.client_id, &member.client_host];
                    observed.add_member(names, member.rebalance_timeout_ms);
                }
            }
            (None, Group::Classic(saved)) => observed.epoch = saved.generation,
            (None, Group::Consumer(group)) => observed.add_members(group),
            (None, Group::Share(group)) => observed.add_members(group),
            (None, Group::Streams(group)) => observed.add_members(group),
        }
        for (topic, partitions) in state.offsets.of_group(id).into_iter().flatten() {
            if observed.members.is_empty() || self.is_subscribed(id, group, topic) {
                observed.offsets.push((topic.clone(), partitions.clone()));
            }
        }
        observed
    }

    pub(crate) fn find_owner(&self, state: &State, FindOwner(id, at): &FindOwner) -> Option<Client> {
        match state.group(id)? {
            Group::Classic(_) => {
                let owner = self.classic_group(id)?.members.values().find(|member| {
                    ConsumerProtocolAssignment::partitions_of(&member.assignment)
                        .unwrap_or_default()
                        .iter()
                        .any(|assigned| assigned.topic == at.topic && assigned.partitions.contains(&at.partition))
                })?;
                Some(Client::new(&owner.client_id, &owner.client_host))
            }
            Group::Consumer(group) => {
                let topic = self.cluster.topic(&at.topic)?.id;
                let has = |partitions| crate::consumer::partitions::epoch_of(partitions, topic, at.partition).is_some();
                let owner = group.members().find(|member| has(&member.assigned) || has(&member.revoking))?;
                Some(Client::of_member(owner.names()))
            }
            Group::Streams(group) => {
                let subtopology = group.reader_of(&at.topic)?.clone();
                let task = (Role::Active, TaskId { subtopology, partition: at.partition });
                let mut members = group.members();
                let owner = members.find(|it| it.assigned.contains_key(&task) || it.revoking.contains_key(&task))?;
                Some(Client::of_member(owner.names()))
            }
            Group::Share(_) => None,
        }
    }
}
