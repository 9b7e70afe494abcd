//! The input of `ottla produce`.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use client::producer::{Input, NewRecord};

use super::lines::LineReader;
use crate::frame::error::ToolError;

/// The maximum number of bytes per read.
const CHUNK: usize = 1 << 20;

/// The lines of stdin, a file or a pipe.
pub struct Source {
    reader: Box<dyn Read + Send>,
    pub lines: LineReader,
    /// The bytes of the last read; empty at end of file.
    chunk: Vec<u8>,
    /// The name of the file, until its encoding is checked.
    unchecked: Option<PathBuf>,
}

impl Source {
    /// Opens `file`, or stdin if `file` is `None`.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(file: Option<&Path>, lines: LineReader) -> Result<Self, ToolError> {
        let unchecked = Some(file.unwrap_or(Path::new("stdin")).to_owned());
        Ok(Self {
            reader: crate::frame::input::open(file.unwrap_or(Path::new("-")))?,
            lines,
            chunk: Vec::new(),
            unchecked,
        })
    }
}

impl Input for Source {
    type Error = ToolError;

    fn note_wait(reason: &client::ClientError) {
        crate::frame::report::note(format!("waiting, and trying again: {reason}"));
    }

    fn fill(&mut self) -> io::Result<()> {
        self.chunk = vec![0; CHUNK];
        let mut length = self.reader.read(&mut self.chunk)?;
        // A pipe may deliver a byte-order mark in pieces.
        while self.unchecked.is_some() && matches!(self.chunk[..length], [0xef | 0xfe | 0xff] | [0xef, 0xbb]) {
            match self.reader.read(&mut self.chunk[length..])? {
                0 => break,
                more => length += more,
            }
        }
        self.chunk.truncate(length);
        Ok(())
    }

    fn drain(&mut self, partition_count: usize, visit: impl FnMut(u64, NewRecord<'_>)) -> Result<bool, ToolError> {
        self.lines.partition_count = partition_count;
        let bytes = match self.unchecked.take() {
            Some(name) if !self.lines.is_binary() => crate::frame::input::without_mark(&name, &self.chunk)?,
            _ => &self.chunk,
        };
        self.lines.read(bytes, visit).map_err(ToolError::Usage)?;
        Ok(!self.chunk.is_empty())
    }
}
