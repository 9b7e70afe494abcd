//! Removes a broker from its partitions before its session expires, if the broker hangs or has lost its power or its
//! network.
//!
//! Brokers ping all controllers. A broker counts as *silent* if a majority of the voters, and at least two, have missed
//! its pings. So a controller that is itself slow or cut off removes nobody. There are two cases in which a silent
//! broker stays in an ISR until its session expires:
//!
//! - Without it, the ISR would have too few replicas on brokers that still ping ([`may_leave_isr_early`]).
//! - It leads the partition, and its pings have reported that the topic gets acks=1 writes (`replication::lease`). A
//!   new leader might lack records that the broker has acknowledged.
//!
//! The broker is removed from all other ISRs. If it stays in no ISR at all, it is fenced.

use machine::EventContext;
use metadata::{Image, Partition, Record};
use model::{BrokerEpoch, NodeId, TopicId, may_leave_isr_early};

use super::State;
use crate::draft::Draft;
use crate::elections::after_broker_change;
use crate::partition_change::BrokerChange;
use crate::sessions::Elapsed;
use crate::{Controller, Decision, Reply, invariants};

/// A broker whose pings the active controller misses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilentBroker {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch of the incarnation that sent the pings.
    pub epoch: BrokerEpoch,
    /// How long a majority of the voters have missed the pings; 0 if no majority misses them.
    pub silent_ms: i64,
    /// The topics for which the broker acknowledges records without waiting for its followers. The id zero stands for
    /// all topics.
    pub claims: Vec<TopicId>,
}

impl SilentBroker {
    pub(crate) fn has_claimed(&self, topic: TopicId) -> bool {
        self.claims.contains(&topic) || self.claims.contains(&TopicId::ZERO)
    }
}

impl Controller {
    pub(crate) fn silent_brokers(&mut self, image: &Image, at: EventContext, silent: &[SilentBroker]) -> Decision {
        let now = self.sessions.advance(image, at.now);
        let mut draft = Draft::new(image);
        let mut notices = Vec::new();
        for report in silent {
            if !self.is_due_for_removal(image, now, report, silent.len()) {
                continue;
            }
            let (image, records) = draft.next_step();
            let outcome = match self.remove_silent(image, report, silent, records) {
                0 => "it is fenced".to_owned(),
                kept => format!(
                    "it leaves the ISRs, except in {kept} partitions that have too few other replicas, or acks=1"
                ),
            };
            notices.push(format!(
                "most controllers have not heard from broker {} for {} ms; {outcome}",
                report.broker, report.silent_ms
            ));
            if let Some(session) = self.sessions.get_mut(report.broker) {
                session.liveness.state = State::Silent { missed: silent.len() };
            }
        }
        if cfg!(debug_assertions) && !notices.is_empty() {
            let (after, _) = draft.next_step();
            invariants::assert_early_removals(image, after, silent);
        }
        Decision::of(draft.into_records(), Reply::Healed(notices))
    }

    fn is_due_for_removal(&mut self, image: &Image, now: Elapsed, report: &SilentBroker, missed: usize) -> bool {
        let Some(timeout_ms) = self.config.node.broker_silence_timeout_ms() else { return false };
        let Some(session) = self.sessions.get_mut(report.broker) else { return false };
        if session.epoch != report.epoch || !image.is_active(report.broker) {
            return false;
        }
        let is_new = match session.liveness.state {
            // If another missing broker has come back, more ISRs may now be able to do without this one.
            State::Silent { missed: before } => missed < before,
            _ => session.last_heartbeat().is_none_or(|at| now - at >= timeout_ms),
        };
        is_new && report.silent_ms >= timeout_ms
    }

    /// Removes a broker whose pings have stopped from each ISR that it can safely leave. Returns the number of ISRs in
    /// which the broker stays. If that number is zero, the broker is also fenced.
    fn remove_silent(
        &mut self,
        image: &Image,
        report: &SilentBroker,
        silent: &[SilentBroker],
        records: &mut Vec<Record>,
    ) -> usize {
        let id = report.broker;
        let is_heard = |replica: &&NodeId| image.is_active(**replica) && silent.iter().all(|it| it.broker != **replica);
        let heard_in_sync = |partition: &Partition| partition.isr.iter().filter(is_heard).count();
        let defaults = self.effective_config.election_defaults(image);
        let mut kept = 0;
        for topic in image.topics() {
            let is_claimed = report.has_claimed(topic.id);
            let mut settings = None;
            for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.isr.contains(&id)) {
                let settings = *settings.get_or_insert_with(|| defaults.for_topic(image, topic));
                let (min_isr, _) = settings;
                if !may_leave_isr_early(heard_in_sync(partition), min_isr) || (is_claimed && partition.leader == id) {
                    kept += 1;
                    continue;
                }
                let change = after_broker_change(image, &self.sessions, BrokerChange::Removed(id), settings, partition);
                records.extend(change.record(topic.id, *index).map(Record::from));
            }
        }
        if kept == 0
            && let Some(broker) = image.brokers.get(&id)
        {
            records.push(crate::brokers::fencing_of(broker));
        }
        kept
    }
}
