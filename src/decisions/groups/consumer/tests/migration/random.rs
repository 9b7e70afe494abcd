//! Clients of both protocols start, stop and send their requests in a random order, so that the group is upgraded and
//! downgraded in every phase of a rebalance. No two clients may ever read the same partition, and in the end one client
//! must read each. The test checks what the clients do, and not what the coordinator believes about them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::clients::{Client, Kind, PARTITIONS};
use super::*;

/// The number of clients that can run at once, each in its own slot. Those in the odd slots are static members.
const SLOTS: u8 = 4;

#[derive(Clone, Copy, Debug)]
enum Action {
    /// A client starts and sends its first request. If one is running in the slot, that one stops first.
    Start(u8, Kind),
    /// A client leaves the group and stops.
    Stop(u8),
    /// A client stops without leaving the group.
    Crash(u8),
    /// A client handles its response, or sends its next request.
    Step(u8),
    /// A client loses its connection, and with it the response to its last request.
    Disconnect(u8),
    /// Each client takes this many steps, in turn.
    Rounds(u8),
    /// This many seconds pass, in which the clients keep their sessions alive.
    Pass(u8),
    /// Another broker becomes the coordinator.
    Move,
    /// The log rejects the next append.
    Reject,
}

fn action() -> impl Strategy<Value = Action> {
    let kind = prop_oneof![1 => Just(Kind::Eager), 3 => Just(Kind::Cooperative), 2 => Just(Kind::Consumer)];
    prop_oneof![
        8 => (0..SLOTS, kind).prop_map(|(slot, kind)| Action::Start(slot, kind)),
        3 => (0..SLOTS).prop_map(Action::Stop),
        1 => (0..SLOTS).prop_map(Action::Crash),
        12 => (0..SLOTS).prop_map(Action::Step),
        1 => (0..SLOTS).prop_map(Action::Disconnect),
        8 => (1..10u8).prop_map(Action::Rounds),
        2 => (1..6u8).prop_map(Action::Pass),
        1 => Just(Action::Move),
        1 => Just(Action::Reject),
    ]
}

/// Where a client's last request is.
#[derive(Debug)]
enum Call {
    Waiting(Token),
    /// The response has arrived, but the client has not handled it yet.
    Answered(Response),
}

struct World {
    kit: Kit,
    clients: BTreeMap<u8, Client>,
    calls: BTreeMap<u8, Call>,
    /// A counter for tokens and member ids.
    count: u64,
    /// The type and the phase of the group before each of its conversions.
    conversions: BTreeSet<(&'static str, &'static str)>,
}

/// Sessions are short, so that a crashed member expires before a rebalance gives up waiting for it.
fn settings() -> Settings {
    let consumer = ConsumerSettings { session_timeout_ms: 8_000, ..ConsumerSettings::default() };
    Settings { consumer, initial_rebalance_delay_ms: 0, ..Settings::default() }
}

impl World {
    fn new() -> Self {
        Self {
            kit: Kit::with(settings()),
            clients: BTreeMap::new(),
            calls: BTreeMap::new(),
            count: 0,
            conversions: BTreeSet::new(),
        }
    }

    /// Returns the group's type and its phase.
    fn phase(&self) -> (&'static str, &'static str) {
        if let Some(group) = self.kit.group() {
            return ("consumer", group.state().name());
        }
        let Some(group) = self.kit.shard.machine().classic_group("g") else { return ("classic", "Empty") };
        let assigned = |member: &crate::classic::Member| {
            let partitions = crate::consumer::embedded::assignment(&member.assignment, &self.kit.cluster).unwrap();
            partitions.values().flatten().count()
        };
        let is_moving = group.members.values().map(assigned).sum::<usize>() < PARTITIONS as usize;
        match group.state.name() {
            "Stable" if is_moving => ("classic", "Stable, with partitions between owners"),
            name => ("classic", name),
        }
    }

    fn event(&mut self, event: Event) {
        let (type_before, phase) = self.phase();
        let was_rejecting = self.kit.rejects;
        for (to, response) in self.kit.event(event) {
            let is_waiting = |call: &&mut Call| matches!(call, Call::Waiting(token) if *token == to);
            if let Some(call) = self.calls.values_mut().find(is_waiting) {
                *call = Call::Answered(response);
            }
        }
        if was_rejecting && !self.kit.rejects {
            self.fail_waiting_requests();
        }
        if self.phase().0 != type_before {
            self.conversions.insert((type_before, phase));
        }
    }

    fn fail_waiting_requests(&mut self) {
        self.calls.retain(|_, call| matches!(call, Call::Answered(_)));
    }

    fn step(&mut self, slot: u8) {
        let is_classic_group = self.kit.group().is_none();
        let Some(client) = self.clients.get_mut(&slot) else { return };
        match self.calls.remove(&slot) {
            Some(waiting @ Call::Waiting(_)) => drop(self.calls.insert(slot, waiting)),
            Some(Call::Answered(response)) => client.handle(response, &self.kit.cluster),
            None => {
                // In a classic group, a restarted static member starts no rebalance, even if its predecessor was about
                // to rejoin and so release a partition. That flaw of the classic protocol is not under test.
                if is_classic_group && client.instance.is_some() && client.member.is_empty() {
                    client.wants_rebalance = true;
                }
                self.count += 1;
                let to = Token(self.count);
                // The low byte goes first, so that the order of the member ids differs from the order of the joins.
                let random_id = Uuid::from_bytes(u128::from(self.count * 101).to_le_bytes());
                let request = client.request(random_id, &self.kit.cluster);
                self.calls.insert(slot, Call::Waiting(to));
                self.event(Event::Request { to, request });
            }
        }
        self.clients.retain(|_, client| !client.has_failed);
        for partition in 0..PARTITIONS {
            assert!(self.readers(partition) <= 1, "two clients read partition {partition}: {:#?}", self.clients);
        }
    }

    fn readers(&self, partition: i32) -> usize {
        self.clients.values().filter(|client| client.reading.contains(&partition)).count()
    }

    fn run(&mut self, action: Action) {
        match action {
            Action::Start(slot, kind) => {
                self.run(Action::Stop(slot));
                self.count += 1;
                let instance = (slot % 2 == 1).then(|| format!("i{slot}"));
                self.clients.insert(slot, Client::new(kind, format!("m{}", self.count), instance));
                self.step(slot);
            }
            Action::Stop(slot) => {
                let request = self.clients.get(&slot).and_then(Client::last_request);
                self.run(Action::Crash(slot));
                if let Some(request) = request {
                    self.event(Event::Request { to: Token(0), request });
                }
            }
            Action::Crash(slot) => {
                self.clients.remove(&slot);
                self.calls.remove(&slot);
            }
            Action::Step(slot) => self.step(slot),
            Action::Disconnect(slot) => drop(self.calls.remove(&slot)),
            Action::Rounds(rounds) => {
                for _ in 0..rounds {
                    self.fire_timers();
                    (0..SLOTS).for_each(|slot| self.step(slot));
                }
            }
            Action::Pass(seconds) => {
                for _ in 0..seconds {
                    self.kit.now += 1_000;
                    self.run(Action::Rounds(2));
                }
            }
            Action::Move => {
                self.kit.move_coordinator(settings());
                self.fail_waiting_requests();
            }
            Action::Reject => self.kit.rejects = true,
        }
    }

    /// Returns true if, within a minute without faults, the group is stable and each partition has a reader.
    fn settles(&mut self) -> bool {
        self.kit.rejects = false;
        for _ in 0..30 {
            self.run(Action::Pass(2));
            let is_all_read = (0..PARTITIONS).all(|partition| self.readers(partition) == 1);
            if self.clients.is_empty() || (self.phase().1 == "Stable" && is_all_read) {
                return true;
            }
        }
        false
    }

    fn fire_timers(&mut self) {
        while self.kit.shard.machine().next_deadline().is_some_and(|at| at.0 <= self.kit.now) {
            self.event(Event::Tick);
        }
    }
}

#[test]
fn each_partition_has_exactly_one_reader_whenever_the_group_is_converted() {
    let conversions = RefCell::new(BTreeSet::new());
    let mut runner = TestRunner::new(seed::cases(seed::short_or_long(500, 5_000)));
    let result = runner.run(&proptest::collection::vec(action(), 1..60), |actions| {
        let mut world = World::new();
        actions.into_iter().for_each(|action| world.run(action));
        conversions.borrow_mut().append(&mut world.conversions);
        prop_assert!(world.settles(), "a partition has no reader in {:?}: {:#?}", world.phase(), world.clients);
        Ok(())
    });
    if let Err(failure) = result {
        panic!("{failure}");
    }
    let upgrades = ["PreparingRebalance", "CompletingRebalance", "Stable, with partitions between owners", "Stable"];
    let downgrades = ["Assigning", "Reconciling", "Stable"];
    for phase in upgrades.map(|it| ("classic", it)).into_iter().chain(downgrades.map(|it| ("consumer", it))) {
        assert!(conversions.borrow().contains(&phase), "no group was converted in the phase {phase:?}");
    }
}
