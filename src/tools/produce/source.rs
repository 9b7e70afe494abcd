//! The input of `ottla produce`.

use std::io::{self, Read};
use std::path::Path;

use client::producer::{Input, NewRecord};

use super::lines::LineReader;
use crate::error::ToolError;

/// The maximum number of bytes per read.
const CHUNK: usize = 1 << 20;

/// The lines of stdin, a file or a pipe.
pub struct Source {
    reader: Box<dyn Read + Send>,
    lines: LineReader,
    /// The bytes of the last read; empty at end of file.
    chunk: Vec<u8>,
}

impl Source {
    /// Opens `file`, or stdin if `file` is `None`.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(file: Option<&Path>, lines: LineReader) -> Result<Self, ToolError> {
        Ok(Self { reader: crate::input::open(file.unwrap_or(Path::new("-")))?, lines, chunk: Vec::new() })
    }
}

impl Input for Source {
    type Error = ToolError;

    fn fill(&mut self) -> io::Result<()> {
        self.chunk = vec![0; CHUNK];
        let length = self.reader.read(&mut self.chunk)?;
        self.chunk.truncate(length);
        Ok(())
    }

    fn drain(&mut self, partition_count: usize, visit: impl FnMut(NewRecord<'_>)) -> Result<bool, ToolError> {
        self.lines.partition_count = partition_count;
        self.lines.read(&self.chunk, visit).map_err(ToolError::Usage)?;
        Ok(!self.chunk.is_empty())
    }
}
