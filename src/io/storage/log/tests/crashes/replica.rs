//! A log with the checkpoints of its log directory, and what a broker does with the two.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use host::simulation::{Crash, Image, World};
use model::{BrokerEpoch, Offset, TopicPartition};

use super::history::{self, BASES, COMMITTED, END, History, LEADER_END, LEADER_EPOCH, SYNCED};
use crate::checkpoints::{self, DirCheckpoints, Offsets};
use crate::dirs;
use crate::log::tests::kit::NOW;
use crate::log::tests::{keyed, tiered};
use crate::log::{Beginning, Filling, Log, LogConfig, Mending, MendingStep, OpenError, OpenOptions};

pub(super) const DIR: &str = "/t-0";
/// The batches that [`Replica::damage`] destroys.
pub(super) const HOLE: Range<i64> = 7..9;

/// All kinds but `Plain` are replicated.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Plain,
    Replicated,
    /// Starts at 4, within the first batch of its first segment.
    Trimmed,
    /// Has gaps within and between its segments.
    Compacted,
    /// Has the offsets below 3 only in the tier.
    Tiered,
    /// A copy of a compacted log, which has skipped to 3.
    Mirrored,
    /// Lacks [`HOLE`].
    Holed,
}

impl Kind {
    pub(super) const ALL: &[Self] =
        &[Self::Replicated, Self::Plain, Self::Trimmed, Self::Compacted, Self::Tiered, Self::Mirrored, Self::Holed];

    pub(super) fn config(self) -> LogConfig {
        LogConfig {
            is_replicated: self != Self::Plain,
            compact: matches!(self, Self::Compacted | Self::Mirrored),
            tier: if self == Self::Tiered { tiered::tiered().tier } else { None },
            min_cleanable_ratio: 0.0,
            index_interval_bytes: 100,
            ..LogConfig::default()
        }
    }

    /// Returns the files of such a log after a clean shutdown at [`SYNCED`].
    pub(super) fn image(self) -> &'static Image {
        static IMAGES: [OnceLock<Image>; Kind::ALL.len()] = [const { OnceLock::new() }; _];
        IMAGES[self as usize].get_or_init(|| {
            let world = World::new(0);
            let machine = world.add_machine("one");
            machine.inspect(|| self.create());
            machine.image_after(Crash::Kill)
        })
    }

    fn create(self) {
        let replica = Replica::open(self);
        let log = &replica.log;
        if self == Self::Mirrored {
            replica.start_over(3);
            log.set_mirrored_tail(true).unwrap();
        }
        for entry in History::Leader.entries(log.end_offset().0..SYNCED) {
            if BASES.contains(&entry.offsets.start) {
                replica.roll();
            }
            replica.fetch(entry.offsets.end);
        }
        match self {
            Self::Plain | Self::Replicated | Self::Mirrored => {}
            Self::Trimmed => replica.trim(4),
            Self::Compacted => {
                // No two segments fit into one.
                log.set_config(LogConfig { segment_bytes: 500, ..self.config() });
                replica.compact();
            }
            Self::Tiered => replica.offload(3),
            Self::Holed => {
                replica.damage();
                replica.mend();
            }
        }
        replica.shut_down();
    }
}

pub(super) struct Replica {
    pub(super) log: Arc<Log>,
    kind: Kind,
    checkpoints: Arc<DirCheckpoints>,
}

fn partition() -> TopicPartition {
    TopicPartition::new("t", 0)
}

impl Replica {
    pub(super) fn open(kind: Kind) -> Self {
        Self::try_open(kind).unwrap()
    }

    pub(super) fn try_open(kind: Kind) -> Result<Self, OpenError> {
        let clean = host::fs::exists(dirs::CLEAN_SHUTDOWN_FILE);
        if clean {
            dirs::remove_clean_shutdown(Path::new("/")).unwrap();
        }
        let checkpoints = Arc::new(DirCheckpoints::new("/".into()));
        let stored = |name| checkpoints.read(name).unwrap().get(&partition()).copied();
        let options = OpenOptions {
            clean,
            recovery_point: stored(checkpoints::RECOVERY_POINT).unwrap_or(Offset(0)),
            log_start: stored(checkpoints::LOG_START).unwrap_or(Offset(0)),
            high_watermark: stored(checkpoints::HIGH_WATERMARK).unwrap_or(Offset(0)),
            cleaner_checkpoint: stored(checkpoints::CLEANED),
            checkpoints: Some((checkpoints.clone(), partition())),
            ..OpenOptions::new(DIR, kind.config())
        };
        Ok(Self { log: Arc::new(Log::open(options, NOW)?), kind, checkpoints })
    }

    pub(super) fn shut_down(&self) {
        self.log.close().unwrap();
        self.write_checkpoints();
        dirs::mark_clean_shutdown(Path::new("/"), BrokerEpoch(1)).unwrap();
    }

    fn entries(&self, checkpoint: &str) -> Offsets {
        Offsets::from_iter(self.log.checkpoint_entry(checkpoint).map(|offset| (partition(), offset)))
    }

    pub(super) fn write_checkpoint(&self, name: &'static str) {
        self.checkpoints.write(name, |_| self.entries(name)).unwrap();
    }

    pub(super) fn write_checkpoints(&self) {
        for name in checkpoints::ALL {
            self.write_checkpoint(name);
        }
    }

    pub(super) fn outdated_checkpoints(&self, files: &Image) -> Vec<&'static str> {
        let is_outdated =
            |name: &&str| files[&format!("/{name}")] != checkpoints::to_text(&self.entries(name)).as_bytes();
        checkpoints::ALL.into_iter().filter(is_outdated).collect()
    }

    /// Takes the log from [`SYNCED`] to [`END`].
    pub(super) fn append_unsynced(&self) {
        self.fetch(COMMITTED);
        self.write_checkpoints();
        self.log.append_as_follower(&History::Diverged.bytes(COMMITTED..END), LEADER_EPOCH, NOW).unwrap();
    }

    /// Appends the leader's batches below `end`, which are committed.
    pub(super) fn fetch(&self, end: i64) {
        let bytes = History::Leader.bytes(self.log.end_offset().0..end);
        self.log.append_fetched(&bytes, self.log.start_offset(), LEADER_EPOCH, NOW).unwrap();
        self.log.sync_if_needed().unwrap();
        self.log.set_high_watermark(Offset(end));
    }

    pub(super) fn catch_up(&self) {
        self.truncate(COMMITTED);
        self.fetch(LEADER_END);
    }

    pub(super) fn roll(&self) {
        self.log.roll(NOW).unwrap();
    }

    pub(super) fn flush(&self) {
        self.log.flush(self.log.end_offset()).unwrap();
    }

    pub(super) fn truncate(&self, offset: i64) {
        assert!(self.log.truncate_to(Offset(offset), NOW).unwrap());
    }

    pub(super) fn trim(&self, start: i64) {
        self.log.increment_log_start_offset(Offset(start)).unwrap();
        self.store_start();
        self.log.delete_trimmed(NOW).unwrap();
    }

    pub(super) fn store_start(&self) {
        self.log.store_head().unwrap();
        self.write_checkpoint(checkpoints::LOG_START);
        self.log.confirm_start();
    }

    /// Applies a leader's retention at a time when the records below `offset` have expired.
    pub(super) fn expire(&self, offset: i64) {
        self.log.set_leading(true, NOW);
        assert!(self.log.enforce_retention(NOW.plus_ms(self.log.config().retention_ms + offset)).unwrap() > 0);
    }

    /// Leaves the offsets below `base` to the tier.
    pub(super) fn offload(&self, base: i64) {
        let last = Offset(base - 1);
        self.log.set_highest_remote_offset(self.log.epoch_at(last).unwrap(), last);
        crate::log::tests::tiered::retain_locally(&self.log);
        assert_eq!(self.log.local_start_offset(), Offset(base));
    }

    pub(super) fn start_over(&self, start: i64) {
        let mut beginning = Beginning::after(history::producers_at(start).below(Offset(start)));
        if self.kind == Kind::Mirrored {
            beginning = beginning.skipped();
        }
        self.log.reset(beginning, NOW).unwrap();
    }

    pub(super) fn start_behind_tier(&self, remote: Range<i64>) {
        let epochs = history::leader_epochs().to_checkpoint();
        let snapshot = history::producers_at(remote.end).to_snapshot();
        let beginning = Beginning::behind_tier(Offset(remote.start)..Offset(remote.end), epochs.as_bytes(), &snapshot);
        self.log.reset(beginning.unwrap(), NOW).unwrap();
    }

    pub(super) fn compact(&self) {
        assert!(keyed::compact(&self.log, NOW.plus_ms(LEADER_END)));
    }

    /// Changes a byte in each batch of [`HOLE`], and lets a read find that.
    pub(super) fn damage(&self) {
        let file = host::fs::File::open_rw(format!("{DIR}/{:020}.log", HOLE.start)).unwrap();
        for end in HOLE.start + 1..=HOLE.end {
            file.write_all_at(b"?", History::Leader.bytes(HOLE.start..end).len() as u64 - 3).unwrap();
        }
        file.sync_data().unwrap();
        assert!(self.log.read_checked(Offset(HOLE.start)..Offset(HOLE.end), 1).is_err());
    }

    pub(super) fn mend(&self) {
        while let Some(mut mending) = Mending::begin(&self.log, NOW).unwrap() {
            while let MendingStep::More(_) = mending.step().unwrap() {}
        }
    }

    /// Repairs all damage with the help of the leader and the tier.
    pub(super) fn heal(&self) {
        self.mend();
        for hole in self.log.repair().holes() {
            let Range { start, end } = hole.offsets;
            let mut filling = Filling::begin(&self.log, start..end, self.log.truncations(), NOW).unwrap();
            filling.append(&History::Leader.bytes(start.0..end.0)).unwrap();
            filling.finish(false).unwrap();
            self.mend();
        }
        // The first replay may find that it has to begin in an earlier segment.
        for _ in 0..2 {
            let in_tier =
                self.log.repair().producers_needed_from_tier(NOW).unwrap().map(|base| history::producers_at(base.0));
            self.log.repair().restore_producers(&history::producers_at(LEADER_END), in_tier, NOW).unwrap();
        }
    }
}
