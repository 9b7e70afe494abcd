//! The pings that a broker sends to all voters. The voters notice that a broker hangs when its pings stop
//! (`controller/liveness/silence.rs`).
//!
//! A ping is an ApiVersions request with a tagged field. Unlike a heartbeat, a ping does not wait in the controller's
//! queue.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use client::{Address, Pool};
use host::task::{JoinSet, next_round, sleep_about, sleep_until};
use model::{NodeId, Timestamp};
use sorting::Collect as _;
use wire::messages::api_versions::ApiVersionsRequest;
use wire::own_fields::{self, Ping, Pong};

use crate::ControllerNode;

const INTERVAL_MS: u64 = 200;
/// The interval after two failures in a row.
const FAILING_INTERVAL_MS: u64 = 1_000;
/// The interval for a controller that ignores pings. Such a controller is still pinged, because it may be upgraded.
const IGNORED_INTERVAL_MS: u64 = 30_000;
/// A new voter is pinged within this time.
const VOTERS_CHECK: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(3);

/// The broker for which pings are sent.
pub trait PingSender: Send + Sync {
    /// Tells the broker which voters are pinged from now on. `all` is the total number of voters.
    fn on_voters(&self, pinged: &[NodeId], all: usize);
    /// Returns the next ping.
    fn ping(&self) -> Ping;
    /// Handles the response to a ping that was sent at the uptime `sent_at`. `pong` is `None` if the voter ignores
    /// pings.
    fn on_pong(&self, voter: NodeId, sent_at: Timestamp, pong: Option<&Pong>);
}

/// Sends pings over connections of its own.
pub(crate) struct Pinger {
    node: Arc<ControllerNode>,
    pool: Pool,
}

impl Pinger {
    pub(crate) fn new(node: Arc<ControllerNode>) -> Arc<Self> {
        let pool = Pool::new(format!("broker-{}-ping", node.id()), node.channel());
        Arc::new(Self { node, pool })
    }

    /// Returns `None` if the controller ignores pings.
    pub(super) async fn ping(&self, controller: NodeId, ping: &Ping) -> io::Result<Option<Pong>> {
        let address = self.node.address_of(controller).ok_or(io::ErrorKind::AddrNotAvailable)?;
        let mut request = ApiVersionsRequest {
            client_software_name: "ottla".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        };
        own_fields::insert_tag(&mut request.unknown_tags, ping);
        let to = Address { node: controller, host: address.0.clone(), port: address.1 };
        let response = self.pool.call(&to, &request, TIMEOUT).await;
        match &response {
            Ok(_) => self.node.addresses.on_response(controller, &address),
            Err(_) => self.node.addresses.on_failure(controller, &address),
        }
        Ok(own_fields::get_tag(&response?.unknown_tags))
    }

    /// Pings the voters on other nodes for this incarnation of the broker, until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>, sender: Arc<dyn PingSender>) {
        // Each task has its own `JoinSet`, so removing an entry from the map ends that task.
        let mut tasks: BTreeMap<NodeId, JoinSet<()>> = BTreeMap::new();
        loop {
            let mut controllers = self.node.voter_ids().collect_set();
            let all = controllers.len();
            controllers.remove(&self.node.id());
            if controllers.len() < 2 || self.node.config.broker_silence_timeout_ms().is_none() {
                controllers.clear();
            }
            sender.on_voters(&Vec::from_iter(controllers.iter().copied()), all);
            tasks.retain(|id, _| controllers.contains(id));
            for id in controllers {
                let task = tasks.entry(id).or_default();
                if task.is_empty() {
                    task.spawn(self.clone().keep_pinging(id, sender.clone()));
                }
            }
            sleep_about(VOTERS_CHECK).await;
        }
    }

    async fn keep_pinging(self: Arc<Self>, controller: NodeId, sender: Arc<dyn PingSender>) {
        let mut has_failed = false;
        loop {
            let usually = next_round(INTERVAL_MS);
            let sent_at = host::clock::uptime();
            let result = self.ping(controller, &sender.ping()).await;
            if let Ok(pong) = &result {
                sender.on_pong(controller, sent_at, pong.as_ref());
            }
            let next = match &result {
                Ok(Some(pong)) => {
                    self.pass_on_leader(pong);
                    usually
                }
                Ok(None) => usually.plus_ms(IGNORED_INTERVAL_MS - INTERVAL_MS),
                Err(_) if has_failed => usually.plus_ms(FAILING_INTERVAL_MS - INTERVAL_MS),
                Err(_) => usually,
            };
            has_failed = result.is_err();
            sleep_until(next).await;
        }
    }

    /// Tells the metadata fetcher which quorum leader the response to a ping has named. On a broker without the
    /// controller role, the fetcher may still be waiting for a former leader that hangs.
    fn pass_on_leader(&self, pong: &Pong) {
        if let Some(address) = self.node.address_of(pong.leader_id) {
            self.node.addresses.announce_leader(pong.leader_id, pong.leader_epoch, address);
        }
    }
}
