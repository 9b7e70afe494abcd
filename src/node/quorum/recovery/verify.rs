//! Checks the files that only the metadata log has, for `ottla log verify`.

use std::io;
use std::path::{Path, PathBuf};

use model::Offset;
use storage::log::inspect::parse_file_name;
use storage::verify::Problem;

use super::copy::MetadataCopy;
use crate::error::StartError;
use crate::files::format::BOOTSTRAP_FILE;
use crate::files::journal;
use crate::files::mark::{self, RaftMarks};
use crate::files::quorum_state::{self, QuorumState};
use crate::files::snapshot::{self, Kind, SnapshotId};
use crate::observer::committed;

/// Returns the problems of the journal, the snapshots and the small files in the metadata log's directory.
pub fn verify(dir: &Path) -> io::Result<Vec<Problem>> {
    let mut problems = Vec::new();
    let journal = journal::inspect(dir)?;
    for (path, at) in &journal.damage {
        problems.push(problem(path.clone(), format!("the Raft journal is damaged or torn at byte {at}")));
    }
    problems.extend(QuorumState::read(dir).err().map(|error| problem(dir.join(quorum_state::FILE_NAME), error)));
    problems.extend(committed::read(dir).err().map(|error| problem(dir.join(committed::FILE), error)));
    problems.extend(check_snapshots(dir)?);
    let marks = match RaftMarks::read(dir) {
        Ok(marks) => marks.unwrap_or_default(),
        Err(error) => return Ok([problems, vec![problem(dir.join(mark::FILE), error)]].concat()),
    };
    // The checks below compare the metadata log and the Raft journal with the position in the `raft-mark` file. Skip
    // them while the log is being replaced by the leader's, because that file then describes the leader's log.
    if !problems.is_empty() || marks.replaces.is_some() || marks.incoming.is_some() {
        return Ok(problems);
    }
    let first = marks.base.id.map_or(0, |id| id.index + 1);
    let mut indexes = (first..).zip(journal.entries.range(first..));
    if let Some((missing, _)) = indexes.find(|(expected, (index, _))| expected != *index) {
        problems.push(problem(dir.to_owned(), format!("no file of the Raft journal has the entry {missing}")));
    }
    let expected = marks.base.position.end;
    match MetadataCopy::read(dir, &mut Vec::new()).map(|copy| copy.applied.end) {
        Ok(end) if end < expected => problems.push(problem(dir.to_owned(), StartError::Short { end, expected })),
        Ok(_) => {}
        Err(error) => problems.push(problem(dir.to_owned(), error)),
    }
    Ok(problems)
}

/// Checks that each snapshot is complete, and that a snapshot covers the records before the log's first segment.
fn check_snapshots(dir: &Path) -> io::Result<Vec<Problem>> {
    let mut paths = Vec::from_iter(Some(dir.with_file_name(BOOTSTRAP_FILE)).filter(|path| host::fs::exists(path)));
    let (mut covered, mut start, mut problems) = (Offset(0), None, Vec::new());
    for file in host::fs::list_dir(dir)? {
        if let Some((id, Kind::Whole)) = SnapshotId::parse(&file.name) {
            covered = covered.max(id.end);
            paths.push(file.path);
        } else if let Some((base, "log")) = parse_file_name(&file.name) {
            start.get_or_insert(base);
        }
    }
    for path in paths {
        if let Err(error) = snapshot::read(&path, |_, _| Ok(())) {
            problems.push(problem(path, error));
        }
    }
    if let Some(start) = start.filter(|start| *start > covered) {
        problems.push(problem(dir.to_owned(), StartError::NoSnapshot(start)));
    }
    Ok(problems)
}

fn problem(path: PathBuf, cause: impl ToString) -> Problem {
    let cause = cause.to_string();
    let message = cause.strip_prefix(&*path.to_string_lossy()).unwrap_or(&cause).trim_start_matches([':', ' ']);
    Problem { message: message.to_owned(), path }
}
