//! The file in which an observer remembers how much of its log is committed.
//!
//! After a restart, the records that follow the latest snapshot would look uncommitted without this file. If the
//! controllers had lost those records, the observer would truncate them to match the controllers' log. The broker would
//! then set aside the logs of the topics that those records created.

use std::io;
use std::path::Path;

use model::{LeaderEpoch, Offset};

use crate::files::position::OffsetAndEpoch;

pub(crate) const FILE: &str = "raft-committed";

/// Reads the file; the position is zero if there is none.
pub(crate) fn read(dir: &Path) -> io::Result<OffsetAndEpoch> {
    let path = dir.join(FILE);
    let text = match host::fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(OffsetAndEpoch::default()),
        text => text?,
    };
    let parsed = text.trim_end().split_once(' ').and_then(|(end, epoch)| {
        Some(OffsetAndEpoch { end: Offset(end.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
    });
    parsed.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("{}: the file is damaged", path.display())))
}

/// Replaces the file. The log must be on disk up to `position`.
pub(super) fn write(dir: &Path, position: OffsetAndEpoch) -> io::Result<()> {
    host::fs::write_atomically(dir.join(FILE), format!("{} {}\n", position.end.0, position.epoch.0).as_bytes())
}
