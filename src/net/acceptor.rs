//! Accepts the connections of a listener (Kafka's `Acceptor`). A client counts as connected once its handshake is
//! complete; until then only the handshake limits apply to it, and it delays no other client.

#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::net::{Listener, SocketOptions, Stream};
use host::task::JoinSet;

use crate::connection::{self, Shared};
use crate::connection_rates::Admission;
use crate::limits::Limits;
use crate::registry::Registry;
use crate::transport::{ChannelBuilder, Transport};
use crate::{ListenerSpec, PeerInfo, Service};

/// Pause after a failed accept, as when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A bound listener, and the connections whose handshake is in progress.
pub(crate) struct Acceptor {
    name: Arc<str>,
    /// True if this listener's connections may be evicted to make room for inter-broker connections. False for the
    /// protected (inter-broker) listener.
    is_evictable: bool,
    listener: Listener,
    channel_builder: ChannelBuilder,
    /// Handshakes in progress. Each returns `None` if it failed or timed out.
    handshakes: JoinSet<Option<Transport>>,
    /// The time until which accepting is paused by the connection rate limit.
    paused_until: Option<Instant>,
}

impl Acceptor {
    /// Binds the listener. Clients may connect, but wait until [`Self::run`] is called.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub(crate) fn bind(spec: &ListenerSpec, options: SocketOptions) -> io::Result<Self> {
        Ok(Self {
            name: Arc::from(spec.name.as_str()),
            is_evictable: !spec.is_protected,
            channel_builder: spec.tls.clone().map_or(ChannelBuilder::Plaintext, ChannelBuilder::Tls),
            listener: Listener::bind(spec.address, options)?,
            handshakes: JoinSet::new(),
            paused_until: None,
        })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Accepts connections and starts their tasks. Dropping the future closes connections that are still in the
    /// handshake.
    pub(crate) async fn run<S: Service>(mut self, registry: Arc<Registry>, service: Arc<S>) {
        loop {
            registry.wait_until_may_accept(&self.name, self.is_evictable).await;
            let transport = self.next(&registry).await;
            self.admit(transport, &registry, &service);
        }
    }

    /// Waits for the next connection whose handshake is complete.
    async fn next(&mut self, registry: &Registry) -> Transport {
        loop {
            let has_room = self.handshakes.len() < registry.limits.load().max_handshakes.max(1);
            tokio::select! {
                biased;
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Some(transport)) = ended {
                        return transport;
                    }
                }
                accepted = accept(&self.listener, self.paused_until), if has_room => match accepted {
                    Ok(stream) => {
                        if let Some(transport) = self.accepted(stream, registry).await {
                            return transport;
                        }
                    }
                    Err(error) => {
                        tracing::warn!(listener = %self.name, %error, "failed to accept a connection");
                        host::task::sleep(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
    }

    /// Counts a new connection towards the connection rate quotas, and starts its handshake. Returns the connection if
    /// it needs no handshake; `None` if the handshake is in progress or the connection was rejected.
    async fn accepted(&mut self, stream: Stream, registry: &Registry) -> Option<Transport> {
        let limits = registry.limits.load_full();
        let ip = stream.peer_addr().ip();
        match registry.connection_rates.record(&limits, &self.name, !self.is_evictable, ip) {
            Admission::Serve(pause) => self.paused_until = (!pause.is_zero()).then(|| monotonic().plus(pause)),
            Admission::Reject(delay) => {
                tracing::debug!(listener = %self.name, %ip, "connection rejected: connection_creation_rate is exceeded");
                // Delay the close, or the client would reconnect at once. Skip the delay if handshake slots are scarce.
                if self.handshakes.len() < limits.max_handshakes / 2 {
                    self.handshakes.spawn(async move {
                        host::task::sleep(delay).await;
                        drop(stream);
                        None
                    });
                }
                return None;
            }
        }
        if self.channel_builder.has_handshake() {
            self.start_handshake(stream, &limits);
            return None;
        }
        // An error means that the client has disconnected already.
        self.channel_builder.clone().handshake(stream).await.ok()
    }

    fn start_handshake(&mut self, stream: Stream, limits: &Limits) {
        let is_busy = self.handshakes.len() > limits.max_handshakes / 2;
        let time_limit = Duration::from_millis(if is_busy { limits.handshake_ms / 10 } else { limits.handshake_ms });
        let (listener, peer) = (Arc::clone(&self.name), stream.peer_addr());
        let handshake = self.channel_builder.clone().handshake(stream);
        self.handshakes.spawn(async move {
            let result = host::task::timeout(time_limit, handshake).await;
            match result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(transport) => Some(transport),
                Err(error) => {
                    tracing::info!(%listener, %peer, %error, "connection closed: the handshake failed");
                    None
                }
            }
        });
    }

    /// Counts the connection towards the limits and starts its tasks, or closes it.
    fn admit<S: Service>(&self, transport: Transport, registry: &Arc<Registry>, service: &Arc<S>) {
        let Transport { peer, local, certificate, read, write } = transport;
        let Some(slot) = registry.admit(peer.ip(), &self.name, self.is_evictable) else {
            tracing::info!(listener = %self.name, %peer, "connection rejected: max.connections.per.ip is reached");
            return;
        };
        let info = PeerInfo { listener: Arc::clone(&self.name), peer, local, certificate, number: slot.number };
        let shared = Shared::new(registry, slot);
        if !self.is_evictable {
            registry.evict_if_full();
        }
        connection::start((read, write), info, shared, Arc::clone(service));
    }
}

/// Waits until `paused_until`, then accepts a connection.
async fn accept(listener: &Listener, paused_until: Option<Instant>) -> io::Result<Stream> {
    if let Some(until) = paused_until {
        host::task::sleep_until(until).await;
    }
    listener.accept().await
}
