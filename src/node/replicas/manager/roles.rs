//! Applies changes of partitions to the replicas of this broker: opens logs, makes leaders and followers, stops
//! replicas (`ReplicaManager.applyDelta`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use config::HealingConfig;
use host::troubles::Trouble;
use metadata::{Delta, Image, MetadataVersion, Partition as PartitionRegistration, Topic};
use model::InternalTopic;
use model::{BrokerEpoch, DirectoryId, NodeId, PartitionIndex, TopicId, TopicPartition};
use replication::head::Dropped;
use replication::leader::{BrokerView, PartitionLeadership};
use storage::log::{Log, LogConfig, OpenError};
use storage::manager::{CreateError, LogSpec};
use tracing::{debug, info, warn};

use super::ReplicaManager;
use crate::fetchers::FollowerPartition;
use crate::partition::{Membership, Partition, Standing};
use crate::topic_settings::TopicSettings;

/// Changed partitions by topic.
type Changed = BTreeMap<TopicId, BTreeSet<PartitionIndex>>;

/// Partitions whose logs failed to open earlier, or that had to wait for their disks.
type Postponed = BTreeSet<(TopicId, PartitionIndex)>;

/// A partition that needs its log opened.
struct LogToOpen<'a> {
    topic: &'a Topic,
    index: PartitionIndex,
    registered: &'a PartitionRegistration,
    settings: Arc<TopicSettings>,
}

impl ReplicaManager {
    /// Makes this broker the leader or a follower of each `changed` partition, and opens missing logs. Also retries the
    /// partitions in `postponed`. Returns the partitions to fetch from their leaders.
    pub(super) fn apply_topics(
        &self,
        image: &Image,
        mut changed: Changed,
        postponed: &Postponed,
    ) -> Vec<FollowerPartition> {
        for (topic, index) in postponed {
            changed.entry(*topic).or_default().insert(*index);
        }
        let (mut to_open, mut followers) = (Vec::new(), Vec::new());
        let config = self.metadata.config();
        for (id, partitions) in changed {
            let Some(topic) = image.topic_by_id(id) else { continue };
            let mut settings: Option<Arc<TopicSettings>> = None;
            for index in partitions {
                let Some(registered) = topic.partitions.get(&index) else { continue };
                let hosted = self.partitions.get(id, index);
                if !registered.replicas.contains(&self.metadata.id()) {
                    if let Some(partition) = hosted {
                        // This broker is no longer a replica: stop fetching, and step down so that no more writes are
                        // acknowledged.
                        self.fetchers.remove_partition(id, index);
                        partition.become_follower(registered.leader_epoch);
                    }
                    continue;
                }
                if let Some(partition) = hosted {
                    followers.extend(self.apply_role(&partition, registered));
                    self.assignments.report_if_changed(&partition, registered);
                    continue;
                }
                if self.is_leaving_unopened((id, index), registered) {
                    self.partitions.postpone(id, index);
                    continue;
                }
                let settings = settings.get_or_insert_with(|| TopicSettings::of(&config, image, &topic.name).into());
                to_open.push(LogToOpen { topic, index, registered, settings: settings.clone() });
            }
        }
        self.open(to_open, postponed, &mut followers);
        followers
    }

    fn open(&self, to_open: Vec<LogToOpen<'_>>, postponed: &Postponed, followers: &mut Vec<FollowerPartition>) {
        if to_open.is_empty() {
            return;
        }
        let specs = to_open.iter().map(|it| LogSpec {
            at: TopicPartition { topic: it.topic.name.clone(), partition: it.index },
            topic_id: it.topic.id,
            assigned: it.registered.directory(self.metadata.id()),
            is_led_elsewhere: self.waiting.is_led_elsewhere((it.topic.id, it.index), it.registered),
            config: it.settings.log.clone(),
            placed: None,
        });
        let logs = self.log_errands.get_or_create_all(specs.collect());
        for (it, log) in to_open.into_iter().zip(logs) {
            let at = TopicPartition { topic: it.topic.name.clone(), partition: it.index };
            match log {
                Some(Ok(log)) => followers.extend(self.add_partition(at, &it, log)),
                Some(Err(CreateError::AwaitsLeader(_))) => self.await_leader(&it),
                Some(Err(error)) => self.log_not_opened(&at, &it, &error, postponed),
                None => self.log_not_ready(&at, &it, postponed),
            }
        }
    }

    fn add_partition(&self, at: TopicPartition, it: &LogToOpen<'_>, log: Arc<Log>) -> Option<FollowerPartition> {
        let settings = &it.settings;
        // The log may have been created under an older configuration.
        log.set_config(settings.log.clone());
        let metrics = self.metrics.topics.of(&at.topic);
        let mut partition = Partition::new(at, it.topic.id, log, settings.rules.clone(), self.brokers.clone());
        partition.metrics = metrics;
        partition.set_min_isr(settings.min_insync_replicas);
        partition.set_throttled(settings.throttled.of(it.index));
        let partition = self.partitions.insert(partition);
        self.waiting.remove(partition.key());
        self.doubts.check(&partition, it.registered.leader_epoch);
        let follower = self.apply_role(&partition, it.registered);
        self.assignments.report_if_changed(&partition, it.registered);
        self.moves.resume(&partition);
        follower
    }

    /// Leaves a replica offline until another broker leads its partition.
    fn await_leader(&self, it: &LogToOpen<'_>) {
        self.waiting.add((it.topic.id, it.index));
        // If the controller believes this replica to be online, report the replica's directory as lost. But if the
        // metadata assigns the replica to a directory that is missing, leave that assignment alone. The controller then
        // counts the replica as offline already, and after a restart this broker needs the assignment to know which
        // directory has the log.
        let assigned = it.registered.directory(self.metadata.id());
        let seems_online =
            assigned.is_some_and(|id| id == DirectoryId::UNASSIGNED_DIR || self.logs.online_ids().contains(&id));
        if seems_online && it.registered.replicas.len() > 1 {
            self.assignments.add(it.topic.id, it.index, DirectoryId::LOST_DIR);
        }
    }

    /// Handles a replica whose log has not been opened yet, because its disk is slow. If the disk has stalled and this
    /// broker is the leader, it gives up the leadership, provided that enough other replicas are in sync. That is safe,
    /// because without a log it has acknowledged no write.
    fn log_not_ready(&self, at: &TopicPartition, it: &LogToOpen<'_>, postponed: &Postponed) {
        let key = (it.topic.id, it.index);
        if !postponed.contains(&key) {
            warn!(partition = %at, "the partition is offline until its disk has created its log");
        }
        self.partitions.postpone(key.0, key.1);
        if self.log_errands.is_stalled(at) {
            self.give_up_unopened(it);
        }
    }

    /// If this broker is the leader but has no log, lets another replica lead, provided that enough replicas are in
    /// sync.
    fn give_up_unopened(&self, it: &LogToOpen<'_>) {
        let key = (it.topic.id, it.index);
        let has_successors = it.registered.isr.len() > it.settings.min_insync_replicas.max(1) as usize;
        let can_report =
            self.metadata.with_image(Image::metadata_version).is_some_and(MetadataVersion::has_directories);
        if it.registered.leader == self.metadata.id() && has_successors && can_report {
            self.given_up_unopened.lock().insert(key);
            self.assignments.add(key.0, key.1, DirectoryId::LOST_DIR);
        }
    }

    /// Returns true if this broker has given up the leadership of a replica whose log was not open, and the metadata
    /// does not show that yet. The log must stay closed meanwhile. Otherwise the replica would start to lead while its
    /// successor is being elected.
    fn is_leaving_unopened(&self, key: (TopicId, PartitionIndex), registered: &PartitionRegistration) -> bool {
        let mut given_up = self.given_up_unopened.lock();
        if registered.directory(self.metadata.id()) == Some(DirectoryId::LOST_DIR) {
            given_up.remove(&key);
        }
        given_up.contains(&key)
    }

    /// Handles a log that cannot be opened: its partition is offline.
    fn log_not_opened(&self, at: &TopicPartition, it: &LogToOpen<'_>, error: &CreateError, postponed: &Postponed) {
        let id = it.topic.id;
        self.waiting.remove((id, at.partition));
        // Do not retry if the directory has failed or the log is damaged: only a new directory assignment can help.
        // Retry after any other error.
        if !matches!(error, CreateError::Offline(_) | CreateError::Corrupt(_)) {
            self.partitions.postpone(id, at.partition);
            Trouble::Log.recurs(at, error, std::time::Duration::from_secs(1));
        }
        if postponed.contains(&(id, at.partition)) {
            debug!(partition = %at, %error, "the partition's log still cannot be opened");
        } else {
            warn!(partition = %at, %error, "the partition's log cannot be opened; the partition is offline");
        }
        if matches!(error, CreateError::Open(OpenError::NoRoom(_))) {
            return self.give_up_unopened(it);
        }
        let is_damaged_and_replicated = matches!(error, CreateError::Corrupt(_)) && it.registered.replicas.len() > 1;
        let has_only_future_log = self.logs.get(at).is_none() && self.logs.future_log(at).is_some();
        // An assignment to a missing directory must stay: see `await_leader`.
        let is_dir_missing = it.registered.directory(self.metadata.id()).is_some_and(|dir| self.logs.is_missing(dir));
        if is_damaged_and_replicated || (has_only_future_log && !is_dir_missing) {
            // Either the log is damaged and other replicas exist, or this broker has only the future log of an
            // unfinished move between directories. Report the replica's directory as lost, so that the controller lets
            // another broker lead.
            self.assignments.add(id, at.partition, DirectoryId::LOST_DIR);
        }
    }

    /// Makes the replica a leader or a follower. For a follower, returns the partition to add to the fetchers. This
    /// broker leads no partition until it has registered. If the metadata names it as leader before then, that refers
    /// to its previous incarnation.
    fn apply_role(&self, partition: &Arc<Partition>, registered: &PartitionRegistration) -> Option<FollowerPartition> {
        let (me, leader, epoch) = (self.metadata.id(), registered.leader, registered.leader_epoch);
        self.note_replicas(partition, registered);
        if leader == me && self.metadata.epoch() != BrokerEpoch(-1) {
            self.lead(partition, registered);
        } else {
            partition.become_follower(epoch);
        }
        if partition.is_suspended() {
            // The replica cannot take its new role until the disk has finished a write from its old role. Retry this
            // partition later, so that the other changes of the metadata do not have to wait.
            self.partitions.postpone(partition.topic_id, partition.id.partition);
            return None;
        }
        self.note_if_in_sync(partition, registered);
        partition.was_last_leader.store(leader == me || registered.last_known_elr == [me], Relaxed);
        if partition.log().is_offline() {
            // Stop fetching for a log that is offline. The log cannot append anything, yet a leader on Apache Kafka
            // could add the replica to the ISR because of its fetches.
            self.fetchers.remove_partition(partition.topic_id, partition.id.partition);
            return None;
        }
        if !registered.isr.contains(&me) && leader != NodeId::NONE && partition.awaits_repair() {
            // Stop fetching until the replica is repaired, because its next fetch could put it into the ISR.
            self.fetchers.remove_partition(partition.topic_id, partition.id.partition);
            self.partitions.postpone(partition.topic_id, partition.id.partition);
            return None;
        }
        // A replica that has handed over its leadership, for example because its disk has stalled, must not fetch. It
        // would rejoin the ISR, and the next write with acks=all would have to wait for it.
        let has_handed_over = matches!(partition.standing(), Standing::Leaving | Standing::Away);
        (leader != me && !has_handed_over).then(|| FollowerPartition { partition: partition.clone(), leader, epoch })
    }

    /// Records that this replica is in sync, so that it can show in a later election that it has all committed records.
    /// Being in the ISR proves that only while the partition has a leader: the ISR of a partition without a leader may
    /// still list a replica that has crashed.
    pub(super) fn note_if_in_sync(&self, partition: &Partition, registered: &PartitionRegistration) {
        let is_in_sync = registered.leader != NodeId::NONE && registered.isr.contains(&self.metadata.id());
        if registered.replicas.len() == 1 {
            // No election ever compares the only replica with another replica.
            self.logs.note_not_intact(&partition.id);
        } else if is_in_sync && partition.log().lost_end().is_none() {
            // The leader may commit without the replicas that a move is adding.
            let settled = registered.replicas.len().saturating_sub(registered.adding_replicas.len());
            self.logs.note_in_sync(&partition.id, partition.min_insync_replicas().min(settled));
        }
    }

    /// Applies what healing needs to know of a partition's other replicas.
    fn note_replicas(&self, partition: &Partition, registered: &PartitionRegistration) {
        let (log, is_replicated) = (partition.log(), registered.replicas.len() > 1);
        if log.config().is_replicated != is_replicated {
            log.set_config(LogConfig { is_replicated, ..LogConfig::clone(&log.config()) });
        }
        match registered.leader == NodeId::NONE && is_replicated {
            true => self.partitions.leaderless.lock().insert(partition.key()),
            false => self.partitions.leaderless.lock().remove(&partition.key()),
        };
        let is_automatic = |healing: &HealingConfig| match registered.removing_replicas[..] {
            [] => healing.add_internal_replicas && InternalTopic::named_or_schemas(&partition.id.topic).is_some(),
            ref removed => healing.broker_replace_after_ms > 0 && removed.iter().all(|id| !self.brokers.is_alive(*id)),
        };
        // Detect that the replica has just caught up and joined the ISR. A log that has just been opened, and so has no
        // leader epoch yet, does not count. It may be listed in the ISR without having fetched anything.
        let was_catching_up = partition.membership() != Membership::InSync && partition.leader_epoch().0 >= 0;
        if was_catching_up
            && registered.isr.contains(&self.metadata.id())
            && let Some(lost_end) = log.lost_end()
        {
            // This replica has lost its newest records, and has now caught up with its leader and joined the ISR. If
            // some of the lost records were committed and have still not come back, the leader lacks them too. Record
            // those as lost for good.
            log.give_up(log.end_offset()..self.logs.committed_below(&partition.id, lost_end), host::clock::now());
        }
        let is_added = registered.adding_replicas.contains(&self.metadata.id());
        partition.set_membership(if registered.isr.contains(&self.metadata.id()) {
            Membership::InSync
        } else if is_added {
            Membership::Adding
        } else {
            Membership::Lagging
        });
        let is_being_removed = registered.removing_replicas.contains(&self.metadata.id());
        partition.planned_change.is_being_removed.store(is_being_removed, Relaxed);
        let staying = registered.replicas.len().saturating_sub(registered.removing_replicas.len());
        partition.is_moving_to_one.store(is_replicated && staying == 1, Relaxed);
        partition.is_being_added.store(is_added && is_automatic(&self.metadata.config().healing), Relaxed);
    }

    fn lead(&self, partition: &Arc<Partition>, registered: &PartitionRegistration) {
        let (epoch, epoch_before) = (registered.leader_epoch, partition.leader_epoch());
        let leadership = PartitionLeadership {
            leader_epoch: epoch,
            partition_epoch: registered.partition_epoch,
            replicas: registered.replicas.clone(),
            directories: registered.directories.clone(),
            isr: registered.isr.clone(),
            newcomers: registered.newcomers(),
        };
        self.fetchers.remove_partition(partition.topic_id, partition.id.partition);
        let from = partition.log().end_offset();
        if let Err(error) = partition.become_leader(self.metadata.id(), leadership, self.lag_max_ms()) {
            self.partitions.storage_failed(&partition.id, &error);
        }
        let has_other_replicas = registered.replicas.len() > 1;
        if has_other_replicas && registered.recovering && partition.leader_epoch() > epoch_before {
            if partition.was_last_leader.load(Relaxed) {
                info!(
                    partition = %partition.id, end = %from, %epoch,
                    "the last leader leads again after an unclean shutdown, with all records that reached its disk"
                );
            } else {
                warn!(
                    partition = %partition.id, %from, %epoch,
                    "unclean leader election: any records from this offset on are lost"
                );
                partition.log().note_dropped(from..Dropped::UNKNOWN_END, host::clock::now());
            }
        }
    }

    /// Returns `replica.lag.time.max.ms`.
    fn lag_max_ms(&self) -> i64 {
        self.metadata.config().replication.lag_time_max_ms
    }

    /// Deletes the logs of deleted topics, so that new topics can reuse their names. The entries in `self.partitions`
    /// are kept until the new image is published. Otherwise a request could find the topic in the old image, find no
    /// replica, and fail with KAFKA_STORAGE_ERROR.
    pub(super) fn delete_logs(&self, before: &Image, image: &Image, delta: &Delta) {
        let is_gone = |id: &&TopicId| image.topic_by_id(**id).is_none();
        let mut deleted = Vec::new();
        for topic in delta.topics.keys().filter(is_gone).filter_map(|id| before.topic_by_id(*id)) {
            for index in topic.partitions.keys() {
                if let Some(partition) = self.partitions.get(topic.id, *index) {
                    let _ = partition.abandon_move();
                }
                deleted.push((TopicPartition { topic: topic.name.clone(), partition: *index }, topic.id));
            }
        }
        self.log_errands.delete_all(deleted);
    }

    /// Removes the partitions of deleted topics, and those whose replicas were reassigned to other brokers
    /// (`stopPartitions`).
    ///
    /// If this broker is not registered, it keeps the logs of reassigned replicas, because they may be the only copy of
    /// some records. For example, while this broker was paused, another process took over its node id, and was later
    /// unregistered. The reassignment then copied that process's replica, and not the records on this broker.
    pub(super) fn remove_stopped_replicas(&self, before: &Image, image: &Image, delta: &Delta) {
        let is_registered = image.brokers.contains_key(&self.metadata.id());
        let mut deleted = Vec::new();
        for (id, partitions) in &delta.topics {
            let Some(topic) = image.topic_by_id(*id) else {
                partitions.iter().for_each(|index| self.remove_partition(*id, *index));
                if let Some(topic) = before.topic_by_id(*id) {
                    info!(topic = %topic.name, "topic deleted");
                    TopicSettings::forget(&topic.name);
                }
                continue;
            };
            for index in partitions {
                let is_replica = |registered: &PartitionRegistration| registered.replicas.contains(&self.metadata.id());
                let stays = topic.partitions.get(index).is_none_or(is_replica);
                // A replica whose log could not be opened is not in `self.partitions`, but its files must be deleted
                // too. Check the old image to find such a replica.
                let was_replica =
                    before.topic_by_id(*id).and_then(|it| it.partitions.get(index)).is_some_and(is_replica);
                if !stays && (was_replica || self.partitions.get(*id, *index).is_some()) {
                    self.remove_partition(*id, *index);
                    if !is_registered {
                        warn!(
                            topic = %topic.name, partition = %index,
                            "the replica was reassigned, but its log is kept because this broker is not registered"
                        );
                        continue;
                    }
                    deleted.push((TopicPartition { topic: topic.name.clone(), partition: *index }, topic.id));
                    info!(topic = %topic.name, partition = %index, "replica removed after a reassignment");
                }
            }
        }
        self.log_errands.delete_all(deleted);
    }

    fn remove_partition(&self, topic: TopicId, index: PartitionIndex) {
        self.fetchers.remove_partition(topic, index);
        self.given_up_unopened.lock().remove(&(topic, index));
        self.waiting.remove((topic, index));
        if let Some(partition) = self.partitions.remove(topic, index) {
            let _ = partition.abandon_move();
        }
    }
}
