//! A temporary directory that is deleted when dropped, unless it is kept to debug a failed check.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use checks::paths;
use tempfile::TempDir;

/// The directory for all files of one check.
#[derive(Debug)]
pub struct Scratch {
    dir: Option<TempDir>,
    path: PathBuf,
    keep: AtomicBool,
}

impl Scratch {
    /// Creates a directory whose name contains the check's name.
    ///
    /// # Errors
    /// The system's temporary directory is not writable.
    pub fn new(name: &str) -> Result<Self> {
        let safe_name: String = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
        let dir = tempfile::Builder::new().prefix(&format!("ottla-{safe_name}-")).tempdir_in(paths::scratch())?;
        Ok(Self { path: dir.path().to_owned(), dir: Some(dir), keep: AtomicBool::new(false) })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Keeps the directory for debugging: dropping this value no longer deletes it.
    pub fn keep(&self) {
        self.keep.store(true, Ordering::Relaxed);
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Some(mut dir) = self.dir.take() {
            dir.disable_cleanup(self.keep.load(Ordering::Relaxed));
        }
    }
}
