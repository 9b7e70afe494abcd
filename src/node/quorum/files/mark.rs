//! A voter has two logs: the journal holds Raft entries, and the metadata log holds the records of committed entries.
//! A mark links them. It pairs the id of an entry with the end offset that the metadata log has once that entry is
//! applied (like `lastIncludedIndex` in Raft's snapshots).
//!
//! Normally only one mark is stored, for the point where the journal starts. The offsets of later entries are computed
//! from the journal. While a snapshot is being installed there are two marks.
//!
//! A log that Ottla takes over from Apache Kafka may differ from the leader's log. The leader's log must then replace
//! it. While that replacement is pending, the mark describes the leader's log; see [`crate::state::foreign_log`].

use std::io;
use std::path::Path;

use model::{LeaderEpoch, Offset};

use super::codec::{Malformed, Reader, Writer};
use super::entry::{self, LogId, Members};
use super::position::{OffsetAndEpoch, synthetic_log_id};

pub(crate) const FILE: &str = "raft-mark";
const VERSION: u8 = 1;

/// An entry, and the end of the metadata log after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RaftMark {
    pub(crate) id: Option<LogId>,
    pub(crate) position: OffsetAndEpoch,
    /// The voters after the entry. A mark that is read from a file or a message has only the voters' ids. Their other
    /// details, such as their endpoints, are in the metadata log or in the snapshot that the mark belongs to.
    pub(crate) members: Members,
}

impl RaftMark {
    /// Returns true if the log up to this mark is known to be committed. A log that Apache Kafka wrote may have an
    /// uncommitted tail, so it is unconfirmed until a later entry is committed.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.id.is_none() || self.id != synthetic_log_id(self.position)
    }
}

/// The content of the `raft-mark` file, which links Raft entries to offsets of the metadata log. The journal (the Raft
/// log) starts after `base`. While a snapshot is being installed, `incoming` says where that snapshot ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RaftMarks {
    pub(crate) base: RaftMark,
    pub(crate) incoming: Option<RaftMark>,
    /// Set while the local log is waiting to be replaced by the leader's log. `base` then describes the leader's log.
    pub(crate) replaces: Option<ReplacedLog>,
}

/// A local log that is waiting to be replaced by a leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplacedLog {
    /// The end of the local log at the time when this voter accepted the leader's log. If the log now ends elsewhere,
    /// Apache Kafka has run on this directory in the meantime.
    pub(crate) position: OffsetAndEpoch,
    pub(crate) stage: ReplacementStage,
}

/// Stage of the replacement. It moves from `Started` to `Pending` to `Confirmed`; then the local log is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplacementStage {
    /// The old journal may still exist, and must be discarded.
    Started,
    /// The local log stays until the leader's log is confirmed.
    Pending,
    /// The leader's log is confirmed: delete the local one.
    Confirmed,
}

impl RaftMarks {
    /// Reads the file; `None` if it does not exist.
    pub(crate) fn read(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        let bytes = match host::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let broken = |_| io::Error::new(io::ErrorKind::InvalidData, format!("{}: the file is damaged", path.display()));
        Self::parse(&bytes).map(Some).map_err(broken)
    }

    /// Replaces the file; it is on disk when this returns.
    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        host::fs::write_atomically(dir.join(FILE), &self.to_bytes())
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut out = Writer::default();
        let stage = match self.replaces.map(|replaced| replaced.stage) {
            None => 0,
            Some(ReplacementStage::Started) => 1,
            Some(ReplacementStage::Pending) => 2,
            Some(ReplacementStage::Confirmed) => 3,
        };
        out.bytes(&[VERSION, u8::from(self.incoming.is_some()) | stage << 1]);
        for mark in std::iter::once(&self.base).chain(&self.incoming) {
            entry::encode_optional_id(mark.id.as_ref(), &mut out);
            out.i64(mark.position.end.0);
            out.i32(mark.position.epoch.0);
            entry::encode_members(&mark.members, &mut out);
        }
        if let Some(ReplacedLog { position, .. }) = self.replaces {
            out.i64(position.end.0);
            out.i32(position.epoch.0);
        }
        let sum = crc32c::crc32c(&out.0);
        out.bytes(&sum.to_be_bytes());
        out.0
    }

    fn parse(bytes: &[u8]) -> Result<Self, Malformed> {
        let (body, sum) = bytes.split_last_chunk::<4>().ok_or(Malformed)?;
        if crc32c::crc32c(body) != u32::from_be_bytes(*sum) {
            return Err(Malformed);
        }
        let mut from = Reader(body);
        if from.u8()? != VERSION {
            return Err(Malformed);
        }
        let flags = from.u8()?;
        let stage = match flags >> 1 {
            0 => None,
            1 => Some(ReplacementStage::Started),
            2 => Some(ReplacementStage::Pending),
            3 => Some(ReplacementStage::Confirmed),
            _ => return Err(Malformed),
        };
        let mut read_mark = || {
            let id = entry::decode_optional_id(&mut from)?;
            let position = OffsetAndEpoch { end: Offset(from.i64()?), epoch: LeaderEpoch(from.i32()?) };
            Ok(RaftMark { id, position, members: entry::decode_members(&mut from)? })
        };
        let (base, incoming) = (read_mark()?, if flags & 1 == 1 { Some(read_mark()?) } else { None });
        let replaces = match stage {
            None => None,
            Some(stage) => {
                let position = OffsetAndEpoch { end: Offset(from.i64()?), epoch: LeaderEpoch(from.i32()?) };
                Some(ReplacedLog { position, stage })
            }
        };
        if from.0.is_empty() { Ok(Self { base, incoming, replaces }) } else { Err(Malformed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::entry::log_id;
    use crate::voter::raft::members;

    #[test]
    fn marks_are_read_back_and_damage_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(RaftMarks::read(dir.path()).unwrap(), None);
        let mark = |index| RaftMark {
            id: Some(log_id(3, index)),
            position: OffsetAndEpoch { end: Offset(99), epoch: LeaderEpoch(3) },
            members: members(&[model::NodeId(1), model::NodeId(2)]),
        };
        let replaced = |stage| Some(ReplacedLog { position: mark(1).position, stage });
        let all = [
            (None, None),
            (Some(mark(9)), None),
            (None, replaced(ReplacementStage::Started)),
            (None, replaced(ReplacementStage::Pending)),
            (Some(mark(9)), replaced(ReplacementStage::Confirmed)),
        ];
        for (incoming, replaces) in all {
            let marks = RaftMarks { base: mark(5), incoming, replaces };
            marks.write(dir.path()).unwrap();
            assert_eq!(RaftMarks::read(dir.path()).unwrap(), Some(marks.clone()));
            let bytes = marks.to_bytes();
            for cut in 0..bytes.len() {
                assert!(RaftMarks::parse(&bytes[..cut]).is_err());
            }
        }
    }
}
