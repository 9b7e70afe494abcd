//! What a broker keeps in memory about its mirrors.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use mirroring::{Misfit, Notice, Progress};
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
    /// What it has left as it is.
    pub warnings: Mutex<Vec<Notice>>,
    /// The replicas here that have been compared with the source, and the offsets below which they have.
    pub compared: Mutex<BTreeMap<TopicIdPartition, Offset>>,
    /// Why others have not.
    pub comparison_problems: Mutex<Vec<Notice>>,
    pub offsets_copied_at: Mutex<Option<Instant>>,
    /// Held while offsets are read and committed, so that older ones do not overtake the last.
    pub copying_offsets: tokio::sync::Mutex<()>,
    /// Held while partitions are sealed.
    pub sealing: tokio::sync::Mutex<()>,
    pub bytes: Counter,
}

pub struct OfPartition {
    pub progress: Progress,
    /// The leader epoch in which this broker has ended the copy, and the log's end after that.
    pub sealed: Option<(LeaderEpoch, Offset)>,
    /// Why it has failed.
    pub misfit: Option<Misfit>,
    /// False while the lag counts only from the start of this leadership.
    pub was_complete: bool,
    /// When the copy last had all that the source had. While it stays so, this is shared with its fetcher: a response
    /// does not list idle partitions.
    complete_at: Arc<Mutex<Instant>>,
    /// An end of the source that the copy has not reached, and when it was seen.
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
            sealed: None,
            misfit: None,
            was_complete: false,
            complete_at: Arc::new(Mutex::new(monotonic())),
            goal: None,
        };
        change(self.partitions.lock().entry(key).or_insert_with(new))
    }

    /// Notes a problem that may pass. It does not hide a failure.
    pub fn hinder(&self, key: TopicIdPartition, problem: &str) {
        self.with(key, |note| {
            note.freeze();
            if !note.progress.has_failed {
                note.progress.problem = Some(problem.to_owned());
            }
        });
    }

    /// Notes that the copy no longer fits the source.
    pub fn fail(&self, partition: &Partition, misfit: Misfit) {
        self.with(partition.key(), |note| {
            note.freeze();
            note.progress.problem = Some(misfit.to_string());
            note.misfit = Some(misfit);
            if !std::mem::replace(&mut note.progress.has_failed, true) {
                tracing::warn!(partition = %partition.id, problem = %misfit, "the mirror cannot go on, and keeps its copy");
            }
        });
    }
}

impl OfPartition {
    pub fn lag_ms(&self) -> u64 {
        self.complete_at.lock().elapsed_ms()
    }

    /// Returns the lag that users see. A leader that has never had all of the source's records also counts the time
    /// before its leadership, from `last_copied` on.
    pub fn whole_lag_ms(&self, last_copied: impl FnOnce() -> Timestamp) -> u64 {
        let age_ms = if self.was_complete { 0 } else { host::clock::now().ms_since(last_copied()) };
        self.lag_ms().max(age_ms.try_into().unwrap_or(0))
    }

    pub fn freeze_if_shared(&mut self, heard_at: &Arc<Mutex<Instant>>) {
        if Arc::ptr_eq(&self.complete_at, heard_at) {
            self.freeze();
        }
    }

    /// Stops taking the fetcher's responses for news of this partition.
    fn freeze(&mut self) {
        let at = *self.complete_at.lock();
        self.complete_at = Arc::new(Mutex::new(at));
    }

    pub fn on_copied(&mut self, end: Offset, source_end: Offset, heard_at: &Arc<Mutex<Instant>>) {
        self.progress = Progress { source_end: Some(source_end.0), problem: None, has_failed: false, ..self.progress };
        self.misfit = None;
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
