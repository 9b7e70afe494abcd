//! Elects the most complete replica of a partition that has no in-sync or eligible replica left to elect (the unclean
//! recovery of KIP-966).
//!
//! After an outage, any replica may have lost records, so the metadata no longer shows which one is safe to elect.
//! Brokers therefore report the logs of leaderless partitions with their heartbeats, and the controller compares them.
//! If a replica's broker cannot report, for example because it runs Apache Kafka, `partition_change.rs` elects by
//! Kafka's rules instead.
//!
//! For example, a partition has the replicas 1, 2 and 3, and `min.insync.replicas` is 2. All three brokers lose power:
//!
//! 1. Brokers 2 and 3 restart. Their logs end at offsets 1000 and 990, in the same leader epoch.
//! 2. Broker 1 is still down, and still counts as eligible. It may hold committed records that brokers 2 and 3 had not
//!    synced to disk, so the controller waits for it.
//! 3. Broker 1 returns with an empty disk, and is no longer eligible.
//! 4. Each committed record was on at least two replicas, and only one replica has lost its log. So every committed
//!    record that reached the disks is on broker 2 or 3. Broker 2 has all that broker 3 has, and is elected cleanly.
//!
//! The modules divide the work as follows:
//!
//! | module | decides |
//! |---|---|
//! | [`doubts`] | which replicas stop counting as in sync or eligible, because they lack committed records |
//! | [`model::LogSummary`] | which of the reported logs is the most complete |
//! | [`evidence`] | whether a replica that has not reported could have further committed records |
//! | [`cases`] | whether to elect the most complete replica now, later or not at all |
//! | [`memory`] | which facts about a partition's past to remember, because the metadata does not show them |

mod cases;
mod doubts;
mod evidence;
mod memory;

use std::collections::{BTreeMap, BTreeSet};

use machine::EventContext;
use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Record, Topic};
use model::{LogSummary, NodeId, Offset, PartitionIndex, TopicId};
use sorting::Collect as _;

use self::cases::{Case, When};
use self::evidence::Evidence;
use self::memory::Memories;
#[cfg(test)]
pub(crate) use self::memory::Memory;
use crate::brokers::check_epoch;
use crate::partition_change::{Election, PartitionChange, is_replica_online};
use crate::sessions::Elapsed;
use crate::topics::MAX_RECORDS;
use crate::{BrokerReport, Controller, Decision, REPORTS_FEATURE, Reply};

type Key = (TopicId, PartitionIndex);

/// The latest report of each broker. Like the sessions, they are kept only in memory.
#[derive(Default)]
pub(crate) struct Reports {
    by_broker: BTreeMap<NodeId, BrokerReport>,
    pub(crate) memories: Memories,
}

/// The most complete of the running replicas, and when it may be elected.
pub(crate) struct Choice {
    leader: NodeId,
    case: Case,
    when: When,
    /// The log start offset that the chosen replica must advance to first, if it still has records that another replica
    /// has deleted.
    required_start: Option<Offset>,
}

fn find(image: &Image, (topic, index): Key) -> Option<(&Topic, &Partition)> {
    let topic = image.topic_by_id(topic)?;
    Some((topic, topic.partitions.get(&index)?))
}

/// Returns true if the partition's replicas are compared before one that is not in sync is elected.
pub(crate) fn compares_logs(image: &Image, partition: &Partition) -> bool {
    let mut brokers = partition.replicas.iter().filter_map(|id| image.brokers.get(id));
    partition.replicas.len() > 1 && brokers.all(|broker| broker.features.iter().any(|it| it.name == REPORTS_FEATURE))
}

/// Returns the replicas that could lead now.
pub(crate) fn running<'a>(image: &'a Image, partition: &'a Partition) -> impl Iterator<Item = NodeId> + 'a {
    partition.replicas.iter().copied().filter(|id| image.is_active(*id) && is_replica_online(image, partition, *id))
}

impl Reports {
    pub(crate) fn of(&self, image: &Image, broker: NodeId) -> Option<&BrokerReport> {
        self.by_broker.get(&broker).filter(|report| check_epoch(image, broker, report.epoch).is_ok())
    }

    /// Returns the brokers whose disks are all low on space.
    pub(crate) fn low_on_space(&self, image: &Image) -> BTreeSet<NodeId> {
        let is_low = |id: &NodeId| self.of(image, *id).is_some_and(|report| report.usable_bytes == Some(0));
        self.by_broker.keys().copied().filter(is_low).collect_set()
    }

    /// Returns the log that a broker has reported for a leaderless partition.
    fn log_of(&self, image: &Image, broker: NodeId, key: Key, partition: &Partition) -> Option<&LogSummary> {
        let (epoch, log) = self.of(image, broker)?.leaderless.get(&key)?;
        // A report from an earlier epoch may be outdated. One from the current epoch is still valid, because a log does
        // not change while there is no leader.
        if *epoch != partition.leader_epoch {
            return None;
        }
        Some(log)
    }

    /// Returns the eligible leader replicas that are running, and have reported a log without a loss.
    fn running_eligible(&self, image: &Image, key: Key, partition: &Partition) -> Vec<NodeId> {
        let mut eligible = Vec::new();
        for id in running(image, partition) {
            let is_whole = self.log_of(image, id, key, partition).is_some_and(|log| !log.is_short());
            if is_whole && partition.elr.contains(&id) {
                eligible.push(id);
            }
        }
        eligible
    }

    /// Chooses the replica to elect. Returns `None` until all running replicas have reported.
    pub(crate) fn choose(
        &self,
        image: &Image,
        key: Key,
        partition: &Partition,
        (min_isr, allows_unclean): (usize, bool),
    ) -> Option<Choice> {
        let mut logs = Vec::new();
        for id in running(image, partition) {
            logs.push((id, self.log_of(image, id, key, partition)?));
        }
        let evidence = Evidence::new(partition, min_isr, logs, self.memories.of(key));
        let (leader, covers_all) = evidence.most_complete()?;
        let best = evidence.log_of(leader)?;
        let covers_reported_commits = covers_all || evidence.covers_last_leader(best);
        let is_complete = covers_reported_commits && !evidence.may_find_lost_end(best);
        let case = Case::of(&evidence, is_complete);
        Some(Choice {
            leader,
            case,
            when: case.when(&evidence, allows_unclean),
            required_start: evidence.required_start(best),
        })
    }
}

impl Choice {
    pub(crate) fn record(
        &self,
        image: &Image,
        key: Key,
        partition: &Partition,
        min_isr: usize,
    ) -> Option<PartitionChangeRecord> {
        debug_assert_eq!(partition.leader, NodeId::NONE, "only logs without a leader should be compared");
        debug_assert!(running(image, partition).any(|id| id == self.leader), "the elected replica should run");
        let (_, is_safe) = self.case.rule();
        let election = Election::Chosen { leader: self.leader, is_safe };
        PartitionChange { election, ..PartitionChange::new(image, partition, min_isr) }.record(key.0, key.1)
    }
}

impl Controller {
    pub(crate) fn broker_report(&mut self, image: &Image, at: EventContext, report: BrokerReport) -> Decision {
        if check_epoch(image, report.broker, report.epoch).is_err() {
            return Decision::reply(Reply::Healed(Vec::new()));
        }
        let now = self.sessions.advance(image, at.now);
        let keys = Vec::from_iter(report.leaderless.keys().copied());
        if let Some(session) = self.sessions.get_mut(report.broker) {
            session.shortages.clone_from(&report.shortages);
        }
        self.reports.by_broker.insert(report.broker, report);
        self.reports.memories.forget_outdated(image);
        let elected = keys.into_iter().filter_map(|key| self.recover(image, now, key));
        let (mut records, mut notices): (Vec<_>, Vec<_>) = elected.take(MAX_RECORDS).unzip();
        if records.is_empty() {
            (records, notices) = self.add_missing_replicas(image, now).into_iter().unzip();
        }
        Decision::of(records.into_iter().map(Record::from).collect(), Reply::Healed(notices))
    }

    /// Returns the record that elects a partition's leader, with a line for the controller's log. Returns `None` if the
    /// election has to wait.
    fn recover(&mut self, image: &Image, now: Elapsed, key: Key) -> Option<(PartitionChangeRecord, String)> {
        let (topic, partition) = find(image, key)?;
        if partition.leader != NodeId::NONE {
            return None;
        }
        let eligible = self.reports.running_eligible(image, key, partition);
        if partition.isr.is_empty() && !eligible.is_empty() {
            return self.elect_eligible(image, now, (topic, key.1, partition), &eligible);
        }
        if !compares_logs(image, partition) {
            return None;
        }
        if let Some(pending) = &mut self.reports.memories.of_mut(key).pending {
            pending.required_start = None;
        }
        let settings @ (min_isr, _) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let choice = self.reports.choose(image, key, partition, settings)?;
        if choice.when == When::Never {
            return None;
        }

        let pending = self.reports.memories.pending_election(key, partition, now);
        if choice.when == When::AfterWait && now - pending.since < self.config.node.healing.leader_recovery_wait_ms {
            return None;
        }
        if let Some(start) = choice.required_start {
            pending.required_start = Some((choice.leader, start));
            return None;
        }

        let (_, is_clean) = choice.case.rule();
        let risk = if is_clean { "" } else { "; the election is unclean, and committed records may be lost" };
        let notice =
            format!("the most complete replica of {}-{} is elected: broker {}{risk}", topic.name, key.1, choice.leader);
        Some((choice.record(image, key, partition, min_isr)?, notice))
    }
}
