//! The TLS handshakes that are in progress, and the choice of which to close when there are too many.
//!
//! The limit on the number of handshakes exists only to bound their memory; their processor time is bounded by
//! `host::task::CpuQueue`. Closing a handshake is costly, because its client reconnects, and the server has to sign
//! again. So we close a handshake early only if a new connection needs its memory or its file descriptor.
//!
//! Even then, we close only a handshake that is *stuck*: it is waiting for its client, and has done so for [`STUCK_MS`]
//! in total. A handshake that is waiting for a processor is never stuck.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tls::PeerWait;
use tokio::sync::watch;

/// How long a handshake must have waited for its client to count as stuck, so that it may be closed to make room.
/// Without this minimum, a flood of healthy clients would never subside: each new connection would close a handshake
/// whose client is just about to answer, and that client would connect again.
const STUCK_MS: u64 = 2_000;

/// The name of a listener, and the address of a client.
type Origin = (Arc<str>, IpAddr);

/// The handshakes of all listeners, which share the file descriptors.
#[derive(Default)]
pub(crate) struct Handshakes(Mutex<Table>);

#[derive(Default)]
struct Table {
    by_origin: BTreeMap<Origin, BTreeMap<u64, Entry>>,
    next_number: u64,
}

struct Entry {
    wait: Arc<PeerWait>,
    must_close: watch::Sender<bool>,
}

/// The place of one handshake in the table. If the handshake fails, drop its socket before the ticket.
pub(crate) struct Ticket {
    pub(crate) wait: Arc<PeerWait>,
    must_close: watch::Receiver<bool>,
    handshakes: Arc<Handshakes>,
    origin: Origin,
    number: u64,
}

impl Handshakes {
    /// Counts a handshake until the ticket is dropped.
    pub(crate) fn begin(self: &Arc<Self>, listener: &Arc<str>, ip: IpAddr) -> Ticket {
        let origin = (listener.clone(), ip);
        let wait = Arc::new(PeerWait::default());
        let (sender, must_close) = watch::channel(false);
        let mut table = self.0.lock();
        let number = table.next_number;
        table.next_number += 1;
        let entry = Entry { wait: wait.clone(), must_close: sender };
        table.by_origin.entry(origin.clone()).or_default().insert(number, entry);
        Ticket { wait, must_close, handshakes: self.clone(), origin, number }
    }

    /// Returns the number of handshakes that an address has in progress on a listener.
    pub(crate) fn count_from(&self, listener: &Arc<str>, ip: IpAddr) -> usize {
        self.0.lock().by_origin.get(&(listener.clone(), ip)).map_or(0, BTreeMap::len)
    }

    /// Closes a stuck handshake of `listener`, or of any listener if that is `None`, and waits until its file descriptor
    /// is free. Returns false if no handshake is stuck.
    pub(crate) async fn close_stuck(&self, listener: Option<&str>) -> bool {
        let Some(must_close) = self.0.lock().choose_stuck(listener) else { return false };
        must_close.send_replace(true);
        must_close.closed().await;
        true
    }
}

impl Table {
    /// Chooses the stuck handshake to close. Prefers the client address with the most handshakes in progress, and then
    /// the longest wait.
    fn choose_stuck(&self, listener: Option<&str>) -> Option<watch::Sender<bool>> {
        let now = host::clock::monotonic();
        let mut chosen = None;
        let mut highest_rank = (0, 0);
        for ((name, _), entries) in &self.by_origin {
            if listener.is_some_and(|listener| listener != &**name) {
                continue;
            }
            for entry in entries.values() {
                let Some(waited_ms) = entry.wait.total_ms(now) else { continue };
                let rank = (entries.len(), waited_ms);
                if waited_ms >= STUCK_MS && rank > highest_rank && !*entry.must_close.borrow() {
                    highest_rank = rank;
                    chosen = Some(&entry.must_close);
                }
            }
        }
        chosen.cloned()
    }
}

impl Ticket {
    /// Completes when this handshake has been chosen to be closed.
    pub(crate) async fn until_chosen(&mut self) {
        let _ = self.must_close.wait_for(|must_close| *must_close).await;
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut table = self.handshakes.0.lock();
        let Some(entries) = table.by_origin.get_mut(&self.origin) else { return };
        entries.remove(&self.number);
        if entries.is_empty() {
            table.by_origin.remove(&self.origin);
        }
    }
}
