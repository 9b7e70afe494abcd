//! A node's recent audit lines survive its restarts, and it says when some may be missing.

use kafka_protocol::messages::DescribeClusterRequest;
use wire::own_fields::{self, ControllersAudit};

use crate::lab::{Lab, SECOND};

const CONTROLLER: i32 = 4;
const FILE: &str = "/a/ottla-audit";

/// Returns the resources in the controller's list, and whether the list is complete since the first of them.
fn listed(lab: &Lab) -> (String, bool) {
    let fields = own_fields::request::<ControllersAudit>();
    let response = lab.call(1, 0, &DescribeClusterRequest::default().with_unknown_tagged_fields(fields));
    let audit = own_fields::get::<ControllersAudit>(&response.unknown_tagged_fields).unwrap().controllers.remove(0);
    let resources = Vec::from_iter(audit.lines.iter().map(|line| line.resource.as_str()));
    (resources.join(", "), audit.since <= audit.lines[0].timestamp)
}

fn start_again(lab: &Lab) {
    lab.restart(CONTROLLER);
    lab.world.run_for(10 * SECOND);
}

#[test]
fn the_lines_survive_a_restart_and_are_complete_unless_a_run_has_not_saved_its_own() {
    let lab = Lab::start();
    lab.create("a", 1, &[1, 2], &[]);
    for _ in 0..2 {
        lab.stop(CONTROLLER);
        start_again(&lab);
        assert_eq!(listed(&lab), ("topic a".to_owned(), true));
    }

    // Other software, or an earlier release, leaves the file as it finds it.
    let untouched = lab.node(CONTROLLER).inspect(|| host::fs::read(FILE)).unwrap();
    lab.stop(CONTROLLER);
    lab.node(CONTROLLER).inspect(|| host::fs::write_atomically(FILE, &untouched)).unwrap();
    start_again(&lab);
    assert_eq!(listed(&lab), ("topic a".to_owned(), false));
}

#[test]
fn the_lines_survive_a_crash_but_are_not_called_complete() {
    let lab = Lab::start();
    lab.create("a", 1, &[1, 2], &[]);
    lab.create("b", 1, &[1, 2], &[]);
    lab.world.run_for(2 * SECOND);
    lab.node(CONTROLLER).kill();
    start_again(&lab);
    assert_eq!(listed(&lab), ("topic a, topic b".to_owned(), false));
}
