//! Lookups with slow, failing and stale DNS.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::net::names;
use crate::simulation::{DnsFaults, Machine, World};
use crate::troubles::{self, Trouble};

const SECOND: Duration = Duration::from_secs(1);
const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 9, 9));

struct Case {
    world: World,
    node: Machine,
    peer: IpAddr,
}

impl Case {
    fn new() -> Self {
        let world = World::new(1);
        Self { node: world.add_machine("node"), peer: world.add_machine("peer").ip(), world }
    }

    /// Returns `None` if the lookup takes more than a tenth of a second.
    fn look_up(&self) -> Option<Result<IpAddr, String>> {
        let found = self.world.run(&self.node, SECOND / 10, names::look_up("peer", 1))?;
        Some(found.map(|addresses| addresses[0].ip()).map_err(|error| error.to_string()))
    }

    fn move_peer(&self, delay: Duration) {
        let stale = [("peer".to_owned(), ELSEWHERE)].into();
        self.node.set_dns_faults(DnsFaults { delay, stale, ..DnsFaults::default() });
    }

    fn warns_of_dns(&self) -> bool {
        let lasting = self.world.run(&self.node, SECOND, async { troubles::lasting() }).unwrap();
        lasting.iter().any(|it| it.kind == Trouble::Dns)
    }
}

#[test]
fn a_slow_lookup_outlives_its_caller_and_serves_the_next() {
    let case = Case::new();
    case.node.set_dns_faults(DnsFaults { delay: 5 * SECOND, ..DnsFaults::default() });
    assert_eq!(case.look_up(), None);
    case.move_peer(5 * SECOND);
    assert_eq!(case.look_up(), None);
    case.world.run_for(6 * SECOND);
    assert_eq!(case.look_up(), Some(Ok(case.peer)), "the second caller should have joined the first lookup");
    case.world.run_for(6 * SECOND);
    assert_eq!(case.look_up(), Some(Ok(ELSEWHERE)));
}

#[test]
fn a_quick_answer_replaces_the_last_good_address_at_once() {
    let case = Case::new();
    assert_eq!(case.look_up(), Some(Ok(case.peer)));
    case.move_peer(SECOND / 100);
    assert_eq!(case.look_up(), Some(Ok(ELSEWHERE)));
}

#[test]
fn the_last_good_address_outlasts_an_hour_of_failures_and_no_more() {
    let case = Case::new();
    case.look_up();
    case.node.set_dns_faults(DnsFaults { fails: true, ..DnsFaults::default() });
    // A failure of long ago does not count.
    case.look_up();
    case.world.run_for(9_000 * SECOND);
    for _ in 0..8 {
        assert_eq!(case.look_up(), Some(Ok(case.peer)));
        case.world.run_for(500 * SECOND);
    }
    case.look_up();
    assert_eq!(case.look_up(), Some(Err("peer:1: DNS: the name server does not respond".to_owned())));
}

#[test]
fn a_failing_name_server_is_reported_at_once_and_an_unknown_name_only_if_it_stays_unknown() {
    let case = Case::new();
    case.look_up();
    case.node.set_dns_faults(DnsFaults { fails: true, ..DnsFaults::default() });
    case.look_up();
    assert!(case.warns_of_dns());

    let case = Case::new();
    for _restart in 0..2 {
        case.node.set_dns_faults(DnsFaults::default());
        case.look_up();
        case.node.set_dns_faults(DnsFaults { unknown: ["peer".to_owned()].into(), ..DnsFaults::default() });
        for _ in 0..10 {
            assert_eq!(case.look_up(), Some(Ok(case.peer)));
            assert!(!case.warns_of_dns());
            case.world.run_for(10 * SECOND);
        }
    }
    case.world.run_for(30 * SECOND);
    case.look_up();
    assert!(case.warns_of_dns());
}

#[test]
fn a_move_is_noticed_and_a_failure_is_no_move() {
    let case = Case::new();
    let peer = case.peer;
    let has_moved = || case.world.run(&case.node, SECOND, async move { names::has_moved("peer", peer) }).unwrap();
    let moves = || {
        let moved = async move { names::until_moved("peer", &[(peer, 1).into()]).await };
        case.world.run(&case.node, 60 * SECOND, moved).is_some()
    };
    assert!(!moves());
    case.node.set_dns_faults(DnsFaults { fails: true, ..DnsFaults::default() });
    assert!(!moves());
    case.move_peer(SECOND);
    assert!(!has_moved());
    case.world.run_for(2 * SECOND);
    assert!(has_moved() && moves());
}

#[test]
fn a_move_that_another_lookup_finds_ends_the_wait_at_once() {
    let case = Case::new();
    let peer = case.peer;
    let has_ended = Arc::new(AtomicBool::new(false));
    let ended = has_ended.clone();
    assert_eq!(case.look_up(), Some(Ok(peer)));
    case.node.spawn(async move {
        names::until_moved("peer", &[(peer, 1).into()]).await;
        ended.store(true, Ordering::Relaxed);
    });
    case.world.run_for(20 * SECOND);
    case.move_peer(Duration::ZERO);
    assert!(!has_ended.load(Ordering::Relaxed));
    assert_eq!(case.look_up(), Some(Ok(ELSEWHERE)));
    case.world.run_for(SECOND / 10);
    assert!(has_ended.load(Ordering::Relaxed));
}
