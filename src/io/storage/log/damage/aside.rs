//! Keeps the bytes that a repair or a truncation takes out of a log, in files named `BASE.log.TIME.aside`.
//!
//! If the disk could not read some of a segment's bytes, the file is named `BASE.log.TIME.upto-END.unreadable.aside`.
//! It keeps that name for as long as the log has holes (ranges of lost offsets), so that [`super::salvage`] can try to
//! read the file again. `END` is the segment's end offset. The name records that offset because the log forgets it as
//! the holes are filled.
//!
//! A file with only uncommitted records is named `BASE.log.TIME.uncommitted.aside`. Unlike the others, it is no sign that
//! the replica has lost anything that an election depends on.

use std::io;
use std::ops::Range;

use host::fs::{DirEntryInfo, File};
use model::{Offset, Timestamp};

use super::Damage;
use super::Repair;
use super::survey::{STEP_BYTES, Survey};
use crate::log::StorageError;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::files::{self, LOG, PartitionDir};
use crate::log::segment::Segment;
use crate::space::Work;

const SUFFIX: &str = ".aside";
const UNREADABLE: &str = ".unreadable";
const UPTO: &str = ".upto-";
const UNCOMMITTED: &str = ".uncommitted";

/// What a file that is set aside holds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum Holding {
    /// Records that may be committed.
    Committed,
    /// Only records above the high watermark.
    Uncommitted,
}

impl Holding {
    /// Returns the part of the file's name between the time and the suffix.
    fn label(self) -> &'static str {
        match self {
            Self::Committed => "",
            Self::Uncommitted => UNCOMMITTED,
        }
    }
}

/// A file in a partition's directory that is no part of its log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SetAside {
    /// When it was set aside.
    pub since: Timestamp,
    /// The file name.
    pub name: String,
    /// The size in bytes.
    pub size: u64,
}

impl SetAside {
    pub(super) fn of(entry: &DirEntryInfo) -> Option<Self> {
        let middle = files::parse(&entry.name)?.1.strip_prefix("log.")?.strip_suffix(SUFFIX)?;
        let middle = middle.trim_end_matches(UNREADABLE).trim_end_matches(UNCOMMITTED);
        let since = middle.split_once(UPTO).map_or(middle, |(time, _)| time).parse().ok()?;
        Some(Self { since: Timestamp(since), name: entry.name.clone(), size: entry.len })
    }

    /// Returns true if the file may have good records that the log lacks, because the disk has refused to read them.
    pub fn was_unreadable(&self) -> bool {
        self.name.contains(UNREADABLE)
    }

    pub(super) fn may_have_committed(&self) -> bool {
        !self.name.contains(UNCOMMITTED)
    }

    /// Returns the segment's end offset, if the file name includes it.
    pub(super) fn end(&self) -> Option<Offset> {
        let (_, rest) = self.name.split_once(UPTO)?;
        let (end, _) = rest.split_once('.')?;
        end.parse().ok().map(Offset)
    }

    fn new(dir: &PartitionDir, segment: &Segment, label: &str, size: u64, mut since: Timestamp) -> Self {
        loop {
            let name = format!("{}.{}{label}{SUFFIX}", files::name(segment.base, LOG), since.0);
            if !host::fs::exists(dir.path(&name)) && !host::fs::exists(dir.path(&as_unreadable(&name))) {
                return Self { since, name, size };
            }
            since = since.plus_ms(1);
        }
    }
}

fn as_unreadable(name: &str) -> String {
    name.replace(SUFFIX, &format!("{UNREADABLE}{SUFFIX}"))
}

impl Damage {
    /// Keeps the `.log` file of a damaged segment that has ended at `end`, and is about to be replaced.
    pub(in crate::log) fn set_damaged_aside(
        &self,
        dir: &PartitionDir,
        survey: &Survey,
        end: Option<Offset>,
        now: Timestamp,
    ) -> io::Result<()> {
        if survey.has_unreadable_bytes() {
            return self.set_unreadable_aside(dir, &survey.segment, end, now);
        }
        self.set_aside(dir, &survey.segment, Holding::Committed, now)
    }

    /// Keeps the `.log` file of a segment with unreadable bytes. This needs a hard link, because a copy would lack
    /// those bytes.
    fn set_unreadable_aside(
        &self,
        dir: &PartitionDir,
        segment: &Segment,
        end: Option<Offset>,
        now: Timestamp,
    ) -> io::Result<()> {
        use io::ErrorKind::{NotFound, PermissionDenied, Unsupported};
        let label = end.map(|end| format!("{UPTO}{end}")).unwrap_or_default();
        let mut aside = SetAside::new(dir, segment, &label, segment.size(), now);
        aside.name = as_unreadable(&aside.name);
        match host::fs::hard_link(segment.path(LOG), dir.path(&aside.name)) {
            Ok(()) => self.note(dir, aside),
            Err(error) if matches!(error.kind(), NotFound | PermissionDenied | Unsupported) => {
                Err(corrupt(format!("an unreadable segment cannot be set aside: {error}")))
            }
            Err(error) => Err(error),
        }
    }

    /// Keeps the `.log` file of a segment that is about to be deleted.
    pub(in crate::log) fn set_aside(
        &self,
        dir: &PartitionDir,
        segment: &Segment,
        holding: Holding,
        now: Timestamp,
    ) -> io::Result<()> {
        let aside = SetAside::new(dir, segment, holding.label(), segment.size(), now);
        if aside.size == 0 || host::fs::hard_link(segment.path(LOG), dir.path(&aside.name)).is_err() {
            return self.copy_aside(dir, segment, 0..aside.size, holding, now);
        }
        self.note(dir, aside)
    }

    /// Copies `bytes` of a segment that is about to be truncated. Fails if the disk has no room for the copy, so that
    /// the truncation has to wait.
    pub(in crate::log) fn copy_aside(
        &self,
        dir: &PartitionDir,
        segment: &Segment,
        bytes: Range<u64>,
        holding: Holding,
        now: Timestamp,
    ) -> io::Result<()> {
        let Some(from) = unless_corrupt(segment.file_uncached())? else { return Ok(()) };
        // A preallocated file is longer than its data. Do not copy the part that was never written.
        let written = from.data_end().unwrap_or(u64::MAX).max(segment.size());
        let end = bytes.end.min(from.len()?).min(written);
        let aside = SetAside::new(dir, segment, holding.label(), end.saturating_sub(bytes.start), now);
        if aside.size == 0 {
            return Ok(());
        }
        let check_room = || dir.disk.volume.check_room(Work::Recovery, 0, aside.size);
        check_room()?;
        dir.disk.volume.charge(aside.size);
        let copy = || {
            let to = File::create_new(dir.path(&aside.name))?;
            for at in (0..aside.size).step_by(STEP_BYTES as usize) {
                let mut piece = vec![0; STEP_BYTES.min(aside.size - at) as usize];
                from.read_exact_at(&mut piece, bytes.start + at)?;
                to.write_all_at(&piece, at)?;
            }
            to.sync_data()
        };
        match copy() {
            Err(error) if host::fs::is_out_of_space(&error) => {
                files::remove_if_there(&dir.path(&aside.name))?;
                check_room()?;
                Err(error)
            }
            Err(error) if host::fs::is_unreadable(&error) => {
                files::remove_if_there(&dir.path(&aside.name))?;
                Err(error)
            }
            copied => copied.and_then(|()| self.note(dir, aside)),
        }
    }

    fn note(&self, dir: &PartitionDir, aside: SetAside) -> io::Result<()> {
        tracing::info!(path = %dir.path(&aside.name).display(), bytes = aside.size, "set a part of the log aside");
        self.set_aside.lock().push(aside);
        dir.open("", host::fs::sync_dir)
    }
}

impl Repair<'_> {
    /// Returns true if recovery has removed bytes from the end of the log when it was opened.
    pub(crate) fn was_cut_at_load(&self) -> bool {
        self.log.damage.was_cut_at_load.load(std::sync::atomic::Ordering::SeqCst)
    }

    /// Returns the files that were set aside, and may have committed records.
    pub fn files_set_aside(&self) -> Vec<SetAside> {
        let mut files = self.all_files_set_aside();
        files.retain(SetAside::may_have_committed);
        files
    }

    /// Returns the files that were set aside, also those with only uncommitted records.
    pub fn all_files_set_aside(&self) -> Vec<SetAside> {
        self.log.damage.set_aside.lock().clone()
    }

    /// Returns the files that [were unreadable](SetAside::was_unreadable). Does not block.
    pub fn unreadable_files(&self) -> Vec<SetAside> {
        self.log.damage.set_aside.lock().iter().filter(|file| file.was_unreadable()).cloned().collect()
    }

    /// Renames the `*.unreadable.aside` files to ordinary `*.aside` files, which repairs do not read. Does nothing
    /// while the log has a hole, because these files may have the missing records.
    ///
    /// The files are never compacted, so a repair from them after a compaction would bring deleted records back. The
    /// caller must ensure that no other repair and no compaction runs meanwhile.
    pub(in crate::log) fn retire_unreadable_files(&self) -> io::Result<()> {
        if !self.holes().is_empty() {
            return Ok(());
        }
        for file in self.unreadable_files() {
            let name = file.name.replace(UNREADABLE, "");
            match self.log.partition_dir.open(&file.name, |path| host::fs::rename(&path, path.with_file_name(&name))) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => renamed?,
            }
            self.log.partition_dir.open("", host::fs::sync_dir)?;
            if let Some(listed) = self.log.damage.set_aside.lock().iter_mut().find(|listed| **listed == file) {
                listed.name = name;
            }
        }
        *self.log.damage.salvage.lock() = Default::default();
        Ok(())
    }

    /// Removes one of [`Repair::all_files_set_aside`]. Blocks on the disk.
    pub fn remove_set_aside(&self, file: &SetAside) -> Result<(), StorageError> {
        self.log.partition_dir.open(&file.name, |path| files::remove_if_there(&path))?;
        self.log.damage.set_aside.lock().retain(|kept| kept != file);
        Ok(())
    }
}
