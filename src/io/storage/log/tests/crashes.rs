//! Stops each operation that changes several files at each of its writes and syncs, on each kind of log.
//!
//! The operation runs on a slow simulated disk. Whenever it waits, a reader looks at the log, and the files that a kill
//! or a power cut would leave are copied. Each distinct copy is then opened: as it is, and without the `*.deleted` files,
//! which Apache Kafka and earlier releases remove. The seed chooses what the power cuts lose, and the copies whose
//! recovery is stopped at each write in turn. `OTTLA_SEEDS=4` runs all pairs of an operation and a kind.

mod history;
mod missing_files;
mod operations;
mod replica;
mod rules;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use host::simulation::{Crash, Delay, DiskFaults, Image, Machine, World};
use host::sync::Mutex;
use seed::Dice;

use crate::checkpoints;
use operations::Operation;
use replica::{DIR, Kind, Replica};
use rules::{Moment, Permitted, Verdict};
use view::{Outline, View};

/// Enough for all tasks that do not wait for the disk.
const INSTANT: Duration = Duration::from_millis(1);
const SLOW: Delay = Delay::up_to(1 << 24);
/// So many consecutive seeds run each operation on all its kinds of log. Each seed runs it on the first kind.
const SEEDS_FOR_ALL: u64 = 4;

/// One operation on one kind of log.
struct Case {
    kind: Kind,
    operation: &'static Operation,
    world: World,
    machine: Machine,
    /// The files that a crash can leave, and when it does.
    crashes: BTreeMap<Image, Vec<Moment>>,
    /// The first evidence of each broken rule.
    faults: BTreeMap<String, String>,
}

impl Case {
    fn judge(kind: Kind, operation: &'static Operation, seed: u64) -> Vec<String> {
        let world = World::new(seed);
        let machine = world.add_machine("one");
        let mut case = Self { kind, operation, world, machine, crashes: BTreeMap::new(), faults: BTreeMap::new() };
        let (permitted, outdated) = case.run_with_readers();
        for name in &outdated {
            case.run_with_checkpoints(&[name]);
        }
        if outdated.len() > 1 {
            case.run_with_checkpoints(&checkpoints::ALL);
        }
        case.interrupt_a_recovery(&mut Dice::new(seed));
        case.add_foreign_starts();
        case.restart_all(&permitted);
        let describe = |(rule, evidence)| format!("{kind:?} log, {}: {rule}\n    {evidence}", operation.name);
        case.faults.into_iter().map(describe).collect()
    }

    fn prepare(&self) -> Arc<Replica> {
        self.machine.restore(self.kind.image());
        self.machine.inspect(|| {
            let replica = Replica::open(self.kind);
            replica.append_unsynced();
            (self.operation.prepare)(&replica);
            Arc::new(replica)
        })
    }

    /// Runs `work`. Calls `at_step` whenever it waits for a change below the path `slow`, and at its end.
    fn step_through(&mut self, slow: &str, work: impl FnOnce() + Send + 'static, mut at_step: impl FnMut(&mut Self)) {
        self.machine.set_disk_faults(DiskFaults {
            under: Some(slow.into()),
            write_delay: SLOW,
            sync_delay: SLOW,
            loses_unsynced_names: true,
            ..DiskFaults::default()
        });
        self.machine.start(pending());
        let task = self.machine.spawn(async move { work() }).unwrap();
        loop {
            self.world.run_for(INSTANT);
            at_step(self);
            if task.is_finished() {
                break;
            }
            let steps = self.world.steps();
            assert!(self.world.run_until(Duration::MAX, || self.world.steps() > steps), "the operation hangs");
        }
        for panic in self.world.panics() {
            self.faults.insert(panic, "a panic".to_owned());
        }
    }

    /// Returns also the checkpoints that a write at some step would have changed.
    fn run_with_readers(&mut self) -> (Permitted, BTreeSet<&'static str>) {
        let replica = self.prepare();
        let permitted = Permitted::new(self.kind, self.operation, Outline::of(&replica.log));
        let views = Arc::new(Mutex::new(Vec::new()));
        let mut outdated = BTreeSet::new();
        self.step_through("/", self.operation.on(&replica), |case| {
            case.note_crashes(&Moment::of(&replica.log));
            outdated.extend(replica.outdated_checkpoints(&case.machine.image_after(Crash::Kill)));
            let log = replica.log.clone();
            let views = views.clone();
            case.machine.spawn(async move {
                let view = View::of(&log);
                views.lock().push(view);
            });
            case.world.run_for(INSTANT);
        });
        let mut views = views.lock();
        views.dedup();
        for view in views.iter() {
            self.note(permitted.for_reader(view), || format!("a reader sees {view:?}"));
        }
        let last = Outline::of(&replica.log);
        self.note(permitted.at_end(&last), || format!("{last:?}"));
        (permitted, outdated)
    }

    /// Runs the operation while these checkpoints are written after each step.
    fn run_with_checkpoints(&mut self, names: &[&'static str]) {
        let replica = self.prepare();
        self.step_through(DIR, self.operation.on(&replica), |case| {
            for name in replica.outdated_checkpoints(&case.machine.image_after(Crash::Kill)) {
                if names.contains(&name) {
                    case.machine.inspect(|| replica.write_checkpoint(name));
                }
            }
            case.note_crashes(&Moment::of(&replica.log));
        });
    }

    fn interrupt_a_recovery(&mut self, dice: &mut Dice) {
        let (image, moments) = self.crashes.iter().nth(dice.index(self.crashes.len())).unwrap();
        let moment = Moment { is_in_recovery: true, ..moments[0].clone() };
        self.machine.restore(image);
        let kind = self.kind;
        self.step_through("/", move || drop(Replica::open(kind)), |case| case.note_crashes(&moment));
    }

    fn note_crashes(&mut self, moment: &Moment) {
        self.note_crash(self.machine.image_after(Crash::Kill), moment.clone());
        self.note_crash(self.machine.image_after(Crash::PowerOff), Moment { lost_power: true, ..moment.clone() });
    }

    fn note_crash(&mut self, mut image: Image, moment: Moment) {
        // No start reads these, and most steps change nothing else.
        image.retain(|path, _| !path.ends_with(".tmp") && !path.ends_with(".new.deleted"));
        let moments = self.crashes.entry(image).or_default();
        if !moments.contains(&moment) {
            moments.push(moment);
        }
    }

    fn add_foreign_starts(&mut self) {
        for (mut image, moments) in self.crashes.clone() {
            image.retain(|path, _| !path.ends_with(".deleted"));
            let foreign = moments.into_iter().map(|moment| Moment { lost_own_files: true, ..moment });
            self.crashes.entry(image).or_default().extend(foreign);
        }
    }

    fn restart_all(&mut self, permitted: &Permitted) {
        for (image, moments) in std::mem::take(&mut self.crashes) {
            let restarted = restart(&self.machine, self.kind, &image);
            for moment in moments {
                let verdict = match &restarted {
                    Ok(restarted) => permitted.after_crash(&moment, restarted),
                    Err(error) => Err(error.clone()),
                };
                self.note(verdict, || format!("{moment:?}\n    {}\n    {restarted:?}", listing(&image)));
            }
        }
    }

    fn note(&mut self, verdict: Verdict, evidence: impl FnOnce() -> String) {
        if let Err(rule) = verdict {
            self.faults.entry(rule).or_insert_with(evidence);
        }
    }
}

/// A log after a start.
#[derive(Debug)]
struct Restarted {
    opened: View,
    /// The log after its repair, if it has asked for one.
    healed: Option<View>,
}

fn restart(machine: &Machine, kind: Kind, image: &Image) -> Result<Restarted, String> {
    machine.restore(image);
    let open = || {
        let replica = Replica::try_open(kind).map_err(|error| format!("the log does not open: {error}"))?;
        let opened = View::of(&replica.log);
        if !replica.log.repair().has_damage() {
            return Ok(Restarted { opened, healed: None });
        }
        replica.heal();
        Ok(Restarted { opened, healed: Some(View::of(&replica.log)) })
    };
    machine.inspect(|| catch_unwind(AssertUnwindSafe(open))).unwrap_or_else(|_| Err("the start panics".to_owned()))
}

/// Returns the names of the files, with the content of text files and the size of the others.
fn listing(image: &Image) -> String {
    let describe = |(path, content): (&String, &Vec<u8>)| {
        let name = path.trim_start_matches(DIR).replace("/000000000000000000", "");
        match str::from_utf8(content) {
            Ok(text) if text.ends_with('\n') => format!("{name}:{text:?}"),
            _ => format!("{name}:{}", content.len()),
        }
    };
    Vec::from_iter(image.iter().map(describe)).join(" ")
}

fn judge(kind: Kind) {
    for seed in seed::series(1) {
        let mut dice = Dice::new(seed);
        let mut faults = Vec::new();
        for (row, operation) in operations::ALL.iter().enumerate() {
            let Some(column) = operation.kinds.iter().position(|it| *it == kind) else { continue };
            if column == 0 || (row + column) as u64 % SEEDS_FOR_ALL == seed % SEEDS_FOR_ALL {
                faults.extend(Case::judge(kind, operation, dice.next_u64()));
            }
        }
        assert!(faults.is_empty(), "OTTLA_SEED={seed}\n{}", faults.join("\n"));
    }
}

#[test]
fn a_plain_log_survives_a_crash_at_each_write() {
    judge(Kind::Plain);
}

#[test]
fn a_replicated_log_survives_a_crash_at_each_write() {
    judge(Kind::Replicated);
}

#[test]
fn a_trimmed_log_survives_a_crash_at_each_write() {
    judge(Kind::Trimmed);
}

#[test]
fn a_compacted_log_survives_a_crash_at_each_write() {
    judge(Kind::Compacted);
}

#[test]
fn a_tiered_log_survives_a_crash_at_each_write() {
    judge(Kind::Tiered);
}

#[test]
fn a_mirrored_log_survives_a_crash_at_each_write() {
    judge(Kind::Mirrored);
}

#[test]
fn a_holed_log_survives_a_crash_at_each_write() {
    judge(Kind::Holed);
}
