//! What can happen next in a state, and what faults do to a broker.

use replication::follower::LogView;

use super::cluster::{Cluster, Id};
use super::log::Log;
use super::metadata::{Arrival, Call};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// See [`Cluster::calm`].
    Calm,
    Write,
    Trim,
    Skip,
    /// One follower fetches ahead of the other.
    Fetch(Id),
    /// The followers that are behind leave the ISR.
    Lag,
    /// A broker ends, and is fenced.
    One(Exit, Id),
    /// All brokers end at once. The controller fences them and this one last, or it has ended too.
    All(Exit, Option<Id>),
    Start(Id, Option<Loss>),
}

/// How a process ends, from harmless to bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exit {
    Stop,
    /// The checkpoint of the high watermark is old.
    Kill,
    /// The machine restarts too. Without [`Loss::Unsynced`], the topic has `flush.messages=1`.
    PowerCut,
}

/// What a broker lacks when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// It has a new disk.
    Wiped,
    /// The partition's directory comes from the backup.
    Restored,
    /// The files in the partition's directory are gone.
    Emptied,
    /// The records since the backup were not synced.
    Unsynced,
    /// The whole disk comes from the backup, with its checkpoints. So the replica does not know what it lacks.
    RolledBack,
}

impl Cluster {
    pub(super) fn steps(&self) -> Vec<Step> {
        let mut steps = vec![Step::Calm];
        for id in self.ids() {
            if self.runs(id) {
                continue;
            }
            steps.push(Step::Start(id, None));
            for loss in self.left.kinds_of_loss {
                if self.left.losses > 0 && self.survives_loss(id, *loss) {
                    steps.push(Step::Start(id, Some(*loss)));
                }
            }
        }
        if self.left.faults > 0 {
            self.add_work(&mut steps);
            self.add_faults(&mut steps);
        }
        steps
    }

    fn add_work(&self, steps: &mut Vec<Step>) {
        let Some(leading) = &self.leading else { return };
        let log = &self.brokers[leading.id].log;
        if self.left.writes > 0 {
            steps.push(Step::Write);
        }
        if self.left.trims > 0 && self.left.is_mirror {
            steps.push(Step::Skip);
        } else if self.left.trims > 0 && log.high_watermark > log.start() {
            steps.push(Step::Trim);
        }
        for id in self.ids() {
            if self.left.fetches > 0 && self.follows(id) {
                steps.push(Step::Fetch(id));
            }
        }
    }

    fn add_faults(&self, steps: &mut Vec<Step>) {
        if self.leading.is_some() {
            steps.push(Step::Lag);
        }
        for &exit in self.left.exits {
            if !self.survives_exit(exit) {
                continue;
            }
            for id in self.ids() {
                if self.runs(id) {
                    steps.push(Step::One(exit, id));
                }
                if self.is_in_sync(id) {
                    steps.push(Step::All(exit, Some(id)));
                }
            }
            steps.push(Step::All(exit, None));
        }
    }

    pub(super) fn take(&mut self, step: Step) {
        match step {
            Step::Calm => self.calm(),
            Step::Write => self.write(),
            Step::Trim => self.trim(),
            Step::Skip => self.skip(),
            Step::Fetch(id) => self.fetch(id),
            Step::Lag => self.lag(),
            Step::One(exit, id) => {
                self.end(id, exit);
                self.call(Call::Fence(id));
            }
            Step::All(exit, last) => self.end_all(exit, last),
            Step::Start(id, loss) => self.start(id, loss),
        }
        self.note_recoveries();
        self.spend(step);
    }

    fn spend(&mut self, step: Step) {
        let left = &mut self.left;
        match step {
            Step::Calm | Step::Start(_, None) => {}
            Step::Write => left.writes -= 1,
            Step::Trim | Step::Skip => left.trims -= 1,
            Step::Fetch(_) => left.fetches -= 1,
            Step::Lag | Step::One(..) | Step::All(..) => left.faults -= 1,
            Step::Start(_, Some(_)) => left.losses -= 1,
        }
        // After the last fault the cluster only recovers.
        if left.faults == 0 {
            left.writes = 0;
            left.trims = 0;
            left.fetches = 0;
        }
    }

    fn end_all(&mut self, exit: Exit, fenced_last: Option<Id>) {
        for id in self.ids() {
            if self.runs(id) {
                self.end(id, exit);
            }
        }
        self.leading = None;
        if let Some(last) = fenced_last {
            for distance in 1..=self.left.replicas {
                self.call(Call::Fence((last + distance) % self.left.replicas));
            }
        }
    }

    fn end(&mut self, id: Id, exit: Exit) {
        let broker = &mut self.brokers[id];
        broker.exit = Some(exit);
        broker.worst_exit = broker.worst_exit.max(Some(exit));
        let checkpoint = self.backup.high_watermark;
        let log = self.log_mut(id);
        log.epochs.truncate_from_end(log.end());
        if exit == Exit::PowerCut {
            log.intact_min_isr = None;
        }
        if exit != Exit::Stop {
            log.high_watermark = checkpoint.clamp(log.start(), log.high_watermark);
        }
    }

    fn start(&mut self, id: Id, loss: Option<Loss>) {
        let exit = self.brokers[id].exit.take();
        if let Some(loss) = loss {
            self.brokers[id].loss = Some(loss);
            let backup = Log::clone(&self.backup);
            let log = self.log_mut(id);
            match loss {
                Loss::Wiped => *log = Log::default(),
                Loss::Restored => log.replace_files(backup),
                Loss::Emptied => log.replace_files(Log::default()),
                Loss::Unsynced => log.lose_from(backup.end()),
                Loss::RolledBack => *log = backup,
            }
            log.intact_min_isr = None;
            self.has_hidden_loss |= loss == Loss::RolledBack;
        }
        let has_new_disk = loss == Some(Loss::Wiped);
        let was_clean = exit == Some(Exit::Stop) && !has_new_disk && loss != Some(Loss::RolledBack);
        let is_short = self.brokers[id].log.lost_end().is_some();
        let has_been_in_sync = self.brokers[id].loss != Some(Loss::Wiped);
        let log = self.log_mut(id);
        log.was_found_empty = has_been_in_sync && !is_short && log.end().0 == 0;
        let others = self.ids().filter(|other| *other != id && self.runs(*other)).collect();
        self.call(Call::Start(id, Arrival { was_clean, has_new_disk, is_short }, others));
    }
}
