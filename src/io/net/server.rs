//! The server: binds the listeners, serves their connections, and stops.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use host::clock::monotonic;
use host::net::{BoundSocket, SocketOptions};
use host::task::{Essential, JoinSet};
use tls::ServerTls;

use crate::Service;
use crate::acceptor::Acceptor;
use crate::limits::{PoolSizes, SharedLimits, TICK_MS};
use crate::registry::{ConnectionCounts, Registry, ResponseMemory, Stats};
use crate::responses::Phase;

/// A listener to be bound.
#[derive(Clone, Debug)]
pub struct ListenerSpec {
    /// Its name in `listeners`.
    pub name: String,
    /// Its address; port 0 lets the system choose one.
    pub address: SocketAddr,
    /// Its TLS configuration, if its security protocol is SSL or SASL_SSL.
    pub tls: Option<ServerTls>,
    /// True if this is the inter-broker listener and there are other listeners too. Kafka calls such a listener
    /// "protected": it is exempt from `max.connections`.
    pub is_protected: bool,
}

/// Listeners whose ports are known, but that refuse connections.
pub struct BoundListeners {
    sockets: Vec<(ListenerSpec, BoundSocket)>,
    addresses: Vec<SocketAddr>,
    limits: SharedLimits,
    own_pools: Option<PoolSizes>,
}

/// Listeners that clients can connect to. The connections wait in the backlog.
pub struct Listening {
    acceptors: Vec<Acceptor>,
    limits: SharedLimits,
    own_pools: Option<PoolSizes>,
}

/// A running server. Once it is dropped, no new connections are accepted, but existing ones stay open.
pub struct Server {
    registry: Arc<Registry>,
    accepting: JoinSet<()>,
    _ticking: JoinSet<()>,
    tasks: Essential,
}

impl BoundListeners {
    /// Binds all listeners.
    ///
    /// # Errors
    /// A listener cannot be bound; the message names the listener.
    pub fn bind(specs: &[ListenerSpec], options: SocketOptions, limits: SharedLimits) -> io::Result<Self> {
        let bind = |spec: &ListenerSpec| {
            Ok((spec.clone(), BoundSocket::bind(spec.address, options).map_err(|error| with_name(spec, &error))?))
        };
        let sockets: Vec<_> = specs.iter().map(bind).collect::<io::Result<_>>()?;
        let addresses = sockets.iter().map(|(_, socket)| socket.local_addr()).collect();
        Ok(Self { sockets, addresses, limits, own_pools: None })
    }

    /// Sizes the memory for requests and responses independently of the shared limits.
    #[must_use]
    pub fn with_pools(self, pools: PoolSizes) -> Self {
        Self { own_pools: Some(pools), ..self }
    }

    /// Returns the bound addresses, in the order of the specs.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Lets clients connect.
    ///
    /// # Errors
    /// Another socket has started to listen on the same address; the message names the listener.
    pub fn listen(self) -> io::Result<Listening> {
        let listen = |(spec, socket): (ListenerSpec, BoundSocket)| {
            Ok(Acceptor::new(&spec, socket.listen().map_err(|error| with_name(&spec, &error))?))
        };
        Ok(Listening {
            acceptors: self.sockets.into_iter().map(listen).collect::<io::Result<_>>()?,
            limits: self.limits,
            own_pools: self.own_pools,
        })
    }
}

fn with_name(spec: &ListenerSpec, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("listener {}: {error}", spec.name))
}

impl Listening {
    /// Starts to accept connections and passes their requests to `service`.
    pub fn serve<S: Service>(self, service: Arc<S>) -> Server {
        let registry = Registry::new(self.limits, self.own_pools);
        let tasks = Essential::default();
        let mut accepting = JoinSet::new();
        for acceptor in self.acceptors {
            let accept_loop = acceptor.run(Arc::clone(&registry), Arc::clone(&service));
            accepting.spawn(tasks.watch("listener", accept_loop));
        }
        let mut ticking = JoinSet::new();
        let tick_registry = Arc::clone(&registry);
        ticking.spawn(tasks.watch("connection limits", async move {
            loop {
                host::task::sleep_about(Duration::from_millis(TICK_MS)).await;
                tick_registry.tick();
            }
        }));
        Server { registry, accepting, _ticking: ticking, tasks }
    }
}

impl Server {
    /// Stops the server: accepts no new connections and handles no new requests. Requests in flight have up to `grace`
    /// to complete; after that, the remaining connections are closed. Waits until every connection has ended, and
    /// returns how many were closed by force.
    pub async fn stop(mut self, grace: Duration) -> u32 {
        self.accepting.shutdown().await;
        self.registry.enter(Phase::Stopping);
        if host::task::timeout_at(monotonic().plus(grace), self.registry.wait_until_empty()).await.is_ok() {
            return 0;
        }
        let remaining = self.registry.stats().connections;
        self.registry.enter(Phase::Closed);
        self.registry.wait_until_empty().await;
        remaining
    }

    /// Returns the server's tasks, to wait for [`Server::failed`] without borrowing the server.
    pub fn tasks(&self) -> Essential {
        self.tasks.clone()
    }

    /// Waits for a failure that stops the server from accepting connections, and returns its reason.
    pub async fn failed(&self) -> &str {
        self.tasks.failed().await
    }

    /// Returns a handle to the open connection counts, for metrics.
    pub fn connection_counts(&self) -> ConnectionCounts {
        ConnectionCounts(Arc::clone(&self.registry))
    }

    /// Returns a handle to the memory of unsent responses.
    pub fn response_memory(&self) -> ResponseMemory {
        ResponseMemory(Arc::clone(&self.registry))
    }

    /// Returns metrics of all connections.
    pub fn stats(&self) -> Stats {
        self.registry.stats()
    }
}
