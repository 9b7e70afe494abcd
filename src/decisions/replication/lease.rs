//! Decides whether a leader may acknowledge records that its followers lack (acks=1 and acks=0).
//!
//! The voters (the controllers) can replace a broker that has gone silent long before its session expires. A record
//! written with acks=1 may exist only on that broker, so such an early failover could lose records that Apache Kafka
//! would keep. Leases prevent this:
//!
//! - In its pings to the voters, a broker *claims* the topics that get such writes. The controller lets the broker lead
//!   a claimed topic until its session expires, as Kafka's controller does.
//! - A voter's answer to a ping is a *grant*: a promise not to report the broker as silent for a short time.
//! - The broker has the *lease* on a topic while two things hold. It has a current grant from the active controller.
//!   And the voters from which it has no current grant for the claim are too few to form a majority. Only with the
//!   lease does the broker acknowledge records without waiting for its followers.
//!
//! So a pause or a network partition that ends before the broker's session expires loses no records. In a longer one,
//! the grants run out and the broker stops acknowledging on its own, which limits the loss.
//!
//! For example, broker 4 leads `orders`, the voters are 1, 2 and 3, and the silence timeout is 1.25 s:
//!
//! | time | event |
//! |---|---|
//! | 0 s | The first write with acks=1 arrives. Broker 4 claims `orders`, but has no lease yet. |
//! | 0.2 s | Broker 4 sends a ping with the claim, and all voters grant it. The lease lasts until 1.2 s. |
//! | 5 s | Broker 4 sends the last ping that gets an answer, and is then cut off from all nodes. |
//! | 6 s | The lease ends. From now on, writes with acks=1 wait for the followers. |
//! | 6.25 s | The voters report the silence. Broker 4 keeps `orders`, but can lose unclaimed topics. |
//!
//! If broker 4 is back at 8 s, it still leads `orders`, and nothing is lost. If its session expires instead, only the
//! records that it acknowledged before 6 s and had not replicated are lost.

use std::collections::BTreeMap;

use model::{LeaderEpoch, NodeId, Offset, Timestamp, TopicId};

/// A claim lasts at least this long after the last write.
const CLAIM_MS: i64 = 60_000;
/// A broker with more claims than this claims all topics instead, so that its pings stay small.
const MAX_CLAIMS: usize = 256;
/// A voter that answers a ping promises not to report this broker as silent within the silence timeout. The broker
/// relies on that promise only for the timeout minus this margin. The voter measures time in ticks, so its timeout may
/// end up to this much too early.
const MARGIN_MS: i64 = 250;
const FOR_EVER: Timestamp = Timestamp(i64::MAX);
const NEVER: Timestamp = Timestamp(i64::MIN);

/// A voter's answer to a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The voter never reports silent brokers: it runs Apache Kafka, or has the detection of silence turned off.
    ReportsNoSilence,
    /// The voter considers this broker fenced.
    Fenced,
    /// The voter promises not to report this broker as silent before the timeout. If it reports the broker later, the
    /// report will list the topics that the broker has claimed for acks=1 writes.
    Grant {
        /// The voter's `ottla.broker.silence.timeout.ms`.
        timeout_ms: i64,
        /// The newest version of the claims that the voter has granted.
        version: i64,
        /// The last metadata offset that the voter has applied.
        metadata_offset: Offset,
    },
}

/// One broker's claims and grants. All times are from one monotonic clock.
#[derive(Debug, Default)]
pub struct Lease {
    claims: BTreeMap<TopicId, Claim>,
    version: i64,
    /// The voters that this broker pings. Only these voters can report it as silent.
    voters: BTreeMap<NodeId, Voter>,
    /// How many voters must report a silence before this broker can be replaced early.
    majority: usize,
    /// The active controller, with its epoch. If the broker pings this voter, a lease needs its grant, because the
    /// active controller can expire the broker's session without a majority of the voters.
    controller: Option<(LeaderEpoch, NodeId)>,
    /// True while this broker has asked the controller to fence it. It may have been fenced already without knowing, so
    /// during that time it has no lease, and does not acknowledge writes on its own.
    is_given_up: bool,
}

#[derive(Debug)]
struct Claim {
    /// The first version of the broker's claims that contains this claim.
    version: i64,
    used_at: Timestamp,
}

#[derive(Debug)]
struct Voter {
    granted_until: Timestamp,
    version: i64,
    /// A metadata offset that this broker must apply before it relies on this voter's answers again. It is set when the
    /// voter answers after its last promise (grant) had run out. During that lapse, this broker may have been replaced
    /// as a leader, and the metadata up to this offset would show that.
    awaited_offset: Option<Offset>,
}

impl Lease {
    /// Sets the voters that this broker pings. Call this before the first ping to a voter. `all` is the size of the
    /// quorum.
    pub fn set_voters(&mut self, pinged: &[NodeId], all: usize) {
        self.majority = (all / 2 + 1).max(2);
        self.voters.retain(|id, _| pinged.contains(id));
        for id in pinged {
            self.voters.entry(*id).or_insert(Voter { granted_until: NEVER, version: 0, awaited_offset: None });
        }
    }

    /// Claims a topic, and returns the time at which its lease ends. That time may be in the past.
    pub fn claim(&mut self, topic: TopicId, now: Timestamp) -> Timestamp {
        let claim = self.claims.entry(topic).or_insert_with(|| {
            self.version += 1;
            Claim { version: self.version, used_at: now }
        });
        claim.used_at = now;
        let version = claim.version;
        if self.is_given_up {
            return NEVER;
        }
        self.end_of_lease(version)
    }

    /// Records the active controller that a voter has named, unless one with a higher epoch is known.
    pub fn on_controller(&mut self, id: NodeId, epoch: LeaderEpoch) {
        if id != NodeId::NONE {
            self.controller = self.controller.max(Some((epoch, id)));
        }
    }

    /// Gives up all leases, or allows them again.
    pub fn set_given_up(&mut self, is_given_up: bool) {
        self.is_given_up = is_given_up;
    }

    /// Stops telling the voters that a topic gets acks=1 or acks=0 writes, once it has had no such write for a while.
    /// That time is a minute, or twice `replica.lag.time.max.ms` if that is longer. By then, each follower either has
    /// the last such record or has left the ISR, so an early failover cannot lose the record.
    pub fn expire_claims(&mut self, now: Timestamp, lag_max_ms: i64) {
        let before = self.claims.len();
        self.claims.retain(|_, claim| now.ms_since(claim.used_at) < CLAIM_MS.max(lag_max_ms.saturating_mul(2)));
        self.version += i64::from(self.claims.len() < before);
    }

    /// Returns the claims for a ping, and their version. The id zero stands for all topics.
    pub fn claims(&self) -> (Vec<TopicId>, i64) {
        let topics =
            if self.claims.len() > MAX_CLAIMS { vec![TopicId::ZERO] } else { self.claims.keys().copied().collect() };
        (topics, self.version)
    }

    /// Returns true if this broker stays the topic's leader until its session expires, even if its pings stop. That is
    /// so once enough voters have confirmed that the topic gets acks=1 writes. It does not matter how long ago those
    /// voters last answered.
    pub fn keeps(&self, topic: TopicId) -> bool {
        self.claims.get(&topic).is_some_and(|claim| self.end_for(claim.version) > NEVER)
    }

    /// Returns true if this broker has no lease for any topic. That means that a majority of the voters, or the active
    /// controller, have not answered its pings lately, and so may consider it silent.
    pub fn has_lapsed(&self, now: Timestamp) -> bool {
        self.end_of_lease(0) <= now
    }

    /// Applies a voter's answer to a ping that was sent at `sent_at`. `applied` is this broker's metadata offset.
    pub fn on_answer(&mut self, id: NodeId, answer: Answer, sent_at: Timestamp, now: Timestamp, applied: Offset) {
        let Some(voter) = self.voters.get_mut(&id) else { return };
        match answer {
            Answer::ReportsNoSilence => {
                *voter = Voter { granted_until: FOR_EVER, version: i64::MAX, awaited_offset: None }
            }
            Answer::Fenced => *voter = Voter { granted_until: NEVER, version: 0, awaited_offset: None },
            Answer::Grant { timeout_ms, version, metadata_offset } => {
                if voter.granted_until <= now {
                    // This broker may have been deposed meanwhile: catch up with the metadata first.
                    let awaited = *voter.awaited_offset.get_or_insert(metadata_offset);
                    if applied < awaited {
                        return;
                    }
                }
                *voter =
                    Voter { granted_until: sent_at.plus_ms(timeout_ms - MARGIN_MS), version, awaited_offset: None };
            }
        }
    }

    fn end_of_lease(&self, version: i64) -> Timestamp {
        let end = self.end_for(version);
        match self.controller.and_then(|(_, id)| self.voters.get(&id)) {
            Some(controller) => end.min(controller.granted_until),
            None => end,
        }
    }

    /// Returns the time from which a majority of the voters have no grant for this version of the claims.
    fn end_for(&self, version: i64) -> Timestamp {
        let ends = self.voters.values().map(|voter| if voter.version >= version { voter.granted_until } else { NEVER });
        let is_majority_over = |at: &Timestamp| ends.clone().filter(|end| end <= at).count() >= self.majority;
        ends.clone().filter(is_majority_over).min().unwrap_or(FOR_EVER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn topic(number: u128) -> TopicId {
        TopicId::from_bytes(number.to_be_bytes())
    }

    fn lease(pinged: usize) -> Lease {
        let mut lease = Lease::default();
        lease.set_voters(&VOTERS[..pinged], 3);
        lease
    }

    fn grant(lease: &mut Lease, voter: i32, at: i64, applied: i64) {
        let answer = Answer::Grant { timeout_ms: 1_250, version: lease.claims().1, metadata_offset: Offset(at) };
        lease.on_answer(NodeId(voter), answer, Timestamp(at), Timestamp(at + 50), Offset(applied));
    }

    #[test]
    fn a_lease_lasts_while_the_other_voters_are_no_majority() {
        // The controller on a broker's own node never reports that broker as silent.
        for (pinged, after_one, after_two) in [(3, NEVER, 1_000), (2, Timestamp(1_000), 1_100)] {
            let mut lease = lease(pinged);
            assert_eq!(lease.claim(topic(1), Timestamp(0)), NEVER);
            grant(&mut lease, 1, 0, 0);
            assert_eq!(lease.claim(topic(1), Timestamp(0)), after_one);
            grant(&mut lease, 2, 100, 100);
            assert_eq!(lease.claim(topic(1), Timestamp(0)), Timestamp(after_two));
            assert_eq!(lease.claim(topic(2), Timestamp(0)), NEVER, "no voter knows of this claim");
            assert!(lease.keeps(topic(1)) && !lease.keeps(topic(2)));
            assert!(!lease.has_lapsed(Timestamp(after_two - 1)) && lease.has_lapsed(Timestamp(after_two)));
        }
    }

    #[test]
    fn a_lease_ends_with_the_grant_of_the_active_controller_or_when_it_is_given_up() {
        let mut lease = lease(2);
        lease.claim(topic(1), Timestamp(0));
        grant(&mut lease, 1, 0, 0);
        grant(&mut lease, 2, 500, 500);
        for (controller, epoch, end) in [(1, 5, 1_000), (2, 4, 1_000), (-1, 6, 1_000), (3, 6, 1_500)] {
            lease.on_controller(NodeId(controller), LeaderEpoch(epoch));
            assert_eq!(lease.claim(topic(1), Timestamp(0)), Timestamp(end));
            assert!(!lease.has_lapsed(Timestamp(end - 1)) && lease.has_lapsed(Timestamp(end)));
        }
        lease.set_given_up(true);
        assert_eq!(lease.claim(topic(1), Timestamp(0)), NEVER);
    }

    #[test]
    fn no_lease_is_needed_if_no_voter_reports_silence() {
        assert_eq!(lease(0).claim(topic(1), Timestamp(0)), FOR_EVER);
        let mut lease = lease(3);
        for voter in &VOTERS[..2] {
            lease.on_answer(*voter, Answer::ReportsNoSilence, Timestamp(0), Timestamp(0), Offset(0));
        }
        assert_eq!(lease.claim(topic(1), Timestamp(0)), FOR_EVER);
    }

    #[test]
    fn after_a_lapse_a_grant_waits_for_the_metadata_of_the_first_answer() {
        let mut lease = lease(2);
        for (at, applied, is_granted) in [(0, 0, true), (900, 0, true), (3_000, 2_999, false), (3_200, 3_000, true)] {
            grant(&mut lease, 1, at, applied);
            assert_eq!(!lease.has_lapsed(Timestamp(at + 999)), is_granted, "at {at}");
        }
        lease.on_answer(NodeId(1), Answer::Fenced, Timestamp(3_400), Timestamp(3_400), Offset(3_400));
        assert!(lease.has_lapsed(Timestamp(3_400)));
    }

    #[test]
    fn claims_are_bounded_and_end() {
        let mut lease = lease(3);
        for number in 1..=300 {
            lease.claim(topic(number), Timestamp(number as i64));
        }
        assert_eq!(lease.claims(), (vec![TopicId::ZERO], 300));
        lease.expire_claims(Timestamp(CLAIM_MS + 999), CLAIM_MS);
        lease.expire_claims(Timestamp(CLAIM_MS + 299), 10_000);
        assert_eq!(lease.claims(), (vec![topic(300)], 301));
    }
}
