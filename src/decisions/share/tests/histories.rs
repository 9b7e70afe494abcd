//! Random histories of one share partition: members that lose, repeat and delay their requests, locks that expire,
//! writes that are refused or whose answers are lost, leaders that move, and a log that is compacted and cut. A model
//! with one entry for each offset judges them.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, ProducerId, Timestamp};
use seed::Dice;
use share_state::{StateBatch, StateUpdate};

use super::{RULES, batch, batches_of, load, offsets};
use crate::{AcknowledgeType, Acknowledgement, Demand, LogBatch, LogRead, Rules, SharePartition};

const MEMBERS: [&str; 4] = ["a", "b", "c", "d"];

/// What the share coordinator has: of two states of an offset, the higher delivery count wins, then the higher state.
#[derive(Default)]
struct Stored {
    start: i64,
    states: BTreeMap<i64, (i16, i8)>,
}

struct Holder {
    member: &'static str,
    until: Timestamp,
}

struct World {
    dice: Dice,
    now: Timestamp,
    rules: Rules,
    records: SharePartition,
    stored: Stored,
    log: Vec<LogBatch>,
    log_start: i64,
    aborted: Vec<(ProducerId, Offset)>,
    /// Offsets that no member may get, and those that the log has lost.
    hidden: BTreeSet<i64>,
    lost: BTreeSet<i64>,
    /// Reads whose fetches have not yet acquired anything.
    reads: Vec<LogRead>,
    holders: BTreeMap<i64, Holder>,
    /// What members got, whether they still hold it or not.
    received: Vec<(&'static str, std::ops::Range<i64>)>,
    /// The acknowledgements of the next write, and the write in progress with its own.
    queued: Vec<(i64, AcknowledgeType)>,
    writing: Option<(StateUpdate, Vec<(i64, AcknowledgeType)>)>,
    /// The last delivery count of each offset under this leader, and the highest under any.
    counts: BTreeMap<i64, i16>,
    highest: BTreeMap<i64, i16>,
    /// Offsets that a member has tried to finish, and those whose finish was confirmed.
    attempted: BTreeSet<i64>,
    finished: BTreeMap<i64, AcknowledgeType>,
    /// Offsets that were accepted by a write whose answer was lost. That counts even if the member then rejects them.
    unconfirmed: BTreeSet<i64>,
    dead: BTreeSet<i64>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut dice = Dice::new(seed);
        let rules = Rules {
            delivery_limit: 2 + dice.below(6) as i16,
            max_in_flight: 10 + dice.below(60) as i64,
            has_dead_letter_queue: dice.below(2) == 0,
            ..RULES
        };
        Self {
            dice,
            now: Timestamp(0),
            rules,
            records: load(0, vec![], &rules),
            stored: Stored::default(),
            log: Vec::new(),
            log_start: 0,
            aborted: Vec::new(),
            hidden: BTreeSet::new(),
            lost: BTreeSet::new(),
            reads: Vec::new(),
            holders: BTreeMap::new(),
            received: Vec::new(),
            queued: Vec::new(),
            writing: None,
            counts: BTreeMap::new(),
            highest: BTreeMap::new(),
            attempted: BTreeSet::new(),
            finished: BTreeMap::new(),
            unconfirmed: BTreeSet::new(),
            dead: BTreeSet::new(),
        }
    }

    fn below(&mut self, bound: i64) -> i64 {
        self.dice.below(bound as u64) as i64
    }

    fn log_end(&self) -> i64 {
        self.log.last().map_or(0, |batch| batch.offsets.end.0)
    }

    fn step(&mut self) {
        let member = MEMBERS[self.dice.index(MEMBERS.len())];
        match self.below(100) {
            0..10 => self.append(),
            10..28 => self.read(),
            28..46 => drop(self.acquire(member)),
            46..68 => self.acknowledge_some(),
            68..86 => {
                let (is_applied, is_answered) = (self.below(5) > 0, self.below(5) > 0);
                self.write(is_applied, is_applied && is_answered);
            }
            86..91 => {
                let ms = self.below(700);
                self.wait(ms);
            }
            91..94 => self.send_dead_letters(),
            94..96 => {
                self.records.release(member, self.now, &self.rules);
                self.holders.values_mut().filter(|it| it.member == member).for_each(|it| it.until = self.now);
            }
            96 | 97 => self.compact(),
            98 => self.cut(),
            _ => self.move_leader(),
        }
        assert!(self.records.in_flight() < self.rules.max_in_flight + 10, "too many records are in flight");
    }

    fn append(&mut self) {
        let start = self.log_end();
        let range = start..start + 1 + self.below(9);
        let mut batch = batch(range.clone());
        if self.below(6) == 0 {
            batch.transaction_of = Some(ProducerId(start));
            self.aborted.push((ProducerId(start), Offset(start)));
            self.hidden.extend(range);
        }
        self.log.push(batch);
    }

    fn compact(&mut self) {
        if self.log.len() > 1 {
            let removed = self.log.remove(self.dice.index(self.log.len() - 1)).offsets;
            self.lost.extend(removed.start.0..removed.end.0);
        }
    }

    fn cut(&mut self) {
        self.log_start = (self.log_start + self.below(30)).min(self.log_end());
        self.lost.extend(0..self.log_start);
    }

    fn read(&mut self) {
        let max_records = 1 + self.below(25);
        let Some(wanted) = self.records.wanted(max_records, &self.rules) else { return };
        if wanted.start.0 < self.log_start {
            return self.records.move_log_start(Offset(self.log_start));
        }
        let batches = batches_of(&self.log, &wanted);
        let end = Offset(self.log_end());
        self.reads.push(LogRead { from: wanted.start, end, batches, aborted: self.aborted.clone() });
    }

    /// Acquires records of any earlier read, and returns them.
    fn acquire(&mut self, member: &'static str) -> Vec<i64> {
        if self.reads.is_empty() {
            return Vec::new();
        }
        let read = self.reads.swap_remove(self.dice.index(self.reads.len()));
        let (max_records, is_strict, batch_size) = (1 + self.below(25), self.below(2) == 0, self.below(12));
        let demand = Demand { member: member.into(), max_records, is_strict, batch_size };
        let acquisition = self.records.acquire(&demand, &read, self.now, &self.rules);
        let (sent, mut all) = (&read.batches[acquisition.batches], Vec::new());
        for acquired in acquisition.records {
            let (range, count) = (acquired.offsets.start.0..acquired.offsets.end.0, acquired.deliveries);
            self.received.push((member, range.clone()));
            for offset in range {
                assert!(sent.iter().any(|batch| batch.offsets.contains(&Offset(offset))), "{offset} is not sent");
                assert!(!self.hidden.contains(&offset), "{offset} was aborted");
                assert!(!self.finished.contains_key(&offset), "{offset} returns after its acknowledgement");
                assert!(!self.dead.contains(&offset), "{offset} returns from the dead letter queue");
                assert!(count <= self.rules.delivery_limit, "{offset} is delivered beyond the limit");
                let stored = self.stored.states.get(&offset).map_or(0, |(count, _)| *count);
                assert_eq!(count, 1 + self.counts.insert(offset, count).unwrap_or(stored), "the count of {offset}");
                self.highest.entry(offset).and_modify(|highest| *highest = count.max(*highest)).or_insert(count);
                let holder = Holder { member, until: self.now.plus_ms(self.rules.lock_ms.into()) };
                let before = self.holders.insert(offset, holder);
                assert!(before.is_none_or(|before| before.until <= self.now), "{offset} is with two members");
                all.push(offset);
            }
        }
        assert_eq!(all.len() as i64, acquisition.count);
        assert!(!is_strict || acquisition.count <= max_records);
        all
    }

    /// Acknowledges a part of something that a member got recently, perhaps for the second time.
    fn acknowledge_some(&mut self) {
        let back = self.dice.index(6);
        let Some((member, range)) = self.received.iter().rev().nth(back).cloned() else { return };
        let start = range.start + self.below(2) * self.below(range.end - range.start);
        let kind = AcknowledgeType::ALL[[0, 1, 1, 1, 1, 2, 2, 2, 3, 4][self.dice.index(10)]];
        self.acknowledge(member, start..range.end, kind);
    }

    fn acknowledge(&mut self, member: &str, range: std::ops::Range<i64>, kind: AcknowledgeType) {
        let is_pending = |offset: &i64| {
            let in_write = self.writing.iter().flat_map(|(_, acknowledged)| acknowledged);
            self.queued.iter().chain(in_write).any(|(pending, _)| pending == offset)
        };
        let holder = |offset: &i64| self.holders.get(offset).filter(|it| it.member == member && !is_pending(offset));
        let is_valid = range.clone().all(|offset| holder(&offset).is_some_and(|it| it.until > self.now));
        let held: Vec<i64> = range.clone().filter(|offset| holder(offset).is_some()).collect();
        let start = self.records.start_offset().0;
        let acknowledgement = Acknowledgement { offsets: offsets(range.clone()), kind };
        if let Err(error) = self.records.acknowledge(member, &[acknowledgement], self.now, &self.rules) {
            return assert!(!is_valid, "{member} holds {range:?}, but: {error}");
        }
        // After a change of the leader, offsets that were delivered once may turn out to be compacted.
        for offset in range.filter(|offset| *offset >= start && (held.contains(offset) || !self.lost.contains(offset)))
        {
            assert!(held.contains(&offset), "{member} has acknowledged {offset} without holding it");
            match (kind, self.holders.get_mut(&offset)) {
                (AcknowledgeType::Renew, Some(holder)) => holder.until = self.now.plus_ms(self.rules.lock_ms.into()),
                _ => self.queued.push((offset, kind)),
            }
            if !matches!(kind, AcknowledgeType::Release | AcknowledgeType::Renew) {
                self.attempted.insert(offset);
            }
        }
    }

    /// Ends the write in progress, and begins the next.
    fn write(&mut self, is_applied: bool, is_confirmed: bool) {
        if let Some((update, acknowledged)) = self.writing.take() {
            if is_applied {
                self.stored.apply(&update);
            }
            if is_applied && !is_confirmed {
                let ended =
                    acknowledged.iter().filter(|(_, it)| matches!(it, AcknowledgeType::Accept | AcknowledgeType::Gap));
                self.unconfirmed.extend(ended.map(|(offset, _)| *offset));
            }
            self.records.end_write(is_confirmed);
            for (offset, kind) in acknowledged.into_iter().filter(|_| is_confirmed) {
                self.holders.remove(&offset);
                if kind != AcknowledgeType::Release {
                    self.finished.insert(offset, kind);
                }
            }
        }
        self.writing = self.records.begin_write().map(|update| (update, std::mem::take(&mut self.queued)));
        assert!(self.queued.is_empty(), "acknowledgements wait for a write that does not come");
    }

    fn wait(&mut self, ms: i64) {
        self.now = self.now.plus_ms(ms);
        if self.records.next_expiry().is_some_and(|expiry| expiry <= self.now) {
            self.records.expire(self.now, &self.rules);
        }
    }

    fn send_dead_letters(&mut self) {
        let letters = self.records.dead_letters();
        self.dead.extend(letters.iter().flat_map(|letter| letter.offsets.start.0..letter.offsets.end.0));
        self.records.archive(&letters);
    }

    fn move_leader(&mut self) {
        if let Some((update, _)) = self.writing.take().filter(|_| self.dice.below(2) == 0) {
            self.stored.apply(&update);
        }
        let batches = self.stored.states.iter().map(|(offset, (delivery_count, delivery_state))| StateBatch {
            first_offset: Offset(*offset),
            last_offset: Offset(*offset),
            delivery_state: *delivery_state,
            delivery_count: *delivery_count,
        });
        self.records = load(self.stored.start, batches.collect(), &self.rules);
        self.counts = self.stored.states.iter().map(|(offset, (count, _))| (*offset, *count)).collect();
        self.holders.clear();
        self.queued.clear();
        self.reads.clear();
    }

    /// Lets one reliable member finish the log, and checks that nothing was skipped.
    fn drain(&mut self) {
        for _ in 0..10_000 {
            if self.records.is_settled() && self.records.start_offset().0 == self.log_end() {
                break;
            }
            self.wait(self.rules.lock_ms.into());
            self.reads.clear();
            self.read();
            for offset in self.acquire("a") {
                self.acknowledge("a", offset..offset + 1, AcknowledgeType::Accept);
            }
            self.write(true, true);
            self.write(true, true);
            self.send_dead_letters();
        }
        assert_eq!(self.stored.start, self.log_end(), "the group should have reached the end of the log");
        for offset in (0..self.log_end()).filter(|it| !self.hidden.contains(it) && !self.lost.contains(it)) {
            let is_exhausted = self.highest.get(&offset) == Some(&self.rules.delivery_limit);
            assert!(self.attempted.contains(&offset) || is_exhausted, "{offset} was skipped");
            let is_dead =
                self.finished.get(&offset) == Some(&AcknowledgeType::Reject) || !self.attempted.contains(&offset);
            let is_ambiguous = self.unconfirmed.contains(&offset);
            let is_missing = self.rules.has_dead_letter_queue && is_dead && !self.dead.contains(&offset);
            assert!(!is_missing || is_ambiguous, "{offset} is not in the dead letter queue");
        }
    }
}

impl Stored {
    fn apply(&mut self, update: &StateUpdate) {
        for batch in &update.batches {
            assert!(update.start_offset <= batch.first_offset && batch.first_offset <= batch.last_offset);
            for offset in batch.first_offset.0..=batch.last_offset.0 {
                let state = self.states.entry(offset).or_default();
                *state = (batch.delivery_count, batch.delivery_state).max(*state);
            }
        }
        self.start = self.start.max(update.start_offset.0);
        self.states = self.states.split_off(&self.start);
    }
}

#[test]
fn random_histories_keep_the_invariants() {
    let (mut finished, mut dead) = (0, 0);
    for seed in seed::series(150) {
        eprintln!("seed {seed}");
        let mut world = World::new(seed);
        (0..600).for_each(|_| world.step());
        (finished, dead) = (finished + world.finished.len(), dead + world.dead.len());
        world.drain();
    }
    assert!(finished > 0 && dead > 0, "the histories should finish records, and give some up");
}
