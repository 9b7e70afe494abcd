//! Hands the leadership of partitions to other brokers when the disk of a log directory stays stalled. When the disk
//! works again, its replicas are made available again.
//!
//! The directory is not taken offline, because it would then stay offline until a restart. Instead, its replicas are
//! only reported as being in a lost directory (KIP-858), which makes any controller elect another leader.
//!
//! Such a handover loses no acknowledged record, even with acks=1, because the leader first waits until its followers
//! have fetched all such records. Each later step also waits for evidence that the previous one is complete (see
//! [`Standing`]). A leader with a damaged log (`unfit.rs`) or a full disk (`room.rs`) takes the same steps, with one
//! exception. If damage blocks commits or idempotent writes, the leader does not wait for its followers, so uncommitted
//! acks=1 records can be lost.

use std::sync::Arc;

use host::troubles::{Held, Trouble};
use metadata::Partition as PartitionRegistration;
use model::DirectoryId;
use replication::alter_log_dirs::AssignedDirectory;
use storage::dirs::LogDir;
use storage::disk::STALL_MS;
use storage::space::Level;

use crate::manager::ReplicaManager;
use crate::partition::{Partition, Standing};

/// A follower that has not been caught up for this many milliseconds may have left the ISR.
const MAX_LAG_MS: i64 = 3_000;
/// A stalled disk counts as working again after this many checks in a row have found no slow write. A write is slow
/// once it has taken half of `STALL_MS`. Several checks are required only so that leaderships do not move back and
/// forth.
const CALM_CHECKS: u32 = 6;
/// When the disk has been full for this many checks, its leaders try to hand over to followers that have room. The
/// followers' disks may have filled up at the same time, and the wait gives them a chance to report that.
const FULL_CHECKS: u32 = 4;

/// Watches one log directory.
pub struct Handovers {
    dir: Arc<LogDir>,
    /// The replicas whose standing is not `Serving`.
    handed_over: Vec<(Arc<Partition>, Cause)>,
    stall: Option<Held>,
    calm_checks: u32,
    full_checks: u32,
    checks: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Stall,
    Damage,
    FullDisk,
    LostFollowers,
}

/// The followers that count as successors.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Successors {
    Fetching,
    InSync,
}

impl Handovers {
    /// Starts watching a directory. Its disk is assumed to work.
    pub fn new(dir: Arc<LogDir>) -> Self {
        Self { dir, handed_over: Vec::new(), stall: None, calm_checks: 0, full_checks: 0, checks: 0 }
    }

    /// Checks the state of the disk, without doing any I/O, and advances the handovers. Call this twice a second.
    pub fn check(&mut self, replicas: &ReplicaManager) {
        let waited_ms = self.dir.disk().longest_write_ms();
        self.calm_checks = if waited_ms < STALL_MS / 2 { self.calm_checks.saturating_add(1) } else { 0 };
        if waited_ms >= STALL_MS {
            self.begin_handovers(replicas, waited_ms);
        } else if self.stall.is_some() && self.calm_checks >= CALM_CHECKS {
            self.stall = None;
            let (dir, partitions) = (self.dir.path().display(), self.handed_over.len());
            tracing::info!(%dir, partitions, "the log directory works again; its replicas catch up");
        }
        for partition in replicas.partitions.unfit.take_due(|it| self.can_begin(replicas, it)) {
            tracing::warn!(partition = %partition.id, "the log cannot be used; handing over the leadership");
            self.begin(partition, Cause::Damage);
        }
        self.full_checks = if self.dir.disk().volume.level() >= Level::Tight { self.full_checks + 1 } else { 0 };
        if self.full_checks == FULL_CHECKS {
            self.full_checks = 0;
            self.leave_full_disk(replicas);
        }
        self.checks = self.checks.wrapping_add(1);
        if self.checks.is_multiple_of(FULL_CHECKS) && replicas.partitions.room.has_shortages() {
            self.expire_for_followers(replicas);
        }
        for (partition, cause) in &self.handed_over {
            self.advance(replicas, partition, *cause);
        }
        self.handed_over.retain(|(partition, _)| partition.standing() != Standing::Serving);
    }

    /// Hands over the leadership of partitions whose followers are running, but cannot reach this broker. Ignores the
    /// `partitions` that are on other disks.
    pub fn leave_to_followers(&mut self, replicas: &ReplicaManager, partitions: &[Arc<Partition>]) {
        let before = self.handed_over.len();
        for partition in partitions {
            if self.has(partition) && can_hand_over_to(replicas, partition, Successors::InSync) {
                self.begin(partition.clone(), Cause::LostFollowers);
            }
        }
        if let partitions @ 1.. = self.handed_over.len() - before {
            tracing::warn!(partitions, "no follower can reach this broker; handing over the leaderships");
        }
    }

    fn begin_handovers(&mut self, replicas: &ReplicaManager, waited_ms: i64) {
        let mut partitions = replicas.partitions.all();
        partitions.retain(|it| self.can_begin(replicas, it));
        if self.stall.is_none() || !partitions.is_empty() {
            tracing::warn!(
                dir = %self.dir.path().display(), waited_ms, partitions = partitions.len(),
                "the log directory has stalled; handing over the leaderships that other replicas can take"
            );
        }
        Trouble::Disk.keep(&mut self.stall, self.dir.path().display(), format_args!("a write took {waited_ms} ms"));
        partitions.into_iter().for_each(|partition| self.begin(partition, Cause::Stall));
    }

    fn leave_full_disk(&mut self, replicas: &ReplicaManager) {
        let mut partitions = replicas.partitions.all();
        partitions.retain(|it| replicas.partitions.room.wants_successor(it) && self.can_begin(replicas, it));
        if !partitions.is_empty() {
            tracing::warn!(
                dir = %self.dir.path().display(), partitions = partitions.len(),
                "the disk is full; handing over leaderships to replicas that have room"
            );
        }
        partitions.into_iter().for_each(|partition| self.begin(partition, Cause::FullDisk));
    }

    /// Runs retention early for the partitions that have a follower which is short of space. A follower can delete only
    /// the records below its leader's log start offset.
    fn expire_for_followers(&self, replicas: &ReplicaManager) {
        for partition in replicas.partitions.all() {
            if self.has(&partition) && replicas.partitions.room.has_follower_low_on_space(&partition) {
                partition.log().ask_for_retention();
            }
        }
    }

    fn can_begin(&self, replicas: &ReplicaManager, partition: &Arc<Partition>) -> bool {
        self.has(partition)
            && partition.standing() == Standing::Serving
            && can_hand_over_to(replicas, partition, Successors::Fetching)
    }

    fn begin(&mut self, partition: Arc<Partition>, cause: Cause) {
        partition.set_standing(Standing::Draining);
        self.handed_over.push((partition, cause));
    }

    /// Moves a replica on to the next stage of its handover, if the condition for that stage is met.
    fn advance(&self, replicas: &ReplicaManager, partition: &Arc<Partition>, cause: Cause) {
        let Some(registered) = registration(replicas, partition) else {
            return partition.set_standing(Standing::Serving);
        };
        let me = replicas.metadata.id();
        let is_over = self.stall.is_none() || !self.has(partition);
        let report = |directory| replicas.assignments.add(partition.topic_id, partition.id.partition, directory);
        let is_called_off = || match cause {
            // These followers cannot fetch what they lack.
            Cause::LostFollowers => !partition.is_drained(),
            Cause::Stall if is_over => true,
            _ => !can_hand_over_to(replicas, partition, Successors::Fetching),
        };
        match partition.standing() {
            Standing::Draining if is_called_off() => {
                partition.set_standing(Standing::Serving);
            }
            Standing::Draining if partition.is_drained() || partition.is_blocked_by_damage() => {
                partition.set_standing(Standing::Leaving);
                report(DirectoryId::LOST_DIR);
            }
            Standing::Leaving if registered.directory(me) == Some(DirectoryId::LOST_DIR) => {
                partition.set_standing(Standing::Away);
            }
            // A replica that is away can be elected once it is assigned to the target of a move.
            Standing::Away if is_over || registered.leader == me => {
                partition.set_standing(Standing::Serving);
                replicas.partitions.postpone(partition.topic_id, partition.id.partition);
                // Report the replica's real directory even if the metadata shows it already. Our earlier report that
                // the replica is in a lost directory may still be queued or in flight, and this report must supersede
                // it.
                let target = partition.future().and_then(|future| future.directory());
                target.or_else(|| Some(replicas.logs.dir_of(&partition.id)?.id())).into_iter().for_each(report);
            }
            Standing::Serving | Standing::Draining | Standing::Leaving | Standing::Away => {}
        }
    }

    fn has(&self, partition: &Partition) -> bool {
        Arc::ptr_eq(partition.log().disk(), self.dir.disk())
    }
}

/// Returns the published registration of a partition; `None` if this replica of it was removed.
fn registration(replicas: &ReplicaManager, partition: &Arc<Partition>) -> Option<PartitionRegistration> {
    let (topic, index) = (partition.topic_id, partition.id.partition);
    replicas.partitions.get(topic, index).filter(|hosted| Arc::ptr_eq(hosted, partition))?;
    let published = replicas.metadata.published();
    published.image.topic_by_id(topic)?.partitions.get(&index).cloned()
}

/// Returns true if this broker leads the partition, and enough followers could take over. A handover takes the replica
/// offline, and only a leader begins one, never a follower. So even if several disks stall together, a partition keeps
/// a leader, and as many in-sync replicas as its writes need.
fn can_hand_over_to(replicas: &ReplicaManager, partition: &Arc<Partition>, successors: Successors) -> bool {
    let Some(registered) = registration(replicas, partition) else { return false };
    if registered.leader != replicas.metadata.id()
        || replicas.assignments.assigned(partition) == AssignedDirectory::Unsupported
    {
        return false;
    }
    if partition.is_blocked_by_damage() {
        // The followers may be unable to fetch past the damage in this log, so do not require them to be caught up. Any
        // replica that can be elected is better than this leader.
        let mut eligible = registered.isr.iter().chain(&registered.elr).filter(|id| **id != registered.leader);
        return replicas.metadata.with_image(|image| eligible.any(|id| image.is_active(*id)));
    }
    let successors = if successors == Successors::InSync || partition.is_suspended() {
        // Count the followers in the metadata's ISR. A suspended replica has no better information: it was elected
        // while its disk was stalled, has not begun to lead yet, and so has seen no fetch from a follower.
        registered.isr.len().saturating_sub(1)
    } else {
        // A follower that has stopped stays in the ISR for a while, so count only those that keep fetching.
        let followers = partition.candidates(partition.log().high_watermark()).unwrap_or_default();
        followers.iter().filter(|follower| follower.lag_ms < MAX_LAG_MS).count()
    };
    successors >= partition.min_insync_replicas().max(1)
}
