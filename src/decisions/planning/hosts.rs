//! The brokers as a plan sees them: their racks, and which of them can take a new replica.

use std::collections::BTreeMap;

use crate::plan::Brokers;

/// Why a broker gets no new replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Closed {
    /// It is fenced, is not registered, or does not respond.
    #[error("is not available")]
    Down,
    /// All its log directories are cordoned.
    #[error("is cordoned")]
    Cordoned,
}

/// The registered brokers.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    /// The rack of each broker.
    pub racks: Brokers,
    /// The brokers that get no new replica.
    pub closed: BTreeMap<i32, Closed>,
}

impl Hosts {
    /// Returns the brokers that can take a new replica.
    pub fn open(&self) -> impl Iterator<Item = i32> {
        self.racks.keys().copied().filter(|id| !self.closed.contains_key(id))
    }

    /// Returns why a broker gets no new replica, if it gets none.
    pub fn why_closed(&self, id: i32) -> Option<Closed> {
        if self.racks.contains_key(&id) { self.closed.get(&id).copied() } else { Some(Closed::Down) }
    }

    /// Returns true if a broker is down or not registered.
    pub fn is_down(&self, id: i32) -> bool {
        self.why_closed(id) == Some(Closed::Down)
    }
}
