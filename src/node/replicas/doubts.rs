//! Tells the controller about replicas that lack committed records. Such a report is called a *doubt*. There are two
//! kinds:
//!
//! - A replica on this broker is *short*, which means that it has lost its newest records.
//! - A follower on this broker *objects*: it refuses its leader's order to truncate, because it would lose committed
//!   records that the leader lacks.
//!
//! Each heartbeat carries [`DoubtedReplicas::report`] to the controller. The controller's response is passed to
//! [`DoubtedReplicas::obey`].

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use model::{LeaderEpoch, Offset};
use replication::follower::TopicIdPartition;
use sorting::Collect as _;
use storage::manager::LogManager;
use wire::own_fields::{Doubts, PartitionId, RequiredStart, Rulings};

use crate::controller_link::ControllerLink;
use crate::metadata_cache::MetadataCache;
use crate::partition::{FetchedRecords, Partition};
use crate::partitions::Partitions;

/// What this broker has to tell the controller about lost records.
pub struct DoubtedReplicas {
    metadata: Arc<MetadataCache>,
    logs: Arc<LogManager>,
    partitions: Arc<Partitions>,
    controller: Arc<dyn ControllerLink>,
    /// The replicas that have lost their newest records, each with the leader epoch in which the loss was noticed. None
    /// of the lost records can have a later epoch than that.
    short: Mutex<BTreeMap<TopicIdPartition, LeaderEpoch>>,
    objections: Mutex<BTreeMap<TopicIdPartition, Objection>>,
}

struct Objection {
    epoch: LeaderEpoch,
    is_overruled: bool,
}

impl DoubtedReplicas {
    pub(crate) fn new(
        metadata: Arc<MetadataCache>,
        logs: Arc<LogManager>,
        partitions: Arc<Partitions>,
        controller: Arc<dyn ControllerLink>,
    ) -> Self {
        Self { metadata, logs, partitions, controller, short: Mutex::default(), objections: Mutex::default() }
    }

    /// Checks whether a replica has lost its newest records, and if so, notes that for [`DoubtedReplicas::report`].
    /// Call this after the replica's log was opened or truncated in leader epoch `epoch`.
    pub(crate) fn check(&self, partition: &Partition, epoch: LeaderEpoch) {
        if partition.log().lost_end().is_some() {
            self.logs.note_not_intact(&partition.id);
            self.short.lock().insert(partition.key(), epoch);
            self.controller.send_heartbeat();
        }
    }

    /// Checks what a follower has fetched after it lost its newest records, which ended at `lost_end`. If the fetched
    /// records have a later leader epoch than the one in which the loss was noticed, they are new records that reuse
    /// the offsets. The lost records at those offsets will not come back, so the committed ones are recorded as
    /// dropped.
    pub(crate) fn check_refill(&self, partition: &Partition, lost_end: Offset) {
        let Some(noticed_in) = self.short.lock().get(&partition.key()).copied() else { return };
        let log = partition.log();
        let first_later = log.leader_epochs().entries().find(|(epoch, _)| *epoch > noticed_in);
        if let Some((_, from)) = first_later
            && from < lost_end
        {
            log.give_up(from..self.logs.committed_below(&partition.id, lost_end), host::clock::now());
        }
    }

    /// Refuses a truncation that the leader of `epoch` has ordered, and asks the controller to decide. Returns false if
    /// the controller has already decided against this follower, which must then truncate.
    pub(crate) fn object(&self, partition: &Partition, epoch: LeaderEpoch) -> bool {
        let mut objections = self.objections.lock();
        if let Some(earlier) = objections.get(&partition.key())
            && earlier.epoch == epoch
        {
            return !earlier.is_overruled;
        }
        tracing::warn!(partition = %partition.id, %epoch, "the leader lacks committed records; asking the controller");
        objections.insert(partition.key(), Objection { epoch, is_overruled: false });
        self.controller.send_heartbeat();
        true
    }

    /// Withdraws the objection of a follower that has dropped the records after all.
    pub(crate) fn withdraw(&self, partition: &Partition) {
        self.objections.lock().remove(&partition.key());
    }

    /// Lists, for the next heartbeat, the followers that refuse to truncate, and the replicas that have lost their
    /// newest records but could still be elected. Returns `None` if the controller has nothing to decide for this
    /// broker. Does not wait for a disk.
    pub fn report(&self) -> Option<Doubts> {
        let mut doubts = Doubts { short: self.trusted_but_short(), ..Default::default() };
        self.objections.lock().retain(|(topic, index), objection| {
            let Some(partition) = self.partitions.get(*topic, *index) else { return false };
            let extent = partition.extent();
            let is_current = extent.leader_epoch == objection.epoch;
            if is_current && !objection.is_overruled {
                doubts.objections.push(extent);
            }
            is_current
        });
        let is_needed = !doubts.short.is_empty() || !doubts.objections.is_empty() || self.partitions.has_leaderless();
        is_needed.then_some(doubts)
    }

    /// Returns the replicas that have lost their newest records, but that the metadata still lists as in sync or as
    /// eligible to lead. Partitions with only one replica are left out.
    pub fn trusted_but_short(&self) -> Vec<PartitionId> {
        let mut keys = self.logs.vanished();
        let mut short = self.short.lock();
        short.retain(|key, _| self.partitions.get(key.0, key.1).is_some_and(|it| it.log().lost_end().is_some()));
        keys.extend(short.keys());
        drop(short);

        let published = self.metadata.published();
        let me = self.metadata.id();
        let mut trusted = Vec::new();
        for (topic, index) in keys {
            let Some(it) = published.image.topic_by_id(topic).and_then(|it| it.partitions.get(&index)) else {
                continue;
            };
            if it.replicas.len() > 1 && (it.isr.contains(&me) || it.elr.contains(&me)) {
                trusted.push(PartitionId::new(topic, index));
            }
        }
        trusted
    }

    /// Carries out the controller's decisions about the replicas that the last heartbeat reported (`sent`). A follower
    /// that has refused to truncate must truncate after all, unless `rulings` upholds its refusal. A controller that
    /// cannot compare logs sends no rulings, so under such a controller every follower truncates.
    pub fn obey(self: &Arc<Self>, sent: &Doubts, rulings: Rulings) {
        let upheld = rulings.upheld.iter().map(PartitionId::key).collect_set();
        for extent in sent.objections.iter().filter(|it| !upheld.contains(&it.id.key())) {
            if let Some(objection) = self.objections.lock().get_mut(&extent.id.key())
                && objection.epoch == extent.leader_epoch
            {
                objection.is_overruled = true;
            }
        }
        if !rulings.starts.is_empty() {
            let this = self.clone();
            host::task::spawn(async move { rulings.starts.iter().for_each(|required| this.raise_start(required)) });
        }
    }

    /// Raises a replica's log start offset, as the controller requires. If this fails, the next heartbeat response asks
    /// for it again.
    fn raise_start(&self, required: &RequiredStart) {
        let Some(partition) = self.partitions.get(required.id.topic, required.id.partition) else { return };
        let Some(_turn) = partition.try_write_turn() else { return };
        let log = partition.log();
        let start = required.start;
        if start <= log.start_offset() || start > log.end_offset() {
            return;
        }
        // A replica deletes only committed records, so the high watermark may rise to the new start too.
        let news = FetchedRecords { bytes: &[], high_watermark: log.high_watermark().max(start), log_start: start };
        match partition.append_as_follower(required.leader_epoch, &news, host::clock::now()) {
            Ok(()) => {
                tracing::info!(partition = %partition.id, %start, "took the log start offset of another replica");
                self.controller.send_heartbeat();
            }
            Err(error) => tracing::warn!(partition = %partition.id, %error, "cannot raise the log start offset"),
        }
    }
}
