//! Planned changes of a leader: preferred elections, and reassignments that remove the leader at once.
//!
//! A leader acknowledges acks=1 before its followers have the record, so its successor could lack acknowledged records.
//! The controller therefore announces the change first, and makes it when the leader is *drained*: its ISR has every
//! record that it has acknowledged.
//!
//! 1. The controller remembers the announcement, and writes a record that changes nothing in the leader's registration.
//!    That record only makes the leader send its next heartbeat at once.
//! 2. Each heartbeat response lists the announcements. From then on, the leader answers acks=1 only when its ISR has
//!    the record (`replicas/planned_handovers.rs`).
//! 3. The leader's heartbeats list the announcements for which it is drained.
//! 4. The controller writes the change. If the leader is not drained within [`HANDOVER_WAIT_MS`], a requested change
//!    goes ahead, and an automatic one is put off.
//!
//! The leader must not acknowledge on its own between steps 3 and 4. It cannot, because the controller relies on step 3
//! only while it still lists the announcement. And a response that omits an announcement names a metadata offset, which
//! the leader applies before it acknowledges on its own again. By then it knows whether it was replaced.
//!
//! Announcements are kept only in memory. A new active controller lists none, which ends those of its predecessor.

use std::collections::BTreeMap;

use machine::EventContext;
use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Record};
use model::{BrokerEpoch, HANDOVER_WAIT_MS, LeaderEpoch, NodeId, Offset, PartitionIndex, Timestamp, TopicId};

use crate::brokers::{change_of, check_epoch};
use crate::partition_change::SAME_LEADER;
use crate::{Controller, Decision, Event, Reply};

/// How often a planned change is tried again while it waits.
pub const HANDOVER_CHECK_MS: i64 = 25;
/// An announcement ends after this time if the leader has not changed. It must outlast the wait of its change.
const ANNOUNCEMENT_MS: i64 = HANDOVER_WAIT_MS + 1_000;

type Key = (TopicId, PartitionIndex);

/// Announced changes of leaders: for each partition, the metadata offset at which its change was announced.
pub type Announced = BTreeMap<Key, Offset>;

/// The announced changes for which a leader is drained. An Ottla broker adds this report to each heartbeat.
#[derive(Clone, Debug, PartialEq)]
pub struct DrainedPartitions {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
    /// The changes.
    pub drained: Announced,
}

/// The announcements of the active controller.
#[derive(Default)]
pub(crate) struct Handovers {
    announcements: BTreeMap<Key, Announcement>,
    /// The brokers whose heartbeats have a [`DrainedPartitions`]. Those of Apache Kafka have none.
    reporters: BTreeMap<NodeId, BrokerEpoch>,
}

struct Announcement {
    leader: NodeId,
    leader_epoch: LeaderEpoch,
    offset: Offset,
    ends_at: Timestamp,
    is_drained: bool,
}

impl Handovers {
    /// Ends the announcements that are too old, and those whose partition has changed its leader.
    fn expire(&mut self, image: &Image, now: Timestamp) {
        self.announcements.retain(|key, announcement| {
            let has_same_leader = find(image, *key).is_some_and(|it| it.leader_epoch == announcement.leader_epoch);
            has_same_leader && now < announcement.ends_at
        });
    }
}

impl Controller {
    /// Processes a request that may replace running leaders. If one of them is not drained, nothing of the request is
    /// carried out, and the reply is [`Reply::AwaitsHandovers`].
    pub(crate) fn decide_planned(&mut self, image: &Image, at: EventContext, event: Event) -> Decision {
        let mut decision = self.decide_event(image, at, event);
        let mut announcing = Vec::new();
        let undrained = self.take_undrained(image, at, &mut decision.records, &mut announcing);
        if undrained == 0 { decision } else { Decision::of(announcing, Reply::AwaitsHandovers) }
    }

    /// Removes the `planned` records that would replace a leader which is not drained, and returns their number.
    /// Announces those changes, and adds the records that this takes to `announcing`.
    pub(crate) fn take_undrained(
        &mut self,
        image: &Image,
        at: EventContext,
        planned: &mut Vec<Record>,
        announcing: &mut Vec<Record>,
    ) -> usize {
        self.handovers.expire(image, at.now);
        let before = planned.len();
        let mut to_wake = BTreeMap::new();
        planned.retain(|record| {
            let Record::PartitionChange(change) = record else { return true };
            let Some(partition) = self.leader_to_drain(image, change) else { return true };
            let key = (change.topic_id, change.partition_id);
            let announcement = self.handovers.announcements.entry(key).or_insert_with(|| {
                to_wake.extend(image.brokers.get_key_value(&partition.leader));
                Announcement {
                    leader: partition.leader,
                    leader_epoch: partition.leader_epoch,
                    offset: at.next,
                    ends_at: at.now.plus_ms(ANNOUNCEMENT_MS),
                    is_drained: false,
                }
            });
            announcement.is_drained
        });
        announcing.extend(to_wake.into_values().map(|broker| Record::from(change_of(broker))));
        before - planned.len()
    }

    /// Returns the partition of `change`, if the change replaces a leader that can be drained.
    fn leader_to_drain<'a>(&self, image: &'a Image, change: &PartitionChangeRecord) -> Option<&'a Partition> {
        let partition = find(image, (change.topic_id, change.partition_id))?;
        if change.leader == SAME_LEADER || change.leader == partition.leader {
            return None;
        }
        let leader = image.brokers.get(&partition.leader)?;
        let is_reporter = self.handovers.reporters.get(&partition.leader) == Some(&leader.broker_epoch);
        // A new active controller cannot tell what a broker runs until its first heartbeat.
        let is_unknown = !self.sessions.has_sent_heartbeat(partition.leader);
        (is_reporter || is_unknown).then_some(partition)
    }

    /// Notes for which changes a leader is drained, and replies with all changes that are announced to it.
    pub(crate) fn note_drained(&mut self, image: &Image, at: EventContext, report: &DrainedPartitions) -> Decision {
        self.handovers.expire(image, at.now);
        let mut announced = Announced::new();
        if check_epoch(image, report.broker, report.epoch).is_ok() {
            self.handovers.reporters.insert(report.broker, report.epoch);
            for (key, announcement) in &mut self.handovers.announcements {
                if announcement.leader == report.broker {
                    announcement.is_drained = report.drained.get(key) == Some(&announcement.offset);
                    announced.insert(*key, announcement.offset);
                }
            }
        }
        Decision::reply(Reply::Handovers { announced, metadata_offset: at.next.plus(-1) })
    }
}

fn find(image: &Image, (topic, index): Key) -> Option<&Partition> {
    image.topic_by_id(topic)?.partitions.get(&index)
}
