//! What a broker keeps in memory about its mirrors.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use mirroring::{Misfit, Notice, Progress, State};
use model::{LeaderEpoch, Offset, Timestamp};
use replicas::Partition;
use replication::follower::TopicIdPartition;
use telemetry::Counter;

#[derive(Default)]
pub struct Notes(Mutex<BTreeMap<String, Arc<OfMirror>>>);

#[derive(Default)]
pub struct OfMirror {
    pub partitions: Mutex<BTreeMap<TopicIdPartition, OfPartition>>,
    /// What has failed in the steward's last round.
    pub problems: Mutex<Vec<Notice>>,
    /// Why the steward's last attempt to copy the ACLs has failed.
    pub acl_problem: Mutex<Option<Notice>>,
    /// The differences from the source that the steward has left as they are.
    pub warnings: Mutex<Vec<Notice>>,
    /// This broker's replicas that have been compared with the source, each with the offset up to which it was
    /// compared.
    pub compared: Mutex<BTreeMap<TopicIdPartition, Offset>>,
    /// Why the other replicas could not be compared.
    pub comparison_problems: Mutex<Vec<Notice>>,
    pub offsets_copied_at: Mutex<Option<Instant>>,
    /// Held while group offsets are read and committed, so that older offsets cannot overwrite those of the final pass.
    pub copying_offsets: tokio::sync::Mutex<()>,
    /// Held while stop records are appended.
    pub stopping: tokio::sync::Mutex<()>,
    pub bytes: Counter,
}

pub struct OfPartition {
    pub progress: Progress,
    /// The leader epoch in which this broker appended a stop record, and the log end offset after that record.
    pub stop_record: Option<(LeaderEpoch, Offset)>,
    /// True if this leader has seen that the source has lost records of the copy, or has other ones. A later failure of
    /// another kind does not change that.
    pub has_diverged: bool,
    /// True from a pause or a new connection until the copy is known to fit the source, which may have been restored.
    pub is_unproven: bool,
    /// True once this leader has caught up with the source. Until then, the lag is measured only from the start of this
    /// leadership.
    pub was_complete: bool,
    /// When the copy last had all of the source's records. While the copy stays complete, this points to the time of
    /// the fetcher's last response. The partition cannot keep its own time, because responses do not list idle
    /// partitions.
    complete_at: Arc<Mutex<Instant>>,
    /// An end offset of the source that the copy has not reached yet, and when it was seen. Once the copy reaches that
    /// offset, it counts as complete as of that time.
    goal: Option<(Offset, Instant)>,
}

impl Notes {
    pub fn of(&self, mirror: &str) -> Arc<OfMirror> {
        self.0.lock().entry(mirror.to_owned()).or_default().clone()
    }

    pub fn keep_only(&self, is_kept: impl Fn(&str) -> bool) {
        self.0.lock().retain(|name, _| is_kept(name));
    }
}

impl OfMirror {
    pub fn with<T>(&self, key: TopicIdPartition, change: impl FnOnce(&mut OfPartition) -> T) -> T {
        let new = || OfPartition {
            progress: Progress::default(),
            stop_record: None,
            has_diverged: false,
            is_unproven: false,
            was_complete: false,
            complete_at: Arc::new(Mutex::new(monotonic())),
            goal: None,
        };
        change(self.partitions.lock().entry(key).or_insert_with(new))
    }

    /// Notes a temporary problem. The problem of a partition that has failed is not overwritten.
    pub fn hinder(&self, key: TopicIdPartition, problem: &str) {
        self.with(key, |note| {
            note.freeze();
            if !note.progress.has_failed {
                note.progress.problem = Some(problem.to_owned());
            }
        });
    }

    /// Notes that a temporary problem is over.
    pub fn unhinder(&self, key: TopicIdPartition) {
        self.with(key, |note| {
            if !note.progress.has_failed {
                note.progress.problem = None;
            }
        });
    }

    /// Notes that the copy no longer fits the source.
    pub fn fail(&self, partition: &Partition, misfit: Misfit) {
        self.with(partition.key(), |note| {
            note.freeze();
            note.progress.problem = Some(misfit.to_string());
            if misfit.is_divergence() {
                note.has_diverged = true;
            }
            if !std::mem::replace(&mut note.progress.has_failed, true) {
                tracing::warn!(partition = %partition.id, problem = %misfit, "the mirror cannot go on, and keeps its copy");
            }
        });
    }
}

impl OfPartition {
    /// Returns the progress to report for a topic in this state. The source's end offset counts as unknown until
    /// the fetcher has compared the copy's last records with the source's. That makes a promotion wait, in any release.
    pub fn progress_in(&self, state: State) -> Progress {
        let mut progress = self.progress.clone();
        if self.is_unproven && state == State::Mirroring && progress.problem.is_none() {
            progress.source_end = None;
        }
        progress
    }

    pub fn lag_ms(&self) -> u64 {
        self.complete_at.lock().elapsed_ms()
    }

    /// Returns the lag that users see. If this leader has never had all of the source's records, the lag is at least
    /// the age of the last copied record, `last_copied`. That covers the time before this leadership.
    pub fn whole_lag_ms(&self, last_copied: impl FnOnce() -> Timestamp) -> u64 {
        let age_ms = if self.was_complete { 0 } else { host::clock::now().ms_since(last_copied()) };
        self.lag_ms().max(age_ms.try_into().unwrap_or(0))
    }

    pub fn freeze_if_shared(&mut self, heard_at: &Arc<Mutex<Instant>>) {
        if Arc::ptr_eq(&self.complete_at, heard_at) {
            self.freeze();
        }
    }

    /// Detaches `complete_at` from the fetcher, so that further responses no longer count as proof that this partition
    /// is complete.
    fn freeze(&mut self) {
        let at = *self.complete_at.lock();
        self.complete_at = Arc::new(Mutex::new(at));
    }

    pub fn on_unproven(&mut self) {
        self.freeze();
        self.is_unproven = true;
    }

    pub fn on_copied(&mut self, end: Offset, source_end: Offset, heard_at: &Arc<Mutex<Instant>>) {
        self.progress = Progress { source_end: Some(source_end.0), problem: None, has_failed: false, ..self.progress };
        self.has_diverged = false;
        self.is_unproven = false;
        if end >= source_end {
            (self.complete_at, self.goal, self.was_complete) = (heard_at.clone(), None, true);
            return;
        }
        self.freeze();
        if let Some((_, at)) = self.goal.take_if(|(goal, _)| *goal <= end) {
            *self.complete_at.lock() = at;
            self.was_complete = true;
        }
        self.goal.get_or_insert((source_end, monotonic()));
    }
}
