//! An observer fetches from simulated controllers that go through a *history*: a random sequence of appends, commits
//! and elections. Elections may lose uncommitted records. Despite fetch errors and restarts, an observer publishes only
//! committed records, in order, and ends up with the controllers' log.

use std::collections::BTreeMap;
use std::io;

use seed::Dice;

use super::kit::{LONG, dump};
use super::observer::{ObserverNode, reaches};
use super::*;

/// Number of fetches after which the history ends.
const MAX_FETCHES: u32 = 150;

/// The state of the simulated quorum, as its current leader sees it.
struct History {
    dice: Dice,
    epoch: i32,
    log: Vec<Batch>,
    /// The log of a deposed leader, which may be elected again.
    deposed_log: Vec<Batch>,
    committed: i64,
    /// True if the leader of this epoch knows the high watermark.
    knows_high_watermark: bool,
    fetches: u32,
    batches_written: u32,
}

#[derive(Clone)]
struct Batch {
    base: i64,
    end: i64,
    epoch: i32,
    names: Vec<String>,
    bytes: Bytes,
}

impl History {
    fn new(seed: u64) -> Self {
        let dice = Dice::new(seed);
        Self {
            dice,
            epoch: 1,
            log: vec![],
            deposed_log: vec![],
            committed: 0,
            knows_high_watermark: false,
            fetches: 0,
            batches_written: 0,
        }
    }

    fn end(&self) -> i64 {
        self.log.last().map_or(0, |last| last.end)
    }

    fn append(&mut self) {
        let names: Vec<String> = (0..=self.dice.below(3)).map(|at| format!("t{}-{at}", self.batches_written)).collect();
        self.batches_written += 1;
        let (base, epoch) = (self.end(), self.epoch);
        let bytes = observer::batch(base, epoch, &names.iter().map(String::as_str).collect::<Vec<_>>());
        self.log.push(Batch { base, end: base + names.len() as i64, epoch, names, bytes });
    }

    /// Elects a leader that has the committed records, but may lack uncommitted ones.
    fn elect(&mut self) {
        let uncommitted = self.log.iter().filter(|one| one.base >= self.committed).count() as u64;
        let keep = self.log.len() - self.dice.below(uncommitted + 1) as usize;
        let before = self.log.clone();
        self.log.truncate(keep);
        // Sometimes re-elect a deposed leader, whose log diverges after the committed records.
        let is_committed = |one: &&Batch| one.end <= self.committed;
        let has_all_committed = self.deposed_log.iter().filter(is_committed).map(|one| &one.bytes).eq(self
            .log
            .iter()
            .filter(is_committed)
            .map(|one| &one.bytes));
        let has_uncommitted_tail =
            self.deposed_log.iter().find(|one| one.end > self.committed).is_some_and(|one| one.base == self.committed);
        if has_all_committed && has_uncommitted_tail && self.dice.below(2) == 0 {
            self.log = std::mem::replace(&mut self.deposed_log, before);
        } else if self.dice.below(2) == 0 {
            self.deposed_log = before;
        }
        self.epoch += 1 + self.dice.below(2) as i32;
        self.knows_high_watermark = false;
    }

    /// Commits up to a random batch of this epoch. In Raft, batches of earlier epochs become committed only when
    /// a batch of the leader's own epoch does.
    fn commit(&mut self) {
        let committable_ends: Vec<i64> = self
            .log
            .iter()
            .filter(|one| one.end > self.committed && one.epoch == self.epoch)
            .map(|one| one.end)
            .collect();
        if !committable_ends.is_empty() {
            self.committed = committable_ends[self.dice.below(committable_ends.len() as u64) as usize];
            self.knows_high_watermark = true;
        }
    }

    fn step(&mut self) {
        match self.dice.below(8) {
            0 => self.elect(),
            1 | 2 => self.commit(),
            3..6 => self.append(),
            _ => {}
        }
    }

    /// Returns the epoch of the last record before an offset.
    fn epoch_at(&self, end: i64) -> i32 {
        self.log.iter().rfind(|one| one.end <= end).map_or(0, |one| one.epoch)
    }

    /// Finds the highest epoch in the log that is at most `epoch`. Returns that epoch and the offset at which it ends
    /// (`ReplicatedLog.validateOffsetAndEpoch`).
    fn end_of(&self, epoch: i32) -> (i32, i64) {
        let last = self.log.iter().rfind(|one| one.epoch <= epoch);
        last.map_or((0, 0), |last| (last.epoch, last.end))
    }

    fn respond(&mut self, from: i64, last_epoch: i32) -> MetadataFetchResponse {
        let known = self.end_of(last_epoch);
        let fetched = if known.0 != last_epoch || known.1 < from {
            Fetched::Diverging { epoch: LeaderEpoch(known.0), end: Offset(known.1) }
        } else {
            let max_batches = 1 + self.dice.below(4) as usize;
            let rest = self.log.iter().filter(|one| one.end > from).take(max_batches);
            let mut bytes = rest.flat_map(|one| one.bytes.iter().copied()).collect::<Vec<_>>();
            let first = self.log.iter().find(|one| one.end > from).map_or(0, |one| one.bytes.len());
            // Cut the response at a random byte after the first batch, as a size limit would.
            bytes.truncate(bytes.len() - self.dice.below((bytes.len() - first.min(bytes.len())) as u64 + 1) as usize);
            Fetched::Batches(bytes.into())
        };
        let high_watermark = Offset(if self.knows_high_watermark { self.committed } else { -1 });
        let fetch = MetadataFetch { fetched, log_start: Offset(0), high_watermark };
        MetadataFetchResponse { leader: Some(NodeId(1 + self.epoch % 3)), epoch: LeaderEpoch(self.epoch), fetch }
    }
}

#[derive(Clone)]
struct Controllers(Arc<Mutex<History>>);

impl MetadataSource for Controllers {
    fn fetch(&self, from: Offset, last_epoch: LeaderEpoch, _: usize) -> SourceFuture<'_, MetadataFetchResponse> {
        let mut history = self.0.lock();
        history.fetches += 1;
        let response = if history.fetches > MAX_FETCHES {
            // End the history: the last leader appends a batch in its own epoch, and commits the whole log.
            if !history.knows_high_watermark || history.committed < history.end() {
                history.append();
                (history.committed, history.knows_high_watermark) = (history.end(), true);
            }
            Ok(history.respond(from.0, last_epoch.0))
        } else {
            history.step();
            match history.dice.below(12) {
                0 => Err(io::ErrorKind::ConnectionReset.into()),
                _ => Ok(history.respond(from.0, last_epoch.0)),
            }
        };
        let idle = history.fetches > MAX_FETCHES && from.0 == history.committed;
        drop(history);
        Box::pin(async move {
            if idle {
                host::task::sleep(std::time::Duration::from_millis(500)).await;
            }
            response
        })
    }

    fn snapshot(&self, _: SnapshotId, _: u64, _: usize) -> SourceFuture<'_, SnapshotChunk> {
        Box::pin(async { Err(io::ErrorKind::NotFound.into()) })
    }
}

async fn follow(seed: u64) {
    let history = Arc::new(Mutex::new(History::new(seed)));
    let node = ObserverNode::formatted(|config| {
        config.log.snapshot_bytes = 2_000;
        config.log.segment_bytes = 4_096;
        config.log.retention_bytes = [-1, 0][(seed % 2) as usize];
    });
    let mut published: BTreeMap<i64, AppliedImage> = BTreeMap::new();
    let mut dice = Dice::new(seed + 77);
    loop {
        let until = history.lock().fetches + 10 + dice.below(60) as u32;
        let (observer, image, applied) = node.start(Controllers(history.clone())).await;
        assert!(
            *image == Image::default() || published.values().any(|known| known.image == image),
            "the initial image should be empty or previously published"
        );
        let initial_topic_count = image.topics().count();
        while history.lock().fetches < until.min(MAX_FETCHES + 1) && observer.status().failure.is_none() {
            host::task::sleep(std::time::Duration::from_millis(10)).await;
        }
        assert_eq!(observer.status().failure, None);
        let done = history.lock().fetches > MAX_FETCHES;
        if done {
            let end = Offset(history.lock().committed);
            reaches(&observer, end).await;
        }
        observer.shutdown().await;
        let applied = std::mem::take(&mut *applied.lock());
        assert!(applied.windows(2).all(|pair| pair[0].end < pair[1].end));
        assert!(applied.iter().all(|one| one.image.topics().count() > initial_topic_count), "images should only grow");
        published.extend(applied.into_iter().map(|one| (one.end.0, one)));
        if done {
            break;
        }
    }
    let history = history.lock();
    for (end, AppliedImage { image, epoch, .. }) in &published {
        let expected_topics: Vec<&String> =
            history.log.iter().take_while(|one| one.end <= *end).flat_map(|one| &one.names).collect();
        assert!(expected_topics.len() as i64 == *end, "offset {end} should be the end of a committed batch");
        assert_eq!(image.topics().count(), expected_topics.len(), "at {end}");
        assert_eq!(history.epoch_at(*end), epoch.0, "at {end}");
        assert!(expected_topics.iter().all(|name| image.topic(name).is_some()), "at {end}");
    }
    let log = dump(&node.metadata_dir());
    let from = log.first().map_or(history.end(), |(base, _)| *base);
    let leader_log = history.log.iter().filter(|one| one.base >= from).map(|one| (one.base, one.bytes.to_vec()));
    assert!(log == leader_log.collect::<Vec<_>>(), "the observer's log should equal the leader's");
}

#[tokio::test(start_paused = true)]
async fn an_observer_publishes_committed_records_only() {
    for seed in seed::series(12) {
        eprintln!("seed {seed}");
        host::task::timeout(LONG * 10, follow(seed)).await.expect("the history should end in time");
    }
}
