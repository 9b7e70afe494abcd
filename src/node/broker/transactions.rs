//! Transaction coordinators on this broker: one state machine for each partition of `__transaction_state` that it leads
//! (`TransactionCoordinator`).

mod add_partitions_to_txn_manager;
pub(crate) mod markers;
mod producer_ids;
mod retries;
mod shard;
mod verification;

use std::sync::{Arc, Weak};

use config::NodeConfig;
use coordinator_runtime::{Coordinator, Coordinators, Pending, Runtime, RuntimeConfig, coordinator_result};
use kafka_protocol::messages::AddPartitionsToTxnRequest;
use machine::Call;
use metadata::Image;
use model::ErrorCode;
use model::batch::Compression;
use parking_lot::Mutex;
use replicas::ReplicaManager;
use transactions::{
    AddPartitions, Describe, Event, Partitions, Request, Response, Settings, TransactionVersion, Transactions,
};
use wire::Context;
use wire::txn_markers::WriteTxnMarkersRequest;

use self::add_partitions_to_txn_manager::AddPartitionsToTxnManager;
use self::markers::MarkerSender;
use self::producer_ids::ProducerIds;
pub use self::retries::Retries;
use self::shard::Services;
pub use self::shard::TransactionShard;
pub use self::verification::TransactionalAppend;
use self::verification::Verifier;
use crate::peers::{Connector, OwnHandler, Peers};

/// Timeout for replicating a write to `__transaction_state`. It is half the clients' default `request.timeout.ms`, so
/// that clients get a reply before they give up. (Kafka uses the transaction timeout, which is usually longer.)
const COMMIT_TIMEOUT_MS: i64 = 15_000;

/// The transaction coordinators of this broker.
pub struct TransactionCoordinators {
    shards: Coordinators<TransactionShard>,
    /// The producer ids that this broker hands out.
    pub producer_ids: Arc<ProducerIds>,
    /// Verifies the transactions of appends with their coordinators.
    pub verifier: Verifier,
    settings: Arc<Mutex<Settings>>,
}

/// The pending reply to a request of type `C`, or the error if the request could not be sent.
pub type PendingTransactionReply<C> = Pending<TransactionShard, C>;

impl TransactionCoordinators {
    /// Creates an empty set of coordinators. A coordinator starts when this broker becomes the leader of a
    /// `__transaction_state` partition.
    pub fn new(
        connector: &Connector,
        own_markers: Weak<dyn OwnHandler<WriteTxnMarkersRequest>>,
        own_verifications: Weak<dyn OwnHandler<AddPartitionsToTxnRequest>>,
    ) -> Self {
        let (metadata, config) = (&connector.metadata, connector.metadata.config());
        let runtime = RuntimeConfig {
            compression: Compression::None,
            load_buffer: usize::try_from(config.transactions.state_log_load_buffer_size).unwrap_or_default(),
            commit_timeout_ms: COMMIT_TIMEOUT_MS,
        };
        let producer_ids = Arc::new(ProducerIds::new(metadata.clone(), connector.controllers.clone()));
        let markers = MarkerSender::new(metadata.clone(), Peers::new(connector, "txn-marker-sender", own_markers));
        let services = Services { markers, producer_ids: producer_ids.clone() };
        let peers = Peers::new(connector, "add-partitions-to-txn", own_verifications);
        let verifier = Verifier::new(metadata.clone(), AddPartitionsToTxnManager::new(metadata.clone(), peers));
        let runtime = Runtime::new(runtime, services, || Transactions::new(Settings::default()));
        Self { shards: Coordinators::new(runtime), producer_ids, verifier, settings: Arc::default() }
    }

    /// Applies new metadata.
    pub fn on_metadata(&self, replicas: &ReplicaManager, image: &Image) {
        self.producer_ids.on_metadata(image);
        let new_settings = settings(&replicas.metadata.config(), image);
        let has_changed = std::mem::replace(&mut *self.settings.lock(), new_settings.clone()) != new_settings;
        // The settings may change while a coordinator loads, so pass a callback that reads them after loading.
        let latest = self.settings.clone();
        self.shards.on_metadata(replicas, image, move || vec![Event::Settings(latest.lock().clone())]);
        if has_changed {
            self.notify(&Event::Settings(new_settings));
        }
    }

    /// Deletes expired transactional ids.
    pub fn expire(&self) {
        self.notify(&Event::Expire);
    }

    /// Stops all coordinators when the node shuts down.
    pub fn resign(&self) {
        self.shards.resign();
    }

    fn notify(&self, event: &Event) {
        for coordinator in self.shards.all() {
            coordinator.notify(event.clone());
        }
    }

    /// Sends a request to the coordinator of a transactional id. Requests are processed in the order in which they are
    /// sent. A reply may have to wait until a write to `__transaction_state` is replicated.
    pub fn send<C: Call<Request, Response>>(&self, id: &str, request: C) -> PendingTransactionReply<C> {
        let coordinator = self.coordinator(id)?;
        // A coordinator that is cut off from the cluster cannot end a transaction, and would keep answering
        // CONCURRENT_TRANSACTIONS. After that error, a producer retries at the same broker. Answer NOT_COORDINATOR, so
        // that it looks for the new coordinator.
        if coordinator.partition().is_cut_off() {
            return Err(ErrorCode::NotCoordinator);
        }
        coordinator.call(request)
    }

    /// Adds partitions to a client's transaction. If the markers of the client's previous transaction are still being
    /// written, waits briefly for them instead of returning CONCURRENT_TRANSACTIONS at once.
    ///
    /// Await this call before handling the connection's next request, which may be an abort. librdkafka considers its
    /// transaction begun even after CONCURRENT_TRANSACTIONS. If it aborts before the partitions are added, the
    /// coordinator sees an abort of the previous, committed transaction, and returns the fatal INVALID_TXN_STATE.
    pub async fn add_for_client(&self, request: Partitions, mut retries: Retries) -> ErrorCode {
        loop {
            let reply = self.send(&request.id, AddPartitions(request.clone()));
            let error = coordinator_result(reply).await.unwrap_or_else(|error| error);
            if error != ErrorCode::ConcurrentTransactions || retries.are_over() {
                return error;
            }
            retries.pause().await;
        }
    }

    /// Asks for the state of a transaction. Unlike [`Self::send`], this also works on a broker that is cut off.
    pub fn describe(&self, id: &str) -> PendingTransactionReply<Describe> {
        self.coordinator(id)?.call(Describe(id.into()))
    }

    fn coordinator(&self, id: &str) -> Result<Arc<Coordinator<TransactionShard>>, ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        self.shards.of(id)
    }

    /// Returns the partition of `__transaction_state` that has a transactional id, if this broker coordinates the id.
    pub fn led_partition_of(&self, id: &str) -> Result<Arc<replicas::Partition>, ErrorCode> {
        Ok(self.coordinator(id)?.partition().clone())
    }

    /// Sends a request to every transaction coordinator on this broker.
    pub fn send_to_all<C: Call<Request, Response> + Clone>(&self, request: &C) -> Vec<PendingTransactionReply<C>> {
        self.shards.all().iter().map(|coordinator| coordinator.call(request.clone())).collect()
    }
}

fn settings(config: &NodeConfig, image: &Image) -> Settings {
    Settings {
        max_timeout_ms: config.transactions.max_timeout_ms,
        id_expiration_ms: config.transactions.transactional_id_expiration_ms.into(),
        version: TransactionVersion::from_level(image.feature("transaction.version")),
    }
}

/// Translates PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for clients that predate PRODUCER_FENCED.
pub fn client_error(context: &Context, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::ProducerFenced if !context.knows_producer_fenced() => ErrorCode::InvalidProducerEpoch,
        error => error,
    }
}
