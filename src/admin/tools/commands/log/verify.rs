//! `ottla log verify`.

use std::io::{self, IsTerminal as _, stderr};
use std::path::Path;

use host::fs::File;
use model::CLUSTER_METADATA;
use serde::Serialize;
use storage::dirs::LOCK_FILE;
use storage::verify::{LogCheck, LogDirCheck, Problem};

use crate::frame::error::ToolError;
use crate::frame::report::{Report, counted, lines, progress};

/// The output of `ottla log verify`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Verification {
    /// The number of checked logs.
    logs: usize,
    /// The total size of the checked segments.
    bytes: u64,
    problems: Vec<FileProblem>,
}

/// A problem with a file or directory.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct FileProblem {
    path: String,
    message: String,
}

impl From<Problem> for FileProblem {
    fn from(problem: Problem) -> Self {
        Self { path: problem.path.display().to_string(), message: problem.message }
    }
}

/// Checks the files that only the metadata log has, given its directory.
pub type MetadataCheck = fn(&Path) -> io::Result<Vec<Problem>>;

fn check_log(check: &LogDirCheck, log: &Path, metadata_check: MetadataCheck) -> io::Result<LogCheck> {
    let mut result = check.check(log)?;
    if host::fs::absolute(log)?.ends_with(format!("{CLUSTER_METADATA}-0")) {
        let mut more = metadata_check(log)?;
        more.retain(|new| result.problems.iter().all(|known| known.path != new.path));
        result.problems.extend(more);
    }
    Ok(result)
}

pub fn verify(dir: &Path, metadata_check: MetadataCheck) -> Result<Report, ToolError> {
    if is_in_use(dir) {
        return Err(ToolError::Usage(format!("{} is in use: stop the broker first", dir.display())));
    }
    let (check, problems) = LogDirCheck::open(dir).map_err(|error| ToolError::file(dir, error))?;
    let mut verification = Verification { logs: check.logs.len(), bytes: 0, problems: Vec::new() };
    verification.problems.extend(problems.into_iter().map(FileProblem::from));
    let has_terminal = stderr().is_terminal();
    for (logs_done, log) in check.logs.iter().enumerate() {
        if has_terminal {
            progress(&format!("{logs_done} of {}, {} MiB", counted(check.logs.len(), "log"), verification.bytes >> 20));
        }
        match check_log(&check, log, metadata_check) {
            Ok(result) => {
                verification.bytes += result.bytes;
                verification.problems.extend(result.problems.into_iter().map(FileProblem::from));
            }
            Err(error) => {
                let (path, message) = (log.display().to_string(), error.to_string());
                verification.problems.push(FileProblem { path, message });
            }
        }
    }
    if has_terminal {
        progress("");
    }
    let text = match verification.problems.as_slice() {
        [] => format!("no problems in {} ({} MiB)\n", counted(verification.logs, "log"), verification.bytes >> 20),
        problems => lines(problems.iter().map(|problem| format!("{}: {}", problem.path, problem.message))),
    };
    let has_problems = !verification.problems.is_empty();
    Ok(Report::new(text, &verification).failed_if(has_problems))
}

/// Returns true if a broker holds the lock on `dir` or on its parent.
fn is_in_use(dir: &Path) -> bool {
    let try_lock = |dir: &Path| File::open_rw(dir.join(LOCK_FILE)).and_then(|file| file.try_lock_exclusive());
    // On an error (no lock file, or a read-only file system), assume that no broker is running.
    [Some(dir), dir.parent()].into_iter().flatten().any(|dir| try_lock(dir).is_ok_and(|acquired| !acquired))
}
