//! Decides whether a leader may acknowledge records that its followers lack (acks=1 and acks=0).
//!
//! Most voters together can depose a silent broker long before its session expires. So a broker *claims*, in its pings,
//! the topics that get such writes, and the controller leaves it their leadership for the whole session, as Apache
//! Kafka's does. Each answer is a short *grant*. The broker has the lease of a topic while the voters that have not
//! granted its claim are too few to depose it.
//!
//! The claim keeps a pause or a cut within the session from losing anything. The end of the grants bounds the loss in a
//! longer one.

use std::collections::BTreeMap;

use model::{LeaderEpoch, NodeId, Offset, Timestamp, TopicId};

/// A claim lasts at least this long after the last write.
const CLAIM_MS: i64 = 60_000;
/// With more, a broker claims all topics, so that its pings stay small.
const MAX_CLAIMS: usize = 256;
/// A voter counts silence in ticks, and may begin this much too early.
const MARGIN_MS: i64 = 250;
const FOR_EVER: Timestamp = Timestamp(i64::MAX);
const NEVER: Timestamp = Timestamp(i64::MIN);

/// A voter's answer to a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It reports no silence: it runs Apache Kafka, or has the detector off.
    NoWitness,
    /// It takes this broker for fenced.
    Fenced,
    /// It reports no silence below the timeout, and reports the claims with any.
    Grant {
        /// Its `ottla.broker.silence.timeout.ms`.
        timeout_ms: i64,
        /// The newest version of the claims that it honours.
        version: i64,
        /// The last metadata offset that it has applied.
        metadata_offset: Offset,
    },
}

/// One broker's claims and grants. All times are from one monotonic clock.
#[derive(Debug, Default)]
pub struct Lease {
    claims: BTreeMap<TopicId, Claim>,
    version: i64,
    /// The voters that this broker pings. No other can miss its pings.
    voters: BTreeMap<NodeId, Voter>,
    /// How many of them must agree to depose it.
    majority: usize,
    /// The active controller. It needs no other voter to let the session expire.
    controller: Option<(LeaderEpoch, NodeId)>,
    /// True while this broker may be fenced at its own wish, and not know it yet.
    is_given_up: bool,
}

#[derive(Debug)]
struct Claim {
    /// The first version that has it.
    version: i64,
    used_at: Timestamp,
}

#[derive(Debug)]
struct Voter {
    granted_until: Timestamp,
    version: i64,
    /// The broker may have been deposed while it had no grant. It gets the next one when its metadata would show that.
    awaited_offset: Option<Offset>,
}

impl Lease {
    /// Call this before the first ping to a voter. `all` is the size of the quorum.
    pub fn set_voters(&mut self, pinged: &[NodeId], all: usize) {
        self.majority = (all / 2 + 1).max(2);
        self.voters.retain(|id, _| pinged.contains(id));
        for id in pinged {
            self.voters.entry(*id).or_insert(Voter { granted_until: NEVER, version: 0, awaited_offset: None });
        }
    }

    /// Claims a topic, and returns the end of its lease, which may have passed.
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

    /// Takes the active controller that a voter has named.
    pub fn on_controller(&mut self, id: NodeId, epoch: LeaderEpoch) {
        if id != NodeId::NONE {
            self.controller = self.controller.max(Some((epoch, id)));
        }
    }

    /// Gives all leases up, or takes them again.
    pub fn set_given_up(&mut self, is_given_up: bool) {
        self.is_given_up = is_given_up;
    }

    /// Ends the claims whose last record each follower has, unless `replica.lag.time.max.ms` has taken it out of the ISR.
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

    /// Returns true if enough voters have once granted the claim of a topic, so that this broker keeps it for a session.
    pub fn keeps(&self, topic: TopicId) -> bool {
        self.claims.get(&topic).is_some_and(|claim| self.end_for(claim.version) > NEVER)
    }

    /// Returns true if no topic has a lease: most voters, or the active controller, may have stopped hearing this broker.
    pub fn has_lapsed(&self, now: Timestamp) -> bool {
        self.end_of_lease(0) <= now
    }

    /// Takes the answer to a ping that was sent at `sent_at`. `applied` is this broker's metadata offset.
    pub fn on_answer(&mut self, id: NodeId, answer: Answer, sent_at: Timestamp, now: Timestamp, applied: Offset) {
        let Some(voter) = self.voters.get_mut(&id) else { return };
        match answer {
            Answer::NoWitness => *voter = Voter { granted_until: FOR_EVER, version: i64::MAX, awaited_offset: None },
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
        // The controller on a broker's own node is never a witness.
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
    fn no_lease_is_needed_without_witnesses() {
        assert_eq!(lease(0).claim(topic(1), Timestamp(0)), FOR_EVER);
        let mut lease = lease(3);
        for voter in &VOTERS[..2] {
            lease.on_answer(*voter, Answer::NoWitness, Timestamp(0), Timestamp(0), Offset(0));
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
