//! `ottla log dump`. The output is streamed, since a segment may not fit in memory.

use std::io::{self, BufWriter, StdoutLock, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use model::batch::{BatchError, for_each_record};
use model::{Offset, Timestamp};
use replication::producers::Producers;
use storage::log::inspect;

use super::decode::Content;
use super::lines::{BatchLine, Line, RecordLine};
use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines, note};

/// The arguments of `ottla log dump`.
#[derive(Debug, clap::Args)]
pub struct DumpArgs {
    /// The files.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Prints the batches without their records.
    #[arg(long)]
    batches: bool,
    /// Skips the records before this offset.
    #[arg(long, default_value_t = 0)]
    offset: i64,
}

/// The maximum decompressed size of a batch, in bytes.
const MAX_RECORDS: usize = i32::MAX as usize;

/// Prints each line as text or as a JSON object.
struct Output {
    as_json: bool,
    out: BufWriter<StdoutLock<'static>>,
}

impl Output {
    fn line(&mut self, line: &Line) -> io::Result<()> {
        match self.as_json {
            true => writeln!(self.out, "{}", serde_json::to_string(line)?),
            false => self.out.write_all(lines([line]).as_bytes()),
        }
    }

    fn lines(&mut self, lines: impl IntoIterator<Item = impl Into<Line>>) -> io::Result<()> {
        lines.into_iter().try_for_each(|line| self.line(&line.into()))
    }
}

pub fn dump(args: &DumpArgs, as_json: bool) -> Result<Report, ToolError> {
    let mut output = Output { as_json, out: BufWriter::new(io::stdout().lock()) };
    let mut is_valid = true;
    for path in &args.files {
        match dump_file(path, args, &mut output).and_then(|valid| output.out.flush().map(|()| valid)) {
            Ok(valid) => is_valid &= valid,
            // Stop without an error: the reader, such as `head`, has closed the pipe.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => break,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(ToolError::output(&error)),
            Err(error) => return Err(ToolError::file(path, error)),
        }
    }
    Ok(Report::printed().failed_if(!is_valid))
}

/// Prints a file. Returns false if it is corrupt.
fn dump_file(path: &Path, args: &DumpArgs, output: &mut Output) -> io::Result<bool> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let base = inspect::parse_file_name(name).map_or(Offset(0), |(offset, _)| offset);
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("log" | "checkpoint" | "aside") => return dump_batches(path, args, output),
        Some("index") => output.lines(inspect::offset_index(path, base)?)?,
        Some("timeindex") => output.lines(inspect::time_index(path, base)?)?,
        Some("txnindex") => output.lines(inspect::aborted_txns(path)?)?,
        Some("snapshot") => {
            let producers = Producers::from_snapshot(&host::fs::read(path)?, base, Timestamp(0), i64::MAX);
            output.lines(producers.map_err(io::Error::other)?.active())?;
        }
        _ => return Err(io::Error::other("unknown file extension: expected a segment, an index or a snapshot")),
    }
    Ok(true)
}

fn dump_batches(path: &Path, args: &DumpArgs, output: &mut Output) -> io::Result<bool> {
    let content = Content::of(path);
    let mut is_valid = true;
    let (end, error) = inspect::for_each_batch(path, |position, batch| {
        if batch.last_offset().0 < args.offset {
            return Ok(ControlFlow::Continue(()));
        }
        let line = BatchLine::new(position, &batch);
        let is_batch_valid = line.is_valid;
        is_valid &= is_batch_valid;
        output.line(&Line::Batch(line))?;
        if !args.batches && is_batch_valid {
            let printed = for_each_record(&batch, MAX_RECORDS, |record| {
                let line = RecordLine::new(&batch, &record, content.describe(&batch, &record));
                if line.offset < args.offset { Ok(()) } else { output.line(&Line::Record(line)).map_err(Stop::Output) }
            });
            match printed {
                Ok(()) => {}
                Err(Stop::Output(error)) => return Err(error),
                Err(Stop::Batch(error)) => {
                    is_valid = false;
                    note(format!("{}: the batch at position {position}: {error}", path.display()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    })?;
    if let Some(error) = error {
        note(format!("{}: no batch at position {end}: {error}", path.display()));
    }
    Ok(is_valid && error.is_none())
}

/// An error that stops the printing of a batch's records.
enum Stop {
    Output(io::Error),
    Batch(BatchError),
}

impl From<BatchError> for Stop {
    fn from(error: BatchError) -> Self {
        Self::Batch(error)
    }
}
