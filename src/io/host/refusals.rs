//! Records the clients that this process has refused: in a counter, in the log, and in a list of the latest refusals.
//!
//! A refused client often sees only a closed connection, so the reason has to be found on the node. Anybody can cause
//! refusals, so the log lines and the memory are bounded.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

use model::Timestamp;

use crate::clock;
use crate::sync::Mutex;
use crate::system::PerProcess;

/// Each kind of refusal may log a burst of `BURST` lines, and after that one line every `LINE_MS`.
const BURST: i64 = 20;
const LINE_MS: i64 = 2_000;
/// The number of clients that are listed for each kind.
const LISTED: usize = 20;
const MAX_TEXT_BYTES: usize = 500;

static REGISTER: PerProcess<Mutex<BTreeMap<Refusal, OfKind>>> = PerProcess::new(Mutex::default);

/// What was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// A connection beyond a limit.
    Connection,
    /// A TLS handshake.
    Handshake,
    /// Another protocol than the listener's.
    Protocol,
    /// A request without a login.
    NoLogin,
    /// A login.
    Login,
    /// An API or a version that is not served.
    Version,
    /// A request above the size limit.
    Size,
    /// A request that cannot be decoded.
    Malformed,
    /// Records that no retry would get accepted.
    Records,
}

/// The client that is refused. Fields that are not known yet are empty.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// The listener that it has connected to.
    pub listener: &'a str,
    /// Its address.
    pub peer: SocketAddr,
    /// Its principal.
    pub principal: &'a str,
    /// Its `client.id`.
    pub client_id: &'a str,
}

/// The recent refusals of one kind for one client.
#[derive(Clone, Debug)]
pub struct Refused {
    /// The time of the last one.
    pub at: Timestamp,
    /// Their number.
    pub count: u64,
    /// The client's address.
    pub address: IpAddr,
    /// Its principal.
    pub principal: String,
    /// Its `client.id`.
    pub client_id: String,
    /// The likely cause of the last one.
    pub reason: String,
}

#[derive(Default)]
struct OfKind {
    by_listener: BTreeMap<String, u64>,
    latest: VecDeque<Refused>,
    /// The uptime at which a full burst of log lines is allowed again.
    whole_at: i64,
    unlogged: u64,
}

impl Refusal {
    /// All kinds.
    pub const ALL: [Self; 9] = [
        Self::Connection,
        Self::Handshake,
        Self::Protocol,
        Self::NoLogin,
        Self::Login,
        Self::Version,
        Self::Size,
        Self::Malformed,
        Self::Records,
    ];

    /// Returns the name in metrics and in the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Handshake => "handshake",
            Self::Protocol => "protocol",
            Self::NoLogin => "no_login",
            Self::Login => "login",
            Self::Version => "version",
            Self::Size => "size",
            Self::Malformed => "malformed",
            Self::Records => "records",
        }
    }

    fn message(self) -> &'static str {
        match self {
            Self::Connection => "connection rejected",
            Self::Handshake => "connection closed: the handshake failed",
            Self::NoLogin | Self::Login => "authentication failed",
            Self::Protocol | Self::Version | Self::Size | Self::Malformed => "connection closed: invalid request",
            Self::Records => "records refused",
        }
    }

    /// Counts a refusal, and logs it unless there have been too many.
    pub fn note(self, client: Client<'_>, reason: &dyn Display) {
        let reason = reason.to_string();
        let [reason, principal, client_id] =
            [reason.as_str(), client.principal, client.client_id].map(|text| model::cut(text, MAX_TEXT_BYTES));
        let refused = Refused {
            at: clock::now(),
            count: 1,
            address: client.peer.ip().to_canonical(),
            principal: principal.to_owned(),
            client_id: client_id.to_owned(),
            reason: reason.to_owned(),
        };
        // Scripts parse these log lines, so keep their format. The line for a failed login has the client's address
        // without the port. The line for a failed handshake has the reason in the field `error`, not in `reason`.
        let is_login = matches!(self, Self::Login | Self::NoLogin);
        let peer: &dyn Display = if is_login { &client.peer.ip().to_canonical() } else { &client.peer };
        let error = (self == Self::Handshake).then_some(reason);
        let line = REGISTER.get().lock().entry(self).or_default().add(client.listener, refused, clock::uptime());
        let Some(unlogged) = line else { return };
        tracing::info!(
            %peer, error, reason = error.is_none().then_some(reason), listener = client.listener, principal, client_id,
            refusal = self.name(), unlogged, "{}", self.message()
        );
    }

    /// Returns the number of refusals of this kind on a listener.
    pub fn count(self, listener: &str) -> u64 {
        REGISTER.get().lock().get(&self).and_then(|kind| kind.by_listener.get(listener).copied()).unwrap_or(0)
    }

    /// Returns the clients that were most recently refused for this reason.
    pub fn latest(self) -> Vec<Refused> {
        REGISTER.get().lock().get(&self).map(|kind| kind.latest.clone().into()).unwrap_or_default()
    }
}

impl OfKind {
    /// Records a refusal. If it should be logged, returns the number of refusals that were not logged since the
    /// previous line.
    fn add(&mut self, listener: &str, mut new: Refused, uptime: Timestamp) -> Option<u64> {
        *self.by_listener.entry(listener.to_owned()).or_default() += 1;
        let is_same =
            |it: &Refused| (it.address, &it.principal, &it.client_id) == (new.address, &new.principal, &new.client_id);
        // A client that keeps failing may use only half of the burst, so that other clients still get logged.
        let burst = if self.latest.iter().any(is_same) { BURST / 2 } else { BURST };
        let words = |it: &Refused| it.reason.replace(|c: char| c.is_ascii_digit(), "");
        let earlier = self.latest.iter().position(|it| is_same(it) && words(it) == words(&new));
        let earlier = earlier.and_then(|at| self.latest.remove(at));
        new.count += earlier.map_or(0, |earlier| earlier.count);
        self.latest.push_front(new);
        self.latest.truncate(LISTED);
        let whole_at = self.whole_at.max(uptime.0) + LINE_MS;
        if whole_at - uptime.0 > burst * LINE_MS {
            self.unlogged += 1;
            return None;
        }
        self.whole_at = whole_at;
        Some(std::mem::take(&mut self.unlogged))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_and_hides_no_other_client() {
        let mut kind = OfKind::default();
        let mut add = |address: u32| {
            let (at, principal, client_id, reason) = Default::default();
            let refused = Refused { at, count: 1, address: address.to_be_bytes().into(), principal, client_id, reason };
            kind.add("L", refused, Timestamp(0))
        };
        assert_eq!((0..1_000).filter_map(|_| add(1)).count(), 10);
        assert_eq!(add(2), Some(990));
        assert_eq!((3..1_002).filter_map(add).count(), 9);
        assert_eq!((kind.by_listener["L"], kind.latest.len()), (2_000, LISTED));
    }
}
