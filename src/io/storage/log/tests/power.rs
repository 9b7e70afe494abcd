//! Cuts the power during random sequences of operations (histories) on a log manager. Every restart must succeed, and
//! no synced record may be lost.
//!
//! [`host::fs::power`] creates the states that a power cut can leave.

mod expected;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use host::fs::power::{Disk, Names};
use model::{BrokerEpoch, ClusterId, DirectoryId, LeaderEpoch, NodeId, Offset, Timestamp, TopicId, TopicPartition};
use seed::Dice;

use super::keyed::SETTINGS;
use super::kit::*;
use crate::dirs::CLEAN_SHUTDOWN_FILE;
use crate::log::{Beginning, CopyStep, Log, LogConfig};
use crate::manager::{LogManager, LogManagerConfig};
use crate::meta_properties::MetaProperties;
use expected::ExpectedLog;

/// Creates a temporary directory, in memory if possible, to make syncs fast. `Disk` simulates the loss of unsynced
/// data, so no real disk is needed.
fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn config_of(topic: &str, is_replicated: bool) -> LogConfig {
    LogConfig {
        compact: topic == "compacted",
        is_replicated,
        min_cleanable_ratio: 0.0,
        file_delete_delay_ms: 1000,
        ..small()
    }
}

struct World {
    dice: Dice,
    root: tempfile::TempDir,
    disk: Arc<Disk>,
    logs: Option<LogManager>,
    now: Timestamp,
    /// The random number that chose the previous operation (see the `match` in `step`), and a coin toss (0 or 1). If
    /// that operation was a truncation and the toss is 0, the next operation writes to the same log.
    last: Option<(u64, u64)>,
    /// The topic of the previous operation.
    name: &'static str,
    /// The topics in the simulated cluster metadata. A topic is added or removed here before its log is created
    /// or deleted.
    topics: BTreeMap<TopicPartition, (TopicId, ExpectedLog)>,
    /// The number of log directories.
    dirs: u64,
    is_replicated: bool,
    /// The assigned directory of each moved log.
    assigned: BTreeMap<TopicPartition, DirectoryId>,
    /// All steps so far, printed when a check fails.
    history: Vec<String>,
}

impl World {
    fn new(seed: u64) -> Self {
        let root = directory();
        host::fs::create_dir_all(root.path().join("0")).unwrap();
        let meta = MetaProperties {
            cluster_id: ClusterId("c".into()),
            node_id: NodeId(1),
            directory_id: Some(host::random::uuid()),
        };
        meta.write(&root.path().join("0"), NOW).unwrap();
        let disk = Disk::watch(root.path()).unwrap();
        let (topics, assigned, history) = Default::default();
        let dirs = 1 + seed % 2;
        let mut world = Self {
            dice: Dice::new(seed),
            root,
            disk,
            logs: None,
            now: NOW,
            last: None,
            name: "plain",
            topics,
            dirs,
            is_replicated: seed % 4 >= 2,
            assigned,
            history,
        };
        world.start();
        world
    }

    fn start(&mut self) {
        let config = LogManagerConfig {
            // Use one recovery thread per directory to keep histories reproducible. A history with two directories
            // still uses two threads, so it may vary between runs.
            recovery_threads_per_dir: std::num::NonZeroUsize::MIN,
            ..LogManagerConfig::new(
                NodeId(1),
                (0..self.dirs).map(|dir| self.root.path().join(dir.to_string())).collect(),
            )
        };
        let logs = crate::manager::tests::try_open(config, self.now).unwrap();
        let is_stray = |partition: &TopicPartition, id: Option<TopicId>| {
            self.topics.get(partition).is_none_or(|(known, _)| id.is_some_and(|id| id != *known))
        };
        let assigned = |partition: &TopicPartition| self.assigned.get(partition).copied();
        logs.load(|topic| config_of(topic.as_str(), self.is_replicated), is_stray, assigned, self.now);
        logs.dirs().for_each(|dir| dir.disk().write_back.set_part_bytes(512));
        self.logs = Some(logs);
    }

    /// Runs some steps. The power cut comes during one of them, or after the last.
    fn run_until_power_cut(&mut self) {
        if self.dice.below(4) > 0 {
            self.disk.cut_in(1 + self.dice.below(400));
        }
        for _ in 0..5 + self.dice.below(40) {
            for (_, expected) in self.topics.values_mut() {
                expected.begin_step();
            }
            self.step();
            if self.disk.is_cut() {
                self.history.push("(cut)".to_owned());
                return;
            }
        }
    }

    fn step(&mut self) {
        // Stay on the same topic after a truncation (operations 13 to 15 below) or a deletion (operation 20).
        let name = match (self.last, &self.name) {
            (Some((13..16 | 20, _)), name) => *name,
            _ => ["plain", "other", "compacted"][self.dice.below(3) as usize],
        };
        self.name = name;
        let partition = TopicPartition::new(name, 0);
        let logs = self.logs.take().unwrap();
        logs.dirs().for_each(|dir| logs.write_back_in(dir));
        // Favour writes right after a deletion or truncation, when stale checkpoints are most dangerous.
        let step = match self.last {
            Some((20, _)) | Some((13..16, 0)) => self.dice.below(11),
            _ => self.dice.below(24),
        };
        self.last = Some((step, self.dice.below(2)));
        let log = match self.topics.get(&partition) {
            Some((id, _)) => logs.get_or_create(&partition, *id, None, &config_of(name, self.is_replicated)).unwrap(),
            None => {
                let id = host::random::uuid();
                self.history.push(format!("create {name}"));
                self.topics
                    .insert(partition.clone(), (id, ExpectedLog::new(config_of(name, self.is_replicated).compact)));
                logs.get_or_create(&partition, id, None, &config_of(name, self.is_replicated)).unwrap()
            }
        };
        let (id, expected) = self.topics.get_mut(&partition).unwrap();
        let dice = &mut self.dice;
        self.now = self.now.plus_ms(10);
        let description = match step {
            0..8 => expected.append(&log, dice, self.now),
            8 => {
                expected.epoch += 1;
                log.begin_epoch(LeaderEpoch(expected.epoch)).unwrap();
                "start a leader epoch".to_owned()
            }
            9 => {
                log.roll(self.now).unwrap();
                "roll".to_owned()
            }
            10 => {
                log.flush(log.end_offset()).unwrap();
                expected.synced(log.end_offset());
                "flush".to_owned()
            }
            11 | 12 => {
                logs.flush_sealed();
                "flush sealed segments".to_owned()
            }
            13 | 14 => {
                let description = expected.truncate(&log, dice, self.now);
                // Sometimes append more, so that the log grows past the recovery point that was checkpointed before the
                // truncation.
                let more = dice.below(2) * dice.below(15);
                (0..more).for_each(|n| drop(expected.append(&log, dice, self.now.plus_ms(n as i64 * 10))));
                self.now = self.now.plus_ms(200);
                format!("{description} and append {more} times")
            }
            15 => {
                let to = log.end_offset().plus(dice.below(30) as i64 - 10).max(Offset(0));
                expected.restart(&log, to);
                log.reset(Beginning::at(to), self.now).unwrap();
                format!("truncate fully and start at {to}")
            }
            16 => {
                let to = log.start_offset().plus(dice.below(20) as i64).min(log.high_watermark());
                expected.starts_at(to);
                log.increment_log_start_offset(to).unwrap();
                format!("delete records before {to}")
            }
            17 => {
                let bytes = dice.below(6000) as i64;
                log.set_config(LogConfig { retention_bytes: bytes, ..config_of(name, self.is_replicated) });
                expected.starts_at(log.end_offset());
                log.set_leading(true, self.now);
                log.enforce_retention(self.now).unwrap();
                log.set_config(config_of(name, self.is_replicated));
                format!("retain {bytes} bytes")
            }
            18 | 19 => {
                self.now = self.now.plus_ms(dice.below(100_000) as i64);
                logs.tick(self.now);
                "tick".to_owned()
            }
            22 if self.dirs > 1 => match logs.future_log(&partition) {
                None => {
                    let here = logs.dir_of(&partition).unwrap();
                    let there = logs.dirs().find(|dir| !Arc::ptr_eq(dir, &here)).unwrap().clone();
                    logs.create_future_log(&partition, *id, &there, &config_of(name, self.is_replicated)).unwrap();
                    "create a future log".to_owned()
                }
                Some((future, dir)) => {
                    let has_caught_up = |_| future.copy_from(&log, 1000, self.now).unwrap() == CopyStep::CaughtUp;
                    assert!((0..1000).any(has_caught_up), "the copy of {name} does not catch up");
                    logs.write_log_start_checkpoint(&dir);
                    self.assigned.insert(partition.clone(), dir.id());
                    future.finish_copy(&log).unwrap();
                    logs.replace_current_with_future_log(&partition).unwrap();
                    "move".to_owned()
                }
            },
            20 => {
                self.topics.remove(&partition);
                self.assigned.remove(&partition);
                logs.delete(&partition).unwrap();
                "delete".to_owned()
            }
            21 => {
                while let Some(mut job) = logs.clean_filthiest(SETTINGS, self.now) {
                    while logs.clean_step(&mut job).is_some() {}
                }
                "compact".to_owned()
            }
            _ => {
                logs.shutdown(BrokerEpoch(1));
                if !self.disk.is_cut() {
                    self.topics.values_mut().for_each(|(_, expected)| expected.closed());
                }
                self.history.push("clean shutdown".to_owned());
                if self.dice.below(2) == 0 {
                    // Cut the power now, while the broker is down.
                    self.disk.cut_in(0);
                } else {
                    self.start();
                }
                return;
            }
        };
        self.history.push(format!("{name}: {description}, end {}", log.end_offset()));
        self.logs = Some(logs);
    }

    /// Restarts after the power cut, and checks all logs.
    fn restore_power(&mut self) {
        self.logs = None;
        let root = directory();
        let survival_rule = if self.dice.below(3) == 0 { Names::Posix } else { Names::Journaled };
        self.disk.leave(root.path(), survival_rule, self.dice.below(u64::MAX)).unwrap();
        self.disk = Disk::watch(root.path()).unwrap();
        self.root = root;
        let dirs = 0..self.dirs;
        let is_clean = dirs.clone().all(|dir| {
            let marker = self.root.path().join(dir.to_string()).join(CLEAN_SHUTDOWN_FILE);
            host::fs::exists(marker)
        });
        let found: Vec<_> = dirs.map(|dir| listing(&self.root.path().join(dir.to_string()))).collect();
        self.history.push(format!("power cut, {survival_rule:?}, clean: {is_clean}, {found:?}"));
        self.start();
        let logs = self.logs.as_ref().unwrap();
        for (partition, (id, expected)) in &mut self.topics {
            match logs.get(partition) {
                Some(log) => {
                    if self.is_replicated && survival_rule == Names::Posix {
                        pass_over_lost_first_segments(&log);
                    }
                    expected.check(&log, is_clean, survival_rule);
                }
                None => expected.check_missing(),
            }
            let log = logs
                .get_or_create(partition, *id, None, &config_of(partition.topic.as_str(), self.is_replicated))
                .unwrap();
            // No other replica knows more.
            log.repair().restore_producers(&Default::default(), None, self.now).unwrap();
            expected.found(&log);
        }
    }
}

/// Without a journal, a first segment can be lost while later ones stay. A replica keeps a hole there for its repair.
/// Here it starts behind the hole as the only copy does, which the check allows only if nothing was synced.
fn pass_over_lost_first_segments(log: &Log) {
    if let Some(hole) = log.repair().holes().first().filter(|hole| hole.offsets.start == log.start_offset()) {
        log.follow(hole.offsets.end, hole.offsets.end).unwrap();
        log.store_head().unwrap();
    }
}

fn listing(root: &Path) -> Vec<String> {
    if !host::fs::exists(root) {
        return vec!["the log directory is missing".to_owned()];
    }
    let dirs = host::fs::list_dir(root).unwrap().into_iter().filter(|entry| entry.is_dir);
    let files = |dir: host::fs::DirEntryInfo| {
        let files = host::fs::list_dir(&dir.path).unwrap().into_iter();
        let files = files.filter(|file| file.name.contains(".log")).map(|file| (file.name, file.len));
        let files: Vec<String> = files.map(|(name, len)| format!("{}:{len}", name.trim_start_matches('0'))).collect();
        format!("{}: {}", dir.name, files.join(" "))
    };
    dirs.map(files).collect()
}

fn play(seed: u64) -> Result<(), String> {
    let mut world = World::new(seed);
    let played = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        for _ in 0..3 {
            world.run_until_power_cut();
            world.restore_power();
        }
    }));
    played.map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        format!("OTTLA_SEED={seed} OTTLA_SEEDS=1: {}\n{}", text.unwrap_or_default(), world.history.join("\n"))
    })
}

#[test]
fn a_power_cut_loses_no_synced_record() {
    let failed: Vec<String> = seed::series(seed::short_or_long(75, 300)).filter_map(|seed| play(seed).err()).collect();
    let first_lines: Vec<&str> = failed.iter().filter_map(|history| history.lines().next()).collect();
    assert!(failed.is_empty(), "{} histories failed: {first_lines:#?}\nthe first:\n{}", failed.len(), failed[0]);
}

#[test]
fn a_torn_leader_epoch_checkpoint_changes_no_batch() {
    // This history leaves "2 2" of the line "2 20".
    play(1_960_295_176).unwrap();
}
