//! The history of each group: why it rebalanced, in plain words. It includes the reasons that clients give (KIP-800).
//! Kafka's `GroupMetadataManager` writes such information to the broker log.
//!
//! The history is kept only in memory and is lost when the coordinator moves. Three limits bound its size, no matter
//! what clients send: [`MAX_EVENTS`] per group, [`MAX_TEXT`] per string, and [`MAX_BYTES`] for all groups together.
//! A group's history ends when the group is deleted or expires.

use std::borrow::Cow;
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

/// The reason recorded when a new member joins.
pub(crate) const JOINED: Reason = Reason::new(Movement::Joined, "joined");
/// The reason recorded when a static member rejoins with a new member id.
pub(crate) const STATIC_MEMBER_RETURNED: Reason =
    Reason::new(Movement::Joined, "returned as a static member, with a new member id");
/// The reason recorded when a member leaves by itself.
pub(crate) const LEFT: Reason = Reason::new(Movement::Left, "left");
/// The reason for the removal of a member whose session expired.
pub(crate) const SESSION_EXPIRED: Reason =
    Reason::new(Movement::Vanished, "was removed: it sent no heartbeat within its session timeout");
/// The reason for the removal of a member that did not take part in a rebalance.
pub(crate) const NOT_REJOINED: Reason =
    Reason::new(Movement::Vanished, "was removed: it did not rejoin within the rebalance timeout");
/// The reason for the removal of a member that did not fetch its assignment.
pub(crate) const NOT_SYNCED: Reason =
    Reason::new(Movement::Vanished, "was removed: it sent no SyncGroup within the rebalance timeout");
/// The reason for the removal of a member that did not revoke its partitions in time.
pub(crate) const NOT_REVOKED: Reason =
    Reason::new(Movement::MissedPoll, "was removed: it did not revoke its partitions within the rebalance timeout");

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

/// Why a group changed.
#[derive(Clone, Debug)]
pub(crate) struct Reason {
    /// `None` if no member joined or left.
    pub movement: Option<Movement>,
    pub text: Cow<'static, str>,
}

impl Reason {
    pub(crate) const fn new(movement: Movement, text: &'static str) -> Self {
        Self { movement: Some(movement), text: Cow::Borrowed(text) }
    }

    /// Appends the reason that the client gave (KIP-800), if any.
    pub(crate) fn with_given(mut self, given: Option<&str>) -> Self {
        let Some(given) = given else { return self };
        // Java's consumer has no other way to say that it leaves after a missed poll.
        if self.movement == Some(Movement::Left) && given.contains("poll timeout") {
            self.movement = Some(Movement::MissedPoll);
        }
        Self { text: format!("{}: {given}", self.text).into(), ..self }
    }
}

impl<T: Into<Cow<'static, str>>> From<T> for Reason {
    fn from(text: T) -> Self {
        Self { movement: None, text: text.into() }
    }
}

/// An event in the history of a group.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The event as clients get it.
    pub(crate) event: GroupEvent,
    /// `None` if no member joined or left.
    pub(crate) movement: Option<Movement>,
}

/// The events of all groups of a coordinator.
#[derive(Debug)]
pub(crate) struct Histories {
    /// The events by sequence number, oldest first.
    events: BTreeMap<u64, (GroupId, Entry)>,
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
        let start = GroupEvent { timestamp: loaded, ..event(NO_MEMBER, reason).event };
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
    pub(crate) fn add(&mut self, at: Timestamp, events: Vec<(GroupId, Entry)>, deleted: Vec<GroupId>) {
        for group in std::mem::replace(&mut self.deleted, deleted) {
            for number in self.groups.remove(&group).unwrap_or_default() {
                self.remove(number);
            }
        }
        self.decision = self.next;
        for (group, mut entry) in events {
            entry.event.timestamp = at;
            self.bytes += size(&group, &entry.event);
            let numbers = self.groups.entry(group.clone()).or_default();
            numbers.push_back(self.next);
            let surplus = if numbers.len() > MAX_EVENTS { numbers.front().copied() } else { None };
            self.events.insert(self.next, (group, entry));
            self.next += 1;
            surplus.map(|number| self.remove(number));
            while self.bytes > MAX_BYTES {
                let Some(oldest) = self.events.keys().next().copied().and_then(|number| self.remove(number)) else {
                    break;
                };
                let reason = "earlier events were dropped to save memory";
                self.start = GroupEvent { timestamp: oldest.timestamp, ..event(NO_MEMBER, reason).event };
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
        is_below_limit
            .then_some(&self.start)
            .into_iter()
            .chain(events.map(|(_, entry)| &entry.event))
            .cloned()
            .collect()
    }

    /// Returns the events of a group after a time, oldest first.
    pub(crate) fn after(&self, group: &str, time: Timestamp) -> Vec<Entry> {
        let events = self.groups.get(group).into_iter().flatten().filter_map(|number| self.events.get(number));
        events.map(|(_, entry)| entry).filter(|entry| entry.event.timestamp > time).cloned().collect()
    }

    /// Removes and returns the event with this sequence number.
    fn remove(&mut self, number: u64) -> Option<GroupEvent> {
        let (group, Entry { event, .. }) = self.events.remove(&number)?;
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
pub(crate) fn event(member: [&str; 3], reason: impl Into<Reason>) -> Entry {
    let Reason { movement, text } = reason.into();
    let [member_id, client_id, client_host] = member.map(|text| cut(text, MAX_TEXT).to_owned());
    let reason = cut(&text, MAX_TEXT).to_owned();
    Entry { event: GroupEvent { member_id, client_id, client_host, reason, ..GroupEvent::default() }, movement }
}

impl Decision {
    /// Adds an event to the history of a group. The event is dropped if this decision's records cannot be written.
    pub(crate) fn explain(&mut self, group: &GroupId, member: [&str; 3], reason: impl Into<Reason>) {
        self.events.push((group.clone(), event(member, reason)));
    }
}

/// Adds the topics of a member's new subscription to an event. The event names the first [`MAX_TOPICS`] topics and only
/// counts the rest.
pub(crate) fn with_topics<'a>(mut entry: Entry, topics: impl IntoIterator<Item = &'a TopicName>) -> Entry {
    let mut topics = topics.into_iter();
    entry.event.topics = topics.by_ref().take(MAX_TOPICS).map(|topic| cut(topic, MAX_TEXT).to_owned()).collect();
    entry.event.more_topics = i32::try_from(topics.count()).unwrap_or(i32::MAX);
    entry
}
