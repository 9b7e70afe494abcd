//! Members randomly join, change subscriptions, drop out and rejoin. Invariants are checked after every step.

use std::collections::{BTreeMap, BTreeSet};

use model::PartitionIndex;
use proptest::prelude::*;

use super::super::partitions::each;
use super::*;
use crate::modern::GroupMember;

/// The state of a client: its member id, its epoch and its partitions.
#[derive(Clone, Debug)]
struct KnownMember {
    id: String,
    epoch: i32,
    owned: Partitions,
}

/// The number of simulated clients, each in its own slot. Slots 0 to 2 are dynamic members, 3 to 5 static ones. A
/// client that drops out returns as a new incarnation, with a new member id.
const SLOTS: u8 = 6;

struct Members {
    kit: Kit,
    known: BTreeMap<u8, KnownMember>,
    /// How many member ids each slot has used so far.
    incarnations: BTreeMap<u8, u32>,
    epoch: i32,
    member_epochs: BTreeMap<String, i32>,
    /// The state replayed from the records.
    replayed: State,
}

impl Members {
    fn new() -> Self {
        let (known, incarnations) = (BTreeMap::new(), BTreeMap::new());
        Self {
            kit: Kit::new(),
            known,
            incarnations,
            epoch: 0,
            member_epochs: BTreeMap::new(),
            replayed: State::default(),
        }
    }

    fn named(slot: u8, beat: ConsumerGroupHeartbeat) -> ConsumerGroupHeartbeat {
        let instance = (slot >= 3).then(|| format!("i{slot}"));
        ConsumerGroupHeartbeat { instance, ..beat }
    }

    /// Makes the member in `slot` send one heartbeat. `action` selects the kind of heartbeat.
    fn act(&mut self, slot: u8, action: u8) {
        let Some(known) = self.known.get(&slot).cloned() else { return self.join_anew(slot, action) };
        let KnownMember { id, epoch, owned } = known;
        let request = match action {
            0 => beat(&id, -1, None),
            // A static member leaves temporarily; a dynamic one rejoins without its partitions.
            1 if slot >= 3 => beat(&id, -2, None),
            1 => join(&id, &["a", "b"]),
            2 => {
                let topics = Some(vec![TopicName::from(["a", "b"][usize::from(slot) % 2])]);
                ConsumerGroupHeartbeat { topics, regex: Some(String::new()), ..beat(&id, epoch, Some(owned)) }
            }
            3 => {
                let (topics, regex) = (Some(vec![]), Some(["a|b", "b.*", "nothing"][usize::from(slot) % 3].into()));
                ConsumerGroupHeartbeat { topics, regex, ..beat(&id, epoch, Some(owned)) }
            }
            // Simulate a lost response.
            4 => {
                drop(self.send(slot, beat(&id, epoch, Some(owned))));
                return;
            }
            // Another client claims the instance id of a static member.
            5 if slot >= 3 => {
                let response = self.send(slot, beat("stranger", epoch, None));
                // Accept UNKNOWN_MEMBER_ID too: the static member may have been removed from the group, and then its
                // instance id is unknown.
                let code = response.map(|response| response.map(|_| ()).map_err(|it| it.code));
                let is_fenced = matches!(code, Some(Err(ErrorCode::FencedInstanceId | ErrorCode::UnknownMemberId)));
                assert!(is_fenced, "a second client with the same instance id should be rejected: {code:?}");
                return;
            }
            _ => beat(&id, epoch, Some(owned)),
        };
        if let Some(response) = self.send(slot, request) {
            self.on_response(slot, &id, response);
        }
    }

    fn join_anew(&mut self, slot: u8, action: u8) {
        let incarnation = self.incarnations.entry(slot).or_default();
        *incarnation += 1;
        let id = format!("m{slot}-{incarnation}");
        let request = match action {
            3 => ConsumerGroupHeartbeat { topics: None, regex: Some("a|b".into()), ..join(&id, &[]) },
            _ => join(&id, [&["a"][..], &["b"], &["a", "b"]][usize::from(action) % 3]),
        };
        if let Some(response) = self.send(slot, request) {
            self.on_response(slot, &id, response);
        }
    }

    /// Sends a request. Returns the response; `None` if the log rejected the records.
    fn send(
        &mut self,
        slot: u8,
        request: ConsumerGroupHeartbeat,
    ) -> Option<Result<ConsumerGroupHeartbeatResult, ApiError>> {
        let request = Request::ConsumerGroupHeartbeat(Box::new(Self::named(slot, request)));
        match self.kit.event(Event::Request { to: Token(1), request }).pop() {
            Some((_, Response::ConsumerGroupHeartbeat(response))) => Some(response),
            Some(other) => panic!("expected a ConsumerGroupHeartbeat response, got {other:?}"),
            None => None,
        }
    }

    fn on_response(&mut self, slot: u8, id: &str, response: Result<ConsumerGroupHeartbeatResult, ApiError>) {
        match response {
            Ok(result) if result.epoch < 0 => drop(self.known.remove(&slot)),
            Ok(result) => {
                let had = self.known.remove(&slot).map(|it| it.owned).unwrap_or_default();
                let owned = result.assignment.unwrap_or(had);
                self.known.insert(slot, KnownMember { id: id.into(), epoch: result.epoch, owned });
            }
            Err(_) => drop(self.known.remove(&slot)),
        }
    }

    /// Checks the invariants: each partition has at most one owner, epochs never decrease, instance ids are unique,
    /// and replaying the records restores the state.
    fn check(&mut self) {
        for record in self.kit.records.drain(..) {
            Groups::replay(&mut self.replayed, &record);
        }
        assert_eq!(self.replayed, *self.kit.shard.latest());
        let Some(group) = self.kit.group() else { return };
        assert!(group.epoch >= self.epoch && group.assignment_epoch <= group.epoch, "{group:?}");
        self.epoch = group.epoch;
        let (mut owned, mut instance_ids) = (BTreeSet::<(_, PartitionIndex)>::new(), BTreeSet::new());
        for member in group.members() {
            for partition in each(&member.assigned).chain(each(&member.revoking)) {
                assert!(owned.insert(partition), "{partition:?} should have only one owner");
                assert!(
                    group.is_owned(partition.0, partition.1),
                    "{partition:?} should be in the index of owned partitions"
                );
            }
            if let Some(instance) = &member.instance {
                assert!(instance_ids.insert(instance.clone()), "only one member should have instance id {instance}");
                assert_eq!(group.static_member(instance).map(|it| &it.id), Some(&member.id));
            }
            assert!(member.epoch <= group.epoch, "{member:?}");
            if member.epoch > 0 {
                let last = self.member_epochs.entry(member.id.to_string()).or_default();
                assert!(member.epoch >= *last, "the epoch of {member:?} should not fall below {last}");
                *last = member.epoch;
            }
        }
        for (regex, count) in group.regex_subscribers() {
            let members = group.members().filter(|it| it.regex.as_ref() == Some(regex)).count();
            assert_eq!(members, *count, "the subscriber count of {regex} should match the members");
        }
        for (regex, _) in group.resolved_regexes() {
            assert!(group.regex_subscribers().contains_key(regex), "{regex} should have a subscriber");
        }
    }
}

/// A fault injected before a step.
#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    /// The log rejects the next append.
    RejectedAppend,
    /// Another broker becomes the coordinator.
    Moved,
    /// The wall clock jumps by this many milliseconds.
    Clock(i64),
}

fn step() -> impl Strategy<Value = (u8, u8, i64, Fault)> {
    let fault = prop_oneof![
        12 => Just(Fault::None),
        3 => Just(Fault::RejectedAppend),
        1 => Just(Fault::Moved),
        1 => (-700_000_000..700_000_000i64).prop_map(Fault::Clock),
    ];
    (0..SLOTS, 0..10u8, 0..4_000i64, fault)
}

proptest! {
    #![proptest_config(seed::cases(seed::short_or_long(16, 64)))]

    #[test]
    fn partitions_have_one_owner_and_members_reach_their_targets(steps in proptest::collection::vec(step(), 1..80)) {
        let mut members = Members::new();
        for (slot, action, pause, fault) in steps {
            members.kit.now += pause;
            match fault {
                Fault::None => {}
                Fault::RejectedAppend => members.kit.rejects = true,
                Fault::Moved => members.kit.move_coordinator(Settings::default()),
                Fault::Clock(ms) => members.kit.wall += ms,
            }
            members.kit.event(Event::Tick);
            members.act(slot, action);
            members.check();
        }
        members.kit.rejects = false;
        // Send heartbeats for a minute: long enough for every member to reach its target assignment, and for the
        // sessions of static members that left temporarily to expire.
        for _ in 0..60 {
            members.kit.now += 1_000;
            members.kit.event(Event::Tick);
            for slot in 0..SLOTS {
                if members.known.contains_key(&slot) {
                    members.act(slot, 9);
                    members.check();
                }
            }
        }
        if let Some(group) = members.kit.group() {
            prop_assert!(group.members().all(|it| it.is_reconciled_to(group.assignment_epoch)), "{group:?}");
            prop_assert_eq!(group.len(), members.known.len());
            for name in group.topics().keys() {
                let topic = members.kit.cluster.topic(name).unwrap();
                for partition in 0..topic.partitions() {
                    prop_assert!(group.is_owned(topic.id, PartitionIndex(partition)), "{name}-{partition}: {group:?}");
                }
            }
        }
    }
}
