//! Elects the most complete replica of a partition that has no in-sync or eligible one left (KIP-966's recovery).
//!
//! Brokers report the logs of such partitions with their heartbeats. If a replica's broker cannot do that, as Apache
//! Kafka's cannot, `partition_change.rs` elects by Kafka's rules instead.

use std::collections::{BTreeMap, BTreeSet};

use machine::EventContext;
use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Record, Topic};
use mirroring::starts;
use model::{LeaderEpoch, LogSummary, NodeId, Offset, PartitionIndex, TopicId, TopicPartition};

use crate::brokers::check_epoch;
use crate::partition_change::{Election, PartitionChange, is_replica_online};
use crate::sessions::Elapsed;
use crate::topics::MAX_RECORDS;
use crate::{BrokerReport, Controller, Decision, Reply};

/// The feature that the registration of a broker has if it sends a [`BrokerReport`]. It is never finalized.
pub const REPORTS_FEATURE: &str = "ottla.broker.reports";

/// The latest report of each broker. Like the sessions, they are kept only in memory.
#[derive(Default)]
pub(crate) struct Reports {
    by_broker: BTreeMap<NodeId, BrokerReport>,
    /// Since when enough replicas of a partition have been there, but not all.
    enough_since: BTreeMap<(TopicId, PartitionIndex), (LeaderEpoch, Elapsed)>,
}

/// The most complete of the replicas that run.
pub(crate) struct Choice {
    leader: NodeId,
    /// True if it has every committed record that has reached a disk.
    is_safe: bool,
    is_empty: bool,
    has_heard_all: bool,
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

    /// Returns the brokers whose disks are all short of space.
    pub(crate) fn short_of_space(&self, image: &Image) -> BTreeSet<NodeId> {
        let is_short = |id: &NodeId| self.of(image, *id).is_some_and(|report| report.usable_bytes == Some(0));
        self.by_broker.keys().copied().filter(is_short).collect()
    }

    /// Returns `None` until all replicas that run have reported.
    pub(crate) fn choose(
        &self,
        image: &Image,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        min_isr: usize,
    ) -> Option<Choice> {
        let logs = running(image, partition).map(|id| {
            let (epoch, log) = self.of(image, id)?.leaderless.get(&key)?;
            (*epoch == partition.leader_epoch).then_some((id, log))
        });
        let logs: Vec<_> = logs.collect::<Option<_>>()?;
        let last_leader = partition.last_known_elr.first().copied();
        let (leader, has_all) = LogSummary::most_complete(&logs, last_leader)?;
        let has_heard_all = logs.len() == partition.replicas.len();
        // An empty log may be a new disk. One that a power cut has shortened is as good as any, once all are there.
        let is_unwritten = has_heard_all && logs.iter().all(|(_, log)| log.end == Offset(0));
        let is_witness = |log: &LogSummary| match log.end {
            Offset(0) => is_unwritten || (has_heard_all && log.was_emptied),
            _ => has_heard_all || !log.was_cut,
        };
        let is_whole = |log: &LogSummary| !log.was_cut && !log.was_emptied;
        let witnesses = Vec::from_iter(logs.iter().filter(|(_, log)| is_witness(log)).map(|(id, _)| *id));
        let empty = logs.iter().filter(|(_, log)| log.end == Offset(0) && is_whole(log)).count();
        let is_all_empty = empty == logs.len();
        // A mirror's leader moves its high watermark to the source's log start without its followers.
        let first = starts::skipped_to(image, &TopicPartition::new(image.topic_by_id(key.0)?.name.clone(), key.1.0));
        let is_uncommitted =
            logs.iter().all(|(_, log)| (Offset(0)..=first).contains(&log.high_watermark) && is_whole(log));
        // An empty last leader may have lost only this log, unless another is empty too, and none knows of a commit.
        let was_never_filled = empty > 1 && (is_all_empty || (has_heard_all && is_uncommitted));
        let is_believed = |id: &NodeId| witnesses.contains(id) || was_never_filled;
        let has_last_leader = logs.iter().any(|(id, _)| Some(*id) == last_leader && is_believed(id));
        let is_new = |id: &&NodeId| has_heard_all && !witnesses.contains(id);
        let absent =
            partition.replicas.len() - witnesses.len() - partition.adding_replicas.iter().filter(is_new).count();
        // Each committed record has been on the last leader, and on at least `min_isr` replicas.
        let has_witness = has_last_leader || absent < min_isr;
        // So logs that differ only beyond the end of the last leader's have the same committed records.
        let log_of = |id: NodeId| logs.iter().find(|it| it.0 == id && witnesses.contains(&id)).map(|it| it.1);
        let has_all = has_all
            || last_leader.and_then(log_of).zip(log_of(leader)).is_some_and(|(last, best)| {
                is_whole(last)
                    && best.keeps_of(last) == last.end
                    && logs.iter().all(|it| it.1.high_watermark <= last.end)
            });
        Some(Choice { leader, is_safe: has_all && has_witness, is_empty: is_all_empty, has_heard_all })
    }
}

impl Choice {
    pub(crate) fn record(
        &self,
        image: &Image,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        min_isr: usize,
    ) -> Option<PartitionChangeRecord> {
        let election = Election::Chosen { leader: self.leader, is_safe: self.is_safe };
        PartitionChange { election, ..PartitionChange::new(image, partition, min_isr) }.record(key.0, key.1)
    }
}

impl Controller {
    pub(crate) fn broker_report(&mut self, image: &Image, at: EventContext, report: BrokerReport) -> Decision {
        if check_epoch(image, report.broker, report.epoch).is_err() {
            return Decision::reply(Reply::Healed(Vec::new()));
        }
        let (now, keys) = (self.sessions.advance(image, at.now), Vec::from_iter(report.leaderless.keys().copied()));
        self.reports.by_broker.insert(report.broker, report);
        let leaderless = |(topic, index): &(TopicId, PartitionIndex)| {
            let topic = image.topic_by_id(*topic)?;
            Some((topic, *index, topic.partitions.get(index).filter(|partition| partition.leader == NodeId::NONE)?))
        };
        self.reports
            .enough_since
            .retain(|key, (epoch, _)| leaderless(key).is_some_and(|(.., it)| it.leader_epoch == *epoch));
        let elected = keys.iter().filter_map(leaderless).filter_map(|it| self.recover(image, now, it));
        let (mut records, mut notices): (Vec<_>, Vec<_>) = elected.take(MAX_RECORDS).unzip();
        if records.is_empty() {
            (records, notices) = self.add_missing_replicas(image, now).into_iter().unzip();
        }
        Decision::of(records.into_iter().map(Record::from).collect(), Reply::Healed(notices))
    }

    fn recover(
        &mut self,
        image: &Image,
        now: Elapsed,
        (topic, index, partition): (&Topic, PartitionIndex, &Partition),
    ) -> Option<(PartitionChangeRecord, String)> {
        let (min_isr, allows_unclean) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let key = (topic.id, index);
        let choice = self.reports.choose(image, key, partition, min_isr).filter(|_| compares_logs(image, partition))?;
        // An eligible replica that is down may have records that the others had not synced.
        (allows_unclean || (choice.is_safe && partition.isr.is_empty() && partition.elr.is_empty())).then_some(())?;
        // A broker with a new disk has nothing to recover, so it tends to be the first one back.
        if !choice.has_heard_all && (!allows_unclean || choice.is_empty) {
            let (_, since) = *self.reports.enough_since.entry(key).or_insert((partition.leader_epoch, now));
            (now - since >= self.config.node.healing.leader_recovery_wait_ms).then_some(())?;
        }
        let risk = if choice.is_safe { "" } else { "; the election is unclean, and committed records may be lost" };
        let notice =
            format!("the most complete replica of {}-{index} is elected: broker {}{risk}", topic.name, choice.leader);
        Some((choice.record(image, key, partition, min_isr)?, notice))
    }
}
