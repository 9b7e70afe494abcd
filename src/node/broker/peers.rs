//! Sends requests to any broker, this one included.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use client::{Address, ChannelBuilder, Login, Pool};
use controller_server::Controllers;
use host::task::BoxFuture;
use metadata::Image;
use model::{NodeId, PartitionIndex};
use replicas::MetadataCache;
use security::Mechanism;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};
use wire::own_fields::InterBrokerLogin;

/// How often we check whether the partition of an unanswered request has a new leader. A former leader that is still
/// working responds sooner than this, so an ordinary election does not cause a request to be repeated.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A callback that checks the metadata while we wait for a broker's response. It returns true if the request, or one
/// that is queued behind it, should now go to another broker.
pub type HasMoved<'a> = &'a (dyn Fn(&Image) -> bool + Sync);

/// Returns true if a broker leads a partition.
pub fn leads(image: &Image, broker: NodeId, topic: &str, index: PartitionIndex) -> bool {
    let partition = image.topic(topic).and_then(|topic| topic.partitions.get(&index));
    partition.is_some_and(|partition| partition.leader == broker)
}

/// This broker's handler of one API, called without a connection.
pub trait OwnHandler<R: ClientRequest>: Send + Sync {
    /// Handles a request, and returns the response if there is one.
    fn handle_own(&self, request: R) -> BoxFuture<'_, Option<R::Response>>;
}

/// What is needed to reach other brokers.
#[derive(Clone)]
pub struct Connector {
    pub metadata: Arc<MetadataCache>,
    pub controllers: Arc<Controllers>,
    pub channel: ChannelBuilder,
}

impl Connector {
    /// Returns a pool of connections to other brokers. `name` becomes part of each connection's `client.id`.
    pub fn pool(&self, name: &str) -> Pool {
        Pool::new(format!("broker-{}-{name}", self.metadata.id()), self.channel.clone())
    }

    /// Returns `None` unless this broker logs in as a SCRAM user.
    pub fn scram_login(&self) -> Option<InterBrokerLogin> {
        let Some(Login::Password { mechanism: Mechanism::Scram(mechanism), user, .. }) = &self.channel.login else {
            return None;
        };
        Some(InterBrokerLogin { user: user.clone(), mechanism: *mechanism as i8, ..Default::default() })
    }

    async fn until_moved(&self, has_moved: HasMoved<'_>) {
        loop {
            host::task::sleep(LEADER_CHECK_INTERVAL).await;
            if self.metadata.with_image(has_moved) {
                return;
            }
        }
    }

    /// Does the work of [`Peers::send`] for another broker.
    async fn send(
        &self,
        pool: Arc<Pool>,
        to: NodeId,
        request: Box<dyn AnyRequest>,
        timeout: Duration,
        has_moved: HasMoved<'_>,
    ) -> Result<AnyResponse, PeerError> {
        let Self { metadata, controllers, .. } = self;
        let is_fenced = |image: &Image| image.brokers.get(&to).is_none_or(|broker| broker.fenced);
        let address = metadata.address_of(to, &metadata.config().listeners.inter_broker);
        let (host, port) = address.filter(|_| !metadata.with_image(is_fenced)).ok_or(PeerError::Absent)?;
        let mut calling =
            Box::pin(async move { pool.call_any(&Address { node: to, host, port }, &*request, timeout).await });
        tokio::select! {
            biased;
            response = &mut calling => return response.map_err(PeerError::Unreachable),
            _ = controllers.until_applied(is_fenced) => {}
            () = self.until_moved(has_moved) => {}
        }
        Err(PeerError::Replaced(Box::pin(async { drop(calling.await) })))
    }
}

/// The reason why a request got no response.
pub enum PeerError {
    /// The broker is fenced, is stopping, or has no inter-broker listener.
    Absent,
    /// We stopped waiting because the broker was fenced or lost a leadership. The request may still reach that broker.
    /// The future completes when the request is answered or times out. Dropping the future closes the connection.
    Replaced(BoxFuture<'static, ()>),
    Unreachable(io::Error),
}

/// Sends requests of one API, over connections of their own.
pub struct Peers<R> {
    connector: Connector,
    pool: Arc<Pool>,
    own: Weak<dyn OwnHandler<R>>,
}

impl<R: ClientRequest + 'static> Peers<R> {
    /// `name` is as in [`Connector::pool`].
    pub fn new(connector: &Connector, name: &str, own: Weak<dyn OwnHandler<R>>) -> Self {
        Self { connector: connector.clone(), pool: Arc::new(connector.pool(name)), own }
    }

    /// Sends a request once, and waits up to `request.timeout.ms` for the response. Stops waiting early if the broker
    /// is fenced, or if `has_moved` returns true. The second check is needed because a broker can lose some leaderships
    /// without being fenced.
    pub async fn send(&self, to: NodeId, request: R, has_moved: HasMoved<'_>) -> Result<R::Response, PeerError> {
        let metadata = &self.connector.metadata;
        let config = metadata.config();
        let timeout = Duration::from_millis(config.server.request_timeout_ms.max(1).unsigned_abs().into());
        if to == metadata.id() {
            return self.handle_here(request, timeout, has_moved).await;
        }
        let response = self.connector.send(self.pool.clone(), to, Box::new(request), timeout, has_moved).await?;
        Ok(response.into_typed::<R>())
    }

    /// Calls this broker's own handler, in a separate task. The handler may block on a stalled disk, and the caller
    /// must then be able to move on to the partition's next leader.
    async fn handle_here(
        &self,
        request: R,
        timeout: Duration,
        has_moved: HasMoved<'_>,
    ) -> Result<R::Response, PeerError> {
        let own = self.own.upgrade().ok_or(PeerError::Absent)?;
        let mut handling = host::task::JoinSet::new();
        handling.spawn(async move { own.handle_own(request).await });
        let mut calling = Box::pin(async move {
            match host::task::timeout(timeout, handling.join_next()).await {
                Ok(handled) => handled.and_then(Result::ok).flatten().ok_or(PeerError::Absent),
                Err(_) => Err(PeerError::Unreachable(io::ErrorKind::TimedOut.into())),
            }
        });
        tokio::select! {
            biased;
            response = &mut calling => return response,
            () = self.connector.until_moved(has_moved) => {}
        }
        Err(PeerError::Replaced(Box::pin(async { drop(calling.await) })))
    }
}
