//! The input of `ottla produce`.

use std::io::{self, Read as _};
use std::path::Path;

use host::fs::File;

use crate::error::ToolError;

/// The maximum number of bytes per read.
const CHUNK: usize = 1 << 20;

/// Stdin or a file.
#[derive(Debug)]
pub enum Source {
    Stdin,
    /// A file, with the position of the next read.
    File(File, u64),
}

impl Source {
    /// Opens `file`, or stdin if `file` is `None`.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(file: Option<&Path>) -> Result<Self, ToolError> {
        match file {
            None => Ok(Self::Stdin),
            Some(path) => match File::open_read(path) {
                Ok(file) => Ok(Self::File(file, 0)),
                Err(error) => Err(ToolError::Usage(error.to_string())),
            },
        }
    }

    /// Blocks until input is available and returns it; empty at end of file.
    ///
    /// # Errors
    /// The input cannot be read.
    pub fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; CHUNK];
        let length = match self {
            Self::Stdin => io::stdin().lock().read(&mut bytes)?,
            Self::File(file, position) => {
                let length = file.read_at(&mut bytes, *position)?;
                *position += length as u64;
                length
            }
        };
        bytes.truncate(length);
        Ok(bytes)
    }
}
