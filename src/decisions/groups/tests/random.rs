//! Random requests, timeouts and failures in any order. Each request must get exactly one response, and only after the
//! records that it depends on are committed. The test also checks that a partition has one owner per generation, that
//! generations never decrease, and that replaying the records restores the state.

use std::collections::BTreeMap;

use machine::{Clocks, Machine, Output, Shard};
use model::{
    ErrorCode, Offset, PartitionIndex, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Timestamp, TransactionCheck,
};
use proptest::prelude::*;

use super::kit::*;
use crate::*;

const GROUPS: [&str; 2] = ["g", "h"];
const TOPICS: [&str; 2] = ["t", "u"];

/// A random action. `group`, `client` and `topic` are indexes.
#[derive(Clone, Debug)]
enum Action {
    Join {
        group: usize,
        client: usize,
        /// Joins with an empty member id.
        new: bool,
        /// The value of the request's `requires_known_member`.
        known: bool,
        /// Lists the protocols in reverse order.
        changed: bool,
    },
    Sync {
        group: usize,
        client: usize,
    },
    Beat {
        group: usize,
        client: usize,
    },
    Leave {
        group: usize,
        client: usize,
        /// Leaves by instance id, with an empty member id.
        by_name: bool,
    },
    Commit {
        group: usize,
        client: usize,
        topic: usize,
        /// Commits with the client's member id and generation.
        member: bool,
    },
    TxnCommit {
        group: usize,
        topic: usize,
        producer: i64,
    },
    /// A producer commits or aborts its transaction.
    End {
        producer: i64,
        commit: bool,
    },
    Fetch {
        group: usize,
    },
    DeleteOffset {
        group: usize,
        topic: usize,
    },
    DeleteGroup {
        group: usize,
    },
    /// Time advances by this many milliseconds.
    Pass(i64),
    Expire,
    TopicDeleted(usize),
    /// The first `clients` clients of a group rejoin, and then send SyncGroup in reverse order.
    Settle {
        group: usize,
        clients: usize,
    },
    /// The high watermark advances by this many records.
    Replicate(i64),
    /// The coordinator moves to another broker and back.
    Move,
    /// The log rejects the next n appends.
    Reject(u8),
    /// The wall clock jumps by this many milliseconds.
    Clock(i64),
}

fn action() -> impl Strategy<Value = Action> {
    let (group, client, topic, producer) = (0..2usize, 0..5usize, 0..2usize, 0..2i64);
    let group_client = (group.clone(), client.clone());
    prop_oneof![
        12 => (group_client.clone(), any::<(bool, bool)>(), 0..8u8).prop_map(|((group, client), (new, known), n)| {
            Action::Join { group, client, new, known, changed: n == 0 }
        }),
        6 => group_client.clone().prop_map(|(group, client)| Action::Sync { group, client }),
        6 => group_client.clone().prop_map(|(group, client)| Action::Beat { group, client }),
        2 => (group_client.clone(), any::<bool>()).prop_map(|((group, client), by_name)| Action::Leave { group, client, by_name }),
        3 => (group_client, topic.clone(), any::<bool>()).prop_map(|((group, client), topic, member)| {
            Action::Commit { group, client, topic, member }
        }),
        2 => (group.clone(), topic.clone(), producer.clone()).prop_map(|(group, topic, producer)| {
            Action::TxnCommit { group, topic, producer }
        }),
        1 => (producer, any::<bool>()).prop_map(|(producer, commit)| Action::End { producer, commit }),
        1 => group.clone().prop_map(|group| Action::Fetch { group }),
        1 => (group.clone(), topic.clone()).prop_map(|(group, topic)| Action::DeleteOffset { group, topic }),
        1 => group.clone().prop_map(|group| Action::DeleteGroup { group }),
        8 => prop_oneof![0..4_000i64, 4_000..70_000i64].prop_map(Action::Pass),
        1 => Just(Action::Expire),
        1 => topic.prop_map(Action::TopicDeleted),
        12 => (group.clone(), 1..5usize).prop_map(|(group, clients)| Action::Settle { group, clients }),
        12 => (1..20i64).prop_map(Action::Replicate),
        1 => Just(Action::Move),
        3 => (1..4u8).prop_map(Action::Reject),
        1 => (-700_000_000..700_000_000i64).prop_map(Action::Clock),
    ]
}

/// The state of a client in one group.
#[derive(Clone, Debug, Default)]
struct Client {
    member: String,
    generation: i32,
    /// The members of the group, if this client is the group leader.
    group_members: Vec<String>,
}

/// A request that is waiting for its response.
#[derive(Clone, Debug)]
struct Pending {
    group: usize,
    client: usize,
    /// The state of the client when it sent the request. The client may have rejoined under another id since.
    sent_as: Client,
    /// The offset that the high watermark must reach before the response is sent.
    needs: Offset,
}

struct World {
    shard: Shard<Groups>,
    now: i64,
    /// How far the wall clock is ahead of the steady clock, in milliseconds. May be negative.
    wall: i64,
    /// The number of upcoming appends that the log rejects.
    rejects: u8,
    /// For each group, the offset after the last record that describes its members.
    members: BTreeMap<String, Offset>,
    /// The high watermark.
    committed: Offset,
    log: Vec<Record>,
    pending: BTreeMap<Token, Pending>,
    tokens: u64,
    clients: BTreeMap<(usize, usize), Client>,
    /// The largest generation written to the log, by group.
    generations: BTreeMap<usize, i32>,
    /// The member that was assigned each partition, by group and generation. This test treats each distinct assignment
    /// (the bytes in the key) as one partition.
    owners: BTreeMap<(usize, i32, Vec<u8>), String>,
}

fn responses(effects: Vec<Effect>) -> impl Iterator<Item = (Token, Response)> {
    effects.into_iter().filter_map(|effect| match effect {
        Effect::Response { to, body } => Some((to, body)),
        Effect::RefreshRegexes(_)
        | Effect::ChangeShareState(_)
        | Effect::ReportOverBudget(_)
        | Effect::ReportLowered(..)
        | Effect::ReportLargeCommit(_) => None,
    })
}

fn settings() -> Settings {
    Settings { max_size: 4, ..Settings::default() }
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            shard: Shard::new(Groups::new(settings())),
            now: 0,
            wall: 0,
            rejects: 0,
            members: BTreeMap::new(),
            committed: Offset(0),
            log: vec![],
            pending: BTreeMap::new(),
            tokens: 0,
            clients: BTreeMap::new(),
            generations: BTreeMap::new(),
            owners: BTreeMap::new(),
        };
        world.event(Event::Loaded);
        world
    }

    /// Clients with even numbers are static members.
    fn instance(client: usize) -> Option<String> {
        client.is_multiple_of(2).then(|| format!("i{client}"))
    }

    fn client(&mut self, group: usize, client: usize) -> &mut Client {
        self.clients.entry((group, client)).or_default()
    }

    fn event(&mut self, event: Event) {
        // Expiration deletes only groups without members. Membership requests therefore need not wait until those
        // groups' tombstones are committed.
        let concerns_members = !matches!(event, Event::Expire(_));
        let clocks = Clocks { steady: Timestamp(self.now), wall: Timestamp(self.now + self.wall) };
        let Output { append, effects } = self.shard.on_event(clocks, event);
        if let Some(append) = append.as_ref().filter(|_| self.rejects > 0) {
            self.rejects -= 1;
            let failed = self.shard.on_append_rejected(clocks, append);
            self.failed(failed);
            return;
        }
        assert!(append.is_none() || effects.is_empty(), "effects should wait for the commit: {effects:?}");
        for record in append.into_iter().flat_map(|append| append.records) {
            self.written(&record);
            if let (Record::GroupMetadata(key, _), true) = (&record, concerns_members) {
                self.members.insert(key.group.clone(), Offset(self.log.len() as i64 + 1));
            }
            self.log.push(record);
        }
        assert_eq!(self.shard.next_offset(), Offset(self.log.len() as i64));
        self.on_responses(effects);
    }

    /// Removes the failed requests from `pending`, which must contain them.
    fn failed(&mut self, effects: Vec<Effect>) {
        for to in responses(effects).map(|(to, _)| to) {
            assert!(self.pending.remove(&to).is_some(), "{to:?} is not pending");
        }
    }

    fn send(&mut self, group: usize, client: usize, request: Request) {
        self.tokens += 1;
        let to = Token(self.tokens);
        let sent_as = self.client(group, client).clone();
        // Only membership requests must wait until the group's earlier records are committed. Queries and rejected
        // OffsetCommit requests may be answered at once.
        let depends_on = match &request {
            Request::JoinGroup(JoinGroup { group, .. })
            | Request::SyncGroup(SyncGroup { group, .. })
            | Request::Heartbeat(Heartbeat { group, .. })
            | Request::LeaveGroup(LeaveGroup { group, .. }) => self.members.get(group),
            _ => None,
        };
        let needs = depends_on.copied().unwrap_or(Offset(0));
        self.pending.insert(to, Pending { group, client, sent_as, needs });
        let before = self.shard.next_offset();
        self.event(Event::Request { to, request });
        let after = self.shard.next_offset();
        if let Some(pending) = self.pending.get_mut(&to).filter(|_| after > before) {
            pending.needs = after;
        }
    }

    fn written(&mut self, record: &Record) {
        if let Record::GroupMetadata(key, value) = record {
            let group = GROUPS.iter().position(|group| *group == key.group).unwrap();
            match value {
                None => self.forget(group),
                Some(value) => self.generation(group, value.generation),
            }
        }
        if !matches!(record, Record::TxnOffsetCommit(..) | Record::EndTransaction(..)) {
            let mut out = bytes::BytesMut::new();
            let (key, value) = record.encode(&mut out).unwrap();
            assert_eq!(Record::decode(key, value).unwrap().as_ref(), Some(record));
        }
    }

    /// Forgets a deleted group. If it is recreated, it starts again at generation 0.
    fn forget(&mut self, group: usize) {
        self.generations.remove(&group);
        self.owners.retain(|(of, ..), _| *of != group);
    }

    fn generation(&mut self, group: usize, generation: i32) {
        let last = self.generations.entry(group).or_default();
        assert!(generation >= *last, "group {group} went back from generation {last} to {generation}");
        *last = generation;
    }

    fn on_responses(&mut self, effects: Vec<Effect>) {
        for (to, body) in responses(effects) {
            let Some(Pending { group, client, sent_as, needs }) = self.pending.remove(&to) else {
                panic!("{to:?} is not pending: {body:?}")
            };
            assert!(needs <= self.committed, "{to:?} should get no response before the commit");
            match body {
                Response::JoinGroup(joined) => self.joined(group, client, joined),
                Response::SyncGroup(synced) if synced.error == ErrorCode::None => {
                    let Client { member, generation, .. } = sent_as;
                    let name = Self::instance(client).unwrap_or(member);
                    if !synced.assignment.is_empty() {
                        let key = (group, generation, synced.assignment.to_vec());
                        let owner = self.owners.entry(key).or_insert_with(|| name.clone());
                        assert_eq!(*owner, name, "a partition has two owners in generation {generation}");
                    }
                }
                _ => {}
            }
        }
    }

    fn joined(&mut self, group: usize, client: usize, joined: JoinGroupResult) {
        match joined.error {
            ErrorCode::None => {
                // Do not check the generation here. The group may have been deleted, which resets its generation, while
                // this response was waiting for its records to be committed.
                let group_members = joined.members.iter().filter(|_| !joined.skip_assignment);
                let group_members = group_members.map(|it| it.member.clone()).collect();
                let (member, generation) = (joined.member, joined.generation);
                *self.client(group, client) = Client { member, generation, group_members };
            }
            ErrorCode::MemberIdRequired => self.client(group, client).member = joined.member,
            ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => *self.client(group, client) = Client::default(),
            _ => {}
        }
    }

    fn pass(&mut self, ms: i64) {
        let end = self.now.saturating_add(ms);
        while let Some(at) = self.shard.machine().next_deadline().filter(|at| at.0 <= end) {
            self.now = self.now.max(at.0);
            self.event(Event::Tick);
        }
        self.now = end;
    }

    fn replicate(&mut self, records: i64) {
        self.committed = Offset((self.committed.0 + records).min(self.log.len() as i64));
        let effects = self.shard.on_committed(self.committed);
        self.on_responses(effects);
    }

    /// Moves the coordinator away and back. Uncommitted records are lost. Asserts that each pending request is parked
    /// in the shard or in a group. A real broker would find the request there and respond with an error.
    fn move_away_and_back(&mut self) {
        let failed = self.shard.on_resigned();
        self.failed(failed);
        for member in self.shard.machine().classic_groups.values().flat_map(|group| group.members.values()) {
            for to in member.join.map(|to| to.into_inner()).into_iter().chain(member.sync.map(|to| to.into_inner())) {
                assert!(self.pending.remove(&to).is_some(), "{to:?} is not pending");
            }
        }
        assert!(self.pending.is_empty(), "requests without a response: {:?}", self.pending);
        self.log.truncate(self.committed.0 as usize);
        self.shard = Shard::resume(Groups::new(settings()), self.replayed(), self.committed);
        self.generations.clear();
        self.owners.clear();
        self.members.clear();
        self.event(Event::Loaded);
    }

    /// Replays all records.
    fn replayed(&self) -> State {
        let mut state = State::default();
        self.log.iter().for_each(|record| Groups::replay(&mut state, record));
        state
    }

    fn run(&mut self, action: Action, seed: u8) {
        match action {
            Action::Join { group, client, new, known, changed } => {
                let member = if new { String::new() } else { self.client(group, client).member.clone() };
                let mut protocols = vec![protocol("range"), protocol("sticky")];
                if changed {
                    protocols.swap(0, 1);
                }
                let request = JoinGroup {
                    group: GROUPS[group].into(),
                    member,
                    instance: Self::instance(client),
                    protocols,
                    requires_known_member: known,
                    random_id: super::kit::uuid(seed),
                    rebalance_timeout_ms: 5_000 * (1 + client as i32),
                    ..joining(&format!("c{client}"))
                };
                self.send(group, client, Request::JoinGroup(request));
            }
            Action::Sync { group, client } => {
                let Client { member, generation, group_members } = self.client(group, client).clone();
                let assignments =
                    group_members.iter().enumerate().map(|(n, it)| (it.clone(), vec![n as u8, seed].into())).collect();
                let request = SyncGroup {
                    group: GROUPS[group].into(),
                    member,
                    instance: Self::instance(client),
                    generation,
                    protocol_type: None,
                    protocol_name: None,
                    assignments,
                };
                self.send(group, client, Request::SyncGroup(request));
            }
            Action::Beat { group, client } => {
                let Client { member, generation, .. } = self.client(group, client).clone();
                let group_id = GROUPS[group].into();
                let request = Heartbeat { group: group_id, member, instance: Self::instance(client), generation };
                self.send(group, client, Request::Heartbeat(request));
            }
            Action::Leave { group, client, by_name } => {
                let member = if by_name { String::new() } else { self.client(group, client).member.clone() };
                let members = vec![MemberIdentity { member, instance: Self::instance(client), reason: None }];
                self.send(group, 9, Request::LeaveGroup(LeaveGroup { group: GROUPS[group].into(), members }));
            }
            Action::Commit { group, client, topic, member } => {
                let mut request = OffsetCommit { group: GROUPS[group].into(), ..committing(TOPICS[topic], 5) };
                if member {
                    let client = self.client(group, client);
                    (request.member, request.generation) = (client.member.clone(), client.generation);
                }
                self.send(group, 9, Request::OffsetCommit(request));
            }
            Action::TxnCommit { group, topic, producer } => {
                let OffsetCommit { member, instance, generation, topics, .. } = committing(TOPICS[topic], 6);
                let producer = ProducerIdAndEpoch { id: ProducerId(producer), epoch: ProducerEpoch(0) };
                let group_id = GROUPS[group].into();
                let check = TransactionCheck::Ongoing;
                let request = TxnOffsetCommit {
                    group: group_id,
                    producer,
                    member,
                    instance,
                    generation,
                    knows_epochs: false,
                    topics,
                    check,
                };
                self.send(group, 9, Request::TxnOffsetCommit(request));
            }
            Action::End { producer, commit } => {
                let producer = ProducerIdAndEpoch { id: ProducerId(producer), epoch: ProducerEpoch(0) };
                let check = TransactionCheck::EpochOnly;
                let request = EndTransaction { producer, commit, coordinator_epoch: 0, check };
                self.send(0, 9, Request::EndTransaction(request));
            }
            Action::Fetch { group } => {
                self.send(group, 9, Request::OffsetFetch(OffsetFetch { group: GROUPS[group].into(), ..fetching() }));
            }
            Action::DeleteOffset { group, topic } => {
                let topics = vec![(TOPICS[topic].into(), vec![PartitionIndex(0)])];
                self.send(group, 9, Request::OffsetDelete(OffsetDelete { group: GROUPS[group].into(), topics }));
            }
            Action::DeleteGroup { group } => self.send(group, 9, crate::DeleteGroup(GROUPS[group].into()).into()),
            Action::Settle { group, clients } => {
                for client in 0..clients {
                    self.run(Action::Join { group, client, new: false, known: true, changed: false }, seed);
                }
                self.replicate(i64::MAX / 2);
                self.pass(4_000);
                for client in (0..clients).rev() {
                    self.run(Action::Sync { group, client }, seed);
                }
            }
            Action::Pass(ms) => self.pass(ms),
            Action::Expire => self.event(Event::Expire(Default::default())),
            Action::TopicDeleted(topic) => {
                self.event(Event::TopicsDeleted(vec![(TOPICS[topic].into(), super::kit::uuid(1))]))
            }
            Action::Replicate(records) => self.replicate(records),
            Action::Move => self.move_away_and_back(),
            Action::Reject(appends) => self.rejects = appends,
            Action::Clock(ms) => self.wall += ms,
        }
    }
}

proptest! {
    #![proptest_config(seed::cases(256))]

    #[test]
    fn the_invariants_hold_for_random_actions(actions in proptest::collection::vec(action(), 1..150)) {
        let mut world = World::new();
        for (seed, action) in actions.into_iter().enumerate() {
            world.run(action, seed as u8);
        }
        world.rejects = 0;
        world.replicate(i64::MAX / 2);
        world.pass(3_600_000);
        world.replicate(i64::MAX / 2);
        assert!(world.pending.is_empty(), "requests without a response after all sessions have expired: {:?}", world.pending);
        assert_eq!(world.shard.machine().next_deadline(), None);
        let is_empty = |group: &Group| matches!(group, Group::Classic(saved) if saved.members.is_empty());
        assert!(world.shard.latest().groups.values().all(is_empty), "{:?}", world.shard.latest().groups);
        assert_eq!(world.replayed(), *world.shard.latest(), "replaying the records should restore the state");
    }
}
