//! An operator's slips at a start. Each row makes one, starts the nodes, writes, undoes the slip, and counts the records.

mod intended;
mod site;

use host::troubles::Trouble;

use self::site::{A, B, Node, PARTITIONS, Site, State};
use crate::lab::SECOND;

/// What node 1 does after the accident.
#[derive(Clone, Copy)]
enum Outcome {
    /// It serves all partitions but those of its second disk, and reports that disk.
    Waits,
    /// It exits, with these words in the reason.
    Refuses(&'static str),
    /// It does not finish its start.
    NeverServes,
    /// It serves all partitions.
    Serves,
}

struct Row {
    settings: &'static str,
    /// Runs after all nodes have stopped.
    accident: fn(&mut Site),
    is_after_power_cut: bool,
    outcome: Outcome,
    /// Runs after they have stopped again, with their usual settings restored and without strangers.
    undo: fn(&mut Site),
}

fn row(outcome: Outcome, accident: fn(&mut Site)) -> Row {
    Row { settings: "", accident, is_after_power_cut: false, outcome, undo: |_| {} }
}

fn mount_all(site: &mut Site, is_mounted: bool) {
    site.nodes.iter().for_each(|node| node.machine.set_second_disk_mounted(is_mounted));
}

fn unmounted() -> Row {
    Row { undo: |site| mount_all(site, true), ..row(Outcome::Waits, |site| mount_all(site, false)) }
}

macro_rules! table {
    ($($name:ident: $row:expr;)*) => {
        $(#[test]
        fn $name() {
            play_all(&$row);
        })*
    };
}

table! {
    unmounted_second_disks: unmounted();
    a_power_cut_with_unclean_elections_and_unmounted_disks:
        Row { settings: "unclean.leader.election.enable=true", is_after_power_cut: true, ..unmounted() };
    a_dropped_log_directory: row(Outcome::Waits, |site| site.configure_all("log.dirs=/srv/a"));
    an_unmounted_metadata_disk: Row {
        undo: |site| site.nodes.iter().for_each(|node| node.rename("/away", A)),
        ..row(Outcome::Refuses("mount its disk"), |site| site.nodes.iter().for_each(|node| node.rename(A, "/away")))
    };
    reordered_log_directories:
        row(Outcome::Refuses("`mv /srv/a/__cluster_metadata-0 /srv/b/`"), |site| site.configure_all("log.dirs=/srv/b,/srv/a"));
    a_new_metadata_log_dir: row(Outcome::Refuses("mv /srv/a/__cluster_metadata-0 /fast/`"), |site| {
        site.configure_all("metadata.log.dir=/fast");
        site.nodes.iter().for_each(|node| node.format(crate::lab::CLUSTER_ID, &[]));
    });
    the_parent_directory: row(Outcome::Refuses("/srv/a has data"), |site| site.configure_all("log.dirs=/srv"));
    swapped_disks: row(Outcome::Serves, |site| site.configure_all("log.dirs=/srv/b,/srv/a\nmetadata.log.dir=/srv/a"));
    a_changed_node_id: row(Outcome::Refuses("belongs to node 1"), |site| {
        site.nodes[0].settings = "node.id=9\ncontroller.quorum.voters=9@node1:9093".to_owned();
    });
    a_cloned_node: row(Outcome::Serves, |site| {
        let twin = site.twin_of_first();
        twin.restore(&site.nodes[0].files());
        site.strangers.push(twin);
    });
    foreign_controllers: row(Outcome::NeverServes, add_foreign_controller);
    a_node_from_a_snapshot: row(Outcome::Serves, |site| {
        site.nodes[0].restore(&site.snapshot);
        // A single node has no other copy of the later records, under Apache Kafka too.
        if site.nodes.len() == 1 {
            site.acknowledged.truncate(PARTITIONS as usize);
        }
        // As the manual demands, a voter that was restored starts only when the others have a leader.
        let others = &mut site.nodes[1..];
        others.iter_mut().for_each(Node::start);
        site.lab.within(30 * SECOND, "the others serve", || others.iter().all(|it| it.state() == State::Serving));
    });
}

/// Makes node 1 a broker of a controller with another cluster id.
fn add_foreign_controller(site: &mut Site) {
    let voters = "controller.quorum.voters=9@foreign:9093";
    let foreign = site.new_node("foreign", &format!("node.id=9\n{voters}"));
    foreign.format("MkU3OEVBNTcwNTJENDM2Qg", &[]);
    site.strangers.push(foreign);
    site.nodes[0].settings = format!("process.roles=broker\nlisteners=PLAINTEXT://:9092\n{voters}");
}

/// Plays a row on one node and on three. A node refuses without the others, so the short form plays that on one only.
fn play_all(row: &Row) {
    play(1, row);
    let is_refusal = matches!(row.outcome, Outcome::Refuses(_) | Outcome::NeverServes);
    if seed::short_or_long(!is_refusal, true) {
        play(3, row);
    }
}

fn play(count: i32, row: &Row) {
    let mut site = Site::start(count, row.settings, &[]);
    if row.is_after_power_cut {
        site.nodes.iter().for_each(|node| node.machine.power_off());
    } else {
        site.stop_all();
    }
    (row.accident)(&mut site);
    site.start_all();
    if matches!(row.outcome, Outcome::Serves) {
        site.await_whole("the replicas are in sync after the accident");
    }
    let written = site.write();
    let state = site.nodes[0].state();
    match row.outcome {
        Outcome::Waits => {
            assert_eq!((state, written), (State::Serving, PARTITIONS / 2), "{count} nodes");
            assert_eq!(site.troubles(Trouble::MissingDirectory).len(), 1, "{count} nodes");
        }
        Outcome::Refuses(words) => {
            assert!(matches!(&state, State::Exited(reason) if reason.contains(words)), "{count} nodes: {state:?}");
        }
        Outcome::NeverServes => assert_ne!(state, State::Serving, "{count} nodes"),
        Outcome::Serves => assert_eq!(written, PARTITIONS, "{count} nodes"),
    }

    site.stop_all();
    site.configure_all("");
    site.strangers.clear();
    (row.undo)(&mut site);
    site.start_all();
    site.await_whole("the replicas are in sync after the undoing");
    let lost = site.lost();
    assert!(lost.is_empty(), "{count} nodes have lost {lost:?}");
    assert_eq!(site.write(), PARTITIONS, "{count} nodes");
    for node in &site.nodes {
        let names = [node.list("/srv"), node.list(A), node.list(B)].concat();
        assert!(!names.iter().any(|name| name.ends_with("-stray")), "{count} nodes: {names:?}");
    }
}
