//! Tracks the open connections of an API. When a limit is reached, the connection that has been idle longest is closed
//! to make room for a new one.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use tokio::sync::Notify;

/// A connection's place among the open ones.
pub struct Slot {
    address: IpAddr,
    /// `None` while a request is being answered.
    idle_since: Mutex<Option<Instant>>,
    evicted: Notify,
}

impl Slot {
    pub(super) fn set_busy(&self, is_busy: bool) {
        *self.idle_since.lock() = if is_busy { None } else { Some(monotonic()) };
    }

    /// Returns once the connection must be closed.
    pub(super) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

pub struct Connections {
    max_in_all: usize,
    max_per_address: usize,
    open: Vec<Weak<Slot>>,
}

impl Connections {
    pub fn new(max_in_all: usize, max_per_address: usize) -> Self {
        Self { max_in_all, max_per_address, open: Vec::new() }
    }

    /// Admits a connection from `address`, which counts as open until the returned [`Slot`] is dropped. If the limit
    /// for that address or for all connections is reached, an idle connection is closed to make room. Returns `None` if
    /// all connections that count towards that limit are busy.
    pub fn admit(&mut self, address: IpAddr) -> Option<Arc<Slot>> {
        let mut open = Vec::from_iter(self.open.iter().filter_map(Weak::upgrade));
        let is_address_full = open.iter().filter(|slot| slot.address == address).count() >= self.max_per_address;
        if is_address_full || open.len() >= self.max_in_all {
            let rivals = open.iter().enumerate().filter(|(_, slot)| !is_address_full || slot.address == address);
            let (_, idlest) = rivals.filter_map(|(index, slot)| Some(((*slot.idle_since.lock())?, index))).min()?;
            open.remove(idlest).evicted.notify_one();
        }
        let slot = Arc::new(Slot { address, idle_since: Mutex::new(Some(monotonic())), evicted: Notify::new() });
        self.open = open.iter().chain([&slot]).map(Arc::downgrade).collect();
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn is_evicted(slot: &Slot) -> bool {
        host::task::timeout(std::time::Duration::from_secs(1), slot.evicted()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn only_idle_connections_make_room() {
        let mut connections = Connections::new(3, 2);
        let mut admit = |host: u8| connections.admit([127, 0, 0, host].into());
        let [other, busy, idle] = [2, 1, 1].map(|host| admit(host).unwrap());
        busy.set_busy(true);
        let fourth = admit(1).unwrap();
        assert!(is_evicted(&idle).await && !is_evicted(&other).await && !is_evicted(&busy).await);
        fourth.set_busy(true);
        assert!(admit(1).is_none());
        let _fifth = admit(3).unwrap();
        assert!(is_evicted(&other).await);
        drop(busy);
        assert!(admit(1).is_some());
    }
}
