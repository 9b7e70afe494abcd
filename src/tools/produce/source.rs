//! The input of `ottla produce`.

use std::io::{self, Read};
use std::path::Path;

use crate::error::ToolError;

/// The maximum number of bytes per read.
const CHUNK: usize = 1 << 20;

/// Stdin, a file or a pipe.
pub struct Source(Box<dyn Read + Send>);

impl Source {
    /// Opens `file`, or stdin if `file` is `None`.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(file: Option<&Path>) -> Result<Self, ToolError> {
        crate::input::open(file.unwrap_or(Path::new("-"))).map(Self)
    }

    /// Returns a source without input.
    pub fn empty() -> Self {
        Self(Box::new(io::empty()))
    }

    /// Blocks until input is available and returns it; empty at end of file.
    ///
    /// # Errors
    /// The input cannot be read.
    pub fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; CHUNK];
        let length = self.0.read(&mut bytes)?;
        bytes.truncate(length);
        Ok(bytes)
    }
}
