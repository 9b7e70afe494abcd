//! `ottla log`: inspects log files without a broker (`DumpLogSegments`).

mod decode;
mod dump;
pub mod lines;
pub mod verify;

use std::path::PathBuf;

use crate::frame::error::ToolError;
use crate::frame::report::Report;

/// The arguments of `ottla log`.
#[derive(Debug, clap::Args)]
pub struct LogArgs {
    #[command(subcommand)]
    command: Command,
}

/// The commands of `ottla log`.
#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Prints the content of segments, indexes, producer snapshots and metadata snapshots.
    Dump(dump::DumpArgs),
    /// Checks a log directory, or the directory of one partition, without changing it. The exit code is 1 if there are
    /// problems.
    Verify {
        /// The log directory or partition directory to check.
        directory: PathBuf,
    },
}

impl LogArgs {
    /// Runs the command and returns its output.
    pub fn run(self, as_json: bool, metadata_check: verify::MetadataCheck) -> Result<Report, ToolError> {
        match self.command {
            Command::Dump(args) => dump::dump(&args, as_json),
            Command::Verify { directory } => verify::verify(&directory, metadata_check),
        }
    }
}
