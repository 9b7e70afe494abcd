//! The history of each group: why it rebalanced, in plain words. It includes the reasons that clients give (KIP-800).
//! Kafka's `GroupMetadataManager` writes such information to the broker log.
//!
//! The history is kept only in memory and is lost when the coordinator moves. Three limits bound its size, no matter
//! what clients send: [`MAX_EVENTS`] per group, [`MAX_TEXT`] per string, and [`MAX_BYTES`] for all groups together.
//! A group's history ends when the group is deleted or expires.

use std::collections::{BTreeMap, VecDeque};

use model::{Timestamp, TopicName, cut};
pub use wire::own_fields::GroupEvent;

use crate::{Decision, GroupId};

/// The maximum number of events of a group.
const MAX_EVENTS: usize = 50;
/// The maximum length of a string in an event, in bytes. Longer strings are truncated.
const MAX_TEXT: usize = 400;
/// The maximum size of all events of a coordinator, in bytes.
const MAX_BYTES: usize = 1 << 20;
/// The approximate size of an event without its strings, in bytes.
const EVENT_BYTES: usize = 250;
/// The maximum number of topics listed in an event.
const MAX_TOPICS: usize = 5;

/// The reason for the removal of a member whose session expired.
pub(crate) const SESSION_EXPIRED: &str = "was removed: it sent no heartbeat within its session timeout";
/// The reason for the removal of a member that did not take part in a rebalance.
pub(crate) const NOT_REJOINED: &str = "was removed: it did not rejoin within the rebalance timeout";
/// The reason for the removal of a member that did not fetch its assignment.
pub(crate) const NOT_SYNCED: &str = "was removed: it sent no SyncGroup within the rebalance timeout";

/// The reason for the removal of a member that did not revoke its partitions in time.
pub(crate) const NOT_REVOKED: &str = "was removed: it did not revoke its partitions within the rebalance timeout";
/// The reason recorded when a static member rejoins with a new member id.
pub(crate) const STATIC_MEMBER_RETURNED: &str = "returned as a static member, with a new member id";

/// The placeholder member for events that no member caused.
pub(crate) const NO_MEMBER: [&str; 3] = [""; 3];

/// How a member joined or left its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Movement {
    Joined,
    /// The member left, and did not give a poll timeout as the reason.
    Left,
    /// The member's session expired, or it did not rejoin or fetch its assignment in time.
    Vanished,
    /// The member was alive, but did not poll within `max.poll.interval.ms`.
    MissedPoll,
}

impl Movement {
    /// Returns `None` for an event in which no member joined or left.
    pub(crate) fn of(event: &GroupEvent) -> Option<Self> {
        /// Java's consumer includes this text in its reason for leaving after a missed poll (KIP-800).
        const POLL_TIMEOUT: &str = "poll timeout";
        match event.reason.as_str() {
            NOT_REVOKED => Some(Self::MissedPoll),
            SESSION_EXPIRED | NOT_REJOINED | NOT_SYNCED => Some(Self::Vanished),
            reason if reason.starts_with("left") && reason.contains(POLL_TIMEOUT) => Some(Self::MissedPoll),
            reason if reason.starts_with("left") => Some(Self::Left),
            reason if reason.starts_with("joined") || reason.starts_with(STATIC_MEMBER_RETURNED) => Some(Self::Joined),
            _ => None,
        }
    }
}

/// The events of all groups of a coordinator.
#[derive(Debug)]
pub(crate) struct Histories {
    /// The events by sequence number, oldest first.
    events: BTreeMap<u64, (GroupId, GroupEvent)>,
    /// The sequence numbers of each group's events, oldest first.
    groups: BTreeMap<GroupId, VecDeque<u64>>,
    /// The sequence number of the next event.
    next: u64,
    /// The sequence number of the first event of the latest [`Decision`] (the coordinator's output for one input).
    /// [`Self::revert`] removes that event and all later ones.
    decision: u64,
    /// The groups that the latest [`Decision`] has deleted. Their events are kept until the next decision, because the
    /// deletion may still be reverted.
    deleted: Vec<GroupId>,
    /// The size of all events in bytes.
    bytes: usize,
    /// The entry that says when the recorded history starts and why earlier events are missing. All groups share it.
    start: GroupEvent,
}

impl Histories {
    /// Starts the histories of a coordinator that was loaded at this time.
    pub(crate) fn new(loaded: Timestamp) -> Self {
        let reason = "this broker became the coordinator of the group; earlier events are not known";
        let start = GroupEvent { timestamp: loaded, ..event(NO_MEMBER, reason) };
        Self {
            events: BTreeMap::new(),
            groups: BTreeMap::new(),
            next: 0,
            decision: 0,
            deleted: Vec::new(),
            bytes: 0,
            start,
        }
    }

    /// Adds the events of a [`Decision`], and drops the oldest events if a limit is exceeded. `deleted` has the groups
    /// that the decision deletes.
    pub(crate) fn add(&mut self, at: Timestamp, events: Vec<(GroupId, GroupEvent)>, deleted: Vec<GroupId>) {
        for group in std::mem::replace(&mut self.deleted, deleted) {
            for number in self.groups.remove(&group).unwrap_or_default() {
                self.remove(number);
            }
        }
        self.decision = self.next;
        for (group, event) in events {
            self.bytes += size(&group, &event);
            let numbers = self.groups.entry(group.clone()).or_default();
            numbers.push_back(self.next);
            let surplus = if numbers.len() > MAX_EVENTS { numbers.front().copied() } else { None };
            self.events.insert(self.next, (group, GroupEvent { timestamp: at, ..event }));
            self.next += 1;
            surplus.map(|number| self.remove(number));
            while self.bytes > MAX_BYTES {
                let Some(oldest) = self.events.keys().next().copied().and_then(|number| self.remove(number)) else {
                    break;
                };
                let reason = "earlier events were dropped to save memory";
                self.start = GroupEvent { timestamp: oldest.timestamp, ..self::event(NO_MEMBER, reason) };
            }
        }
    }

    /// Removes the events of the latest [`Decision`]. Called when its records cannot be written to
    /// `__consumer_offsets`.
    pub(crate) fn revert(&mut self) {
        self.deleted.clear();
        while let Some(number) = self.events.keys().next_back().copied().filter(|number| *number >= self.decision) {
            self.remove(number);
        }
    }

    /// Returns the events of a group, oldest first. Unless the group has reached [`MAX_EVENTS`], the events are
    /// preceded by an entry that marks the start of the recorded history.
    pub(crate) fn of(&self, group: &str) -> Vec<GroupEvent> {
        let numbers = self.groups.get(group);
        let events = numbers.into_iter().flatten().filter_map(|number| self.events.get(number));
        let is_below_limit = numbers.is_none_or(|numbers| numbers.len() < MAX_EVENTS);
        is_below_limit.then_some(&self.start).into_iter().chain(events.map(|(_, event)| event)).cloned().collect()
    }

    /// Returns the events of a group after a time, oldest first.
    pub(crate) fn after(&self, group: &str, time: Timestamp) -> Vec<GroupEvent> {
        let events = self.groups.get(group).into_iter().flatten().filter_map(|number| self.events.get(number));
        events.map(|(_, event)| event).filter(|event| event.timestamp > time).cloned().collect()
    }

    /// Removes and returns the event with this sequence number.
    fn remove(&mut self, number: u64) -> Option<GroupEvent> {
        let (group, event) = self.events.remove(&number)?;
        self.bytes -= size(&group, &event);
        if let Some(numbers) = self.groups.get_mut(&group) {
            numbers.retain(|it| *it != number);
            if numbers.is_empty() {
                self.groups.remove(&group);
            }
        }
        Some(event)
    }
}

fn size(group: &GroupId, event: &GroupEvent) -> usize {
    let texts = [&event.member_id, &event.client_id, &event.client_host, &event.reason];
    EVENT_BYTES + group.len() + texts.into_iter().chain(&event.topics).map(String::len).sum::<usize>()
}

/// Creates an event. `member` holds the member id, the `client.id` and the address. The timestamp is set when the event
/// is added to the history.
pub(crate) fn event(member: [&str; 3], reason: &str) -> GroupEvent {
    let [member_id, client_id, client_host] = member.map(|text| cut(text, MAX_TEXT).to_owned());
    GroupEvent { member_id, client_id, client_host, reason: cut(reason, MAX_TEXT).to_owned(), ..GroupEvent::default() }
}

impl Decision {
    /// Adds an event to the history of a group. The event is dropped if this decision's records cannot be written.
    pub(crate) fn explain(&mut self, group: &GroupId, member: [&str; 3], reason: &str) {
        self.events.push((group.clone(), event(member, reason)));
    }
}

/// Appends the client's reason, if any, to `text`.
pub(crate) fn with_reason(text: &str, given: Option<&str>) -> String {
    given.map_or_else(|| text.to_owned(), |given| format!("{text}: {given}"))
}

/// Adds the topics of a member's new subscription to an event. The event names the first [`MAX_TOPICS`] topics and only
/// counts the rest.
pub(crate) fn with_topics<'a>(event: GroupEvent, topics: impl IntoIterator<Item = &'a TopicName>) -> GroupEvent {
    let mut topics = topics.into_iter();
    let names = topics.by_ref().take(MAX_TOPICS).map(|topic| cut(topic, MAX_TEXT).to_owned()).collect();
    GroupEvent { topics: names, more_topics: i32::try_from(topics.count()).unwrap_or(i32::MAX), ..event }
}
