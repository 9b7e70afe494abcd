//! Random histories: members join, crash and leave while heartbeats are lost and doubled, appends are rejected, topics
//! change and the coordinator moves. The clients' own tasks are checked after every step.

use std::collections::{BTreeMap, BTreeSet};

use model::ErrorCode;
use proptest::prelude::*;

use super::kit::*;
use crate::streams::tasks::{Role, Tasks};
use crate::streams::*;

/// Each slot is a stream thread, and two slots share a process. The last two have static members, which may start in
/// another process.
const SLOTS: u8 = 6;

#[derive(Clone, Debug, Default)]
struct Client {
    id: String,
    process: u32,
    epoch: i32,
    /// The tasks that it runs.
    running: Tasks,
    /// The last assignment that it received. It takes a while to follow.
    assigned: Tasks,
    /// The tasks that it reported in its last successful heartbeat.
    reported: Option<Tasks>,
}

#[derive(Clone, Debug)]
enum Step {
    /// The slot, the number of copies of the request, and whether the response arrives.
    Heartbeat(u8, u8, bool),
    Follow(u8),
    Leave(u8),
    Crash(u8),
    Pass(i64),
    RejectAppend,
    Reload(bool),
    Standbys(i32),
    Changelog(bool),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        16 => (0..SLOTS, 1..3_u8, prop::bool::weighted(0.8))
            .prop_map(|(slot, copies, arrives)| Step::Heartbeat(slot, copies, arrives)),
        8 => (0..SLOTS).prop_map(Step::Follow),
        1 => (0..SLOTS).prop_map(Step::Leave),
        1 => (0..SLOTS).prop_map(Step::Crash),
        2 => (0..12_000_i64).prop_map(Step::Pass),
        2 => Just(Step::RejectAppend),
        1 => any::<bool>().prop_map(Step::Reload),
        1 => (0..3).prop_map(Step::Standbys),
        1 => prop::bool::weighted(0.8).prop_map(Step::Changelog),
    ]
}

struct World {
    kit: Kit,
    clients: BTreeMap<u8, Client>,
    started: u32,
    standbys: usize,
    moves_static_members: bool,
}

impl World {
    fn new() -> Self {
        Self { kit: Kit::new(), clients: BTreeMap::new(), started: 0, standbys: 0, moves_static_members: false }
    }

    fn run(&mut self, step: &Step) {
        match *step {
            Step::Heartbeat(slot, copies, arrives) => self.heartbeat(slot, copies, arrives),
            Step::Follow(slot) => {
                self.clients.entry(slot).and_modify(|client| client.running = client.assigned.clone());
            }
            Step::Leave(slot) => {
                let Some(client) = self.clients.remove(&slot) else { return };
                self.kit.try_send(of_slot(slot, beat(&client.id, if slot >= 4 { -2 } else { -1 })));
            }
            Step::Crash(slot) => drop(self.clients.remove(&slot)),
            Step::Pass(ms) => self.kit.pass(ms),
            Step::RejectAppend => self.kit.rejects = true,
            Step::Reload(compacted) => self.kit.reload(compacted),
            Step::Standbys(standbys) => {
                self.standbys = standbys as usize;
                self.kit.change(|cluster| cluster.streams.standbys = standbys);
            }
            Step::Changelog(true) => self.kit.create(&[("d", 3)]),
            Step::Changelog(false) => self.kit.change(|cluster| cluster.remove("d")),
        }
        self.check();
    }

    fn heartbeat(&mut self, slot: u8, copies: u8, arrives: bool) {
        self.started += 1;
        let process = if slot >= 4 && self.moves_static_members { self.started % 3 } else { u32::from(slot / 2) };
        let new = Client { id: format!("m{}", self.started), process, ..Client::default() };
        let client = self.clients.entry(slot).or_insert(new);
        let topology = Some(topology(vec![subtopology("0", "a >"), subtopology("1", "b > d")]));
        let owned = Some(client.running.clone()).filter(|running| client.reported.as_ref() != Some(running));
        let request = match client.epoch {
            0 => StreamsGroupHeartbeat { topology, process: Some(format!("p{}", client.process)), ..join(&client.id) },
            epoch => StreamsGroupHeartbeat { owned, ..beat(&client.id, epoch) },
        };
        // A client that misses a response sends all its fields again.
        let replies: Vec<_> = (0..copies).map(|_| self.kit.try_send(of_slot(slot, request.clone()))).collect();
        client.reported = None;
        match replies.into_iter().next().flatten().filter(|_| arrives) {
            None => {}
            Some(Ok(reply)) => {
                client.epoch = reply.epoch;
                client.reported = (copies == 1).then(|| client.running.clone());
                if let Some(assignment) = reply.assignment {
                    client.assigned = assignment.keys().cloned().collect();
                    // New tasks start at once. Closing the others takes a while.
                    client.running.extend(client.assigned.clone());
                }
            }
            Some(Err(error)) => {
                use ErrorCode::*;
                let expected = [FencedMemberEpoch, UnknownMemberId, UnreleasedInstanceId, FencedInstanceId];
                assert!(expected.contains(&error.code), "{error:?}");
                *client = Client { id: client.id.clone(), process: client.process, ..Client::default() };
            }
        }
    }

    /// Checks the clients that are members. One that was removed cannot commit, whatever it still runs.
    fn check(&mut self) {
        let Some(Ok(group)) = self.kit.call(StreamsGroupDescribe("g".into())) else { return };
        let is_member = |client: &Client| group.members.iter().any(|it| *it.member.id == client.id);
        let mut active = BTreeSet::new();
        for client in self.clients.values().filter(|client| is_member(client)) {
            for (_, id) in client.running.iter().filter(|(role, _)| *role == Role::Active) {
                assert!(active.insert(id), "{id:?} is active on two members: {:#?}", self.clients);
            }
        }
        let (mut active, mut hosts) = (BTreeSet::new(), BTreeMap::new());
        for member in group.members.iter().map(|it| &it.member) {
            for (role, id) in member.held() {
                assert!(*role != Role::Active || active.insert(id), "{id:?} is assigned twice: {group:#?}");
                let host = *hosts.entry((&member.metadata.process, id)).or_insert(&member.id);
                assert_eq!(*host, member.id, "{id:?} is twice in a process: {group:#?}");
            }
        }
    }

    /// Lets all clients run without faults, until those that crashed have timed out.
    fn settle(&mut self) {
        self.kit.rejects = false;
        self.run(&Step::Changelog(true));
        for round in 0..24 {
            for slot in self.clients.keys().copied().collect::<Vec<_>>() {
                self.run(&Step::Heartbeat(slot, 1, true));
                self.run(&Step::Follow(slot));
            }
            self.run(&Step::Pass(if round < 16 { 4_000 } else { 1_000 }));
        }
    }
}

fn of_slot(slot: u8, request: StreamsGroupHeartbeat) -> StreamsGroupHeartbeat {
    let instance = (slot >= 4).then(|| format!("i{slot}"));
    StreamsGroupHeartbeat { instance, ..request }
}

#[test]
fn a_new_coordinator_repeats_an_assignment_that_the_old_one_has_put_off() {
    use Step::{Crash, Follow, Heartbeat, Leave, Pass, RejectAppend, Reload};
    let mut world = World::new();
    world.kit.create(&[("b", 3), ("d", 3)]);
    world.kit.change(|cluster| cluster.streams.assignment_interval_ms = 1_000);
    let steps = [
        Reload(false),
        Heartbeat(3, 1, true),
        Heartbeat(2, 1, false),
        Heartbeat(2, 1, false),
        Heartbeat(2, 1, false),
        Heartbeat(0, 1, false),
        Heartbeat(2, 1, false),
        Heartbeat(2, 1, false),
        Heartbeat(2, 1, false),
        Heartbeat(2, 1, false),
        Crash(0),
        Heartbeat(0, 1, false),
        Heartbeat(0, 1, false),
        Heartbeat(0, 1, false),
        Crash(0),
        Pass(1000),
        Heartbeat(0, 1, false),
        Heartbeat(0, 1, false),
        Heartbeat(0, 1, false),
        Heartbeat(2, 1, true),
        Heartbeat(3, 1, false),
        Heartbeat(4, 2, false),
        Follow(0),
        Follow(4),
        Pass(11550),
        Heartbeat(5, 2, false),
        Heartbeat(2, 2, false),
        Heartbeat(3, 1, true),
        Heartbeat(0, 1, true),
        Crash(3),
        Heartbeat(2, 1, false),
        Heartbeat(1, 2, true),
        RejectAppend,
        Follow(4),
        Heartbeat(5, 2, true),
        Heartbeat(4, 2, true),
        Heartbeat(2, 1, true),
        RejectAppend,
        Follow(1),
        Heartbeat(0, 1, false),
        Heartbeat(5, 1, true),
        Heartbeat(3, 2, false),
        RejectAppend,
        Leave(5),
        Reload(false),
    ];
    steps.iter().for_each(|step| world.run(step));
    world.settle();
    assert_eq!(world.clients.values().map(|client| client.running.len()).sum::<usize>(), 5);
}

proptest! {
    #![proptest_config(seed::cases(seed::short_or_long(16, 64)))]

    #[test]
    fn a_task_is_active_on_one_member_and_all_tasks_run_in_the_end(steps in prop::collection::vec(step(), 1..150)) {
        let mut world = World::new();
        world.kit.create(&[("b", 3), ("d", 3)]);
        world.moves_static_members = steps.len() % 2 == 0;
        let interval_ms = if steps.len() % 3 == 0 { 1_000 } else { 0 };
        world.kit.change(|cluster| cluster.streams.assignment_interval_ms = interval_ms);
        steps.iter().for_each(|step| world.run(step));
        world.run(&Step::Heartbeat(0, 1, true));
        world.settle();

        let group = world.kit.described();
        prop_assert_eq!((group.state, group.members.len()), ("Stable", world.clients.len()));
        let count = |role| world.clients.values().flat_map(|it| &it.running).filter(|task| task.0 == role).count();
        let processes = world.clients.values().map(|client| client.process).collect::<BTreeSet<_>>().len();
        prop_assert_eq!((count(Role::Active), count(Role::Standby)), (5, 3 * world.standbys.min(processes - 1)));
    }
}
