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
//! An ended or silent broker leaves its partitions. If it is heard again, it has *returned*. The first return within
//! [`FORGIVEN_MS`] is free. After each further one, it stays fenced for twice as long, unless a partition needs it.

mod silence;
mod unreachable;

use metadata::Image;
use model::NodeId;

pub use self::silence::SilentBroker;
pub use self::unreachable::{BrokerUnreachable, Evidence};
use crate::Controller;
use crate::sessions::Elapsed;

/// What a broker has done is forgotten after this time.
const FORGIVEN_MS: i64 = 600_000;
/// The maximum time between a closed connection and the evidence that confirms it.
const EVIDENCE_WINDOW_MS: i64 = 2_000;
/// Heartbeats are ignored for this long after a process seems to have ended: they may have been in flight.
const LATE_HEARTBEAT_MS: i64 = 500;
const FIRST_DELAY_MS: i64 = 5_000;
const MAX_DELAY_MS: i64 = 60_000;
/// How often the partitions are searched for one that needs a delayed broker. Its heartbeats come far more often.
const NEED_CHECK_MS: i64 = 200;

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
    returns: u32,
    returned_at: Elapsed,
    /// Until when no partition is taken to need the broker.
    unneeded_until: Elapsed,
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
            State::Ended(_) => {
                self.distrusted_until = now + FORGIVEN_MS;
                self.note_return(now);
            }
            State::Silent { .. } => self.note_return(now),
            State::Replaced(_) => self.slow_until = now + FORGIVEN_MS,
            State::Heard => {}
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
                self.distrusted_until = now + FORGIVEN_MS;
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

    fn note_return(&mut self, now: Elapsed) {
        if now - self.returned_at >= FORGIVEN_MS {
            self.returns = 0;
        }
        self.returns += 1;
        self.returned_at = now;
    }

    /// Returns for how long the broker stays fenced after it has returned so often.
    fn delay_ms(returns: u32) -> i64 {
        let Some(doublings) = returns.checked_sub(2) else { return 0 };
        FIRST_DELAY_MS.saturating_mul(2_i64.saturating_pow(doublings)).min(MAX_DELAY_MS)
    }
}

impl Controller {
    /// Returns true while a broker that keeps failing has to stay fenced.
    pub(crate) fn delays_return(&mut self, image: &Image, id: NodeId, now: Elapsed) -> bool {
        let Some(session) = self.sessions.get_mut(id) else { return false };
        let liveness = &mut session.liveness;
        if now >= liveness.returned_at + Liveness::delay_ms(liveness.returns) {
            return false;
        }
        if now < liveness.unneeded_until {
            return true;
        }
        let defaults = self.effective_config.election_defaults(image);
        for topic in image.topics() {
            let (min_isr, _) = defaults.for_topic(image, topic);
            let mut own = topic.partitions.values().filter(|partition| partition.replicas.contains(&id));
            if own.any(|partition| partition.leader == NodeId::NONE || partition.isr.len() < min_isr) {
                return false;
            }
        }
        liveness.unneeded_until = now + NEED_CHECK_MS;
        true
    }
}
