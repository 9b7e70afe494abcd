//! The other voters: their connections and replication state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::clock::{self, Instant};
use host::sync::Mutex;
use model::{ClusterId, NodeId, Timestamp};
use sorting::{Collect as _, Order as _};
use tokio::sync::RwLock;

use super::contact::Contact;
use super::link_stats::{self, LinkStats};
use super::roster::Roster;
use super::{Envelope, Message};
use crate::files::control::Voter;
use crate::files::entry::LogId;
use crate::files::position::{OffsetAndEpoch, synthetic_position};
use crate::files::voter_set::{ReplicaKey, VoterSet};
use crate::settings::{ElectionConfig, QuorumConfig};
use crate::voter::transport::{Channel, Transport};

/// This voter's identity, and its view of the other voters.
pub(crate) struct Peers {
    pub(crate) cluster: ClusterId,
    pub(crate) me: NodeId,
    pub(crate) roster: Roster,
    pub(crate) election: ElectionConfig,
    pub(super) auto_join: bool,
    /// Keeps the journal from changing during an election decision. It is held for reading while a leader's entries or
    /// snapshot are passed to openraft, because they may change the voters. It is held for writing while an election
    /// starts, and while this voter itself compares a candidate's log with its own before voting (see `ranking.rs`).
    pub(super) log_access: RwLock<()>,
    state: Mutex<PeerState>,
}

#[derive(Default)]
struct PeerState {
    followers: BTreeMap<ReplicaKey, FollowerState>,
    /// The time when this voter last became the leader.
    leads_since: Option<Instant>,
    leader: LeaderContact,
    /// Voters whose process seems to have ended. A voter is removed from the set when it next sends a message as the
    /// leader.
    gone: BTreeSet<NodeId>,
    /// A term, and the voters that voted for this node in that term.
    granted: (u64, BTreeSet<NodeId>),
    links: BTreeMap<ReplicaKey, LinkStats>,
    contacts: BTreeMap<ReplicaKey, Contact>,
    /// The lowest entry that a leader has reported as committed in its own term, since this voter started.
    first_commit: Option<LogId>,
}

/// The last contact with the leader.
#[derive(Default)]
struct LeaderContact {
    key: Option<ReplicaKey>,
    term: u64,
    at: Option<Instant>,
    /// The longest recent gap between the leader's messages. It decays by 1/16 with each message.
    pause_ms: u64,
    /// Number of the leader's messages that are being processed.
    in_progress: usize,
    /// The time since which this voter has lacked committed entries, without receiving any entry.
    starved_since: Option<Instant>,
}

/// Replication state of a follower, on the leader (`LeaderState.ReplicaState`).
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerState {
    /// Send time of the latest request that the follower responded to.
    pub(crate) at: Instant,
    /// Wall-clock time of its latest response. DescribeQuorum reports this as the last fetch time.
    pub(crate) fetched: Timestamp,
    /// The last time it had the leader's whole log.
    pub(crate) caught_up: Option<Timestamp>,
    /// The last entry that is known to be on its disk.
    pub(crate) matched: Option<LogId>,
}

/// Held while a message from the leader is being processed. The leader timeout is suspended meanwhile, so that a slow
/// disk on this voter does not trigger an election.
pub(crate) struct LeaderMessageGuard<'a>(&'a Peers);

impl Drop for LeaderMessageGuard<'_> {
    fn drop(&mut self) {
        let contact = &mut self.0.state.lock().leader;
        contact.in_progress -= 1;
        contact.at = Some(clock::monotonic());
    }
}

impl Peers {
    pub(crate) fn new(cluster: ClusterId, own: Voter, config: &QuorumConfig, transport: Arc<dyn Transport>) -> Self {
        Self {
            cluster,
            me: own.id,
            roster: Roster::new(own, transport),
            election: config.election.clone(),
            auto_join: config.auto_join,
            log_access: RwLock::default(),
            state: Mutex::default(),
        }
    }

    /// Adopts the voters of openraft's membership.
    pub(crate) fn set_voters(&self, voters: VoterSet) {
        let before = self.roster.voters();
        let mut state = self.state.lock();
        // A voter whose directory id is recorded for the first time is still the same follower.
        for (old, new) in voters.keys.iter().filter_map(|new| Some((before.find(*new)?, *new))) {
            if let Some(follower) = state.followers.remove(&old) {
                state.followers.insert(new, follower);
            }
        }
        state.contacts.retain(|key, _| voters.keys.contains(key));
        self.roster.set_voters(voters);
    }

    /// Sends a request to another voter, and waits up to `timeout` milliseconds for the response.
    pub(crate) async fn request(&self, target: ReplicaKey, message: &Message, timeout: u64) -> io::Result<Message> {
        let channel = message.channel();
        let sent_at = clock::monotonic();
        let mut response = self.exchange(target, message, timeout).await;
        // The response may say that the responder has voted for this node in a later term. That is possible if this
        // node asked for the vote, and then lost its disk. openraft would wrongly conclude that this node is now a
        // candidate or the leader in that term. So remove the node id from the vote, and pass on only the term.
        if let Some(vote) = response.as_mut().ok().and_then(Message::responder_vote)
            && vote.leader_id.voted_for == Some(super::raft_id(self.me))
            && Some(vote.leader_id.term) > message.term()
        {
            (vote.leader_id.voted_for, vote.committed) = (None, false);
        }
        if channel == Channel::Control {
            let mut state = self.state.lock();
            let link = state.links.entry(target).or_default();
            match &response {
                Ok(_) => link.on_response(sent_at.elapsed_ms()),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => link.on_timeout(timeout),
                Err(_) => {}
            }
        }
        response
    }

    /// Sends a probe or a request to compare logs. The timeout is long and fixed, instead of adapted to the link's
    /// speed, so that a slow response is not mistaken for a failure.
    pub(crate) async fn inquire(&self, target: ReplicaKey, message: &Message) -> io::Result<Message> {
        self.exchange(target, message, self.inquiry_ms()).await
    }

    /// Probes a controller. Returns the end of its log if its journal has only a synthetic entry.
    pub(super) async fn end_of_restarted_journal(&self, target: ReplicaKey) -> io::Result<Option<OffsetAndEpoch>> {
        match self.inquire(target, &Message::Probe).await? {
            Message::ProbeResponse { last: Some(last), .. } => Ok(synthetic_position(last)),
            _ => Ok(None),
        }
    }

    pub(super) fn inquiry_ms(&self) -> u64 {
        self.election.request_timeout_ms.max(self.election.leader_timeout_ms(u64::MAX))
    }

    /// Reads or updates what is known about working with another voter.
    pub(crate) fn contact<T>(&self, node: ReplicaKey, access: impl FnOnce(&mut Contact) -> T) -> T {
        access(self.state.lock().contacts.entry(node).or_default())
    }

    /// Returns true if this voter must neither follow nor elect `node`.
    pub(crate) fn refuses(&self, node: ReplicaKey) -> bool {
        self.contact(node, |contact| contact.is_refused())
    }

    /// Returns true if a voter without a log may become the leader, and so found a new cluster. That requires that
    /// every other voter has been probed, and that none has reported any records.
    pub(crate) fn may_found_cluster(&self) -> bool {
        !self.others().any(|node| self.contact(node, |contact| contact.may_have_records()))
    }

    /// Encodes a message to another voter.
    pub(crate) fn encode(&self, to: NodeId, message: &Message) -> Bytes {
        let directory = self.roster.own.directory_id;
        message.encode(&Envelope { cluster: self.cluster.clone(), from: self.me, directory, to })
    }

    /// Sends a message to `target`, and returns the response. A response from a different directory id is an error, so
    /// that the vote or the log of a new disk never counts for the voter that the disk replaces.
    async fn exchange(&self, target: ReplicaKey, message: &Message, timeout: u64) -> io::Result<Message> {
        // Send no Raft messages to a voter whose disk was replaced. The node with the new disk already gets the log as
        // an observer, and two transfers to the same node would keep restarting each other.
        if message.term().is_some() && self.contact(target, |contact| contact.is_replaced) {
            return Err(invalid("it has another directory".to_owned()));
        }
        let (envelope, response) = self.call(&*self.roster.route(target), target.id, message, timeout).await?;
        if envelope.from != target.id || envelope.to != self.me {
            return Err(invalid(format!("node {} responds at its address", envelope.from)));
        }
        let is_replaced = !target.covers(ReplicaKey { id: envelope.from, directory: envelope.directory });
        self.contact(target, |contact| contact.is_replaced = is_replaced);
        if is_replaced {
            return Err(invalid(format!(
                "it has the directory id {}, not {}: remove the voter, and add it again",
                envelope.directory, target.directory
            )));
        }
        self.contact(target, Contact::on_response);
        Ok(response)
    }

    /// Returns the response of whichever controller of this cluster `route` leads to.
    pub(super) async fn call(
        &self,
        route: &dyn Transport,
        to: NodeId,
        message: &Message,
        timeout: u64,
    ) -> io::Result<(Envelope, Message)> {
        let channel = message.channel();
        let call = route.call(to, channel, self.encode(to, message));
        let response = host::task::timeout(Duration::from_millis(timeout), call).await;
        let response = response.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        let (envelope, message) = Message::decode(&response).map_err(|e| invalid(e.to_string()))?;
        let is_other_node = to != NodeId::NONE && envelope.from != to;
        if is_other_node || envelope.cluster != self.cluster {
            route.reconnect(to, channel);
        }
        if envelope.cluster != self.cluster {
            let (theirs, own) = (envelope.cluster, &self.cluster);
            return Err(invalid(format!("it has the cluster id {theirs}, and this node has {own}")));
        }
        Ok((envelope, message))
    }

    /// Returns the measurements of the link to another voter.
    pub(crate) fn link(&self, target: ReplicaKey) -> LinkStats {
        self.state.lock().links.get(&target).copied().unwrap_or_default()
    }

    /// Updates the measurements after a transfer to another voter.
    pub(crate) fn update_link(&self, target: ReplicaKey, update: impl FnOnce(&mut LinkStats)) {
        update(self.state.lock().links.entry(target).or_default());
    }

    /// Returns the timeout of a request that carries no log data, such as a heartbeat.
    pub(crate) fn timeout_ms(&self, target: ReplicaKey) -> u64 {
        self.link(target).timeout_ms(self.election.request_timeout_ms)
    }

    /// Returns the timeout of a transfer of `bytes`, including the other voter's disk write.
    pub(crate) fn transfer_ms(&self, bytes: usize) -> u64 {
        self.election.request_timeout_ms.saturating_add(link_stats::transfer_ms(bytes))
    }

    /// Returns the timeout of a vote request.
    pub(crate) fn vote_ms(&self, target: ReplicaKey) -> u64 {
        self.link(target).timeout_ms(self.election.longest_vote_ms())
    }

    /// Returns how long to wait for the votes of a majority.
    pub(crate) fn votes_ms(&self) -> u64 {
        self.for_majority(|link| link.timeout_ms(self.election.longest_vote_ms()))
    }

    /// Returns the time span over which the voters' election timers are staggered. The span grows with the round-trip
    /// time, so that one candidate's request can arrive before the next voter's timer fires.
    pub(crate) fn spread_ms(&self) -> u64 {
        self.election.spread_ms(self.for_majority(|link| link.round_trip_ms()))
    }

    /// Returns the time needed to hear from a majority. `response_ms` estimates a peer's response time from its link.
    /// This voter counts toward the majority.
    fn for_majority(&self, response_ms: impl Fn(LinkStats) -> u64) -> u64 {
        let mut times: Vec<u64> = self.others().map(|node| response_ms(self.link(node))).collect();
        times.order();
        times.get(self.majority().saturating_sub(2)).copied().unwrap_or(0)
    }

    /// Returns the size of a majority.
    pub(crate) fn majority(&self) -> usize {
        self.roster.voters().keys.len() / 2 + 1
    }

    /// Returns the voters of all other nodes.
    pub(crate) fn others(&self) -> impl Iterator<Item = ReplicaKey> {
        self.roster.voters().keys.clone().into_iter().filter(|key| key.id != self.me)
    }

    /// Records the arrival of a leader's message. The leader timeout is suspended until the guard is dropped.
    pub(crate) fn on_leader_message(&self, leader: ReplicaKey, term: u64) -> LeaderMessageGuard<'_> {
        let now = clock::monotonic();
        let mut state = self.state.lock();
        state.gone.remove(&leader.id);
        let contact = &mut state.leader;
        let pause = match contact.at {
            Some(at) if contact.term == term && contact.in_progress == 0 => now.ms_since(at),
            _ => 0,
        };
        let before = if contact.term == term { contact.pause_ms } else { 0 };
        contact.pause_ms = pause.max(before - before.div_ceil(16));
        (contact.key, contact.term, contact.at) = (Some(leader), term, Some(now));
        contact.in_progress += 1;
        LeaderMessageGuard(self)
    }

    /// Returns how long the leader may be silent before an election starts. The timeout grows with the longest recent
    /// gap between the leader's messages.
    pub(crate) fn leader_timeout_ms(&self) -> u64 {
        self.election.leader_timeout_ms(self.state.lock().leader.pause_ms)
    }

    /// Records that a voter's process seems to have ended. Returns true if that was not known yet.
    pub(crate) fn note_gone(&self, node: NodeId) -> bool {
        self.state.lock().gone.insert(node)
    }

    /// Returns true if a voter's process seems to have ended, and the voter has not been leader since.
    pub(crate) fn is_gone(&self, node: NodeId) -> bool {
        self.state.lock().gone.contains(&node)
    }

    /// Returns the time of the last message from a leader; `None` if there has been none since startup.
    pub(crate) fn last_leader_message(&self) -> Option<Instant> {
        let contact = &self.state.lock().leader;
        if contact.in_progress > 0 { Some(clock::monotonic()) } else { contact.at }
    }

    /// Returns true if a leader has sent a message within `controller.quorum.fetch.timeout.ms`.
    pub(crate) fn hears_leader(&self) -> bool {
        self.last_leader_message().is_some_and(|at| at.elapsed_ms() < self.election.leader_timeout_ms(u64::MAX))
    }

    /// Returns the leader whose messages arrive.
    pub(crate) fn leader(&self) -> Option<ReplicaKey> {
        let leader = self.state.lock().leader.key;
        leader.filter(|_| self.hears_leader())
    }

    /// Records whether this voter is *starved*: the leader's latest request shows that this voter lacks committed
    /// entries, but the request carries no entries.
    pub(crate) fn note_starved(&self, is_starved: bool) {
        let since = &mut self.state.lock().leader.starved_since;
        *since = is_starved.then(|| since.unwrap_or_else(clock::monotonic));
    }

    /// Returns true if a leader keeps this voter's log up to date, or is bringing it up to date. This stays true for a
    /// while after committed entries have stopped arriving, because the leader may be writing a snapshot to send.
    pub(crate) fn is_supplied(&self) -> bool {
        let starved_since = self.state.lock().leader.starved_since;
        let limit_ms = self.election.leader_timeout_ms(u64::MAX).saturating_mul(3);
        self.hears_leader() && starved_since.is_none_or(|since| since.elapsed_ms() < limit_ms)
    }

    /// Records that the leader has committed the entry `id` in its own term, which also commits all entries of earlier
    /// terms. This voter counts as caught up once it has applied the earliest entry that was recorded here.
    pub(crate) fn note_commit(&self, id: LogId) {
        let first = &mut self.state.lock().first_commit;
        *first = Some(first.map_or(id, |first| first.min(id)));
    }

    /// Returns true if `applied` includes everything that was committed when this voter first heard of a commit.
    pub(crate) fn is_caught_up(&self, applied: Option<LogId>) -> bool {
        self.state.lock().first_commit.is_some_and(|id| applied >= Some(id))
    }

    /// Records that a follower's journal ends at `last`, even if the follower has acknowledged more before.
    pub(crate) fn limit_matched(&self, node: ReplicaKey, last: Option<LogId>) {
        self.state.lock().followers.entry(node).and_modify(|follower| follower.matched = follower.matched.min(last));
    }

    /// Returns true if this leader and the followers that are in contact form a majority, not counting `absent`.
    pub(crate) fn has_majority_without(&self, absent: ReplicaKey) -> bool {
        self.others().filter(|node| *node != absent && self.is_in_contact(*node)).count() + 1 >= self.majority()
    }

    /// Returns true if a follower or an observer has responded to this leader a moment ago.
    pub(crate) fn is_in_contact(&self, node: ReplicaKey) -> bool {
        let window = self.election.leader_timeout_ms(0).saturating_add(self.link(node).round_trip_ms());
        self.follower(node).is_some_and(|follower| follower.at.elapsed_ms() < window)
    }

    /// Returns a follower's state; `None` if it has not responded in this term.
    pub(crate) fn follower(&self, node: ReplicaKey) -> Option<FollowerState> {
        self.state.lock().followers.get(&node).copied()
    }

    /// Resets the followers' state, because this voter leads a new term.
    pub(crate) fn begin_term(&self) {
        let mut state = self.state.lock();
        state.followers.clear();
        state.leads_since = Some(clock::monotonic());
    }

    /// Returns true if a majority, including this voter, responded within the last `window` milliseconds. Also returns
    /// true if this voter became the leader within that window.
    pub(crate) fn majority_within(&self, now: Instant, window: u64) -> bool {
        let state = self.state.lock();
        let fresh = |node: &ReplicaKey| state.followers.get(node).is_some_and(|one| now.ms_since(one.at) < window);
        state.leads_since.is_some_and(|since| now.ms_since(since) < window)
            || self.others().filter(fresh).count() + 1 >= self.majority()
    }

    /// Returns how long a leader may go without responses from a majority and still remain the active controller.
    pub(crate) fn majority_ms(&self) -> u64 {
        self.election.majority_ms(self.for_majority(|link| link.round_trip_ms()))
    }

    /// Returns the voters that are known to have voted for this one in a term.
    pub(crate) fn granted(&self, term: u64) -> Vec<NodeId> {
        let state = self.state.lock();
        let others = state.granted.1.iter().copied().filter(|_| state.granted.0 == term);
        others.chain([self.me]).collect_set().into_iter().collect()
    }

    /// Records the vote of another voter for this one.
    pub(crate) fn note_grant(&self, term: u64, by: NodeId) {
        let mut state = self.state.lock();
        if state.granted.0 != term {
            state.granted = (term, BTreeSet::new());
        }
        state.granted.1.insert(by);
    }

    /// Records a follower's response to a request that was sent at `at`. `matched` is the last entry that the response
    /// acknowledges, and `leader_last` was the leader's last entry when the request was sent.
    pub(crate) fn note_response(
        &self,
        node: ReplicaKey,
        at: Instant,
        matched: Option<LogId>,
        leader_last: Option<LogId>,
    ) {
        let fetched = clock::now();
        let mut state = self.state.lock();
        let before = state.followers.get(&node).copied();
        let matched = matched.max(before.and_then(|one| one.matched));
        let caught_up = if matched >= leader_last { Some(fetched) } else { before.and_then(|one| one.caught_up) };
        let at = before.map_or(at, |one| one.at.max(at));
        state.followers.insert(node, FollowerState { at, fetched, caught_up, matched });
    }
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
