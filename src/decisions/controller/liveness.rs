//! Tracks whether a broker has failed, before its session expires. Apache Kafka relies on the session alone, so the
//! partitions of a failed broker stall for up to 9 s by default.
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
//! A broker whose process has ended is fenced. A *silent* broker is one whose pings have stopped reaching the voters.
//! It is removed from each ISR that has enough other replicas. The broker's next heartbeat ends either state, just as
//! it would end an expired session. `docs/internals/failure-detection.md` explains why this is safe.
//!
//! For example, broker 4 hangs at 0 s, and `min.insync.replicas` is 2. At about 1.25 s, two of the three voters have
//! missed its pings for the whole silence timeout. The controller then decides for each partition:
//!
//! | partition | leader | ISR | outcome at 1.25 s |
//! |---|---|---|---|
//! | `orders-0` | 4 | 4, 5, 6 | Broker 4 leaves the ISR, and broker 5 or 6 becomes the leader. |
//! | `audit-0` | 5 | 4, 5 | Broker 4 stays, because only one replica would remain. |
//! | `clicks-0` | 4 | 4, 5, 6 | Broker 4 stays, because its pings have reported that `clicks` gets acks=1 writes, which a new leader might lack. |
//!
//! Broker 4 loses the last two partitions only when its session expires. Had its process been killed instead, the
//! closed and then refused connections would have proved that, and it would have been fenced at once.

mod silence;
mod unreachable;

pub use self::silence::SilentBroker;
pub use self::unreachable::{BrokerUnreachable, Evidence};
use crate::sessions::Elapsed;

/// After a kind of evidence has proved wrong for a broker, it is ignored for this long.
const DISTRUST_MS: i64 = 600_000;
/// The maximum time between a closed connection and the evidence that confirms it.
const EVIDENCE_WINDOW_MS: i64 = 2_000;
/// Heartbeats are ignored for this long after a process seems to have ended: they may have been in flight.
const LATE_HEARTBEAT_MS: i64 = 500;

/// The liveness of one incarnation of a broker.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Liveness {
    state: State,
    /// When a connection to the broker was last closed, and when one was last refused, since the last heartbeat.
    closed_at: Option<Elapsed>,
    refused_at: Option<Elapsed>,
    /// Until this time, refused connections do not count as proof that the broker has died. It is set when the broker
    /// turns out to be running despite such refusals, which may come from a proxy or a firewall.
    distrusted_until: Elapsed,
    /// Until this time, an unanswered request on a new connection does not count as a sign that the broker has
    /// restarted. It is set when the broker turns out to have been merely slow.
    slow_until: Elapsed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Heard,
    /// The broker's process had ended by this time.
    Ended(Elapsed),
    /// The broker seemed to have restarted at this time: it closed a connection, and then accepted a new one without
    /// responding on it. A slow broker looks the same, so the broker is not fenced.
    Replaced(Elapsed),
    /// The broker's pings have stopped, and it was removed from each ISR that had enough other replicas. `missed` is
    /// the number of brokers whose pings were missing at that time.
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
