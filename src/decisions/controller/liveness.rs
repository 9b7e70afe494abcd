//! What the active controller believes of a broker before its session expires. Apache Kafka has only the session.
//!
//! ```text
//!          closed and refused connections (`unreachable`)
//!        +-----------------------------------------------> Ended ----+
//!        | closed connection, and no answer on the next              |
//! Heard -+-----------------------------------------------> Replaced -+- heartbeat -> Heard
//!        | most voters miss its pings (`silence`)                    |
//!        +-----------------------------------------------> Silent ---+
//! ```
//!
//! An ended broker is fenced. A silent one leaves the partitions that can spare it. Its next heartbeat ends either state,
//! as it would end an expired session. `docs/internals/failure-detection.md` says why this is safe.

mod silence;
mod unreachable;

pub use self::silence::SilentBroker;
pub use self::unreachable::{BrokerUnreachable, Evidence};
use crate::sessions::Elapsed;

/// Evidence that has proved wrong is ignored for this long.
const DISTRUST_MS: i64 = 600_000;
/// The maximum time between a closed connection and the evidence that confirms it.
const EVIDENCE_WINDOW_MS: i64 = 2_000;
/// Heartbeats are ignored for this long after a process seems to have ended: they may have been in flight.
const LATE_HEARTBEAT_MS: i64 = 500;

/// The liveness of one incarnation of a broker.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Liveness {
    state: State,
    /// When a connection was last closed, and one refused, since the last heartbeat.
    closed_at: Option<Elapsed>,
    refused_at: Option<Elapsed>,
    /// Until when refusals prove nothing, because a proxy or a firewall has refused for a broker that ran.
    distrusted_until: Elapsed,
    /// Until when a missing answer proves nothing, because the broker was once only slow.
    slow_until: Elapsed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Heard,
    /// Its process has ended by this time.
    Ended(Elapsed),
    /// At this time, a new process seemed to listen at its address. A slow broker looks the same, so it is not fenced.
    Replaced(Elapsed),
    /// It has left the partitions that could do without it, while this many brokers were missed.
    Silent { missed: usize },
}

impl Liveness {
    /// Returns false, and changes nothing, if the heartbeat may have been in flight when the broker's process ended.
    pub(crate) fn on_heartbeat(&mut self, now: Elapsed) -> bool {
        match self.state {
            State::Ended(at) | State::Replaced(at) if now - at < LATE_HEARTBEAT_MS => return false,
            State::Ended(_) => self.distrusted_until = now + DISTRUST_MS,
            State::Replaced(_) => self.slow_until = now + DISTRUST_MS,
            State::Heard | State::Silent { .. } => {}
        }
        *self = Self { state: State::Heard, closed_at: None, refused_at: None, ..*self };
        true
    }

    /// Returns true if a new incarnation on the same disk may register at once.
    pub(crate) fn proves_restart(&self) -> bool {
        matches!(self.state, State::Ended(_) | State::Replaced(_))
    }

    /// Returns true if the broker must be fenced now.
    fn on_evidence(&mut self, evidence: Evidence, now: Elapsed) -> bool {
        if now < self.distrusted_until {
            if evidence == Evidence::ConnectionRefused {
                self.distrusted_until = now + DISTRUST_MS;
            }
            return false;
        }
        let is_recent = |seen: Option<Elapsed>| seen.is_some_and(|at| now - at <= EVIDENCE_WINDOW_MS);
        match evidence {
            Evidence::Disconnected => self.closed_at = Some(now),
            Evidence::ConnectionRefused => self.refused_at = Some(now),
            Evidence::NotServing if is_recent(self.closed_at) && now >= self.slow_until => {
                self.state = State::Replaced(now)
            }
            Evidence::NotServing => {}
        }
        let has_ended = is_recent(self.closed_at) && is_recent(self.refused_at);
        if has_ended {
            self.state = State::Ended(now);
        }
        has_ended
    }
}
