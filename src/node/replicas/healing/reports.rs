//! What other brokers, the controller and the tools learn of the replicas here.

use std::sync::atomic::Ordering::Relaxed;

use model::{NodeId, Offset};
use sorting::Collect as _;
use storage::log::Search;
use wire::own_fields::{LogExtent, MissingOffsets, PartitionId, ReplicaQuery, ReplicaReport, ReplicaReports};

use super::Healing;
use crate::partition::Partition;

/// The most holes that a report lists.
const MAX_HOLES: usize = 1_000;

impl Healing {
    /// Answers a query, without waiting for a disk.
    pub fn reports(&self, query: &ReplicaQuery) -> ReplicaReports {
        let asked = query.partitions.iter().map(PartitionId::key).collect_set();
        let mut partitions =
            Vec::from_iter(asked.iter().filter_map(|(topic, index)| self.partitions.get(*topic, *index)));
        if asked.is_empty() {
            partitions = self.partitions.all();
            partitions.retain(|partition| partition.log().repair().has_damage() || partition.health.lock().repairs > 0);
        }
        partitions.retain(|partition| !partition.log().is_offline());
        let (first, below) = (partitions.first().map(|partition| partition.log()), query.producers_below);
        let sure = first.filter(|_| below.0 > 0).and_then(|log| log.sure_producers_below(below));
        let producers = sure.map(|it| it.to_snapshot()).unwrap_or_default();
        ReplicaReports { replicas: partitions.iter().map(|it| report(it)).collect(), producers, ..Default::default() }
    }

    /// Counts the replicas with damage, and the offsets of which no good copy is left.
    pub fn damaged_replicas_and_lost_offsets(&self) -> (usize, i64) {
        let damaged =
            Vec::from_iter(self.partitions.all().iter().map(|it| it.log()).filter(|log| log.repair().has_damage()));
        let lost = damaged.iter().flat_map(|log| log.repair().holes()).filter(|hole| hole.search == Search::Lost);
        (damaged.len(), lost.map(|hole| hole.offsets.end.0 - hole.offsets.start.0).sum())
    }

    /// Describes the logs of the partitions that have no leader. These logs do not change until a leader is elected.
    pub fn leaderless(&self) -> Vec<LogExtent> {
        let (published, keys) = (self.metadata.published(), self.partitions.leaderless.lock().clone());
        let extents = keys.into_iter().filter_map(|(topic, index)| {
            let registered = published.image.topic_by_id(topic)?.partitions.get(&index)?;
            let partition = self.partitions.replica(topic, index).ok()?;
            let is_still = !partition.is_suspended() && partition.leader_epoch() == registered.leader_epoch;
            if registered.leader != NodeId::NONE || !is_still {
                return None;
            }
            let mut extent = partition.extent();
            // A replica whose uncommitted batches may come from the mirror of a compacted topic never reports that it
            // is sure to have all its records. Such a replica may replace those batches with its leader's, by a
            // truncation and then an append. If its process was killed between the two steps, it has lost records.
            if !partition.has_mirrored_tail() {
                extent.intact_min_isr = self.logs.intact_min_isr(&partition.id).unwrap_or(0).try_into().unwrap_or(0);
                extent.was_found_empty = self.logs.was_found_empty(&partition.id);
            }
            Some(extent)
        });
        extents.collect()
    }
}

fn report(partition: &Partition) -> ReplicaReport {
    // Damage can go through three stages: a verification finds it, its segment is marked as suspect, and its offsets
    // are listed as missing (a hole). Read the stages in that order, so that the report does not miss damage that moves
    // to the next stage while we read.
    let (log, verification) = (partition.log(), partition.health.lock().verification.clone());
    let is_suspect = log.repair().has_suspects();
    let holes = log.repair().holes().into_iter().take(MAX_HOLES).map(|hole| {
        let (from, upto) = (hole.offsets.start, hole.offsets.end);
        let is_lost = hole.search == Search::Lost;
        let expects_salvage = !is_lost && log.repair().expects_salvage(hole.offsets);
        MissingOffsets { from, upto, is_lost, expects_salvage, ..Default::default() }
    });
    let health = partition.health.lock();
    ReplicaReport {
        name: partition.id.topic.to_string(),
        log: partition.extent(),
        local_start: log.local_start_offset(),
        compacted_upto: log.compaction().checkpoint().unwrap_or(Offset::NONE),
        is_compacted: log.config().compact,
        is_suspect,
        was_last_leader: partition.was_last_leader.load(Relaxed),
        holes: holes.collect(),
        repairs: health.repairs,
        last_repair: health.last_repair,
        verification,
        ..Default::default()
    }
}
