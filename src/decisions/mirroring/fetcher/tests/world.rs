//! Drives a [`Fetcher`] as a broker does, between models of a source and its copies. Every step is written to a
//! transcript, and checked against the rules that must always hold.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};
use sorting::Collect as _;

use super::logs::{CopyLog, Source, view};
use crate::fetcher::*;

/// The leader epoch here, which is above all of the source's.
const EPOCH: LeaderEpoch = LeaderEpoch(10_000);

pub fn key(index: usize) -> Key {
    (TopicId::default(), PartitionIndex(index as i32))
}

fn index(key: Key) -> usize {
    key.1.0 as usize
}

#[derive(Debug)]
pub struct Copied(pub Vec<CopyLog>);

impl Copies for Copied {
    fn offsets(&self, key: Key) -> Range<Offset> {
        self.0[index(key)].offsets.clone()
    }

    fn high_watermark(&self, key: Key) -> Offset {
        let copy = &self.0[index(key)];
        copy.offsets.end.plus(-copy.uncommitted)
    }

    fn epoch_at(&self, key: Key, offset: Offset) -> Option<LeaderEpoch> {
        self.0[index(key)].epochs.iter().rfind(|(_, first)| *first <= offset).map(|(epoch, _)| *epoch)
    }

    fn end_of_epoch(&self, key: Key, epoch: LeaderEpoch) -> Offset {
        let copy = &self.0[index(key)];
        copy.epochs.iter().find(|(known, _)| *known > epoch).map_or(copy.offsets.end, |(_, first)| *first)
    }

    fn is_compacted(&self, _: Key) -> bool {
        true
    }

    fn has_diverged(&self, key: Key) -> bool {
        let copy = &self.0[index(key)];
        !copy.offsets.is_empty() && (copy.has_diverged || copy.mark.is_some())
    }

    fn diverged_mark(&self, key: Key) -> Option<Offset> {
        self.0[index(key)].mark
    }

    fn protecting_rule(&self, key: Key) -> Option<String> {
        self.0[index(key)].rule.clone()
    }

    fn delete_risk(&self, _: Key) -> DeleteRisk {
        DeleteRisk { is_overtaken: true, ..DeleteRisk::default() }
    }

    fn has_stored(&self, key: Key, prerequisite: Prerequisite) -> bool {
        match prerequisite {
            Prerequisite::Skip { to, .. } => self.0[index(key)].skipped_to >= to,
            Prerequisite::Comparison { below, .. } => self.0[index(key)].compared_below >= below,
            Prerequisite::MissedDeletes => false,
        }
    }
}

/// What runs beside the fetcher's task.
#[derive(Debug)]
pub enum Work {
    /// A fetch of these partitions, each with the source's leader epoch.
    Fetch(Vec<(Key, LeaderEpoch, Position)>),
    /// The response is on its way, and was sent by a source with these logs.
    Response(Vec<(Key, Fetched)>, Vec<Source>),
    Job(Job),
    Effect(Ticket, Effect),
}

impl Work {
    /// Returns the lane and the place of a job.
    pub fn slot(&self) -> Option<(Lane, Place)> {
        match self {
            Self::Job(Job::Search(search)) => Some((search.lane, search.place)),
            Self::Job(Job::Read(read)) => Some((read.lane, Place::Source)),
            _ => None,
        }
    }
}

pub struct World {
    pub fetcher: Fetcher,
    pub now: Timestamp,
    pub sources: Vec<Source>,
    pub copies: Copied,
    /// For each partition, true if its source has ever lacked a record that was copied.
    pub was_hurt: Vec<bool>,
    pub running: Vec<Work>,
    /// The number of batches that fit into a response.
    pub room: usize,
    /// What [`Effect::CheckSplit`] finds.
    pub split: Option<String>,
    pub is_disk_full: bool,
    pub transcript: String,
    leaders: BTreeMap<Key, Leaders>,
    /// The fetch session, with the start and the end that the source has last reported.
    session: BTreeMap<Key, (LeaderEpoch, Position, Option<Range<Offset>>)>,
    /// True if the source has restarted since the connection for fetches was opened.
    is_connection_broken: bool,
    writes: u64,
}

impl World {
    pub fn new(partitions: usize) -> Self {
        Self {
            fetcher: Fetcher::default(),
            now: Timestamp(0),
            sources: vec![Source::default(); partitions],
            copies: Copied((0..partitions).map(|_| CopyLog::default()).collect()),
            was_hurt: vec![false; partitions],
            running: Vec::new(),
            room: 100,
            split: None,
            is_disk_full: false,
            transcript: String::new(),
            leaders: BTreeMap::new(),
            session: BTreeMap::new(),
            is_connection_broken: false,
            writes: 0,
        }
    }

    pub fn say(&mut self, line: std::fmt::Arguments<'_>) {
        writeln!(self.transcript, "{line}").unwrap();
    }

    pub fn write(&mut self, index: usize, is_marker: bool) {
        self.writes += 1;
        self.sources[index].write(self.writes, is_marker);
    }

    /// Restarts the source with these logs.
    pub fn restart(&mut self, sources: Vec<Source>) {
        self.sources = sources;
        self.is_connection_broken = true;
        self.note_hurt();
    }

    fn note_hurt(&mut self) {
        for index in 0..self.sources.len() {
            self.was_hurt[index] |= !self.fits(index);
        }
    }

    /// Returns true if the source has had all of the copy's records, and has not replaced any.
    pub fn fits(&self, index: usize) -> bool {
        self.sources[index].history.starts_with(&self.copies.0[index].history)
    }

    /// Replaces the leader here, which forgets everything but its logs and the metadata.
    pub fn replace_leader(&mut self) {
        self.fetcher = Fetcher::default();
        self.running.clear();
        self.session.clear();
        self.is_connection_broken = false;
        for copy in &mut self.copies.0 {
            (copy.has_diverged, copy.is_proven) = (false, false);
        }
    }

    /// Lets time pass, and looks up the source's leaders.
    pub fn look_up(&mut self, after_ms: i64) {
        self.now = self.now.plus_ms(after_ms);
        let leaders = self.sources.iter().enumerate().map(|(index, source)| {
            (key(index), Leaders { epoch: EPOCH, source_epoch: source.epoch(), has_topic_id: true })
        });
        let leaders = leaders.collect_map();
        self.leaders.clone_from(&leaders);
        self.decide(|fetcher, inputs| fetcher.assign(&leaders, inputs.now, inputs));
        self.settle(None);
    }

    pub fn decide(&mut self, event: impl FnOnce(&mut Fetcher, Inputs<'_>)) {
        event(&mut self.fetcher, Inputs { copies: &self.copies, now: self.now });
    }

    /// Finishes the oldest work that is not `stuck`, for enough rounds to make all progress that is possible.
    pub fn run(&mut self, stuck: impl Fn(&Work) -> bool) {
        for _ in 0..60 {
            let Some(at) = self.running.iter().position(|work| !stuck(work)) else { return };
            self.finish(at);
        }
    }

    /// Lets the work at this place in `running` succeed.
    pub fn finish(&mut self, at: usize) {
        let mut sender = None;
        match self.running.remove(at) {
            Work::Fetch(_) if self.is_connection_broken => self.disconnect(),
            Work::Fetch(wanted) => {
                let answers = self.answer_fetch(wanted);
                self.running.push(Work::Response(answers, self.sources.clone()));
            }
            Work::Response(answers, sources) => {
                self.decide(|fetcher, inputs| fetcher.on_fetched(answers, false, inputs));
                sender = Some(sources);
            }
            Work::Job(Job::Search(search)) => {
                let found = search.wanted.iter().map(|(ticket, offsets)| {
                    (*ticket, self.copies.0[index(ticket.key)].find_tail(offsets.clone(), search.place == Place::Tier))
                });
                let found = found.collect();
                self.decide(|fetcher, inputs| fetcher.on_searched(&search, found, inputs));
            }
            Work::Job(Job::Read(read)) => {
                let answers = self.answer_read(&read);
                self.decide(|fetcher, inputs| fetcher.on_read(&read, ReadOutcome::Answered(answers), inputs));
            }
            Work::Effect(ticket, Effect::Mark(end)) => self.copies.0[index(ticket.key)].mark = Some(end),
            Work::Effect(ticket, Effect::Unmark) => {
                self.copies.0[index(ticket.key)].mark = None;
                self.reply(ticket, Reply::Unmarked);
            }
            Work::Effect(ticket, _) => self.reply(ticket, Reply::Split(self.split.clone())),
        }
        self.settle(sender.as_deref());
    }

    /// Lets the work at this place in `running` fail.
    pub fn fail(&mut self, at: usize) {
        match self.running.remove(at) {
            Work::Fetch(_) | Work::Response(..) => self.disconnect(),
            Work::Job(Job::Search(search)) => {
                let found = search.wanted.iter().map(|(ticket, _)| (*ticket, Found::TierFailed("down".to_owned())));
                let found = found.collect();
                self.decide(|fetcher, inputs| fetcher.on_searched(&search, found, inputs));
            }
            Work::Job(Job::Read(read)) => {
                self.decide(|fetcher, inputs| fetcher.on_read(&read, ReadOutcome::Failed("reset".to_owned()), inputs));
            }
            Work::Effect(_, Effect::Mark(_)) => {}
            Work::Effect(ticket, Effect::Unmark) => self.reply(ticket, Reply::Unmarked),
            Work::Effect(ticket, _) => self.reply(ticket, Reply::Split(Some("no answer".to_owned()))),
        }
        self.settle(None);
    }

    /// Ends the read at this place in `running` with this outcome.
    pub fn end_read(&mut self, at: usize, outcome: ReadOutcome) {
        let Work::Job(Job::Read(read)) = self.running.remove(at) else { panic!("that is no read") };
        self.decide(|fetcher, inputs| fetcher.on_read(&read, outcome, inputs));
        self.settle(None);
    }

    fn disconnect(&mut self) {
        self.is_connection_broken = false;
        self.decide(|fetcher, inputs| fetcher.on_disconnected(Some("disconnected"), inputs));
    }

    fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.decide(|fetcher, inputs| fetcher.on_reply(ticket, reply, inputs));
    }

    /// Leaves out the partitions without news, as a fetch session does.
    fn answer_fetch(&mut self, wanted: Vec<(Key, LeaderEpoch, Position)>) -> Vec<(Key, Fetched)> {
        let (mut answers, mut room) = (Vec::new(), self.room);
        for (key, epoch, position) in wanted {
            let fetched = self.sources[index(key)].fetch(epoch, position, room);
            room -= model::batch::Batches::new(&fetched.records).count();
            let offsets = Some(fetched.start..fetched.high_watermark);
            let reported = std::mem::replace(&mut self.session.get_mut(&key).unwrap().2, offsets.clone());
            if reported != offsets || fetched.error != 0 || fetched.diverging.is_some() || !fetched.records.is_empty() {
                answers.push((key, fetched));
            }
        }
        answers
    }

    fn answer_read(&self, read: &Read) -> BTreeMap<Key, Fetched> {
        let mut answers = BTreeMap::new();
        for (at, (Ticket { key, .. }, from, _)) in read.wanted.iter().enumerate() {
            let position = Position { log_end: *from, from: *from, last_epoch: None };
            let max_batches = usize::from(at < self.room);
            answers
                .insert(*key, self.sources[index(*key)].fetch(self.leaders[key].source_epoch, position, max_batches));
        }
        answers
    }

    /// Carries out all effects, and starts the next fetch. `sender` has the logs of the source that has just answered.
    fn settle(&mut self, sender: Option<&[Source]>) {
        loop {
            for job in self.fetcher.take_jobs(self.now) {
                self.start(job);
            }
            let effects = self.fetcher.take_effects();
            if effects.is_empty() {
                break;
            }
            for (ticket, effect) in effects {
                self.carry_out(ticket, effect, sender);
            }
        }
        if self.running.iter().any(|work| matches!(work, Work::Fetch(_) | Work::Response(..))) {
            return;
        }
        for (key, change) in self.fetcher.take_changes() {
            match change {
                SessionChange::Begin(at) => drop(self.session.insert(key, (self.leaders[&key].source_epoch, at, None))),
                SessionChange::Advance(position) => self.session.get_mut(&key).unwrap().1 = position,
                SessionChange::Remove => drop(self.session.remove(&key)),
            }
        }
        if !self.session.is_empty() {
            let wanted = self.session.iter().map(|(key, (epoch, position, _))| (*key, *epoch, *position));
            self.running.push(Work::Fetch(wanted.collect()));
        }
    }

    fn start(&mut self, job: Job) {
        let keys = match &job {
            Job::Search(search) => Vec::from_iter(search.wanted.iter().map(|(ticket, _)| index(ticket.key))),
            Job::Read(read) => Vec::from_iter(read.wanted.iter().map(|(ticket, ..)| index(ticket.key))),
        };
        let work = Work::Job(job);
        let (lane, place) = work.slot().unwrap();
        self.say(format_args!("{keys:?} {lane:?}: read {place:?}"));
        self.running.push(work);
    }

    fn carry_out(&mut self, ticket: Ticket, effect: Effect, sender: Option<&[Source]>) {
        let at = index(ticket.key);
        self.say(format_args!("{at} {}", describe(&effect)));
        let source = || &sender.expect("only a response should cause this effect")[at];
        let has_diverged = self.copies.has_diverged(ticket.key);
        let copy = &mut self.copies.0[at];
        match effect {
            Effect::Unproven => copy.is_proven = false,
            Effect::Problem(_) | Effect::Release(_) | Effect::RaiseEpoch(_) => {}
            Effect::Rest(Obstacle::Passing(_)) => copy.is_proven = false,
            Effect::Rest(Obstacle::Lasting(misfit)) => {
                assert!(self.was_hurt[at], "a healthy copy has failed");
                copy.is_proven = false;
                copy.has_diverged |= misfit.is_divergence();
            }
            Effect::Copied { .. } => {
                assert_continues(copy, source());
                (copy.is_proven, copy.has_diverged) = (true, false);
            }
            Effect::Trim(start) => {
                assert!(copy.is_proven || self.is_disk_full, "records were removed before the comparison had ended");
                assert!(start <= copy.offsets.end.plus(-copy.uncommitted), "uncommitted records were removed");
                copy.trim(start);
            }
            Effect::Mark(_) | Effect::Unmark | Effect::CheckSplit => self.running.push(Work::Effect(ticket, effect)),
            Effect::ListStart => self.reply(ticket, Reply::Start(Ok(source().start))),
            Effect::Store(prerequisite) => {
                match prerequisite {
                    Prerequisite::Skip { to, .. } => copy.skipped_to = to,
                    Prerequisite::Comparison { below, source_end } => copy.compared_below = below.max(source_end),
                    Prerequisite::MissedDeletes => unreachable!("the risk is never accepted"),
                }
                self.reply(ticket, Reply::Stored(Ok(())));
            }
            Effect::Append(..) if self.is_disk_full => self.reply(ticket, Reply::NoRoom(1)),
            Effect::Append(position, bytes) => {
                assert_continues(copy, source());
                assert!(position.from == position.log_end || !has_diverged, "a copy that has diverged was emptied");
                copy.append(position, &bytes, source());
                // The source may have been rolled back while its response was on the way.
                self.note_hurt();
                self.reply(ticket, Reply::Appended(Ok(())));
            }
        }
    }
}

/// Checks that the source has no other records than the copy's last data record and the markers after it.
fn assert_continues(copy: &CopyLog, source: &Source) {
    let Some(from) = copy.last_data().map(|batch| view(batch).base_offset()) else { return };
    if from < source.start {
        return;
    }
    for own in copy.batches.iter().map(view).filter(|batch| batch.base_offset() >= from) {
        let Some(theirs) = source.batch_at(own.base_offset()).map(view) else { continue };
        let is_equal = if own.is_control() { theirs.is_control() } else { own == theirs };
        assert!(is_equal, "a copy was spliced at offset {}", own.base_offset());
    }
}

fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Unproven => "is unproven".to_owned(),
        Effect::Problem(None) => "has no problem".to_owned(),
        Effect::Problem(Some(problem)) => format!("shows: {problem}"),
        Effect::Rest(Obstacle::Passing(problem)) => format!("rests: {problem}"),
        Effect::Rest(Obstacle::Lasting(misfit)) => format!("fails: {misfit:?}"),
        Effect::Copied { source_end } => format!("fits the source, which ends at {source_end}"),
        Effect::Append(position, _) => format!("appends from {}", position.from),
        Effect::Store(Prerequisite::Skip { from, to }) => format!("stores a skip from {from} to {to}"),
        Effect::Store(Prerequisite::Comparison { below, .. }) => format!("stores a doubt below {below}"),
        Effect::Trim(start) => format!("trims to {start}"),
        Effect::Release(start) => format!("releases below {start}"),
        Effect::Mark(end) => format!("is marked at {end}"),
        other => format!("{other:?}"),
    }
}
