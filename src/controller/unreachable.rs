//! Fences a broker early if its process has provably ended. Apache Kafka always waits for the session timeout.
//!
//! A broker that is slow, paused or partitioned can be detected only by a timeout (`silence.rs`). A paused process
//! keeps its connections, and the kernel accepts new ones for it. In a network partition, nothing responds at all. A killed
//! process is different: the kernel closes its connections and refuses new ones. So the controller fences a broker
//! after two reports ([`Evidence`]), one of a closed connection and one of a refused connection, provided that:
//!
//! - both reports are about the registered incarnation, identified by its broker epoch;
//! - they arrive within [`EVIDENCE_WINDOW_MS`] of each other, with no heartbeat in between;
//! - no earlier evidence against this incarnation has proved wrong.
//!
//! The last condition prevents repeated leader changes when a proxy or a firewall, rather than the broker, closes and
//! refuses connections. In that case the broker is fenced once, and its next heartbeat unfences it. From then on,
//! evidence against it is ignored and only the session timeout applies.
//!
//! A broker that restarts within milliseconds may be listening again before any connection is refused, if it is of a
//! release that listens before it has registered, or behind a proxy. It does not respond ([`Evidence::NotServing`]).
//! A slow broker looks the same, so the controller does not fence on this evidence. The controller does, however, let a
//! new incarnation on the same disk register at once ([`Suspicion::proves_restart`]).

use machine::EventContext;
use metadata::Image;
use model::{BrokerEpoch, NodeId};

use crate::sessions::Elapsed;
use crate::{Controller, Decision, Reply};

/// The maximum time between the two kinds of evidence.
const EVIDENCE_WINDOW_MS: i64 = 2_000;
/// Heartbeats are ignored for this long after a broker is fenced early or appears to have restarted: they may have been
/// in flight when its process ended.
const LATE_HEARTBEAT_MS: i64 = 500;

/// A report that a broker's process appears to have ended, based on this node's connections to it. Submit the report to
/// the controller repeatedly for as long as the broker stays unreachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerUnreachable {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch of the incarnation that the connection belonged to.
    pub epoch: BrokerEpoch,
    /// The kind of evidence.
    pub evidence: Evidence,
}

/// The observable signs of a process that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The broker closed an established connection (end of stream, or reset). This alone is weak evidence: idle
    /// timeouts, overload and proxies also close connections.
    Disconnected,
    /// After the disconnect, new connections to all registered addresses of the broker were refused (`ECONNREFUSED`).
    /// Report this only after trying every address. A timeout, an unreachable host or network, a failed name resolution
    /// or a TLS error does not count as a refusal.
    ConnectionRefused,
    /// After the disconnect, a new connection was accepted, but an ApiVersions request on it got no response.
    NotServing,
}

/// The evidence against one incarnation of a broker, with the times at which it arrived.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Suspicion {
    disconnected: Option<Elapsed>,
    connection_refused: Option<Elapsed>,
    /// The time at which a new process last appeared to be listening on the broker's address.
    replaced: Option<Elapsed>,
    /// The time at which the broker was fenced because of the evidence.
    fenced: Option<Elapsed>,
    /// True if a heartbeat has disproved earlier evidence.
    was_wrong: bool,
}

impl Suspicion {
    /// Clears the evidence when a heartbeat arrives. Returns false, and keeps the evidence, if the heartbeat may have
    /// been in flight when the broker's process ended.
    pub(crate) fn on_heartbeat(&mut self, now: Elapsed) -> bool {
        match self.fenced.or(self.replaced) {
            Some(since) if now - since < LATE_HEARTBEAT_MS => return false,
            Some(_) => self.was_wrong = true,
            None => {}
        }
        *self = Self { was_wrong: self.was_wrong, ..Self::default() };
        true
    }

    /// Returns whether the evidence is strong enough to let a new incarnation on the same disk register at once.
    pub(crate) fn proves_restart(&self) -> bool {
        self.fenced.or(self.replaced).is_some()
    }

    /// Adds evidence. Returns true if the broker must be fenced now.
    fn add(&mut self, evidence: Evidence, now: Elapsed) -> bool {
        match evidence {
            Evidence::Disconnected => self.disconnected = Some(now),
            Evidence::ConnectionRefused => self.connection_refused = Some(now),
            Evidence::NotServing => {}
        }
        let recent = |seen: Option<Elapsed>| seen.is_some_and(|seen| now - seen <= EVIDENCE_WINDOW_MS);
        if evidence == Evidence::NotServing && !self.was_wrong && recent(self.disconnected) {
            self.replaced = Some(now);
            return false;
        }
        let must_fence = !self.was_wrong && recent(self.disconnected) && recent(self.connection_refused);
        if must_fence {
            self.fenced = Some(now);
        }
        must_fence
    }
}

impl Controller {
    pub(crate) fn broker_unreachable(
        &mut self,
        image: &Image,
        at: EventContext,
        report: BrokerUnreachable,
    ) -> Decision {
        let now = self.sessions.advance(image, at.now);
        let registered = image.brokers.get(&report.broker);
        let alive = registered.filter(|it| !it.fenced && it.broker_epoch == report.epoch);
        let session = self.sessions.get_mut(report.broker);
        let mut records = Vec::new();
        if let (Some(broker), Some(session)) = (alive, session)
            && session.suspicion.add(report.evidence, now)
        {
            self.write_fenced(image, broker, &mut records);
        }
        let fenced = !records.is_empty();
        Decision::of(records, Reply::BrokerUnreachable { fenced })
    }
}
