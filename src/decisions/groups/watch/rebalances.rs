//! Checks the members of a group for two problems: members that keep leaving and joining, and rebalances that never
//! end.
//!
//! A rolling deployment raises neither warning, because it replaces each member only once, and is over after some
//! minutes.

use std::collections::{BTreeMap, VecDeque};

use model::{Timestamp, rough_duration};

use super::{Finding, Kind};
use crate::history::{Entry, Movement};
use crate::{Client, ObservedGroup};

/// The length of the window in which a client's rejoins are counted, as a multiple of `ottla.group.stall.ms`.
const WINDOW: i64 = 10;
/// A member is reported after this many rejoins that may have followed a timeout, or after `RETURNS` rejoins of any
/// kind.
const RETURNS_AFTER_TIMEOUT: usize = 3;
const RETURNS: usize = 10;
/// A group is reported if it has rebalanced in at least this many rounds, and has kept rebalancing for half the window.
const RESTLESS_ROUNDS: usize = 10;
/// The maximum number of clients that are remembered for a group. `MAX_RETURNS` is the same for the rejoins of one
/// client. Beyond these limits, the client with the fewest rejoins, or the oldest rejoin, is forgotten.
const MAX_CLIENTS: usize = 64;
const MAX_RETURNS: usize = 100;

/// What is remembered of a group's members.
#[derive(Debug, Default)]
pub(super) struct Rebalances {
    clients: BTreeMap<Client, Visits>,
    last_event: Timestamp,
    /// The shortest rebalance timeout of the group's most recent members.
    rebalance_timeout_ms: Option<i32>,
    epoch: Option<i32>,
    unrest: Option<Unrest>,
}

/// A series of rebalances that were at most `ottla.group.stall.ms` apart.
#[derive(Clone, Copy, Debug)]
struct Unrest {
    first: Timestamp,
    last: Timestamp,
    rounds: usize,
}

#[derive(Debug, Default)]
struct Visits {
    joined: Option<Timestamp>,
    /// The latest departure.
    left: Option<Departure>,
    is_away: bool,
    /// The time of each rejoin, and whether a timeout may have caused the departure before it.
    returns: VecDeque<(Timestamp, bool)>,
}

#[derive(Debug)]
struct Departure {
    at: Timestamp,
    reason: String,
    is_voluntary: bool,
    is_poll_timeout: bool,
    may_be_timeout: bool,
}

impl Rebalances {
    pub(super) fn update(&mut self, group: &ObservedGroup, now: Timestamp, stall_ms: i64) -> Option<Finding> {
        let window_ms = stall_ms.saturating_mul(WINDOW);
        self.rebalance_timeout_ms = group.rebalance_timeout_ms.or(self.rebalance_timeout_ms);
        let seen = self.last_event;
        for entry in group.events.iter().filter(|entry| entry.event.timestamp > seen) {
            self.note(entry);
        }
        self.clients.retain(|_, visits| now.ms_since(visits.latest()) <= window_ms);
        self.note_epoch(group.epoch, now, stall_ms);

        let finding = |kind, message, client: Option<&Client>| {
            Some(Finding {
                group: group.id.clone(),
                kind,
                message,
                position: None,
                client: client.cloned(),
                is_abandoned: false,
            })
        };
        // A member that exceeds its timeout each time rejoins less often than once per timeout. Keep the finding for at
        // least two timeouts, so that it does not clear between two departures.
        let quiet_ms = stall_ms.max(2 * i64::from(self.rebalance_timeout_ms.unwrap_or(0)));
        for (client, visits) in &mut self.clients {
            visits.returns.retain(|(at, _)| now.ms_since(*at) <= window_ms);
            let Some(left) = &visits.left else { continue };
            let namesakes = group.members.iter().filter(|member| *member == client).count().max(1);
            let after_timeout = visits.returns.iter().filter(|(_, may_be_timeout)| *may_be_timeout).count();
            let all = visits.returns.len();
            let is_frequent = after_timeout >= RETURNS_AFTER_TIMEOUT * namesakes || all >= RETURNS * namesakes;
            if is_frequent && now.ms_since(left.at) <= quiet_ms {
                let times = format!("{all} times within {}", rough_duration(window_ms));
                let message =
                    format!("keeps rebalancing: a member has come back {times}, and the last time it {}", left.reason);
                return finding(Kind::Rebalancing, message, Some(client));
            }
        }
        if let Some(Unrest { first, last, rounds }) = self.unrest
            && rounds >= RESTLESS_ROUNDS
            && last.ms_since(first) >= window_ms / 2
        {
            let message = format!("keeps rebalancing: it has had no rest for {}", rough_duration(last.ms_since(first)));
            return finding(Kind::Rebalancing, message, None);
        }
        for (client, visits) in &self.clients {
            if let Some(left) = &visits.left
                && left.is_poll_timeout
                && (visits.is_away || now.ms_since(left.at) <= stall_ms)
            {
                let ago = rough_duration(now.ms_since(left.at));
                let message = format!("lost a member {ago} ago that did not poll within max.poll.interval.ms");
                return finding(Kind::PollTimeout, message, Some(client));
            }
        }
        None
    }

    /// Forgets the rejoins of members that finished their work and then closed, as a scheduled job does.
    pub(super) fn note_finished_job(&mut self, has_read_all: bool) {
        self.unrest = None;
        for visits in self.clients.values_mut() {
            let has_closed = has_read_all && visits.left.as_ref().is_some_and(|left| left.is_voluntary);
            visits.returns.retain(|(_, may_be_timeout)| *may_be_timeout && !has_closed);
        }
    }

    fn note(&mut self, Entry { event, movement }: &Entry) {
        let at = event.timestamp;
        self.last_event = self.last_event.max(at);
        let Some(movement) = *movement else { return };
        let client = Client::new(&event.client_id, &event.client_host);
        if self.clients.len() >= MAX_CLIENTS && !self.clients.contains_key(&client) {
            let least = self.clients.iter().min_by_key(|(_, visits)| (visits.returns.len(), visits.latest()));
            if let Some(least) = least.map(|(client, _)| client.clone()) {
                self.clients.remove(&least);
            }
        }
        let visits = self.clients.entry(client).or_default();
        if movement == Movement::Joined {
            if visits.is_away {
                visits.returns.push_back((at, visits.left.as_ref().is_some_and(|left| left.may_be_timeout)));
            }
            if visits.returns.len() > MAX_RETURNS {
                visits.returns.pop_front();
            }
            visits.joined = Some(at);
            visits.is_away = false;
            return;
        }
        // Most clients give no reason for leaving, so a voluntary departure may also be a timeout. But a member that
        // stayed for less than its timeout cannot have exceeded it.
        let stayed_ms = visits.joined.map_or(i64::MAX, |joined| at.ms_since(joined));
        let has_outstayed = self.rebalance_timeout_ms.is_some_and(|timeout_ms| stayed_ms >= timeout_ms.into());
        visits.left = Some(Departure {
            at,
            reason: event.reason.clone(),
            is_voluntary: movement == Movement::Left,
            is_poll_timeout: movement == Movement::MissedPoll,
            may_be_timeout: movement != Movement::Left || has_outstayed,
        });
        visits.is_away = true;
    }

    fn note_epoch(&mut self, epoch: i32, now: Timestamp, stall_ms: i64) {
        self.unrest.take_if(|unrest| now.ms_since(unrest.last) > stall_ms);
        if self.epoch.replace(epoch).is_some_and(|before| before != epoch) {
            let unrest = self.unrest.get_or_insert(Unrest { first: now, last: now, rounds: 0 });
            unrest.last = now;
            unrest.rounds += 1;
        }
    }
}

impl Visits {
    fn latest(&self) -> Timestamp {
        self.joined.max(self.left.as_ref().map(|left| left.at)).unwrap_or_default()
    }
}
