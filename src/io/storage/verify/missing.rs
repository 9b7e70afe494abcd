//! Tells the gaps that missing segments have left from those of compaction, as a broker does when it starts.

use std::io;
use std::ops::Range;
use std::path::Path;

use model::Offset;

use super::{Problem, problem};
use crate::log::inspect::{GAP_FILE, GapFile};

/// Checks the `gaps` before the segments of the log in `dir`, and the file that explains them.
pub(super) fn check(dir: &Path, gaps: &[Range<Offset>], was_compacted: bool) -> io::Result<Vec<Problem>> {
    let (path, mut problems, mut stored) = (dir.join(GAP_FILE), Vec::new(), None);
    if host::fs::exists(&path) {
        stored = GapFile::parse(&String::from_utf8_lossy(&host::fs::read(&path)?));
        if stored.is_none() {
            problems.push(problem(&path, "the file is damaged"));
        }
    }
    if stored.is_none() && was_compacted {
        return Ok(problems);
    }
    let stored = stored.unwrap_or_default();
    for gap in gaps.iter().filter(|gap| !stored.explains(gap)) {
        let (first, last) = (gap.start, gap.end.plus(-1));
        problems.push(problem(dir, format!("no segment has the offsets {first} to {last}")));
    }
    Ok(problems)
}
