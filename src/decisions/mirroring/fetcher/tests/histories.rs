//! Seeded random histories of a source that restarts, compacts, expires records, is rolled back and returns.
//!
//! [`World`] checks at each step that no copy is spliced, and that no healthy copy fails. At the end of a history, we
//! check that one partition does not hold up another, and that every copy which fits its source goes on.

use model::Offset;
use seed::Dice;

use super::logs::{Source, view};
use super::world::{Work, World, key};
use crate::fetcher::{Copies, Lane, Place, ReadOutcome};

const PARTITIONS: usize = 4;

struct History {
    seed: u64,
    dice: Dice,
    world: World,
    /// Snapshots of the source, and the logs that a rollback has replaced.
    shelf: Vec<Vec<Source>>,
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}\nrepeat this with {}={} OTTLA_SEEDS=1", self.world.transcript, seed::VARIABLE, self.seed);
        }
    }
}

impl History {
    fn step(&mut self) {
        let Self { dice, world, .. } = self;
        let index = dice.index(PARTITIONS);
        let running = dice.index(world.running.len());
        let is_running = running < world.running.len();
        match dice.below(100) {
            0..=59 if is_running => world.finish(running),
            60..=61 if is_running => world.fail(running),
            // Only a quota that withholds a read for twelve seconds makes the fetcher give up, so let no time pass.
            62 if is_running && world.running[running].slot().is_some_and(|(_, place)| place == Place::Source) => {
                world.end_read(running, ReadOutcome::Withheld);
                world.run(|work| work.slot().is_none());
            }
            63..=64 => {
                let copy = &mut world.copies.0[index];
                copy.local_start = copy.offsets.end;
                copy.uncommitted = dice.below(2) as i64;
            }
            65 => world.room = 1 + dice.index(5),
            66 if dice.below(3) == 0 => {
                world.say(format_args!("# the leader here is replaced"));
                world.replace_leader();
            }
            67..=84 => self.change_source(index),
            85..=87 => world.look_up(11_000),
            _ => world.look_up(10),
        }
    }

    fn change_source(&mut self, index: usize) {
        let Self { dice, world, shelf, .. } = self;
        let end = world.sources[index].end();
        let recent = end.plus(-(dice.below(4) as i64)).max(Offset(0));
        match dice.below(24) {
            0..=1 => {
                world.say(format_args!("# {index} compacts {recent} and the offset before"));
                world.sources[index].compact(recent);
                world.sources[index].compact(recent.plus(-1));
            }
            2 => {
                world.say(format_args!("# {index} expires below {recent}"));
                world.sources[index].expire(recent);
            }
            3..=4 => {
                world.say(format_args!("# the source restarts, with a new leader epoch for {index}"));
                shelf.push(world.sources.clone());
                world.sources[index].elect();
                world.sources[index].forget_epochs();
                world.restart(world.sources.clone());
            }
            5..=6 if !shelf.is_empty() => {
                // The first partition is never rolled back, so each history has a healthy one.
                let at = dice.index(shelf.len());
                let mut restored = std::mem::replace(&mut shelf[at], world.sources.clone());
                restored[0] = world.sources[0].clone();
                world.restart(restored);
                // Producers may make a restored log as long as the copy before the mirror notices anything.
                for index in 0..PARTITIONS {
                    for _ in 0..dice.below(2) * dice.below(6) {
                        world.write(index, false);
                    }
                }
                let ends = Vec::from_iter(world.sources.iter().map(|source| source.end().0));
                world.say(format_args!("# the source is restored from snapshot {at}, and grows to {ends:?}"));
            }
            choice => {
                world.say(format_args!("# {index} gets offset {end}"));
                world.write(index, choice < 10);
            }
        }
    }

    /// Gives the fetcher all the time that it needs, but finishes no work that is `stuck`.
    fn calm(&mut self, stuck: impl Fn(&Work) -> bool) {
        self.world.room = 100;
        for _ in 0..4 {
            self.world.look_up(11_000);
            self.world.run(&stuck);
        }
    }

    fn is_complete(&self, index: usize) -> bool {
        let copy = &self.world.copies.0[index];
        copy.is_proven && copy.offsets.end == self.world.sources[index].end()
    }

    /// Healthy partitions with new records go on, although all comparisons in the background and the tier hang.
    fn check_that_nothing_is_held_up(&mut self) {
        self.world.say(format_args!("# the source restarts, and only urgent work ends"));
        self.world.restart(self.world.sources.clone());
        let stuck = |work: &Work| work.slot().is_some_and(|(lane, at)| lane == Lane::Background || at == Place::Tier);
        if self.dice.below(2) == 0 {
            self.calm(stuck);
        }
        let mut expected = Vec::new();
        for index in 0..PARTITIONS {
            if self.dice.below(3) == 0 {
                continue;
            }
            self.world.write(index, false);
            let copy = &self.world.copies.0[index];
            let last = copy.last_data().map_or(copy.offsets.start, |batch| view(batch).base_offset());
            if !self.world.was_hurt[index] && last >= copy.local_start {
                expected.push(index);
            }
        }
        self.calm(stuck);
        for index in expected {
            assert!(self.is_complete(index), "partition {index} is held up by others");
        }
    }

    /// Each copy that fits its source goes on. One that has diverged does so if the source has its last data record.
    fn check_recovery(&mut self) {
        self.world.say(format_args!("# all work ends"));
        self.calm(|_| false);
        let mut expected = Vec::new();
        for index in 0..PARTITIONS {
            self.world.write(index, false);
            let (copy, source) = (&self.world.copies.0[index], &self.world.sources[index]);
            let is_comparable = copy.last_data().is_some_and(|batch| source.batches.contains(batch));
            let has_grown = copy.mark.is_some_and(|end| end < copy.offsets.end);
            let may_recover = !self.world.copies.has_diverged(key(index)) || (is_comparable && !has_grown);
            if self.world.fits(index) && may_recover {
                expected.push(index);
            }
        }
        self.calm(|_| false);
        for index in expected {
            assert!(self.is_complete(index), "partition {index} fits its source, and does not go on");
        }
    }
}

#[test]
fn no_copy_is_spliced_no_healthy_one_fails_and_none_holds_up_another() {
    for seed in seed::series(seed::short_or_long(150, 20_000)) {
        let mut history = History { seed, dice: Dice::new(seed), world: World::new(PARTITIONS), shelf: Vec::new() };
        for _ in 0..600 {
            history.step();
        }
        history.check_that_nothing_is_held_up();
        history.check_recovery();
    }
}
