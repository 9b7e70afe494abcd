//! Accepts the connections of a listener (Kafka's `Acceptor`). A TLS connection counts towards `max.connections` only
//! once its handshake is complete. Until then, it is subject only to the connection rate quotas, the limits on the
//! number and duration of handshakes, and `max.connections.per.ip`.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::limits::{Reserved, open_files, reserved_for_peers};
use host::net::{Listener, Stream};
use host::refusals::{Client, Refusal};
use host::task::JoinSet;
use host::troubles::Trouble;
use tokio::sync::Notify;

use crate::connection::{self, Shared};
use crate::connection_rates::Admission;
use crate::limits::Limits;
use crate::registry::Registry;
use crate::transport::{ChannelBuilder, Transport};
use crate::trials::{Pass, Trials};
use crate::{Callers, ListenerSpec, PeerInfo, Service};

/// The delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The least time between two warnings that descriptors are short.
const WARNING_INTERVAL_MS: u64 = 10_000;
/// A listener has `Limits::max_handshakes` handshake slots, and each handshake in progress occupies one. For each slot,
/// this many connections may wait in a queue. Further connections are closed.
const QUEUE_FACTOR: usize = 10;

/// The connections from one address that have not completed their handshake.
#[derive(Default)]
struct PendingConnections {
    /// The number of handshakes in progress.
    started: usize,
    /// Connections that wait for a handshake slot, with their arrival times. If they were left in the listener's
    /// backlog, they would hold up clients from other addresses.
    queued: VecDeque<(Stream, Instant)>,
    /// Asks one silent connection of this address to give up its slot for the queue.
    slot_wanted: Arc<Notify>,
}

/// A bound listener, and the connections whose handshake is in progress.
pub(crate) struct Acceptor {
    name: Arc<str>,
    /// True if this listener's connections may be evicted to make room for inter-broker connections. False for the
    /// protected (inter-broker) listener.
    is_evictable: bool,
    listener: Listener,
    channel_builder: ChannelBuilder,
    /// The tasks that occupy handshake slots. There are two kinds. One performs a handshake, and returns the client's
    /// address and, on success, the connection. The other closes a rejected connection after a delay, and returns
    /// `None`.
    handshakes: JoinSet<Option<(IpAddr, Option<Transport>)>>,
    pending: BTreeMap<IpAddr, PendingConnections>,
    /// Asks one silent connection to give up its slot for the listener's backlog.
    slot_wanted: Arc<Notify>,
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
            pending: BTreeMap::new(),
            slot_wanted: Arc::default(),
            paused_until: None,
            // Leave most of the reserve to connections that are known to need it.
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
            let has_room = self.handshakes.len() < 2 * registry.limits.load().max_handshakes.max(1);
            if !has_room {
                self.slot_wanted.notify_one();
            }
            tokio::select! {
                biased;
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Some((ip, transport))) = ended {
                        self.handshake_ended(ip, &registry.limits.load());
                        if let Some(transport) = transport {
                            return transport;
                        }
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
    /// it needs no handshake; `None` if the handshake is in progress or queued, or the connection was rejected.
    async fn accepted<S: Service>(
        &mut self,
        stream: Stream,
        reserved: Reserved,
        registry: &Arc<Registry>,
        service: &Arc<S>,
    ) -> Option<Transport> {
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
                // Delay the close, so that the client does not reconnect at once. The delay occupies a handshake slot,
                // so close immediately if slots are scarce.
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
        if needs_trial {
            self.on_shortage();
            self.start_trial(stream, registry.clone(), service.clone()).await;
            return None;
        }
        if self.channel_builder.has_handshake() {
            self.start_or_queue_handshake(stream, registry, &limits);
            return None;
        }
        // On a plaintext listener, `handshake` fails only if the client has already disconnected, so ignore the error.
        self.channel_builder.clone().handshake(stream).await.ok()
    }

    /// Starts the handshake of a new connection. Queues or closes the connection if its address is at a limit.
    fn start_or_queue_handshake(&mut self, stream: Stream, registry: &Registry, limits: &Limits) {
        let peer = stream.peer_addr();
        let ip = peer.ip().to_canonical();
        let (started, queued) = self.pending.get(&ip).map_or((0, 0), |it| (it.started, it.queued.len()));
        if registry.connections_from(ip) as usize + started + queued >= limits.for_ip(&ip) as usize {
            refuse(Refusal::Connection, &self.name, peer, &"max.connections.per.ip is reached");
        } else if self.has_slot(started, limits) {
            let pending = self.pending.entry(ip).or_default();
            pending.started += 1;
            let slot_wanted = pending.slot_wanted.clone();
            self.start_handshake(stream, slot_wanted, limits);
        } else if self.may_queue(queued, limits) {
            let pending = self.pending.entry(ip).or_default();
            pending.queued.push_back((stream, monotonic()));
            pending.slot_wanted.notify_one();
        } else {
            refuse(Refusal::Connection, &self.name, peer, &"too many handshakes from this IP");
        }
    }

    /// Returns true if an address may start another handshake. `started` is the number that it has in progress.
    fn has_slot(&self, started: usize, limits: &Limits) -> bool {
        started < limits.reserved_handshakes() || self.handshakes.len() < limits.max_handshakes
    }

    /// Returns true if an address may queue another connection. `queued` is the current length of its queue.
    fn may_queue(&self, queued: usize, limits: &Limits) -> bool {
        let all_queued = || self.pending.values().map(|it| it.queued.len()).sum::<usize>();
        queued < QUEUE_FACTOR * limits.reserved_handshakes() || all_queued() < QUEUE_FACTOR * limits.max_handshakes
    }

    /// Frees the slot of a handshake that has ended, and starts queued handshakes of the same address if possible.
    fn handshake_ended(&mut self, ip: IpAddr, limits: &Limits) {
        let Some(mut pending) = self.pending.remove(&ip) else { return };
        pending.started -= 1;
        while self.has_slot(pending.started, limits) {
            let Some((stream, arrived)) = pending.queued.pop_front() else { break };
            // Skip and close queued connections that have sent nothing for too long, so that they do not delay other
            // clients at the same address.
            if arrived.elapsed_ms() < limits.first_byte_ms / 20 || stream.has_unread_bytes() {
                pending.started += 1;
                self.start_handshake(stream, pending.slot_wanted.clone(), limits);
            }
        }
        if !pending.queued.is_empty() {
            pending.slot_wanted.notify_one();
        }
        if pending.started > 0 {
            self.pending.insert(ip, pending);
        }
    }

    /// A real client that is cut off comes back, and keeps the listener busy. So a connection is closed early only if it
    /// is silent and another one needs its slot: a client that is short of CPU may be silent for seconds.
    fn start_handshake(&mut self, stream: Stream, wanted_by_queue: Arc<Notify>, limits: &Limits) {
        let is_busy = self.handshakes.len() > limits.max_handshakes / 2;
        let silence_ms = if is_busy { limits.first_byte_ms / 10 } else { limits.first_byte_ms };
        let evictable_at = monotonic().plus_ms(silence_ms);
        let wanted_by_backlog = self.slot_wanted.clone();
        let evicted = async move {
            host::task::sleep_until(evictable_at).await;
            tokio::select! {
                biased;
                () = wanted_by_queue.notified() => {}
                () = wanted_by_backlog.notified() => {}
            }
        };
        let begin_by = monotonic().plus_ms(limits.first_byte_ms);
        let finish_within = Duration::from_millis(limits.handshake_ms);
        let listener = Arc::clone(&self.name);
        let peer = stream.peer_addr();
        let channel_builder = self.channel_builder.clone();
        self.handshakes.spawn(async move {
            let ip = peer.ip().to_canonical();
            let has_sent = tokio::select! {
                biased;
                has_sent = host::task::timeout_at(begin_by, stream.has_first_byte()) => has_sent.unwrap_or(false),
                () = evicted => false,
            };
            // A connection that sends nothing is a liveness probe, not a client that has failed.
            if !has_sent {
                tracing::debug!(%listener, %peer, "connection closed: the client has sent nothing");
                return Some((ip, None));
            }
            // Catch panics: the task must return the client's address, or the handshake slot would never be freed.
            let handshake = host::task::catch_future_panic(channel_builder.handshake(stream));
            let result = match host::task::timeout(finish_within, handshake).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) => Err(io::Error::other("the handshake panicked")),
                Err(_) => Err(io::ErrorKind::TimedOut.into()),
            };
            if let Err(error) = &result {
                let reason = format!("{error}; check the client's security.protocol, trust store and certificate");
                refuse(Refusal::Handshake, &listener, peer, &reason);
            }
            Some((ip, result.ok()))
        });
    }

    async fn start_trial<S: Service>(&mut self, stream: Stream, registry: Arc<Registry>, service: Arc<S>) {
        let name = self.name.clone();
        let is_evictable = self.is_evictable;
        let handshake = self.channel_builder.clone().handshake(stream);
        let serve = move |pass| async move {
            let transport = handshake.await.ok()?;
            registry.wait_until_may_accept(&name, is_evictable).await;
            admit(transport, (&name, is_evictable), &registry, &service, Some(pass))
        };
        self.trials.start(serve).await;
    }

    /// Reports that descriptors are short, and asks a silent connection to free one.
    fn on_shortage(&mut self) {
        self.slot_wanted.notify_one();
        let cause = format!("the limit of {} open files is nearly reached", open_files());
        Trouble::Accept.recurs(&self.name, &cause, ACCEPT_PAUSE);
        if self.warned_at.is_none_or(|at| at.elapsed_ms() >= WARNING_INTERVAL_MS) {
            self.warned_at = Some(monotonic());
            tracing::warn!(listener = %self.name, cause, "closing the new connections of clients");
        }
    }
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
    let info = PeerInfo { listener: Arc::clone(listener), peer, local, certificate, number: slot.number };
    let shared = Shared::new(registry, slot);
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
