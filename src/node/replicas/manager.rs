//! The replica manager, which joins the parts of this crate. Its operations are in the submodules.

pub mod append;
mod apply;
pub mod delayed_produce;
pub mod delete_records;
pub mod fetch;
pub mod offsets;
mod roles;
#[cfg(test)]
mod tests;
pub mod validation;

use std::collections::BTreeSet;
use std::sync::Arc;

use client::ChannelBuilder;
use host::sync::Mutex;
use host::task::compiled_once;
use model::{PartitionIndex, TopicId};
use storage::manager::LogManager;

use crate::alter_log_dirs::AlterLogDirsManager;
use crate::assignments::Assignments;
use crate::brokers::Brokers;
use crate::contacts::Contacts;
use crate::controller_link::ControllerLink;
use crate::doubts::DoubtedReplicas;
use crate::fetchers::{Fetchers, LocalReplicas};
use crate::healing::Healing;
use crate::isr::IsrManager;
use crate::log_errands::LogErrands;
use crate::metadata_cache::MetadataCache;
use crate::metrics::ReplicaMetrics;
use crate::other_replicas::OtherReplicas;
use crate::partitions::Partitions;
use crate::planned_handovers::PlannedHandovers;
use crate::read::Reads;
use crate::read::remote::RemoteReads;
use crate::remote::RemoteLogManager;
use crate::shutdown::Shutdown;
use crate::throttles::Throttles;
use crate::waiting::WaitingReplicas;

/// All replicas on this broker.
///
/// Call [`ReplicaManager::load`] once, and [`ReplicaManager::apply_delta`] for each change of the metadata.
pub struct ReplicaManager {
    /// The metadata that the replicas have applied.
    pub metadata: Arc<MetadataCache>,
    /// The logs in all log directories.
    pub logs: Arc<LogManager>,
    /// The partitions with a replica on this broker.
    pub partitions: Arc<Partitions>,
    /// The fetchers for partitions that this broker follows.
    pub fetchers: Fetchers,
    /// The ISR changes of partitions that this broker leads.
    pub isr: Arc<IsrManager>,
    /// The replicas that are moving to another log directory.
    pub moves: Arc<AlterLogDirsManager>,
    /// The log directories of replicas, as the controller knows them (KIP-858).
    pub assignments: Arc<Assignments>,
    /// The remote segments of tiered partitions (KIP-405).
    pub remote: Arc<RemoteLogManager>,
    /// The reads of single partitions.
    pub reads: Reads,
    /// The search for damage, and its repair.
    pub healing: Arc<Healing>,
    /// The replicas that lack committed records.
    pub doubts: Arc<DoubtedReplicas>,
    /// The replicas that wait for a missing log directory.
    pub waiting: Arc<WaitingReplicas>,
    /// The replication throttles.
    pub throttles: Arc<Throttles>,
    /// The counters.
    pub metrics: Arc<ReplicaMetrics>,
    /// Whether other brokers need this one while it shuts down.
    pub shutdown: Arc<Shutdown>,
    /// The leaderships that are about to move in a planned change.
    pub planned_handovers: Arc<PlannedHandovers>,
    log_errands: Arc<LogErrands>,
    /// The replicas whose leadership this broker has given up because their logs could not be opened yet. To give up a
    /// leadership, the broker tells the controller that the replica is in a lost log directory. An entry stays here
    /// until the metadata shows the replica in that lost directory.
    given_up_unopened: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
    pub(crate) others: Arc<OtherReplicas>,
    brokers: Arc<Brokers>,
}

impl ReplicaManager {
    /// Creates the manager without any replica, and starts no task. `channel` builds connections to other brokers.
    pub fn new(
        metadata: Arc<MetadataCache>,
        logs: Arc<LogManager>,
        controller: Arc<dyn ControllerLink>,
        channel: ChannelBuilder,
    ) -> Self {
        let partitions = Arc::new(Partitions::new(metadata.clone(), logs.clone()));
        let remote = Arc::new(RemoteLogManager::new(metadata.clone(), partitions.clone(), channel.clone()));
        let remote_reads = Arc::new(RemoteReads::new(metadata.clone(), partitions.clone(), remote.clone()));
        let assignments = Arc::new(Assignments::new(metadata.clone(), logs.clone(), controller.clone()));
        let (throttles, metrics) = (Arc::new(Throttles::new(&metadata.config())), Arc::<ReplicaMetrics>::default());
        let others = Arc::new(OtherReplicas::new(metadata.clone(), channel.clone()));
        let healing = Healing::new(
            metadata.clone(),
            logs.clone(),
            partitions.clone(),
            others.clone(),
            remote.clone(),
            metrics.clone(),
        );
        let doubts =
            Arc::new(DoubtedReplicas::new(metadata.clone(), logs.clone(), partitions.clone(), controller.clone()));
        let brokers = Arc::<Brokers>::default();
        let shutdown = brokers.shutdown.clone();
        let fetchers = Fetchers::new(LocalReplicas {
            metadata: metadata.clone(),
            logs: logs.clone(),
            partitions: partitions.clone(),
            assignments: assignments.clone(),
            throttles: throttles.clone(),
            metrics: metrics.clone(),
            remote_reads: remote_reads.clone(),
            others: others.clone(),
            doubts: doubts.clone(),
            shutdown: shutdown.clone(),
            channel,
        });
        let isr = Arc::new(IsrManager::new(metadata.clone(), partitions.clone(), controller.clone(), metrics.clone()));
        let moves = Arc::new(AlterLogDirsManager::new(
            metadata.clone(),
            logs.clone(),
            partitions.clone(),
            assignments.clone(),
            throttles.clone(),
            controller,
        ));
        Self {
            log_errands: Arc::new(LogErrands::new(logs.clone())),
            given_up_unopened: Mutex::default(),
            planned_handovers: Arc::new(PlannedHandovers::new(metadata.clone(), partitions.clone())),
            reads: Reads { partitions: partitions.clone(), remote: remote_reads, throttles: throttles.clone() },
            healing: Arc::new(healing),
            waiting: Arc::new(WaitingReplicas::new(metadata.clone(), logs.clone(), partitions.clone(), others.clone())),
            doubts,
            metadata,
            logs,
            partitions,
            fetchers,
            isr,
            moves,
            assignments,
            remote,
            others,
            throttles,
            metrics,
            shutdown,
            brokers,
        }
    }

    /// Returns this broker's contact with the voters and its followers.
    pub fn contacts(&self) -> &Arc<Contacts> {
        &self.brokers.contacts
    }

    /// Stops the fetchers and the moves, and waits for their tasks, and for the logs that are being created or deleted.
    #[compiled_once]
    pub async fn stop(&self) {
        self.fetchers.stop().await;
        self.moves.stop().await;
        let errands = self.log_errands.clone();
        // An error means that the runtime is shutting down.
        let _ = host::task::blocking(move || errands.finish()).await;
    }
}
