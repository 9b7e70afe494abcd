//! Random operations on a journal, which is reopened after every step, sometimes after a torn write.

use std::time::Duration;

use host::simulation::{DiskFaults, World};
use model::{LeaderEpoch, Offset};
use openraft::EntryPayload;
use seed::Dice;

use super::*;
use crate::files::entry::{log_id, term};

/// The expected journal: the last purged entry, and the entries after it.
#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    base: Option<LogId>,
    entries: Vec<LogId>,
}

impl Model {
    fn of(journal: &Journal) -> Self {
        let entries = journal.read(.., usize::MAX).into_iter().map(|entry| entry.log_id).collect();
        Self { base: journal.base().0, entries }
    }

    fn last(&self) -> Option<LogId> {
        self.entries.last().copied().or(self.base)
    }

    fn base(&self) -> (Option<LogId>, OffsetAndEpoch) {
        (self.base, OffsetAndEpoch { end: Offset(0), epoch: LeaderEpoch(0) })
    }
}

/// Returns the last file of a journal, and its length.
fn last_file(dir: &Path) -> Option<(std::path::PathBuf, u64)> {
    let (_, path) = files::names(dir).unwrap().pop()?;
    let len = host::fs::metadata_len(&path).unwrap();
    Some((path, len))
}

fn history(seed: u64) {
    let mut dice = Dice::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let roll_bytes = 1 + dice.below(300);
    let mut model = Model::default();
    let mut current_term = 1;
    for step in 0..60 {
        let journal = Journal::open_rolling(dir.path(), model.base(), roll_bytes).unwrap();
        assert_eq!(Model::of(&journal), model, "seed {seed}, step {step}, files of {roll_bytes} bytes");
        let (before, file) = (model.clone(), last_file(dir.path()));
        match dice.below(8) {
            0 if !model.entries.is_empty() => {
                let keep = dice.below(model.entries.len() as u64) as usize;
                journal.truncate(model.entries[keep].index).unwrap();
                model.entries.truncate(keep);
                current_term += 1;
            }
            1 if !model.entries.is_empty() => {
                let upto = dice.below(model.entries.len() as u64) as usize;
                model.base = Some(model.entries[upto]);
                model.entries.drain(..=upto);
                journal.purge_upto((model.base.unwrap(), OffsetAndEpoch::default())).unwrap();
                continue;
            }
            2 if dice.below(3) == 0 => {
                // Install a snapshot that ends beyond the journal's last entry.
                current_term += 1;
                let base = log_id(current_term, model.last().map_or(0, |id| id.index) + 1 + dice.below(50));
                model = Model { base: Some(base), entries: vec![] };
                journal.purge_upto((base, OffsetAndEpoch::default())).unwrap();
                continue;
            }
            2 if dice.below(3) == 0 => {
                current_term += 1;
                let index = model.last().map_or(0, |id| id.index) + 1 + dice.below(50);
                model = Model { base: Some(log_id(current_term, index)), entries: vec![] };
                journal.restart(model.base()).unwrap();
                continue;
            }
            _ => {
                current_term += dice.below(2);
                let term = current_term.max(model.last().map_or(0, |id| term(&id)));
                let next = model.last().map_or(0, |id| id.index + 1);
                let ids: Vec<LogId> = (next..=next + dice.below(6)).map(|index| log_id(term, index)).collect();
                let entry = |id: &LogId| Entry { log_id: *id, payload: EntryPayload::Blank };
                journal.append(ids.iter().map(entry).collect()).unwrap();
                model.entries.extend(ids);
            }
        }
        drop(journal);
        // Simulate a power cut: keep only a prefix of what this step wrote. Reopening should then discard the step.
        if dice.below(4) == 0 {
            let (path, len) = last_file(dir.path()).unwrap();
            let old_len = file.filter(|(old_path, _)| *old_path == path).map_or(0, |(_, len)| len);
            let torn = host::fs::File::open_rw(&path).unwrap();
            torn.set_len(old_len + dice.below(len - old_len)).unwrap();
            model = before;
        }
    }
}

#[test]
fn a_reopened_journal_has_the_expected_entries_after_random_operations() {
    for seed in seed::series(40) {
        eprintln!("seed {seed}");
        history(seed);
    }
}

#[test]
fn an_entry_whose_sync_has_failed_is_on_disk_once_the_journal_is_opened_again() {
    let world = World::new(seed::get());
    let machine = world.add_machine("node");
    let open = || Journal::open(Path::new("/"), Model::default().base()).unwrap();
    let blank = |index| vec![Entry { log_id: log_id(1, index), payload: EntryPayload::Blank }];
    let own = machine.clone();
    let failing = async move {
        let journal = open();
        journal.append(blank(0)).unwrap();
        own.set_disk_faults(DiskFaults { sync_errors: 1.0, ..DiskFaults::default() });
        journal.append(blank(1)).is_err()
    };
    assert_eq!(world.run(&machine, Duration::from_secs(60), failing), Some(true));

    let entries = || machine.inspect(|| Model::of(&open()).entries);
    assert_eq!(entries(), [log_id(1, 0), log_id(1, 1)]);
    machine.power_off();
    assert_eq!(entries(), [log_id(1, 0), log_id(1, 1)]);
}

#[test]
fn entries_that_a_received_snapshot_has_replaced_are_removed_for_good() {
    let dir = tempfile::tempdir().unwrap();
    let open = |base| Journal::open(dir.path(), (base, OffsetAndEpoch::default())).unwrap();
    let blank = |term, index| Entry { log_id: log_id(term, index), payload: EntryPayload::Blank };
    open(None).append(vec![blank(3, 0), blank(3, 1), blank(3, 2), blank(6, 3)]).unwrap();

    let snapshot = Some(log_id(5, 1));
    assert_eq!(open(snapshot).last(), snapshot);
    open(snapshot).append(vec![blank(5, 2)]).unwrap();
    assert_eq!(open(snapshot).last(), Some(log_id(5, 2)), "the entry of term 6 should not return");
}
