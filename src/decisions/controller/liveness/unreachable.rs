//! Fences a broker early if its process has provably ended. Apache Kafka always waits for the session timeout.
//!
//! A broker that is slow, paused or partitioned can be detected only by a timeout (`silence.rs`). A paused process
//! keeps its connections, and the kernel accepts new ones for it. In a network partition, nothing responds at all. A
//! killed process is different: the kernel closes its connections and refuses new ones. So the controller fences a
//! broker after two reports ([`Evidence`]), one of a closed connection and one of a refused connection, provided that:
//!
//! - both reports are about the registered incarnation, identified by its broker epoch;
//! - they arrive within two seconds of each other, with no heartbeat in between;
//! - this broker has not recently turned out to be running although connections to it were refused.
//!
//! A proxy or a firewall can close and refuse connections while the broker is still running. So no refusal is reported
//! while the broker's pings still arrive (`controller_server/liveness/probe.rs`). That does not help if the broker
//! sends no pings, or if the firewall resets the pings too. The broker is then wrongly fenced once, and its next
//! heartbeat unfences it. Further reports about that broker are ignored (the last condition above) until no connection
//! has been refused for ten minutes.
//!
//! A broker that restarts within milliseconds may be listening again before any connection is refused. That can happen
//! behind a proxy, or with a release that listens before it has registered. The new process accepts connections, but
//! does not respond ([`Evidence::NotServing`]). A slow broker looks the same, so the controller does not fence on this
//! evidence. The controller does, however, let a new incarnation on the same disk register at once.

use machine::EventContext;
use metadata::Image;
use model::{BrokerEpoch, NodeId};

use crate::{Controller, Decision, Reply};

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
            && session.liveness.on_evidence(report.evidence, now)
        {
            self.write_fenced(image, broker, &mut records);
        }
        let fenced = !records.is_empty();
        Decision::of(records, Reply::BrokerUnreachable { fenced })
    }
}
