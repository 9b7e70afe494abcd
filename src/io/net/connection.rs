//! One client connection: the state that its reader, its writer and the registry of open connections share.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use crate::activity::Activity;
use crate::reader::Reader;
use crate::registry::{Registry, Slot, close};
use crate::responses::ResponseQueue;
use crate::transport::{ReadHalf, WriteHalf};
use crate::trials::Pass;
use crate::writer::Writer;
use crate::{Meter, PeerInfo, Service};

/// State shared by the tasks of a connection. The connection counts towards `max.connections` and similar limits until
/// its last task has ended.
pub(crate) struct Shared {
    pub(crate) responses: ResponseQueue,
    pub(crate) activity: Activity,
    pub(crate) meter: Arc<Meter>,
    pub(crate) registry: Arc<Registry>,
    /// Memory held by a partly received request in the read buffer. Requests larger than `SMALL_FRAME` get their own
    /// buffers, which are counted separately.
    partial_bytes: AtomicU64,
    pub(crate) slot: Slot,
}

impl Shared {
    pub(crate) fn new(registry: &Arc<Registry>, slot: Slot) -> Arc<Self> {
        let shared = Arc::new(Self {
            responses: ResponseQueue::new(Arc::clone(&registry.response_bytes)),
            activity: Activity::new(registry.now()),
            meter: Arc::default(),
            registry: Arc::clone(registry),
            partial_bytes: AtomicU64::new(0),
            slot,
        });
        registry.add(&shared);
        shared
    }

    /// Sets `partial_bytes` and updates the registry's total. Pass 0 once the request is complete.
    pub(crate) fn set_partial_bytes(&self, bytes: u64) {
        let before = self.partial_bytes.swap(bytes, Relaxed);
        if before != bytes {
            self.registry.partial_bytes.fetch_add(bytes.wrapping_sub(before), Relaxed);
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.set_partial_bytes(0);
        self.registry.remove(&self.slot);
    }
}

/// Closes a connection from outside its tasks. It does not keep the connection open.
#[derive(Clone, Debug, Default)]
pub struct Closer(pub(crate) Weak<Shared>);

impl Closer {
    /// Closes the connection at once, and drops its pending responses. Does nothing if it has already ended.
    pub fn close(&self, reason: &str) {
        if let Some(connection) = self.0.upgrade() {
            close(&connection, reason);
        }
    }
}

/// Starts the two tasks of a connection: its reader and its writer.
pub(crate) fn start<S: Service>(
    (read, write): (ReadHalf, WriteHalf),
    peer: PeerInfo,
    shared: Arc<Shared>,
    service: Arc<S>,
    trial: Option<Pass>,
) {
    let connection = service.connected(peer);
    let metrics = service.request_metrics();
    host::task::spawn(Reader::new(read, Arc::clone(&shared), service, connection, trial).run());
    host::task::spawn(Writer::new(write, shared, metrics).run());
}
