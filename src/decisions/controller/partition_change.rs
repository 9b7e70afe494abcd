//! Builds the PartitionChangeRecord of one partition: leader, ISR, eligible leader replicas, replicas, directories
//! (`PartitionChangeBuilder`). Only this module elects leaders of existing partitions.
//!
//! Create a [`PartitionChange`] with [`PartitionChange::new`], set the fields to change, and call
//! [`PartitionChange::record`].

use metadata::records::PartitionChangeRecord;
use metadata::{Image, MetadataVersion, Partition};
use model::{DirectoryId, NodeId, PartitionIndex, TopicId};
use sorting::Collect as _;

use crate::placement::default_directory;
use crate::reassignment::completed;
use crate::recovery::compares_logs;
use crate::sessions::BrokerSessions;
use crate::{invariants, last_leader};

/// In the record's leader field, this value means that the leader and the leader epoch stay the same
/// (`NO_LEADER_CHANGE`).
pub(crate) const SAME_LEADER: NodeId = NodeId(-2);

/// The change in a broker's state that triggers a partition change (`brokerToRemove`, `brokerToAdd`,
/// `brokerWithUncleanShutdown`).
#[derive(Clone, Copy)]
pub(crate) enum BrokerChange {
    /// The broker is being fenced, is shutting down, or has lost a log directory: it leaves the ISR.
    Removed(NodeId),
    /// The broker is being unfenced together with this change: it already counts as active.
    Added(NodeId),
    /// The broker restarted after an unclean shutdown and may lack its last writes: it leaves the ISR and the eligible
    /// leader replicas.
    UncleanShutdown(NodeId),
    /// No broker changed its state.
    None,
}

impl BrokerChange {
    pub(crate) fn removes(self, broker: NodeId) -> bool {
        matches!(self, Self::Removed(id) | Self::UncleanShutdown(id) if id == broker)
    }
}

/// The kind of an election (`PartitionChangeBuilder.Election`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Election {
    /// Keeps the leader if possible. Otherwise elects the first live replica that is in the ISR. If the ISR is empty,
    /// chooses from the eligible leader replicas instead.
    Online,
    /// As [`Election::Online`], but tries the preferred replica before the current leader.
    Preferred,
    /// As [`Election::Online`], but elects any live replica as a last resort, unless there are logs to compare.
    Unclean,
    /// As [`Election::Online`], but does not wait for the last leader, and has a last resort that the caller has chosen.
    Chosen { leader: NodeId, is_safe: bool },
}

impl Election {
    /// Returns the kind of automatic election to use, given the topic's `unclean.leader.election.enable`.
    pub(crate) fn allowing(unclean: bool) -> Self {
        if unclean { Self::Unclean } else { Self::Online }
    }
}

/// The new state of a partition. Fields that are not set keep their current values.
pub(crate) struct PartitionChange<'a> {
    pub(crate) image: &'a Image,
    pub(crate) partition: &'a Partition,
    /// `min.insync.replicas` of the topic, capped at this partition's replicas.
    pub(crate) min_isr: usize,
    pub(crate) broker_change: BrokerChange,
    pub(crate) election: Election,
    pub(crate) isr: Vec<NodeId>,
    pub(crate) replicas: Vec<NodeId>,
    pub(crate) removing: Vec<NodeId>,
    pub(crate) adding: Vec<NodeId>,
    /// True if the leader is recovering from an unclean election.
    pub(crate) recovering: bool,
    /// A replica and its new directory.
    pub(crate) moved: Option<(NodeId, DirectoryId)>,
    /// A follower that has lost committed records, and so is neither in sync nor eligible.
    pub(crate) short: Option<NodeId>,
    /// If set, three kinds of broker are elected only as a last choice: one that [its peers cannot reach
    /// yet](BrokerSessions::awaits_peers), one that lacks the keys to verify OAuth tokens, and one whose disk is full.
    /// A broker that [may be dead](Self::may_be_dead) is not elected at all. So set this field for every change that
    /// can give a leader to a partition that has none.
    pub(crate) sessions: Option<&'a BrokerSessions>,
}

struct Elected {
    leader: NodeId,
    unclean: bool,
}

impl<'a> PartitionChange<'a> {
    /// Returns a change that starts from the partition's current state. `record` elects a leader if one is needed.
    pub(crate) fn new(image: &'a Image, partition: &'a Partition, min_isr: usize) -> Self {
        Self {
            image,
            partition,
            min_isr: min_isr.min(partition.replicas.len()),
            broker_change: BrokerChange::None,
            election: Election::Online,
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing: partition.removing_replicas.clone(),
            adding: partition.adding_replicas.clone(),
            recovering: partition.recovering,
            moved: None,
            short: None,
            sessions: None,
        }
    }

    /// Returns the record of the change, or `None` if nothing changes.
    pub(crate) fn record(self, topic_id: TopicId, partition_id: PartitionIndex) -> Option<PartitionChangeRecord> {
        let before = self.partition;
        self.build(topic_id, partition_id).inspect(|record| invariants::assert_change(before, record))
    }

    /// Like [`PartitionChange::record`], but does not assert that the result is valid. Like Kafka's builder, it accepts
    /// fields that contradict each other, such as an ISR that omits the leader although the leader's broker stays
    /// active.
    pub(crate) fn build(mut self, topic_id: TopicId, partition_id: PartitionIndex) -> Option<PartitionChangeRecord> {
        let old = self.partition;
        // A replica that was recreated after the loss of its directory may be empty. Yet the metadata may still list it
        // as the last member of the ISR, or as an eligible leader after a clean shutdown. So its log must be compared
        // with the other replicas' logs before it may lead.
        let recreated = self.recreated_replica().filter(|id| *id != old.leader && compares_logs(self.image, old));
        let doubted = self.short.or(recreated);
        self.isr.retain(|id| Some(*id) != doubted);
        if let Some((replicas, isr)) = completed(&self.replicas, &self.removing, &self.adding, &self.isr) {
            (self.replicas, self.isr) = (replicas, isr);
            self.removing.clear();
            self.adding.clear();
        }
        let with_elr = self.image.has_elr();
        let mut elr = if with_elr { self.eligible_leader_replicas() } else { old.elr.clone() };
        elr.retain(|id| Some(*id) != doubted);
        let unchanged = PartitionChangeRecord { topic_id, partition_id, ..Default::default() };
        let mut record = unchanged.clone();

        let elected = self.elect(topic_id, &elr);
        if elected.leader != old.leader {
            if elr.contains(&elected.leader) {
                self.isr = vec![elected.leader];
                elr.retain(|id| *id != elected.leader);
                // Clear the ELR if the new leader alone satisfies min.insync.replicas, which may have been lowered
                // while there was no leader.
                if self.isr.len() >= self.min_isr {
                    elr.clear();
                }
            }
            record.leader = elected.leader;
            if elected.unclean {
                record.isr = Some(vec![elected.leader]);
                if !old.recovering && !matches!(self.election, Election::Chosen { is_safe: true, .. }) {
                    record.leader_recovery_state = 1;
                }
            }
        }
        // Bump the leader epoch so that a removed replica cannot keep fetching. Setting the leader field bumps the
        // epoch even if the leader stays the same.
        if record.leader == SAME_LEADER && !contains_all(&self.replicas, &old.replicas) {
            record.leader = old.leader;
        }
        if record.isr.is_some() || !with_elr {
            elr.clear();
        }
        if elr != old.elr {
            record.eligible_leader_replicas = Some(elr);
        }
        if record.isr.is_none() && (!self.isr.is_empty() || with_elr || doubted.is_some()) && self.isr != old.isr {
            record.isr = Some(self.isr.clone());
        }
        self.bump_epoch_on_shrink(&mut record);
        if with_elr {
            update_last_known_leader(&mut record, old);
        }
        if self.last_leader_lost_its_log() {
            record.last_known_elr = Some(vec![]);
        }
        self.set_assignment(&mut record);
        if self.recovering != old.recovering {
            record.leader_recovery_state = i8::from(self.recovering);
        }
        (record != unchanged).then_some(record)
    }

    /// Returns the eligible leader replicas: former ISR members that still have all committed records (KIP-966). The
    /// ISR has been below `min_isr` ever since they left, so no records have been committed without them.
    ///
    /// Kafka keeps brokers in the ELR even after a reassignment has removed them from the partition. Such brokers can
    /// never be elected, so Ottla drops them from the ELR.
    fn eligible_leader_replicas(&self) -> Vec<NodeId> {
        if self.isr.len() >= self.min_isr {
            return vec![];
        }
        let shut_down_uncleanly =
            |id: &NodeId| matches!(self.broker_change, BrokerChange::UncleanShutdown(broker) if broker == *id);
        let candidates = self.partition.elr.iter().chain(&self.partition.isr).copied().collect_set();
        candidates
            .into_iter()
            .filter(|id| self.replicas.contains(id) && !self.isr.contains(id) && !shut_down_uncleanly(id))
            .collect()
    }

    fn elect(&self, topic: TopicId, elr: &[NodeId]) -> Elected {
        let old = self.partition;
        let candidates = self.candidates(topic, elr);
        let is_electable = |id: &NodeId| candidates.contains(id) && self.may_lead(*id);
        let clean = |leader| Elected { leader, unclean: false };
        let is_reached = |id: &NodeId| !self.sessions.is_some_and(|it| it.awaits_peers(self.image, *id));
        let has_room = |id: &NodeId| self.sessions.is_none_or(|it| it.has_room(self.image, topic, old, *id));
        let has_keys = |id: &NodeId| !self.sessions.is_some_and(|it| it.lacks_oauth_keys(*id));
        if self.election == Election::Preferred && !has_keys(&old.leader) {
            // Clients cannot log in to the current leader with OAuth, because it lacks the keys to verify their tokens.
            // It was elected when no other replica could lead. Move the leadership to any suitable replica that has the
            // keys.
            let is_fit = |id: &&NodeId| is_electable(id) && !self.may_be_dead(**id) && is_reached(id) && has_room(id);
            if let Some(leader) = self.replicas.iter().filter(is_fit).find(|id| has_keys(id)) {
                return clean(*leader);
            }
        }
        let preferred = self.replicas.first().filter(|id| self.election == Election::Preferred && is_electable(id));
        if let Some(leader) = preferred
            && !self.may_be_dead(*leader)
            && is_reached(leader)
            && has_room(leader)
            && (has_keys(leader) || !has_keys(&old.leader))
        {
            return clean(*leader);
        }
        if is_electable(&old.leader) {
            return clean(old.leader);
        }
        let is_electable = |id: &NodeId| is_electable(id) && !self.may_be_dead(*id);
        let electable = self.successors().filter(|id| is_electable(id));
        if let Some(leader) = electable.min_by_key(|id| (!is_reached(id), !has_keys(id), !has_room(id))) {
            return clean(*leader);
        }
        if let Election::Chosen { leader, .. } = self.election {
            return Elected { leader, unclean: true };
        }
        if compares_logs(self.image, old) {
            return clean(NodeId::NONE);
        }
        let no_candidates = self.isr.is_empty() && elr.is_empty() && self.image.has_elr();
        if let ([last], true) = (old.last_known_elr.as_slice(), no_candidates)
            && self.may_lead(*last)
            && !self.last_leader_lost_its_log()
        {
            return Elected { leader: *last, unclean: true };
        }
        match self.replicas.iter().find(|id| self.may_lead(**id)) {
            Some(leader) if self.election == Election::Unclean => Elected { leader: *leader, unclean: true },
            _ => clean(NodeId::NONE),
        }
    }

    /// Returns the replicas that can be elected cleanly if they run.
    fn candidates<'b>(&'b self, topic: TopicId, elr: &'b [NodeId]) -> &'b [NodeId] {
        if !self.isr.is_empty() {
            return &self.isr;
        }
        if matches!(self.election, Election::Unclean | Election::Chosen { .. }) {
            return elr;
        }
        match last_leader::awaited(self.image, self.sessions, (topic, self.partition), elr) {
            Some(last) => std::slice::from_ref(last),
            None => elr,
        }
    }

    /// Returns the replicas in the order in which they are tried as the new leader. That is normally the order of the
    /// assignment. But if the leader hands over, by reporting its replica as lost, the order begins after that leader.
    ///
    /// For example, the replicas are 1, 2 and 3, and the logs of 1 and 2 are damaged. Broker 1 hands over to 2, and
    /// rejoins the ISR. In the order of the assignment, broker 2 would hand back to 1, and 3 would never lead.
    fn successors(&self) -> impl Iterator<Item = &NodeId> {
        let leader = self.partition.leader;
        let hands_over = self.moved == Some((leader, DirectoryId::LOST_DIR));
        let first = match self.replicas.iter().position(|id| *id == leader) {
            Some(position) if hands_over => position + 1,
            _ => 0,
        };
        self.replicas.iter().cycle().skip(first).take(self.replicas.len())
    }

    /// Returns true for a broker that may have died in an outage of the whole cluster. Such a broker is not elected
    /// until its first heartbeat arrives.
    ///
    /// If a dead broker were elected, it would become the partition's last known leader. The next election would then
    /// have to wait for it, because it might have records that no other replica has. The rule applies only after an
    /// outage: in an ordinary failover, a new controller elects brokers that it has not heard from yet.
    fn may_be_dead(&self, broker: NodeId) -> bool {
        let Some(sessions) = self.sessions.filter(|sessions| sessions.is_unheard(broker)) else { return false };
        let follows_outage = matches!(self.broker_change, BrokerChange::UncleanShutdown(_))
            || self.partition.leader == NodeId::NONE
            || !sessions.is_valid(broker);
        follows_outage && self.image.has_elr() && compares_logs(self.image, self.partition)
    }

    /// Returns the broker that reports its replica in a new directory because the former directory is gone. That
    /// replica may be empty. Kafka would elect it anyway, and the other replicas would then truncate all their records.
    fn recreated_replica(&self) -> Option<NodeId> {
        let (old, (broker, directory)) = (self.partition, self.moved?);
        // A broker also reports a replica as lost while its disk stalls, and then returns with all records.
        let is_gone = |former| former != DirectoryId::LOST_DIR && !self.image.has_online_dir(broker, former);
        let is_recreated = old.directory(broker).is_some_and(is_gone) && self.image.has_online_dir(broker, directory);
        (is_recreated && old.replicas.len() > 1).then_some(broker)
    }

    fn last_leader_lost_its_log(&self) -> bool {
        let old = self.partition;
        self.recreated_replica().is_some_and(|broker| old.last_known_elr == [broker] && !old.elr.contains(&broker))
    }

    fn may_lead(&self, broker: NodeId) -> bool {
        let alive = match self.broker_change {
            _ if self.broker_change.removes(broker) => false,
            BrokerChange::Added(id) if id == broker => true,
            _ => self.image.is_active(broker),
        };
        // Also accept a replica in a failed directory if this change moves it to an online directory.
        let is_moved = |(id, directory)| id == broker && self.image.has_online_dir(broker, directory);
        alive && (is_replica_online(self.image, self.partition, broker) || self.moved.is_some_and(is_moved))
    }

    /// Bumps the leader epoch when the ISR shrinks, if the metadata version is older than 3.6 (KAFKA-15021).
    fn bump_epoch_on_shrink(&self, record: &mut PartitionChangeRecord) {
        let keeps_epoch = self.image.metadata_version().is_none_or(MetadataVersion::keeps_epoch_on_isr_shrink);
        if let (false, SAME_LEADER, Some(isr)) = (keeps_epoch, record.leader, &record.isr)
            && !contains_all(isr, &self.partition.isr)
        {
            record.leader = self.partition.leader;
        }
    }

    fn set_assignment(&self, record: &mut PartitionChangeRecord) {
        let old = self.partition;
        if !self.replicas.is_empty() {
            if self.image.metadata_version().is_some_and(MetadataVersion::has_directories) {
                let directories: Vec<_> = self.replicas.iter().map(|id| self.directory(*id)).collect();
                if directories != old.directories {
                    record.directories = Some(directories);
                }
            }
            if self.replicas != old.replicas {
                record.replicas = Some(self.replicas.clone());
            }
        }
        if self.removing != old.removing_replicas {
            record.removing_replicas = Some(self.removing.clone());
        }
        if self.adding != old.adding_replicas {
            record.adding_replicas = Some(self.adding.clone());
        }
    }

    fn directory(&self, replica: NodeId) -> DirectoryId {
        match self.moved {
            Some((id, directory)) if id == replica => directory,
            _ => self.partition.directory(replica).unwrap_or_else(|| default_directory(self.image, replica)),
        }
    }
}

/// Records the last known leader while the partition is leaderless, so that it can be re-elected as a last resort.
///
/// Kafka overwrites the last known leader with -1 when a leaderless partition loses a replica. Ottla keeps it.
fn update_last_known_leader(record: &mut PartitionChangeRecord, old: &Partition) {
    if record.leader == NodeId::NONE && old.last_known_elr.is_empty() && old.leader != NodeId::NONE {
        record.last_known_elr = Some(vec![old.leader]);
    } else if record.leader.0 >= 0 && !old.last_known_elr.is_empty() {
        record.last_known_elr = Some(vec![]);
    }
}

/// Returns whether the broker's replica is in an online log directory. A replica whose directory is not yet assigned
/// counts as online.
pub(crate) fn is_replica_online(image: &Image, partition: &Partition, id: NodeId) -> bool {
    partition.directory(id).is_some_and(|directory| image.has_online_dir(id, directory))
}

fn contains_all(all: &[NodeId], some: &[NodeId]) -> bool {
    some.iter().all(|id| all.contains(id))
}
