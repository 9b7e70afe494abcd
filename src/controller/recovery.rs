//! Elects the most complete replica of a partition that has no in-sync or eligible one left (KIP-966's recovery).
//!
//! Brokers report the logs of such partitions with their heartbeats. If a replica's broker cannot do that, as Apache
//! Kafka's cannot, `partition_change.rs` elects by Kafka's rules instead.
//!
//! | module | decides |
//! |---|---|
//! | [`doubts`] | which replicas stop counting as in sync or eligible, because they lack committed records |
//! | [`model::LogSummary`] | which of the reported logs is the most complete |
//! | [`evidence`] | whether a replica that has not reported could have more |
//! | [`absentees`] | which replicas may have missed commits under other rules |
//! | [`last_commits`] | which leader epochs have committed nothing |
//! | this one | whether to elect now, or to wait |
//!
//! The most complete log that was reported is elected if one of these holds:
//!
//! | the choice | because it has | is enough |
//! |---|---|---|
//! | is *proven* | every committed record | always |
//! | is *safe* | every committed record that has reached a disk | if no replica is in sync or eligible |
//! | settles an objection | no less than the leader that was deposed | always |
//! | is any other | the most of those that run | with `unclean.leader.election.enable` |

mod absentees;
mod doubts;
mod evidence;
mod last_commits;

use std::collections::{BTreeMap, BTreeSet};

use machine::EventContext;
use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Record, Topic};
use model::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId};
use sorting::Collect as _;

use self::doubts::Deposition;
use self::evidence::Evidence;
pub(crate) use self::last_commits::LastCommits;
use crate::brokers::check_epoch;
use crate::partition_change::{Election, PartitionChange, is_replica_online};
use crate::sessions::Elapsed;
use crate::topics::MAX_RECORDS;
use crate::{BrokerReport, Controller, Decision, Reply};

type Key = (TopicId, PartitionIndex);

/// The feature that the registration of a broker has if it sends a [`BrokerReport`]. It is never finalized.
pub const REPORTS_FEATURE: &str = "ottla.broker.reports";

/// The latest report of each broker. Like the sessions, they are kept only in memory.
#[derive(Default)]
pub(crate) struct Reports {
    by_broker: BTreeMap<NodeId, BrokerReport>,
    /// Since when enough replicas of a partition have been there, but not all.
    enough_since: BTreeMap<Key, (LeaderEpoch, Elapsed)>,
    /// The replicas that are elected once they report this log start offset.
    required_starts: BTreeMap<Key, (LeaderEpoch, NodeId, Offset)>,
    /// The leader epoch of each partition's last unclean election. The metadata shows one only until the ISR changes.
    unclean_elections: BTreeMap<Key, LeaderEpoch>,
    depositions: BTreeMap<Key, Deposition>,
    pub(crate) absentees: absentees::Absentees,
    pub(crate) last_commits: LastCommits,
}

/// The most complete of the replicas that run.
pub(crate) struct Choice {
    leader: NodeId,
    /// True if it has every committed record that has reached a disk.
    is_safe: bool,
    /// True if it has every committed record, synced or not.
    is_proven: bool,
    /// True if a deposed leader and the follower that has objected to it were both compared.
    settles_objection: bool,
    /// True if each reported log is blank, or knows that it has lost records.
    are_all_lacking: bool,
    has_heard_all: bool,
    /// The offset below which it still has records that another replica has deleted.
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

    /// Returns the brokers whose disks are all short of space.
    pub(crate) fn short_of_space(&self, image: &Image) -> BTreeSet<NodeId> {
        let is_short = |id: &NodeId| self.of(image, *id).is_some_and(|report| report.usable_bytes == Some(0));
        self.by_broker.keys().copied().filter(is_short).collect_set()
    }

    /// Returns `None` until all replicas that run have reported.
    pub(crate) fn choose(&self, image: &Image, key: Key, partition: &Partition, min_isr: usize) -> Option<Choice> {
        let mut logs = Vec::new();
        for id in running(image, partition) {
            let (epoch, log) = self.of(image, id)?.leaderless.get(&key)?;
            // The log may have changed since an earlier epoch. Without a leader, it stays as it is.
            if *epoch != partition.leader_epoch {
                return None;
            }
            logs.push((id, log));
        }
        let last_leader = partition.last_known_elr.first().copied();
        let deposition = self.depositions.get(&key).filter(|it| it.leaderless_epoch == partition.leader_epoch);
        // A partition with few replicas has committed records without those that a move is adding.
        let settled = partition.replicas.len().saturating_sub(partition.adding_replicas.len());
        let min_isr = min_isr.min(settled.max(1));
        let deposed = deposition.map(|it| it.leader);
        let absentees = self.absentees.of(key, partition);
        // A leader that was deposed lacked committed records, so those of its epoch show nothing.
        let was_deposed_since = |epoch| self.depositions.get(&key).is_some_and(|it| it.leaderless_epoch > epoch);
        let last_commit = self.last_commits.of(key).filter(|epoch| !was_deposed_since(*epoch));
        let evidence = Evidence { partition, min_isr, logs, last_leader, deposed, absentees, last_commit };

        let (leader, covers_all) = evidence.most_complete()?;
        let best = evidence.log_of(leader)?;
        let covers_reported_commits = covers_all || evidence.covers_last_leader(best);
        let is_complete = covers_reported_commits && !evidence.may_find_lost_end(best);
        let is_proven = is_complete && evidence.has_enough_intact();
        Some(Choice {
            leader,
            is_safe: is_proven || (is_complete && evidence.has_enough_witnesses()),
            is_proven,
            settles_objection: deposition.is_some_and(|it| it.has_heard_both(&evidence)),
            are_all_lacking: evidence.logs.iter().all(|(_, log)| log.is_blank() || log.is_short()),
            has_heard_all: evidence.has_heard_all(),
            required_start: evidence.required_start(best),
        })
    }

    pub(crate) fn note_unclean_election(&mut self, key: Key, epoch: LeaderEpoch) {
        self.unclean_elections.insert(key, epoch);
    }

    /// Forgets the elections that are over, and deleted partitions.
    fn forget_outdated(&mut self, image: &Image) {
        self.absentees.forget_returned(image);
        self.last_commits.forget_deleted(image);
        let epoch_of = |key: &Key| find(image, *key).map(|(_, partition)| partition.leader_epoch);
        self.enough_since.retain(|key, (epoch, _)| epoch_of(key) == Some(*epoch));
        self.required_starts.retain(|key, (epoch, ..)| epoch_of(key) == Some(*epoch));
        self.unclean_elections.retain(|key, _| epoch_of(key).is_some());
        self.depositions.retain(|key, _| epoch_of(key).is_some());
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
        let election = Election::Chosen { leader: self.leader, is_safe: self.is_safe };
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
        self.reports.by_broker.insert(report.broker, report);
        self.reports.forget_outdated(image);
        let elected = keys.into_iter().filter_map(|key| self.recover(image, now, key));
        let (mut records, mut notices): (Vec<_>, Vec<_>) = elected.take(MAX_RECORDS).unzip();
        if records.is_empty() {
            (records, notices) = self.add_missing_replicas(image, now).into_iter().unzip();
        }
        Decision::of(records.into_iter().map(Record::from).collect(), Reply::Healed(notices))
    }

    /// Returns the election of a partition's leader, with a line for the log, unless it has to wait.
    fn recover(&mut self, image: &Image, now: Elapsed, key: Key) -> Option<(PartitionChangeRecord, String)> {
        let (topic, partition) = find(image, key)?;
        if partition.leader != NodeId::NONE || !compares_logs(image, partition) {
            return None;
        }
        self.reports.required_starts.remove(&key);
        let (min_isr, allows_unclean) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let choice = self.reports.choose(image, key, partition, min_isr)?;

        // An eligible replica that is down may have records that the others had not synced.
        let has_eligible = !partition.isr.is_empty() || !partition.elr.is_empty();
        let loses_nothing = if has_eligible { choice.is_proven } else { choice.is_safe };
        // An objection must not cost a partition its service. The choice is no worse than the leader that it had.
        if !loses_nothing && !allows_unclean && !choice.settles_objection {
            return None;
        }

        // Even an unclean election waits for more than such logs: a broker with little to load tends to be back first.
        let is_urgent = allows_unclean && !choice.are_all_lacking;
        if !choice.has_heard_all && !is_urgent {
            let (_, since) = *self.reports.enough_since.entry(key).or_insert((partition.leader_epoch, now));
            if now - since < self.config.node.healing.leader_recovery_wait_ms {
                return None;
            }
        }

        if let Some(start) = choice.required_start {
            self.reports.required_starts.insert(key, (partition.leader_epoch, choice.leader, start));
            return None;
        }

        let risk = if choice.is_safe { "" } else { "; the election is unclean, and committed records may be lost" };
        let notice =
            format!("the most complete replica of {}-{} is elected: broker {}{risk}", topic.name, key.1, choice.leader);
        Some((choice.record(image, key, partition, min_isr)?, notice))
    }
}
