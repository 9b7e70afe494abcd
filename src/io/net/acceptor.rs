//! Accepts the connections of a listener (Kafka's `Acceptor`). A TLS connection counts towards `max.connections` only
//! once its handshake is complete. Until then, it is subject only to the connection rate quotas, the limits on the
//! number and duration of handshakes, and `max.connections.per.ip`.

#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::limits::{Reserved, open_files, reserved_for_peers};
use host::net::{Listener, Stream};
use host::refusals::{Client, Refusal};
use host::task::JoinSet;
use host::troubles::Trouble;
use tls::PeerWait;

use crate::connection::{self, Shared};
use crate::connection_rates::Admission;
use crate::limits::Limits;
use crate::registry::Registry;
use crate::transport::{ChannelBuilder, Transport};
use crate::trials::{Pass, Trials};
use crate::{Callers, ListenerSpec, PeerInfo, Service};

/// The delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The minimum time between two warnings that file descriptors are running out.
const WARNING_INTERVAL_MS: u64 = 10_000;
/// The most connections of a listener whose close is delayed by a quota. Each holds a file descriptor.
const MAX_DELAYED_CLOSES: usize = 500;

/// A bound listener, and the connections whose handshake is in progress.
pub(crate) struct Acceptor {
    name: Arc<str>,
    /// True if this listener's connections may be evicted to make room for inter-broker connections. False for the
    /// protected (inter-broker) listener.
    is_evictable: bool,
    listener: Listener,
    channel_builder: ChannelBuilder,
    /// Each task performs a handshake, and returns the connection if that succeeds.
    handshakes: JoinSet<Option<Transport>>,
    /// Each task closes a rejected connection after a delay.
    delayed_closes: JoinSet<()>,
    /// The time until which accepting is paused by the connection rate limit.
    paused_until: Option<Instant>,
    trials: Trials,
    warned_at: Option<Instant>,
}

impl Acceptor {
    /// Clients of `listener` are not served until [`Self::run`] is called.
    pub(crate) fn new(spec: &ListenerSpec, listener: Listener) -> Self {
        Self {
            name: Arc::from(spec.name.as_str()),
            is_evictable: !spec.is_protected,
            channel_builder: spec.tls.clone().map_or(ChannelBuilder::Plaintext, ChannelBuilder::Tls),
            listener,
            handshakes: JoinSet::new(),
            delayed_closes: JoinSet::new(),
            paused_until: None,
            // Leave most of the reserved file descriptors to connections that are known to need them.
            trials: Trials::new((reserved_for_peers(open_files()) as usize / 4).max(1)),
            warned_at: None,
        }
    }

    /// Accepts connections and starts their tasks. Dropping the future closes connections that are still in the
    /// handshake.
    pub(crate) async fn run<S: Service>(mut self, registry: Arc<Registry>, service: Arc<S>) {
        loop {
            registry.wait_until_may_accept(&self.name, self.is_evictable).await;
            let transport = self.next(&registry, &service).await;
            admit(transport, (&self.name, self.is_evictable), &registry, &service, None);
        }
    }

    /// Waits for the next connection whose handshake is complete.
    async fn next<S: Service>(&mut self, registry: &Arc<Registry>, service: &Arc<S>) -> Transport {
        loop {
            // Allow one handshake more than the limit. At the limit, a stuck handshake is closed only if a new
            // connection needs its place. To find out that there is a new connection, we have to accept it first.
            let has_room = self.handshakes.len() <= registry.limits.load().max_handshakes;
            tokio::select! {
                biased;
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Some(transport)) = ended {
                        return transport;
                    }
                }
                () = close_stuck_handshake(registry, &self.name), if !has_room => {
                    // The handshake that we closed stays in `handshakes` until its task is joined, so wait for a task
                    // to end. Otherwise the next iteration would still see no room, and close a second handshake.
                    if let Some(Ok(Some(transport))) = self.handshakes.join_next().await {
                        return transport;
                    }
                }
                accepted = accept(&self.listener, self.paused_until), if has_room => match accepted {
                    Ok((stream, reserved)) => {
                        if let Some(transport) = self.accepted(stream, reserved, registry, service).await {
                            return transport;
                        }
                    }
                    Err(error) => {
                        tracing::warn!(listener = %self.name, %error, "failed to accept a connection");
                        Trouble::Accept.recurs(&self.name, &error, ACCEPT_PAUSE);
                        host::task::sleep(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
    }

    /// Counts a new connection towards the connection rate quotas, and starts its handshake. Returns the connection if
    /// it needs no handshake; `None` if the handshake is in progress, or the connection was rejected.
    async fn accepted<S: Service>(
        &mut self,
        stream: Stream,
        reserved: Reserved,
        registry: &Arc<Registry>,
        service: &Arc<S>,
    ) -> Option<Transport> {
        let (stream, reserved) = replace_stuck_handshake(stream, reserved, registry).await.ok()?;
        let needs_trial = match (reserved, service.callers(&self.name)) {
            (Reserved::No, _) | (Reserved::ForPeers, Callers::Peers) => false,
            (Reserved::ForPeers, Callers::Mixed) => true,
            (Reserved::ForPeers, Callers::Clients) | (Reserved::ForOwnUse, _) => {
                // Do not pause: a peer or a probe may be next in the backlog.
                self.on_shortage();
                return None;
            }
        };
        let limits = registry.limits.load_full();
        let ip = stream.peer_addr().ip();
        match registry.connection_rates.record(&limits, &self.name, !self.is_evictable, ip) {
            Admission::Serve(pause) => self.paused_until = (!pause.is_zero()).then(|| monotonic().plus(pause)),
            Admission::Reject(delay) => {
                refuse(Refusal::Connection, &self.name, stream.peer_addr(), &"connection_creation_rate is exceeded");
                self.close_after(stream, delay);
                return None;
            }
        }
        if needs_trial {
            self.on_shortage();
            self.start_trial(stream, registry.clone(), service.clone()).await;
            return None;
        }
        if self.channel_builder.has_handshake() {
            self.start_handshake(stream, registry, &limits);
            return None;
        }
        // On a plaintext listener, `handshake` fails only if the client has already disconnected, so ignore the error.
        self.channel_builder.clone().handshake(stream, &PeerWait::default()).await.ok()
    }

    /// Delays the close of a rejected connection, so that its client does not reconnect at once.
    fn close_after(&mut self, stream: Stream, delay: Duration) {
        while self.delayed_closes.try_join_next().is_some() {}
        if self.delayed_closes.len() < MAX_DELAYED_CLOSES {
            self.delayed_closes.spawn(async move {
                host::task::sleep(delay).await;
                drop(stream);
            });
        }
    }

    /// Starts the handshake of a new connection. Closes the connection instead if its address is at its limit.
    fn start_handshake(&mut self, stream: Stream, registry: &Registry, limits: &Limits) {
        let peer = stream.peer_addr();
        let ip = peer.ip().to_canonical();
        let from_ip = registry.connections_from(ip) as usize + registry.handshakes.count_from(&self.name, ip);
        if from_ip >= limits.for_ip(&ip) as usize {
            refuse(Refusal::Connection, &self.name, peer, &"max.connections.per.ip is reached");
            return;
        }
        let mut ticket = registry.handshakes.begin(&self.name, ip);
        let begin_by = monotonic().plus_ms(limits.first_byte_ms);
        let finish_within = Duration::from_millis(limits.handshake_ms);
        let listener = Arc::clone(&self.name);
        let channel_builder = self.channel_builder.clone();
        self.handshakes.spawn(async move {
            let wait = ticket.wait.clone();
            let has_sent = tokio::select! {
                biased;
                has_sent = wait.measure(host::task::timeout_at(begin_by, stream.has_first_byte())) => has_sent.unwrap_or(false),
                () = ticket.until_chosen() => false,
            };
            // A connection that sends nothing is a liveness probe, not a client that has failed.
            if !has_sent {
                tracing::debug!(%listener, %peer, "connection closed: the client has sent nothing");
                drop(stream);
                return None;
            }
            let result = tokio::select! {
                biased;
                result = host::task::timeout(finish_within, channel_builder.handshake(stream, &wait)) => result,
                () = ticket.until_chosen() => {
                    refuse(Refusal::Handshake, &listener, peer, &"the handshake was stuck, and another client needed its place");
                    return None;
                }
            };
            let result = result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            if let Err(error) = &result {
                let reason = format!("{error}; check the client's security.protocol, trust store and certificate");
                refuse(Refusal::Handshake, &listener, peer, &reason);
            }
            result.ok()
        });
    }

    async fn start_trial<S: Service>(&mut self, stream: Stream, registry: Arc<Registry>, service: Arc<S>) {
        let name = self.name.clone();
        let is_evictable = self.is_evictable;
        let channel_builder = self.channel_builder.clone();
        let serve = move |pass| async move {
            let transport = channel_builder.handshake(stream, &PeerWait::default()).await.ok()?;
            registry.wait_until_may_accept(&name, is_evictable).await;
            admit(transport, (&name, is_evictable), &registry, &service, Some(pass))
        };
        self.trials.start(serve).await;
    }

    /// Reports that file descriptors are running out.
    fn on_shortage(&mut self) {
        let cause = format!("the limit of {} open files is nearly reached", open_files());
        Trouble::Accept.recurs(&self.name, &cause, ACCEPT_PAUSE);
        if self.warned_at.is_none_or(|at| at.elapsed_ms() >= WARNING_INTERVAL_MS) {
            self.warned_at = Some(monotonic());
            tracing::warn!(listener = %self.name, cause, "closing the new connections of clients");
        }
    }
}

/// Waits until the listener has a stuck handshake, and closes that handshake.
async fn close_stuck_handshake(registry: &Registry, listener: &str) {
    while !registry.handshakes.close_stuck(Some(listener)).await {
        host::task::sleep(ACCEPT_PAUSE).await;
    }
}

/// Makes room for a new connection when only reserved file descriptors are left. If a TLS handshake is stuck waiting
/// for its client, closes that handshake, and moves the new connection to the freed descriptor.
async fn replace_stuck_handshake(
    stream: Stream,
    reserved: Reserved,
    registry: &Registry,
) -> io::Result<(Stream, Reserved)> {
    if reserved != Reserved::No && registry.handshakes.close_stuck(None).await {
        return stream.renumber();
    }
    Ok((stream, reserved))
}

/// Counts a connection towards the limits and starts its tasks, or closes it.
fn admit<S: Service>(
    transport: Transport,
    (listener, is_evictable): (&Arc<str>, bool),
    registry: &Arc<Registry>,
    service: &Arc<S>,
    trial: Option<Pass>,
) -> Option<Weak<Shared>> {
    let Transport { peer, local, certificate, read, write } = transport;
    let Some(slot) = registry.admit(peer.ip(), listener, is_evictable) else {
        refuse(Refusal::Connection, listener, peer, &"max.connections.per.ip is reached");
        return None;
    };
    let shared = Shared::new(registry, slot);
    let closer = connection::Closer(Arc::downgrade(&shared));
    let number = shared.slot.number;
    let meter = Arc::clone(&shared.meter);
    let info = PeerInfo { listener: Arc::clone(listener), peer, local, certificate, number, closer, meter };
    if !is_evictable {
        registry.evict_if_full();
    }
    let admitted = Arc::downgrade(&shared);
    connection::start((read, write), info, shared, Arc::clone(service), trial);
    Some(admitted)
}

/// Waits until `paused_until`, then accepts a connection.
async fn accept(listener: &Listener, paused_until: Option<Instant>) -> io::Result<(Stream, Reserved)> {
    if let Some(until) = paused_until {
        host::task::sleep_until(until).await;
    }
    listener.accept_any().await
}

fn refuse(refusal: Refusal, listener: &str, peer: std::net::SocketAddr, reason: &dyn std::fmt::Display) {
    refusal.note(Client { listener, peer, principal: "", client_id: "" }, reason);
}
