//! Transaction coordinators on this broker: one state machine for each partition of `__transaction_state` that it leads
//! (`TransactionCoordinator`).

pub(crate) mod markers;
mod shard;

use std::sync::{Arc, Weak};

use config::NodeConfig;
use machine::{Call, ForCall};
use metadata::Image;
use model::ErrorCode;
use model::batch::Compression;
use parking_lot::Mutex;
use transactions::{Event, Request, Response, Settings, TransactionVersion, Transactions};
use wire::{Context, HandlerResponse};

use self::markers::MarkerSender;
use self::shard::Services;
use crate::coordinators::{
    Coordinators, PendingReply, Runtime, RuntimeConfig, coordinator_response, coordinator_result,
};
use crate::node::{FileSlice, Node};

/// Timeout for replicating a write to `__transaction_state`. It is half the clients' default `request.timeout.ms`, so
/// that clients get a reply before they give up. (Kafka uses the transaction timeout, which is usually longer.)
const COMMIT_TIMEOUT_MS: i64 = 15_000;

/// The transaction coordinators of this broker.
pub struct TransactionCoordinators {
    shards: Coordinators<Transactions>,
    settings: Arc<Mutex<Settings>>,
}

/// The pending reply to a request of type `C`, or the error if the request could not be sent.
pub type PendingTransactionReply<C> = Result<ForCall<C, PendingReply<Transactions>>, ErrorCode>;

impl TransactionCoordinators {
    /// Creates an empty set of coordinators. A coordinator starts when this broker becomes the leader of a
    /// `__transaction_state` partition.
    pub fn new(config: &NodeConfig, node: Weak<Node>) -> Self {
        let runtime = RuntimeConfig {
            compression: Compression::None,
            load_buffer: usize::try_from(config.transactions.state_log_load_buffer_size).unwrap_or_default(),
            commit_timeout_ms: COMMIT_TIMEOUT_MS,
        };
        let services = Services { markers: MarkerSender::default(), node };
        let runtime = Runtime::new(runtime, services, || Transactions::new(Settings::default()));
        Self { shards: Coordinators::new(runtime), settings: Arc::default() }
    }

    /// Applies new metadata.
    pub fn on_metadata(&self, node: &Node, image: &Image) {
        let new_settings = settings(&node.config(), image);
        let has_changed = std::mem::replace(&mut *self.settings.lock(), new_settings.clone()) != new_settings;
        // The settings may change while a coordinator loads, so pass a callback that reads them after loading.
        let latest = self.settings.clone();
        self.shards.on_metadata(node, image, move || vec![Event::Settings(latest.lock().clone())]);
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
}

impl Node {
    /// Sends a request to the coordinator of a transactional id. Requests are processed in the order in which they are
    /// sent. A reply may have to wait until a write to `__transaction_state` is replicated.
    pub fn send_to_transaction<C: Call<Request, Response>>(&self, id: &str, request: C) -> PendingTransactionReply<C> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        self.transactions.shards.of(id)?.send(request.into()).map(ForCall::new)
    }

    /// Sends a request to every transaction coordinator on this broker.
    pub fn send_to_all_transactions<C: Call<Request, Response> + Clone>(
        &self,
        request: &C,
    ) -> Vec<PendingTransactionReply<C>> {
        self.transactions
            .shards
            .all()
            .iter()
            .map(|coordinator| coordinator.send(request.clone().into()).map(ForCall::new))
            .collect()
    }
}

/// Waits for the reply of a transaction coordinator. [`coordinator_result`] lists the errors.
pub async fn transaction_result<C: Call<Request, Response>>(
    pending: PendingTransactionReply<C>,
) -> Result<C::Reply, ErrorCode> {
    coordinator_result(pending.map(ForCall::into_inner)).await.and_then(C::reply)
}

/// Calls `respond` to turn the reply of a transaction coordinator into a response, which is delayed if the reply is pending.
pub fn transaction_response<C: Call<Request, Response>, T: Send + 'static>(
    pending: PendingTransactionReply<C>,
    respond: impl FnOnce(Result<C::Reply, ErrorCode>) -> T + Send + 'static,
) -> HandlerResponse<T, FileSlice> {
    coordinator_response(pending.map(ForCall::into_inner), move |result| respond(result.and_then(C::reply)))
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
