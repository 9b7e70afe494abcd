//! The gap file records which offset gaps between segments are intended, such as those from compaction.
//!
//! That tells them apart from *holes*: gaps whose records were lost to damage, and must be repaired.
//!
//! The file's name ends with `.deleted`, so Apache Kafka and older releases of Ottla remove it when they start. That is
//! intended, because they would not keep it up to date. If the file is missing and the log has been compacted, all gaps
//! are attributed to compaction.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering::SeqCst;

use model::Offset;
use model::batch::crc32c;

use super::Damage;
use super::Repair;
use crate::log::files::PartitionDir;

pub(crate) const GAP_FILE: &str = "ottla-gaps.deleted";
/// A gap of more offsets than this between two segments is not taken for damage. Such a gap arises when the log
/// rolls because the next offset is too far from the base offset to fit in the segment's indexes.
const OVERFLOW: i64 = 1 << 30;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GapFile {
    /// True if the file exists.
    pub(in crate::log) is_stored: bool,
    /// The offset ranges that are meant to have no records, each as (end, start).
    empty: BTreeSet<(Offset, Offset)>,
    /// The base offsets of the segments that may follow a hole (offsets lost to damage). Recovery must keep these
    /// segments. Without this list, it would take the missing offsets for a write lost in a crash, and cut the log off
    /// there.
    pub(in crate::log) hole_ends: BTreeSet<Offset>,
    /// The offset from which the producer state, its snapshots and the aborted transactions lack a hole's batches.
    pub(super) replay_from: Option<Offset>,
    /// The offset up to which the cleaner may have rewritten segments. The cleaner checkpoint can be lower, because it
    /// advances only after a whole run.
    pub(in crate::log) cleaned_below: Option<Offset>,
    /// See [`Repair::has_mirrored_tail`].
    pub(in crate::log) has_mirrored_tail: bool,
}

impl GapFile {
    /// Reads the file; one that is damaged counts as missing.
    pub(super) fn read(dir: &PartitionDir) -> io::Result<Self> {
        let bytes = host::fs::read(dir.path(GAP_FILE))?;
        let parsed = str::from_utf8(&bytes).ok().and_then(Self::parse);
        if parsed.is_none() {
            tracing::warn!(path = %dir.path(GAP_FILE).display(), "the file is damaged; working out the log's gaps again");
        }
        Ok(parsed.unwrap_or_default())
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (checksum, lines) = text.split_once('\n')?;
        if checksum.parse() != Ok(crc32c(lines.as_bytes())) {
            return None;
        }
        let mut file = Self { is_stored: true, ..Self::default() };
        let offset = |word: &str| word.parse().ok().map(Offset);
        for line in lines.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["empty", from, upto] => file.add_empty(offset(from)?..offset(upto)?),
                ["hole-before", base] => file.hole_ends.extend([offset(base)?]),
                ["replay-from", from] => file.replay_from = Some(offset(from)?),
                ["cleaned-below", end] => file.cleaned_below = Some(offset(end)?),
                ["mirrored-tail"] => file.has_mirrored_tail = true,
                _ => return None,
            }
        }
        Some(file)
    }

    fn text(&self) -> String {
        let mut lines = String::new();
        for (upto, from) in &self.empty {
            lines += &format!("empty {from} {upto}\n");
        }
        for base in &self.hole_ends {
            lines += &format!("hole-before {base}\n");
        }
        if let Some(from) = self.replay_from {
            lines += &format!("replay-from {from}\n");
        }
        if let Some(end) = self.cleaned_below {
            lines += &format!("cleaned-below {end}\n");
        }
        if self.has_mirrored_tail {
            lines += "mirrored-tail\n";
        }
        format!("{}\n{lines}", crc32c(lines.as_bytes()))
    }

    pub(in crate::log) fn add_empty(&mut self, offsets: Range<Offset>) {
        if !offsets.is_empty() {
            self.empty.insert((offsets.end, offsets.start));
        }
    }

    /// Notes that the producer state lacks batches of the segment at `base`.
    pub(in crate::log) fn invalidate_producers(&mut self, base: Offset) {
        self.replay_from = Some(self.replay_from.map_or(base, |from| from.min(base)));
    }

    fn write(&self, dir: &PartitionDir) -> io::Result<()> {
        dir.open(GAP_FILE, |path| host::fs::write_atomically(path, self.text().as_bytes()))
    }

    /// Removes the entries that concern none of the segments with the base offsets `bases`.
    pub(in crate::log) fn keep_only(&mut self, bases: &BTreeSet<Offset>) {
        let is_within = |from: Offset, upto: Offset| bases.range(from.plus(1)..=upto).next().is_some();
        self.empty.retain(|(upto, from)| is_within(*from, *upto));
        // If several ranges have the same end, keep only the first. It starts lowest, so it includes the others.
        let mut last_end = None;
        self.empty.retain(|(upto, _)| last_end.replace(*upto) != Some(*upto));
        self.hole_ends.retain(|base| bases.contains(base));
    }

    /// Returns true if no record is expected at `offsets`.
    pub(crate) fn explains(&self, offsets: &Range<Offset>) -> bool {
        offsets.is_empty()
            || offsets.end.0 - offsets.start.0 > OVERFLOW
            || self.empty.range((offsets.end, Offset::NONE)..).any(|(_, from)| *from <= offsets.start)
    }

    pub(in crate::log) fn shows_removals(&self) -> bool {
        !self.empty.is_empty() || self.cleaned_below.is_some()
    }
}

impl Damage {
    pub(in crate::log) fn has_gap_file(&self) -> bool {
        self.gaps.lock().is_stored
    }

    /// Returns the offset up to which compaction may have removed batches, given the cleaner checkpoint.
    pub(in crate::log) fn cleaned_below(&self, checkpoint: Option<Offset>) -> Option<Offset> {
        checkpoint.max(self.gaps.lock().cleaned_below)
    }

    /// Writes the gaps of a log that is being opened.
    pub(in crate::log) fn overwrite_gap_file(&mut self, dir: &PartitionDir) -> io::Result<()> {
        self.gaps.lock().is_stored = true;
        let gaps = self.gaps.lock().clone();
        gaps.write(dir)
    }

    /// Applies `change` to the gaps. Writes and syncs the gap file if the gaps have changed or the file is missing.
    pub(super) fn store_gaps(&self, dir: &PartitionDir, change: impl FnOnce(&mut GapFile)) -> io::Result<()> {
        let _storing = self.storing_gaps.lock();
        let stored = self.gaps.lock().clone();
        let mut gaps = GapFile { is_stored: true, ..stored.clone() };
        change(&mut gaps);
        if gaps != stored {
            gaps.write(dir)?;
        }
        self.replay_from.store(gaps.replay_from.map_or(i64::MAX, |from| from.0), SeqCst);
        *self.gaps.lock() = gaps;
        Ok(())
    }
}

impl Repair<'_> {
    /// Returns true if the batches above the high watermark may have been copied by a mirror. Such batches have the
    /// offset gaps that the mirror's source had at the time.
    pub fn has_mirrored_tail(&self) -> bool {
        self.log.damage.gaps.lock().has_mirrored_tail
    }

    /// Returns true if a segment may end before `offsets` without having lost records. Does not wait for the disk.
    pub fn may_lack(&self, offsets: Range<Offset>) -> bool {
        self.log.damage.gaps.lock().explains(&offsets)
    }

    /// Changes the record of which offset gaps the log has. Call this before the segments get a new gap.
    ///
    /// A log without checkpoints, such as the metadata log, keeps the change only in memory. When such a log is opened,
    /// it does not try to repair any gap, so it needs no gap file.
    pub(in crate::log) fn change_gaps(&self, change: impl FnOnce(&mut GapFile)) -> io::Result<()> {
        if !self.log.durability.has_checkpoints() {
            change(&mut self.log.damage.gaps.lock());
            return Ok(());
        }
        self.log.damage.store_gaps(&self.log.partition_dir, change)
    }
}
