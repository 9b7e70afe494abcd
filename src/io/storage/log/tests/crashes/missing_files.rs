//! Starts each kind of log without some of the files that have no records: each by itself, and all of one kind.

use std::collections::BTreeSet;

use host::simulation::{Crash, Image, Machine, World};

use super::replica::{Kind, Replica};
use super::rules::{ContentRules, Verdict, require};
use super::view::Outline;
use super::{listing, restart};
use crate::log::files::EPOCHS;

/// The endings of the names that are lost together.
const KINDS_OF_FILES: [&str; 8] =
    [".index", ".timeindex", ".txnindex", "index", ".snapshot", "offset-checkpoint", "checkpoint", ".deleted"];

fn losses(kind: Kind, image: &Image) -> BTreeSet<Vec<&String>> {
    let paths = || image.keys().filter(|path| !path.ends_with(".log"));
    let mut losses = BTreeSet::from_iter(paths().map(|path| vec![path]));
    for ending in KINDS_OF_FILES {
        losses.insert(paths().filter(|path| path.ends_with(ending)).collect());
    }
    losses.insert(paths().filter(|path| !path.ends_with(".deleted")).collect());
    // Segments alone show neither that the tier has records, nor that a gap is a hole and no torn end.
    if !matches!(kind, Kind::Tiered | Kind::Holed) {
        losses.insert(paths().collect());
    }
    losses
}

fn check(machine: &Machine, kind: Kind, before: &Outline, left: &Image) -> Verdict {
    let has = |ending: &str| left.keys().any(|path| path.ends_with(ending));
    let restarted = match restart(machine, kind, left) {
        // No segment has the epochs of the remote records, so the log asks for the file.
        Err(error) if kind == Kind::Tiered && !has(EPOCHS) && error.contains(EPOCHS) => return Ok(()),
        restarted => restarted?,
    };
    let log = &restarted.opened.outline;
    let mut rules = ContentRules::of(kind);
    rules.may_forget_deleted = !has(".snapshot") && !has(".deleted");
    require(log.start <= before.start && log.end == before.end, "records are lost")
        .and(require(log.lost_end.is_none(), "a whole log says that it is short"))
        .and(rules.check_restarted(&restarted))
        .map_err(|rule| format!("{rule}\n    {}\n    {restarted:?}", listing(left)))
}

fn judge(kinds: &[Kind], stop: fn(&Replica)) {
    let world = World::new(0);
    let machine = world.add_machine("one");
    let mut faults = Vec::new();
    for &kind in kinds {
        machine.restore(kind.image());
        let before = machine.inspect(|| {
            let replica = Replica::open(kind);
            replica.fetch(21);
            stop(&replica);
            Outline::of(&replica.log)
        });
        let image = machine.image_after(Crash::Kill);
        for lost in losses(kind, &image) {
            let mut left = image.clone();
            left.retain(|path, _| !lost.contains(&path));
            if let Err(fault) = check(&machine, kind, &before, &left) {
                faults.push(format!("{kind:?} log, without {lost:?}: {fault}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn missing_files_cost_no_record_after_a_clean_stop() {
    judge(Kind::ALL, Replica::shut_down);
}

#[test]
fn missing_files_cost_no_record_after_a_kill() {
    judge(Kind::ALL, |replica| {
        replica.roll();
        replica.flush();
        replica.fetch(super::history::LEADER_END);
        replica.write_checkpoints();
    });
}

#[test]
fn missing_files_cost_no_record_of_a_log_that_is_mostly_in_the_tier() {
    judge(&[Kind::Tiered], |replica| {
        replica.offload(11);
        replica.shut_down();
    });
    judge(&[Kind::Tiered], |replica| {
        replica.roll();
        replica.offload(21);
        replica.write_checkpoints();
    });
}
