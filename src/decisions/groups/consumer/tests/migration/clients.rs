//! Models of the consumers that share a group while it changes its protocol. They follow the Java consumer, and all
//! subscribe to the topic `a`. A client reads its partitions until it has handled the response that takes them away.

use std::collections::BTreeSet;

use sorting::Collect as _;

use super::*;
use crate::consumer::embedded;

pub(super) const PARTITIONS: i32 = 4;

/// How a client takes part in rebalances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A classic member that revokes all its partitions before it rejoins. It prefers `range`.
    Eager,
    /// A classic member that keeps its partitions until an assignment leaves them out.
    Cooperative,
    /// A member that uses the consumer protocol.
    Consumer,
}

/// The next request of a classic member.
#[derive(Clone, Debug)]
enum Next {
    Join,
    /// SyncGroup, after this JoinGroup response.
    Sync(JoinGroupResult),
    Heartbeat,
}

#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) kind: Kind,
    pub(super) instance: Option<String>,
    /// The member id; empty until the coordinator has given one to a classic member.
    pub(super) member: String,
    /// The generation or the member epoch.
    epoch: i32,
    /// The partitions that the client is reading.
    pub(super) reading: BTreeSet<i32>,
    /// True if the client will rejoin after its next assignment, like one that has called `enforceRebalance`.
    pub(super) wants_rebalance: bool,
    /// True if the client has ended with a fatal error.
    pub(super) has_failed: bool,
    next: Next,
}

impl Client {
    /// Starts a client. `name` is its member id if it uses the consumer protocol.
    pub(super) fn new(kind: Kind, name: String, instance: Option<String>) -> Self {
        let is_consumer = kind == Kind::Consumer;
        Self {
            kind,
            instance,
            member: if is_consumer { name } else { String::new() },
            epoch: if is_consumer { 0 } else { -1 },
            reading: BTreeSet::new(),
            wants_rebalance: false,
            has_failed: false,
            next: Next::Join,
        }
    }

    /// Returns the client's next request.
    pub(super) fn request(&mut self, random_id: Uuid, cluster: &ClusterView) -> Request {
        let group = "g".to_owned();
        let member = self.member.clone();
        let instance = self.instance.clone();
        if self.kind == Kind::Consumer {
            let owned = owning(&member, self.epoch, &Vec::from_iter(self.reading.clone())).owned;
            let beat = ConsumerGroupHeartbeat { member_epoch: self.epoch, instance, owned, ..join(&member, &["a"]) };
            return Request::ConsumerGroupHeartbeat(Box::new(beat));
        }
        // If a SyncGroup fails or gets no response, the client rejoins.
        match std::mem::replace(&mut self.next, Next::Join) {
            Next::Join => Request::JoinGroup(self.join_request(random_id)),
            Next::Sync(joined) => Request::SyncGroup(SyncGroup {
                group,
                member,
                instance,
                generation: self.epoch,
                assignments: assign(&joined, cluster),
                protocol_type: joined.protocol_type,
                protocol_name: joined.protocol_name,
            }),
            Next::Heartbeat => {
                self.next = Next::Heartbeat;
                Request::Heartbeat(Heartbeat { group, member, instance, generation: self.epoch })
            }
        }
    }

    fn join_request(&mut self, random_id: Uuid) -> JoinGroup {
        let mut names = vec!["cooperative-sticky"];
        if self.kind == Kind::Eager {
            self.reading.clear();
            names.insert(0, "range");
        }
        // Version 2 of the subscription: the topic, no user data, the owned partitions and the generation.
        let owned = topic_of(&Vec::from_iter(self.reading.clone()));
        let metadata = [&[0, 2, 0, 0, 0, 1, 0, 1, b'a'][..], &[0xff; 4], &owned, &self.epoch.to_be_bytes()].concat();
        let protocol = |name: &str| Protocol { name: name.into(), metadata: metadata.clone().into() };
        JoinGroup {
            member: self.member.clone(),
            protocols: names.into_iter().map(protocol).collect(),
            requires_known_member: true,
            random_id,
            ..classic("c", self.instance.as_deref(), &[])
        }
    }

    /// Returns the request with which the client leaves, if it sends one. A static classic member just stops.
    pub(super) fn last_request(&self) -> Option<Request> {
        let instance = self.instance.clone();
        if self.kind == Kind::Consumer {
            let epoch = if instance.is_some() { -2 } else { -1 };
            let beat = ConsumerGroupHeartbeat { instance, ..beat(&self.member, epoch, None) };
            return Some(Request::ConsumerGroupHeartbeat(Box::new(beat)));
        }
        if instance.is_some() {
            return None;
        }
        let members = vec![MemberIdentity { member: self.member.clone(), instance, reason: None }];
        Some(Request::LeaveGroup(LeaveGroup { group: "g".into(), members }))
    }

    pub(super) fn handle(&mut self, response: Response, cluster: &ClusterView) {
        match response {
            Response::ConsumerGroupHeartbeat(Ok(result)) => {
                self.epoch = result.epoch;
                self.reading = numbers(&result.assignment.expect("a full request should get the assignment"));
            }
            Response::ConsumerGroupHeartbeat(Err(error)) => {
                let expected = [ErrorCode::FencedMemberEpoch, ErrorCode::UnreleasedInstanceId];
                assert!(expected.contains(&error.code), "{self:?} got {error:?}");
                self.epoch = 0;
                self.reading.clear();
            }
            Response::JoinGroup(joined) => self.handle_join(joined),
            Response::SyncGroup(synced) if synced.error == ErrorCode::None => {
                let assigned = numbers(&embedded::assignment(&synced.assignment, cluster).unwrap());
                let has_revoked = !self.reading.is_subset(&assigned);
                self.reading = assigned;
                if !has_revoked && !self.wants_rebalance {
                    self.next = Next::Heartbeat;
                }
                self.wants_rebalance = false;
            }
            Response::Heartbeat(ErrorCode::None) => {}
            Response::SyncGroup(SyncGroupResult { error, .. }) | Response::Heartbeat(error) => self.handle_error(error),
            other => panic!("{self:?} got {other:?}"),
        }
    }

    fn handle_join(&mut self, joined: JoinGroupResult) {
        match joined.error {
            ErrorCode::None => {
                self.member.clone_from(&joined.member);
                self.epoch = joined.generation;
                self.next = Next::Sync(joined);
            }
            ErrorCode::MemberIdRequired => self.member = joined.member,
            // A group that was loaded from its record supports only the protocol that it had selected. If that is
            // `range`, it turns a new cooperative member away.
            ErrorCode::InconsistentGroupProtocol if self.kind == Kind::Cooperative && self.reading.is_empty() => {
                self.has_failed = true;
            }
            error => self.handle_error(error),
        }
    }

    fn handle_error(&mut self, error: ErrorCode) {
        self.next = Next::Join;
        match error {
            ErrorCode::RebalanceInProgress => return,
            ErrorCode::IllegalGeneration => {}
            // A new coordinator does not know a member id that was given out during a rebalance. It fences a static
            // member with such an id, and the application starts that member again.
            ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => self.member.clear(),
            error => panic!("{self:?} got the fatal error {error}"),
        }
        self.epoch = -1;
        self.reading.clear();
    }
}

fn numbers(partitions: &Partitions) -> BTreeSet<i32> {
    partitions.values().flatten().map(|partition| partition.0).collect_set()
}

/// Computes the group leader's assignment, which deals the partitions out in turn. A partition that another member
/// reports as owned goes to nobody in this generation (KIP-429).
fn assign(joined: &JoinGroupResult, cluster: &ClusterView) -> Vec<(String, Bytes)> {
    let owned = |member: &JoinedMember| numbers(&embedded::subscription(&member.metadata, cluster).unwrap().owned);
    let owned = joined.members.iter().map(|member| (&member.member, owned(member))).collect_map();
    let mut assignments = Vec::new();
    for (turn, member) in owned.keys().enumerate() {
        let is_free = |partition: &i32| owned.iter().all(|(other, has)| other == member || !has.contains(partition));
        let share: Vec<_> = (turn as i32..PARTITIONS).step_by(owned.len()).filter(is_free).collect();
        assignments.push(((*member).clone(), assignment(&share)));
    }
    assignments
}
