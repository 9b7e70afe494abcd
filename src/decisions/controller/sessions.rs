//! Broker sessions, held in the active controller's memory and renewed by heartbeats (`BrokerHeartbeatManager`).
//!
//! The metadata log does not contain sessions. A new active controller gives every unfenced broker a full session
//! timeout.

use std::collections::BTreeMap;

use metadata::{Image, Partition};
use model::space::{Shortage, Shortages, Writer};
use model::{BrokerEpoch, NodeId, Offset, Timestamp, TopicId};

use crate::liveness::Liveness;

/// Milliseconds on the controller's own clock, which starts at 0 and advances with [`BrokerSessions::advance`].
pub(crate) type Elapsed = i64;

/// A broker's process is presumed dead after this many heartbeat intervals without a heartbeat. The value leaves room
/// for one lost heartbeat followed by a late one.
const MISSED_HEARTBEATS: i64 = 3;
/// A broker's process is presumed dead if a new active controller gets no heartbeat from it within this time. Live
/// brokers send a heartbeat as soon as they find the new controller. This timeout is needed after a cluster-wide power
/// failure, when no node saw the broker die.
const FIRST_HEARTBEAT_MS: i64 = 500;
/// The longest time for which elections avoid a newly unfenced broker because another broker cannot reach it. The time
/// allows for stale DNS entries: Kubernetes caches host names for 30 seconds, in up to two places. After this time, the
/// fault is just as likely to lie with the broker that cannot connect.
const AWAIT_PEERS_MS: i64 = 120_000;

/// The sessions of brokers.
pub(crate) struct BrokerSessions {
    timeout_ms: i64,
    /// The time that was passed to the latest call to [`BrokerSessions::advance`].
    last_advance: Option<Timestamp>,
    elapsed: Elapsed,
    brokers: BTreeMap<NodeId, BrokerSession>,
}

/// The session of one incarnation of a broker (`BrokerHeartbeatState`).
#[derive(Clone, Debug)]
pub(crate) struct BrokerSession {
    pub(crate) epoch: BrokerEpoch,
    /// The time of the last heartbeat. Before the first heartbeat, it is the time at which this controller first saw
    /// the broker as unfenced. It is `None` for a newly registered broker.
    last_contact: Option<Elapsed>,
    /// True if the broker has sent a heartbeat to this active controller.
    has_sent_heartbeat: bool,
    /// The offset of the last metadata record that the broker has applied.
    pub(crate) metadata_offset: Offset,
    /// The offset of the broker's registration record; `None` if an earlier active controller wrote it.
    pub(crate) registration_offset: Option<Offset>,
    /// The offset of the last metadata record just after the broker entered controlled shutdown; `None` if the broker
    /// is not in controlled shutdown.
    pub(crate) controlled_shutdown_offset: Option<Offset>,
    /// True if the controller has allowed the broker to shut down: its process has ended or is about to.
    pub(crate) may_shut_down: bool,
    pub(crate) liveness: Liveness,
    pub(crate) shortages: Shortages,
    /// See [`crate::BrokerHeartbeat::unreached`]. The list covers the registrations up to `metadata_offset`.
    pub(crate) unreached: Option<Vec<BrokerEpoch>>,
    /// See [`crate::BrokerHeartbeat::lacks_oauth_keys`].
    pub(crate) lacks_oauth_keys: bool,
    /// The time at which this controller first saw the broker as unfenced.
    unfenced_at: Option<Elapsed>,
}

impl BrokerSession {
    fn new(epoch: BrokerEpoch) -> Self {
        Self {
            epoch,
            last_contact: None,
            has_sent_heartbeat: false,
            metadata_offset: Offset::NONE,
            registration_offset: None,
            controlled_shutdown_offset: None,
            may_shut_down: false,
            liveness: Liveness::default(),
            unreached: None,
            lacks_oauth_keys: false,
            shortages: Shortages::default(),
            unfenced_at: None,
        }
    }

    /// Returns the time of the last heartbeat to this active controller.
    pub(crate) fn last_heartbeat(&self) -> Option<Elapsed> {
        if self.has_sent_heartbeat { self.last_contact } else { None }
    }
}

impl BrokerSessions {
    pub(crate) fn new(timeout_ms: i32) -> Self {
        Self { timeout_ms: i64::from(timeout_ms).max(1), last_advance: None, elapsed: 0, brokers: BTreeMap::new() }
    }

    /// Removes all sessions.
    pub(crate) fn clear(&mut self) {
        self.brokers.clear();
    }

    /// Returns the interval between checks for expired sessions.
    pub(crate) fn check_interval_ms(&self) -> i64 {
        (self.timeout_ms / 8).max(1)
    }

    /// Advances the clock, drops sessions of earlier incarnations, and starts sessions for unfenced brokers that have
    /// none. Returns the new time.
    ///
    /// One call advances the clock by at most two check intervals, however far `now` has jumped. Without this limit, a
    /// controller that was paused would expire the sessions of healthy brokers.
    pub(crate) fn advance(&mut self, image: &Image, now: Timestamp) -> Elapsed {
        let passed = self.last_advance.map_or(0, |last| now.0.saturating_sub(last.0));
        self.last_advance = Some(now);
        self.elapsed += passed.clamp(0, 2 * self.check_interval_ms());
        self.brokers.retain(|id, session| image.brokers.get(id).is_some_and(|it| it.broker_epoch == session.epoch));
        for (id, broker) in &image.brokers {
            let new_session =
                || BrokerSession { last_contact: Some(self.elapsed), ..BrokerSession::new(broker.broker_epoch) };
            if !broker.fenced {
                let session = self.brokers.entry(*id).or_insert_with(new_session);
                session.unfenced_at.get_or_insert(self.elapsed);
            }
        }
        self.elapsed
    }

    /// Records a registration at offset `at`. The session of an earlier incarnation is dropped.
    pub(crate) fn register(&mut self, broker: NodeId, epoch: BrokerEpoch, at: Offset) {
        let session = self.brokers.entry(broker).or_insert_with(|| BrokerSession::new(epoch));
        if session.epoch != epoch {
            *session = BrokerSession::new(epoch);
        }
        session.registration_offset = Some(at);
    }

    pub(crate) fn remove(&mut self, broker: NodeId) {
        self.brokers.remove(&broker);
    }

    pub(crate) fn get_mut(&mut self, broker: NodeId) -> Option<&mut BrokerSession> {
        self.brokers.get_mut(&broker)
    }

    /// Records a heartbeat, and returns the broker's session.
    pub(crate) fn touch(&mut self, broker: NodeId, epoch: BrokerEpoch) -> &mut BrokerSession {
        let session = self.brokers.entry(broker).or_insert_with(|| BrokerSession::new(epoch));
        (session.last_contact, session.has_sent_heartbeat) = (Some(self.elapsed), true);
        session
    }

    /// Returns whether the broker has an unexpired session.
    pub(crate) fn is_valid(&self, broker: NodeId) -> bool {
        let last_contact = self.brokers.get(&broker).and_then(|session| session.last_contact);
        last_contact.is_some_and(|last_contact| last_contact + self.timeout_ms >= self.elapsed)
    }

    /// Returns whether the broker's process is presumed to have ended, even if its session has not expired: it shut
    /// down cleanly, connection attempts show that it is gone, or it has missed heartbeats. The result only decides
    /// whether a new incarnation may register early; it does not fence the broker.
    pub(crate) fn has_ended(&self, broker: NodeId, heartbeat_ms: i32) -> bool {
        let Some(session) = self.brokers.get(&broker) else { return true };
        let max_silence_ms =
            if session.has_sent_heartbeat { MISSED_HEARTBEATS * i64::from(heartbeat_ms) } else { FIRST_HEARTBEAT_MS };
        let is_silent = session.last_contact.is_none_or(|last_contact| self.elapsed - last_contact > max_silence_ms);
        session.may_shut_down || session.liveness.proves_restart() || is_silent
    }

    /// Returns the time at which this controller first saw the broker's current incarnation as unfenced.
    pub(crate) fn unfenced_at(&self, broker: NodeId) -> Option<Elapsed> {
        self.brokers.get(&broker)?.unfenced_at
    }

    /// Returns whether the broker has sent a heartbeat to this active controller.
    pub(crate) fn has_sent_heartbeat(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|session| session.has_sent_heartbeat)
    }

    /// Returns true if the broker has a session, but has sent no heartbeat to this active controller.
    pub(crate) fn is_unheard(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|session| !session.has_sent_heartbeat)
    }

    /// Returns true if some other active broker has not been able to connect to `broker` since `broker` registered. If
    /// `broker` became a leader now, a follower on that other broker could not fetch from it. Always returns false once
    /// `broker` has been unfenced for [`AWAIT_PEERS_MS`].
    pub(crate) fn awaits_peers(&self, image: &Image, broker: NodeId) -> bool {
        let Some(session) = self.brokers.get(&broker) else { return false };
        if session.unfenced_at.is_some_and(|at| self.elapsed - at >= AWAIT_PEERS_MS) {
            return false;
        }
        let registered_at = session.registration_offset.unwrap_or(Offset(session.epoch.0));
        self.brokers.iter().any(|(id, peer)| {
            let Some(unreached) = &peer.unreached else { return false };
            let has_reached = peer.metadata_offset >= registered_at && !unreached.contains(&session.epoch);
            !has_reached && image.is_active(*id)
        })
    }

    /// Returns true if the broker reported in its last heartbeat that clients with OAuth tokens cannot log in to it.
    pub(crate) fn lacks_oauth_keys(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|session| session.lacks_oauth_keys)
    }

    /// Returns the shortage on the disk of a replica, if its broker has reported one.
    pub(crate) fn shortage(&self, partition: &Partition, broker: NodeId) -> Option<&Shortage> {
        self.brokers.get(&broker)?.shortages.of(partition.directory(broker))
    }

    /// Returns false if the replica, as the leader, would refuse producers for lack of space.
    pub(crate) fn has_room(&self, image: &Image, topic: TopicId, partition: &Partition, broker: NodeId) -> bool {
        let Some(shortage) = self.shortage(partition, broker) else { return true };
        image.topic_by_id(topic).is_none_or(|topic| shortage.admits(Writer::Client, &topic.name))
    }

    /// Returns the unfenced brokers whose sessions have expired.
    pub(crate) fn expired(&self, image: &Image) -> Vec<NodeId> {
        let expired = self.brokers.keys().filter(|id| !self.is_valid(**id) && image.is_unfenced(**id));
        expired.copied().collect()
    }

    /// Returns the metadata offset that a broker reported in its last heartbeat.
    pub(crate) fn metadata_offset(&self, broker: NodeId) -> Offset {
        self.brokers.get(&broker).map_or(Offset::NONE, |session| session.metadata_offset)
    }
}
