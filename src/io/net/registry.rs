//! All client connections: the connection limits (Kafka's `ConnectionQuotas`), and a periodic check that closes idle
//! and stalled connections.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use host::clock::{Instant, monotonic};
use host::task::{wait_for, wait_for_until};
use parking_lot::Mutex;
use sorting::Order as _;
use tokio::sync::Notify;

use crate::buffer_pool::BufferPool;
use crate::connection::Shared;
use crate::connection_rates::ConnectionRates;
use crate::handshakes::Handshakes;
use crate::limits::{PoolSizes, SharedLimits, TICK_MS};
use crate::memory_pool::MemoryPool;
use crate::responses::Phase;

/// State shared by all connections.
pub(crate) struct Registry {
    pub(crate) limits: SharedLimits,
    pub(crate) connection_rates: ConnectionRates,
    pub(crate) handshakes: Arc<Handshakes>,
    /// Memory for request frames. Small frames have a separate pool, so that large ones cannot starve them.
    pub(crate) large: Arc<MemoryPool>,
    pub(crate) small: Arc<MemoryPool>,
    /// A fallback pool for requests of 64 KiB to 2 MiB, which they use while the pool `large` is full. It keeps a few
    /// huge requests from stopping all producers.
    pub(crate) ordinary: Arc<MemoryPool>,
    pub(crate) buffer_pool: Arc<BufferPool>,
    /// Memory held by small request frames that have been only partly received.
    pub(crate) partial_bytes: AtomicU64,
    /// Limit for `partial_bytes`. Above it, connections that send their requests too slowly are closed.
    max_partial_bytes: u64,
    /// Memory held by the unsent responses of all connections.
    pub(crate) response_bytes: Arc<AtomicU64>,
    own_pools: Option<PoolSizes>,
    started: Instant,
    now: AtomicU64,
    inner: Mutex<Inner>,
    /// Notified when a connection has ended.
    ended: Notify,
}

#[derive(Default)]
struct Inner {
    connections: BTreeMap<u64, Weak<Shared>>,
    by_ip: BTreeMap<IpAddr, u32>,
    by_listener: BTreeMap<Arc<str>, u32>,
    total: u32,
    next: u64,
}

/// A connection's entry in the total, per-listener and per-IP connection counts. [`Registry::remove`] releases it.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    pub(crate) number: u64,
    ip: IpAddr,
    listener: Arc<str>,
    /// True if the connection may be closed in favour of inter-broker connections.
    is_evictable: bool,
}

/// Metrics of all connections at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Open connections.
    pub connections: u32,
    /// Memory held by requests that are being read or handled, or that wait for a sync.
    pub request_bytes: u64,
    /// Memory held by unsent responses.
    pub response_bytes: u64,
}

/// A handle for reading the open connection counts. May outlive the server.
#[derive(Clone)]
pub struct ConnectionCounts(pub(crate) Arc<Registry>);

impl ConnectionCounts {
    /// Returns the number of connections of each listener that has any.
    pub fn by_listener(&self) -> Vec<(Arc<str>, u32)> {
        self.0.inner.lock().by_listener.iter().map(|(listener, count)| (listener.clone(), *count)).collect()
    }
}

/// A handle to the memory of unsent responses. May outlive the server.
#[derive(Clone)]
pub struct ResponseMemory(pub(crate) Arc<Registry>);

impl ResponseMemory {
    /// Returns by how many bytes [`crate::Limits::response_bytes`] is exceeded.
    pub fn excess_bytes(&self) -> u64 {
        self.0.response_bytes.load(Relaxed).saturating_sub(self.0.max_response_bytes())
    }
}

impl Registry {
    pub(crate) fn new(limits: SharedLimits, own_pools: Option<PoolSizes>) -> Arc<Self> {
        let all = own_pools.map_or_else(|| limits.load().request_memory(), |pools| pools.requests);
        let small = all / 4;
        let ordinary = all / 8;
        let large = all - small - ordinary;
        Arc::new(Self {
            handshakes: Arc::default(),
            connection_rates: ConnectionRates::new(&limits.load()),
            limits,
            large: MemoryPool::new(large),
            small: MemoryPool::new(small),
            ordinary: MemoryPool::new(ordinary),
            buffer_pool: Arc::new(BufferPool::new(usize::try_from((large + ordinary) / 8).unwrap_or(usize::MAX))),
            partial_bytes: AtomicU64::new(0),
            max_partial_bytes: small / 2,
            response_bytes: Arc::default(),
            own_pools,
            started: host::clock::monotonic(),
            now: AtomicU64::new(1),
            inner: Mutex::default(),
            ended: Notify::new(),
        })
    }

    fn max_response_bytes(&self) -> u64 {
        self.own_pools.map_or_else(|| self.limits.load().response_bytes, |pools| pools.responses)
    }

    /// Returns the time of a coarse clock in milliseconds. The clock starts at 1, and [`Self::tick`] advances it.
    pub(crate) fn now(&self) -> u64 {
        self.now.load(Relaxed)
    }

    /// Returns the number of connections from an address.
    pub(crate) fn connections_from(&self, ip: IpAddr) -> u32 {
        self.inner.lock().by_ip.get(&ip.to_canonical()).copied().unwrap_or(0)
    }

    /// Counts a new connection; `None` if its address has reached `max.connections.per.ip`.
    pub(crate) fn admit(&self, ip: IpAddr, listener: &Arc<str>, is_evictable: bool) -> Option<Slot> {
        // Count an IPv4-mapped address from a dual-stack socket as the plain IPv4 address.
        let ip = ip.to_canonical();
        let max_connections = self.limits.load().for_ip(&ip);
        let mut inner = self.inner.lock();
        if inner.by_ip.get(&ip).copied().unwrap_or(0) >= max_connections {
            return None;
        }
        *inner.by_ip.entry(ip).or_default() += 1;
        *inner.by_listener.entry(Arc::clone(listener)).or_default() += 1;
        inner.total += 1;
        inner.next += 1;
        Some(Slot { number: inner.next, ip, listener: Arc::clone(listener), is_evictable })
    }

    pub(crate) fn add(&self, connection: &Arc<Shared>) {
        self.inner.lock().connections.insert(connection.slot.number, Arc::downgrade(connection));
    }

    pub(crate) fn remove(&self, slot: &Slot) {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        inner.connections.remove(&slot.number);
        inner.total -= 1;
        decrement(&mut inner.by_ip, &slot.ip);
        decrement(&mut inner.by_listener, &slot.listener);
        drop(guard);
        self.ended.notify_waiters();
    }

    /// Waits until the listener may accept a connection. The inter-broker listener (`is_evictable` is false) is exempt
    /// from `max.connections`.
    pub(crate) async fn wait_until_may_accept(&self, listener: &Arc<str>, is_evictable: bool) {
        let may_accept = || {
            let limits = self.limits.load();
            let listener_limit = limits.max_connections_per_listener.get(&**listener).copied().unwrap_or(u32::MAX);
            let (total, on_listener) = {
                let inner = self.inner.lock();
                (inner.total, inner.by_listener.get(listener).copied().unwrap_or(0))
            };
            (on_listener < listener_limit && (total < limits.max_connections || !is_evictable)).then_some(())
        };
        // Check again whenever a connection ends, and also periodically, because the limits may have been raised.
        while wait_for_until(monotonic().plus_ms(TICK_MS), &self.ended, may_accept).await.is_none() {}
    }

    /// If `max.connections` is exceeded, closes the client connection that has been idle the longest
    /// (`ConnectionQuotas.maxConnectionsExceeded`). Called after an inter-broker connection is accepted.
    pub(crate) fn evict_if_full(&self) {
        let total = self.inner.lock().total;
        if total > self.limits.load().max_connections {
            self.close_longest_idle();
        }
    }

    fn close_longest_idle(&self) {
        let now = self.now();
        let all = self.all();
        let evictable = all.iter().filter(|c| c.slot.is_evictable && c.responses.phase() != Phase::Closed);
        if let Some(longest_idle) = evictable.max_by_key(|c| c.activity.idle_ms(now)) {
            close(longest_idle, "evicted for an inter-broker connection: max.connections is reached");
        }
    }

    /// Advances the coarse clock and closes idle and stalled connections.
    pub(crate) fn tick(&self) {
        let now = 1 + self.started.elapsed_ms();
        self.now.store(now, Relaxed);
        let limits = self.limits.load_full();
        let lacks_memory = self.large.has_waiters()
            || self.small.has_waiters()
            || self.partial_bytes.load(Relaxed) > self.max_partial_bytes;
        let mut excess_response_bytes = self.response_bytes.load(Relaxed).saturating_sub(self.max_response_bytes());
        let all = self.all();
        let mut stalled = Vec::new();
        for connection in &all {
            let (in_flight, response_bytes) = connection.responses.load();
            let activity = &connection.activity;
            let is_slow = activity.frame_is_slow(now, &limits);
            let reason = if activity.is_idle(now, in_flight > 0, &limits) {
                "idle"
            } else if lacks_memory && is_slow {
                "request memory is exhausted and the client is sending too slowly"
            } else {
                if excess_response_bytes > 0
                    && response_bytes > 0
                    && activity.write_stall_ms(now) >= limits.write_stall_ms
                {
                    stalled.push((activity.write_stall_ms(now), response_bytes, connection));
                }
                continue;
            };
            close(connection, reason);
        }
        stalled.order_by_key(|(stall, ..)| std::cmp::Reverse(*stall));
        for (_, bytes, connection) in stalled {
            if excess_response_bytes == 0 {
                break;
            }
            excess_response_bytes = excess_response_bytes.saturating_sub(bytes);
            close(connection, "response memory is exhausted and the client has stopped reading");
        }
    }

    /// Moves all connections to the given phase of their life cycle, for example to close them.
    pub(crate) fn enter(&self, phase: Phase) {
        for connection in self.all() {
            connection.responses.enter(phase);
        }
    }

    /// Waits until all connections have ended.
    pub(crate) async fn wait_until_empty(&self) {
        wait_for(&self.ended, || (self.inner.lock().total == 0).then_some(())).await;
    }

    pub(crate) fn stats(&self) -> Stats {
        Stats {
            connections: self.inner.lock().total,
            request_bytes: self.large.used()
                + self.ordinary.used()
                + self.small.used()
                + self.partial_bytes.load(Relaxed),
            response_bytes: self.response_bytes.load(Relaxed),
        }
    }

    /// Returns all connections. Do not drop the result while `inner` is locked: dropping the last reference to a
    /// connection calls [`Self::remove`], which takes that lock.
    fn all(&self) -> Vec<Arc<Shared>> {
        let weak: Vec<_> = self.inner.lock().connections.values().cloned().collect();
        weak.iter().filter_map(Weak::upgrade).collect()
    }
}

pub(crate) fn close(connection: &Shared, reason: &str) {
    tracing::debug!(connection = connection.slot.number, reason, "closed");
    connection.responses.enter(Phase::Closed);
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, u32>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}
